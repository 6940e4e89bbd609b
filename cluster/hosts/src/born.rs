//! How the first process of a host comes into being.
//!
//! Linux lets only a process of one thread part from the machine's users, so the owner of a host starts itself
//! again for it. That process makes the namespaces, starts the first process in them, and ends. The
//! first process becomes the child of the owner itself, which can wait for its end.

use std::os::fd::{AsFd, FromRawFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::sched::CloneFlags;
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{SigHandler, Signal, signal};
use nix::unistd::{dup2_stdin, geteuid};

use super::channel::Channel;
use super::ids::{Ranges, part_users};
use super::init;
use super::orders::Reply;
use super::refused::{Step, Trouble};
use super::tracer;
use crate::process::close_inherited;

/// The exit code of a process that could not play its part.
const FAILURE: i32 = 1;

/// Makes namespaces and a first process in them. Standard input is the channel to the owner. If the host has a
/// tracer, this process stays as that; `has_clock` says whether it also gives programs a clock.
pub(super) fn bear(has_clock: Option<bool>, has_many_ids: bool) -> i32 {
    close_inherited();
    forget_signals();
    let Ok(channel) = take_channel() else {
        return FAILURE;
    };
    let root = geteuid().is_root();
    if let Err(trouble) = part(has_many_ids) {
        let _ = channel.send(&Reply::Trouble(trouble), &[]);
        return FAILURE;
    }
    // A host without one is better than none.
    let made = has_clock.and_then(|has_clock| tracer::make(has_clock).ok());
    let (beside, birth) = made.unzip();
    let flags = libc::CLONE_PARENT | libc::SIGCHLD;
    // SAFETY: without a stack or shared memory it is a fork, and there is only this thread.
    match unsafe { libc::syscall(libc::SYS_clone, flags, 0, 0, 0, 0) } {
        0 => {
            // The end of the owner also ends the channel, but this is quicker.
            let _ = set_pdeathsig(Signal::SIGKILL);
            drop(birth);
            init::live(&channel, root, beside);
            0
        }
        -1 => {
            let trouble = Trouble::new(Step::Namespaces, "", Errno::last());
            let _ = channel.send(&Reply::Trouble(trouble), &[]);
            FAILURE
        }
        _ => {
            if let Some(birth) = birth {
                let _ = set_pdeathsig(Signal::SIGKILL);
                // The owner must hear when the first process is gone.
                drop((channel, beside));
                birth.live();
            }
            0
        }
    }
}

/// What the owner was told to ignore, as by `nohup`, is not meant for the programs in its hosts.
fn forget_signals() {
    for one in [
        Signal::SIGHUP,
        Signal::SIGINT,
        Signal::SIGQUIT,
        Signal::SIGTERM,
    ] {
        // SAFETY: the default action is no handler of ours.
        let _ = unsafe { signal(one, SigHandler::SigDfl) };
    }
}

/// Moves the channel away from standard input, where programs would inherit it.
fn take_channel() -> nix::Result<Channel> {
    let input = std::io::stdin();
    let number = fcntl(input.as_fd(), FcntlArg::F_DUPFD_CLOEXEC(3))?;
    dup2_stdin(std::io::stdout())?;
    // SAFETY: it was opened just now.
    Ok(Channel::of(unsafe { OwnedFd::from_raw_fd(number) }))
}

/// Parts from the machine's users, processes, mounts, network and names.
fn part(has_many_ids: bool) -> Result<(), Trouble> {
    let all = CloneFlags::CLONE_NEWUSER
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC;
    // Its owner has told why there are none.
    part_users(all, has_many_ids.then(Ranges::of_user).and_then(Result::ok))
}
