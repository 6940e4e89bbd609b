//! The fourth stage of a run: saves its result and its code coverage, and removes unneeded server data.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use paxosctl_engine::saved::result::CodeCoverage;

use super::Run;
use super::execute::Executed;
use super::prepare::RESERVE_FILE;
use crate::backend::external::remove_data;
use crate::commands::check_run::CheckedRun;
use crate::commands::run::deterministic::CoverageUse;
use crate::exit::Failure;
use crate::output::note;
use crate::private_fs;
use crate::process::trial::is_trial;
use crate::progress::RunProgress;
use crate::state::{Execution, RunDir, code};

pub(super) fn save(
    run: &Run,
    dir: &RunDir,
    executed: Executed,
    checked: &mut CheckedRun,
    display: &mut RunProgress,
) -> Result<(), Failure> {
    match run.coverage {
        CoverageUse::Report if is_trial() => code::save_calls(&checked.code, dir.path()),
        CoverageUse::Report => save_coverage(checked, dir)?,
        CoverageUse::None | CoverageUse::Search(_) => {}
    }
    // The data can take hundreds of megabytes per run, and nobody inspects it if the result is as expected.
    if executed.has_disposable_data
        && checked.result.passed()
        && let Err(error) = remove_data(run.plan, &dir.nodes())
    {
        display.message(&format!(
            "warning: the servers' data was not removed: {error}"
        ));
    }
    save_result(dir, checked)
}

fn save_coverage(checked: &mut CheckedRun, dir: &RunDir) -> Result<(), Failure> {
    let mut coverage = CodeCoverage::default();
    coverage.add_run(&std::mem::take(&mut checked.code), &checked.result);
    if let Some(simulation) = &mut checked.result.simulation {
        simulation.code_coverage = coverage.summary();
    }
    code::save(&coverage, dir.path())
}

/// Publishes the servers' files, records the run directory in the result, and saves the result.
///
/// # Errors
/// As [`write_unless_full`].
pub(in crate::commands) fn save_result(
    dir: &RunDir,
    checked: &mut CheckedRun,
) -> Result<(), Failure> {
    let _ = fs::remove_file(dir.path().join(RESERVE_FILE));
    checked.result.notes.extend(dir.publish());
    checked.result.run_dir = Some(dir.path().display().to_string());
    // The run may have been moved since it was checked.
    if checked.result.simulation.is_some() && checked.timeline.is_some() {
        checked.result.command = Execution::replay_command(dir);
    }
    if !is_trial() {
        checked.find_key_events(dir);
    }
    write_unless_full(&dir.result(), &checked.result.json())
}

/// # Errors
/// The file cannot be written. A full disk only causes a warning, and the verdict still counts.
pub(super) fn write_unless_full(path: &Path, text: &str) -> Result<(), Failure> {
    match private_fs::write(path, text) {
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::StorageFull | ErrorKind::QuotaExceeded
            ) =>
        {
            // A partial file would be mistaken for a complete one.
            let _ = fs::remove_file(path);
            note(&format!(
                "warning: {} is not saved: {error}; `paxosctl check` checks the run again",
                path.display()
            ));
            Ok(())
        }
        written => written.map_err(|error| Failure::file("write", path, error)),
    }
}
