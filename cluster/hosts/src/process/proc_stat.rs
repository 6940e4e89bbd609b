//! Parses `/proc/PID/stat`: a process's state, and an identity that survives PID reuse.

use std::fs;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Unique identity of a process. A PID is reused, but a PID with its start time is unique until the next boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The PID, valid while the process lives.
    pub pid: u32,
    /// Clock ticks between boot and the start of the process: field 22 of `/proc/PID/stat`.
    pub start_ticks: u64,
}

/// The fields of `/proc/PID/stat` that matter here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProcStat {
    /// `R`, `S`, `D`, `T` (stopped), `t` (traced), `Z` (zombie), `X` (dead), …
    pub state: char,
    /// Process group ID.
    pub group: u32,
    /// Number of threads in the process.
    pub threads: u32,
    /// See [`Identity::start_ticks`].
    pub start_ticks: u64,
    /// CPU time used so far by the process, or by the one thread.
    pub cpu: Duration,
    /// CPU time of the children that it has waited for.
    pub(crate) reaped_cpu: Duration,
}

/// Length of a clock tick (`USER_HZ`).
const TICK: Duration = Duration::from_millis(10);

impl ProcStat {
    /// Reads a process's status. `None` if there is no such process.
    pub fn read(pid: u32) -> Option<ProcStat> {
        parse(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
    }

    /// Reads the status of one thread of this process.
    pub fn read_own_thread(thread: i32) -> Option<ProcStat> {
        parse(&fs::read_to_string(format!("/proc/self/task/{thread}/stat")).ok()?)
    }

    /// Whether the process has fully exited. A zombie with other threads left has lost only its main thread, and still
    /// holds its files, ports and memory.
    pub fn is_gone(self) -> bool {
        self.has_ended() && self.threads <= 1
    }

    /// Whether this thread has exited.
    fn has_ended(self) -> bool {
        matches!(self.state, 'Z' | 'X' | 'x')
    }
}

impl Identity {
    /// The identity of the process that has this PID now. `None` if there is none, or it is a zombie.
    pub fn from_pid(pid: u32) -> Option<Identity> {
        ProcStat::read(pid)
            .filter(|stat| !stat.is_gone())
            .map(|stat| Identity {
                pid,
                start_ticks: stat.start_ticks,
            })
    }

    /// The process's current status. `None` if it is gone, even if its PID was reused.
    pub fn stat(self) -> Option<ProcStat> {
        ProcStat::read(self.pid)
            .filter(|stat| stat.start_ticks == self.start_ticks && !stat.is_gone())
    }

    /// Whether the process is running or stopped.
    pub fn is_alive(self) -> bool {
        self.stat().is_some()
    }

    /// Whether every thread of the process is stopped.
    pub fn is_stopped(self) -> bool {
        if !self.is_alive() {
            return false;
        }
        let Ok(threads) = fs::read_dir(format!("/proc/{}/task", self.pid)) else {
            return false;
        };
        threads
            .flatten()
            .filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok())
            .filter_map(|text| parse(&text))
            .all(|stat| stat.state == 'T' || stat.has_ended())
    }

    /// Whether the group that this process was started to lead has no running member left.
    pub fn group_is_empty(self) -> bool {
        // If the leader's PID was reused, the kernel found the group ID free.
        if ProcStat::read(self.pid).is_some_and(|stat| stat.start_ticks != self.start_ticks) {
            return true;
        }
        let Ok(processes) = fs::read_dir("/proc") else {
            return !self.is_alive();
        };
        !processes
            .flatten()
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
            .filter_map(ProcStat::read)
            .any(|stat| stat.group == self.pid && !stat.is_gone())
    }
}

/// The second field is the program's name in parentheses, and may hold spaces and parentheses
/// itself, so fields are counted from the last `)`.
fn parse(text: &str) -> Option<ProcStat> {
    let (_, rest) = text.rsplit_once(") ")?;
    let mut fields = rest.split_ascii_whitespace();
    let state = fields.next()?.chars().next()?;
    // Fields 5 (group), 14 and 15 (user and system time), 16 and 17 (those of children), 20 (threads), 22 (start).
    let group = fields.nth(1)?.parse().ok()?;
    let mut time = |skipped| Some(TICK * fields.nth(skipped)?.parse::<u32>().ok()?);
    let (cpu, reaped_cpu) = (time(8)? + time(0)?, time(0)? + time(0)?);
    let threads = fields.nth(2)?.parse().ok()?;
    let start_ticks = fields.nth(1)?.parse().ok()?;
    Some(ProcStat {
        state,
        group,
        threads,
        start_ticks,
        cpu,
        reaped_cpu,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_a_stat_line_whatever_the_name() {
        let line = "4242 (a) b (c) T 1 4242 7 0 -1 4194304 90 0 0 0 1 2 3 4 20 0 3 0 987654 1 2 3";
        assert_eq!(
            parse(line),
            Some(ProcStat {
                state: 'T',
                group: 4242,
                threads: 3,
                start_ticks: 987_654,
                cpu: Duration::from_millis(30),
                reaped_cpu: Duration::from_millis(70),
            })
        );
        assert_eq!(parse("garbage"), None);
        assert_eq!(parse("1 (x) R 1"), None);
    }

    #[test]
    fn a_process_is_gone_when_its_last_thread_ended() {
        // A server with many threads is like this for a moment after SIGKILL.
        let with = |threads: u32| {
            let line = format!("7 (x) Z 1 7 7 0 -1 4 0 0 0 0 1 2 0 0 20 0 {threads} 0 9");
            parse(&line).expect("a line")
        };
        assert!(with(1).is_gone());
        assert!(!with(2).is_gone());
    }

    #[test]
    fn our_own_process_is_alive_and_known() {
        let me = Identity::from_pid(std::process::id()).expect("this process runs");
        assert!(me.is_alive());
        assert!(!me.is_stopped());
    }

    #[test]
    fn a_reused_pid_is_another_process() {
        let me = Identity::from_pid(std::process::id()).expect("this process runs");
        let earlier = Identity {
            start_ticks: me.start_ticks - 1,
            ..me
        };
        assert!(!earlier.is_alive());
        assert!(earlier.group_is_empty());
    }
}
