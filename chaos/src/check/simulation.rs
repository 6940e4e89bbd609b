//! Keeps the limits of the deterministic supervisor from becoming a verdict on the system.
//!
//! A call that is not modelled fails, and nobody can tell what a program concludes from that. Every violation of such a
//! run is therefore withdrawn. A replay that diverged did not test the saved execution, so it cannot pass.

use super::ack_latency::PROPERTIES as ACK_LATENCY;
use super::starvation::{STABLE_LATENCY, withdraw};
use super::verdict::decide_verdict;
use crate::history::RunRecord;
use crate::plan::Plan;
use crate::result::{CheckResult, InconclusiveCause, Outcome, RunResult, Simulation};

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
        if let Some(calls) = simulation.unmodelled_calls() {
            for check in self
                .checks
                .iter_mut()
                .filter(|check| check.outcome == Outcome::Violated)
            {
                let summary = check
                    .damage
                    .as_ref()
                    .map_or("the check failed", |damage| &damage.summary);
                let reason = format!("{summary}, but {calls}; repeat the run without --sim");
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
