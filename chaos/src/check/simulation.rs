//! Keeps the limits of the deterministic supervisor from becoming a verdict on the system.
//!
//! A call that is not modelled fails, and nobody can tell what a program concludes from that. Every violation of such a
//! run is therefore withdrawn. A loop that works between its polls looks like busy-waiting, so throttling excuses a missed
//! time limit as starvation does. A replay that diverged did not test the saved execution, so it cannot pass.

use std::time::Duration;

use super::doubt::{self, Doubt};
use super::starvation::STARVED_SHARE;
use super::time_limits::time_limit;
use super::verdict::decide_verdict;
use crate::check::spec::Timing;
use crate::plan::Plan;
use crate::saved::history::RunRecord;
use crate::saved::result::ReasonCode::{ReplayDiverged, SimulationLimit};
use crate::saved::result::{CheckId, CheckResult, Conclusion, RunResult, Simulation};

impl RunResult {
    /// Adds the supervisor's findings, and recomputes the verdict.
    pub fn add_simulation(&mut self, simulation: Simulation, record: &RunRecord, plan: &Plan) {
        // Computation takes no virtual time.
        self.traffic.latency = None;
        for check in self.checks.iter_mut().filter(|check| {
            matches!(
                check.spec().timing,
                Timing::AckLatency | Timing::StableLatency
            )
        }) {
            check.skip("a simulation does not measure latency".to_owned());
        }
        let duration = Duration::from_micros(record.end_us);
        let doubts = self.checks.iter().filter_map(|check| {
            let limit = time_limit(check.spec(), plan, duration);
            let throttling = simulation.throttling.as_ref().filter(|it| {
                limit.is_some_and(|limit| {
                    Duration::from_micros(it.delay_us) >= limit.mul_f64(STARVED_SHARE)
                })
            });
            let cause = simulation
                .unmodelled_calls()
                .or(throttling.map(ToString::to_string))?;
            let text = format!("{cause}; repeat the run without --sim");
            Some(Doubt::withdrawing(SimulationLimit, &check.property, text))
        });
        let doubts: Vec<Doubt> = doubts.collect();
        doubt::apply(&mut self.checks, &doubts);
        if let Some(replay) = &simulation.replay {
            let conclusion = match replay.diverged_after_us {
                Some(_) => Conclusion::Inconclusive(ReplayDiverged),
                None => Conclusion::Holds,
            };
            self.extend([
                CheckResult::new(CheckId::Replay, conclusion, replay.to_string())
                    .with_comparisons(simulation.calls),
            ]);
        }
        self.simulation = Some(simulation);
        decide_verdict(self, record, plan);
    }
}
