//! Scratch directory for a benchmark's clusters, on the same disk that `up` uses.

use std::fs;
use std::path::{Path, PathBuf};

use crate::clock::utc_stamp;
use crate::exit::Failure;
use crate::output::note;
use crate::process::Identity;
use crate::state::home;

/// A directory that is removed recursively on drop. Leftovers of a killed benchmark are removed when the next one
/// starts.
#[derive(Debug)]
pub struct WorkDir {
    dir: PathBuf,
    allocated: u32,
}

impl WorkDir {
    /// # Errors
    /// The directory cannot be created.
    pub fn new() -> Result<WorkDir, Failure> {
        let parent = home().join("bench");
        // Use an absolute path, so that a process listing shows whose nodes these are, wherever paxosctl was run.
        let parent = std::path::absolute(&parent).unwrap_or(parent);
        clear_abandoned(&parent);
        let owner = Identity::from_pid(std::process::id())
            .ok_or_else(|| Failure::Cluster("/proc does not show this process".into()))?;
        let dir = parent.join(name(&utc_stamp(), owner));
        fs::create_dir_all(&dir).map_err(|error| Failure::file("make", &dir, error))?;
        Ok(WorkDir { dir, allocated: 0 })
    }

    /// Removes a subdirectory, so that a long benchmark does not fill the disk.
    ///
    /// # Errors
    /// The subdirectory cannot be removed.
    pub fn clear(&self, dir: &Path) -> Result<(), Failure> {
        fs::remove_dir_all(dir).map_err(|error| Failure::file("remove", dir, error))
    }

    /// Returns an unused path in the directory.
    pub fn next_path(&mut self) -> PathBuf {
        self.allocated += 1;
        self.dir.join(self.allocated.to_string())
    }
}

/// Directory name that encodes the owning process.
fn name(stamp: &str, owner: Identity) -> String {
    format!("{stamp}-{}-{}", owner.pid, owner.start_ticks)
}

fn owner(name: &str) -> Option<Identity> {
    let mut parts = name.rsplit('-');
    let start_ticks = parts.next()?.parse().ok()?;
    let pid = parts.next()?.parse().ok()?;
    Some(Identity { pid, start_ticks })
}

/// Removes the directories of processes that no longer exist.
fn clear_abandoned(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let owner = entry.file_name().to_str().and_then(owner);
        if owner.is_some_and(|owner| !owner.is_alive()) {
            // Ignore errors: they either surface in the next step or are harmless.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

impl Drop for WorkDir {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.dir) {
            note(&format!(
                "warning: cannot remove {}: {error}",
                self.dir.display()
            ));
        }
        // Remove the parent directories too, if they are empty.
        for parent in self.dir.ancestors().skip(1).take(2) {
            let _ = fs::remove_dir(parent);
        }
    }
}
