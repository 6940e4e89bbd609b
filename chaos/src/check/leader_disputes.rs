//! Keeps a verdict from resting on a fault that chose its target while two runs of the leader probe disagreed.
//!
//! The fault may have hit a follower instead of the leader, or the reverse. So it neither supports a pass, nor a missed time limit.
//! Safety must hold whichever server it hit.

use std::ops::Range;

use paxosctl_text::sanitize;

use super::{CheckBase, FAILOVER_US};
use crate::history::Injection;
use crate::result::FaultRow;

const PROBLEM: &str = "may have missed its target, because two runs of the leader probe disagreed";

fn is_disputed(base: &CheckBase, fault: &str, firing: u32) -> bool {
    let mut disputes = base.circumstances.leader_disputes.iter();
    disputes.any(|it| it.fault == fault && it.firing == firing)
}

pub(super) fn problem(base: &CheckBase, injection: &Injection) -> Option<String> {
    is_disputed(base, injection.fault, injection.number)
        .then(|| format!("it {PROBLEM}; see \"Restarted leaders\" in topologies.md"))
}

/// Describes the first such fault that may explain a missed limit. The limit ran out at the end of `period`.
pub(super) fn excuse(base: &CheckBase, period: &Range<u64>) -> Option<String> {
    let overlaps = |injection: &Injection| {
        let ready_us = base.restart_readiness(injection).ready_us.unwrap_or(0);
        let healed_us = injection.healed_us().unwrap_or(u64::MAX);
        let over_us = healed_us.saturating_add(ready_us.saturating_add(FAILOVER_US));
        injection.begun_us() < period.end && period.start < over_us
    };
    let mut injections = base.injections.iter();
    let injection = injections.find(|it| is_disputed(base, it.fault, it.number) && overlaps(it))?;
    Some(format!("{} {PROBLEM}", sanitize(injection.fault)))
}

pub(crate) fn annotate(base: &CheckBase, rows: &mut [FaultRow]) {
    for row in rows {
        if is_disputed(base, &row.fault, row.firing) {
            row.effect += &format!("; {PROBLEM}");
        }
    }
}
