//! `shrink`: reduces a saved run with a violation to a minimal plan that still fails.

mod archive;
mod outcome;
mod processes;
mod rate;
mod runner;

use std::fs;
use std::path::Path;

use paxosctl_engine::chat::sim::{self, PlantedBug, SimOptions};
use paxosctl_engine::check::target_check;
use paxosctl_engine::plan::{Plan, TrafficAction, shell_path};
use paxosctl_engine::saved::result::{Explanation, FailureSignature, RunResult};
use paxosctl_engine::schedule::expand_random;
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_search::shrink::{Budget, ShrinkResult, StopReason, shrink};

use super::check_run::{self, saved_result};
use super::event_format::count;
use super::explore;
use crate::cli::ShrinkArgs;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::{note, print};
use crate::state::RunDir;
use crate::state::output_dir::{self, OutputDir};
pub(super) use outcome::Minimized;
pub(super) use processes::{MinimizeOptions, minimize_run, without_traffic_minimums};
pub(super) use rate::{Measured, Reference, programs_checksum, sample_rate};

/// File name of the shrunk plan in the run directory.
pub(super) const SHRUNK_FILE: &str = Explanation::PLAN_FILE;

/// Maximum simulated runs per search, and the number of seeds tried per candidate plan.
pub(super) const MAX_SIMULATED_RUNS: u32 = 3000;
const SEEDS_PER_CANDIDATE: u32 = 4;

#[derive(Debug)]
pub struct ShrinkRequest {
    dir: RunDir,
    result: RunResult,
    plan: Plan,
    plant: Option<PlantedBug>,
    options: MinimizeOptions,
}

impl ShrinkRequest {
    /// # Errors
    /// The directory is not a saved run, or the run has no violation.
    pub(super) fn new(args: ShrinkArgs) -> Result<ShrinkRequest, Failure> {
        // The printed commands must still work after a later run has moved `latest`.
        let target = args.run_dir.read_link().ok();
        let target = target.map(|target| args.run_dir.with_file_name("").join(target));
        let dir = RunDir::open(target.as_ref().unwrap_or(&args.run_dir))?;
        let plan = check_run::saved_plan(&dir)?;
        let result = saved_result(&dir)?;
        if result.violated().next().is_none() {
            return Err(Failure::Usage(format!(
                "{} is not a violated run: {}; only a failing run can be shrunk",
                args.run_dir.display(),
                result.verdict.label()
            )));
        }
        OutputDir::claim(dir.path(), output_dir::RUN)?;
        let plant = args.plant.as_ref().or(result.planted.as_ref());
        let plant = plant.map(|name| name.parse()).transpose()?;
        let defaults = MinimizeOptions::for_mode(result.world);
        let options = MinimizeOptions {
            time: args.time_limit.unwrap_or(defaults.time),
            jobs: args.jobs.map_or(defaults.jobs, usize::from),
            check: target_check(&result, &plan).map(str::to_owned),
            runs: args.runs,
            tries: args.tries.or(defaults.tries),
            ..defaults
        };
        Ok(ShrinkRequest {
            dir,
            result,
            plan,
            plant,
            options,
        })
    }
}

/// # Errors
/// The plan cannot be saved, or no run can be executed.
pub fn run(request: &ShrinkRequest) -> Result<Exit, Failure> {
    let interrupt = Interrupt::install()?;
    let report = match request.result.world {
        ExecutionMode::Simulation => simulated(
            &request.dir,
            &request.plan,
            &request.result,
            request.plant,
            request.options.runs.unwrap_or(MAX_SIMULATED_RUNS),
            &interrupt,
        )?,
        ExecutionMode::Processes | ExecutionMode::Isolated | ExecutionMode::Deterministic => {
            let stop = || interrupt.is_set();
            let found = minimize_run(&request.dir, &request.options, &stop, &mut |line| {
                note(line)
            })?;
            let check = request.options.check.as_deref();
            if let Err(failure) = explore::record_minimization(&request.dir, check, &found) {
                note(&format!(
                    "warning: the search's report is not updated: {failure}"
                ));
            }
            ShrinkReport {
                is_reproduced: found.path.is_some(),
                text: found.text,
            }
        }
    };
    print(&report.text)?;
    match interrupt.signal() {
        Some(signal) => Err(Failure::Interrupted { signal }),
        None if report.is_reproduced => Ok(Exit::Success),
        None => Ok(Exit::Inconclusive),
    }
}

/// Makes a run's page, if it has one, show the present state of its minimization.
///
/// # Errors
/// The run's result cannot be read, or the page cannot be written.
pub(super) fn update_page(dir: &RunDir) -> Result<(), Failure> {
    let mut result = saved_result(dir)?;
    result.run_dir = Some(dir.path().display().to_string());
    let page = fs::read_to_string(dir.page()).unwrap_or_default();
    let updated = result.with_current_cause(&page);
    updated.map_or(Ok(()), |page| dir.save(&dir.page(), &page))
}

/// Result of shrinking a run.
#[derive(Debug, Default)]
pub(super) struct ShrinkReport {
    pub text: String,
    /// Whether the violation recurred. Otherwise nothing can be shrunk.
    is_reproduced: bool,
}

/// Briefly shrinks a run of the deterministic supervisor, and describes the result.
///
/// # Errors
/// The plan cannot be saved.
pub(super) fn deterministic(
    dir: &RunDir,
    plan: &Plan,
    result: &RunResult,
    interrupt: &Interrupt,
    is_verbose: bool,
) -> Result<String, Failure> {
    let options = MinimizeOptions {
        time: std::time::Duration::from_secs(60),
        check: target_check(result, plan).map(str::to_owned),
        ..MinimizeOptions::for_mode(result.world)
    };
    let found = minimize_run(dir, &options, &|| interrupt.is_set(), &mut |_| {})?;
    let explained = dir.path().join(Explanation::RUN_DIR);
    Ok(match found.path {
        Some(_) if !is_verbose && explained.is_dir() => format!(
            "\nminimized: {}\nits explanation: paxosctl report {}\n",
            found.summary,
            shell_path(explained)
        ),
        _ => found.text,
    })
}

/// Shrinks a simulated run, saves the plan in its directory, and describes the result.
///
/// # Errors
/// The plan cannot be saved.
pub(super) fn simulated(
    dir: &RunDir,
    plan: &Plan,
    result: &RunResult,
    plant: Option<PlantedBug>,
    runs: u32,
    interrupt: &Interrupt,
) -> Result<ShrinkReport, Failure> {
    let Some(signature) = FailureSignature::of_run(result, target_check(result, plan)) else {
        return Ok(ShrinkReport::default());
    };
    let stop = || interrupt.is_set();
    let mut oracle = |plan: &Plan, seed: u64| {
        let setting = SimOptions {
            plant,
            ..SimOptions::default()
        };
        signature.occurs_in(&sim::run_and_check(plan, seed, setting))
    };
    let budget = Budget {
        runs,
        seeds: SEEDS_PER_CANDIDATE,
        stop: &stop,
    };
    let shrunk = shrink(plan, result.seed, &budget, &mut oracle, &mut |_| {});
    let plant = plant.map_or_else(String::new, |plant| format!(" --plant {plant}"));
    let original = expand_random(plan, result.seed);
    save(
        dir,
        &original,
        &shrunk,
        signature.check(),
        &format!(" --sim{plant}"),
    )
}

/// Saves the shrunk plan and describes it.
fn save(
    dir: &RunDir,
    original: &Plan,
    shrunk: &ShrinkResult,
    check_name: &str,
    options: &str,
) -> Result<ShrinkReport, Failure> {
    let runs = count(shrunk.tried as usize, "run");
    if shrunk.ending == StopReason::NotReproduced {
        return Ok(ShrinkReport {
            text: format!("\nnot shrunk: the {check_name} violation did not reproduce in {runs}\n"),
            is_reproduced: false,
        });
    }
    let path = dir.path().join(SHRUNK_FILE);
    dir.save(&path, &shrunk.plan.source)?;
    let status = match shrunk.ending {
        StopReason::Minimal => "nothing more can be removed",
        StopReason::OutOfRuns => "it may shrink further: raise `--runs`",
        StopReason::Stopped | StopReason::NotReproduced => "interrupted: it may shrink further",
    };
    let outcome = format!("still violates {check_name} (after {runs}; {status})");
    Ok(ShrinkReport {
        text: describe_plan(original, &shrunk.plan, &outcome, &path, options),
        is_reproduced: true,
    })
}

/// Whether a plan has fewer faults, traffic items or servers than the original, whose random faults are expanded.
fn is_smaller(plan: &Plan, original: &Plan) -> bool {
    let clients = |plan: &Plan| {
        plan.traffic
            .iter()
            .map(|it| match &it.what {
                TrafficAction::Load { load, .. } => load.clients,
                _ => 0,
            })
            .sum::<u32>()
    };
    plan.faults.len() < original.faults.len()
        || clients(plan) < clients(original)
        || plan.traffic.len() < original.traffic.len()
        || plan.cluster.servers < original.cluster.servers
}

/// The size and text of a shrunk plan, and the command that runs it with these `options`.
fn describe_plan(
    original: &Plan,
    plan: &Plan,
    outcome: &str,
    path: &Path,
    options: &str,
) -> String {
    let change = match is_smaller(plan, original) {
        true => "shrunk to",
        false => "nothing was removed from",
    };
    format!(
        "\n{change} {}, {} and {}, {outcome}:\n\n{}\nsaved as {path}\nrun it: paxosctl run{options} {path}\nkeep it as a test: paxosctl keep {path} --name NAME\n",
        count(plan.faults.len(), "fault"),
        count(plan.traffic.len(), "traffic item"),
        count(usize::from(plan.cluster.servers), "server"),
        indented(&crate::redact::mask_plan(plan)),
        path = shell_path(path)
    )
}

fn indented(text: &str) -> String {
    text.lines().map(|line| format!("    {line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_of_the_original_size_is_not_called_shrunk() {
        let path = Path::new("plan.yaml");
        let [small, large] = [3, 5].map(|servers| {
            let text = format!("version: 1\ncluster: {{servers: {servers}}}\n");
            paxosctl_engine::plan::parse(path, &text).expect("a plan")
        });
        let describe = |plan| describe_plan(&large, plan, "still lost", path, "");
        assert!(describe(&small).starts_with("\nshrunk to 0 faults"));
        assert!(describe(&large).starts_with("\nnothing was removed from 0 faults"));
    }
}
