//! The result of a run, and its report formats.

mod counted;
mod model;

use paxosctl_engine as engine;

use crate::internal::{Convert, convert_wrapper};
use crate::plan::Plan;

pub use paxosctl_engine::report::{
    Annotation, COMPARISON_HEADER, CheckCoverage, DRAWING, Ending, Exploration, Finding,
    HistoryReport, HtmlCell, HtmlTables, KindCoverage, KindStatus, ModeComparison, Origin,
    RESULT_SCHEMA, Render, RunCounts, STYLE, Section, SeriesReport, TerminalStyle, Timeline,
    TransactionsReport, TriggerCounts, describe_repeats, escape_ci_commands, fit, format_seeds,
    html_of_tables, sanitize, truncate, workflow_commands, wrap_text,
};
pub use paxosctl_engine::result::{
    AssertionKind, AssertionRow, AssertionStatus, ClientRow, Damage, ErrorRow, FaultRow, HeldValue,
    Latency, LinkRow, MemberRow, MessageCounts, OperationRow, Outcome, ReplicaRow, SCHEMA_VERSION,
    Stable, TrafficSummary, Verdict, WindowRow, check_title,
};
pub use paxosctl_engine::stored::operation_error::{MALFORMED, RAISED};

#[doc(hidden)]
pub use crate::aliases::report::*;
pub use counted::{CountedCheck, CountedResult};
pub use model::{CheckResult, RunResult, RunResults, Violation};

/// The distinct failures seen so far in a series of runs.
#[derive(Debug, Default)]
pub struct FailureGroups(pub(crate) engine::report::FailureGroups);

convert_wrapper!(FailureGroups = engine::report::FailureGroups);

impl FailureGroups {
    /// Records a run and returns the seed of an earlier run with the same failure. `None` if the run passed, was
    /// interrupted, or shows anything new: a check that passed until then, or that fails in another way.
    pub fn earlier_seed(&mut self, result: &RunResult) -> Option<u64> {
        self.0.earlier_seed(&result.to_engine())
    }
}

/// One annotation per failed or inconclusive check, or one for the whole run if no check is to blame; none for a run
/// that passed. `file` is the plan's path in the repository.
pub fn annotations(result: &RunResult, plan: &Plan, file: &str) -> Vec<Annotation> {
    CountedResult::from(result.clone()).annotations(plan, file)
}

/// The verdict on one line, with as many facts of the run as fit.
pub fn verdict_line(result: &RunResult, look: TerminalStyle) -> String {
    engine::report::verdict_line(&result.to_engine(), look)
}

/// Renders the verdict, any failures, the run directory, the HTML report if there is one, and last the command that
/// reproduces the run.
pub fn footer(result: &RunResult, page: Option<&str>, look: TerminalStyle) -> String {
    CountedResult::from(result.clone()).footer(page, look)
}

/// Renders one row per run, failures first, each with a link to its own page.
pub fn html_index<'a>(runs: impl IntoIterator<Item = (&'a RunResult, &'a str)>) -> String {
    let runs: Vec<_> = runs
        .into_iter()
        .map(|(result, page)| (result.to_engine(), page))
        .collect();
    engine::report::html_index(runs.iter().map(|(result, page)| (result, *page)))
}

/// Renders the page of one run. A run that never began has no timeline and gets no charts. `sequence` is markup to put
/// below the violations: the sequence diagram of a traced run.
pub fn html(result: &RunResult, timeline: Option<&Timeline>, sequence: Option<&str>) -> String {
    CountedResult::from(result.clone()).html(timeline, sequence)
}

/// Like `junit_of`, with each run titled by its plan's name.
pub fn junit(results: &[RunResult]) -> String {
    junit_of(results.iter().map(|result| (&*result.plan, result)))
}

/// Renders one `<testsuites>` with a `<testsuite>` for each titled run. A violation is a `<failure>`, an inconclusive
/// check an `<error type="inconclusive">`, a run that could not start an `<error type="could-not-run">`, and a check
/// with nothing to compare is `<skipped>`.
pub fn junit_of<'a>(runs: impl IntoIterator<Item = (&'a str, &'a RunResult)>) -> String {
    let runs = runs.into_iter();
    let runs: Vec<(&str, CountedResult)> = runs
        .map(|(title, result)| (title, result.clone().into()))
        .collect();
    CountedResult::junit_of(runs.iter().map(|(title, result)| (*title, result)))
}

/// Renders one result: the verdict, its reasons and the explained violations. Passed checks, replicas, faults and
/// clients are collapsed.
pub fn markdown(result: &RunResult) -> String {
    CountedResult::from(result.clone()).markdown()
}

/// Renders several results: a row for each, and the failures in full as far as `max_bytes` allows, since GitHub drops
/// an oversized summary entirely. Of runs that failed in the same way, only the first is shown in full.
pub fn markdown_of_all(results: &[RunResult], max_bytes: usize) -> String {
    let results: Vec<CountedResult> = results.iter().cloned().map(Into::into).collect();
    CountedResult::markdown_of_all(&results, max_bytes)
}

/// The details that follow a violation's message: the values held, the first divergence, and the time from its first to
/// its last relevant operation with the faults in between.
pub fn explain_violation(violation: &Violation) -> Vec<String> {
    engine::report::explain_violation(&violation.to_engine())
}

/// Compares the plans that have results in both modes, in order of first appearance.
pub fn compare_modes(results: &[RunResult]) -> Vec<ModeComparison> {
    engine::report::compare_modes(&results.to_vec().into_engine())
}

/// The result as `result.json` holds it.
pub fn json(result: &RunResult) -> String {
    serde_json::to_string_pretty(result).expect("all keys are strings") + "\n"
}

/// The results of several runs as one document.
pub fn json_of_all(results: &[RunResult]) -> String {
    let all = RunResults {
        schema_version: SCHEMA_VERSION,
        runs: results.to_vec(),
    };
    serde_json::to_string_pretty(&all).expect("all keys are strings") + "\n"
}

/// Renders the whole result for a terminal: `details` with every check, and `footer`.
pub fn tables(result: &RunResult, style: TerminalStyle) -> String {
    CountedResult::from(result.clone()).tables(style)
}

/// Renders the damage, checks, replicas, faults and traffic of a run. Passed checks are listed on one line, unless
/// `verbose` requests their evidence and all violations. Empty for a run that never began.
pub fn details(result: &RunResult, every_check: bool, style: TerminalStyle) -> String {
    CountedResult::from(result.clone()).details(every_check, style)
}

/// The name of an execution mode, as in JSON.
pub fn mode_name(world: crate::under_test::ExecutionMode) -> &'static str {
    engine::result::mode_name(engine::under_test::execution_mode(world, true))
}
