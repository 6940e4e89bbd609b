//! `check --model` of sets, queues and counters, and of whatever may be read stale: by the checks that judge
//! runs.

use std::path::{Path, PathBuf};

use paxosctl_chaos::described::{self, check, import};
use paxosctl_chaos::report::Look;
use paxosctl_chaos::system::Claim;
use paxosctl_chaos::workload::{Model, Workload};

use super::{ReadError, Tells, open, refused, reports};
use crate::cli::CheckArgs;
use crate::commands::judge::{self, Judged};
use crate::commands::reporting::Reports;
use crate::exit::{Exit, Failure};
use crate::output::note;

/// For standard error, whatever that is.
const SCREEN: Look = Look {
    width: Some(100),
    colour: false,
};

#[derive(Debug)]
pub struct OperationsRequest {
    file: PathBuf,
    workload: Workload,
    claims: Claim,
    keys_in_values: Option<bool>,
    budget_bytes: usize,
    reports: Reports,
}

impl OperationsRequest {
    pub fn new(
        typed: CheckArgs,
        workload: Workload,
        file: &Path,
    ) -> Result<OperationsRequest, Failure> {
        typed.refuse_meanings().map_err(Failure::Usage)?;
        Ok(OperationsRequest {
            file: file.to_owned(),
            claims: typed.claimed(&workload),
            keys_in_values: typed.keys_in_values,
            budget_bytes: super::bytes(typed.budget_memory),
            // What set-full measured stands in the evidence of a check that holds, and what of a counter could not
            // be decided.
            reports: Reports::new(typed.reports, false)?.with_every_check(matches!(
                workload,
                Workload::Foreign(_) | Workload::Planned(Model::Counter)
            )),
            workload,
        })
    }
}

/// Reads the file and says what of it does not hold.
///
/// # Errors
/// The file is no history.
pub fn check(request: &OperationsRequest, tells: Tells) -> Result<Exit, Failure> {
    let name = request.file.display().to_string();
    let command = reports::command(std::env::args_os().skip(1));
    let read = import::import(
        open(&request.file)?,
        &request.workload,
        request.keys_in_values,
        request.budget_bytes,
        (&name, &command),
    );
    let evidence = match read.map_err(|error| refused(&request.file, error)) {
        Ok(evidence) => evidence,
        Err(ReadError::TooLarge) => {
            if tells == Tells::Lines {
                reports::line(&request.file, Exit::Inconclusive)?;
            }
            note(&super::too_large(request.budget_bytes));
            return Ok(Exit::Inconclusive);
        }
        Err(ReadError::Failure(failure)) => return Err(failure),
    };
    if evidence.asked.operations.is_empty() {
        super::refuse_blank(&request.file)?;
    }
    let plan = import::plan(&request.file, &request.workload, request.claims);
    let context = check::Context::new(&evidence, &plan);
    let result = check::judge_operations_counted(&context, &request.workload);
    let judged = Judged {
        timeline: Some(described::timeline(&context, &result)),
        result,
        sequence: None,
    };
    let outcome = judge::outcome(&judged.result)?;
    if tells == Tells::Table || !request.reports.has_tables() {
        request.reports.show(&judged)?;
        if request.reports.has_tables() {
            reports::line(&request.file, outcome)?;
        }
    } else {
        request.reports.keep(&judged)?;
        reports::line(&request.file, outcome)?;
        if outcome != Exit::Success {
            note(judged.result.tables(SCREEN).trim());
        }
    }
    request.reports.finish()?;
    Ok(outcome)
}
