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

/// The exit code of Python after an uncaught exception.
pub const PYTHON_FAILURE_CODE: i32 = 1;
/// The arguments of an interpreter that are reported, and the characters of each.
const MAX_ARGUMENTS: usize = 8;
const MAX_ARGUMENT_CHARS: usize = 100;

/// The way in which a descendant of a program ended.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ChildEnd {
    /// It died of one of [`CRASH_SIGNALS`] that no other process sent.
    Signal(i32),
    /// A Python interpreter with these arguments exited with [`PYTHON_FAILURE_CODE`]. Python alone prints an uncaught exception
    /// as a program prints one that it has handled, so the exit codes of other programs are not needed.
    PythonFailure(Vec<String>),
}

/// A descendant of a program ended abnormally.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ChildCrash {
    /// The program's PID inside its host.
    pub program: i32,
    /// The descendant's command name.
    pub name: String,
    pub end: ChildEnd,
    /// On the harness's monotonic clock.
    pub at: Duration,
}

impl ChildCrash {
    pub fn signal(&self) -> Option<i32> {
        match self.end {
            ChildEnd::Signal(signal) => Some(signal),
            ChildEnd::PythonFailure(_) => None,
        }
    }
}

/// The first arguments of a Python interpreter, without their directories. `None` for another program.
/// `command_line` is the text of `/proc/PID/cmdline`.
pub fn python_arguments(command_line: &str) -> Option<Vec<String>> {
    let mut words = command_line.split_terminator('\0').map(|word| {
        let name = word.rsplit('/').next().unwrap_or_default();
        String::from_iter(name.chars().take(MAX_ARGUMENT_CHARS))
    });
    let is_python = words.next()?.starts_with("python");
    is_python.then(|| words.take(MAX_ARGUMENTS).collect())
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
