//! Executes the runs of a request, reports each as it ends, and determines the exit code.

use std::cell::Cell;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use paxosctl_engine::chat::trace::text;
use paxosctl_engine::plan::{Plan, Requirement};
use paxosctl_engine::report::FailureGroups;
use paxosctl_engine::saved::result::{RunResult, Verdict};
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_text::sanitize;

use super::deterministic::DeterministicRun;
use super::matrix::PlannedRun;
use super::pass_counts::{self, PassCounts};
use super::required_events::RequiredEvents;
use super::reseed::{self, Reseeder};
use super::retry::Retries;
use super::series_progress::{SeriesProgress, TimeBudget};
use super::simulated::{self, SavePolicy};
use super::single::SingleRun;
use super::summary::{self, FailureNote};
use super::{Keep, RunRequest, job_pool, shard};
use crate::cli::ProgressKind;
use crate::commands::check_run::{self, CheckedRun};
use crate::commands::up::refuse_if_up;
use crate::commands::watch::Dashboard;
use crate::commands::{shrink, timeline};
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::{note, print, streams_are_merged, width};
use crate::process::file_limit;
use crate::progress::{ProgressBoard, RunProgress};
use crate::state::output_dir::OutputDir;
use crate::state::{RunDir, RunLocation};
use crate::supervisor::SupervisorSlot;

/// Maximum number of non-passing simulated runs that a series reports in full.
const MAX_DETAILED_RUNS: usize = 5;

/// Keeps the summary table readable wherever it is pasted.
const MAX_TABLE_WIDTH: u16 = 80;

/// `handoff` receives the supervisor of an external system that is left running.
pub(super) fn execute(
    request: &RunRequest,
    handoff: Option<&SupervisorSlot>,
) -> Result<Exit, Failure> {
    if request.dry_run {
        for planned in request.runs.iter() {
            print(&timeline::render(&planned.resolved_plan(), planned.seed))?;
        }
        return Ok(Exit::Success);
    }
    let runs = &request.runs;
    let is_series = runs.is_series();
    if request.jobs > 1 {
        file_limit::raise();
    }
    if request.keep != Keep::Never {
        for planned in &runs.firsts {
            refuse_if_up(&request.clusters, &planned.written.name)?;
        }
    }
    // If this process is killed, the result of an earlier attempt in the same directory must not count.
    shard::save(request, Vec::new(), RequiredEvents::default())?;
    let interrupt = Interrupt::install()?;
    let dashboard = request.watch.then(Dashboard::for_run).transpose()?;
    let budget = request.lasts.map(TimeBudget::new);
    let board = ProgressBoard::new(request.progress, runs.max_name_len());
    let series_progress = SeriesProgress::new(&board, runs.counts_by_mode(), request.jobs, budget);
    let saves = SavePolicy {
        place: &request.index,
        all: !is_series
            || matches!(request.index, RunLocation::Below(_)) && runs.shard.is_none()
            || request.reports.wants_html(),
        trace: request.trace,
        plant: request.plant,
        failed: AtomicUsize::new(0),
        took_us: AtomicU64::new(0),
    };
    let runner = Runner {
        request,
        handoff,
        dashboard: dashboard.as_ref(),
        interrupt: &interrupt,
        board: &board,
        saves: &saves,
        may_keep: AtomicBool::new(request.keep == Keep::OnFail),
        retries: Retries::default(),
        reseeder: Reseeder::default(),
    };
    let mut reporter = Reporter::new(request, &board, &interrupt);
    let done = job_pool::run_in_order(
        runs.count(),
        request.jobs,
        |index| {
            let planned = runs.get(index);
            let begun = Instant::now();
            let (plan, done) = runner.execute_or_replace(&planned);
            series_progress.record_run(planned.mode, begun.elapsed(), done.as_ref().ok());
            (planned, plan, done)
        },
        |(_, _, done)| {
            let failed = match done {
                Ok(checked) => match budget {
                    Some(budget) => budget.is_over() || ends_search(&checked.result),
                    None => request.fail_fast && !checked.result.passed(),
                },
                Err(_) => true,
            };
            !failed && !interrupt.is_set()
        },
        |(planned, plan, done)| reporter.report_run(&planned, &plan, done?),
    );
    series_progress.finish();
    let shortfall = reporter.missing_events();
    let finished = shortfall
        .iter()
        .try_for_each(|it| request.reports.collect_as(it, "required events"))
        .and(request.reports.finish());
    let results = &reporter.results;
    let not_run = match budget {
        Some(_) => 0,
        None => runs.count() - results.len(),
    };
    if is_series {
        reporter.report_series(not_run, saves.took_us.load(Ordering::Relaxed))?;
    }
    if let Some(shortfall) = &shortfall {
        request
            .reports
            .report_to_ci(&shortfall.result, &runs.firsts[0].written);
        request.reports.show_summary(&format!(
            "\nINCONCLUSIVE  {}\n",
            shortfall.result.first_reason()
        ));
    }
    if let Some(signal) = interrupt.signal().filter(|_| reporter.shrink_interrupted) {
        return Err(Failure::Interrupted { signal });
    }
    let ending = match results.as_slice() {
        [only] if !is_series => single_run_exit(only, &interrupt),
        all => summary::series_exit(all, not_run, interrupt.signal()).map(|exit| {
            if shortfall.is_some() {
                Exit::Inconclusive
            } else {
                exit
            }
        }),
    };
    match (done.and(finished), &ending) {
        // A violation keeps its exit code even if a later run or a report failed, such as on a full disk.
        (Err(failure), Ok(Exit::Violated)) => note(&format!("error: {failure}")),
        (Err(failure), _) => return Err(failure),
        (Ok(()), _) => {}
    }
    if let (Some(dashboard), [result]) = (dashboard, results.as_slice()) {
        let kept = (request.keep != Keep::Never).then_some(&request.clusters);
        dashboard.serve_after_run(result, kept, &interrupt);
    }
    ending
}

/// The state that concurrent runs share.
struct Runner<'a> {
    request: &'a RunRequest,
    handoff: Option<&'a SupervisorSlot>,
    dashboard: Option<&'a Dashboard>,
    interrupt: &'a Interrupt,
    board: &'a ProgressBoard,
    saves: &'a SavePolicy<'a>,
    /// Whether `--keep-on-fail` may still keep a cluster.
    may_keep: AtomicBool,
    retries: Retries,
    reseeder: Reseeder,
}

impl Runner<'_> {
    /// Executes a run, or in its place one with another seed. Also returns the resolved plan of that run.
    fn execute_or_replace(&self, planned: &PlannedRun) -> (Plan, Result<CheckedRun, Failure>) {
        let (mut run, mut replaced) = (planned.clone(), Vec::new());
        loop {
            let mut plan = run.resolved_plan();
            if !plan.required_events().is_empty() && self.request.runs.is_series() {
                plan.events.requirement = Requirement::Series;
            }
            let done = self.execute(&run, &plan);
            if let Ok(checked) = &done
                && self.request.is_regression_run(&run)
                && !self.interrupt.is_set()
                && let Some(next) =
                    self.reseeder
                        .replacement(&run, &plan, &checked.result, replaced.len())
            {
                remove_run_dir(&checked.result);
                replaced.push(format!(
                    "seed {}: {}",
                    run.seed,
                    checked.result.first_reason()
                ));
                run = next;
            } else {
                let shortfall = self.request.runs.shortfall(planned);
                return (
                    plan,
                    done.and_then(|it| reseed::record(it, replaced, shortfall)),
                );
            }
        }
    }

    fn display(&self, planned: &PlannedRun) -> RunProgress<'_> {
        let request = self.request;
        let mut display = self.board.run((request.jobs > 1).then(|| planned.name()));
        // The runs of a kept plan all print much the same.
        display.hides_events =
            request.progress == ProgressKind::Auto && request.is_regression_run(planned);
        display
    }

    fn execute(&self, planned: &PlannedRun, plan: &Plan) -> Result<CheckedRun, Failure> {
        if planned.mode == ExecutionMode::Simulation {
            return simulated::execute(plan, planned.seed, self.saves, self.interrupt);
        }
        let request = self.request;
        if planned.mode == ExecutionMode::Deterministic {
            let mut display = self.display(planned);
            let run = DeterministicRun {
                plan,
                seed: planned.seed,
                original: planned.original.as_deref(),
                traces: request.trace,
                coverage: request.coverage.clone(),
                interrupt: self.interrupt,
            };
            let done = run.execute(&request.index, &mut display);
            display.finish();
            return done;
        }
        if request.jobs == 1 || !request.runs.is_series() || request.keep != Keep::Never {
            return self.attempt(planned, plan);
        }
        let is_doubtful = |done: &Result<CheckedRun, Failure>| {
            let has_no_verdict = |it: &CheckedRun| {
                it.result.verdict == Verdict::CouldNotRun || it.result.is_undecided_by_starvation()
            };
            done.as_ref().map_or(true, has_no_verdict) && !self.interrupt.is_set()
        };
        let discard = |done: Result<CheckedRun, Failure>| {
            let reason = match done {
                Ok(checked) => {
                    remove_run_dir(&checked.result);
                    checked.result.first_reason()
                }
                Err(failure) => failure.to_string(),
            };
            let reason = sanitize(reason.lines().next().unwrap_or_default());
            let mut display = self.board.run(Some(planned.name()));
            display.message(&format!("repeating it without concurrent runs: {reason}"));
            display.finish();
        };
        (self.retries).run(|| self.attempt(planned, plan), is_doubtful, discard)
    }

    fn attempt(&self, planned: &PlannedRun, plan: &Plan) -> Result<CheckedRun, Failure> {
        let request = self.request;
        let mut display = self.display(planned);
        let run = SingleRun {
            plan,
            seed: planned.seed,
            place: &request.index,
            clusters: &request.clusters,
            mode: planned.mode,
            keep: request.keep,
            may_keep: &self.may_keep,
            handoff: self.handoff,
            dashboard: self.dashboard,
            interrupt: self.interrupt,
            truncated: Cell::new(None),
        };
        let done = run.execute(&mut display);
        display.finish();
        done
    }
}

/// The directory of a discarded run would count as a run of the series.
fn remove_run_dir(result: &RunResult) {
    let _ = result
        .run_dir
        .as_deref()
        .map(Path::new)
        .map(OutputDir::remove_run);
}

/// Reports the runs in order, and collects their results for the summary.
struct Reporter<'a> {
    request: &'a RunRequest,
    board: &'a ProgressBoard,
    interrupt: &'a Interrupt,
    results: Vec<RunResult>,
    notes: Vec<FailureNote>,
    groups: FailureGroups,
    events: RequiredEvents,
    /// Number of simulated runs that were reported in full.
    detailed: usize,
    /// Only the first simulated run with a violation is shrunk.
    may_shrink: bool,
    shrink_interrupted: bool,
}

impl<'a> Reporter<'a> {
    fn new(request: &'a RunRequest, board: &'a ProgressBoard, interrupt: &'a Interrupt) -> Self {
        Reporter {
            request,
            board,
            interrupt,
            results: Vec::new(),
            notes: Vec::new(),
            groups: FailureGroups::default(),
            events: RequiredEvents::default(),
            detailed: 0,
            may_shrink: request.shrink,
            shrink_interrupted: false,
        }
    }

    fn report_run(
        &mut self,
        planned: &PlannedRun,
        plan: &Plan,
        checked: CheckedRun,
    ) -> Result<(), Failure> {
        let reports = &self.request.reports;
        let is_series = self.request.runs.is_series();
        let is_simulated = planned.mode == ExecutionMode::Simulation;
        reports.report_to_ci(&checked.result, plan);
        self.events.record(plan, &checked.result);
        // An interrupted run has nothing to show, unless a check had already failed.
        let is_uneventful = match checked.result.effective_verdict() {
            Verdict::Pass => true,
            Verdict::Interrupted => checked.result.violated().next().is_none(),
            _ => false,
        };
        let run_note = FailureNote::new(&checked.result, &mut self.groups);
        // There may be thousands of simulated runs.
        let is_quiet =
            is_series && is_simulated && (is_uneventful || self.detailed == MAX_DETAILED_RUNS);
        // A failure that an earlier run showed in full is not repeated, unless the output is verbose.
        let is_repeated = is_series && run_note.earlier.is_some() && !reports.verbose();
        let kept = reports.collect_as(&checked, &planned.title());
        let reported = if is_quiet || is_repeated {
            Ok(())
        } else if is_series && is_uneventful {
            self.board.suspend(|| reports.show_verdict(&checked))
        } else {
            self.show_in_full(plan, &checked, is_simulated)
        };
        self.notes.push(run_note);
        self.results.push(match is_quiet || is_repeated {
            true => checked.result.without_details(),
            false => checked.result,
        });
        kept.and(reported)
    }

    /// The result of a series that would pass, but lacks a required event. For shards, `report merge` decides that.
    fn missing_events(&self) -> Option<CheckedRun> {
        let runs = &self.request.runs;
        let is_decisive = runs.is_series()
            && runs.shard.is_none_or(|it| it.of == 1)
            && self.results.iter().all(RunResult::passed);
        self.events
            .shortfall(self.results.last().filter(|_| is_decisive)?)
            .map(CheckedRun::from)
    }

    fn show_in_full(
        &mut self,
        plan: &Plan,
        checked: &CheckedRun,
        is_simulated: bool,
    ) -> Result<(), Failure> {
        let reports = &self.request.reports;
        // A single run that could not start ends with its full reason on stderr, so the footer need not show it there too.
        let ends_with_error = checked.result.verdict == Verdict::CouldNotRun
            && !self.request.runs.is_series()
            && !self.request.watch;
        let without_reasons = (ends_with_error && streams_are_merged()).then(|| {
            let mut result = checked.result.clone();
            result.reasons.clear();
            CheckedRun::from(result)
        });
        let in_footer = without_reasons.as_ref().unwrap_or(checked);
        self.detailed += usize::from(is_simulated);
        let result = &checked.result;
        let is_new = result
            .simulation
            .as_ref()
            .is_some_and(|it| it.replay.is_none())
            && !result.expected
            && plan.regression.is_none()
            && result.violated().next().is_some();
        let shrinks =
            self.may_shrink && (is_simulated || is_new) && result.verdict == Verdict::Violated;
        self.may_shrink &= !shrinks;
        self.board.suspend(|| reports.show_details(checked))?;
        let was_set = self.interrupt.is_set();
        let explanation = self.explain_failure(plan, checked, shrinks)?;
        self.shrink_interrupted |= shrinks && !was_set && self.interrupt.is_set();
        self.board
            .suspend(|| reports.show_footer(in_footer, &explanation))
    }

    /// Explains a simulated run that did not pass: the preceding events if they were traced, and, if `shrinks`, the
    /// minimal plan that still fails.
    fn explain_failure(
        &self,
        plan: &Plan,
        checked: &CheckedRun,
        shrinks: bool,
    ) -> Result<String, Failure> {
        let mut explanation = match &checked.sequence {
            Some(sequence) => format!("\n{}", text(sequence)),
            None => String::new(),
        };
        let result = &checked.result;
        if shrinks && let Some(dir) = &result.run_dir {
            if matches!(
                self.request.progress,
                ProgressKind::Auto | ProgressKind::Plain
            ) {
                note("violated: shrinking the plan; Ctrl-C stops the search");
            }
            let dir = RunDir::open(Path::new(dir))?;
            if result.world == ExecutionMode::Deterministic {
                let is_verbose = self.request.reports.verbose();
                return shrink::deterministic(&dir, plan, result, self.interrupt, is_verbose);
            }
            let runs = shrink::MAX_SIMULATED_RUNS;
            let shrunk =
                shrink::simulated(&dir, plan, result, self.request.plant, runs, self.interrupt)?;
            explanation += &shrunk.text;
        }
        Ok(explanation)
    }

    /// Prints the summary of a series, and saves the result of a shard. `simulated_us` is the real time that the
    /// simulated runs took.
    fn report_series(&self, not_run: usize, simulated_us: u64) -> Result<(), Failure> {
        let (request, results, notes) = (self.request, &self.results, &self.notes);
        let columns = usize::from(width().min(MAX_TABLE_WIDTH));
        let mut lines = summary::table(results, notes, columns);
        lines += &summary::damage(results, notes, columns);
        if results.iter().any(|run| run.world.is_virtual()) {
            lines += &summary::real_vs_sim(results);
        }
        if results
            .iter()
            .any(|run| run.world == ExecutionMode::Simulation)
        {
            lines += &summary::simulation_speed(results, simulated_us);
        }
        lines += &summary::saved_location(results);
        let tallies = PassCounts::from_results(results, notes);
        lines += &pass_counts::format_rates(&tallies, usize::from(width()));
        request.reports.show_summary(&lines);
        if not_run > 0 {
            let planned = results.len() + not_run;
            note(&format!("{not_run} of {planned} runs were not started"));
        }
        shard::save(request, tallies, self.events.clone())
    }
}

/// Whether this run ends the search for a violation. A run that could not start would only fail again.
fn ends_search(result: &RunResult) -> bool {
    matches!(
        result.effective_verdict(),
        Verdict::Violated | Verdict::CouldNotRun
    )
}

fn single_run_exit(result: &RunResult, interrupt: &Interrupt) -> Result<Exit, Failure> {
    match (result.verdict, interrupt.signal()) {
        (Verdict::Interrupted, Some(signal)) => Err(Failure::Interrupted { signal }),
        _ => check_run::exit_status(result),
    }
}
