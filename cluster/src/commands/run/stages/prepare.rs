//! The first stage of a run: creates its directory, and saves its plan there.

use std::fs;

use nix::fcntl::posix_fallocate;
use paxosctl_engine::plan::{Plan, Project};

use super::Run;
use super::execute::Executor;
use crate::commands::timeline;
use crate::exit::Failure;
use crate::private_fs;
use crate::process::trial::is_trial;
use crate::state::{RunDir, RunLocation};

/// Preallocated file that reserves disk space for the result during a run.
pub(super) const RESERVE_FILE: &str = "reserve";
const RESERVED_BYTES: i64 = 512 << 10;

pub(super) fn prepare(run: &Run) -> Result<(RunDir, Executor), Failure> {
    // The executor comes first: it finds the secrets of a replay, which decide whether the directory is guarded.
    let executor = Executor::new(run)?;
    let dir = create_run_dir(run.location, run.plan, run.seed)?;
    if let Some(project) = run.original.and_then(|original| original.project.as_ref()) {
        save_project(&dir, project)?;
    }
    Ok((dir, executor))
}

/// Creates the run directory and saves the plan and its schedule.
///
/// # Errors
/// The files cannot be written.
pub(in crate::commands) fn create_run_dir(
    location: &RunLocation,
    plan: &Plan,
    seed: u64,
) -> Result<RunDir, Failure> {
    let dir = RunDir::create(location, &plan.name, seed)?;
    // A trial's directory is temporary. The trial is guarded if it is imported.
    let dir = if is_trial() { dir } else { dir.guarded(plan)? };
    begin(&dir, plan, seed).map(|()| dir)
}

/// Saves the plan and its schedule.
///
/// # Errors
/// The files cannot be written.
pub(in crate::commands) fn begin(dir: &RunDir, plan: &Plan, seed: u64) -> Result<(), Failure> {
    // It comes first, because the other files are recognized by it.
    save_resolved_plan(dir, plan)?;
    dir.save(&dir.plan(), &plan.source)?;
    dir.save(&dir.schedule(), &timeline::render(plan, seed))?;
    if let Some(project) = Project::of(plan) {
        save_project(dir, &project)?;
    }
    reserve_space(dir);
    Ok(())
}

/// # Errors
/// The file cannot be written.
pub(in crate::commands) fn save_project(dir: &RunDir, project: &Project) -> Result<(), Failure> {
    // JSON cannot hold a path that is not UTF-8. Derived plans then look for the project themselves.
    serde_json::to_string_pretty(project).map_or(Ok(()), |text| {
        dir.save(&dir.path().join(Project::FILE), &text)
    })
}

/// # Errors
/// The file cannot be written.
pub(in crate::commands) fn save_resolved_plan(dir: &RunDir, plan: &Plan) -> Result<(), Failure> {
    dir.save(&dir.resolved_plan(), &plan.to_json())
}

/// Replaces the plan of a run by one that refers to its project.
///
/// # Errors
/// The files cannot be written.
pub(in crate::commands) fn save_portable_plan(
    dir: &RunDir,
    project: &Project,
    plan: &Plan,
) -> Result<(), Failure> {
    save_project(dir, project)?;
    dir.save(&dir.plan(), &project.portable(plan))
}

/// Reserves space for the result in case the disk fills up.
fn reserve_space(dir: &RunDir) {
    let path = dir.path().join(RESERVE_FILE);
    let file = private_fs::options().write(true).open(&path);
    // Best effort: without the reserve, the result may not fit.
    if let Ok(file) = file
        && posix_fallocate(&file, 0, RESERVED_BYTES).is_err()
    {
        let _ = fs::remove_file(&path);
    }
}
