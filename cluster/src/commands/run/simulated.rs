//! Executes a single simulated run.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use paxosctl_engine::chat::sim::{self, PlantedBug, SimOptions, SimulatedRun};
use paxosctl_engine::chat::trace::sequence;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::run::{self as run_loop, RunOutcome};
use paxosctl_engine::saved::history::Line;
use paxosctl_engine::saved::result::Verdict;
use paxosctl_engine::under_test::ExecutionMode;

use super::super::check_run::{self, CheckedRun};
use super::save;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::private_fs;
use crate::state::{RunDir, RunLocation};

/// Maximum number of non-passing runs that a series saves without being asked to.
const MAX_SAVED_FAILURES: usize = 20;

/// Decides which simulated runs are saved.
pub(super) struct SavePolicy<'a> {
    pub place: &'a RunLocation,
    /// Save passing runs too.
    pub all: bool,
    /// Whether to record their messages and events.
    pub trace: bool,
    pub plant: Option<PlantedBug>,
    /// Number of non-passing runs so far.
    pub failed: AtomicUsize,
    /// Time spent simulating and checking, in microseconds, summed over all threads.
    pub took_us: AtomicU64,
}

impl SavePolicy<'_> {
    fn setting(&self, trace: bool) -> SimOptions {
        SimOptions {
            trace,
            plant: self.plant,
            ..SimOptions::default()
        }
    }
}

/// Simulates the run and checks it.
///
/// # Errors
/// The run could not be saved.
pub(super) fn execute(
    plan: &Plan,
    seed: u64,
    policy: &SavePolicy,
    interrupt: &Interrupt,
) -> Result<CheckedRun, Failure> {
    let started = Instant::now();
    let checked = simulate_and_check(plan, seed, policy, interrupt);
    let took_us = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
    policy.took_us.fetch_add(took_us, Ordering::Relaxed);
    checked
}

fn simulate_and_check(
    plan: &Plan,
    seed: u64,
    policy: &SavePolicy,
    interrupt: &Interrupt,
) -> Result<CheckedRun, Failure> {
    if policy.all {
        return simulate_and_save(plan, seed, policy, interrupt);
    }
    let checked = match simulate(plan, seed, policy.setting(false), interrupt, &mut |_| {}) {
        Ok(simulated) => simulated.check(plan).into(),
        Err(error) => could_not_run(plan, seed, error),
    };
    let should_save = checked.result.verdict != Verdict::Pass
        && checked.result.verdict != Verdict::Interrupted
        && policy.failed.fetch_add(1, Ordering::Relaxed) < MAX_SAVED_FAILURES;
    match should_save {
        // The simulation is deterministic, so repeat the run to save it.
        true => simulate_and_save(plan, seed, policy, interrupt),
        false => Ok(checked),
    }
}

fn simulate(
    plan: &Plan,
    seed: u64,
    setting: SimOptions,
    interrupt: &Interrupt,
    sink: &mut dyn FnMut(&Line),
) -> Result<SimulatedRun, String> {
    let stop = || interrupt.is_set();
    let simulated = sim::run(plan, seed, setting, sink, &mut |_| {}, &stop)
        .map_err(|error| error.to_string())?;
    match &simulated.outcome {
        RunOutcome::CouldNotRun(error) => Err(error.to_string()),
        RunOutcome::Complete | RunOutcome::Interrupted => Ok(simulated),
    }
}

/// Simulates the run and writes the same files as a process run.
fn simulate_and_save(
    plan: &Plan,
    seed: u64,
    policy: &SavePolicy,
    interrupt: &Interrupt,
) -> Result<CheckedRun, Failure> {
    let dir = save::create_run_dir(policy.place, plan, seed)?;
    let setting = policy.setting(policy.trace);
    let (simulated, truncated) = save::record_history(&dir, |sink, _| {
        // No need to stop on a full disk: the simulation is quick, and only the history needs the disk.
        simulate(plan, seed, setting, interrupt, sink)
    })?;
    let checked = match simulated {
        Ok(simulated) => {
            save_disks(&dir, &simulated)?;
            let mut checked = check_run::saved_run(&dir, plan)?;
            checked.sequence = sequence(&simulated.target.into_trace(), &checked.result);
            checked
        }
        Err(error) => could_not_run(plan, seed, error),
    };
    save::finish(&dir, checked, truncated)
}

/// Saves the simulated servers' logs where real servers keep theirs.
fn save_disks(dir: &RunDir, simulated: &SimulatedRun) -> Result<(), Failure> {
    for (name, bytes) in simulated.target.files() {
        let path = dir.nodes().join(name);
        let made = path.parent().map_or(Ok(()), private_fs::make_dir);
        made.and_then(|()| private_fs::write(&path, bytes))
            .map_err(|error| Failure::file("write", &path, error))?;
    }
    Ok(())
}

fn could_not_run(plan: &Plan, seed: u64, reason: String) -> CheckedRun {
    run_loop::could_not_run(plan, seed, ExecutionMode::Simulation, reason).into()
}
