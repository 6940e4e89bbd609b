//! Explains a minimized failure by experiment: it varies the plan, heals it early, and compares failing with passing runs.
//!
//! The runs of the minimization count too. Its passing runs are near misses, since each differs from a failing plan in one respect.

mod confirmation;
mod contrast;
mod fisher;
mod no_return;
mod sample;
#[cfg(test)]
mod tests;
mod variants;

use std::cell::RefCell;
use std::time::Duration;

use contrast::Groups;
pub use sample::{FunctionCall, Sample, SavedRun};

use crate::shrink::FailureRate;
use crate::shrink::flaky::{ClaimGuard, Limits, Runner, cause, run_all};
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::{Experiment, Explanation};

/// Runs the experiments. Its runner must add each completed run to `samples`.
pub struct Experimenter<'a, 'r> {
    pub runner: &'a mut ClaimGuard<'r>,
    pub samples: &'a RefCell<Vec<Sample>>,
    pub limits: &'a Limits,
    pub progress: &'a mut dyn FnMut(&str),
}

impl Experimenter<'_, '_> {
    /// Explains `run`, a failing run of the plan to which `original` was minimized. `rate` is that plan's rate over other seeds.
    pub fn explain(&mut self, original: &Plan, run: &SavedRun, rate: FailureRate) -> Explanation {
        let bisects = self.limits.is_deterministic && run.plan.stalls.is_none();
        let left = self.limits.time.saturating_sub(self.runner.now());
        let deadline = self.runner.now() + left / if bisects { 3 } else { 2 };
        let cause = cause(run.plan, run.result, rate);
        // The events that follow a fault at one call are mostly its own effects, and the key events have them.
        let compares = cause.is_none();
        let mut experiments = Vec::from_iter(cause.map(|cause| Experiment {
            conclusion: cause,
            change: "with only that fault".to_owned(),
            rate: [rate.failed, rate.runs],
        }));
        experiments.extend(self.try_variants(original, run.plan, rate, deadline));
        let point_of_no_return = bisects.then(|| self.point_of_no_return(run)).flatten();
        let comparison = compares.then(|| self.compare(run, rate));
        Explanation {
            rate: [rate.failed, rate.runs],
            experiments,
            point_of_no_return,
            ..comparison.unwrap_or_default()
        }
    }

    /// The parts of an explanation that come from the events of `run`.
    fn compare(&mut self, run: &SavedRun, rate: FailureRate) -> Explanation {
        let samples = self.samples;
        let (selecting, leads, near_misses) = {
            let samples = samples.borrow();
            let groups = self.groups(run.plan, &samples);
            (
                samples.len(),
                groups.leads(run),
                groups.near_misses(run.plan),
            )
        };
        if !leads.is_empty() {
            self.sample_anew(run.plan, rate, &near_misses);
        }
        let samples = samples.borrow();
        let fresh = self.groups(run.plan, &samples[selecting..]);
        self.groups(run.plan, &samples).explain(run, leads, &fresh)
    }

    /// A failure counts only within the system's claim.
    fn groups<'s>(&self, plan: &Plan, samples: &'s [Sample]) -> Groups<'s> {
        let admitted = samples.iter().filter(|sample| {
            sample
                .trace()
                .is_none_or(|trace| self.runner.admits(&sample.plan, trace))
        });
        Groups::new(
            plan,
            &Vec::from_iter(admitted),
            self.limits.is_deterministic,
        )
    }

    /// Runs the plans, and returns whether all ended by the deadline.
    fn run_all(&mut self, plans: &[Plan], deadline: Duration) -> bool {
        if self.runner.now() >= deadline {
            return plans.is_empty();
        }
        run_all(
            self.runner,
            plans.iter().cloned(),
            self.limits.jobs,
            deadline,
        )
        .is_some()
    }
}
