//! Handling of fsync, both explicit and as part of a synchronous write, and of a sync of the whole disk.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use nix::errno::Errno;
use paxosctl_faults::host::ActiveDiskFaults;

use super::durability::{SyncScope, WHOLE_FILE};
use super::filesystem::FileSystem;
use super::fuse_protocol::{FuseOp, Request};
use super::inodes::errno;
use super::sync_writes::{LastWrite, SyncMode};

/// An fsync in progress.
#[derive(Debug)]
pub struct PendingSync {
    target: SyncTarget,
    data_only: bool,
    is_from_init: bool,
    /// Whether the real disk already synced, as part of the preceding write.
    pub is_done: bool,
    node: u64,
    /// The byte range to sync.
    part: Range<u64>,
    extent: SyncScope,
    /// The thread whose synchronous write this fsync completes.
    writer: Option<u32>,
}

/// The file or the disk that a sync covers. Paths are relative to the disk's root.
#[derive(Debug)]
enum SyncTarget {
    File {
        file: Arc<File>,
        /// Set if an active fault rule needs it.
        path: Option<PathBuf>,
    },
    Disk {
        unsynced_files: Vec<PathBuf>,
        may_fail: bool,
    },
}

impl PendingSync {
    /// Lets the fault rules delay or fail the sync.
    pub fn apply_faults(&self, faults: &ActiveDiskFaults) -> io::Result<()> {
        match &self.target {
            _ if self.is_from_init => Ok(()),
            SyncTarget::File { path, .. } => faults.sync(path.as_deref()),
            SyncTarget::Disk {
                unsynced_files,
                may_fail,
            } => faults.sync_all(unsynced_files, *may_fail),
        }
    }

    /// Syncs the backing file. A global sync leaves the machine's own file system alone, which other programs share.
    pub fn sync_backing_file(&self) -> io::Result<()> {
        match &self.target {
            SyncTarget::File { file, .. } if self.data_only => file.sync_data(),
            SyncTarget::File { file, .. } => file.sync_all(),
            SyncTarget::Disk { .. } => Ok(()),
        }
    }
}

impl Request<'_> {
    /// Whether the response must wait for an fsync.
    pub fn needs_sync(&self) -> bool {
        match self.call {
            FuseOp::Write {
                sync_mode: safe, ..
            } => matches!(safe, SyncMode::Immediate { .. }),
            FuseOp::Sync { .. } | FuseOp::SyncDir | FuseOp::SyncAll(_) => true,
            _ => false,
        }
    }
}

impl FileSystem {
    /// Starts an fsync. The caller performs it without holding the lock, then calls [`FileSystem::finish_sync`]. For a
    /// synchronous write, the write itself is already done.
    pub fn begin_sync(&mut self, request: &Request) -> Result<PendingSync, Errno> {
        if self.is_off {
            return Err(Errno::EIO);
        }
        let node = request.node;
        let before = self.sync_writes.take(request.thread);
        let before = before.filter(|(of, _)| *of == node).map(|(_, wrote)| wrote);
        let data_only = match request.call {
            FuseOp::Sync { data_only } => data_only,
            FuseOp::Write {
                sync_mode: safe, ..
            } => safe == SyncMode::Immediate { data_only: true },
            _ => false,
        };
        let path = self.path_for_faults(node);
        let (target, extent) = match request.call {
            FuseOp::SyncAll(call) => {
                let target = SyncTarget::Disk {
                    unsynced_files: self.unsynced_files(),
                    may_fail: call.may_fail,
                };
                (target, self.durability.dir_sync_scope())
            }
            FuseOp::SyncDir => {
                let dir = File::open(self.inodes.path(node)?).map_err(errno)?;
                let file = dir.into();
                (
                    SyncTarget::File { file, path },
                    self.durability.dir_sync_scope(),
                )
            }
            _ => {
                let file = self.inodes.file(node, false)?;
                (
                    SyncTarget::File { file, path },
                    self.durability.sync_scope(node, data_only),
                )
            }
        };
        let is_done =
            before == Some(LastWrite::Synced) && matches!(target, SyncTarget::File { .. });
        let (part, writer) = match (&request.call, before) {
            (FuseOp::Write { offset, bytes, .. }, _) => {
                let end = offset + bytes.len() as u64;
                (*offset..end, Some(request.thread))
            }
            (_, Some(LastWrite::Unsynced(part))) => (part, None),
            _ => (WHOLE_FILE, None),
        };
        Ok(PendingSync {
            target,
            data_only,
            is_from_init: request.is_from_init(),
            is_done,
            node,
            part,
            extent,
            writer,
        })
    }

    /// Tells the writer's next request that this fsync covers its write, although it has not finished.
    pub fn release_writer(&mut self, syncing: &mut PendingSync) {
        if let Some(thread) = syncing.writer.take() {
            self.sync_writes.synced(thread, syncing.node);
        }
    }

    /// Records the result of the real fsync. If the power went off meanwhile, the program must not see success.
    pub fn finish_sync(
        &mut self,
        syncing: &PendingSync,
        result: Result<(), Errno>,
    ) -> Result<(), Errno> {
        if self.is_off {
            return Err(Errno::EIO);
        }
        let (node, extent, part) = (syncing.node, syncing.extent, &syncing.part);
        match result {
            _ if matches!(syncing.target, SyncTarget::Disk { .. }) => {
                self.finish_global_sync(extent, result.is_err());
            }
            Ok(()) => {
                let over = self.durability.synced(node, extent, part);
                self.release_all(over);
                if let Some(thread) = syncing.writer {
                    self.sync_writes.synced(thread, node);
                }
            }
            Err(_) => self.durability.sync_failed(node, extent, part),
        }
        result
    }
}
