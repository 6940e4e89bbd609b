//! Damages the disk of a server that is down.

use std::io;

use paxosctl_engine::fault::{DiskDamage, FilePattern, LogRegion, UnsyncedPolicy};
use paxosctl_engine::under_test::{
    Action, Flipped, LostData, NodeChange, ServerDisks, format_file_list,
};
use paxosctl_hosts::Disk;

use super::disks::NO_FAULT_DISK;
use crate::backend::external::journal::Journal;
use crate::backend::external::monitors::Monitors;
use crate::backend::external::nodes::Nodes;
use crate::redact::{mask, mask_all};

/// Ends the host of a stopped server, and returns its disk. The error is the no-op that gives the reason.
pub fn take_offline(
    name: &str,
    nodes: &mut Nodes,
    monitors: &mut Monitors,
    journal: &mut Journal,
) -> Result<Disk, NodeChange> {
    let index = nodes
        .server_index(name)
        .map_err(|_| NodeChange::never_started(name))?;
    let server = nodes.server(index);
    if server.is_up(None) && !server.sandbox.is_stopping() {
        return Err(NodeChange::noop(name, "it is up"));
    }
    let disk = server.disk.clone();
    let disk = disk.ok_or_else(|| NodeChange::noop(name, NO_FAULT_DISK))?;
    monitors
        .storage_mut()
        .before_disk_fault(index, nodes, journal);
    // Ending the host discards its page cache.
    nodes.server_mut(index).sandbox.power_off();
    Ok(disk)
}

/// The disk of a server that is down.
struct OfflineDisk<'a>(&'a Disk);

impl ServerDisks for OfflineDisk<'_> {
    fn flip(&mut self, name: &str, region: LogRegion, seed: u64) -> Result<Flipped, NodeChange> {
        let flipped = self
            .0
            .flip(region, seed)
            .map_err(|error| unchanged(name, &error))?;
        flipped
            .map(mask_flipped)
            .ok_or_else(|| NodeChange::noop(name, "its files are empty"))
    }

    fn wipe(&mut self, name: &str) -> Result<u64, NodeChange> {
        self.0.wipe().map_err(|error| unchanged(name, &error))
    }

    fn lose_power(
        &mut self,
        name: &str,
        keep: UnsyncedPolicy,
        seed: u64,
    ) -> Result<LostData, NodeChange> {
        let lost = self.0.lose_unsynced(seed, keep, false);
        let mut lost = lost.map_err(|error| unchanged(name, &error))?;
        lost.files = mask_all(lost.files);
        Ok(lost)
    }

    fn roll_back(&mut self, name: &str) -> Result<(), NodeChange> {
        self.0.roll_back().map_err(|error| unchanged(name, &error))
    }
}

/// Executes an action that damages the disk of its one node. That may take long.
pub fn damage(disk: &Disk, action: &Action) -> NodeChange {
    match action {
        Action::Damage {
            nodes,
            damage,
            files: None,
            seed,
        } => OfflineDisk(disk).damage(&nodes[0], *damage, *seed),
        Action::Damage {
            nodes,
            damage,
            files: Some(files),
            seed,
        } => {
            let node = &nodes[0];
            let changed = damage_files(disk, node.clone(), *damage, files, *seed).transpose();
            let changed =
                changed.unwrap_or_else(|| Ok(NodeChange::noop(node, &no_such_files(disk, files)?)));
            changed.unwrap_or_else(|error| unchanged(node, &error))
        }
        _ => unreachable!("it damages no disk"),
    }
}

fn unchanged(node: &str, error: &io::Error) -> NodeChange {
    NodeChange::noop(node, &mask(&format!("its disk cannot be changed: {error}")))
}

fn mask_flipped(mut flipped: Flipped) -> Flipped {
    flipped.file = mask(&flipped.file);
    flipped
}

/// `None` if the pattern matches nothing that could be damaged.
fn damage_files(
    disk: &Disk,
    node: String,
    damage: DiskDamage,
    pattern: &FilePattern,
    seed: u64,
) -> io::Result<Option<NodeChange>> {
    Ok(match damage {
        DiskDamage::FlipByte { place } => {
            let byte = disk.flip_files(pattern, place, seed)?;
            byte.map(|byte| NodeChange::flipped(node, mask_flipped(byte)))
        }
        DiskDamage::Wipe => {
            let removed = disk.remove_files(pattern)?.into_iter();
            let files = mask_all(removed.map(|(file, _)| file));
            (!files.is_empty()).then_some(NodeChange::FilesRemoved { node, files })
        }
        DiskDamage::RollBack => {
            let files = mask_all(disk.restore_files(pattern)?);
            (!files.is_empty()).then_some(NodeChange::FilesRestored { node, files })
        }
        DiskDamage::PowerLoss { .. } => {
            Some(NodeChange::noop(&node, "a power loss affects all files"))
        }
    })
}

/// Message that lists the existing files, most recently written first.
fn no_such_files(disk: &Disk, pattern: &FilePattern) -> io::Result<String> {
    let written = disk
        .files(None)?
        .into_iter()
        .filter(|(_, bytes)| *bytes > 0);
    let files = mask_all(written.rev().map(|(file, _)| file));
    Ok(match files.is_empty() {
        true => "its files are empty".to_owned(),
        false => format!(
            "nothing is stored in `{pattern}`; it has {}",
            format_file_list(&files, 6)
        ),
    })
}
