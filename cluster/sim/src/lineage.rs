//! Attributes processes, and their crashes, to the program that a host started.
//!
//! Each program gets its PID as its limit on file locks. Linux ignores that limit, and unlike a variable, a session or a parent,
//! every descendant keeps it.

use std::time::Duration;

use nix::sys::resource::{RLIM_INFINITY, Resource, setrlimit};
use serde::{Deserialize, Serialize};

/// The signals with which a program error ends a process.
pub const CRASH_SIGNALS: [i32; 7] = [
    libc::SIGILL,
    libc::SIGTRAP,
    libc::SIGABRT,
    libc::SIGBUS,
    libc::SIGFPE,
    libc::SIGSEGV,
    libc::SIGSYS,
];

/// The limit that stands for PID 0. No machine is configured with a limit near it.
const MARK_BASE: u64 = 1 << 32;

/// A descendant of a program died of one of [`CRASH_SIGNALS`] that no other process sent.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ChildCrash {
    /// The program's PID inside its host.
    pub program: i32,
    /// The descendant's command name.
    pub name: String,
    pub signal: i32,
    /// On the harness's monotonic clock.
    pub at: Duration,
}

/// Makes this process a program. It only makes system calls, and so may run between `fork` and `execve`.
pub fn mark_program() {
    let mark = MARK_BASE + u64::from(std::process::id());
    let _ = setrlimit(Resource::RLIMIT_LOCKS, mark, RLIM_INFINITY);
}

/// The PID inside its host of the program that a process is, or descends from. `limits` is the text of `/proc/PID/limits`.
pub fn program_of(limits: &str) -> Option<i32> {
    let (_, line) = limits.split_once("Max file locks")?;
    let mark: u64 = line.split_whitespace().next()?.parse().ok()?;
    mark.checked_sub(MARK_BASE)?.try_into().ok()
}
