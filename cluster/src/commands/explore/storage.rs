//! The directories of an exploration's runs.
//!
//! A run works in a temporary directory, which is removed unless the report refers to it. After the first run, that
//! directory is on tmpfs if the runs fit: concurrent clusters would otherwise wait for each other's syncs. Breakable disks
//! lose unsynced data all the same.

use std::fs;
use std::path::{Path, PathBuf};

use paxosctl_engine::plan::{Plan, Project};
use paxosctl_engine::report::ParentPage;
use paxosctl_search::explore::PASSING_DIR;

use super::super::check_run::CheckedRun;
use super::super::run::stages::report::write_page;
use super::super::run::stages::{prepare, save};
use super::report;
use crate::backend::external::remove_data;
use crate::crash::ScratchDir;
use crate::exit::Failure;
use crate::output::note;
use crate::private_fs;
use crate::state::RunDir;
use crate::state::output_dir::OutputDir;
use crate::state::tree::size;

/// The subdirectory of the saved runs.
pub(super) const RUNS: &str = "runs";
const SUPERSEDED: &str = "superseded";
/// Once the saved runs would exceed this size, further runs are saved without their servers' data.
const MAX_SAVED_BYTES: u64 = 256 << 20;
/// A run of the search is longer than the first run, and may have more servers.
const GROWTH: u64 = 2;
/// tmpfs is used if this many runs fit comfortably. Further runs start only while it has room.
const MIN_JOBS_IN_MEMORY: usize = 3;
const MIN_RUN_BYTES: u64 = 8 << 20;

#[derive(Debug)]
pub(super) struct Storage {
    dir: PathBuf,
    /// The temporary directory of the first run, and of all others that do not fit in memory.
    on_disk: ScratchDir,
    scratch: Option<ScratchDir>,
    /// The prepared data that the runs share.
    prepared: ScratchDir,
    /// The peak size of the first run.
    run_bytes: u64,
    saved_bytes: u64,
    is_measured: bool,
    /// The project to which the plans of saved runs refer.
    project: Option<Project>,
    /// The runs that are saved only while the report suspects them.
    pub suspects: Vec<String>,
}

impl Storage {
    /// # Errors
    /// The temporary directory cannot be created.
    pub fn new(dir: &Path, base: &Plan) -> Result<Storage, Failure> {
        let create = || {
            ScratchDir::for_servers(base, dir)
                .map_err(|error| Failure::file("create a directory in", dir, error))
        };
        Ok(Storage {
            on_disk: create()?,
            prepared: create()?,
            dir: dir.to_owned(),
            scratch: None,
            run_bytes: MIN_RUN_BYTES,
            saved_bytes: 0,
            is_measured: false,
            project: Project::of(base),
            suspects: Vec::new(),
        })
    }

    pub fn prepared_store(&self) -> &Path {
        self.prepared.dir()
    }

    pub fn work_dir(&self, run: &str) -> PathBuf {
        self.scratch
            .as_ref()
            .unwrap_or(&self.on_disk)
            .dir()
            .join(run)
    }

    /// The parent directory for the runs of a minimization, whose syncs must be as fast as those of the search.
    pub fn minimization_dir(&self, jobs: usize) -> PathBuf {
        let scratch = self.scratch.as_ref().filter(|_| self.has_room(jobs));
        scratch.map_or_else(std::env::temp_dir, |scratch| scratch.dir().to_owned())
    }

    /// Whether the working directory has room for this many further runs, and for the others to grow.
    pub fn has_room(&self, runs: usize) -> bool {
        let dir = self.scratch.as_ref().unwrap_or(&self.on_disk).dir();
        let free = nix::sys::statvfs::statvfs(dir)
            .map_or(u64::MAX, |it| it.blocks_available() * it.fragment_size());
        free >= self.run_bytes * GROWTH * (runs as u64 + 1)
    }

    /// Measures the first run.
    pub fn sample(&mut self) {
        if !self.is_measured {
            self.run_bytes = self.run_bytes.max(size(self.on_disk.dir()));
        }
    }

    /// Chooses the place for all runs after the first. `jobs` is the expected number of concurrent runs.
    pub fn move_to_memory(&mut self, jobs: usize) {
        if !std::mem::replace(&mut self.is_measured, true) {
            let bytes = self.run_bytes * GROWTH * jobs.min(MIN_JOBS_IN_MEMORY) as u64;
            // Without a scratch directory, runs stay where the first one was.
            self.scratch = ScratchDir::new(bytes, self.on_disk.dir()).ok();
        }
    }

    pub fn remove_cleared(&mut self, is_cleared: impl Fn(&str) -> bool) {
        for run in self.suspects.extract_if(.., |run| is_cleared(run)) {
            let dir = self.dir.join(RUNS).join(run);
            self.saved_bytes = self.saved_bytes.saturating_sub(size(&dir));
            remove(&dir);
            // This fails while other runs are saved.
            let _ = fs::remove_dir(self.dir.join(RUNS));
        }
    }

    /// Moves a run from its temporary directory to `to`, within the exploration's directory.
    ///
    /// # Errors
    /// It cannot be written there.
    pub fn keep(
        &mut self,
        from: &Path,
        to: &Path,
        plan: &Plan,
        mut checked: CheckedRun,
    ) -> Result<(), Failure> {
        if self.saved_bytes + size(from) > MAX_SAVED_BYTES && plan.system.description().is_some() {
            // At worst the run is saved with its data after all.
            let _ = remove_data(plan, &from.join("nodes"));
        }
        self.saved_bytes += size(from);
        let to = self.dir.join(to);
        let imported = RunDir::import(from, &to, plan);
        remove(from);
        let dir = imported?;
        if let Some(project) = &self.project {
            prepare::save_portable_plan(&dir, project, plan)?;
        }
        // The result and its page name their directory.
        save::save_result(&dir, &mut checked)?;
        let mut title = format!("search of {}", plan.system.name());
        if let Some((check, _)) = checked.result.damages().first() {
            title += &format!(", finding `{}`", check.property);
        }
        let path = self.dir.join(report::PAGE);
        write_page(&dir, &checked, Some(ParentPage { title, path }))
    }
}

/// Deletes a run.
pub(super) fn remove(dir: &Path) {
    if let Err(failure) = OutputDir::remove_run(dir) {
        note(&format!("warning: {failure}"));
    }
}

/// Sets aside an earlier attempt of a part, which CI systems and schedulers retry with the same command.
///
/// # Errors
/// The files cannot be moved.
pub(super) fn supersede(dir: &Path) -> Result<(), Failure> {
    let aside = (1..).map(|number| dir.join(format!("{SUPERSEDED}-{number}")));
    let aside = aside.into_iter().find(|path| !path.exists());
    let aside = aside.expect("there is always a next number");
    private_fs::make_dir(&aside).map_err(|error| Failure::file("create", &aside, error))?;
    for (from, to) in [
        (report::FILE, "superseded.json"),
        (RUNS, RUNS),
        (PASSING_DIR, PASSING_DIR),
    ] {
        let from = dir.join(from);
        if from.exists() {
            let moved = fs::rename(&from, aside.join(to));
            moved.map_err(|error| Failure::file("move", &from, error))?;
        }
    }
    note(&format!(
        "the earlier result of this part no longer counts; it is now in {}",
        aside.display()
    ));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_cleared_suspects_are_removed() {
        let dir = tempfile::tempdir().expect("a directory");
        let runs = ["cleared", "open", "finding"].map(|it| dir.path().join(RUNS).join(it));
        runs.iter()
            .for_each(|it| fs::create_dir_all(it).expect("created"));
        let plan = crate::plans::load("quickstart".as_ref()).expect("a plan");
        let mut storage = Storage::new(dir.path(), &plan).expect("created");
        storage.suspects = vec!["cleared".to_owned(), "open".to_owned()];
        storage.remove_cleared(|run| run != "open");
        assert_eq!(runs.map(|it| it.exists()), [false, true, true]);
    }
}
