//! Registers, keys and logs: whether there is one order of all operations.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use paxosctl_chaos::report::HistoryReport;
use paxosctl_judge::linear::{self, Budget, History, Judgement, Meaning, Verdict};

use super::{ReadError, Tells, open, refused, reports, too_large};
use crate::cli::{CheckArgs, HistoryModel, Report};
use crate::exit::{Exit, Failure};

#[derive(Debug)]
pub struct LinearRequest {
    file: PathBuf,
    meaning: Meaning,
    is_reentrant_fenced: bool,
    budget: Duration,
    budget_bytes: usize,
    reports: Vec<Report>,
}

impl LinearRequest {
    pub fn new(
        typed: CheckArgs,
        model: HistoryModel,
        file: &Path,
    ) -> Result<LinearRequest, Failure> {
        let meaning = typed.meaning(model).map_err(Failure::Usage)?;
        Ok(LinearRequest {
            file: file.to_owned(),
            meaning,
            is_reentrant_fenced: typed.is_reentrant_fenced(),
            budget: Duration::from_secs(typed.budget_seconds),
            budget_bytes: super::bytes(typed.budget_memory),
            reports: typed.reports,
        })
    }
}

/// Reads the file and says whether it is linearizable.
///
/// # Errors
/// The file is no history.
pub fn check(request: &LinearRequest, tells: Tells) -> Result<Exit, Failure> {
    let begun = Instant::now();
    let history = match read(request) {
        Ok(history) => history,
        Err(ReadError::TooLarge) => {
            let why = too_large(request.budget_bytes);
            let judgement = Judgement::undecided(request.meaning.model);
            return report(request, judgement, begun, Some(why), tells);
        }
        Err(ReadError::Failure(failure)) => return Err(failure),
    };
    if history.operations.is_empty() && history.left_out == 0 {
        super::refuse_blank(&request.file)?;
    }
    let give_up = || begun.elapsed() > request.budget;
    let judgement = linear::judge_alone(
        &history,
        &Budget {
            bytes: request.budget_bytes.saturating_sub(history.bytes()),
            give_up: &give_up,
        },
    );
    report(request, judgement, begun, None, tells)
}

/// Shows the judgement, and says how it counts.
fn report(
    request: &LinearRequest,
    judgement: Judgement,
    begun: Instant,
    too_large: Option<String>,
    tells: Tells,
) -> Result<Exit, Failure> {
    let outcome = match judgement.verdict {
        Verdict::Linearizable => Exit::Success,
        Verdict::NotLinearizable => Exit::Violated,
        Verdict::Unknown => Exit::Inconclusive,
    };
    let report = HistoryReport {
        judgement,
        file: request.file.display().to_string(),
        command: reports::command(std::env::args_os().skip(1)),
        duration_us: u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX),
        budget_seconds: request.budget.as_secs(),
        budget_mib: request.budget_bytes as u64 >> 20,
        too_large,
    };
    reports::tell(&request.reports, &report, (&request.file, outcome), tells)
}

fn read(request: &LinearRequest) -> Result<History, ReadError> {
    let input = open(&request.file).map_err(ReadError::Failure)?;
    let meaning = request.meaning.clone();
    let history = match request.is_reentrant_fenced {
        true => linear::import_fenced(input, meaning, request.budget_bytes),
        false => linear::import(input, meaning, request.budget_bytes),
    };
    history.map_err(|error| refused(&request.file, error))
}
