//! Keeps the limits of the deterministic supervisor from becoming a verdict on the system.
//!
//! A call that is not modelled fails, and nobody can tell what a program concludes from that. Every violation of such a
//! run is therefore withdrawn. A loop that works between its polls looks like busy-waiting, so throttling excuses a missed
//! time limit as starvation does. A replay that diverged did not test the saved execution, so it cannot pass.

use std::time::Duration;

use super::ack_latency::PROPERTIES as ACK_LATENCY;
use super::starvation::{EXPLAINED_BY_LAG, STABLE_LATENCY, STARVED_SHARE, TIMED, withdraw};
use super::verdict::decide_verdict;
use crate::history::RunRecord;
use crate::plan::Plan;
use crate::result::{CheckResult, InconclusiveCause, Outcome, RunResult, Simulation};
use crate::system::Claim;

/// A program may exit if some of its own work takes this long.
const ASSUMED_DEADLINE: Duration = Duration::from_secs(1);

impl RunResult {
    /// Adds the supervisor's findings, and recomputes the verdict.
    pub fn add_simulation(&mut self, simulation: Simulation, record: &RunRecord, plan: &Plan) {
        // Computation takes no virtual time.
        self.traffic.latency = None;
        for check in self.checks.iter_mut().filter(|check| {
            [ACK_LATENCY, STABLE_LATENCY]
                .as_flattened()
                .contains(&check.property.as_str())
        }) {
            withdraw(
                check,
                Outcome::NotJudged,
                "a simulation does not measure latency".to_owned(),
            );
        }
        let duration = Duration::from_micros(record.end_us);
        for check in self
            .checks
            .iter_mut()
            .filter(|check| check.outcome == Outcome::Violated)
        {
            let limit = time_limit(&check.property, plan, duration);
            let throttling = simulation.throttling.as_ref().filter(|it| {
                limit.is_some_and(|limit| {
                    Duration::from_micros(it.delay_us) >= limit.mul_f64(STARVED_SHARE)
                })
            });
            if let Some(cause) = simulation
                .unmodelled_calls()
                .or(throttling.map(ToString::to_string))
            {
                let summary = check
                    .damage
                    .as_ref()
                    .map_or("the check failed", |damage| &damage.summary);
                let reason = format!("{summary}, but {cause}; repeat the run without --sim");
                withdraw(check, Outcome::Inconclusive, reason);
                check.cause = Some(InconclusiveCause::Unmodelled);
            }
        }
        if let Some(replay) = &simulation.replay {
            let outcome = replay
                .diverged_after_us
                .map_or(Outcome::Holds, |_| Outcome::Inconclusive);
            self.extend([CheckResult::new("replay", outcome, replay.to_string())
                .with_comparisons(simulation.calls)]);
        }
        self.simulation = Some(simulation);
        decide_verdict(self, record, plan);
    }
}

/// The time within which a check must hold, if slowness could explain its violation and the plan does not expect one.
fn time_limit(check: &str, plan: &Plan, run: Duration) -> Option<Duration> {
    let (expect, may_lag) = (&plan.expect, Claim::allows_lag(plan));
    let settle = expect.converged_within.unwrap_or(plan.settle);
    match check {
        _ if expect.accepts(check) => None,
        "settled" | "convergence" | "converged" => Some(settle),
        _ if may_lag && EXPLAINED_BY_LAG.contains(&check) => Some(settle),
        "nodes-alive" => Some(ASSUMED_DEADLINE),
        "recovered" => expect.recovered_within,
        "unavailable" => expect.unavailable_max,
        _ => (TIMED.contains(&check) || (may_lag && check == "sees")).then_some(run),
    }
}
