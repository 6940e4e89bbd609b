//! `keep`: saves a minimized plan in the user's project, as a regression test.

mod rate;

use std::fs::{self, File};
use std::io::Write;
use std::ops::Range;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use paxosctl_engine::plan::{self, Plan, Project, Regression, Requirement, emit, shell_quote};
use paxosctl_engine::report::{Exploration, wrap_text};
use paxosctl_engine::result::{Explanation, RunResult};
use paxosctl_engine::shrink::flaky::SMALL;
use paxosctl_engine::shrink::{FailureRate, target_check};
use paxosctl_text::{count, sanitize};

use super::explore;
use super::shrink::{MinimizeOptions, SHRUNK_FILE, measure_rate, saved_result};
use crate::program::cli::KeepArgs;
use crate::program::exit::{Exit, Failure};
use crate::program::interrupt::Interrupt;
use crate::program::output::{note, print, width};
use crate::program::plans;
use crate::program::state::RunDir;
use rate::{DEFAULT_RUNS, Estimate};

/// The value of `--regression` in the files of docs/ci.
const CI_RUNS: u32 = 20;
const COMMENT_WIDTH: usize = 120;

pub(super) fn keep(args: &KeepArgs) -> Result<Exit, Failure> {
    let (run, path) = (
        minimized_run(args)?,
        args.into.join(format!("{}.yaml", args.name)),
    );
    check_destination(&path, &args.into, &run)?;
    let shrunk = plans::load(&run.path().join(SHRUNK_FILE)).map_err(Failure::invalid_plan)?;
    let result = RunResult::saved_in(&run.path().join(Explanation::RUN_DIR))
        .map_or_else(|| saved_result(&run), Ok)?;
    let explanation = result.explanation.as_ref();
    let check = explanation
        .map(|it| it.check.as_str())
        .or(target_check(&result, &shrunk))
        .ok_or_else(|| Failure::Usage(format!("{} is not a violated run", shown(run.path()))))?;
    let body = test_plan(&shrunk, &args.name);
    fs::create_dir_all(&args.into).map_err(|error| Failure::file("create", &args.into, error))?;
    let kept = plan::parse(&path, &body).map_err(|errors| {
        note(&format!(
            "the plan would not work in {}; keep it in a checkout that has its system description",
            shown(&args.into)
        ));
        Failure::invalid_plan(errors)
    })?;
    plans::warn_about_checkout(&kept);

    let explanation =
        explanation.filter(|it| it.plan_crc32c == crc32c::crc32c(shrunk.source.as_bytes()));
    let known = explanation
        .map(|it| it.rate)
        .filter(|[failed, runs]| runs >= failed.max(&1))
        .map(|[failed, runs]| FailureRate { failed, runs });
    let estimate = estimate(&shrunk, &result, check, known, args.runs)?;
    let FailureRate { failed, runs } = estimate.rate();
    let needed = Regression::runs_for(failed, runs);
    let test = Regression {
        runs: needed.unwrap_or(CI_RUNS),
        is_simulated: result.world.is_virtual(),
    };
    let (check, seeds) = (sanitize(check), count(runs.into(), "new seed"));
    let reliability = match needed {
        Some(needed) => format!(
            "Violated `{check}` with {failed} of {seeds}. It takes {} to show the bug with 95 % probability.",
            count(needed.into(), "run")
        ),
        None => format!(
            "This is no reliable test: it violated `{check}` with none of {seeds}. A pass does not show that the bug is fixed."
        ),
    };
    let reliability = [Some(reliability.as_str()), estimate.caveat()]
        .into_iter()
        .flatten();
    let reliability = String::from_iter(
        reliability.map(|it| wrap_text(it, 0, COMMENT_WIDTH.min(width().into()))),
    );
    let event = explanation
        .and_then(|it| it.event_to_require.as_deref())
        .filter(|_| shrunk.system.needs_supervisor());
    let advice = event.map_or_else(String::new, |event| format!("Every failing run had this event before the damage. Uncomment these lines in the plan to require it:\nevents: {{precondition: {}}}\nrequire: [precondition]\n", sanitize(event)));
    let text = [comment(&reliability), body, test.yaml(), comment(&advice)].concat();
    File::create_new(&path)
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|error| Failure::file("write", &path, error))?;
    print(&format!(
        "saved {0}\n{reliability}{advice}run it: paxosctl run {0} --regression {1}\n",
        shown(&path),
        test.runs
    ))?;
    warn_about_weaknesses(&shrunk, explanation, test.runs);
    // Among many faults, nearly every run has one without effect.
    let rarely_passes =
        shrunk.faults.len() > SMALL && explanation.is_some_and(|it| it.inconclusive.is_some());
    Ok(if needed.is_none() || rarely_passes {
        Exit::Inconclusive
    } else {
        Exit::Success
    })
}

fn check_destination(path: &Path, dir: &Path, run: &RunDir) -> Result<(), Failure> {
    if path.exists() {
        return Err(Failure::Usage(format!(
            "{} already exists; remove it, or choose another --name",
            shown(path)
        )));
    }
    let is_inside = std::path::absolute(dir)
        .ok()
        .zip(run.path().canonicalize().ok())
        .is_some_and(|(dir, run)| {
            dir.starts_with(run) && !dir.components().any(|it| it == Component::ParentDir)
        });
    if is_inside {
        return Err(Failure::Usage(format!(
            "{} is inside the saved run; run `keep` in your project, or use --into",
            shown(dir)
        )));
    }
    Ok(())
}

fn warn_about_weaknesses(plan: &Plan, explanation: Option<&Explanation>, runs: u32) {
    let warn = |text: String| note(&format!("warning: {}", sanitize(&text)));
    if plan.faults.len() > SMALL {
        warn(format!(
            "with {} faults, the plan's rate may depend on the machine; `shrink` it for longer",
            plan.faults.len()
        ));
    }
    if let Some(reason) = explanation.and_then(|it| it.inconclusive.as_ref()) {
        warn(format!(
            "on a corrected system it may be inconclusive: {reason}"
        ));
    }
    if runs > CI_RUNS {
        warn(format!(
            "the CI files stop after {CI_RUNS} runs; raise their --regression, narrow the estimate with `keep --runs`, or `shrink` for longer"
        ));
    }
}

fn comment(text: &str) -> String {
    text.lines().map(|line| format!("# {line}\n")).collect()
}

fn shown(path: &Path) -> String {
    sanitize(&shell_quote(&path.display().to_string()))
}

/// The saved run that holds the minimized plan.
fn minimized_run(args: &KeepArgs) -> Result<RunDir, Failure> {
    let exploration = args
        .path
        .is_dir()
        .then(|| explore::report::read(&args.path))
        .transpose()?
        .flatten();
    let mut path = match exploration {
        Some(exploration) => args.path.join(chosen_finding(&exploration, args.finding)?),
        None if args.finding.is_some() => {
            return Err(Failure::Usage(
                "--finding needs the directory of an exploration".to_owned(),
            ));
        }
        None => args.path.clone(),
    };
    if path.ends_with(SHRUNK_FILE) {
        path.set_file_name(".");
    }
    if !path.join(SHRUNK_FILE).exists()
        && RunResult::saved_in(&path).is_some_and(|it| it.explanation.is_some())
    {
        path = match path.ends_with(Explanation::RUN_DIR) {
            true => path.with_file_name("."),
            false => path.join(".."),
        };
    }
    let run = RunDir::open_with_result(path.components().as_path())?;
    match run.path().join(SHRUNK_FILE).is_file() {
        true => Ok(run),
        false => Err(Failure::Usage(format!(
            "the run has no minimized plan; run `paxosctl shrink {}` first",
            shown(run.path())
        ))),
    }
}

/// The relative path of a finding's plan, or else of its first run.
fn chosen_finding(exploration: &Exploration, number: Option<u32>) -> Result<PathBuf, Failure> {
    let findings = Vec::from_iter(exploration.violations());
    let paths = Vec::from_iter(
        findings
            .iter()
            .map(|it| it.plan.as_ref().or(it.runs.first())),
    );
    let index = number
        .map(|it| it as usize - 1)
        .or(paths.iter().all(|it| *it == paths[0]).then_some(0));
    index
        .and_then(|index| *paths.get(index)?)
        .map(PathBuf::from)
        .ok_or_else(|| {
            let list = String::from_iter(
                findings
                    .iter()
                    .zip(1..)
                    .map(|(it, number)| format!("\n  {number}: {}", sanitize(&it.headline()))),
            );
            Failure::Usage(match list.is_empty() {
                true => "the exploration has no finding".to_owned(),
                false => format!("choose a finding with --finding:{list}"),
            })
        })
}

/// The text of a plan that fails while the bug is present, and refers to the user's description.
fn test_plan(shrunk: &Plan, name: &str) -> String {
    let mut test = Plan {
        name: name.to_owned(),
        ..shrunk.clone()
    };
    (test.expect.violated, test.expect.anomalies) = Default::default();
    // A waiver of nothing would be in the way of the user's own `require`.
    if test
        .system
        .description()
        .is_none_or(|it| it.events.required.is_empty())
    {
        test.events.requirement = Requirement::Run;
    }

    test.source = emit::yaml(&test);
    Project::of(shrunk).map_or(test.source.clone(), |project| project.portable(&test))
}

/// `known` is the rate of the minimization, and `runs` the value of `--runs`.
fn estimate(
    plan: &Plan,
    result: &RunResult,
    check: &str,
    known: Option<FailureRate>,
    runs: Option<u32>,
) -> Result<Estimate, Failure> {
    let interrupt = Interrupt::install()?;
    let defaults = MinimizeOptions::for_mode(result.world);
    let measure = |offsets: Range<u32>, jobs| {
        note(&format!(
            "running the plan with {}, {jobs} at a time",
            count(offsets.len() as u64, "seed")
        ));
        let options = MinimizeOptions {
            time: Duration::MAX,
            check: Some(check.to_owned()),
            jobs,
            ..defaults.clone()
        };
        let rate = measure_rate(plan, result, offsets, &options, &|| interrupt.is_set());
        interrupt.check()?;
        Ok(rate?.unwrap_or(FailureRate { failed: 0, runs: 0 }))
    };
    let is_simulated = result.world.is_virtual();
    let estimate = match known.filter(|_| runs.is_none()) {
        Some(rate) if is_simulated => Estimate::Representative(rate),
        Some(rate) => Estimate::in_real_time(rate, defaults.jobs, measure)?,
        None => {
            let jobs = if is_simulated { defaults.jobs } else { 1 };
            Estimate::Representative(measure(1..runs.unwrap_or(DEFAULT_RUNS) + 1, jobs)?)
        }
    };
    match estimate.rate().runs {
        0 => Err(rate::undecided()),
        _ => Ok(estimate),
    }
}
