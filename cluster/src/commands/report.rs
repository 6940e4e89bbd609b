//! `report`: renders a saved run's result without checking it again.

use std::fs;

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
        Some(ReportCommand::Merge { .. }) if !std::path::Path::new("merge").exists() => {
            let usage =
                "`report merge` needs the directories of the shards: `paxosctl report merge DIR…`";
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

fn saved_result(dir: &RunDir) -> Result<RunResult, Failure> {
    let path = dir.result();
    let text = fs::read_to_string(&path).map_err(|error| Failure::file("read", &path, error))?;
    let result = RunResult::from_json(&text).map_err(|error| {
        Failure::Usage(format!(
            "{} is not a result that a run saved: {error}",
            path.display()
        ))
    })?;
    if result.schema_version != SCHEMA_VERSION {
        return Err(Failure::Usage(format!(
            "{} has schema version {}, and this program reads version {SCHEMA_VERSION}; `paxosctl check` checks the run again",
            path.display(),
            result.schema_version
        )));
    }
    Ok(result)
}
