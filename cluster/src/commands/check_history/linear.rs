//! `check --model` for registers, key-value stores, logs and locks: the linearizability check.

use std::time::Instant;

use paxosctl_engine::report::HistoryReport;
use paxosctl_engine::saved::result::ReasonCode;
use paxosctl_judge::linearizability::{self, Budget, Judgement, ModelOptions, Verdict};

use super::exported::RunChecks;
use super::input::{Input, Limits, ReadError};
use super::reports::CountedReport;
use super::{OutputStyle, reports};
use crate::cli::{CheckArgs, HistoryModel, Report};
use crate::exit::{Exit, Failure};

#[derive(Debug)]
pub struct LinearRequest {
    file: Input,
    options: ModelOptions,
    is_reentrant_fenced: bool,
    limits: Limits,
    run_checks: Option<RunChecks>,
    reports: Vec<Report>,
}

impl LinearRequest {
    pub fn new(
        args: CheckArgs,
        model: HistoryModel,
        file: &Input,
    ) -> Result<LinearRequest, Failure> {
        let options = args.model_options(model).map_err(Failure::Usage)?;
        Ok(LinearRequest {
            file: file.clone(),
            options,
            is_reentrant_fenced: model == HistoryModel::ReentrantFencedMutex,
            limits: Limits::from_args(&args),
            run_checks: RunChecks::for_file(&args, model, file),
            reports: args.reports,
        })
    }
}

/// Reads the file and reports whether it is linearizable.
///
/// # Errors
/// The file is not a valid history.
pub fn check(request: &LinearRequest, style: OutputStyle) -> Result<Exit, Failure> {
    let begun = Instant::now();
    let checked = search(request, begun);
    if let Some(run_checks) = &request.run_checks {
        let outcome = checked
            .as_ref()
            .ok()
            .map(|checked| outcome(&checked.report));
        if let Some(run_exit) = run_checks.overrule(outcome, begun, style)? {
            return Ok(run_exit);
        }
    }
    let checked = checked?;
    let outcome = outcome(&checked.report);
    let history = checked.report.with_damage(checked.damage.as_ref());
    reports::write_reports(
        &request.reports,
        (&checked, &history),
        (&request.file, outcome),
        style,
    )
}

fn search(
    request: &LinearRequest,
    begun: Instant,
) -> Result<CountedReport<HistoryReport>, Failure> {
    let limits = request.limits;
    let history = limits.read((&request.file, begun), |input| {
        let options = request.options.clone();
        match request.is_reentrant_fenced {
            true => linearizability::import_fenced(input, options, limits.bytes),
            false => linearizability::import(input, options, limits.bytes),
        }
    });
    let (judgement, comparisons, too_large) = match history {
        Ok(history) => {
            if history.operations.is_empty() && history.left_out == 0 {
                super::reject_blank(&request.file)?;
            }
            let budget = Budget {
                bytes: limits.bytes.saturating_sub(history.bytes()),
                give_up: &|| begun.elapsed() > limits.time,
            };
            let judgement = linearizability::check_standalone(&history, &budget);
            let comparisons = history.comparisons().max(judgement.violated_keys as u64);
            (judgement, comparisons, None)
        }
        Err(ReadError::OverBudget(reason)) => {
            (Judgement::undecided(request.options.model), 0, Some(reason))
        }
        Err(ReadError::Failure(failure)) => return Err(failure),
    };
    let report = HistoryReport {
        judgement,
        file: request.file.display().to_string(),
        command: reports::command(std::env::args_os().skip(1)),
        duration_us: u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX),
        budget_seconds: limits.time.as_secs(),
        budget_mib: limits.bytes as u64 >> 20,
        too_large,
    };
    let mut damage = report.damage();
    if let Some(damage) = &mut damage {
        damage.attribute(&limits.nemesis(&request.file));
    }
    let reason = if report.judgement.says_nothing {
        ReasonCode::NothingCompared
    } else {
        ReasonCode::SearchLimit
    };
    Ok(CountedReport {
        reason_code: (report.judgement.verdict == Verdict::Unknown).then(|| reason.code()),
        report,
        damage,
        comparisons,
    })
}

fn outcome(report: &HistoryReport) -> Exit {
    match report.judgement.verdict {
        Verdict::Linearizable => Exit::Success,
        Verdict::NotLinearizable => Exit::Violated,
        Verdict::Unknown => Exit::Inconclusive,
    }
}
