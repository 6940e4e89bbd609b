//! The file system's part in read errors and hung disks.
//!
//! A read that the page cache serves never reaches the disk. A rule that fails reads therefore evicts its files from the cache, as
//! memory pressure could at any time.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::thread;

use nix::libc::SIGKILL;
use paxosctl_faults::host::{HostFault, HostFaultRule, IoFault};
use paxosctl_sim::guest;

use super::Disk;
use super::filesystem::FileSystem;
use super::fuse_protocol::{AttrChanges, FuseOp, Request, eviction_notice};
use super::sync_writes::SyncMode;

/// The thread ID of the host's init process.
const INIT_THREAD: u32 = 1;

/// A write that a rule holds.
pub(super) struct HungWrite {
    /// Relative to the disk's root, if a rule needs it.
    pub path: Option<PathBuf>,
}

impl Request<'_> {
    /// Whether the host's init process made the request. No fault may hold init: the harness waits while it fills an image's volumes.
    pub(super) fn is_from_init(&self) -> bool {
        self.thread == INIT_THREAD
    }

    /// Whether a hung disk holds the request before executing it. The writeback of mapped pages has no caller to hold; the
    /// sync that follows it hangs instead.
    pub(super) fn may_hang(&self) -> bool {
        let writes = match self.call {
            FuseOp::Write { sync_mode, .. } => sync_mode != SyncMode::Mapped,
            FuseOp::Allocate { .. } | FuseOp::SetAttributes(AttrChanges { size: Some(_), .. }) => {
                true
            }
            _ => false,
        };
        writes && !self.is_from_init()
    }
}

impl FileSystem {
    /// `None` unless a rule holds the request now.
    pub(super) fn hung_write(&self, request: &Request) -> Option<HungWrite> {
        if self.is_off || !request.may_hang() {
            return None;
        }
        let path = self.path_for_faults(request.node);
        self.faults
            .has_rule(HostFault::Io(IoFault::Hang), path.as_deref())
            .then_some(HungWrite { path })
    }

    /// The open files whose reads fail. The kernel evicts any other file when it is opened.
    fn unreadable_files(&self) -> Vec<u64> {
        let is_unreadable = |node: &u64| {
            let path = self.path_for_faults(*node);
            self.faults
                .has_rule(HostFault::Io(IoFault::ReadError), path.as_deref())
        };
        self.inodes.open_nodes().filter(is_unreadable).collect()
    }
}

/// Fails the held calls of the threads that are being killed, also by the exit of their own process. Such a process cannot
/// end before they are answered. `proc` is a path to the host's own `/proc`.
pub fn release_killed_threads(disk: &Disk, proc: &Path) {
    if let Some(mount) = disk.mounted() {
        mount.abandon_calls_of(|thread| has_pending_kill(proc, thread));
    }
}

impl Disk {
    /// In a simulation, answers the queued requests if reads fail now or under `rules`. No thread waits for a read-ahead, so
    /// real time would otherwise decide whether and when it counts as a hit.
    pub(super) fn drain_reads(&self, rules: &[HostFaultRule]) {
        let mut faults = rules.iter().map(|rule| rule.what);
        if guest::is_simulated()
            && (self.faults.fails_reads()
                || faults.any(|fault| fault == HostFault::Io(IoFault::ReadError)))
        {
            drop(self.store());
        }
    }

    /// Evicts the files whose reads fail from the page cache.
    pub(super) fn evict_unreadable_files(&self) {
        if !self.faults.fails_reads() {
            return;
        }
        // The kernel writes dirty pages back first, so the file system must not stay locked.
        let store = self.store();
        let (nodes, device) = (store.unreadable_files(), store.device.clone());
        drop(store);
        if let Some(device) = device {
            evict(&device, &nodes);
        } else if let Some(mount) = self.mounted() {
            // The kernel waits for each locked page, and a hung write keeps its page locked until the heal.
            thread::spawn(move || evict(mount.device(), &nodes));
        }
    }
}

fn has_pending_kill(proc: &Path, thread: u32) -> bool {
    let status = fs::read_to_string(proc.join(format!("{thread}/status"))).unwrap_or_default();
    let pending = status.lines().find_map(|line| line.strip_prefix("SigPnd:"));
    let signals = pending.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    signals.is_some_and(|signals| signals & (1 << (SIGKILL - 1)) != 0)
}

fn evict(mut device: &File, nodes: &[u64]) {
    for &node in nodes {
        // This fails if the kernel has forgotten the file, and its pages with it.
        let _ = device.write(&eviction_notice(node));
    }
}
