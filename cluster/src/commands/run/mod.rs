//! `run`: starts clusters, injects faults, checks the histories and reports the results.
//!
//! [`stages`] is the way of one run, and [`series`] performs all the runs of a command.

pub(super) mod deterministic;
pub(super) mod job_pool;
mod keeper;
pub(super) mod machine;
mod matrix;
mod overview;
pub(super) mod paths;
mod prepared;
mod required_events;
mod reseed;
mod retry;
mod screening;
mod series;
mod series_index;
mod series_progress;
pub(super) mod shard;
pub(super) mod stages;
mod summary;
mod validate;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use paxosctl_engine::chat::sim::PlantedBug;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::report::ParentPage;

use super::reporting::Reports;
use crate::cli::{ProgressKind, ShardArg};
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::state::{Clusters, RunLocation};
use crate::supervisor::run_detached;
use matrix::{PlannedRun, RunMatrix};
use stages::Run;
pub(super) use stages::execute::record_history;
pub(super) use validate::{load_plans, plan_files};

/// Validated arguments of `run`, for one or more runs.
#[derive(Debug)]
pub struct RunRequest {
    pub runs: RunMatrix,
    /// Time budget. No run starts after it, or after a violation.
    pub lasts: Option<Duration>,
    pub index: RunLocation,
    /// Number of concurrent runs.
    pub jobs: usize,
    /// Start no further run after the first that does not pass.
    pub fail_fast: bool,
    /// Whether `--regression` is given.
    is_regression: bool,
    pub keep: Keep,
    /// Show the run on the dashboard.
    pub watch: bool,
    no_open: bool,
    /// The page that lists the runs of a series.
    series_index: Option<ParentPage>,
    /// Only print the timelines.
    pub dry_run: bool,
    pub reports: Reports,
    pub progress: ProgressKind,
    /// Whether to show the messages and events that precede a violation.
    pub trace: bool,
    pub coverage: deterministic::CoverageUse,
    /// Whether to shrink the first simulated run with a violation.
    pub shrink: bool,
    /// Bug to plant in all simulated clusters.
    pub plant: Option<PlantedBug>,
    pub clusters: Clusters,
}

impl RunRequest {
    /// The run of a matrix entry, whose resolved plan is `plan`.
    fn run_of<'a>(
        &'a self,
        planned: &'a PlannedRun,
        plan: &'a Plan,
        interrupt: &'a Interrupt,
    ) -> Run<'a> {
        Run {
            plan,
            seed: planned.seed,
            mode: planned.mode,
            location: &self.index,
            interrupt,
            original: planned.original.as_deref(),
            trace: self.trace,
            plant: self.plant,
            coverage: self.coverage.clone(),
            keeper: None,
            dashboard: None,
            series_index: self.series_index.as_ref(),
        }
    }

    /// Whether this is one of several runs, and that of a kept plan under `--regression`.
    fn is_regression_run(&self, run: &PlannedRun) -> bool {
        self.is_regression && self.runs.is_series() && run.written.regression.is_some()
    }
}

/// Whether a cluster is left running after its run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    Never,
    Always,
    /// Keep the cluster of the first run that does not pass.
    OnFail,
}

/// Sets aside the earlier result of the part that an invalid `run --shard … --out …` command line names.
pub(crate) fn supersede_part(arguments: &[OsString]) {
    let value = |name: &str| {
        arguments.iter().enumerate().find_map(|(index, argument)| {
            match argument.to_str()?.strip_prefix(name)? {
                "" => arguments.get(index + 1).cloned(),
                rest => rest.strip_prefix('=').map(OsString::from),
            }
        })
    };
    let has = |name_or_flag: &str| arguments.iter().any(|argument| argument == name_or_flag);
    if let (Some(shard), Some(out)) = (value("--shard"), value("--out"))
        && has("run")
        && !has("--dry-run")
    {
        let shard = shard.to_str().and_then(|shard| shard.parse().ok());
        shard::supersede(&series_dir(out.into(), shard));
    }
}

/// The directory of a series. With `--shard auto`, each part has a subdirectory of `--out`.
pub(super) fn series_dir(out: PathBuf, shard: Option<ShardArg>) -> PathBuf {
    match shard.filter(|arg| arg.is_auto) {
        Some(arg) => out.join(format!("part-{}", arg.shard.number)),
        None => out,
    }
}

/// Executes the runs, `jobs` at a time. Each is reported without interleaving, in command-line order; a series ends
/// with a summary.
pub fn run(request: &RunRequest) -> Result<Exit, Failure> {
    if request.keep != Keep::Never {
        return run_detached(|handoff| series::run(request, Some(handoff)));
    }
    series::run(request, None)
}
