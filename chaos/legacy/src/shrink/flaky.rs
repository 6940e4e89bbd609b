//! Minimizes a plan that fails only in some of its runs, as plans on real processes do.

use std::time::Duration;

use paxosctl_engine as engine;

use crate::convert_struct;
use crate::internal::{Convert, convert_wrapper, released};
use crate::plan::Plan;
use crate::report::RunResult;
use crate::shrink::{FailureRate, StopReason};

pub use paxosctl_engine::shrink::flaky::{Limits, Trace, Trial};

/// Executes runs concurrently.
pub trait Runner {
    /// Starts a run of the plan, with the plan's own seed.
    fn start(&mut self, id: usize, plan: &Plan);

    /// Waits for a run to end. `None` at `deadline`, or as soon as the user asks to stop.
    fn wait(&mut self, deadline: Duration) -> Option<(usize, Trial)>;

    /// Ends all runs and discards their results.
    fn cancel(&mut self);

    /// The time since minimization began.
    fn now(&self) -> Duration;
}

/// A caller's runner, with the engine's interface.
struct UserRunner<'a>(&'a mut dyn Runner);

impl engine::shrink::flaky::Runner for UserRunner<'_> {
    fn start(&mut self, id: usize, plan: &engine::plan::Plan) {
        self.0.start(id, &released(plan.clone()));
    }

    fn wait(&mut self, deadline: Duration) -> Option<(usize, Trial)> {
        self.0.wait(deadline)
    }

    fn cancel(&mut self) {
        self.0.cancel();
    }

    fn now(&self) -> Duration {
        self.0.now()
    }
}

/// The result of `minimize`.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Minimization {
    /// The best plan, parsed from its own `source`. It has failed at least once. `None` if no run failed.
    pub plan: Option<Plan>,
    /// The plan's failures in runs that played no part in choosing it. Without a plan, the counts of all runs.
    pub rate: FailureRate,
    /// Number of completed runs.
    pub runs: u32,
    /// `StopReason::OutOfRuns` also stands for the time limit.
    pub ending: StopReason,
    fails_with_own_seed: bool,
}

convert_struct!(Minimization = engine::shrink::flaky::Minimization {
    rate, runs, ending, fails_with_own_seed; plan
});

/// The identity of a violation across runs: its check and, for a crash or an isolation anomaly, its kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signature(pub(crate) engine::shrink::flaky::Signature);

convert_wrapper!(Signature = engine::shrink::flaky::Signature);

impl Signature {
    /// The signature of the first violation of `check`, or of the first violated check. `None` if it is not violated.
    pub fn new(result: &RunResult, check: Option<&str>) -> Option<Signature> {
        released(engine::shrink::flaky::Signature::new(
            &result.to_engine(),
            check,
        ))
    }

    pub fn check(&self) -> &str {
        self.0.check()
    }

    /// The trace of a run, if it shows this violation.
    pub fn trace(&self, result: &RunResult) -> Option<Trace> {
        self.0.trace(&result.to_engine())
    }
}

/// Minimizes a plan whose run with `seed` failed as `trace` says. `progress` gets a line for each step forward.
pub fn minimize(
    plan: &Plan,
    seed: u64,
    trace: &Trace,
    limits: &Limits,
    runner: &mut dyn Runner,
    progress: &mut dyn FnMut(&str),
) -> Minimization {
    let runner = &mut UserRunner(runner);
    released(engine::shrink::flaky::minimize(
        &plan.to_engine(),
        seed,
        trace,
        limits,
        runner,
        progress,
    ))
}

/// Reduces a minimal plan that failed in all its fresh runs, within what is left of `limits`. Any other result is
/// returned as it is.
pub fn reduce_reliable(
    found: Minimization,
    limits: &Limits,
    runner: &mut dyn Runner,
    progress: &mut dyn FnMut(&str),
) -> Minimization {
    let runner = &mut UserRunner(runner);
    released(engine::shrink::flaky::reduce_reliable(
        found.into_engine(),
        limits,
        runner,
        progress,
    ))
}
