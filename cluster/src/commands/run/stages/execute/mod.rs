//! The second stage of a run: starts the cluster, runs the plan against it, and records the history.

mod history;
pub(in crate::commands::run) mod real_time;
pub(in crate::commands::run) mod simulator;

use paxosctl_engine::chat::trace::TraceStep;
use paxosctl_engine::plan::{Plan, lints};
use paxosctl_engine::saved::result::ProgramRun;
use paxosctl_engine::under_test::ExecutionMode;

use super::Run;
use crate::commands::run::deterministic::{self, Job};
use crate::exit::Failure;
use crate::progress::RunProgress;
use crate::state::{Execution, RunDir};
pub(in crate::commands) use history::record_history;

pub(super) enum Executor {
    /// Processes or isolated hosts.
    RealTime,
    /// The chat's own simulator.
    Simulator,
    /// Unmodified programs under the deterministic supervisor.
    Supervisor(Box<Job>),
}

/// The output of an execution for the later stages, besides the files in the run's directory.
#[derive(Default)]
pub(in crate::commands::run) struct Executed {
    /// The reason that there is no history to check.
    pub failure: Option<Failure>,
    /// The reason that the history was truncated.
    pub truncated: Option<String>,
    /// Whether the servers' data is removed if the run passes.
    pub has_disposable_data: bool,
    /// The cluster, if it still runs because it may be kept.
    pub cluster: Option<real_time::Cluster>,
    /// The messages and events in the chat's simulator.
    pub trace: Option<Vec<TraceStep>>,
    /// The record of the deterministic supervisor.
    pub execution: Option<Execution>,
    /// The command that repeats a replay.
    pub replay_command: Option<String>,
    /// The code that the programs reached.
    pub code: Vec<ProgramRun>,
}

impl Executor {
    pub fn new(run: &Run) -> Result<Executor, Failure> {
        Ok(match run.mode {
            ExecutionMode::Processes | ExecutionMode::Isolated => Executor::RealTime,
            ExecutionMode::Simulation => Executor::Simulator,
            ExecutionMode::Deterministic => Executor::Supervisor(Job::new(run, None)?.into()),
        })
    }

    pub fn execute(
        self,
        run: &Run,
        dir: &RunDir,
        display: &mut RunProgress,
    ) -> Result<Executed, Failure> {
        match self {
            Executor::RealTime => real_time::execute(run, dir, display),
            Executor::Simulator => simulator::execute(run, dir),
            Executor::Supervisor(job) => deterministic::execute(run, &job, dir, display),
        }
    }
}

pub(in crate::commands::run) fn show_lints(plan: &Plan, display: &mut RunProgress) {
    for lint in lints(plan) {
        display.message(&format!("warning: {}; {}", lint.message, lint.help));
    }
}
