//! Tears down a cluster's processes and verifies that none is left.

use std::thread;
use std::time::Duration;

use nix::sys::signal::Signal;

use super::{Process, RuntimeError, SIGNAL_TIMEOUT};
use crate::clock::monotonic;
use crate::exit::Failure;

/// Time allowed for a node to stop gracefully before it is killed.
const GRACE: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A process that could not be stopped.
#[derive(Debug, thiserror::Error)]
pub enum Leftover {
    #[error("{name} (pid {pid}) is still running after SIGKILL; inspect it with `ps {pid}`")]
    Alive { name: String, pid: u32 },
    #[error(transparent)]
    Signal(#[from] RuntimeError),
}

/// Stops all the processes: sends SIGTERM, resumes the paused ones, kills after a grace period of one second, and
/// returns when every process group is empty.
///
/// # Errors
/// The processes that could not be stopped. All others were.
pub fn tear_down(processes: &mut [Process]) -> Result<(), Vec<Leftover>> {
    let mut failed = Vec::new();
    // A stopped process does not handle SIGTERM, so all are resumed. SIGTERM goes first and stays pending, so that no
    // node does more work in between.
    for signal in [Signal::SIGTERM, Signal::SIGCONT] {
        signal_all(processes, signal, &mut failed);
    }
    if !wait_until_empty(processes, GRACE) {
        signal_all(processes, Signal::SIGKILL, &mut failed);
        wait_until_empty(processes, SIGNAL_TIMEOUT);
    }
    for process in processes {
        if !is_fully_gone(process) {
            failed.push(Leftover::Alive {
                name: process.name().to_owned(),
                pid: process.pid(),
            });
        }
    }
    if failed.is_empty() {
        Ok(())
    } else {
        Err(failed)
    }
}

fn signal_all(processes: &mut [Process], signal: Signal, failed: &mut Vec<Leftover>) {
    for process in processes {
        if let Err(error) = process.signal(signal) {
            failed.push(error.into());
        }
    }
}

fn wait_until_empty(processes: &mut [Process], timeout: Duration) -> bool {
    let deadline = monotonic() + timeout;
    loop {
        if processes
            .iter_mut()
            .all(|process| process.ended().is_some())
            && processes.iter_mut().all(is_fully_gone)
        {
            return true;
        }
        if monotonic() >= deadline {
            return false;
        }
        thread::sleep(POLL_INTERVAL);
    }
}

fn is_fully_gone(process: &mut Process) -> bool {
    process.ended().is_some() && process.identity().group_is_empty()
}

impl From<Vec<Leftover>> for Failure {
    fn from(leftovers: Vec<Leftover>) -> Failure {
        let lines: Vec<String> = leftovers.iter().map(ToString::to_string).collect();
        Failure::Cluster(lines.join("\n"))
    }
}
