//! `keep`: saves the plan of a finding in the user's project, as a regression test.

mod measurement;

use std::fs::{self, File};
use std::io::Write;
use std::ops::Range;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use paxosctl_engine::check::target_check;
use paxosctl_engine::plan::{
    self, Failpoint, Plan, Project, Regression, Requirement, emit, shell_path,
};
use paxosctl_engine::report::wrap_text;
use paxosctl_engine::saved::result::{Explanation, RunResult, Stack};
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_search::explore::summary::Exploration;
use paxosctl_search::shrink::FailureRate;
use paxosctl_search::shrink::flaky::{SMALL, cause};
use paxosctl_text::{count, sanitize};

use super::shrink::{Measured, MinimizeOptions, Reference, SHRUNK_FILE, programs_checksum};
use super::{check_run, explore};
use crate::cli::KeepArgs;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::{note, print, width};
use crate::state::RunDir;
use crate::{plans, redact};
use measurement::{Bench, DEFAULT_RUNS, Test};

const COMMENT_WIDTH: usize = 120;

pub(super) fn keep(args: &KeepArgs) -> Result<Exit, Failure> {
    let (run, path) = (
        failing_run(args)?,
        args.into.join(format!("{}.yaml", args.name)),
    );
    check_destination(&path, &args.into, &run)?;
    let is_minimized = run.path().join(SHRUNK_FILE).is_file();
    let shrunk = if is_minimized {
        plans::load(&run.path().join(SHRUNK_FILE)).map_err(Failure::invalid_plan)?
    } else {
        original_plan(&run)?
    };
    let failing = RunDir::open(&run.path().join(Explanation::RUN_DIR));
    let failing = failing.as_ref().unwrap_or(&run);
    let result = check_run::saved_result(failing)?;
    let explanation = result.explanation.as_ref();
    let check = explanation
        .map(|it| it.check.as_str())
        .or(target_check(&result, &shrunk))
        .ok_or_else(|| {
            Failure::Usage(format!("{} is not a violated run", shell_path(run.path())))
        })?;
    fs::create_dir_all(&args.into).map_err(|error| Failure::file("create", &args.into, error))?;
    let kept = plan::parse(&path, &test_plan(&shrunk, &shrunk, &args.name)).map_err(|errors| {
        note(&format!(
            "the plan would not work in {}; keep it in a checkout that has its system description",
            shell_path(&args.into)
        ));
        Failure::invalid_plan(errors)
    })?;
    plans::warn_about_checkout(&kept);
    redact::warn_about_literals(&kept);

    let explanation =
        explanation.filter(|it| it.plan_crc32c == crc32c::crc32c(shrunk.source.as_bytes()));
    let may_be_fixed = |explanation: &&Explanation| {
        explanation.programs_crc32c.is_none()
            || explanation.programs_crc32c != programs_checksum(&shrunk)
    };
    let earlier_rate = explanation
        .filter(may_be_fixed)
        .map(|it| it.rate)
        .filter(|[failed, runs]| runs >= failed.max(&1) && args.runs.is_none())
        .map(|[failed, runs]| FailureRate { failed, runs });
    let interrupt = Interrupt::install()?;
    let reference = Reference {
        plan: &check_run::saved_plan(failing)?,
        result: &result,
        stop: &|| interrupt.is_set(),
    };
    let trace = reference.trace(&options(result.world, check));
    let stacks = (result.simulation.as_ref()).map_or(&[][..], |simulation| &simulation.failpoints);
    let mut bench = Bench {
        measure: &|plan, mode, offsets| {
            let measured = measure(&reference, check, plan, mode, offsets);
            interrupt.check().and(measured)
        },
        batch: args.runs.unwrap_or(DEFAULT_RUNS),
        trace: trace.unwrap_or_default(),
        stacks,
        earlier_rate,
    };
    let best = bench.best_test(shrunk.clone(), result.world)?;
    if !is_minimized && !best.is_reliable() {
        let FailureRate { failed, runs } = best.rate;
        print(&format!(
            "not saved: the plan is not minimized, and failed in only {failed} of {}; unless the bug is fixed, run `paxosctl shrink {}` first\n",
            count(runs.into(), "run"),
            shell_path(run.path())
        ))?;
        return Ok(Exit::Inconclusive);
    }
    let test = Regression {
        // A test that never failed needs at least the runs of one that failed once, so that reports warn about it.
        runs: Regression::runs_for(best.rate.failed.max(1), best.rate.runs)
            .unwrap_or(Regression::CI_RUNS),
        is_simulated: best.mode.is_virtual(),
    };
    let sentences = reliability(&best, check, test.runs).into_iter();
    let reliability =
        String::from_iter(sentences.map(|it| wrap_text(&it, 0, COMMENT_WIDTH.min(width().into()))));
    let body = test_plan(&best.plan, &shrunk, &args.name);
    let event = explanation
        .and_then(|it| it.event_to_require.as_deref())
        .filter(|_| shrunk.system.needs_supervisor());
    let advice = event.map_or_else(String::new, |event| format!("Every failing run had this event before the damage. Uncomment these lines in the plan to require it:\nevents: {{precondition: {}}}\nrequire: [precondition]\n", sanitize(event)));
    let cause = cause(&shrunk, &result, best.rate).map_or_else(String::new, |cause| {
        format!("The cause: {}.\n", sanitize(&cause))
    });
    let reliability = cause + &reliability;
    let text = [comment(&reliability), body, test.yaml(), comment(&advice)].concat();
    File::create_new(&path)
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|error| Failure::file("write", &path, error))?;
    print(&format!(
        "saved {0}\n{reliability}{advice}run it: paxosctl run {0} --regression {1}\n",
        shell_path(&path),
        test.runs
    ))?;
    warn_about_weaknesses(&shrunk, explanation, stacks);
    // Among many faults, nearly every run has one without effect.
    let rarely_passes =
        shrunk.faults.len() > SMALL && explanation.is_some_and(|it| it.inconclusive.is_some());
    Ok(
        if !best.is_reliable() || best.is_often_vacuous() || rarely_passes {
            Exit::Inconclusive
        } else {
            Exit::Success
        },
    )
}

fn check_destination(path: &Path, dir: &Path, run: &RunDir) -> Result<(), Failure> {
    if path.exists() {
        return Err(Failure::Usage(format!(
            "{} already exists; remove it, or choose another --name",
            shell_path(path)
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
            shell_path(dir)
        )));
    }
    Ok(())
}

fn warn_about_weaknesses(plan: &Plan, explanation: Option<&Explanation>, stacks: &[Stack]) {
    let warn = |text: String| note(&format!("warning: {}", sanitize(&text)));
    if plan.faults.len() > SMALL {
        warn(format!(
            "with {} faults, the plan's rate may depend on the machine; `shrink` it first, or for longer",
            plan.faults.len()
        ));
    }
    let has_no_lines = |stack: &Stack| stack.frames.first().is_some_and(|top| top.file.is_none());
    if stacks.iter().any(has_no_lines)
        && plan
            .faults
            .iter()
            .any(|fault| matches!(fault.failpoint(), Some(Failpoint::Site(..))))
    {
        warn("without debug information, the failpoint cannot follow its code if an edit changes what the compiler inlines; build with it, and `shrink` again".to_owned());
    }
    if let Some(reason) = explanation.and_then(|it| it.inconclusive.as_ref()) {
        warn(format!(
            "on a corrected system it may be inconclusive: {reason}"
        ));
    }
}

fn comment(text: &str) -> String {
    text.lines().map(|line| format!("# {line}\n")).collect()
}

/// The plan of a run that has no minimized one. It refers to the user's project as a minimized plan would.
fn original_plan(run: &RunDir) -> Result<Plan, Failure> {
    let mut plan = check_run::saved_plan(run)?;
    plan.source = emit::yaml(&plan);
    let project = Project::load(run.path()).or_else(|| Project::of(&plan));
    let text = project.map_or(plan.source.clone(), |project| project.portable(&plan));
    plan::parse(&run.path().join(SHRUNK_FILE), &text).map_err(Failure::invalid_plan)
}

/// The saved run of the finding. It holds the minimized plan, if there is one.
fn failing_run(args: &KeepArgs) -> Result<RunDir, Failure> {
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
    RunDir::open_with_result(path.components().as_path())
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

/// The text of a plan that fails while the bug is present, and refers to the user's description as `shrunk` does.
fn test_plan(variant: &Plan, shrunk: &Plan, name: &str) -> String {
    let mut test = Plan {
        name: name.to_owned(),
        ..variant.clone()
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

/// The sentences that say how far a test can be trusted. It takes `needed` runs.
fn reliability(test: &Test, check: &str, needed: u32) -> Vec<String> {
    let FailureRate { failed, runs } = test.rate;
    let rate = format!(
        "`{}` with {failed} of {}",
        sanitize(check),
        count(runs.into(), "new seed")
    );
    let takes = format!(
        "It takes {} to show the bug with 95 % probability.",
        count(needed.into(), "run")
    );
    let mut sentences = vec![match failed {
        0 => format!(
            "This is no reliable test: it violated {rate}. A pass does not show that the bug is fixed."
        ),
        _ if test.is_reliable() => format!("Violated {rate}. {takes}"),
        _ => format!(
            "This is no reliable test: it violated {rate}. {takes} The CI files stop after {}; raise their --regression, or `shrink` for longer.",
            Regression::CI_RUNS
        ),
    }];
    if test.is_often_vacuous() {
        sentences.push(format!(
            "It may be inconclusive on a corrected system: {} of its runs had no data to compare. Give it more traffic.",
            test.vacuous
        ));
    }
    if !test.changes.is_empty() {
        sentences.push(format!(
            "Unlike the plan that it was made from, it has {}.",
            test.changes.join(", ")
        ));
    }
    if test.is_unconfirmed {
        sentences.push(
            "It no longer fails, and the program may have changed, so this rate is from the minimization, whose load may have raised it. \
             To measure it, keep the plan while the bug is present."
                .to_owned(),
        );
    }
    sentences
}

/// The conditions of CI: only simulations run concurrently.
fn options(mode: ExecutionMode, check: &str) -> MinimizeOptions {
    let defaults = MinimizeOptions::for_mode(mode);
    MinimizeOptions {
        time: Duration::MAX,
        check: Some(check.to_owned()),
        jobs: if mode.is_virtual() { defaults.jobs } else { 1 },
        ..defaults
    }
}

fn measure(
    reference: &Reference,
    check: &str,
    plan: &Plan,
    mode: ExecutionMode,
    offsets: Range<u32>,
) -> Result<Measured, Failure> {
    note(&format!(
        "running the plan with {}",
        count(offsets.len() as u64, "seed")
    ));
    let measured = reference.measure(plan, mode, offsets, &options(mode, check))?;
    measured.ok_or_else(|| Failure::Usage("the saved run does not show the violation".to_owned()))
}
