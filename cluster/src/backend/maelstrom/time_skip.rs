//! Time skipping for `fast: true`: while every node is idle, the clock jumps to the next event.
//!
//! A node is idle when all its threads sleep and all its output was read. It may be waiting for a message or for a
//! timer of its own, and the two are indistinguishable from outside. So time passes normally once the clients are done,
//! when nodes may need their timers to converge.
//!
//! The clock never goes back and never stands still, so the history keeps the real order of events. A node that is
//! wrongly considered idle only appears slow.

use std::fs;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::time::ClockId;
use nix::unistd::Pid;

use super::MaelstromBackend;
use super::node::Node;
use crate::clock::monotonic;

/// Interval for checking whether the nodes are idle.
pub const IDLE_POLL_INTERVAL: Duration = Duration::from_micros(20);

impl MaelstromBackend {
    /// Monotonic time plus the time skipped so far.
    pub(super) fn clock(&self) -> Duration {
        monotonic() + self.skipped
    }

    /// Skips to the next event, by at most `limit`. Returns false if a node is busy.
    pub(super) fn jump(&mut self, limit: Duration) -> bool {
        if !self.nodes.iter_mut().all(Node::is_idle) {
            return false;
        }
        let outputs = self.nodes.iter().flat_map(Node::readable);
        let mut outputs: Vec<PollFd> = outputs
            .map(|fd| PollFd::new(fd, PollFlags::POLLIN))
            .collect();
        if poll(&mut outputs, PollTimeout::ZERO) != Ok(0) {
            return false;
        }
        drop(outputs);
        let now = self.clock();
        let due = [self.network.next_due(), self.clients.next_due(now)];
        let due = due.into_iter().flatten().min();
        let next = due.map_or(Duration::MAX, |due| due.saturating_sub(now));
        self.skipped += limit.min(next);
        true
    }
}

/// The descendants of a process, each with its CPU time.
pub type IdleSnapshot = Vec<(i32, Duration)>;

/// Snapshots the descendants of a process, or returns `None` if any of their threads is awake. Two equal snapshots
/// prove that all slept at one moment in between: each thread was seen asleep, and none ran that could have woken it.
pub fn idle_snapshot(root: u32) -> Option<IdleSnapshot> {
    let mut processes = children(root, root)?;
    let mut next = 0;
    while let Some(&process) = processes.get(next) {
        next += 1;
        for thread in fs::read_dir(format!("/proc/{process}/task")).ok()? {
            let thread = thread.ok()?.file_name().to_str()?.parse().ok()?;
            let state = fs::read(format!("/proc/{process}/task/{thread}/stat")).ok()?;
            // The state follows the name, which may contain anything. R is runnable, D is uninterruptible I/O.
            let name_ends = state.iter().rposition(|byte| *byte == b')')?;
            if matches!(state.get(name_ends + 2), Some(b'R' | b'D') | None) {
                return None;
            }
            processes.extend(children(process, thread)?);
        }
    }
    let used = |process: &u32| {
        let process = *process as i32;
        let clock = ClockId::pid_cpu_clock_id(Pid::from_raw(process)).ok()?;
        Some((process, Duration::from(clock.now().ok()?)))
    };
    processes.iter().map(used).collect()
}

/// The children of a thread. If the kernel does not list them, time is never skipped.
fn children(process: u32, thread: u32) -> Option<Vec<u32>> {
    let text = fs::read_to_string(format!("/proc/{process}/task/{thread}/children")).ok()?;
    Some(text.split_ascii_whitespace().flat_map(str::parse).collect())
}
