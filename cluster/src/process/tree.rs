//! Finds the descendants of processes, and reads their CPU time, from `/proc`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

/// The parent of each process on the machine.
#[derive(Debug, Default)]
pub(super) struct ProcessTree {
    parents: BTreeMap<u32, u32>,
}

impl ProcessTree {
    /// Reads the processes that have started since the last call, and forgets those that have exited.
    pub fn refresh(&mut self) {
        let known = std::mem::take(&mut self.parents);
        for pid in ids("/proc") {
            let parent = known.get(&pid).copied();
            let parent = parent.or_else(|| stat_sum(pid, PARENT).map(|parent| parent as u32));
            self.parents.extend(parent.map(|parent| (pid, parent)));
        }
        // The children of an exited process have a new parent.
        let live: BTreeSet<u32> = self.parents.keys().copied().collect();
        for (pid, parent) in &mut self.parents {
            if *parent != 0 && !live.contains(parent) {
                *parent = stat_sum(*pid, PARENT).unwrap_or(0) as u32;
            }
        }
    }

    /// Each process that is one of `roots` or descends from one, with that root.
    pub fn members(&self, roots: &[u32]) -> Vec<(u32, u32)> {
        let root_of = |pid: &u32| {
            let ancestors = std::iter::successors(Some(pid), |pid| self.parents.get(pid));
            // Reused PIDs can form a cycle.
            let root = (ancestors.take(self.parents.len())).find(|pid| roots.contains(pid))?;
            Some((*pid, *root))
        };
        self.parents.keys().filter_map(root_of).collect()
    }
}

/// The descendants of a process that are in a PID namespace below its own, by their PID in that namespace.
pub(crate) fn nested_pids(root: u32) -> BTreeMap<u32, u32> {
    let pids = |pid: u32| -> Option<Vec<u32>> {
        let status = fs::read(format!("/proc/{pid}/status")).ok()?;
        let status = String::from_utf8_lossy(&status);
        let pids = status
            .lines()
            .find_map(|line| line.strip_prefix("NSpid:"))?;
        pids.split_whitespace()
            .map(|pid| pid.parse().ok())
            .collect()
    };
    let depth = pids(root).map_or(1, |own| own.len());
    let mut tree = ProcessTree::default();
    tree.refresh();
    let members = tree.members(&[root]).into_iter();
    members
        .filter_map(|(pid, _)| Some((*pids(pid)?.get(depth)?, pid)))
        .collect()
}

/// Ranges of fields of `/proc/PID/stat`, numbered as in proc(5).
type Fields = std::ops::RangeInclusive<usize>;
const PARENT: Fields = 4..=4;
pub(super) const OWN_TICKS: Fields = 14..=15;
pub(super) const TICKS_WITH_REAPED_CHILDREN: Fields = 14..=17;

pub(super) fn stat_sum(pid: u32, fields: Fields) -> Option<u64> {
    let bytes = fs::read(format!("/proc/{pid}/stat")).ok()?;
    // Field 2 is the name, which may contain anything.
    let text = String::from_utf8_lossy(&bytes);
    let rest = text.rsplit_once(") ")?.1.split(' ');
    let wanted = rest.skip(fields.start() - 3).take(fields.count());
    wanted.map(|field| field.parse::<u64>().ok()).sum()
}

/// The numeric entries of a directory.
pub(super) fn ids(dir: &str) -> impl Iterator<Item = u32> + use<> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_descends_from_its_parent_and_not_the_reverse() {
        let (own, parent) = (std::process::id(), std::os::unix::process::parent_id());
        let mut tree = ProcessTree::default();
        tree.refresh();
        assert!(tree.members(&[parent]).contains(&(own, parent)));
        assert!(tree.members(&[own]).iter().all(|(pid, _)| *pid != parent));
    }
}
