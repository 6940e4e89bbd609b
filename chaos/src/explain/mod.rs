//! Explains a minimized failure by experiment: it varies the plan, heals it early, and compares failing with passing runs.
//!
//! The runs of the minimization count too. Its passing runs are near misses, since each differs from a failing plan in one respect.

mod contrast;
mod fisher;
mod no_return;
mod sample;
#[cfg(test)]
mod tests;
mod variants;

use std::cell::RefCell;
use std::time::Duration;

pub use sample::{FunctionCall, Sample, SavedRun};

use crate::plan::Plan;
use crate::result::Explanation;
use crate::shrink::FailureRate;
use crate::shrink::flaky::{ClaimGuard, Limits, Runner, run_all};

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
        let deadline = if bisects {
            self.limits.time - left / 2
        } else {
            self.limits.time
        };
        let experiments = self.try_variants(original, run.plan, rate, deadline);
        let point_of_no_return = bisects.then(|| self.point_of_no_return(run)).flatten();
        let samples = self.samples.borrow();
        let admitted = samples.iter().filter(|it| {
            it.trace()
                .is_none_or(|trace| self.runner.admits(&it.plan, trace))
        });
        Explanation {
            rate: [rate.failed, rate.runs],
            experiments,
            point_of_no_return,
            ..contrast::compare(run, admitted)
        }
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
