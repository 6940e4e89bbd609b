//! Signals all processes of one program. Runs in a host's init, whose `/proc` lists only that host.

use std::collections::BTreeSet;
use std::fs;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use paxosctl_sim::lineage;

/// Stops a program's processes, and returns them. A stopped process neither forks nor orphans a child while the others are found.
pub(super) fn stop_tree(root: i32) -> BTreeSet<i32> {
    let (mut members, mut found) = (BTreeSet::new(), vec![root]);
    while !found.is_empty() {
        signal_each(found.iter().copied(), Signal::SIGSTOP);
        members.extend(found.drain(..));
        let others = processes().filter(|pid| !members.contains(pid));
        found.extend(
            others.filter(|&pid| is_related(pid, &members) || program_of(pid) == Some(root)),
        );
    }
    members
}

pub(super) fn signal_each(pids: impl IntoIterator<Item = i32>, signal: Signal) {
    for pid in pids {
        // The process may have exited.
        let _ = kill(Pid::from_raw(pid), signal);
    }
}

/// Whether the parent of a process, or the leader of its group or session, is among `members`.
fn is_related(pid: i32, members: &BTreeSet<i32>) -> bool {
    let stat = fs::read(format!("/proc/{pid}/stat")).unwrap_or_default();
    let stat = String::from_utf8_lossy(&stat);
    // The name may contain anything. The state follows it, and then the three ids.
    let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
    fields
        .skip(1)
        .take(3)
        .any(|id| id.parse().is_ok_and(|id| members.contains(&id)))
}

fn program_of(pid: i32) -> Option<i32> {
    lineage::program_of(&fs::read_to_string(format!("/proc/{pid}/limits")).ok()?)
}

/// All processes of the host except init.
pub(super) fn processes() -> impl Iterator<Item = i32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| *pid != 1)
}
