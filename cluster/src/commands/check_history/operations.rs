//! `check --model` for sets, queues, counters and models that allow stale reads, using the same checkers as runs.

use std::time::Instant;

use paxosctl_engine::external::import::{self, CheckedHistory, Request};
use paxosctl_engine::report::TerminalStyle;
use paxosctl_engine::workload::{Model, Workload};

use super::input::{Input, Limits, ReadError};
use super::{OutputStyle, reports};
use crate::cli::CheckArgs;
use crate::commands::check_run::{self, CheckedRun};
use crate::commands::reporting::Reports;
use crate::exit::{Exit, Failure};
use crate::output::note;

/// Fixed table style for stderr, whether or not it is a terminal.
const STDERR_STYLE: TerminalStyle = TerminalStyle {
    width: Some(100),
    colour: false,
};

#[derive(Debug)]
pub struct OperationsRequest {
    file: Input,
    request: Request,
    limits: Limits,
    reports: Reports,
}

impl OperationsRequest {
    pub fn new(
        args: CheckArgs,
        workload: Workload,
        file: &Input,
    ) -> Result<OperationsRequest, Failure> {
        args.reject_model_options().map_err(Failure::Usage)?;
        let (limits, claim) = (Limits::from_args(&args), args.claim_for(&workload));
        // Show passing checks too: their summaries hold the statistics of set-full, and the undecided reads of a
        // counter.
        let reports = Reports::new(args.reports, false)?.with_verbose(matches!(
            workload,
            Workload::Foreign(_) | Workload::Planned(Model::Counter)
        ));
        let mut request = Request::new(workload, claim);
        request.file = file.display().to_string();
        request.command = reports::command(std::env::args_os().skip(1));
        request.keys_in_values = args.keys_in_values;
        request.memory_limit = limits.bytes;
        request.wants_timeline = reports.wants_html();
        Ok(OperationsRequest {
            file: file.clone(),
            request,
            limits,
            reports,
        })
    }

    /// Reads and checks the file within the time budget since `begun`.
    pub fn run_checks(&self, begun: Instant) -> Result<CheckedHistory, ReadError> {
        let mut request = self.request.clone();
        request.deadline = Some(self.limits.deadline(begun));
        let (limits, file) = (self.limits, self.file.clone());
        limits.run_with_deadline(begun, move || {
            limits.read((&file, begun), |input| import::check(input, &request))
        })
    }

    /// Writes the requested reports.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn report(&self, mut checked: CheckedHistory, style: OutputStyle) -> Result<Exit, Failure> {
        if checked.result.violated().next().is_some() {
            checked.result.attribute(&self.limits.nemesis(&self.file));
        }
        let run = CheckedRun {
            code: Vec::new(),
            timeline: checked.timeline,
            result: checked.result,
            sequence: None,
        };
        let outcome = check_run::exit_status(&run.result)?;
        if style == OutputStyle::Table || !self.reports.has_tables() {
            self.reports.show(&run)?;
            if self.reports.has_tables() {
                reports::print_verdict_line(&self.file, outcome)?;
            }
        } else {
            self.reports.collect(&run)?;
            reports::print_verdict_line(&self.file, outcome)?;
            if outcome != Exit::Success {
                note(run.result.tables(STDERR_STYLE).trim());
            }
        }
        self.reports.finish()?;
        Ok(outcome)
    }
}

/// Reads the file and reports its violations.
///
/// # Errors
/// The file is not a valid history.
pub fn check(request: &OperationsRequest, style: OutputStyle) -> Result<Exit, Failure> {
    let checked = match request.run_checks(Instant::now()) {
        Ok(checked) => checked,
        Err(ReadError::OverBudget(reason)) => {
            if request.reports.has_tables() {
                reports::print_verdict_line(&request.file, Exit::Inconclusive)?;
            }
            note(&reason);
            return Ok(Exit::Inconclusive);
        }
        Err(ReadError::Failure(failure)) => return Err(failure),
    };
    if checked.operations == 0 {
        super::reject_blank(&request.file)?;
    }
    request.report(checked, style)
}
