//! The last stage of a run: writes its HTML report. Runs may end in any order, so [`Reporter`] prints them afterwards.

use std::path::Path;

use paxosctl_engine::chat::trace::text;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::report::{FailedRun, FailureGroups, ParentPage, Series};
use paxosctl_engine::saved::result::{RunResult, Verdict};
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_text::sanitize;

use super::save::write_unless_full;
use crate::cli::ProgressKind;
use crate::commands::check_run::CheckedRun;
use crate::commands::reporting::page;
use crate::commands::run::matrix::PlannedRun;
use crate::commands::run::paths::link;
use crate::commands::run::required_events::RequiredEvents;
use crate::commands::run::{RunRequest, series_index, shard, summary};
use crate::commands::shrink;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::output::{note, streams_are_merged, width};
use crate::process::trial::is_trial;
use crate::progress::ProgressBoard;
use crate::state::RunDir;

/// Maximum number of non-passing simulated runs that a series reports in full.
const MAX_DETAILED_RUNS: usize = 5;

/// Keeps the summary table readable wherever it is pasted.
const MAX_TABLE_WIDTH: u16 = 80;

/// Writes the HTML report into the run's directory, unless the run is a trial.
///
/// # Errors
/// As [`write_unless_full`].
pub(in crate::commands) fn write_page(
    dir: &RunDir,
    checked: &CheckedRun,
    mut parent: Option<ParentPage>,
) -> Result<(), Failure> {
    if is_trial() {
        return Ok(());
    }
    if let Some(parent) = &mut parent {
        parent.path = link(&dir.page(), &parent.path);
    }
    write_unless_full(&dir.page(), &page(checked, parent.as_ref(), true))
}

/// Reports the runs in order, and collects their results for the summary.
pub(in crate::commands::run) struct Reporter<'a> {
    request: &'a RunRequest,
    board: &'a ProgressBoard,
    interrupt: &'a Interrupt,
    pub results: Vec<RunResult>,
    /// One entry per result.
    failures: Vec<Option<FailedRun>>,
    series: Series,
    groups: FailureGroups,
    events: RequiredEvents,
    /// Number of simulated runs that were reported in full.
    detailed: usize,
    /// Only the first simulated run with a violation is shrunk.
    may_shrink: bool,
    pub shrink_interrupted: bool,
}

impl<'a> Reporter<'a> {
    pub fn new(
        request: &'a RunRequest,
        board: &'a ProgressBoard,
        interrupt: &'a Interrupt,
    ) -> Self {
        Reporter {
            request,
            board,
            interrupt,
            results: Vec::new(),
            failures: Vec::new(),
            series: Series::default(),
            groups: FailureGroups::default(),
            events: RequiredEvents::default(),
            detailed: 0,
            may_shrink: request.shrink,
            shrink_interrupted: false,
        }
    }

    pub fn report_run(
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
        let failure = FailedRun::new(&checked.result, &mut self.groups);
        self.series.add(&checked.result, failure.as_ref());
        // There may be thousands of simulated runs.
        let is_quiet =
            is_series && is_simulated && (is_uneventful || self.detailed == MAX_DETAILED_RUNS);
        // A failure that an earlier run showed in full is not repeated, unless the output is verbose.
        let earlier = failure.as_ref().and_then(|run| run.earlier);
        let is_repeated = is_series && earlier.is_some() && !reports.verbose();
        let kept = reports.collect_as(&checked, &planned.title());
        let reported = if is_quiet || is_repeated {
            Ok(())
        } else if is_series && is_uneventful {
            self.board.suspend(|| reports.show_verdict(&checked))
        } else {
            self.show_in_full(plan, &checked, is_simulated)
        };
        self.failures.push(failure);
        self.results.push(if is_quiet || is_repeated {
            checked.result.without_details()
        } else {
            checked.result
        });
        kept.and(reported)
    }

    /// The result of a series that would pass, but lacks a required event. For shards, `report merge` decides that.
    pub fn missing_events(&self) -> Option<CheckedRun> {
        let runs = &self.request.runs;
        let is_decisive = runs.is_series()
            && runs.shard.is_none_or(|shard| shard.of == 1)
            && self.results.iter().all(RunResult::passed);
        let last = self.results.last()?;
        is_decisive
            .then(|| self.events.shortfall(last))?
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
            .is_some_and(|simulation| simulation.replay.is_none())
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
    pub fn report_series(&self, not_run: usize, simulated_us: u64) -> Result<(), Failure> {
        let (request, results, failures) = (self.request, &self.results, &self.failures);
        let columns = usize::from(width().min(MAX_TABLE_WIDTH));
        let mut lines = summary::table(results, failures, columns);
        lines += &summary::damage(results, failures, columns);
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
        if let Some(index) = series_index::save(request, results) {
            lines += &format!("index: {}\n", sanitize(&index.display().to_string()));
        }
        lines += &self.series.rates_text(usize::from(width()));
        request.reports.show_summary(&lines);
        if not_run > 0 {
            let planned = results.len() + not_run;
            note(&format!("{not_run} of {planned} runs were not started"));
        }
        shard::save(request, self.series.clone(), self.events.clone())
    }
}
