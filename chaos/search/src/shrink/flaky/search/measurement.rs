//! The end of a search: measures the best plan on fresh runs, and falls back to another plan if it rarely fails.

use super::{CONFIRMING_FAILURES, Entry, FRESH_RUNS, Search};
use crate::shrink::flaky::{Minimization, Trial, reseeded};
use crate::shrink::{FailureRate, StopReason};
use paxosctl_engine::plan::{Fault, Plan};

/// With fewer fresh runs, a plan is not replaced.
const MIN_FRESH_RUNS: u32 = 5;
/// Below this rate over other seeds, a simulated plan is compared with an earlier one.
const POOR_RATE: f64 = 0.35;

fn share(rate: FailureRate) -> f64 {
    f64::from(rate.failed) / f64::from(rate.runs.max(1))
}

impl Search<'_> {
    pub(super) fn finish(mut self, ending: StopReason) -> Minimization {
        let Some((best, mut plan)) = self.winner().and_then(|it| Some((it, self.parsed(it)?)))
        else {
            return Minimization {
                plan: None,
                fails_with_own_seed: false,
                rate: FailureRate {
                    failed: 0,
                    runs: self.runs,
                },
                runs: self.runs,
                ending: StopReason::NotReproduced,
            };
        };
        let always_failed =
            |it: &Entry| it.is_certain || it.failed >= it.runs.max(CONFIRMING_FAILURES);
        let mut fails_with_own_seed = always_failed(&self.entries[best]);
        let mut rate = FailureRate { failed: 0, runs: 0 };
        if ending != StopReason::Stopped {
            (self.progress)("measuring the failure rate on fresh runs");
            rate = self.measure(&plan, FRESH_RUNS);
        }
        if let Some(index) = self.fallback(best, rate)
            && let Some(other) = self.parsed(index)
        {
            (self.progress)("that plan rarely fails; measuring an earlier one");
            let other_rate = self.measure(&other, FRESH_RUNS);
            // A simulated plan fails at least with its own seed, so it yields only to a clearly better one.
            if !self.entries[best].is_certain
                || (other_rate.failed > 1 && share(other_rate) > 2.0 * share(rate))
            {
                (plan, rate) = (other, other_rate);
                fails_with_own_seed = always_failed(&self.entries[index]);
            }
        }
        Minimization {
            plan: Some(plan),
            fails_with_own_seed,
            rate,
            runs: self.runs,
            ending,
        }
    }

    /// The entry to measure in place of the best one, whose fresh runs had this rate.
    ///
    /// In real time, a plan that never fails again was chosen by luck, and the fallback is the plan most likely to fail. A simulated
    /// search follows one seed, and may remove traffic that other seeds need. Its fallback is the first plan with as few faults.
    fn fallback(&mut self, best: usize, rate: FailureRate) -> Option<usize> {
        if rate.runs < MIN_FRESH_RUNS || share(rate) >= POOR_RATE {
            return None;
        }
        if !self.entries[best].is_certain {
            self.entries[best].runs += rate.runs;
            return self
                .best_by(Entry::safe_rate)
                .filter(|it| rate.failed == 0 && *it != best);
        }
        let size = |it: &Entry| {
            (
                it.plan.faults.len(),
                it.plan.faults.iter().filter_map(Fault::failpoint).count(),
            )
        };
        let first = self.entries[..best]
            .iter()
            .position(|it| it.is_certain && size(it) == size(&self.entries[best]))?;
        self.time = self
            .time
            .max(self.limits.time.saturating_add(self.limits.reserve / 2));
        (self.runner.now() < self.time).then_some(first)
    }

    /// Counts failures in runs with other seeds. A run that has started is awaited beyond the time limit: failing runs take longer,
    /// so leaving the last runs out would bias the rate.
    pub(super) fn measure(&mut self, plan: &Plan, runs: u32) -> FailureRate {
        let mut rate = FailureRate { failed: 0, runs: 0 };
        let (mut started, mut open) = (0, 0);
        // One round of runs always takes place.
        let least = self.limits.jobs as u32;
        loop {
            while open < self.limits.jobs
                && started < runs
                && (started < least || self.runner.now() < self.time.max(self.deadline()))
            {
                self.runner
                    .start(self.started as usize, &reseeded(plan, started + 1));
                self.started += 1;
                (started, open) = (started + 1, open + 1);
            }
            if open == 0 {
                return rate;
            }
            let patience = (plan.traffic_end() + plan.settle + self.overhead) * 2;
            let Some((_, trial)) = self.runner.wait(self.runner.now() + patience) else {
                self.runner.cancel();
                return rate;
            };
            open -= 1;
            let counts = u32::from(!matches!(trial, Trial::Void));
            (rate.runs, self.runs) = (rate.runs + counts, self.runs + counts);
            rate.failed += u32::from(matches!(trial, Trial::Failed(_)));
        }
    }
}
