//! Minimizes a saved run of real processes, whose failure may repeat only sometimes.

use std::num::NonZero;
use std::path::PathBuf;
use std::thread::available_parallelism;
use std::time::Duration;

use paxosctl_engine::plan::{self, Plan, Project, Requirement, emit};
use paxosctl_engine::run::image_options;
use paxosctl_engine::saved::result::{CheckId, Explanation, RunResult};
use paxosctl_engine::schedule::expand_random;
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_search::explain::Experimenter;
use paxosctl_search::shrink::flaky::{self, ClaimGuard, Limits, Signature};

use super::archive::Archive;
use super::outcome::{Minimized, SearchOutcome};
use super::rate::programs_checksum;
use super::runner::{Retries, SubprocessRunner, trace};
use super::{SHRUNK_FILE, describe_plan, update_page};
use crate::commands::check_run::{self, saved_result};
use crate::commands::reporting::screen;
use crate::commands::run::deterministic::CoverageUse;
use crate::commands::run::stages::prepare::save_project;
use crate::exit::Failure;
use crate::state::RunDir;
use crate::state::output_dir::OutputDir;
use paxosctl_engine::system::CommandRole;
use paxosctl_search::shrink::flaky::Runner;

const DEFAULT_TIME: Duration = Duration::from_secs(600);
/// A run mostly waits, so there are two per core by default.
const JOBS_PER_CORE: usize = 2;
const MAX_DEFAULT_JOBS: usize = 8;
/// The share of the time that is kept for the experiments on the minimized plan.
const EXPERIMENT_SHARE: f64 = 1.0 / 3.0;

/// Limits of a minimization, and the violation to keep.
#[derive(Debug, Clone)]
pub(in crate::commands) struct MinimizeOptions {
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
    pub(super) fn jobs_for(&self, plan: &Plan) -> usize {
        plan.cluster
            .balancer_port
            .or(plan.cluster.server_port)
            .map_or(self.jobs, |_| 1)
    }

    /// The limits of the search, without the time for the experiments.
    fn limits(&self, plan: &Plan, mode: ExecutionMode) -> Limits {
        let mut limits = Limits::new(
            self.time.mul_f64(1.0 - EXPERIMENT_SHARE),
            self.jobs_for(plan),
        );
        (limits.runs, limits.tries) = (self.runs, self.tries);
        limits.soft_time = self.soft_time;
        // Experiments on a dense plan show little.
        limits.reserve = self.time - limits.time;
        limits.is_deterministic = mode.is_virtual();
        limits
    }

    pub(super) fn signature_in(&self, result: &RunResult) -> Option<Signature> {
        match &self.signature {
            Some(key) => Signature::with_key(result, key),
            None => Signature::new(result, self.check.as_deref()),
        }
    }
}

/// Minimizes the plan of a violated run, and saves the result in the run's directory. After `stop`, the result is the
/// best plan so far.
///
/// # Errors
/// The run is not saved or not violated, no candidate could be run, or the plan cannot be saved.
pub(in crate::commands) fn minimize_run(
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
    let programs_crc32c = programs_checksum(&plan);
    let mut limits = options.limits(&plan, result.world);
    let archive = Archive::default();
    let mut runner = SubprocessRunner::new(&signature, result.world, &options.work_dir, stop);
    runner.archive = Some(&archive);
    runner.observes_code =
        options.observes_code && limits.is_deterministic && CoverageUse::supports(&plan);
    let minimize = |runner: &mut SubprocessRunner, limits: &_, progress: &mut dyn FnMut(&str)| {
        let mut guard = ClaimGuard::new(&plan, result.seed, &original, runner);
        let found = flaky::minimize(&plan, result.seed, &original, limits, &mut guard, progress);
        flaky::reduce_reliable(found, limits, &mut guard, progress)
    };
    let is_brief = !limits.is_deterministic && is_retried(&plan, signature.check());
    if is_brief {
        runner.retries = Retries::Brief;
    }
    let mut found = minimize(&mut runner, &limits, progress);
    if let Some(small) = found.plan.as_ref().filter(|_| is_brief) {
        progress("confirming that the failure outlasts all retries of the check");
        if !runner.fails_after_all_retries(small, limits.jobs) && !stop() {
            progress("it does not; minimizing again with all retries");
            limits.time = limits.time.saturating_add(runner.now());
            found = minimize(&mut runner, &limits, progress);
        }
    }
    if let Some(failure) = runner.failure.take().filter(|_| found.runs == 0 && !stop()) {
        return Err(failure);
    }
    let run = found.plan.as_ref().and_then(|it| archive.take(it));
    let shown = run.as_ref().and_then(|it| signature.failure_in(&it.result));
    let check = shown.as_ref().map_or(signature.check(), |it| it.check());
    let path = dir.path().join(SHRUNK_FILE);
    let outcome = SearchOutcome::new(&found, check, &runner, limits.is_deterministic);
    let Some(small) = outcome.reproduced_plan().cloned() else {
        return Ok(outcome.not_shrunk(dir));
    };
    if stop() && path.exists() {
        let text = format!(
            "\ninterrupted: the earlier {} is unchanged\n",
            path.display()
        );
        return Ok(Minimized {
            text,
            ..outcome.not_shrunk(dir)
        });
    }
    let (rate, violations) = (outcome.rate(), runner.violations(&small, found.rate.runs));

    let cause = run
        .as_ref()
        .and_then(|run| flaky::cause(&small, &run.result, found.rate));
    let cause = cause.map(|cause| paxosctl_text::sanitize(&cause));
    // The traffic before a call depends on the machine.
    let mut small = if cause.is_some() || runner.inconclusive(&small, CheckId::Traffic).is_some() {
        without_traffic_minimums(small)
    } else {
        small
    };
    let (mut flags, mut remarks) = (result.world.option().to_owned(), String::new());
    if let Some(cause) = &cause {
        progress(&format!("one fault suffices: {cause}"));
        remarks += &format!("# The cause: {cause}.\n");
    }
    if let Some(relaxed) = run
        .as_ref()
        .and_then(|it| without_absent_events(&small, &it.result))
    {
        small = relaxed;
        progress("the plan fails without a required event, and no longer requires it");
    }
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
        remarks += "# In another directory or after a rebuild, this seed may have another schedule: use `--runs`.\n";
    }
    let text = format!("# Violates `{check}`: {rate}.\n{remarks}{}", small.source);
    OutputDir::remove_run(&dir.path().join(Explanation::RUN_DIR))?;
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
            inconclusive: outcome.doubt.clone(),
            programs_crc32c,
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
    update_page(dir)?;
    let status = outcome.status(options.runs.is_some());
    Ok(Minimized {
        rate: found.rate,
        violations,
        runs: found.runs,
        summary: outcome.summary(&plan, &small, cause.as_deref()) + &substitution,
        text: diagnosis + &describe_plan(&plan, &small, &status, &path, &flags) + &outcome.footer(),
        path: Some(path),
        cause,
    })
}

/// Whether the check is a command that is retried after the faults.
fn is_retried(plan: &Plan, check: &str) -> bool {
    let role = (plan.system.description()).and_then(|it| it.commands.role_of(check));
    matches!(role, Some(CommandRole::Check(rules)) if rules.retries && !rules.is_continuous)
}

/// The plan without a demand for operations around each fault. It is known to show the bug with the few that it has, so
/// it must be able to pass on a corrected system.
pub(in crate::commands) fn without_traffic_minimums(plan: Plan) -> Plan {
    let mut relaxed = plan.clone();
    let traffic = &mut relaxed.expect.traffic;
    (traffic.before, traffic.during, traffic.after) = (Some(0), Some(0), Some(0));
    plan::parse(&plan.path, &emit::yaml(&relaxed)).unwrap_or(plan)
}

/// The plan without a demand for the events that its failing run lacked, if there are any. Their causes may have been removed.
fn without_absent_events(plan: &Plan, result: &RunResult) -> Option<Plan> {
    let is_absent = |name: &String| result.events.get(name) == Some(&0);
    let lacks_event = |it: &Plan| it.required_events().into_keys().any(is_absent);
    let mut relaxed = lacks_event(plan).then(|| plan.clone())?;
    relaxed.events.own.required.retain(|it| !is_absent(it));
    // The description's requirements can only be waived together.
    if lacks_event(&relaxed) {
        relaxed.events.own.required.clear();
        relaxed.events.requirement = Requirement::Waived;
    }
    plan::parse(&plan.path, &emit::yaml(&relaxed)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_events_of_the_failing_run_stay_required() {
        let text = "version: 1\nsystem: etcd\ncluster: {servers: 3}\n\
            traffic: [{at: 0s, for: 1s, load: {clients: 1}}]\n\
            events: {a: started, b: restored}\nrequire: [a, b]";
        let plan = plan::parse("plan.yaml".as_ref(), text).expect("a plan");
        let mut result = RunResult::could_not_run("plan", 1, "", String::new());
        result.events = [("a".to_owned(), 1), ("b".to_owned(), 0)].into();
        let relaxed = without_absent_events(&plan, &result).expect("a change");
        assert!(relaxed.required_events().into_keys().eq(["a"]));
        assert!(without_absent_events(&relaxed, &result).is_none());
    }
}
