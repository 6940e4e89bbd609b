//! Deterministic simulation of a chat cluster in virtual time.

use paxosctl_engine as engine;
use paxosctl_tables::ServerId;

use crate::chat::check::DiskLog;
use crate::chat::history::ChatHistory;
use crate::chat::trace::TraceStep;
use crate::history::Line;
use crate::internal::{Convert, convert_wrapper, released};
use crate::plan::Plan;
use crate::report::{CountedResult, RunResult};
use crate::run::{Progress, RunOutcome};
use crate::under_test::BackendError;
use crate::{convert_struct, forward_backend};

pub use paxosctl_engine::chat::sim::{PlantError, PlantedBug, SimOptions, SimStep, Tamper};

#[doc(hidden)]
pub use crate::aliases::chat_sim::*;

/// A simulated cluster.
pub struct SimBackend(pub(crate) engine::chat::sim::SimBackend);

convert_wrapper!(SimBackend = engine::chat::sim::SimBackend);

impl SimBackend {
    /// Brings the plan's cluster up, in virtual time.
    pub fn start(plan: &Plan, seed: u64, options: &SimOptions) -> Result<SimBackend, BackendError> {
        engine::chat::sim::SimBackend::start(&plan.to_engine(), seed, options).map(released)
    }

    /// The servers' WALs, read from their disks.
    pub fn disks(&self) -> Vec<(ServerId, DiskLog)> {
        self.0.disks()
    }

    /// Path and contents of every file in the servers' directories, such as `s1/log/00000001.log`.
    pub fn files(&self) -> Vec<(String, Vec<u8>)> {
        self.0.files()
    }

    /// Takes the steps recorded since the last call. Empty unless step recording is enabled.
    pub fn take_steps(&mut self) -> Vec<SimStep> {
        self.0.take_steps()
    }

    /// Resets the connection from one server to another, if there is one. The sender reconnects.
    pub fn break_connection(&mut self, from: ServerId, to: ServerId) {
        self.0.break_connection(from, to)
    }

    /// Returns the trace. Empty unless tracing is enabled.
    pub fn into_trace(self) -> Vec<TraceStep> {
        self.0.into_trace()
    }
}

forward_backend!(SimBackend, 0);

/// A completed simulated run.
pub struct SimulatedRun {
    pub outcome: RunOutcome,
    pub evidence: ChatHistory,
    pub target: SimBackend,
}

convert_struct!(SimulatedRun = engine::chat::sim::SimulatedRun { outcome, evidence; target });

impl SimulatedRun {
    /// Checks the run, including the servers' disks.
    pub fn check(&self, plan: &Plan) -> RunResult {
        self.check_counted(plan).into_result()
    }

    /// As `SimulatedRun::check`, with the number of comparisons of each check.
    pub fn check_counted(&self, plan: &Plan) -> CountedResult {
        let disks = self.target.disks();
        released(engine::chat::sim::check_with_disks(
            &self.evidence,
            &disks,
            &plan.to_engine(),
        ))
    }
}

/// Simulates `plan`, whose `random` faults must already be generated. Every history line is also passed to `sink`, and
/// `stop` is polled regularly.
pub fn run(
    plan: &Plan,
    seed: u64,
    options: SimOptions,
    sink: &mut dyn FnMut(&Line),
    progress: &mut dyn FnMut(Progress),
    stop: &dyn Fn() -> bool,
) -> Result<SimulatedRun, BackendError> {
    let sink = &mut |line: &engine::history::Line| sink(&released(line.clone()));
    engine::chat::sim::run(&plan.to_engine(), seed, options, sink, progress, stop).map(released)
}

/// Simulates `plan` and checks the run; nothing is saved.
pub fn run_and_check(plan: &Plan, seed: u64, options: SimOptions) -> RunResult {
    released(engine::chat::sim::run_and_check(
        &plan.to_engine(),
        seed,
        options,
    ))
}
