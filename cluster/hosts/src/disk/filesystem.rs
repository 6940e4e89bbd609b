//! The passthrough file system: executes each FUSE request in the backing directory, and records it in the durability
//! model and the undo log.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::statvfs::statvfs;
use nix::unistd::{getegid, geteuid};
use paxosctl_faults::host::ActiveDiskFaults;

use super::durability::{ChangeSeq, DurabilityModel};
use super::fuse_protocol::{Attributes, DirEntry, FuseOp, Request, Response};
use super::inodes::{InodeTable, errno};
use super::observer::Observer;
use super::recording::Recorder;
use super::sync_writes::{SyncMode, SyncWrites};
use super::undo_log::{SavedData, UndoStore};
use super::xattr;

/// Maximum number of uncommitted journal entries. Beyond it the journal commits without an fsync, as a full journal
/// does.
const MAX_JOURNAL_ENTRIES: usize = 20_000;
/// Limits on unsynced writes and overwritten bytes, beyond which a file is written back, like the kernel's dirty
/// limits.
const MAX_DIRTY_WRITES: usize = 500_000;
const MAX_DIRTY_BYTES: u64 = 4 << 30;
/// Bytes of unlinked and truncated files retained until an fsync. Beyond this limit, entries covered by the periodic
/// journal commit count as durable, and their space is freed.
const MAX_RETAINED_BYTES: u64 = 1 << 20;

/// The result of a request that gets no reply until its process has been killed.
pub const BLOCKED: Errno = Errno::EINPROGRESS;

/// Names in the scratch directory other than unlinked inodes: a file being created, and the copy of the whole disk.
pub const NEW_FILE: &str = "new";
pub const BACKUP_DIR: &str = "older";

/// The user and group that programs see on our files. All other files belong to `nobody`.
#[derive(Debug, Clone, Copy)]
pub struct Owner {
    pub user: u32,
    pub group: u32,
}

/// State of the file system, including what a power loss would undo.
pub struct FileSystem {
    pub(super) inodes: InodeTable,
    pub(super) durability: DurabilityModel,
    pub(super) undo_data: UndoStore,
    /// Undo records of the changes that may be lost.
    pub(super) undo: BTreeMap<ChangeSeq, Undo>,
    /// Bytes retained only because truncations may be undone.
    pub(super) truncated_bytes: u64,
    /// Files that were truncated to zero and not yet closed.
    pub(super) truncated_to_zero: BTreeSet<u64>,
    pub(super) sync_writes: SyncWrites,
    owner: Owner,
    /// Listings of open directories, by handle.
    listings: BTreeMap<u64, Vec<DirEntry>>,
    last_listing: u64,
    /// Whether the power is off, which fails every request.
    pub(super) is_off: bool,
    /// Whether a torn write blocks its writer, instead of failing and turning the power off.
    pub(super) blocks_torn_writes: bool,
    pub(super) scratch: PathBuf,
    /// Active disk faults.
    pub(super) faults: Arc<ActiveDiskFaults>,
    pub(super) recorder: Option<Recorder>,
    pub(super) observer: Option<Observer>,
    pub(super) observes_writes: bool,
    /// In a simulation, the FUSE descriptor while the disk is mounted.
    pub(super) device: Option<Arc<std::fs::File>>,
    /// In a simulation, the syncs that have begun, each with the time of its end.
    pub(super) running_syncs: Vec<super::simulated::RunningSync>,
}

/// Undo record of a change. Paths are as of just after the change, because later changes are undone first.
#[derive(Debug)]
pub enum Undo {
    /// The file's earlier data.
    Contents {
        node: u64,
        saved: SavedData,
        is_truncation: bool,
    },
    Made {
        path: PathBuf,
        node: u64,
    },
    Removed {
        path: PathBuf,
        node: u64,
    },
    /// A rename, which may have replaced the inode `over`.
    Moved {
        from: PathBuf,
        to: PathBuf,
        over: Option<u64>,
    },
    Swapped(PathBuf, PathBuf),
    Mode {
        path: PathBuf,
        mode: u32,
    },
    Xattr {
        path: PathBuf,
        name: OsString,
        value: Option<Vec<u8>>,
    },
}

impl FileSystem {
    /// # Errors
    /// The directories are missing, or on different file systems.
    pub fn new(
        live: &Path,
        scratch: &Path,
        owner: Owner,
        faults: Arc<ActiveDiskFaults>,
    ) -> io::Result<FileSystem> {
        Ok(FileSystem {
            inodes: InodeTable::new(live, scratch)?,
            durability: DurabilityModel::default(),
            undo_data: UndoStore::new(scratch),
            undo: BTreeMap::new(),
            truncated_bytes: 0,
            truncated_to_zero: BTreeSet::new(),
            sync_writes: SyncWrites::default(),
            owner,
            listings: BTreeMap::new(),
            last_listing: 0,
            is_off: false,
            blocks_torn_writes: false,
            scratch: scratch.to_owned(),
            faults,
            recorder: None,
            observer: None,
            observes_writes: false,
            device: None,
            running_syncs: Vec::new(),
        })
    }

    /// Advances the monotonic clock to `now`, and commits old journal entries if too much space is retained.
    pub fn set_time(&mut self, now: Duration) {
        if self.is_off {
            return;
        }
        self.durability.set_time(now);
        if self.inodes.retained_bytes() + self.truncated_bytes > MAX_RETAINED_BYTES
            && let Some(written) = self.durability.background_commit()
        {
            self.commit(None, written);
        }
    }

    /// Turns the power off, which stops background writeback.
    pub fn turn_off(&mut self, now: Duration) {
        self.set_time(now);
        self.is_off = true;
        self.running_syncs.clear();
    }

    /// Executes a request and writes its response to `out`. Fsyncs, including those of synchronous writes, are slow and
    /// left to [`FileSystem::begin_sync`].
    pub fn handle(&mut self, request: &Request, out: &mut Response) -> Result<(), Errno> {
        if self.is_off {
            return Err(Errno::EIO);
        }
        let node = request.node;
        let written = self.sync_writes.take(request.thread);
        match request.call {
            FuseOp::Init {
                minor,
                read_ahead,
                flags,
            } => out.init(minor, read_ahead, flags),
            FuseOp::Lookup { name } => drop(self.look_up(node, name, out)?),
            FuseOp::Forget(ref all) => {
                for (node, times) in all {
                    self.inodes.forget(*node, *times);
                }
                self.collect_garbage();
            }
            FuseOp::GetAttributes => out.attributes(&self.attributes(node)?),
            FuseOp::SetAttributes(changes) => {
                self.set_attributes(node, changes)?;
                out.attributes(&self.attributes(node)?);
            }
            FuseOp::ReadLink => {
                let target = fs::read_link(self.inodes.path(node)?).map_err(errno)?;
                out.bytes(target.as_os_str().as_encoded_bytes());
            }
            FuseOp::Symlink { name, target } => {
                let path = self.inodes.path_in(node, name)?;
                std::os::unix::fs::symlink(target, &path).map_err(errno)?;
                self.record_created(node, name, path, true, out)?;
            }
            FuseOp::MakeNode { name, mode } => self.make_node(node, name, mode, out)?,
            FuseOp::MakeDir { name, mode } => {
                let path = self.inodes.path_in(node, name)?;
                fs::create_dir(&path).map_err(errno)?;
                // The directory may have inherited the setgid bit.
                let group = fs::metadata(&path).map_err(errno)?.mode() & libc::S_ISGID;
                set_mode(&path, mode | group)?;
                self.record_created(node, name, path, true, out)?;
            }
            FuseOp::Unlink { name } | FuseOp::RemoveDir { name } => self.remove(node, name)?,
            FuseOp::Rename {
                name,
                to,
                to_name,
                flags,
            } => self.rename((node, name), (to, to_name), flags)?,
            FuseOp::Link { file, name } => self.link(file, node, name, out)?,
            FuseOp::Open => self.open(node, out)?,
            FuseOp::Create {
                name,
                mode,
                exclusive,
            } => self.create(node, name, mode, exclusive, out)?,
            FuseOp::TmpFile { mode } => self.create_tmpfile(mode, out)?,
            FuseOp::Read { offset, length } => self.read(node, offset, length, out)?,
            FuseOp::Write {
                offset,
                bytes,
                strip_setuid: strips,
                sync_mode: safe,
            } => {
                let stored = self.write(node, offset, bytes, strips);
                let refused = offset + stored.unwrap_or(0) as u64..offset + bytes.len() as u64;
                // A mapped page whose writeback fails stays in the cache, as on any disk.
                if !refused.is_empty() && safe != SyncMode::Mapped && stored != Err(BLOCKED) {
                    out.evict(node, refused);
                }
                let count = stored?;
                if safe == SyncMode::SyncFollows {
                    let range = offset..offset + count as u64;
                    (self.sync_writes).wrote(request.thread, node, range, written);
                }
                out.count(count as u32);
            }
            FuseOp::Release => self.closed(node),
            FuseOp::Allocate {
                offset,
                length,
                mode,
            } => self.allocate(node, offset, length, mode)?,
            FuseOp::Seek { offset, whence } => {
                out.u64(self.seek(node, offset, whence)?);
            }
            FuseOp::OpenDir => {
                self.last_listing += 1;
                self.listings.insert(self.last_listing, Vec::new());
                out.opened(self.last_listing, 0);
            }
            FuseOp::ReadDir {
                handle,
                offset,
                length,
            } => self.read_dir(node, handle, offset, length, out)?,
            FuseOp::ReleaseDir { handle } => drop(self.listings.remove(&handle)),
            FuseOp::SetXattr { name, value, flags } => {
                self.set_xattr(node, name, Some((value, flags)))?;
            }
            FuseOp::GetXattr { name, length } => {
                let value = xattr::get(&self.inodes.path(node)?, name)?;
                reply_xattr(&value, length, out)?;
            }
            FuseOp::ListXattr { length } => {
                let names = xattr::list(&self.inodes.path(node)?)?;
                reply_xattr(&names, length, out)?;
            }
            FuseOp::RemoveXattr { name } => self.set_xattr(node, name, None)?,
            FuseOp::StatFs => {
                out.statfs(&statvfs(&self.inodes.path(node)?)?);
            }
            FuseOp::Sync { .. } | FuseOp::SyncDir | FuseOp::SyncAll(_) => {
                return Err(Errno::EINVAL);
            }
            FuseOp::Interrupt | FuseOp::Destroy => {}
            FuseOp::Ioctl { .. } | FuseOp::Other => return Err(Errno::ENOSYS),
        }
        Ok(())
    }

    /// Commits the journal up to `until` without an fsync, and optionally writes back one file.
    pub(super) fn commit(&mut self, node: Option<u64>, until: ChangeSeq) {
        let file = node.map(|node| (node, until));
        let durable = self.durability.committed(until, file);
        self.release_all(durable);
    }

    pub(super) fn release_all(&mut self, changes: Vec<ChangeSeq>) {
        for change in changes {
            self.release_undo(change);
        }
        self.collect_garbage();
    }

    /// Makes everything durable.
    pub fn sync_all(&mut self) {
        self.durability.sync_all();
        let durable: Vec<ChangeSeq> = self.undo.keys().copied().collect();
        for change in durable {
            self.release_undo(change);
        }
        self.collect_garbage();
    }

    /// Drops the undo record of a change that became durable.
    fn release_undo(&mut self, change: ChangeSeq) {
        match self.undo.remove(&change) {
            Some(Undo::Contents {
                node,
                saved,
                is_truncation,
            }) => {
                self.truncated_bytes -= if is_truncation { saved.bytes() } else { 0 };
                self.undo_data.release(saved);
                self.inodes.mark_if_idle(node);
            }
            Some(
                Undo::Removed { node, .. }
                | Undo::Moved {
                    over: Some(node), ..
                },
            ) => self.inodes.commit_unlink(node),
            _ => {}
        }
    }

    /// Drops the inodes that are no longer needed, with their undo records.
    pub(super) fn collect_garbage(&mut self) {
        let durability = &self.durability;
        for node in self
            .inodes
            .collect_garbage(|node| durability.is_dirty(node))
        {
            for change in self.durability.forget(node) {
                self.release_undo(change);
            }
        }
    }

    /// Handles an unmount.
    pub fn unmounted(&mut self) {
        self.listings.clear();
        self.truncated_to_zero.clear();
        self.inodes.forget_all();
        self.collect_garbage();
    }

    /// Logs a metadata change of these files with its undo record.
    pub(super) fn log_metadata_change(&mut self, undo: Undo, files: &[u64], are_new: bool) {
        let change = self.durability.changed_metadata(files, are_new);
        self.record_metadata(change, &undo);
        self.undo.insert(change, undo);
        if self.durability.journal_length() > MAX_JOURNAL_ENTRIES {
            self.commit(None, change);
        }
    }

    /// Logs a data change with its undo record. `is_truncation`: the change is journaled (a truncation or a hole).
    pub(super) fn log_data_change(
        &mut self,
        change: ChangeSeq,
        node: u64,
        saved: SavedData,
        is_truncation: bool,
    ) {
        self.truncated_bytes += if is_truncation { saved.bytes() } else { 0 };
        let undo = Undo::Contents {
            node,
            saved,
            is_truncation,
        };
        self.undo.insert(change, undo);
        if self.undo_data.bytes() > MAX_DIRTY_BYTES || self.undo.len() > MAX_DIRTY_WRITES {
            self.commit(Some(node), change);
        }
    }

    pub(super) fn attributes(&mut self, node: u64) -> Result<Attributes, Errno> {
        let found = self.inodes.metadata(node)?;
        Ok(self.attributes_from(node, found))
    }

    /// Converts backing metadata to the attributes that programs see.
    pub(super) fn attributes_from(&mut self, node: u64, found: Metadata) -> Attributes {
        const NOBODY: u32 = 65_534;
        self.inodes.set_length(node, found.len());
        let names = found.nlink() - self.inodes.hidden_links(node).min(found.nlink());
        let map_id = |is_ours, ours| if is_ours { ours } else { NOBODY };
        Attributes {
            node,
            times: self.inodes.timestamps.for_inode(node, &found),
            links: names as u32,
            block_size: None,
            user: map_id(found.uid() == geteuid().as_raw(), self.owner.user),
            group: map_id(found.gid() == getegid().as_raw(), self.owner.group),
            metadata: found,
        }
    }

    fn read_dir(
        &mut self,
        node: u64,
        handle: u64,
        offset: u64,
        length: u32,
        out: &mut Response,
    ) -> Result<(), Errno> {
        // A rewind must see changes, so list the directory again.
        if offset == 0 {
            let all = self.list(node)?;
            self.listings.insert(handle, all);
        }
        let all = self.listings.get(&handle).ok_or(Errno::EBADF)?;
        for (next, entry) in (1..).zip(all).skip(offset as usize) {
            if !out.dir_entry(length, next, entry) {
                break;
            }
        }
        Ok(())
    }

    fn list(&self, node: u64) -> Result<Vec<DirEntry>, Errno> {
        use std::os::unix::fs::{DirEntryExt, FileTypeExt};
        const DIR: u32 = 4;
        let entry = |node, kind, name: &OsStr| DirEntry {
            node,
            kind,
            name: name.to_owned(),
        };
        let mut all = vec![
            entry(node, DIR, OsStr::new(".")),
            entry(node, DIR, OsStr::new("..")),
        ];
        for found in fs::read_dir(self.inodes.path(node)?).map_err(errno)? {
            let found = found.map_err(errno)?;
            let kind = found.file_type().map_err(errno)?;
            let number = match kind {
                _ if kind.is_dir() => DIR,
                _ if kind.is_symlink() => 10,
                _ if kind.is_fifo() => 1,
                _ if kind.is_socket() => 12,
                _ => 8,
            };
            let node = self.inodes.number(found.ino());
            all.push(entry(node, number, &found.file_name()));
        }
        Ok(all)
    }
}

/// Removes what an earlier run left in the scratch directory, except the backup.
///
/// # Errors
/// The directory contains something else, which is left alone.
pub fn clear_scratch(scratch: &Path) -> io::Result<()> {
    let all = fs::read_dir(scratch)?.collect::<Result<Vec<_>, _>>()?;
    for entry in &all {
        let name = entry.file_name();
        let is_ours = |name: &str| {
            [NEW_FILE, BACKUP_DIR].contains(&name) || name.bytes().all(|byte| byte.is_ascii_digit())
        };
        if !name.to_str().is_some_and(is_ours) {
            let text = format!(
                "{} does not belong to a fault-injecting disk",
                entry.path().display()
            );
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, text));
        }
    }
    for entry in all {
        if entry.file_name() == BACKUP_DIR {
            continue;
        }
        match entry.file_type()?.is_dir() {
            true => fs::remove_dir(entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}

/// Replies with the value, or with only its size if `length` is 0.
fn reply_xattr(value: &[u8], length: u32, out: &mut Response) -> Result<(), Errno> {
    match length as usize {
        0 => out.count(value.len() as u32),
        room if room < value.len() => return Err(Errno::ERANGE),
        _ => drop(out.bytes(value)),
    }
    Ok(())
}

/// Sets the exact mode: the kernel has already applied the program's umask, and ours must not apply.
pub(super) fn set_mode(path: &Path, mode: u32) -> Result<(), Errno> {
    let mode = mode & 0o7777;
    if fs::metadata(path).map_err(errno)?.mode() & 0o7777 != mode {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).map_err(errno)?;
    }
    Ok(())
}

#[cfg(test)]
#[path = "filesystem_tests.rs"]
mod tests;
