//! `keep`: saves a minimized plan in the user's project, as a regression test.

use std::fs::{self, File};
use std::io::Write;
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

/// The seeds with which a plan of unknown rate is measured.
const DEFAULT_RUNS: u32 = 10;
/// The value of `--regression` in the files of docs/ci.
const CI_RUNS: u32 = 20;

pub(super) fn keep(args: &KeepArgs) -> Result<Exit, Failure> {
    let (run, path) = (
        minimized_run(args)?,
        args.into.join(format!("{}.yaml", args.name)),
    );
    if path.exists() {
        return Err(Failure::Usage(format!(
            "{} already exists; remove it, or choose another --name",
            shown(&path)
        )));
    }
    let is_inside = std::path::absolute(&args.into)
        .ok()
        .zip(run.path().canonicalize().ok())
        .is_some_and(|(into, run)| {
            into.starts_with(run) && !into.components().any(|it| it == Component::ParentDir)
        });
    if is_inside {
        return Err(Failure::Usage(format!(
            "{} is inside the saved run; run `keep` in your project, or use --into",
            shown(&args.into)
        )));
    }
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
    plans::warn_about_checkout(&plan::parse(&path, &body).map_err(Failure::invalid_plan)?);

    let explanation =
        explanation.filter(|it| it.plan_crc32c == crc32c::crc32c(shrunk.source.as_bytes()));
    let FailureRate { failed, runs } = match (explanation.map(|it| it.rate), args.runs) {
        (Some([failed, runs]), None) if runs >= failed.max(1) => FailureRate { failed, runs },
        (_, runs) => measure(&shrunk, &result, check, runs.unwrap_or(DEFAULT_RUNS))?,
    };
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
    let event = explanation
        .and_then(|it| it.event_to_require.as_deref())
        .filter(|_| shrunk.system.needs_supervisor());
    let advice = event.map_or_else(String::new, |event| format!("Every failing run had this event before the damage. Uncomment these lines in the plan to require it:\nevents: {{precondition: {}}}\nrequire: [precondition]\n", sanitize(event)));
    let text = format!(
        "# {reliability}\n{body}{}{}",
        test.yaml(),
        String::from_iter(advice.lines().map(|line| format!("# {line}\n")))
    );
    File::create_new(&path)
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|error| Failure::file("write", &path, error))?;
    print(&format!(
        "saved {0}\n{1}{advice}run it: paxosctl run {0} --regression {2}\n",
        shown(&path),
        wrap_text(&reliability, 0, width().into()),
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
            "the CI files stop after {CI_RUNS} runs; raise their --regression, or `shrink` for longer"
        ));
    }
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

fn measure(
    plan: &Plan,
    result: &RunResult,
    check: &str,
    runs: u32,
) -> Result<FailureRate, Failure> {
    let interrupt = Interrupt::install()?;
    note(&format!(
        "measuring the failure rate with {}",
        count(runs.into(), "seed")
    ));
    let options = MinimizeOptions {
        time: Duration::MAX,
        check: Some(check.to_owned()),
        ..MinimizeOptions::for_mode(result.world)
    };
    let rate = measure_rate(plan, result, 1..runs + 1, &options, &|| interrupt.is_set());
    interrupt.check()?;
    rate?.filter(|it| it.runs > 0).ok_or_else(|| {
        Failure::Cluster("no run was decided; try again on a less busy machine".to_owned())
    })
}
