//! Stops a server gracefully, one process at a time, the last written first.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use nix::sys::signal::Signal;
use nix::unistd::Pid;
use paxosctl_engine::under_test::ExpectedExit;
use paxosctl_sim::lineage::program_of;

use super::{Server, ServerProcess};
use crate::clock::monotonic;

/// The time that a process gets in the final stop.
const STOP_STEP_TIMEOUT: Duration = Duration::from_secs(1);

/// The least time between two scans of a stopping program's processes. A scan reads `/proc`, which is slow in a simulation.
const ORPHAN_SCAN_INTERVAL: Duration = Duration::from_millis(100);

/// A process's place in the shutdown of its server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StopTurn {
    Queued,
    /// It was signalled at this monotonic time, and no other process since.
    Current(Duration),
    Past,
}

/// A process of the host, as `/proc/PID/status` shows it.
struct Member {
    parent: Pid,
    has_handler: bool,
}

impl Member {
    fn read(pid: Pid, signal: Signal) -> Option<Member> {
        let status = fs::read(format!("/proc/{pid}/status")).ok()?;
        let status = String::from_utf8_lossy(&status);
        let field = |name: &str| {
            status
                .lines()
                .find_map(|line| line.strip_prefix(name))
                .map(str::trim)
        };
        let caught = u64::from_str_radix(field("SigCgt:")?, 16).ok()?;
        Some(Member {
            parent: Pid::from_raw(field("PPid:")?.parse().ok()?),
            has_handler: caught & (1 << (signal as u32 - 1)) != 0,
        })
    }
}

impl ServerProcess {
    fn has_had_turn(&self) -> bool {
        matches!(self.stop_turn, Some(StopTurn::Current(_) | StopTurn::Past))
    }
}

impl Server {
    /// Judges each exit from now on as a part of a shutdown.
    pub fn expect_exit(&mut self) {
        self.skip_output(None);
        for process in &mut self.programs {
            process.ending = ExpectedExit::Asked;
        }
    }

    /// Begins the shutdown. Call [`Server::stop_next_process`] whenever [`Server::is_stop_step_over`].
    pub fn shut_down(&mut self) {
        self.expect_exit();
        for process in &mut self.programs {
            process.stop_turn = Some(StopTurn::Queued);
        }
        self.stop_next_process();
    }

    /// The index of the process whose turn is next. A process that was restarted alone is the last of `programs`.
    fn next_to_stop(&self) -> Option<usize> {
        let written = |index: &usize| {
            let mut processes = self.spec.start.iter();
            processes.position(|process| process.name == self.programs[*index].name)
        };
        let is_queued = |index: &usize| self.programs[*index].stop_turn == Some(StopTurn::Queued);
        let queued = (0..self.programs.len()).filter(is_queued);
        queued.max_by_key(written)
    }

    /// Asks the next process to stop. Returns whether there was one.
    pub fn stop_next_process(&mut self) -> bool {
        let Some(index) = self.next_to_stop() else {
            return false;
        };
        for process in self.programs.iter_mut().filter(|own| own.has_had_turn()) {
            process.stop_turn = Some(StopTurn::Past);
        }
        self.programs[index].stop_turn = Some(StopTurn::Current(monotonic()));
        let name = self.programs[index].name.clone();
        if self.spec.stop.is_none() || self.programs[index].is_daemon {
            self.skip_output(Some(&name));
            self.note_stop(index);
            // The last turn includes the processes of commands, and those that an earlier start left behind.
            self.signal_tree(index, self.next_to_stop().is_none());
            self.pause_process(Some(&name), false);
        } else {
            self.stop(&name);
        }
        self.sandbox.resume();
        true
    }

    /// Sends the stop signal to those of a program's processes that have not had it, except the descendants of a process that
    /// handles it. Such a process stops its own children, as Celery does, whereas a wrapper such as `sh -c` would orphan them.
    fn signal_tree(&mut self, index: usize, includes_strays: bool) {
        let (signal, mut members) = (self.stop_signal(), self.members());
        self.programs[index].scanned_at = monotonic();
        let own = &self.programs[index];
        let is_own = |&(pid, program): &(Pid, _)| program == Some(own.inner_pid) || pid == own.pid;
        let is_stray = |program| (self.programs.iter()).all(|own| Some(own.inner_pid) != program);
        members.retain(|member| is_own(member) || (includes_strays && is_stray(member.1)));
        let read = |&(pid, _): &(Pid, _)| Some((pid, Member::read(pid, signal)?));
        let tree = BTreeMap::from_iter(members.iter().filter_map(read));
        let parent = |pid: &Pid| Some(tree[pid].parent).filter(|parent| tree.contains_key(parent));
        let lineage = |pid: Pid| std::iter::successors(Some(pid), parent).take(tree.len());
        members.retain(|(pid, _)| tree.contains_key(pid));
        let (orphans, attached): (Vec<_>, Vec<_>) = members.into_iter().partition(|member| {
            is_own(member) && lineage(member.0).all(|ancestor| ancestor != own.pid)
        });
        let signalled = &mut self.programs[index].signalled;
        signalled.retain(|pid, _| tree.contains_key(pid));
        for group in [attached, orphans] {
            for (pid, _) in group {
                let is_shielded = lineage(pid).skip(1).any(|ancestor| {
                    *signalled
                        .get(&ancestor)
                        .unwrap_or(&tree[&ancestor].has_handler)
                });
                if !is_shielded && !signalled.contains_key(&pid) {
                    signalled.insert(pid, tree[&pid].has_handler);
                    self.sandbox.host.signal(pid, signal);
                }
            }
            // A process that drains may still need a daemon.
            if signalled.values().any(|has_handler| *has_handler) {
                break;
            }
        }
    }

    /// Sends the stop signal to the processes that a handler has left behind since the last call.
    pub(super) fn signal_orphans(&mut self) {
        for index in 0..self.programs.len() {
            let own = &self.programs[index];
            if !own.signalled.is_empty() && monotonic() >= own.scanned_at + ORPHAN_SCAN_INTERVAL {
                self.signal_tree(index, false);
            }
        }
    }

    /// Advances a shutdown in which each process has the whole grace period. That of the current process ends at `kill_at`.
    pub fn advance_shutdown(&mut self, kill_at: Duration) {
        let is_overdue = monotonic() >= kill_at;
        if self.next_to_stop().is_none() {
            if is_overdue {
                self.signal(None, Signal::SIGKILL);
            }
        } else if is_overdue || self.is_stop_step_over() {
            if is_overdue {
                self.kill_signalled();
            }
            self.stop_next_process();
            let grace_period = self.spec.options.grace_period();
            self.sandbox.stop_by(monotonic() + grace_period);
        }
    }

    /// Kills the processes that have had their turn, with their descendants.
    fn kill_signalled(&mut self) {
        self.killed_at = Some(monotonic());
        for (member, program) in self.members() {
            let mut signalled = self.programs.iter().filter(|own| own.has_had_turn());
            if signalled.any(|own| program == Some(own.inner_pid)) {
                self.sandbox.host.signal(member, Signal::SIGKILL);
            }
        }
    }

    /// Whether the process that was last asked to stop has exited with its descendants, or has had its time.
    pub fn is_stop_step_over(&mut self) -> bool {
        let current = self.programs.iter().find_map(|own| match own.stop_turn {
            Some(StopTurn::Current(since)) => Some((own, since)),
            _ => None,
        });
        let Some((process, since)) = current else {
            return true;
        };
        let (has_ended, program) = (
            process.ended.is_some() || process.is_daemon,
            Some(process.inner_pid),
        );
        let deadline = self.sandbox.kill_at().unwrap_or(since + STOP_STEP_TIMEOUT);
        if monotonic() >= deadline {
            true
        } else if self.next_to_stop().is_none() {
            self.exit_status(None).is_some()
        } else {
            has_ended && self.members().iter().all(|(_, own)| *own != program)
        }
    }

    /// Whether a process other than this one has been asked to stop. The only process of a server is `None`.
    pub fn has_stopped_other_than(&self, process: Option<&str>) -> bool {
        let mut processes = self.programs.iter();
        processes.any(|own| own.has_had_turn() && !own.matches(process))
    }

    /// Whether a process has exited although nothing asked it to.
    pub fn has_died(&self) -> bool {
        let mut processes = self.programs.iter();
        processes.any(|own| own.ended.is_some() && own.ending == ExpectedExit::Unasked)
    }

    /// All processes of the host, each with the inner PID of the program that it descends from.
    fn members(&mut self) -> Vec<(Pid, Option<i32>)> {
        let program = |pid| program_of(&fs::read_to_string(format!("/proc/{pid}/limits")).ok()?);
        let alive = self.sandbox.host.alive().into_iter();
        alive.map(|pid| (pid, program(pid))).collect()
    }
}
