//! Runs plans with new seeds, to confirm the events that earlier runs suggest.

use super::Experimenter;
use super::sample::Sample;
use crate::shrink::FailureRate;
use crate::shrink::flaky::reseeded;
use paxosctl_engine::plan::Plan;

/// The runs of each outcome that are wanted, and the most runs in all.
const WANTED_RUNS: usize = 8;
const MAX_RUNS: usize = 48;
/// The offset of the first seed, beyond those of the search, its measurement and the experiments.
const FIRST_OFFSET: usize = 1_000;

impl Experimenter<'_, '_> {
    /// Adds failing and passing samples, each with a seed of its own. `plan` fails at this `rate`, and the `near_misses` have passed.
    pub(super) fn sample_anew(&mut self, plan: &Plan, rate: FailureRate, near_misses: &[Plan]) {
        (self.progress)("confirming the events of failing runs with new seeds");
        // The plan's own passes are the nearest misses, but it may have too few.
        let stand_ins = if rate.failed * 2 > rate.runs {
            near_misses
        } else {
            &[]
        };
        let mut passing = stand_ins.iter().cycle().chain(std::iter::repeat(plan));
        let (first, mut started) = (self.samples.borrow().len(), 0);
        while started < MAX_RUNS {
            let [failures, passes] = [true, false].map(|has_failed| {
                let is_wanted = |sample: &&Sample| sample.has_failed() == Some(has_failed);
                WANTED_RUNS.saturating_sub(
                    self.samples.borrow()[first..]
                        .iter()
                        .filter(is_wanted)
                        .count(),
                )
            });
            // Both outcomes advance together, since the time may end at any point.
            let mut plans = Vec::new();
            for turn in 0..failures.max(passes) {
                plans.extend((turn < failures).then_some(plan));
                plans.extend(passing.by_ref().take(usize::from(turn < passes)));
            }
            let plans = plans
                .into_iter()
                .zip(started..MAX_RUNS)
                .map(|(other, number)| {
                    let other = Plan {
                        seed: plan.seed,
                        ..other.clone()
                    };
                    reseeded(&other, (FIRST_OFFSET + number) as u32)
                });
            let plans = Vec::from_iter(plans);
            started += plans.len();
            if plans.is_empty() || !self.run_all(&plans, self.limits.time) {
                return;
            }
        }
    }
}
