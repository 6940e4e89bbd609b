//! Runs a command in a forked process, which can stay behind as the supervisor daemon.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use nix::fcntl::OFlag;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl::{set_name, set_pdeathsig};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{
    ForkResult, Pid, close, dup2_stderr, dup2_stdin, dup2_stdout, fork, getpid, getppid, pipe2,
    setsid,
};
use serde::{Deserialize, Serialize};

use super::serve::Supervisor;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::private_fs;
use crate::process::open_files;
use crate::stderr_queue;
use crate::sync_util::lock;

/// Interval for checking whether the command was interrupted.
const POLL_INTERVAL_MS: u8 = 50;
/// Exit code of a Rust program that panicked.
const PANIC_EXIT_CODE: i32 = 101;

/// Slot for the supervisor that the forked process becomes after its command.
#[derive(Debug, Default)]
pub struct SupervisorSlot {
    supervisor: Mutex<Option<Supervisor>>,
}

impl SupervisorSlot {
    /// Keeps the process alive until the supervisor's cluster has stopped.
    pub fn set(&self, supervisor: Supervisor) {
        *lock(&self.supervisor) = Some(supervisor);
    }
}

/// A command's result, as sent to the parent.
#[derive(Debug, Serialize, Deserialize)]
struct CommandResult {
    result: Result<Exit, Failure>,
    /// Whether the process stays as a daemon.
    stays: bool,
}

/// Runs `command` in a forked process that shares our stdio, and returns its result. Signals are forwarded, and if we
/// are killed before it is done, so are that process and all that it started. The process stays as a daemon if
/// `command` hands over a supervisor.
///
/// The calling process must be single-threaded.
///
/// # Errors
/// Those of `command`, or the fork fails.
pub fn run_detached(
    command: impl FnOnce(&SupervisorSlot) -> Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    let failed = |errno: nix::Error| Failure::Cluster(format!("cannot start a process: {errno}"));
    let parent = getpid();
    let inherited = open_files();
    let (result, result_pipe) = pipe2(OFlag::O_CLOEXEC).map_err(failed)?;
    // SAFETY: there is no other thread that could hold a lock.
    match unsafe { fork() }.map_err(failed)? {
        ForkResult::Parent { child } => {
            drop(result_pipe);
            await_result(result.into(), child)
        }
        ForkResult::Child => {
            drop(result);
            // The child must never return or unwind into the caller's code.
            let work =
                AssertUnwindSafe(|| run_child(parent, result_pipe.into(), &inherited, command));
            std::process::exit(catch_unwind(work).map_or(PANIC_EXIT_CODE, |()| 0))
        }
    }
}

/// The body of the forked process.
fn run_child(
    parent: Pid,
    mut result_pipe: File,
    inherited: &[i32],
    command: impl FnOnce(&SupervisorSlot) -> Result<Exit, Failure>,
) {
    let tied = set_pdeathsig(Signal::SIGKILL).and_then(|()| setsid());
    if tied.is_err() || getppid() != parent {
        return;
    }
    let _ = set_name(c"paxosctl keeper");
    let slot = SupervisorSlot::default();
    let result = command(&slot);
    stderr_queue::flush();
    let supervisor = slot.supervisor.into_inner();
    let supervisor = supervisor.unwrap_or_else(PoisonError::into_inner);
    // Start with a fresh interrupt: signals so far were meant for the command.
    let interrupt = match &supervisor {
        Some(_) => Interrupt::install().unwrap_or_default(),
        None => Interrupt::default(),
    };
    if let Some(supervisor) = &supervisor {
        let _ = set_pdeathsig(None);
        detach_stdio(&supervisor.log);
        // Close the caller's descriptors only now, as a report may have been written to them.
        for number in inherited {
            let _ = close(*number);
        }
    }
    let done = CommandResult {
        result,
        stays: supervisor.is_some(),
    };
    let line = serde_json::to_vec(&done).expect("a result is JSON");
    let _ = result_pipe.write_all(&line);
    drop(result_pipe);
    if let Some(supervisor) = supervisor {
        let _ = supervisor.wait(&interrupt);
        stderr_queue::flush();
    }
}

/// Redirects stdio to the log, because the command's caller may wait for EOF on its output.
fn detach_stdio(log: &Path) {
    let leave = || -> io::Result<()> {
        let null = File::options().read(true).write(true).open("/dev/null")?;
        dup2_stdin(&null)?;
        let log = private_fs::options().append(true).open(log).unwrap_or(null);
        dup2_stdout(&log)?;
        Ok(dup2_stderr(&log)?)
    };
    // On failure the descriptors merely stay open.
    let _ = leave();
}

/// Waits for the command's result, and forwards an interrupt.
fn await_result(mut result: File, child: Pid) -> Result<Exit, Failure> {
    let interrupt = Interrupt::install()?;
    let mut is_forwarded = false;
    loop {
        let mut ready = [PollFd::new(result.as_fd(), PollFlags::POLLIN)];
        // An interrupted poll is simply repeated.
        if poll(&mut ready, PollTimeout::from(POLL_INTERVAL_MS)) == Ok(1) {
            break;
        }
        if let Some(signal) = interrupt.signal().filter(|_| !is_forwarded) {
            is_forwarded = true;
            let signal = Signal::try_from(signal).unwrap_or(Signal::SIGTERM);
            // The child may have just exited.
            let _ = kill(child, signal);
        }
    }
    let mut line = Vec::new();
    let read = result.read_to_end(&mut line);
    let done = read.ok().and_then(|_| serde_json::from_slice(&line).ok());
    match done {
        Some(CommandResult {
            result,
            stays: true,
        }) => result,
        Some(CommandResult { result, .. }) => {
            let _ = waitpid(child, None);
            result
        }
        None => Err(Failure::Cluster(match waitpid(child, None) {
            Ok(WaitStatus::Signaled(_, signal, _)) => {
                format!("the supervisor was killed by {signal}, which stopped all its nodes")
            }
            _ => "the supervisor failed, which stopped all its nodes".into(),
        })),
    }
}
