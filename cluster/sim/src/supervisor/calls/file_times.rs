//! The virtual timestamps of files. The kernel's own are in real time, so every call that stamps a file is intercepted.
//!
//! The run's directory is one file system, which breakable disks pass through with its inode numbers. Its times therefore outlast a
//! power loss, after which a server is a new node.

use std::collections::BTreeMap;

use nix::time::ClockId;

use super::Call;
use super::time::{TIMESPEC, encode};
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
    /// The kernel reuses the device numbers of a dead node's mounts, so those count only with their node.
    times: BTreeMap<(Identity, NodeId), Times>,
    /// The keys of the files that subjects changed through an overlay, by their inode number in its upper directory. The harness
    /// looks for data there.
    upper_files: BTreeMap<u64, (Identity, NodeId)>,
    /// The results of [`Machine::is_layer`], by node and device.
    layers: BTreeMap<(NodeId, u64), bool>,
}

impl FileTimes {
    pub fn new(private_dir: &libc::stat) -> FileTimes {
        FileTimes {
            started: [private_dir.st_mtime, private_dir.st_mtime_nsec]
                .min([private_dir.st_atime, private_dir.st_atime_nsec]),
            run_device: private_dir.st_dev,
            times: BTreeMap::new(),
            upper_files: BTreeMap::new(),
            layers: BTreeMap::new(),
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

    fn times_key(&self, node: NodeId, file: Identity) -> (Identity, NodeId) {
        let run = self.file_times.run_device;
        match file[0] == run || (self.is_on_disk(node, file) && file[1] != DISK_ROOT) {
            true => ([run, file[1]], ROOT),
            false if self.is_on_disk(node, file) => (
                [0, crc32c::crc32c(self.nodes[node].name.as_bytes()).into()],
                ROOT,
            ),
            false => (file, node),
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
        let in_overlay = || {
            let is_upper = call.is_harness && file[0] == self.file_times.run_device;
            times.get(is_upper.then(|| self.file_times.upper_files.get(&file[1]))??)
        };
        times
            .get(&self.times_key(call.node, file))
            .or_else(elsewhere)
            .or_else(in_overlay)
            .copied()
    }

    /// Whether a device stands for a layer of an overlay. Such a device is not that of any mount.
    fn is_layer(&mut self, call: &Call, device: u64) -> bool {
        let is_memory = device == self.nodes[call.node].files.memory_device;
        let known = self.file_times.layers.entry((call.node, device));
        *known.or_insert_with(|| {
            let (mounts, number) = (
                call.tid.proc_file("mountinfo"),
                format!("{}:{}", libc::major(device), libc::minor(device)),
            );
            let mut devices = mounts.lines().filter_map(|line| line.split(' ').nth(2));
            !is_memory && mounts.contains(" - overlay ") && devices.all(|mounted| mounted != number)
        })
    }

    pub(super) fn touch(&mut self, call: &Call, file: Identity, change: Change) -> &mut Times {
        let [now, truly] = [call.process, ROOT]
            .map(|process| Some(encode(self.read_clock(process, ClockKind::Wall), TIMESPEC)));
        let key = self.times_key(call.node, file);
        if key.1 != ROOT && self.is_layer(call, file[0]) {
            self.file_times.upper_files.insert(file[1], key);
        }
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
