//! `report`: renders a saved run's result without checking it again.

use std::fs;
use std::path::{Path, PathBuf};

use paxosctl_engine::saved::result::{RunResult, SCHEMA_VERSION};

use super::reporting::Reports;
use super::run::shard::merge;
use super::{check_run, explore};
use crate::cli::{Report, ReportArgs, ReportCommand, ReportKind};
use crate::exit::{Exit, Failure};
use crate::state::RunDir;

/// For a single run, succeeds once the reports are written, whatever the verdict: the run already gave that.
pub fn report(args: ReportArgs) -> Result<Exit, Failure> {
    let dir = match args.command {
        Some(ReportCommand::Merge {
            dirs,
            json,
            reports: mut requested,
            against,
        }) if !dirs.is_empty() => {
            requested.extend(json.then_some(Report {
                kind: ReportKind::Json,
                path: None,
            }));
            return match explore::report::merge(&dirs, &requested, against.is_some())? {
                Some(exit) => Ok(exit),
                None => merge(&dirs, &requested, against),
            };
        }
        // A run directory may be named `merge`.
        Some(ReportCommand::Merge { .. }) if !Path::new("merge").exists() => {
            let usage =
                "`report merge` needs the directories of the parts: `paxosctl report merge DIR…`";
            return Err(Failure::Usage(usage.into()));
        }
        _ => args.run_dir.unwrap_or_else(|| "merge".into()),
    };
    if let Some(exploration) = explore::report::read(&dir)? {
        return explore::report::show(&exploration, &args.reports, args.verbose)
            .map(|()| Exit::Success);
    }
    let dir = RunDir::open_with_result(&dir)?;
    paxosctl_engine::input_files::record(&dir.result());
    let reports = Reports::new(args.reports, false)?.with_verbose(args.verbose);
    let mut result = saved_result(&dir)?;
    // The directory may have been moved since.
    result.run_dir = Some(dir.path().display().to_string());
    let mut checked = if reports.wants_html() && dir.history().is_file() {
        check_run::with_history(&dir, result)?
    } else {
        result.into()
    };
    if checked.result.key_events.is_empty() {
        checked.find_key_events(&dir);
    }
    reports.show(&checked)?;
    reports.finish()?;
    Ok(Exit::Success)
}

/// The file that `read` finds in `dir`, or else those up to `levels` below it: CI systems collect all artifacts in one directory.
pub(super) fn read_below<T, E>(
    dir: &Path,
    levels: u32,
    read: &dyn Fn(&Path) -> Result<Option<T>, E>,
) -> Result<Vec<T>, E> {
    if let Some(own) = read(dir)? {
        return Ok(vec![own]);
    }
    if levels == 0 {
        return Ok(Vec::new());
    }
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut below: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    below.sort();
    let mut found = Vec::new();
    for dir in &below {
        found.extend(read_below(dir, levels - 1, read)?);
    }
    Ok(found)
}

fn saved_result(dir: &RunDir) -> Result<RunResult, Failure> {
    let path = dir.result();
    let result = check_run::read_saved(&path, "a result that a run saved", RunResult::from_json)?;
    if result.schema_version != SCHEMA_VERSION {
        return Err(Failure::Usage(format!(
            "{} has schema version {}, and this program reads version {SCHEMA_VERSION}; `paxosctl check` checks the run again",
            path.display(),
            result.schema_version
        )));
    }
    Ok(result)
}
