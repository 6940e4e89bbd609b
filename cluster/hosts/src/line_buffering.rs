//! An output channel on which C libraries flush each line, although it is an ordinary pipe to programs.
//!
//! The pipe is marked by its sticky bit. The tracer, or the supervisor of a simulation, then changes the [`stdout`](paxosctl_sim::stdio)
//! of each program that writes to it.

use std::io;
use std::os::fd::OwnedFd;

use nix::fcntl::OFlag;
use nix::sys::stat::{Mode, fchmod};
use nix::unistd::pipe2;

/// Returns the reading and the writing end. The host needs [`flushes_lines`](crate::HostSpec::flushes_lines).
///
/// # Errors
/// The pipe cannot be created.
pub fn line_buffered_channel() -> io::Result<(OwnedFd, OwnedFd)> {
    let (reader, writer) = pipe2(OFlag::O_CLOEXEC)?;
    fchmod(&writer, Mode::S_ISVTX | Mode::S_IRUSR | Mode::S_IWUSR)?;
    Ok((reader, writer))
}
