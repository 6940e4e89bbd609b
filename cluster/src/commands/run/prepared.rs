//! Keeps the data of a [preparation](Plan::preparation) for the trials of a search or a minimization.
//!
//! The data is a function of the preparation's plan, so a run never depends on whether it found a copy or made one. If the
//! preparation fails, the run prepares its servers itself, and so reports the error with its logs.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::{fs, io};

use paxosctl_engine::plan::Plan;

use super::deterministic::export::copy_contents;
use crate::backend::external::data_dir;
use crate::private_fs;
use crate::state::NODES_DIR;

/// The directory in `store` with the data of a preparation, laid out as the nodes of a run; `None` if the preparation failed.
/// `epoch` is present for a simulation. Unless the data
/// is there already, `prepare` must run the preparation in the directory that it gets, as in that of a run.
pub(super) fn obtain(
    preparation: &Plan,
    epoch: Option<u64>,
    store: &Path,
    prepare: impl FnOnce(&Path) -> Option<()>,
) -> Option<PathBuf> {
    let mut hasher = DefaultHasher::new();
    (serde_json::to_string(preparation).ok()?, epoch).hash(&mut hasher);
    let stored = store.join(format!("{:016x}", hasher.finish()));
    if !stored.exists() {
        let scratch = tempfile::tempdir_in(store).ok()?;
        let (work, kept) = (scratch.path().join("work"), scratch.path().join("kept"));
        private_fs::make_dir(&work).ok()?;
        prepare(&work)?;
        for server in preparation.reusable_servers() {
            let [from, to] = [&work, &kept].map(|dir| data_dir(&dir.join(NODES_DIR), &server));
            copy(&from, &to).ok()?;
        }
        // A concurrent run may have been faster.
        let _ = fs::rename(kept.join(NODES_DIR), &stored);
    }
    stored.exists().then_some(stored)
}

/// Copies prepared data without the zeros of preallocated logs, and without the times of its files, which a simulation must not see.
///
/// # Errors
/// A file cannot be read or written.
pub(super) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    private_fs::make_dir(to)?;
    copy_contents(from, to, &|_| false).map(drop)
}
