//! The selftest on real processes: runs paxosctl as a subprocess, with a bug planted in its nodes.

use paxosctl_engine::chat::selftest::{self, PLANS, SeedSearch, Trial};
use paxosctl_engine::chat::sim::PlantedBug;
use paxosctl_engine::saved::result::RunResult;
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_node::planted::Bug;

use super::super::node::PLANTED_BUG_VAR;
use super::super::subprocess_run::SubprocessRun;
use super::{Baseline, SelftestRequest};
use crate::exit::Failure;
use crate::interrupt::Interrupt;

/// Maximum runs per bug, because each takes real time.
pub(super) const MAX_RUNS: u32 = 4;

/// Bugs that manifest in nearly every run, each with its plan.
const RELIABLE_BUGS: [(Bug, &str); 12] = [
    (Bug::PromiseNotPersisted, "storm"),
    (Bug::AckBeforeFsync, "storm"),
    (Bug::QuorumOfHalf, "storm"),
    (Bug::AcceptedValuesIgnored, "storm"),
    (Bug::NoOpOverChosen, "storm"),
    (Bug::AcksWithoutMajority, "storm"),
    (Bug::GapApplied, "storm"),
    (Bug::SessionTableLost, "storm"),
    (Bug::ReapplyAfterRestart, "storm"),
    (Bug::RerouteSkips, "storm"),
    (Bug::RerouteRepeats, "storm"),
    (Bug::UnconfirmedReads, "clocks"),
];

pub(super) fn trials() -> Vec<Trial> {
    let reliable = RELIABLE_BUGS.iter().map(|&(bug, plan)| Trial {
        plant: PlantedBug::Inside(bug),
        plan,
    });
    reliable.collect()
}

/// Runs the bug's plan until a check catches the bug.
///
/// # Errors
/// The program cannot be run.
pub(super) fn search_seeds(
    trial: Trial,
    first_seed: u64,
    max_runs: u32,
) -> Result<SeedSearch, Failure> {
    selftest::search_seeds_with(first_seed, max_runs, |seed| {
        run(trial.plan, seed, Some(trial.plant))
    })
}

/// Runs the trials' plans without a bug, as a control.
///
/// # Errors
/// As [`search_seeds`].
pub(super) fn run_baseline(
    request: &SelftestRequest,
    interrupt: &Interrupt,
) -> Result<Baseline, Failure> {
    let mut baseline = Baseline::default();
    let mut plans: Vec<&str> = request.trials.iter().map(|trial| trial.plan).collect();
    plans.dedup();
    for plan in plans {
        if interrupt.is_set() {
            break;
        }
        let alarms = selftest::failure_reasons(&run(plan, 1, None)?);
        baseline.runs += 1;
        baseline.false_alarms.extend(alarms);
    }
    Ok(baseline)
}

/// Executes one run in a subprocess.
fn run(plan: &str, seed: u64, plant: Option<PlantedBug>) -> Result<RunResult, Failure> {
    let text = PLANS.iter().find(|(known, _)| *known == plan);
    let (_, text) = text.expect("the plan of a trial is one of these");
    let parent = std::env::temp_dir();
    let mut run = SubprocessRun::start(text, ExecutionMode::Processes, &parent, |command| {
        command.args(["--seed", &seed.to_string()]);
        command.envs(plant.map(|plant| (PLANTED_BUG_VAR, plant.name())));
    })?;
    Ok(run.finish()?.0)
}
