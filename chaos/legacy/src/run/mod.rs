//! The run loop: executes one plan against one backend and records the history.

mod state_tracker;
pub(crate) use state_tracker::EngineTracker;

use paxosctl_engine as engine;
use paxosctl_tables::link::Rule;

use crate::fault::FaultSpec;
use crate::history::Line;
use crate::internal::{Convert, released};
use crate::plan::Plan;
use crate::report::RunResult;
use crate::schedule::ResolvedTarget;
use crate::under_test::{Backend, ExecutionMode};

pub use paxosctl_engine::run::{Progress, QUIET_PERIOD, RunOutcome, shell_quote};

#[doc(hidden)]
pub use crate::aliases::run::*;
pub use state_tracker::StateTracker;

/// Builds the link rules of the fault named `fault`. A cut applies at both ends unless the plan names a side, so that
/// it takes effect at once, even while one end cannot load its rules. Other faults apply at one end only.
pub fn rules(fault: &str, spec: &FaultSpec, resolved: &ResolvedTarget) -> Vec<Rule> {
    engine::run::rules(fault, &spec.to_engine(), resolved)
}

/// Runs `plan` against `backend`, which must be ready.
pub fn run(
    plan: &Plan,
    seed: u64,
    tracker: Box<dyn StateTracker>,
    backend: &mut dyn Backend,
    sink: &mut dyn FnMut(Line),
    progress: &mut dyn FnMut(Progress),
    stop: &dyn Fn() -> bool,
) -> RunOutcome {
    let tracker = Box::new(state_tracker::UserTracker(tracker));
    let backend = &mut crate::under_test::UserBackend(backend);
    let sink = &mut |line| sink(released(line));
    // A caller's backend and tracker know only the plan's own clients.
    let plan = engine::plan::Plan {
        probe: Some(false),
        ..plan.to_engine()
    };
    engine::run::run(&plan, seed, tracker, backend, sink, progress, stop)
}

/// The command line that reproduces a run.
pub fn command(plan: &Plan, seed: u64, mode: ExecutionMode) -> String {
    engine::run::command(
        &plan.to_engine(),
        seed,
        engine::under_test::execution_mode(mode, true),
    )
}

/// The `--image` options that pin a plan's images, each with a leading space.
pub fn image_options(plan: &Plan) -> String {
    engine::run::image_options(&plan.to_engine())
}

/// The result of a run whose cluster could not be started or controlled.
pub fn could_not_run(plan: &Plan, seed: u64, mode: ExecutionMode, reason: String) -> RunResult {
    released(engine::run::could_not_run(
        &plan.to_engine(),
        seed,
        engine::under_test::execution_mode(mode, true),
        reason,
    ))
}
