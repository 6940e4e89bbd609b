//! Raises the soft limit on open files for concurrent runs, and keeps the raised limit from the system under test.
//!
//! A server must meet the same limit in a search as in the single run that reproduces a finding. Programs also size
//! tables by the limit, close every descriptor up to it, or use `select`, which fails above 1,024.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::OnceLock;

use nix::libc;
use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The soft and hard limit before [`raise`].
static ORIGINAL: OnceLock<(libc::rlim_t, libc::rlim_t)> = OnceLock::new();

/// Raises this process's soft limit to the hard limit.
pub fn raise() {
    if let Ok(limits) = getrlimit(Resource::RLIMIT_NOFILE) {
        ORIGINAL.get_or_init(|| limits);
        paxosctl_node::io::raise_fd_limit();
    }
}

pub fn soft() -> u64 {
    getrlimit(Resource::RLIMIT_NOFILE).map_or(u64::MAX, |(soft, _)| soft)
}

/// The number of descriptors that this process has open.
pub fn open_files() -> u64 {
    super::tree::ids("/proc/self/fd").count() as u64
}

/// Gives a child process, and so the programs that it starts later, the original limit.
pub fn restore_in(pid: u32) {
    if let Some(&(rlim_cur, rlim_max)) = ORIGINAL.get() {
        let (pid, limit) = (pid as libc::pid_t, libc::rlimit { rlim_cur, rlim_max });
        // SAFETY: `limit` is valid, and the old limit is not requested. After a failure the child keeps the higher limit.
        unsafe { libc::prlimit(pid, libc::RLIMIT_NOFILE, &limit, std::ptr::null_mut()) };
    }
}

/// Makes a command start with the original limit.
pub fn restore_on_exec(command: &mut Command) {
    if let Some(&(soft, hard)) = ORIGINAL.get() {
        // SAFETY: the closure only makes a system call.
        unsafe { command.pre_exec(move || Ok(setrlimit(Resource::RLIMIT_NOFILE, soft, hard)?)) };
    }
}
