//! Kills all processes of one program. Runs in a host's init, whose `/proc` lists only that host.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};

use nix::sys::resource::{RLIM_INFINITY, Resource, setrlimit};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// Each process is stopped first, so that it neither forks nor orphans a child while the others are found.
pub(super) fn kill_tree(root: i32) {
    let marker = marker_of(root).filter(|own| Some(own) != marker_of(1).as_ref());
    let (mut members, mut found) = (BTreeSet::new(), vec![root]);
    while !found.is_empty() {
        for pid in found.drain(..) {
            let _ = kill(Pid::from_raw(pid), Signal::SIGSTOP);
            members.insert(pid);
        }
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let others = pids.filter(|pid| *pid != 1 && !members.contains(pid));
        found.extend(others.filter(|&pid| {
            is_related(pid, &members) || (marker.is_some() && marker_of(pid) == marker)
        }));
    }
    for pid in members {
        let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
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

/// Gives a program its own limit on file locks. Linux ignores that limit, and unlike a variable or a session, every descendant keeps it.
pub(super) fn mark(command: &mut Command) {
    static NEXT: AtomicU64 = AtomicU64::new(1 << 32);
    let marker = NEXT.fetch_add(1, Ordering::Relaxed);
    // SAFETY: the closure only makes a system call.
    unsafe {
        command
            .pre_exec(move || setrlimit(Resource::RLIMIT_LOCKS, marker, RLIM_INFINITY).or(Ok(())))
    };
}

fn marker_of(pid: i32) -> Option<String> {
    let limits = fs::read_to_string(format!("/proc/{pid}/limits")).ok()?;
    limits
        .lines()
        .find(|line| line.starts_with("Max file locks"))
        .map(str::to_owned)
}
