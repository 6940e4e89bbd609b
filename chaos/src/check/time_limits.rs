//! The time limit of each check, from which starvation and throttling decide whether they explain a violation.

use std::time::Duration;

use super::CheckBase;
use crate::check::spec::{CheckSpec, Timing};
use crate::system::Claim;

/// A program may exit if some of its own work takes this long.
const ASSUMED_WATCHDOG: Duration = Duration::from_secs(1);

/// The time within which a check must hold, if slowness could explain its violation.
/// A check without a single limit has the duration of the run.
pub(super) fn time_limit(spec: &CheckSpec, base: &CheckBase) -> Option<Duration> {
    let (plan, expect) = (base.plan, &base.plan.expect);
    match spec.timing {
        // The retries of a command already last longer on a busy machine.
        Timing::Untimed | Timing::Retries => None,
        Timing::Lag | Timing::ScriptedRead if !Claim::allows_lag(plan) => None,
        Timing::Readiness | Timing::Lag | Timing::Digests => {
            Some(expect.converged_within.unwrap_or(plan.settle))
        }
        Timing::Watches => Some(plan.settle),
        Timing::Recovery => expect.recovered_within,
        Timing::Outage => expect.unavailable_max,
        Timing::Watchdog => Some(ASSUMED_WATCHDOG),
        Timing::AckLatency
        | Timing::StableLatency
        | Timing::Service
        | Timing::Scripted
        | Timing::ScriptedRead => Some(Duration::from_micros(base.record.end_us)),
    }
}
