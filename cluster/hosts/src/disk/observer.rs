//! Reports file operations to an observer, which can hold the calling thread while it injects a fault.

use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use paxosctl_faults::monotonic;
use paxosctl_sim::guest;

use super::Disk;
use super::filesystem::FileSystem;
use super::fuse_loop::lock;
use super::fuse_protocol::{AttrChanges, FuseOp, Request};
use super::sync_writes::SyncMode;

/// A kind of file operation that [`Disk::observe`] reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum FileOperation {
    /// A new directory entry: a file, a directory or a link.
    Create,
    /// `fsync` or `fdatasync` of a file or a directory, a synchronous write, or `sync` or `syncfs`, whose path is the disk's root.
    Sync,
    /// `rename`, which may replace or exchange with another file.
    Rename,
    /// `unlink` or `rmdir`.
    Remove,
    /// A write that is not synchronous, a truncation or an allocation. See [`Disk::observe_writes`].
    Write,
}

/// A file operation that is about to take effect, or has just succeeded. Its caller has no reply yet.
#[derive(Debug)]
#[non_exhaustive]
pub struct FileEvent {
    /// The kind of operation.
    pub operation: FileOperation,
    /// Relative to the disk's root, which is the empty path. For a rename, the new name.
    pub path: PathBuf,
    /// For a rename, the old name.
    pub old_path: Option<PathBuf>,
    /// For `sync` and `syncfs`, the files that had unsynced data when the call began.
    pub unsynced_files: Vec<PathBuf>,
    /// Whether the operation has taken effect.
    pub is_done: bool,
    pub(super) gate: Arc<Gate>,
}

impl FileEvent {
    /// Holds the operation until the guard is dropped, [`Disk::abandon_syncs`] is called, or `limit` has passed. The
    /// disk keeps serving other requests.
    ///
    /// An abandoned operation that is not done fails without taking effect. One that is done always gets its true
    /// reply, because the kernel's cached directory entries would otherwise differ from the disk.
    pub fn hold(&self, limit: Duration) -> HeldOperation {
        let mut state = lock(&self.gate.state);
        state.guards += 1;
        state.deadline = state.deadline.max(monotonic() + limit);
        HeldOperation(Arc::clone(&self.gate))
    }
}

/// The guard of [`FileEvent::hold`].
#[derive(Debug)]
pub struct HeldOperation(Arc<Gate>);

impl Drop for HeldOperation {
    fn drop(&mut self) {
        lock(&self.0.state).guards -= 1;
        self.0.changed.notify_all();
        if guest::is_simulated() && !self.0.is_held() {
            guest::release(self.0.token());
        }
    }
}

pub(super) type Observer = Arc<dyn Fn(&FileEvent) + Send + Sync>;

/// The point at which a request's thread waits for the guards.
#[derive(Debug, Default)]
pub(super) struct Gate {
    state: Mutex<GateState>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct GateState {
    guards: usize,
    /// On the monotonic clock.
    deadline: Duration,
    is_abandoned: bool,
}

impl Gate {
    pub fn is_held(&self) -> bool {
        lock(&self.state).guards > 0
    }

    pub fn time_left(&self) -> Duration {
        lock(&self.state).deadline.saturating_sub(monotonic())
    }

    /// Identifies the hold to the supervisor of a simulation.
    pub fn token(&self) -> u64 {
        std::ptr::from_ref(self).addr() as u64
    }

    pub fn abandon(&self) {
        lock(&self.state).is_abandoned = true;
        self.changed.notify_all();
    }

    /// Waits until the hold ends. Returns whether the operation may proceed.
    pub fn wait(&self) -> bool {
        let state = lock(&self.state);
        let left = state.deadline.saturating_sub(monotonic());
        let is_held = |state: &mut GateState| state.guards > 0 && !state.is_abandoned;
        let waited = self.changed.wait_timeout_while(state, left, is_held);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        !state.is_abandoned
    }
}

impl Disk {
    /// Calls `observer` before each create, sync, rename and removal, and again after it has succeeded. The call is made
    /// on the disk's own threads and must not block: [`FileEvent::hold`] delays the operation. The observer replaces an
    /// earlier one, and stays across power losses.
    pub fn observe(&self, observer: impl Fn(&FileEvent) + Send + Sync + 'static) {
        self.store().observer = Some(Arc::new(observer));
    }

    /// Makes the observer also receive each [`FileOperation::Write`]. Only the writeback of mapped pages is left out.
    pub fn observe_writes(&self) {
        self.store().observes_writes = true;
    }
}

impl FileSystem {
    /// The observer and the event for a request. `None` without an observer, or if the file has no name.
    pub(super) fn file_event(&self, request: &Request) -> Option<(Observer, FileEvent)> {
        let observer = self.observer.clone().filter(|_| !self.is_off)?;
        let operation = request.file_operation()?;
        if operation == FileOperation::Write && !self.observes_writes {
            return None;
        }
        let (own, unsynced_files) = match request.call {
            FuseOp::SyncAll(_) => (PathBuf::new(), self.unsynced_files()),
            _ => (self.relative_path(request.node)?, Vec::new()),
        };
        let (path, old_path) = match request.call {
            FuseOp::Rename {
                name, to, to_name, ..
            } => (self.relative_path(to)?.join(to_name), Some(own.join(name))),
            FuseOp::Create { name, .. }
            | FuseOp::MakeDir { name, .. }
            | FuseOp::MakeNode { name, .. }
            | FuseOp::Link { name, .. }
            | FuseOp::Symlink { name, .. }
            | FuseOp::Unlink { name }
            | FuseOp::RemoveDir { name } => (own.join(name), None),
            _ => (own, None),
        };
        let event = FileEvent {
            operation,
            path,
            old_path,
            unsynced_files,
            is_done: false,
            gate: Arc::default(),
        };
        Some((observer, event))
    }
}

impl Request<'_> {
    pub(super) fn file_operation(&self) -> Option<FileOperation> {
        match self.call {
            FuseOp::Create { .. }
            | FuseOp::MakeDir { .. }
            | FuseOp::MakeNode { .. }
            | FuseOp::Link { .. }
            | FuseOp::Symlink { .. } => Some(FileOperation::Create),
            FuseOp::Rename { .. } => Some(FileOperation::Rename),
            FuseOp::Unlink { .. } | FuseOp::RemoveDir { .. } => Some(FileOperation::Remove),
            _ if self.needs_sync() => Some(FileOperation::Sync),
            FuseOp::Write {
                sync_mode: SyncMode::Mapped,
                ..
            } => None,
            FuseOp::Write { .. }
            | FuseOp::Allocate { .. }
            | FuseOp::SetAttributes(AttrChanges { size: Some(_), .. }) => {
                Some(FileOperation::Write)
            }
            _ => None,
        }
    }
}
