//! An output channel on which C libraries flush each line, although programs do not take it for a terminal.
//!
//! glibc buffers by line if `fstat` shows the device number of a pseudo-terminal, and musl if it has a window size. Most other code
//! asks for the terminal's attributes before it chooses colours, a pager or another log format. The channel is therefore a raw
//! pseudo-terminal, and a seccomp filter fails that request.
//!
//! A pseudo-terminal passes data on in real time. A simulation uses a pipe instead, whose `fstat` the supervisor changes.
//! Both the supervisor and a host's init process recognize the channel by its sticky bit.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::fcntl::{OFlag, open};
use nix::pty::{posix_openpt, ptsname_r, unlockpt};
use nix::sys::stat::{Mode, fchmod, fstat};
use nix::sys::termios::{SetArg, cfmakeraw, tcgetattr, tcsetattr};
use nix::unistd::pipe2;
use paxosctl_sim::guest;

use crate::tracer::hide_terminal;

/// Returns the reading and the writing end. After the last writer has gone, a read may fail with `EIO`.
///
/// # Errors
/// The machine has no free pseudo-terminal.
pub fn line_buffered_channel() -> io::Result<(OwnedFd, OwnedFd)> {
    let (reader, writer) = match guest::is_simulated() {
        true => pipe2(OFlag::O_CLOEXEC)?,
        false => raw_terminal().map_err(|errno| {
            io::Error::other(format!("cannot open a pseudo-terminal: {}", errno.desc()))
        })?,
    };
    fchmod(&writer, Mode::S_ISVTX | Mode::S_IRUSR | Mode::S_IWUSR)?;
    Ok((reader, writer))
}

fn raw_terminal() -> nix::Result<(OwnedFd, OwnedFd)> {
    let flags = OFlag::O_NOCTTY | OFlag::O_CLOEXEC;
    let reader = posix_openpt(flags | OFlag::O_RDWR)?;
    unlockpt(&reader)?;
    let writer = open(
        ptsname_r(&reader)?.as_str(),
        flags | OFlag::O_WRONLY,
        Mode::empty(),
    )?;
    let mut attributes = tcgetattr(&writer)?;
    cfmakeraw(&mut attributes);
    tcsetattr(&writer, SetArg::TCSANOW, &attributes)?;
    Ok((reader.into(), writer))
}

/// Installs the filter in a command whose stdout is such a channel.
pub(crate) fn prepare(command: &mut Command, stdout: impl AsFd) {
    let is_sticky = || fstat(stdout).is_ok_and(|stat| stat.st_mode & Mode::S_ISVTX.bits() != 0);
    if !guest::is_simulated() && is_sticky() {
        // SAFETY: init is single-threaded, so the child is not limited to async-signal-safe calls.
        unsafe { command.pre_exec(|| Ok(hide_terminal()?)) };
    }
}
