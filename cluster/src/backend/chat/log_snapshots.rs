//! WAL rollback and power loss for servers without a simulated disk, using snapshots of the WAL and a record of
//! unsynced writes.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use paxosctl_engine::fault::UnsyncedPolicy;
use paxosctl_engine::under_test::{BackendError, LostData, NodeChange, why_no_roll_back};
use paxosctl_faults::ServerId;
use paxosctl_node::io::{UNSYNCED_FILE, UnsyncedWrites};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::ChatBackend;
use super::host_faults::segments;
use crate::private_fs;
use crate::process::{NodeSpec, RuntimeError};

/// The snapshot's directory, next to the server's WAL.
const SNAPSHOT_DIR: &str = "log.copy";
/// A file modified this shortly before it was copied may have changed since.
const MTIME_MARGIN: Duration = Duration::from_secs(1);

impl ChatBackend {
    /// Enables or disables the record of unsynced writes for a server that is about to start. Removes what an earlier
    /// cluster in the same directory left.
    pub(super) fn prepare_disk(&self, spec: &NodeSpec) -> Result<(), RuntimeError> {
        if spec.name.parse::<ServerId>().is_err() {
            return Ok(());
        }
        let unsynced_file = spec.dir.join(UNSYNCED_FILE);
        let prepare = || {
            if !self.spec.keeps_copies {
                discard_snapshot(&spec.dir)?;
            }
            match self.spec.notes_unsynced {
                true => private_fs::options()
                    .append(true)
                    .open(&unsynced_file)
                    .map(drop),
                false => unless_missing(fs::remove_file(&unsynced_file)).map(drop),
            }
        };
        prepare().map_err(|source| RuntimeError::File {
            doing: "prepare",
            path: spec.dir.clone(),
            source,
        })
    }

    /// Snapshots these servers' WALs, if faults may roll them back. Each server is paused briefly while its latest
    /// writes are copied.
    ///
    /// # Errors
    /// A WAL cannot be copied.
    pub(super) fn copy_logs(&mut self, names: &[String]) -> Result<(), BackendError> {
        if !self.spec.keeps_copies {
            return Ok(());
        }
        for name in names {
            let dir = self.spec.dir.join(name);
            let failed = |error: io::Error| {
                let dir = dir.display();
                BackendError(format!("cannot copy the log in {dir}: {error}"))
            };
            update_snapshot(&dir).map_err(failed)?;
            let only = [name.clone()];
            let paused = self.set_paused(&only, true)?;
            let updated = update_snapshot(&dir);
            // A server that a fault has paused stays paused.
            if let [NodeChange::Paused { .. }] = paused[..] {
                self.set_paused(&only, false)?;
            }
            updated.map_err(failed)?;
        }
        Ok(())
    }
}

/// Deletes the snapshot of the WAL in a server's directory, if there is one.
pub(super) fn discard_snapshot(dir: &Path) -> io::Result<()> {
    unless_missing(fs::remove_dir_all(dir.join(SNAPSHOT_DIR))).map(drop)
}

/// Discards unsynced writes from a server's WAL, as a power loss would. `None` if they were not recorded.
pub(super) fn lose_unsynced(
    dir: &Path,
    keep: UnsyncedPolicy,
    seed: u64,
) -> io::Result<Option<LostData>> {
    let Some(unsynced) = UnsyncedWrites::read(dir)? else {
        return Ok(None);
    };
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut left = match keep {
        UnsyncedPolicy::Prefix => rng.random_range(0..=unsynced.pages()),
        UnsyncedPolicy::None | UnsyncedPolicy::Any => 0,
    };
    let (bytes, files) = unsynced.lose(dir, || match keep {
        UnsyncedPolicy::Any => rng.random(),
        UnsyncedPolicy::None | UnsyncedPolicy::Prefix => {
            let is_kept = left > 0;
            left = left.saturating_sub(1);
            is_kept
        }
    })?;
    Ok(Some(LostData {
        bytes,
        files,
        ..LostData::default()
    }))
}

/// Replaces the server's WAL with the snapshot, or returns the reason that it cannot.
pub(super) fn roll_back(dir: &Path) -> io::Result<Option<&'static str>> {
    let (log, copy) = (dir.join("log"), dir.join(SNAPSHOT_DIR));
    let copied = unless_missing(segments(&copy))?;
    let now = unless_missing(segments(&log))?.unwrap_or_default();
    let obstacle = why_no_roll_back(copied.as_ref(), &now);
    if obstacle.is_none() {
        unless_missing(fs::remove_dir_all(&log))?;
        copy_files(&copy, &log)?;
    }
    Ok(obstacle)
}

fn update_snapshot(dir: &Path) -> io::Result<()> {
    copy_files(&dir.join("log"), &dir.join(SNAPSHOT_DIR))
}

/// Durably mirrors a directory of files, copying only those that may differ.
fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    private_fs::make_dir(to)?;
    let mut names = BTreeSet::new();
    for file in fs::read_dir(from)? {
        let file = file?;
        let copy = to.join(file.file_name());
        if !unless_missing(fs::metadata(&copy))?
            .is_some_and(|copy| is_up_to_date(&copy, &file.path()))
        {
            fs::copy(file.path(), &copy)?;
            File::open(&copy)?.sync_all()?;
        }
        names.insert(file.file_name());
    }
    for file in fs::read_dir(to)? {
        let file = file?;
        if !names.contains(&file.file_name()) {
            fs::remove_file(file.path())?;
        }
    }
    File::open(to)?.sync_all()
}

/// Whether a file is certainly unchanged since it was copied.
fn is_up_to_date(copy: &Metadata, file: &Path) -> bool {
    let is_older = || -> io::Result<bool> {
        let file = fs::metadata(file)?;
        let is_older = file.modified()? + MTIME_MARGIN < copy.modified()?;
        Ok(is_older && file.len() == copy.len())
    };
    is_older().unwrap_or(false)
}

pub(super) fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(found) => Ok(Some(found)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_is_put_back_as_it_was() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = |name: &str| dir.path().join("log").join(name);
        fs::create_dir(dir.path().join("log")).expect("a log");
        let put_back = || roll_back(dir.path()).expect("the disk takes it");
        fs::write(file("1.log"), [1, 2, 0, 0]).expect("written");
        assert_eq!(put_back(), Some("no snapshot of its log was taken"));
        update_snapshot(dir.path()).expect("copied");
        assert!(dir.path().join(SNAPSHOT_DIR).is_dir());
        let nothing = "it has written nothing since the snapshot";
        assert_eq!(put_back(), Some(nothing));

        fs::write(file("1.log"), [1, 2, 3, 0]).expect("written");
        fs::write(file("2.log"), [4]).expect("written");
        assert_eq!(put_back(), None);
        assert_eq!(fs::read(file("1.log")).expect("read"), [1, 2, 0, 0]);
        assert!(!file("2.log").exists());
    }
}
