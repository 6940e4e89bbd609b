//! Minimizes a plan that fails only in some of its runs, as plans on real processes do.
//!
//! Delta debugging needs a pass to mean that a removed fault was essential. Here a pass proves little, while a failure
//! proves that its plan is sufficient. So the search keeps every plan that it has run, with its counts, and works on the
//! failing plan with the best trade-off between size and estimated failure rate. It spreads single runs over that
//! plan's candidates instead of exhausting them one by one, and goes back to a larger plan if a smaller one turns out to
//! have failed by luck. No run waits for another, so all jobs stay busy.
//!
//! A dense plan fails because it has many chances that are each small, and a reduced plan has few. Most candidates
//! therefore repeat their faults for as long as the traffic lasts, which raises the rate without adding a fault or time.
//!
//! A plan was selected for having failed, so its counts overstate its rate. The reported rate comes from fresh runs,
//! each with another seed. In a simulation, the search minimizes one execution, and needs no estimates.

mod calls;
mod candidates;
mod claim;
mod failovers;
mod failpoints;
mod milder;
mod reliable;
mod repeat;
mod rewrite;
mod search;
mod signature;
mod strengthen;
#[cfg(test)]
mod tests;
mod trace;

use std::time::Duration;

pub use calls::{cause, sole_call_trigger};
pub use candidates::SMALL;
pub use claim::ClaimGuard;
pub(crate) use milder::Crash;
pub use paxosctl_engine::check::presuppositions::fault_dependency;
pub use reliable::reduce_reliable;
pub(crate) use rewrite::{whole_millis, with_faults};
pub use signature::Signature;
pub use strengthen::{with_more_firings, with_more_load, without_call_details, without_ordinals};
pub use trace::Trace;

use super::{FailureRate, StopReason};
use paxosctl_engine::plan::Plan;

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

/// The outcome of one run.
#[derive(Debug, Clone)]
pub enum Trial {
    /// It showed the violation that is being minimized.
    Failed(Trace),
    /// It passed, or showed another violation.
    Passed,
    /// It could not run or was interrupted, and does not count.
    Void,
}

/// Limits on the effort.
#[derive(Debug, Clone)]
pub struct Limits {
    /// The total time, including the final measurement.
    pub time: Duration,
    /// Further time, which is used only if no small plan has failed by the end of `time`, if the best one rarely fails with other seeds,
    /// or to finish a bisection of calls.
    pub reserve: Duration,
    /// Number of concurrent runs.
    pub jobs: usize,
    /// Maximum number of runs before the final measurement.
    pub runs: Option<u32>,
    /// Runs after which a candidate that never failed is given up. By default it follows from the estimated rate.
    pub tries: Option<u32>,
    /// The time after which the search ends as soon as it has a small plan that fails in most runs.
    pub soft_time: Option<Duration>,
    /// Whether a plan and a seed determine the run, so that a repetition shows nothing new.
    pub is_deterministic: bool,
}

impl Limits {
    pub fn new(time: Duration, jobs: usize) -> Limits {
        Limits {
            time,
            reserve: Duration::ZERO,
            jobs: jobs.max(1),
            runs: None,
            tries: None,
            soft_time: None,
            is_deterministic: false,
        }
    }
}

/// The result of [`minimize`].
#[derive(Debug, Clone)]
pub struct Minimization {
    /// The best plan, parsed from its own `source`. It has failed at least once. `None` if no run failed.
    pub plan: Option<Plan>,
    /// The plan's failures in runs that played no part in choosing it. Without a plan, the counts of all runs.
    pub rate: FailureRate,
    /// Whether the plan is known to fail with its own seed, whatever its rate over other seeds.
    pub fails_with_own_seed: bool,
    /// Number of completed runs.
    pub runs: u32,
    /// [`StopReason::OutOfRuns`] also stands for the time limit.
    pub ending: StopReason,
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
    let mut original = Plan {
        seed: Some(seed),
        ..paxosctl_engine::schedule::expand_random(plan, seed)
    };
    paxosctl_engine::check::presuppositions::retain_only(&mut original, &trace.check);
    search::run(original, trace, limits, runner, progress)
}

/// Runs the plans, `jobs` at a time. `None` if the deadline or the user stopped them.
pub fn run_all(
    runner: &mut dyn Runner,
    plans: impl IntoIterator<Item = Plan>,
    jobs: usize,
    deadline: Duration,
) -> Option<Vec<Trial>> {
    let (mut unstarted, mut running, mut trials) = (plans.into_iter().enumerate(), 0, Vec::new());
    loop {
        for (id, plan) in unstarted.by_ref().take(jobs - running) {
            runner.start(id, &plan);
            running += 1;
        }
        if running == 0 {
            return Some(trials);
        }
        let Some((_, trial)) = runner.wait(deadline) else {
            runner.cancel();
            return None;
        };
        running -= 1;
        trials.push(trial);
    }
}

/// The plan with the seed that comes `offset` after its own.
pub fn reseeded(plan: &Plan, offset: u32) -> Plan {
    let mut plan = Plan {
        seed: Some(plan.seed.unwrap_or_default().wrapping_add(offset.into())),
        ..plan.clone()
    };
    plan.source = paxosctl_engine::plan::emit::yaml(&plan);
    plan
}
