//! Ties nodes to the paxosctl that started them with `PR_SET_PDEATHSIG`.
//!
//! Nodes ask the kernel to kill them with their parent. So nothing outlives a killed run or supervisor, not even a paused
//! node.

use std::process::{Child, Command};
use std::sync::OnceLock;
use std::sync::mpsc::{Sender, channel};
use std::{io, thread};

use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use nix::unistd::{Pid, getppid};

/// Reason that a node cannot be tied to its parent.
#[derive(Debug, thiserror::Error)]
pub enum TieError {
    #[error("the process that started this node (pid {parent}) has exited")]
    Gone { parent: u32 },
    #[error("cannot make this node exit with its parent (pid {parent}): {source}")]
    Refused { parent: u32, source: io::Error },
}

/// Ties this process to `parent`, which must be its parent: the kernel kills it, stopped or not, when the parent exits.
/// The tie is a setting of the calling thread, which must be the main thread. It survives `exec`.
///
/// # Errors
/// The parent is already gone, or a system call failed.
pub fn die_with_parent(parent: u32) -> Result<(), TieError> {
    set_pdeathsig(Signal::SIGKILL).map_err(|error| TieError::Refused {
        parent,
        source: error.into(),
    })?;
    // A parent that exited before the tie was made sends no signal.
    if getppid() == Pid::from_raw(parent as i32) {
        Ok(())
    } else {
        Err(TieError::Gone { parent })
    }
}

/// Spawns a node from a thread that never exits. The kernel sends the signal when the spawning *thread* exits, and a
/// kept cluster outlives the thread of its run.
pub(super) fn spawn(command: Command) -> io::Result<Child> {
    type Request = (Command, Sender<io::Result<Child>>);
    static SPAWNER: OnceLock<Sender<Request>> = OnceLock::new();
    let spawner = SPAWNER.get_or_init(|| {
        let (spawner, requests) = channel::<Request>();
        let serve = move || {
            for (mut command, result) in requests {
                let _ = result.send(command.spawn());
            }
        };
        // Without the thread, every request fails.
        let _ = thread::Builder::new().name("spawner".into()).spawn(serve);
        spawner
    });
    let (result, spawned) = channel();
    let _ = spawner.send((command, result));
    let no_thread = |_| io::Error::other("cannot start a thread");
    spawned.recv().map_err(no_thread)?
}
