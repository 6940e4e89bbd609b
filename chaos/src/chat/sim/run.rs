//! Runs a plan in simulation and checks it, entirely in memory.

use paxosctl_faults::ServerId;
use paxosctl_node::planted;

use super::{PlantedBug, SimBackend, SimOptions};
use crate::chat::check::DiskLog;
use crate::chat::history::{ChatHistory, HistoryBuilder};
use crate::chat::{ChatRunState, check};
use crate::plan::Plan;
use crate::run::{self, Progress, RunOutcome};
use crate::saved::history::Line;
use crate::saved::result::RunResult;
use crate::under_test::{BackendError, ExecutionMode};

/// A completed simulated run.
pub struct SimulatedRun {
    pub outcome: RunOutcome,
    pub evidence: ChatHistory,
    pub target: SimBackend,
}

/// Simulates `plan`, whose `random` faults must already be generated. Every history line is also passed to `sink`, and
/// `stop` is polled regularly.
///
/// # Errors
/// The cluster did not become ready.
pub fn run(
    plan: &Plan,
    seed: u64,
    options: SimOptions,
    sink: &mut dyn FnMut(&Line),
    progress: &mut dyn FnMut(Progress),
    stop: &dyn Fn() -> bool,
) -> Result<SimulatedRun, BackendError> {
    let bug = options.plant.and_then(PlantedBug::bug);
    let _planted = planted::plant(bug).map_err(|error| BackendError(error.to_string()))?;
    let mut target = SimBackend::start(plan, seed, &options)?;
    let mut builder = HistoryBuilder::default();
    let mut first_error = None;
    let mut on_line = |line: Line| {
        sink(&line);
        if first_error.is_none() {
            first_error = builder.add(line).err();
        }
    };
    let run_state = Box::new(ChatRunState::new(plan));
    let outcome = run::run(
        plan,
        seed,
        run_state,
        &mut target,
        &mut on_line,
        progress,
        stop,
    );
    let invalid_history = |first_error: &str| {
        BackendError(format!(
            "the simulation produced an invalid history: {first_error}"
        ))
    };
    match (builder.finish(), first_error) {
        (_, Some(first_error)) => Err(invalid_history(&first_error)),
        (None, None) => Err(invalid_history("it is empty")),
        (Some(history), None) => Ok(SimulatedRun {
            outcome,
            evidence: history,
            target,
        }),
    }
}

impl SimulatedRun {
    /// Checks the run, including the servers' disks.
    pub fn check(&self, plan: &Plan) -> RunResult {
        check_with_disks(&self.evidence, &self.target.disks(), plan)
    }
}

/// Checks a simulated history, and the logs that its servers left on their disks.
pub fn check_with_disks(
    history: &ChatHistory,
    disks: &[(ServerId, DiskLog)],
    plan: &Plan,
) -> RunResult {
    let context = check::ChatContext::new(history, plan);
    let mut examination = check::examine(&context, &mut |_, _| {});
    examination.add(check::disks(history, disks));
    examination.conclude()
}

/// Simulates `plan` and checks the run; nothing is saved.
pub fn run_and_check(plan: &Plan, seed: u64, options: SimOptions) -> RunResult {
    match run(plan, seed, options, &mut |_| {}, &mut |_| {}, &|| false) {
        Ok(simulated) => simulated.check(plan),
        Err(error) => run::could_not_run(plan, seed, ExecutionMode::Simulation, error.to_string()),
    }
}
