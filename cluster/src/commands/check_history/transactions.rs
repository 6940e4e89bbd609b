//! `check --model` for transactions: finds the anomalies that rule out isolation levels.

use std::fs;
use std::time::Instant;

use paxosctl_engine::report::TransactionsReport;
use paxosctl_engine::saved::result::ReasonCode;
use paxosctl_judge::txn::{self, Expected, Model, Verdict};

use super::exported::RunChecks;
use super::input::{Input, Limits, ReadError};
use super::reports::CountedReport;
use super::{OutputStyle, reports};
use crate::cli::{CheckArgs, HistoryModel, Report};
use crate::exit::{Exit, Failure};
use crate::output::note;

#[derive(Debug)]
pub struct TransactionsRequest {
    file: Input,
    model: Model,
    expected: Expected,
    /// Display names of the expected levels and forbidden anomalies.
    names: Vec<String>,
    limits: Limits,
    run_checks: Option<RunChecks>,
    reports: Vec<Report>,
}

impl TransactionsRequest {
    pub fn new(
        args: CheckArgs,
        model: Model,
        file: &Input,
    ) -> Result<TransactionsRequest, Failure> {
        args.reject_model_options().map_err(Failure::Usage)?;
        let history_model = match model {
            Model::ListAppend => HistoryModel::ListAppend,
            Model::RwRegister => HistoryModel::RwRegister,
        };
        Ok(TransactionsRequest {
            file: file.clone(),
            model,
            expected: args.transactions.expected(),
            names: args.transactions.expected_names(),
            limits: Limits::from_args(&args),
            run_checks: RunChecks::for_file(&args, history_model, file),
            reports: args.reports,
        })
    }
}

/// Reads the file and reports its anomalies.
///
/// # Errors
/// The file is not a valid history.
pub fn check(request: &TransactionsRequest) -> Result<Exit, Failure> {
    let begun = Instant::now();
    let (limits, model) = (request.limits, request.model);
    let (file, expected) = (request.file.clone(), request.expected.clone());
    let checked = limits.run_with_deadline(begun, move || {
        let history = limits.read((&file, begun), |input| {
            txn::read(input, model, limits.bytes)
        })?;
        Ok((txn::judge(&history, &expected), history.comparisons()))
    });
    let (judgement, comparisons) = match checked {
        Ok(checked) => checked,
        Err(ReadError::OverBudget(reason)) => {
            reports::print_verdict_line(&request.file, Exit::Inconclusive)?;
            note(&reason);
            return Ok(Exit::Inconclusive);
        }
        Err(ReadError::Failure(failure)) => return Err(failure),
    };
    let comparisons = comparisons.max(judgement.anomalies.len() as u64);
    let outcome = match judgement.verdict {
        Verdict::Valid => Exit::Success,
        Verdict::Invalid => Exit::Violated,
        Verdict::Unknown => Exit::Inconclusive,
    };
    let report = TransactionsReport {
        verdict: judgement.verdict,
        judgement,
        expected: request.names.clone(),
        file: request.file.display().to_string(),
        command: reports::command(std::env::args_os().skip(1)),
        duration_us: u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX),
    };
    for directory in request
        .reports
        .iter()
        .filter_map(|report| report.path.as_ref()?.parent())
    {
        fs::create_dir_all(directory).map_err(|error| Failure::file("make", directory, error))?;
    }
    if let Some(run_checks) = &request.run_checks
        && let Some(run_exit) = run_checks.overrule(Some(outcome), begun, OutputStyle::Lines)?
    {
        return Ok(run_exit);
    }
    let mut damage = report.damage();
    if let Some(damage) = &mut damage {
        damage.attribute(&limits.nemesis(&request.file));
    }
    let reason = ReasonCode::of_transactions(&report.judgement, comparisons);
    let counted = CountedReport {
        reason_code: (outcome == Exit::Inconclusive).then(|| reason.code()),
        report,
        comparisons,
        damage,
    };
    let history = counted.report.with_damage(counted.damage.as_ref());
    reports::write_reports(
        &request.reports,
        (&counted, &history),
        (&request.file, outcome),
        OutputStyle::Lines,
    )
}
