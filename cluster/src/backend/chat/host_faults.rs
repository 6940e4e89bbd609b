//! Disk and clock faults for the chat's servers: fault rules for running servers, and file changes for stopped ones.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;

use paxosctl_engine::chat::durable;
use paxosctl_engine::fault::{LogRegion, UnsyncedPolicy};
use paxosctl_engine::under_test::{
    BackendError, Flipped, LostData, NodeAction, NodeChange, ServerDisks, written_bytes,
};
use paxosctl_faults::host::HostFaultRule;
use paxosctl_hosts::Disk;
use paxosctl_node::io::{RealDisk, forget_unsynced};

use super::ChatBackend;
use super::fault_rules::RuleUpdate;
use super::log_snapshots::{lose_unsynced, roll_back, unless_missing};
use super::node::Node;
use crate::process::{MACHINE_FILE, NodeSpec, RuntimeError, replace_file};

impl ChatBackend {
    /// Writes a server's disk and clock rules. If it never had any, removes those of an earlier cluster.
    pub(super) fn write_host_faults(&self, spec: &NodeSpec) -> Result<(), RuntimeError> {
        let path = spec.dir.join(MACHINE_FILE);
        let Some(table) = self.host_faults.table(&spec.name) else {
            let removed = unless_missing(fs::remove_file(&path));
            let doing = "remove";
            return removed.map(drop).map_err(|source| RuntimeError::File {
                doing,
                path,
                source,
            });
        };
        let json = serde_json::to_vec(table).expect("a machine table is JSON");
        replace_file(&path, &json)
    }

    /// Activates the rules on every server whose rules change.
    pub(super) fn set_host_faults(
        &mut self,
        rules: &[HostFaultRule],
    ) -> Result<Vec<NodeChange>, BackendError> {
        let names = self.host_faults.replace(rules);
        let table = RuleUpdate {
            label: "host fault table",
            generation: self.host_faults.generation(),
            write: ChatBackend::write_host_faults,
            loaded_generation: Node::host_faults_generation,
            refused: |node| &mut node.reported.machine_refused,
            loaded: |node, generation| NodeChange::Machine { node, generation },
            later: |node, generation| NodeChange::MachineLater { node, generation },
        };
        self.load_rules(&names, &table)
    }

    /// Modifies files in the directory of a stopped server.
    fn change_files<T>(
        &mut self,
        name: &str,
        change: impl FnOnce(&Path) -> io::Result<T>,
    ) -> Result<T, NodeChange> {
        let dir = self.target_node(name, NodeAction::Damage)?.spec.dir.clone();
        let changed = match self.runtime.hosts() {
            Some(hosts) => hosts.change_files(name, || change(&dir)),
            // The record of unsynced writes does not apply to the changed files.
            None => forget_unsynced(&dir).and_then(|()| change(&dir)),
        };
        changed.map_err(|error| change_failed(name, &dir, &error))
    }
}

impl ServerDisks for ChatBackend {
    fn flip(&mut self, name: &str, region: LogRegion, seed: u64) -> Result<Flipped, NodeChange> {
        let flipped = self.change_files(name, |dir| flip(&dir.join("log"), region, seed))?;
        flipped.ok_or_else(|| NodeChange::noop(name, "its log is empty"))
    }

    fn wipe(&mut self, name: &str) -> Result<u64, NodeChange> {
        self.change_files(name, |dir| {
            let bytes = wal_bytes(dir)?;
            fs::remove_dir_all(dir.join("log"))?;
            File::open(dir)?.sync_all()?;
            Ok(bytes)
        })
    }

    fn lose_power(
        &mut self,
        name: &str,
        keep: UnsyncedPolicy,
        seed: u64,
    ) -> Result<LostData, NodeChange> {
        let dir = self.target_node(name, NodeAction::Damage)?.spec.dir.clone();
        let hosts = self.runtime.hosts();
        let lost = hosts.map_or(Ok(None), |hosts| hosts.lose_power(name, keep, seed));
        let lost = lost.and_then(|lost| match lost {
            None => lose_unsynced(&dir, keep, seed),
            lost => Ok(lost),
        });
        let lost = lost.map_err(|error| change_failed(name, &dir, &error))?;
        let reason = "its disk is the machine's own, which keeps its power";
        lost.ok_or_else(|| NodeChange::noop(name, reason))
    }

    fn roll_back(&mut self, name: &str) -> Result<(), NodeChange> {
        match self.change_files(name, roll_back)? {
            Some(reason) => Err(NodeChange::noop(name, reason)),
            None => Ok(()),
        }
    }
}

fn change_failed(name: &str, dir: &Path, error: &io::Error) -> NodeChange {
    let log = dir.join("log");
    NodeChange::noop(name, &format!("cannot change {}: {error}", log.display()))
}

/// Changes one byte of the WAL to another value.
fn flip(log: &Path, region: LogRegion, seed: u64) -> io::Result<Option<Flipped>> {
    let disk = RealDisk::read_only(log).map_err(io::Error::other)?;
    let files = durable(segments(log)?, Arc::new(disk));
    Disk::flip_in(log, &files, region, seed)
}

/// Number of bytes written to the WAL in a server's directory.
pub(super) fn wal_bytes(dir: &Path) -> io::Result<u64> {
    let files = segments(&dir.join("log"))?;
    Ok(files.iter().map(|(_, length)| length).sum())
}

/// The WAL's segment files in order, each with its written length.
pub(super) fn segments(log: &Path) -> io::Result<Vec<(String, u64)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(log)? {
        let entry = entry?;
        if let Ok(name) = entry.file_name().into_string()
            && name.ends_with(".log")
        {
            files.push((name, written_bytes(&fs::read(entry.path())?)));
        }
    }
    files.sort_unstable();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flip_changes_one_byte() {
        let dir = tempfile::tempdir().expect("a directory");
        for seed in 0..50 {
            // Blank space follows.
            let first = [[7; 300], [0; 300]].concat();
            fs::write(dir.path().join("00000001.log"), first).expect("written");
            fs::write(dir.path().join("00000002.log"), [7; 100]).expect("written");
            let flipped = flip(dir.path(), LogRegion::Anywhere, seed).expect("changed");
            let mut all = fs::read(dir.path().join("00000001.log")).expect("read");
            assert!(all.drain(300..).all(|byte| byte == 0));
            all.extend(fs::read(dir.path().join("00000002.log")).expect("read"));
            let changed: Vec<usize> = (0..400).filter(|&at| all[at] != 7).collect();
            let Flipped {
                file,
                offset,
                from,
                to,
            } = flipped.expect("it is not empty");
            let base = if file == "00000001.log" { 0 } else { 300 };
            assert_eq!(changed, [base + offset as usize]);
            assert_eq!((from, to), (7, all[changed[0]]));
        }
    }
}
