//! The virtual timestamps of files. The kernel's own are in real time, so every call that stamps a file is intercepted.
//!
//! The run's directory is one file system, which breakable disks pass through with its inode numbers. Its times therefore outlast a
//! power loss, after which a server is a new node.

use std::collections::BTreeMap;

use nix::time::ClockId;

use super::Call;
use super::time::{TIMESPEC, encode};
use super::usage::Usage;
use crate::supervisor::clock::ClockKind;
use crate::supervisor::machine::{Machine, NodeId, ROOT};

/// A device and an inode number.
pub type Identity = [u64; 2];
/// A `struct timespec`.
pub type Timestamp = [i64; 2];

/// The inode number of a FUSE file system's root.
const DISK_ROOT: u64 = 1;

/// The times that subjects have given a file.
#[derive(Clone, Copy, Default)]
pub struct Times {
    pub accessed: Option<Timestamp>,
    pub modified: Option<Timestamp>,
    pub changed: Option<Timestamp>,
    pub born: Option<Timestamp>,
    /// `modified` without the node's clock skew, for the harness.
    pub truly_modified: Option<Timestamp>,
    pub usage: Usage,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Change {
    Creation,
    Contents,
    Attributes,
}

pub struct FileTimes {
    /// The real time at which the simulation started.
    started: Timestamp,
    pub(super) run_device: u64,
    /// The kernel reuses the device numbers of a dead node's mounts, so those count only with their node. A file in an overlay counts as
    /// its upper file.
    times: BTreeMap<(Identity, NodeId), Times>,
}

impl FileTimes {
    pub fn new(private_dir: &libc::stat) -> FileTimes {
        FileTimes {
            started: [private_dir.st_mtime, private_dir.st_mtime_nsec]
                .min([private_dir.st_atime, private_dir.st_atime_nsec]),
            run_device: private_dir.st_dev,
            times: BTreeMap::new(),
        }
    }

    /// Whether the kernel stamped this time during the simulation.
    pub(super) fn is_recent(&self, time: Timestamp) -> bool {
        time >= self.started
            && ClockId::CLOCK_REALTIME
                .now()
                .is_ok_and(|now| time <= [now.tv_sec(), now.tv_nsec()])
    }
}

impl Machine {
    pub(super) fn is_on_disk(&self, node: NodeId, [device, _]: Identity) -> bool {
        self.nodes[node]
            .files
            .disk
            .as_ref()
            .is_some_and(|disk| disk.device == device)
    }

    /// Whether a file's identity ends with its node, as in a tmpfs or an overlay.
    pub(super) fn is_on_own_mount(&self, node: NodeId, file: Identity) -> bool {
        self.times_key(node, file).1 != ROOT
    }

    fn times_key(&self, node: NodeId, file: Identity) -> (Identity, NodeId) {
        let (run, layer) = (self.file_times.run_device, &self.nodes[node].files.layer);
        let upper_file = layer.as_ref().and_then(|layer| layer.upper_file(file));
        let file @ [device, inode] = upper_file.unwrap_or(file);
        let is_shared = device == run
            || (self.project.as_ref()).is_some_and(|project| project.devices.contains(&device));
        if is_shared {
            (file, ROOT)
        } else if !self.is_on_disk(node, file) {
            (file, node)
        } else if inode == DISK_ROOT {
            let name = self.nodes[node].name.as_bytes();
            ([0, crc32c::crc32c(name).into()], ROOT)
        } else {
            ([run, inode], ROOT)
        }
    }

    /// The harness also looks into the mounts of other nodes.
    pub(super) fn times_of(&self, call: &Call, file: Identity) -> Option<Times> {
        let times = &self.file_times.times;
        let is_visible =
            |node| call.is_harness && self.processes.iter().any(|(_, it)| it.node == node);
        let elsewhere = || {
            times
                .range((file, 0)..=(file, NodeId::MAX))
                .find(|((_, node), _)| is_visible(*node))
                .map(|it| it.1)
        };
        times
            .get(&self.times_key(call.node, file))
            .or_else(elsewhere)
            .copied()
    }

    /// The times of a file that a subject has changed, if the file outlasts its node.
    pub(super) fn lasting_times(&mut self, node: NodeId, file: Identity) -> Option<&mut Times> {
        let key = self.times_key(node, file);
        self.file_times
            .times
            .get_mut(&key)
            .filter(|_| key.1 == ROOT)
    }

    pub(super) fn touch(&mut self, call: &Call, file: Identity, change: Change) -> &mut Times {
        let [now, truly] = [call.process, ROOT]
            .map(|process| Some(encode(self.read_clock(process, ClockKind::Wall), TIMESPEC)));
        let key = self.times_key(call.node, file);
        let times = self.file_times.times.entry(key).or_default();
        times.changed = now;
        if change != Change::Attributes {
            (times.modified, times.truly_modified) = (now, truly);
        }
        if change == Change::Creation {
            (times.accessed, times.born) = (now, now);
        }
        times
    }
}
