//! Creates a host's namespaces and spawns its init process (PID 1).
//!
//! Only a single-threaded process may unshare its user namespace, so the host's owner re-executes itself. That helper
//! creates the namespaces, clones init into them, and exits. With `CLONE_PARENT`, init becomes a child of the owner,
//! which can wait for it.

use std::os::fd::{AsFd, FromRawFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::sched::CloneFlags;
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{SigHandler, Signal, signal};
use nix::unistd::{Pid, dup2_stdin, geteuid};

use super::channel::Channel;
use super::init;
use super::init_protocol::Reply;
use super::uid_map::{SubIdRanges, unshare_user};
use crate::error::{SetupFailure, SetupStep};
use crate::process::close_inherited;
use crate::tracer;

/// Exit code of a helper whose setup failed.
const FAILURE: i32 = 1;

/// Creates the namespaces and the init process. Stdin is the channel to the owner. If the host has a tracer, this
/// process becomes the tracer; `has_clock` says whether it also virtualizes the clock.
pub(crate) fn spawn_init(has_clock: Option<bool>, has_many_ids: bool) -> i32 {
    close_inherited();
    reset_signals();
    let Ok(channel) = take_channel() else {
        return FAILURE;
    };
    // A simulation hides who started it.
    let root = geteuid().is_root() || paxosctl_sim::guest::is_simulated();
    if let Err(failure) = unshare_namespaces(has_many_ids) {
        let _ = channel.send(&Reply::Trouble(failure), &[]);
        return FAILURE;
    }
    // A host without a tracer is better than no host.
    let made = has_clock.and_then(|has_clock| tracer::make(has_clock).ok());
    let (tracer_handle, tracer_process) = made.unzip();
    let flags = libc::CLONE_PARENT | libc::SIGCHLD;
    // SAFETY: without a stack or shared memory it is a fork, and there is only this thread.
    match unsafe { libc::syscall(libc::SYS_clone, flags, 0, 0, 0, 0) } {
        0 => {
            // The owner's exit also closes the channel, but the signal is quicker.
            let _ = set_pdeathsig(Signal::SIGKILL);
            drop(tracer_process);
            init::run(&channel, root, tracer_handle);
            0
        }
        -1 => {
            let failure = SetupFailure::new(SetupStep::Namespaces, "", Errno::last());
            let _ = channel.send(&Reply::Trouble(failure), &[]);
            FAILURE
        }
        init => {
            if let Some(tracer_process) = tracer_process {
                let _ = set_pdeathsig(Signal::SIGKILL);
                // Close our copy of the channel, so that the owner sees EOF when init exits.
                drop((channel, tracer_handle));
                tracer_process.run(Pid::from_raw(init as i32));
            }
            0
        }
    }
}

/// Restores the default action of signals that the owner ignores (as under `nohup`), so that programs in the host do
/// not inherit that.
fn reset_signals() {
    for kind in [
        Signal::SIGHUP,
        Signal::SIGINT,
        Signal::SIGQUIT,
        Signal::SIGTERM,
    ] {
        // SAFETY: `SIG_DFL` installs no handler.
        let _ = unsafe { signal(kind, SigHandler::SigDfl) };
    }
}

/// Moves the channel off stdin, where programs would inherit it.
fn take_channel() -> nix::Result<Channel> {
    let input = std::io::stdin();
    let number = fcntl(input.as_fd(), FcntlArg::F_DUPFD_CLOEXEC(3))?;
    dup2_stdin(std::io::stdout())?;
    // SAFETY: the descriptor was just opened and has no other owner.
    Ok(Channel::new(unsafe { OwnedFd::from_raw_fd(number) }))
}

/// Enters new user, PID, mount, network, UTS and IPC namespaces.
fn unshare_namespaces(has_many_ids: bool) -> Result<(), SetupFailure> {
    let all = CloneFlags::CLONE_NEWUSER
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC;
    // If there are no subordinate IDs, the owner has already reported the reason.
    unshare_user(
        all,
        has_many_ids
            .then(SubIdRanges::for_current_user)
            .and_then(Result::ok),
    )
}
