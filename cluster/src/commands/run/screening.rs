//! Decides which runs of the chat's simulator are saved. A series may have thousands, so most are only checked in memory.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use paxosctl_engine::run::could_not_run;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::result::Verdict;

use super::stages::Run;
use super::stages::execute::simulator::simulate;
use crate::commands::check_run::CheckedRun;
use crate::exit::Failure;

/// Maximum number of non-passing runs that a series saves without being asked to.
const MAX_SAVED_FAILURES: usize = 20;

#[derive(Default)]
pub(super) struct Screening {
    /// Whether passing runs are saved too.
    pub saves_all: bool,
    /// Number of non-passing runs so far.
    pub failed: AtomicUsize,
    /// Time spent simulating and checking, in microseconds, summed over all threads.
    pub took_us: AtomicU64,
}

impl Screening {
    /// # Errors
    /// The run could not be saved.
    pub fn perform(&self, run: &Run) -> Result<CheckedRun, Failure> {
        let started = Instant::now();
        // The simulation is deterministic, so a run is repeated to save it.
        let done = self
            .unsaved(run)
            .map_or_else(|| run.perform_silently(None), Ok);
        self.took_us
            .fetch_add(micros(started.elapsed()), Ordering::Relaxed);
        done
    }

    /// The result of a run in memory; `None` if the run must be saved.
    fn unsaved(&self, run: &Run) -> Option<CheckedRun> {
        if self.saves_all {
            return None;
        }
        let result = match simulate(run, false, &mut |_| {}) {
            Ok(simulated) => simulated.check(run.plan),
            Err(failure) => could_not_run(run.plan, run.seed, run.mode, failure.to_string()),
        };
        let should_save = !matches!(result.verdict, Verdict::Pass | Verdict::Interrupted)
            && self.failed.fetch_add(1, Ordering::Relaxed) < MAX_SAVED_FAILURES;
        (!should_save).then(|| result.into())
    }
}
