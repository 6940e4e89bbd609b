//! Checks that at least the required share of all requests was acknowledged by the end (`expect: acked`).

use paxosctl_judge::workloads::Amount;
use paxosctl_text::percent;

use super::{CheckBase, Findings};
use crate::saved::result::ReasonCode::NoTraffic;
use crate::saved::result::{CheckId, CheckResult};

/// `first_unacked` describes the first unacknowledged request.
pub(crate) fn check(
    base: &CheckBase,
    noun: &'static str,
    (acked, sent): (u64, u64),
    first_unacked: impl FnOnce() -> Option<String>,
) -> Option<CheckResult> {
    let required = base.plan.expect.acked?;
    let mut findings = Findings::new(base, CheckId::Acked);
    if sent == 0 {
        findings.undecided(NoTraffic, format!("nothing was {}", base.request_verb));
    } else if (acked as f64) < required * sent as f64 {
        findings.violate_with(None, || {
            let first = first_unacked().map_or_else(String::new, |first| {
                format!("; the first unacknowledged one is {first}")
            });
            format!(
                "{acked} of {sent} {noun}s were acknowledged ({}), but the plan requires {}%{first}",
                percent(acked, sent),
                (required * 100_000.0).round() / 1000.0
            )
        });
        let amount = Amount::new(sent - acked, noun, "were not acknowledged");
        findings.set_amount(amount.of(sent));
    }
    let comparisons = u64::from(sent > 0 && required > 0.0);
    Some(findings.finish(
        comparisons,
        format!("{acked} of {sent} ({})", percent(acked, sent)),
    ))
}
