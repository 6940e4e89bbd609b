//! Minimizes a saved run of real processes, whose failure may repeat only sometimes.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::ops::Range;
use std::path::PathBuf;
use std::thread::available_parallelism;
use std::time::Duration;

use paxosctl_engine::explain::Experimenter;
use paxosctl_engine::plan::{self, Plan, Project, emit};
use paxosctl_engine::result::{Explanation, RunResult};
use paxosctl_engine::run::image_options;
use paxosctl_engine::schedule::expand_random;
use paxosctl_engine::shrink::flaky::{self, ClaimGuard, Limits, Runner, Signature, Trial};
use paxosctl_engine::shrink::{FailureRate, StopReason};
use paxosctl_engine::under_test::ExecutionMode;

use super::archive::{self, Archive};
use super::runner::{SubprocessRunner, trace};
use super::{SHRUNK_FILE, describe_plan, is_smaller, saved_result};
use crate::program::commands::check_run;
use crate::program::commands::event_format::count;
use crate::program::commands::reporting::screen;
use crate::program::commands::run::save::save_project;
use crate::program::exit::Failure;
use crate::program::state::RunDir;

const DEFAULT_TIME: Duration = Duration::from_secs(600);
/// A run mostly waits, so there are two per core by default.
const JOBS_PER_CORE: usize = 2;
const MAX_DEFAULT_JOBS: usize = 8;
/// The share of the time that is kept for the experiments on the minimized plan.
const EXPERIMENT_SHARE: f64 = 1.0 / 3.0;

/// Limits of a minimization, and the violation to keep.
#[derive(Debug, Clone)]
pub(in crate::program::commands) struct MinimizeOptions {
    pub time: Duration,
    /// The time after which a small plan that fails in most runs is good enough.
    pub soft_time: Option<Duration>,
    pub jobs: usize,
    /// `None`: the first violated check.
    pub check: Option<String>,
    /// The key of the failure, which takes precedence over `check`.
    pub signature: Option<String>,
    /// Maximum number of runs before the final measurement.
    pub runs: Option<u32>,
    /// Runs per candidate. `None`: as many as the failure rate needs.
    pub tries: Option<u32>,
    /// The parent of the runs' temporary directories.
    pub work_dir: PathBuf,
    /// Whether the functions of simulated runs are compared.
    pub observes_code: bool,
}

impl Default for MinimizeOptions {
    fn default() -> MinimizeOptions {
        let cores = available_parallelism().map_or(1, NonZero::get);
        MinimizeOptions {
            time: DEFAULT_TIME,
            soft_time: None,
            jobs: (cores * JOBS_PER_CORE).min(MAX_DEFAULT_JOBS),
            check: None,
            signature: None,
            runs: None,
            tries: None,
            work_dir: std::env::temp_dir(),
            observes_code: true,
        }
    }
}

impl MinimizeOptions {
    pub fn for_mode(mode: ExecutionMode) -> MinimizeOptions {
        let defaults = MinimizeOptions::default();
        match mode.is_virtual() {
            // Each run saturates a core, and a second try has the same result.
            true => MinimizeOptions {
                jobs: available_parallelism().map_or(1, NonZero::get),
                tries: Some(1),
                ..defaults
            },
            false => defaults,
        }
    }

    /// Two clusters cannot share fixed ports.
    fn jobs_for(&self, plan: &Plan) -> usize {
        plan.cluster
            .balancer_port
            .or(plan.cluster.server_port)
            .map_or(self.jobs, |_| 1)
    }

    fn signature_in(&self, result: &RunResult) -> Option<Signature> {
        match &self.signature {
            Some(key) => Signature::with_key(result, key),
            None => Signature::new(result, self.check.as_deref()),
        }
    }
}

/// The outcome of [`minimize_run`].
#[derive(Debug)]
pub(in crate::program::commands) struct Minimized {
    /// The saved plan. `None` if the violation did not repeat.
    pub path: Option<PathBuf>,
    /// The plan's failures in fresh runs. Without a plan, the counts of all runs.
    pub rate: FailureRate,
    /// For each check, the number of those fresh runs that violated it.
    pub violations: BTreeMap<String, u32>,
    /// Number of completed runs.
    pub runs: u32,
    /// `2 faults, fails in 7 of 10 runs`
    pub summary: String,
    /// The full report.
    pub text: String,
}

/// Runs the unchanged plan of a violated run once per job, with consecutive seeds. `None` unless they all end within the time.
///
/// # Errors
/// The run is not saved.
pub(in crate::program::commands) fn sample_rate(
    dir: &RunDir,
    options: &MinimizeOptions,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<Option<FailureRate>, Failure> {
    let (plan, result) = (check_run::saved_plan(dir)?, saved_result(dir)?);
    let plan = Plan {
        seed: Some(result.seed),
        ..expand_random(&plan, result.seed)
    };
    Ok(
        measure_rate(&plan, &result, 0..options.jobs as u32, options, stop)
            .ok()
            .flatten(),
    )
}

/// Counts the runs of a plan that fail as `result` did, at these offsets from its seed. `None` unless they all end within the time.
///
/// # Errors
/// No run could be started.
pub(in crate::program::commands) fn measure_rate(
    plan: &Plan,
    result: &RunResult,
    offsets: Range<u32>,
    options: &MinimizeOptions,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<Option<FailureRate>, Failure> {
    let Some(signature) = options.signature_in(result) else {
        return Ok(None);
    };
    let mut runner = SubprocessRunner::new(&signature, result.world, &options.work_dir, stop);
    let mut unstarted = offsets
        .clone()
        .map(|offset| (offset as usize, flaky::reseeded(plan, offset)));
    unstarted
        .by_ref()
        .take(options.jobs_for(plan))
        .for_each(|(id, plan)| runner.start(id, &plan));
    let mut rate = FailureRate { failed: 0, runs: 0 };
    for _ in offsets {
        let Some((_, trial)) = runner.wait(options.time) else {
            return Ok(None);
        };
        rate.runs += u32::from(!matches!(trial, Trial::Void));
        rate.failed += u32::from(matches!(trial, Trial::Failed(_)));
        if let Some((id, plan)) = unstarted.next() {
            runner.start(id, &plan);
        }
    }
    runner
        .failure
        .take()
        .filter(|_| rate.runs == 0)
        .map_or(Ok(Some(rate)), Err)
}

/// Minimizes the plan of a violated run, and saves the result in the run's directory. After `stop`, the result is the
/// best plan so far.
///
/// # Errors
/// The run is not saved or not violated, no candidate could be run, or the plan cannot be saved.
pub(in crate::program::commands) fn minimize_run(
    dir: &RunDir,
    options: &MinimizeOptions,
    stop: &(dyn Fn() -> bool + Sync),
    progress: &mut dyn FnMut(&str),
) -> Result<Minimized, Failure> {
    let (plan, result) = (check_run::saved_plan(dir)?, saved_result(dir)?);
    let signature = options.signature_in(&result);
    let substitute = signature
        .as_ref()
        .filter(|_| plan.expect.violated.is_empty())
        .and_then(|it| it.likelier_symptom(&result));
    let substitution = substitute.as_ref().map_or_else(String::new, |it| {
        format!("; it violates `{}`, as the saved run does", it.check())
    });
    let traced = substitute
        .or(signature)
        .and_then(|it| Some((trace(&it, &result, dir)?, it)));
    let Some((original, signature)) = traced else {
        let run = dir.path().display();
        return Err(Failure::Usage(format!("{run} does not show the violation")));
    };
    let project = Project::load(dir.path()).or_else(|| Project::of(&plan));
    let images = image_options(&plan);
    let rebased = project
        .as_ref()
        .filter(|_| images.is_empty())
        .and_then(|it| it.rebased(&plan, dir.path()));
    let (plan, own_project) = match rebased {
        Some((plan, root)) => {
            progress(&format!("testing the project in {}", root.display()));
            let project = Project::of(&plan);
            (plan, project)
        }
        None => (plan, project.clone()),
    };
    let mut limits = Limits::new(
        options.time.mul_f64(1.0 - EXPERIMENT_SHARE),
        options.jobs_for(&plan),
    );
    (limits.runs, limits.tries) = (options.runs, options.tries);
    limits.soft_time = options.soft_time;
    limits.is_deterministic = result.world.is_virtual();
    let archive = Archive::default();
    let mut runner = SubprocessRunner::new(&signature, result.world, &options.work_dir, stop);
    runner.archive = Some(&archive);
    runner.observes_code = options.observes_code
        && limits.is_deterministic
        && plan
            .system
            .description()
            .is_some_and(|it| it.maelstrom.is_none());
    let mut guard = ClaimGuard::new(&plan, result.seed, &original, &mut runner);
    let found = flaky::minimize(&plan, result.seed, &original, &limits, &mut guard, progress);
    let found = flaky::reduce_reliable(found, &limits, &mut guard, progress);
    if let Some(failure) = runner.failure.take().filter(|_| found.runs == 0 && !stop()) {
        return Err(failure);
    }
    let (check, runs) = (signature.check(), count(found.runs as usize, "run"));
    let others = match runner.other_violations {
        0 => String::new(),
        others => format!(
            "{} showed another violation, which did not count\n",
            count(others as usize, "run")
        ),
    };
    let (summary, reason) = match found.runs {
        0 => ("no run finished".to_owned(), "no run finished".to_owned()),
        _ => (
            format!("did not repeat in {runs}"),
            format!("the {check} violation did not reproduce in {runs}"),
        ),
    };
    let mut minimized = Minimized {
        path: None,
        rate: found.rate,
        violations: BTreeMap::new(),
        runs: found.runs,
        summary,
        text: format!(
            "\nnot shrunk: {reason}\n{others}the saved run remains the evidence: {}\n",
            dir.path().display()
        ),
    };
    let Some(small) = found.plan else {
        return Ok(minimized);
    };
    if found.rate.runs > 0 && found.rate.failed == 0 && !found.fails_with_own_seed {
        let fresh = count(found.rate.runs as usize, "fresh run");
        minimized.summary =
            format!("no plan was saved: the best failed in the search, but not in {fresh}");
        minimized.text = format!(
            "\nnot shrunk: {}\n{others}the saved run remains the evidence: {}\n",
            minimized.summary,
            dir.path().display()
        );
        return Ok(minimized);
    }
    let path = dir.path().join(SHRUNK_FILE);
    if stop() && path.exists() {
        minimized.text = format!(
            "\ninterrupted: the earlier {} is unchanged\n",
            path.display()
        );
        return Ok(minimized);
    }
    // The rate says nothing about the plan's own seed.
    let depends_on_seed =
        found.fails_with_own_seed && (limits.is_deterministic || found.rate.failed == 0);
    let seed = small.seed.unwrap_or_default();
    let rate = match found.rate {
        FailureRate { runs: 0, .. } if depends_on_seed => format!("fails with seed {seed}"),
        FailureRate { failed, runs } if depends_on_seed => format!(
            "fails with seed {seed}, and with {failed} of {}",
            count(runs as usize, "other seed")
        ),
        FailureRate { runs: 0, .. } => "failed at least once; its rate was not measured".to_owned(),
        FailureRate { failed, runs } => {
            format!("fails in {failed} of {}", count(runs as usize, "run"))
        }
    };
    minimized.violations = runner.violations(&small, found.rate.runs);
    let caveat = runner
        .inconclusive(&small, "faults-bit")
        .or(runner.inconclusive(&small, check))
        .map_or_else(String::new, |evidence| {
            format!("on a corrected system it may be inconclusive: {evidence}\n")
        });
    let run = archive.take(&small);
    let mut small = match runner.inconclusive(&small, "traffic") {
        Some(_) => without_traffic_minimums(small),
        None => small,
    };
    let (mut flags, mut remarks) = (result.world.option().to_owned(), String::new());
    if let Some((saved, project)) = project.zip(own_project.as_ref()) {
        save_project(dir, &saved)?;
        small.source = project.portable(&small);
        if !images.is_empty() {
            flags += &images;
            remarks += &format!("# It ran with{}\n", paxosctl_text::sanitize(&images));
        }
    }
    if limits.is_deterministic
        && !plan.system.has_simulator()
        && found.rate.failed < found.rate.runs.max(1)
    {
        remarks += "# In another directory or after a rebuild, this seed has another schedule: use `--runs`.\n";
    }
    let text = format!("# Violates `{check}`: {rate}.\n{remarks}{}", small.source);
    archive::remove_saved(dir)?;
    dir.save(&path, &text)?;
    let plan = expand_random(&plan, result.seed);
    let mut diagnosis = String::new();
    if let Some(mut run) = run {
        limits.time = if stop() { Duration::ZERO } else { options.time };
        let runner = &mut ClaimGuard::new(&plan, result.seed, &original, &mut runner);
        let found = Experimenter {
            runner,
            samples: &archive.samples,
            limits: &limits,
            progress,
        }
        .explain(&plan, &run.read(), found.rate);
        run.result.explanation = Some(Explanation {
            check: check.to_owned(),
            plan_crc32c: crc32c::crc32c(text.as_bytes()),
            ..found
        });
        let saved = run.save(dir, own_project.as_ref(), &flags)?;
        diagnosis = format!(
            "\n{}\nits report: {}/report.html\n",
            saved.diagnosis(screen()),
            saved.run_dir.as_deref().unwrap_or_default()
        );
    }
    let status = match found.ending {
        StopReason::Minimal => "no smaller plan fails about as often",
        StopReason::OutOfRuns if options.runs.is_some() => {
            "it may shrink further: raise `--runs` or `--for`"
        }
        StopReason::OutOfRuns => "it may shrink further: raise `--for`",
        StopReason::Stopped | StopReason::NotReproduced => "stopped early: it may shrink further",
    };

    let outcome = format!("still violates {check} (after {runs}; {status})");
    let measured = match found.rate.runs {
        runs if runs == 0 || depends_on_seed => rate.clone(),
        _ => found.rate.to_string(),
    };
    minimized.text = diagnosis
        + &describe_plan(&plan, &small, &outcome, &path, &flags)
        + &format!("{others}the saved plan {measured}\n{caveat}");
    let faults = count(small.faults.len(), "fault");
    minimized.summary = match is_smaller(&small, &plan) {
        true => format!("{faults}, {rate}"),
        false => format!("{faults} (nothing was removed), {rate}"),
    } + &substitution;
    minimized.path = Some(path);
    Ok(minimized)
}

/// The plan without a demand for operations around each fault. It is known to show the bug with the few that it has, so
/// it must be able to pass on a corrected system.
fn without_traffic_minimums(plan: Plan) -> Plan {
    let mut relaxed = plan.clone();
    let traffic = &mut relaxed.expect.traffic;
    (traffic.before, traffic.during, traffic.after) = (Some(0), Some(0), Some(0));
    plan::parse(&plan.path, &emit::yaml(&relaxed)).unwrap_or(plan)
}
