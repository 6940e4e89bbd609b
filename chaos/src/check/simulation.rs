//! Keeps the limits of the deterministic supervisor from becoming a verdict on the system.
//!
//! A call that is not modelled fails, and nobody can tell what a program concludes from that. Every violation of such a
//! run is therefore withdrawn. A loop that works between its polls looks like busy-waiting, so throttling excuses a missed
//! time limit as starvation does. A replay that diverged did not test the saved execution, so it cannot pass.

use std::time::Duration;

use super::time_limits::time_limit;
use super::verdict::STARVED_SHARE;
use super::{CheckBase, Disturbance};
use crate::saved::result::ReasonCode::{ReplayDiverged, SimulationLimit};
use crate::saved::result::{CheckId, CheckResult, Conclusion, Simulation};

const REMEDY: &str = "repeat the run without --sim";

pub(super) fn disturbance<'a>(
    base: &'a CheckBase,
    simulation: &Simulation,
) -> Option<Disturbance<'a>> {
    if let Some(calls) = simulation.unmodelled_calls() {
        let explain = move |_: &CheckResult| Some(format!("{calls}; {REMEDY}"));
        return Some(Disturbance::new(SimulationLimit, explain));
    }
    let throttling = simulation.throttling.clone()?;
    let delay = Duration::from_micros(throttling.delay_us);
    let explain = move |check: &CheckResult| {
        let limit = time_limit(check.spec(), base)?;
        (delay >= limit.mul_f64(STARVED_SHARE)).then(|| format!("{throttling}; {REMEDY}"))
    };
    Some(Disturbance::new(SimulationLimit, explain).sparing_expected())
}

pub(super) fn replay_check(simulation: &Simulation) -> Option<CheckResult> {
    let replay = simulation.replay.as_ref()?;
    let conclusion = match replay.diverged_after_us {
        Some(_) => Conclusion::Inconclusive(ReplayDiverged),
        None => Conclusion::Holds,
    };
    let check = CheckResult::new(CheckId::Replay, conclusion, replay.to_string());
    Some(check.with_comparisons(simulation.calls))
}
