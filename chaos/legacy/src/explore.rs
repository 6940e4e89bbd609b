//! Plan generation for `paxosctl explore`, which searches for violations without a user's plan.

use std::path::Path;
use std::time::Duration;

use paxosctl_engine as engine;

use crate::internal::{Convert, convert_wrapper, edit, released};
use crate::plan::{Plan, PlanErrors};
use crate::report::{CountedResult, Exploration, RunResult};

pub use paxosctl_engine::explore::{Recorded, Trial, Vocabulary};

/// The state of one exploration: what is known about the system, and the results so far.
#[derive(Debug)]
pub struct Explorer(pub(crate) engine::explore::Explorer);

convert_wrapper!(Explorer = engine::explore::Explorer);

impl Explorer {
    /// The first run: the default workload without faults.
    pub fn baseline(&self) -> Trial {
        self.0.baseline()
    }

    /// The runs that measure the failover time. Each further `attempt` waits longer; there are none once the time is
    /// known, or if the attempt would take longer than `time_left`.
    pub fn failover_trials(&self, attempt: usize, time_left: Duration) -> Vec<Trial> {
        self.0.failover_trials(attempt, time_left)
    }

    /// The runs that try each other workload, cluster size and claimed fault kind alone, the most important first.
    pub fn single_trials(&self) -> Vec<Trial> {
        self.0.single_trials()
    }

    /// The runs that try each unclaimed fault kind alone. The search does not depend on them, and need not wait for
    /// them: a system often does not recover from such a fault, so they can take long.
    pub fn unclaimed_trials(&self) -> Vec<Trial> {
        self.0.unclaimed_trials()
    }

    /// Whether a repetition is to run, which it does if it is expected to end within `time_left`.
    pub fn confirm_retry(&mut self, retry: &Trial, time_left: Duration) -> bool {
        self.0.confirm_retry(retry, time_left)
    }

    /// The plan of the search with this number; `None` if no fault kind is left to search with.
    pub fn search(&self, number: u64) -> Option<Trial> {
        self.0.search(number)
    }

    /// Records a finished run. `took` is its whole duration, and `is_overloaded` says whether the machine had far more
    /// work than cores meanwhile.
    pub fn record(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        result: &CountedResult,
        took: Duration,
        is_overloaded: bool,
    ) -> Recorded {
        self.0.record(
            trial,
            &plan.to_engine(),
            &result.to_engine(),
            took,
            is_overloaded,
        )
    }

    /// Records the times that `super::measure_failover` found in a trial, if its purpose was to measure them.
    pub fn record_failover(&mut self, trial: &Trial, times: &[Duration]) {
        self.0.record_failover(trial, times)
    }

    /// Enters the pace into the report, once the failover time is measured.
    pub fn finish_measurement(&mut self) {
        self.0.finish_measurement()
    }

    /// Records a trial that could not be run. What calibration cannot run is left out of the search.
    pub fn record_failure(&mut self, trial: &Trial, reason: &str) {
        self.0.record_failure(trial, reason)
    }

    /// `failover` replaces the measurement of the failover time.
    pub fn new(subject: Subject, seed: u64, failover: Option<Duration>) -> Explorer {
        let mut subject = subject.into_engine();
        subject.has_released_types = true;
        released(engine::explore::Explorer::new(subject, seed, failover))
    }

    /// The results so far.
    pub fn report(&self) -> &Exploration {
        self.0.report()
    }

    pub fn report_mut(&mut self) -> &mut Exploration {
        self.0.report_mut()
    }

    /// Adds the lines and file operations of a finished run to those that triggers can wait for.
    pub fn learn(&mut self, trial: &Trial, vocabulary: Vocabulary) {
        self.0.learn(trial, vocabulary)
    }

    /// Parses a trial's plan, which will be saved at `path`.
    pub fn plan(&self, trial: &Trial, path: &Path) -> Result<Plan, PlanErrors> {
        self.0.plan(trial, path).map(released)
    }
}

/// The system to explore, with its settings.
#[derive(Debug, Clone)]
pub struct Subject {
    inner: engine::explore::Subject,
    /// A copy of the engine's base plan, for [`Subject::base`] to borrow.
    base: Plan,
}

impl Convert for Subject {
    type Engine = engine::explore::Subject;

    fn into_engine(self) -> Self::Engine {
        self.inner
    }

    fn from_engine(value: Self::Engine) -> Subject {
        Subject {
            base: released(value.base().clone()),
            inner: value,
        }
    }
}

impl Subject {
    /// A system without a plan. `base` is a plan for it without traffic, and `file` its description, unless it is built in.
    pub fn system(base: Plan, file: Option<&Path>) -> Subject {
        released(engine::explore::Subject::system(base.into_engine(), file))
    }

    /// A plan as the starting point. Its system, workload, claim, cluster and loads are kept.
    pub fn plan(base: Plan) -> Subject {
        released(engine::explore::Subject::plan(base.into_engine()))
    }

    /// Uses only this workload.
    pub fn restrict_workload(&mut self, name: &str) -> Result<(), Vec<&'static str>> {
        edit(self, |this| this.restrict_workload(name))
    }

    /// Uses only this number of servers.
    pub fn restrict_servers(&mut self, servers: u16) {
        edit(self, |this| this.restrict_servers(servers));
    }

    /// The plan whose system is explored.
    pub fn base(&self) -> &Plan {
        &self.base
    }

    /// Whether the description spares a majority of a single server, which no fault can do.
    pub fn spares_its_only_server(&self) -> bool {
        self.inner.spares_its_only_server()
    }
}

/// For each fault of the run, the time from its injection until the system served writes again while the fault lasted.
pub fn measure_failover(history: &[u8], plan: &Plan, result: &RunResult) -> Vec<Duration> {
    engine::explore::measure_failover(history, &plan.to_engine(), &result.to_engine())
}
