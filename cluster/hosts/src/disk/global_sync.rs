//! `sync` and `syncfs`, for which FUSE sends no request.
//!
//! The tracer, or the supervisor of a simulation, intercepts the call and reads a reserved extended attribute instead. Reading
//! takes no lock in the kernel, so a held call blocks no other. The attribute's name is [`SYNC_ALL_XATTR`], a dot and the call's name.
//!
//! The tracer has one thread, which must not wait for a slow disk. It appends a dot and a *ticket*, a number that identifies the call,
//! and repeats its request for as long as that fails with `EAGAIN`.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use nix::errno::Errno;
use paxosctl_faults::host::HostFault;

use super::durability::{SyncScope, WHOLE_FILE};
use super::filesystem::FileSystem;
use super::fuse_loop::lock;
use super::xattr;

/// Prefix of the reserved attributes.
pub const SYNC_ALL_XATTR: &str = "user.paxosctl.written";
/// Time for which a ticket's first request waits for the result, so that a sync that nothing holds needs no second request.
const FIRST_WAIT: Duration = Duration::from_millis(2);

/// A call of `sync` or `syncfs`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GlobalSync {
    /// Whether the call can return an error, which `sync` cannot.
    pub may_fail: bool,
    /// Zero in a simulation.
    pub ticket: u64,
}

impl GlobalSync {
    /// `None` for an ordinary attribute.
    pub fn parse(attribute: &OsStr) -> Option<GlobalSync> {
        let rest = attribute.to_str()?.strip_prefix(SYNC_ALL_XATTR)?;
        let rest = rest.strip_prefix('.')?;
        let (call, ticket) = rest.split_once('.').unwrap_or((rest, "0"));
        Some(GlobalSync {
            may_fail: call == "syncfs",
            ticket: ticket.parse().ok()?,
        })
    }
}

/// Begins a sync of the disk that is mounted at `dir`, or asks for its result.
///
/// # Errors
/// `EAGAIN` while the sync is in progress, and `EIO` if it failed.
pub fn poll_global_sync(dir: &Path, is_syncfs: bool, ticket: u64) -> Result<(), Errno> {
    let call = if is_syncfs { "syncfs" } else { "sync" };
    xattr::get(dir, format!("{SYNC_ALL_XATTR}.{call}.{ticket}").as_ref()).map(drop)
}

/// The global syncs whose results the tracer has not collected.
#[derive(Default)]
pub(super) struct Tickets {
    /// `None` while the sync is in progress.
    results: Mutex<BTreeMap<u64, Option<Result<(), Errno>>>>,
    finished: Condvar,
}

impl Tickets {
    /// Answers a request of the tracer. For a new ticket, `begin` must lead to [`Tickets::finish`] on another thread.
    pub fn poll(
        &self,
        ticket: u64,
        begin: impl FnOnce() -> Result<(), Errno>,
    ) -> Result<(), Errno> {
        let mut results = lock(&self.results);
        let is_new = !results.contains_key(&ticket);
        if is_new {
            begin()?;
            results.insert(ticket, None);
            let waited = (self.finished)
                .wait_timeout_while(results, FIRST_WAIT, |results| results[&ticket].is_none());
            (results, _) = waited.unwrap_or_else(PoisonError::into_inner);
        }
        let result = results[&ticket].ok_or(Errno::EAGAIN)?;
        results.remove(&ticket);
        result
    }

    pub fn finish(&self, ticket: u64, result: Result<(), Errno>) {
        lock(&self.results).insert(ticket, Some(result));
        self.finished.notify_all();
    }
}

impl FileSystem {
    /// The named files that have unsynced data, relative to the disk's root.
    pub(super) fn unsynced_files(&self) -> Vec<PathBuf> {
        let nodes = self.durability.dirty_files();
        nodes.filter_map(|node| self.relative_path(node)).collect()
    }

    /// Records the result of a global sync that began with this scope. A failure loses the data of the files that its rule selects.
    pub(super) fn finish_global_sync(&mut self, scope: SyncScope, has_failed: bool) {
        if !has_failed {
            return match self.durability.synced_everything(scope) {
                Some(durable) => self.release_all(durable),
                None => self.sync_all(),
            };
        }
        for node in Vec::from_iter(self.durability.dirty_files()) {
            let path = self.path_for_faults(node);
            if self.faults.has_rule(HostFault::FailSync, path.as_deref()) {
                (self.durability).sync_failed(node, scope.with_contents(), &WHOLE_FILE);
            }
        }
    }
}
