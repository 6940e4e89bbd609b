//! Signals all processes of one program. Runs in a host's init, whose `/proc` lists only that host.

use std::collections::BTreeSet;
use std::fs;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use paxosctl_sim::lineage;

/// Stops a program's processes, and returns them.
pub(super) fn stop_tree(root: i32) -> BTreeSet<i32> {
    stop_all(vec![root], |pid, members| {
        is_related(pid, members) || program_of(pid) == Some(root)
    })
}

/// Stops the processes of all programs but `spared`, and returns them.
pub(super) fn stop_others(spared: &[i32]) -> BTreeSet<i32> {
    stop_all(Vec::new(), |pid, _| {
        program_of(pid).is_none_or(|program| !spared.contains(&program))
    })
}

/// Stops the processes in `found`, and all that belong with the members so far. A stopped process neither forks nor orphans a child
/// while the others are found.
fn stop_all(mut found: Vec<i32>, belongs: impl Fn(i32, &BTreeSet<i32>) -> bool) -> BTreeSet<i32> {
    let mut members = BTreeSet::new();
    loop {
        signal_each(found.iter().copied(), Signal::SIGSTOP);
        members.extend(found.drain(..));
        found.extend(processes().filter(|pid| !members.contains(pid) && belongs(*pid, &members)));
        if found.is_empty() {
            return members;
        }
    }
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
