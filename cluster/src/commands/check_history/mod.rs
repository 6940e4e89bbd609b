//! `check --model`: checks imported histories.

mod exported;
mod input;
mod linear;
mod operations;
mod reports;
mod transactions;

use std::fs;
use std::path::{Path, PathBuf};

use paxosctl_engine::plan::shell_path;
use paxosctl_judge::txn;

use crate::cli::{CheckArgs, HistoryModel, Output, Report, ReportKind};
use crate::exit::{Exit, Failure};
use crate::state::output_dir::is_free_for_page;
use input::Input;
use linear::LinearRequest;
use operations::OperationsRequest;
use transactions::TransactionsRequest;

/// The checker for one file, with its request.
#[derive(Debug)]
enum HistoryChecker {
    Linear(LinearRequest),
    Operations(OperationsRequest),
    Transactions(TransactionsRequest),
}

/// Format of stdout when no report is requested there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OutputStyle {
    /// The table for a single file, followed by its verdict line.
    Table,
    /// `FILE <tab> true` for each file, as elle-cli prints it. Violations go to stderr.
    Lines,
}

/// Selects the checker for a model.
fn checker_for(
    args: CheckArgs,
    model: HistoryModel,
    file: &Input,
) -> Result<HistoryChecker, Failure> {
    args.validate_claim(model).map_err(Failure::Usage)?;
    let txn_model = match model {
        HistoryModel::ListAppend => txn::Model::ListAppend,
        HistoryModel::RwRegister => txn::Model::RwRegister,
        _ => {
            return Ok(match args.workload(model).map_err(Failure::Usage)? {
                Some(model) => {
                    HistoryChecker::Operations(OperationsRequest::new(args, model, file)?)
                }
                None => HistoryChecker::Linear(LinearRequest::new(args, model, file)?),
            });
        }
    };
    TransactionsRequest::new(args, txn_model, file).map(HistoryChecker::Transactions)
}

/// Validates all arguments, then checks each file. The worst verdict decides.
///
/// # Errors
/// A file is not a valid history.
pub fn check_histories(mut args: CheckArgs, model: HistoryModel) -> Result<Exit, Failure> {
    let files = std::mem::take(&mut args.paths);
    if args.verbose || args.transactions.output == Some(Output::Json) {
        args.reports.push(Report {
            kind: ReportKind::Json,
            path: None,
        });
    }
    let is_single = files.len() == 1;
    if !is_single && args.reports.iter().any(|report| report.path.is_some()) {
        return Err(Failure::Usage(
            "one report file cannot hold several histories: --directory DIR writes a page for each"
                .into(),
        ));
    }
    let checker = |file: &PathBuf| {
        reject_directory(file)?;
        let mut args = args.clone();
        args.reports.extend(html_report_for(&args, file)?);
        paxosctl_engine::input_files::record(file);
        super::reporting::check_outputs(&args.reports)?;
        checker_for(args, model, &Input::new(file))
    };
    let is_table = |report: &Report| report.kind == ReportKind::Table && report.path.is_none();
    let has_table = model.has_table() || args.reports.iter().any(is_table);
    let checkers: Vec<HistoryChecker> = files.iter().map(checker).collect::<Result<_, _>>()?;
    let style = match is_single && has_table {
        true => OutputStyle::Table,
        false => OutputStyle::Lines,
    };
    let mut worst = Exit::Success;
    for checker in &checkers {
        worst = worst.max(match checker {
            HistoryChecker::Linear(request) => linear::check(request, style)?,
            HistoryChecker::Operations(request) => operations::check(request, style)?,
            HistoryChecker::Transactions(request) => transactions::check(request)?,
        });
    }
    Ok(worst)
}

/// The HTML report for a file, if `--directory` was given.
fn html_report_for(args: &CheckArgs, file: &Path) -> Result<Option<Report>, Failure> {
    let Some((directory, name)) = args.transactions.directory.as_ref().zip(file.file_name()) else {
        return Ok(None);
    };
    let mut name = name.to_owned();
    name.push(".html");
    let path = directory.join(name);
    if !is_free_for_page(&path) {
        return Err(Failure::Usage(format!(
            "{} is not a report of paxosctl; move it, or choose another directory",
            path.display()
        )));
    }
    Ok(Some(Report {
        kind: ReportKind::Html,
        path: Some(path),
    }))
}

fn reject_directory(file: &Path) -> Result<(), Failure> {
    if file.is_dir() {
        return Err(Failure::Usage(format!(
            "{} is a directory, but --model checks a file. To check a saved run, omit --model; to check a run's history as a log, export it first: paxosctl export {} \
             --format edn -o history.edn",
            file.display(),
            shell_path(file)
        )));
    }
    Ok(())
}

/// Rejects an empty file. Unlike `[]`, it is not a history without operations.
fn reject_blank(file: &Path) -> Result<(), Failure> {
    let is_blank = |text: Vec<u8>| text.iter().all(u8::is_ascii_whitespace);
    match fs::read(file).is_ok_and(is_blank) {
        true => Err(Failure::Usage(format!(
            "{} is empty: it contains no operation",
            file.display()
        ))),
        false => Ok(()),
    }
}
