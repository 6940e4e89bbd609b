//! What becomes of that which is asked while a fault of the plan's choice lasts.

use super::{Findings, Ground};
use crate::history::Firing;
use crate::report::{CountedCheck, Violation, count};

/// Asks `happened` of everything that was asked while one of the `wanted` faults surely held, and
/// whether it did before the healing began; what was under way when the fault took hold is not asked
/// for. What did happen is a violation, which `describe` tells. A fault during which nothing was asked
/// proves nothing.
///
/// `asked_us`: when each was asked; the others know it by its place there.
pub(crate) fn check<T>(
    ground: &Ground,
    property: &'static str,
    wanted: &[String],
    asked_us: &[u64],
    happened: impl Fn(usize, u64) -> Option<T>,
    describe: impl Fn(usize, T, &Firing) -> Violation,
) -> Option<CountedCheck> {
    if wanted.is_empty() {
        return None;
    }
    let mut findings = Findings::new(ground, property);
    let mut tried = 0;
    for fault in wanted {
        let mut tried_here = 0;
        for firing in ground.firings.iter().filter(|f| f.fault == fault) {
            let from_us = firing.in_force_us();
            let to_us = firing.healing_us().unwrap_or(u64::MAX);
            for (place, &asked_us) in asked_us.iter().enumerate() {
                if asked_us <= from_us || asked_us >= to_us {
                    continue;
                }
                tried_here += 1;
                if let Some(what) = happened(place, to_us) {
                    findings.violate(|| describe(place, what, firing));
                }
            }
        }
        if tried_here == 0 {
            findings.undecided(format!("nothing was {} during {fault}", ground.said));
        }
        tried += tried_here;
    }
    Some(findings.finish(
        tried,
        format!(
            "{} {} during {}",
            count(tried, ground.thing),
            ground.said,
            wanted.join(", ")
        ),
    ))
}
