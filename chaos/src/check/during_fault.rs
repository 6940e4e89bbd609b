//! Shared logic for checking the requests made while the named faults last.

use paxosctl_text::count;

use super::{CheckBase, Findings};
use crate::saved::history::{Injection, IntervalIndex};
use crate::saved::result::{CheckId, CheckResult, ReasonCode, Violation};

/// Calls `happened` for every request made while one of the `faults` faults was certainly in force, to see whether a
/// forbidden outcome occurred before the heal began. Requests already in flight when the fault took effect are exempt.
/// `describe` turns such an outcome into a violation. A fault without an effect, or without any request, is inconclusive.
///
/// `predicate` says what happened to the violating requests. `invoked_us` holds the invocation times; the callbacks receive indexes into it.
pub(crate) fn check<T>(
    base: &CheckBase,
    (check, predicate): (CheckId, &str),
    faults: &[String],
    invoked_us: &[u64],
    happened: impl Fn(usize, u64) -> Option<T>,
    describe: impl Fn(usize, T, &Injection) -> Violation,
) -> Option<CheckResult> {
    if faults.is_empty() {
        return None;
    }
    let mut findings = Findings::new(base, check);
    let mut tried = 0;
    let requests = IntervalIndex::new(Vec::from_iter(0..invoked_us.len()), |&index| {
        (invoked_us[index], invoked_us[index])
    });
    for fault in faults {
        let (mut tried_here, mut is_ineffective) = (0, false);
        for injection in base.injections.iter().filter(|f| f.fault == fault) {
            if injection.changed_nothing() {
                let reason = format!("{} had no effect", injection.describe());
                findings.undecided(ReasonCode::FaultIneffective, reason);
                is_ineffective = true;
                continue;
            }
            let from_us = injection.in_force_us();
            // Another fault may bring one of several nodes back for a while, which only interrupts this one.
            let held = injection.held_nodes();
            let last_heal_us = injection.heals.iter().map(|line| line.at_us).max();
            let to_us = if held.is_empty() || injection.changes_members() {
                injection.heal_started_us()
            } else {
                last_heal_us
            };
            let to_us = to_us.unwrap_or(u64::MAX);
            let mut during = requests
                .candidates(from_us.saturating_add(1), to_us.saturating_sub(1))
                .to_vec();
            during.sort_unstable();
            for index in during {
                let out_until = |node: &&str| {
                    base.connectivity
                        .lifetimes
                        .surely_out_until(node, invoked_us[index])
                };
                let until_us = held.iter().map(out_until).fold(to_us, u64::min);
                if until_us <= invoked_us[index] {
                    continue;
                }
                tried_here += 1;
                if let Some(event) = happened(index, until_us) {
                    findings.violate(|| describe(index, event, injection));
                }
            }
        }
        if tried_here == 0 && !is_ineffective {
            findings.undecided(
                ReasonCode::NoTrafficAtFault,
                format!("nothing was {} during {fault}", base.request_verb),
            );
        }
        tried += tried_here;
    }
    findings.count_as(tried, base.request_noun, predicate);
    Some(findings.finish(
        tried,
        format!(
            "{} {} during {}",
            count(tried, base.request_noun),
            base.request_verb,
            faults.join(", ")
        ),
    ))
}
