//! Applies a power loss: undoes in the backing directory what the durability model says is lost.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use nix::libc;
use paxosctl_faults::host::{LostData, UnsyncedPolicy};

use super::durability::{ChangeSeq, CrashChoice, DurabilityModel, LostContents};
use super::filesystem::{FileSystem, Undo, clear_scratch};
use super::undo_log::UndoStore;
use super::xattr;

/// Maps to `None` the errors that mean that this process changed the backing directory directly. Such changes stay.
fn unless_changed<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(done) => Ok(Some(done)),
        Err(error) if error.raw_os_error() == Some(libc::ESTALE) => Ok(None),
        Err(error) => match error.kind() {
            ErrorKind::NotFound | ErrorKind::AlreadyExists | ErrorKind::DirectoryNotEmpty => {
                Ok(None)
            }
            _ => Err(error),
        },
    }
}

impl FileSystem {
    /// Leaves the backing directory as the disk would be after a power loss. The disk must not be mounted.
    ///
    /// # Errors
    /// An I/O error in the backing directory.
    pub fn lose_unsynced(
        &mut self,
        seed: u64,
        keep: UnsyncedPolicy,
        torn: bool,
    ) -> io::Result<LostData> {
        let loss = self.durability.power_loss(&CrashChoice {
            torn,
            ..CrashChoice::new(seed, keep)
        });
        let mut lost = LostData::default();
        let revived = self.revived_files(&loss.dir_changes);
        for contents in &loss.files {
            let path = match revived.get(&contents.file) {
                Some(path) => path.clone(),
                None => self.inodes.path(contents.file).unwrap_or_default(),
            };
            let taken = unless_changed(self.undo_data(contents))?.unwrap_or_default();
            // Data lost from a durably deleted file is not reported.
            if let Ok(file) = path.strip_prefix(self.inodes.live())
                && taken.bytes > 0
            {
                lost.files.push(file.to_string_lossy().into_owned());
                lost.bytes += taken.bytes;
                lost.failed_bytes += taken.failed_bytes;
                lost.old_bytes += taken.old_bytes;
            }
        }
        // The order of inode numbers depends on the backing file system.
        lost.files.sort();
        for change in &loss.dir_changes {
            if let Some(undo) = self.undo.remove(change) {
                lost.names += u64::from(unless_changed(self.undo_metadata(undo))?.is_some());
            }
        }
        self.reset()?;
        Ok(lost)
    }

    /// The deleted files that undoing these changes brings back, with their restored paths.
    fn revived_files(&self, names: &[ChangeSeq]) -> BTreeMap<u64, PathBuf> {
        let mut files = BTreeMap::new();
        for change in names {
            match self.undo.get(change) {
                Some(Undo::Removed { path, node }) => drop(files.insert(*node, path.clone())),
                Some(Undo::Moved { to, over, .. }) => {
                    files.extend(over.map(|node| (node, to.clone())));
                }
                Some(Undo::Made { node, .. }) => drop(files.remove(node)),
                _ => {}
            }
        }
        files
    }

    /// Resets the model, so that the backing directory's current contents are durable.
    pub(super) fn reset(&mut self) -> io::Result<()> {
        self.inodes.clear();
        self.running_syncs.clear();
        self.undo.clear();
        self.truncated_bytes = 0;
        self.durability = DurabilityModel::default();
        self.undo_data = UndoStore::new(&self.scratch);
        clear_scratch(&self.scratch)
    }

    /// Undoes a file's lost writes. Returns the byte counts, without the file's name.
    fn undo_data(&mut self, lost: &LostContents) -> io::Result<LostData> {
        let file = self.inodes.file(lost.file, true)?;
        let before = file.metadata()?.len();
        if before != lost.length {
            file.set_len(lost.length)?;
        }
        let mut bytes = before.saturating_sub(lost.length);
        let (mut old, mut failed) = (0, 0);
        let unwritten = self.durability.failed_ranges(lost.file);
        for (change, range) in &lost.parts {
            let within = |part: &Range<u64>| {
                let end = part.end.min(range.end).min(before);
                end.saturating_sub(part.start.max(range.start))
            };
            let of_failed: u64 = unwritten
                .get(change)
                .into_iter()
                .flatten()
                .map(within)
                .sum();
            failed += of_failed;
            if self.durability.is_written_back(*change) {
                old += within(range) - of_failed;
            }
            let end = range.end.min(before).min(lost.length);
            bytes += end.saturating_sub(range.start);
            let range = range.start..range.end.min(lost.length);
            if let Some(Undo::Contents { saved, .. }) = self.undo.get(change)
                && !range.is_empty()
            {
                self.undo_data.restore(saved, &file, &range)?;
            }
        }
        let failed_bytes = failed.min(bytes);
        Ok(LostData {
            bytes,
            failed_bytes,
            old_bytes: old.min(bytes - failed_bytes),
            ..LostData::default()
        })
    }

    fn undo_metadata(&self, undo: Undo) -> io::Result<()> {
        let restore = |node, path| {
            let held = self.inodes.held_path(node);
            match fs::symlink_metadata(&held)?.is_dir() {
                true => fs::rename(held, path),
                false => fs::hard_link(held, path),
            }
        };
        match undo {
            Undo::Made { path, node } => {
                let metadata = fs::symlink_metadata(&path)?;
                match metadata.is_dir() {
                    _ if self.inodes.inode_number(&metadata) != node => Ok(()),
                    true => fs::remove_dir(path),
                    false => fs::remove_file(path),
                }
            }
            Undo::Removed { path, node } => restore(node, &path),
            Undo::Moved { from, to, over } => {
                fs::rename(&to, from)?;
                over.map_or(Ok(()), |node| restore(node, &to))
            }
            Undo::Swapped(one, other) => {
                let swap = RenameFlags::RENAME_EXCHANGE;
                Ok(renameat2(AT_FDCWD, &one, AT_FDCWD, &other, swap)?)
            }
            Undo::Mode { path, mode } => {
                fs::set_permissions(path, Permissions::from_mode(mode & 0o7777))
            }
            Undo::Xattr { path, name, value } => {
                let done = match value {
                    Some(value) => xattr::set(&path, &name, &value, 0),
                    None => xattr::remove(&path, &name),
                };
                Ok(done?)
            }
            // Data changes were undone before the directory entries.
            Undo::Contents { .. } => Ok(()),
        }
    }
}
