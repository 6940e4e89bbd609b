//! One run of an exploration: in progress, and finished.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::Verdict;
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_search::explore::{Trial, Vocabulary, measure_failover, observe};

use super::super::check_run::CheckedRun;
use super::super::run::deterministic::CoverageUse;
use super::super::run::stages::run_trial;
use crate::backend::external::file_operations;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::process::trial;
use crate::progress::Gauge;

/// A run that has not ended this long after its last heal counts as waiting.
const USUAL_RECOVERY: Duration = Duration::from_secs(4);
/// The time after which a run's traffic shows in the machine's load.
const WARM_UP: Duration = Duration::from_secs(1);
/// A cluster that serves nothing costs about as much as this many requests per second.
const IDLE_RATE: f64 = 60.0;

#[derive(Clone)]
pub(super) struct Job {
    pub trial: Trial,
    pub plan: Plan,
    pub dir: PathBuf,
    prepared_store: PathBuf,
    pub coverage: CoverageUse,
    /// The check commands that are retried only briefly.
    pub known_failures: Vec<String>,
    pub cancellation: Interrupt,
    pub started: Instant,
    /// Its share of the machine's CPU time.
    pub cost: Duration,
    gauge: Arc<Gauge>,
    /// The requests that `cost` covers.
    charged: u64,
    /// Whether it was waiting when it was cancelled.
    pub was_cut_off: bool,
}

/// A run whose cluster is gone.
pub(super) struct Finished {
    pub name: String,
    pub checked: Result<CheckedRun, Failure>,
    pub took: Duration,
    /// `None` if the run is no model for others.
    pub vocabulary: Option<Vocabulary>,
    pub failovers: Vec<Duration>,
}

impl Job {
    pub fn new(trial: Trial, plan: Plan, dir: PathBuf, prepared_store: &Path) -> Job {
        Job {
            trial,
            plan,
            dir,
            prepared_store: prepared_store.to_owned(),
            coverage: CoverageUse::None,
            known_failures: Vec::new(),
            cancellation: Interrupt::default(),
            started: Instant::now(),
            cost: Duration::ZERO,
            gauge: Arc::default(),
            charged: 0,
            was_cut_off: false,
        }
    }

    pub fn is_starting(&self) -> bool {
        self.gauge
            .began
            .get()
            .is_none_or(|it| it.elapsed() < WARM_UP)
    }

    pub fn is_recovering(&self) -> bool {
        self.gauge.healed.get().is_some()
    }

    /// The time for which it has been waiting.
    pub fn waited(&self) -> Duration {
        self.gauge.healed.get().map_or(Duration::ZERO, |it| {
            it.elapsed().saturating_sub(USUAL_RECOVERY)
        })
    }

    pub fn is_waiting(&self) -> bool {
        !self.waited().is_zero()
    }

    pub fn cancel(&mut self) {
        self.was_cut_off |= !self.cancellation.is_set() && self.is_waiting();
        self.cancellation.cancel();
    }

    /// Runs the trial, and reads from its files what later plans are generated from.
    pub fn execute(&self, mode: ExecutionMode) -> Finished {
        trial::set_known_failures(self.known_failures.clone());
        trial::set_prepared_store(self.prepared_store.clone());
        let checked = run_trial(
            &self.plan,
            mode,
            &self.dir,
            &self.cancellation,
            Some(&self.gauge),
            self.coverage.clone(),
        );
        let took = self.started.elapsed();
        let result = checked.as_ref().ok().map(|it| &it.result);
        let vocabulary = result
            .filter(|it| matches!(it.verdict, Verdict::Pass | Verdict::Inconclusive))
            .map(|result| {
                observe(
                    &self.dir.join("nodes"),
                    &file_operations(&self.dir),
                    &self.trial,
                    &self.plan,
                    result,
                )
            });
        let failovers = result
            .filter(|_| self.trial.measures_failover())
            .map(|result| measure_failover(&self.history(), &self.plan, result));
        Finished {
            name: self.trial.name().to_owned(),
            failovers: failovers.unwrap_or_default(),
            checked,
            took,
            vocabulary,
        }
    }

    pub fn history(&self) -> Vec<u8> {
        fs::read(self.dir.join("history.jsonl")).unwrap_or_default()
    }
}

/// Divides the CPU time of an interval among the jobs, by their servers and their requests in it. The kernel keeps no account per run.
pub(super) fn charge(jobs: &mut [Job], interval: Duration, cpu_time: Duration) {
    let work = Vec::from_iter(jobs.iter_mut().map(|job| {
        let before =
            std::mem::replace(&mut job.charged, job.gauge.requests.load(Ordering::Relaxed));
        let requests = job.charged.saturating_sub(before) as f64;
        (requests + IDLE_RATE * interval.as_secs_f64()) * f64::from(job.plan.cluster.servers)
    }));
    let total: f64 = work.iter().sum();
    jobs.iter_mut()
        .zip(work)
        .for_each(|(job, work)| job.cost += cpu_time.mul_f64(work / total));
}
