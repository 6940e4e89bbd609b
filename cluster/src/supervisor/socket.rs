//! The supervisor's Unix socket in a cluster's directory, accessible only to its owner.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use nix::sys::socket::{getsockopt, sockopt};
use nix::unistd::geteuid;

use crate::state::SOCKET_FILE;

/// A path to the socket through the open directory's descriptor, because a socket address holds only 107 bytes.
fn short_path(dir: &File) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}/{SOCKET_FILE}", dir.as_raw_fd()))
}

/// Binds the socket, replacing one that an earlier supervisor left.
///
/// # Errors
/// The directory or its file system does not allow a socket.
pub fn listen(dir: &Path) -> io::Result<UnixListener> {
    match fs::remove_file(dir.join(SOCKET_FILE)) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(short_path(&File::open(dir)?))?;
    // The directory is private too.
    fs::set_permissions(dir.join(SOCKET_FILE), Permissions::from_mode(0o600))?;
    Ok(listener)
}

/// # Errors
/// No supervisor is listening.
pub fn connect(dir: &Path) -> io::Result<UnixStream> {
    UnixStream::connect(short_path(&File::open(dir)?))
}

/// Whether the peer runs as our own user.
pub fn is_same_user(stream: &UnixStream) -> bool {
    let peer = getsockopt(stream, sockopt::PeerCredentials);
    peer.is_ok_and(|peer| peer.uid() == geteuid().as_raw())
}
