//! Offline disk damage, independent of how a backend stores its disks.

use paxosctl_faults::host::{Flipped, LogRegion, LostData, UnsyncedPolicy};
use paxosctl_text::sanitize;

use super::NodeChange;
use crate::fault::DiskDamage;

/// Access to the servers' disks. A disk is modified only while its server is down. An error is the no-op change that
/// gives the reason.
pub trait ServerDisks {
    /// Corrupts one byte of the stored data.
    fn flip(&mut self, node: &str, region: LogRegion, seed: u64) -> Result<Flipped, NodeChange>;

    /// Removes all data and returns its size in bytes.
    fn wipe(&mut self, node: &str) -> Result<u64, NodeChange>;

    /// Simulates a power loss by discarding unsynced data according to `keep`.
    fn lose_power(
        &mut self,
        node: &str,
        keep: UnsyncedPolicy,
        seed: u64,
    ) -> Result<LostData, NodeChange>;

    /// Restores the disk to its state at the start of the run.
    fn roll_back(&mut self, node: &str) -> Result<(), NodeChange>;

    /// Damages one disk.
    fn damage(&mut self, name: &str, damage: DiskDamage, seed: u64) -> NodeChange {
        let node = name.to_owned();
        let changed = match damage {
            DiskDamage::FlipByte { place: region } => {
                (self.flip(name, region, seed)).map(|byte| NodeChange::flipped(node, byte))
            }
            DiskDamage::Wipe => self
                .wipe(name)
                .map(|bytes| NodeChange::Wiped { node, bytes }),
            DiskDamage::PowerLoss { keep } => {
                (self.lose_power(name, keep, seed)).map(|lost| NodeChange::PowerLost {
                    node,
                    bytes: lost.bytes,
                    files: lost.files,
                    old_bytes: lost.old_bytes,
                    failed_bytes: lost.failed_bytes,
                })
            }
            DiskDamage::RollBack => self
                .roll_back(name)
                .map(|()| NodeChange::RolledBack { node }),
        };
        changed.unwrap_or_else(|nothing| nothing)
    }

    /// Damages the disks of these servers, each with a different seed.
    fn damage_all(&mut self, names: &[String], damage: DiskDamage, seed: u64) -> Vec<NodeChange> {
        let each = names.iter().zip(0..);
        each.map(|(name, number)| self.damage(name, damage, seed.wrapping_add(number)))
            .collect()
    }
}

impl NodeChange {
    /// The change that records a flipped byte on a node's disk.
    pub fn flipped(node: String, byte: Flipped) -> NodeChange {
        NodeChange::Flipped {
            node,
            file: byte.file,
            offset: byte.offset,
            from: byte.from,
            to: byte.to,
        }
    }
}

/// Formats paths as a list, sanitized for a terminal: `a, b, c and 7 more`.
pub fn format_file_list(files: &[String], max: usize) -> String {
    let (listed, others) = files.split_at(files.len().min(max));
    let listed = sanitize(&listed.join(", "));
    match others.len() {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}

/// Reason that a log cannot be rolled back to its copy, if any. Both are given as files with their written lengths.
pub fn why_no_roll_back<F: PartialEq>(copy: Option<&F>, log: &F) -> Option<&'static str> {
    match copy {
        None => Some("no snapshot of its log was taken"),
        Some(copy) => (copy == log).then_some("it has written nothing since the snapshot"),
    }
}
