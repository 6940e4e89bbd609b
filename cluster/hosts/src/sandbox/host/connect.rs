//! Opens TCP connections from inside a host.

use std::io::{self, ErrorKind};
use std::net::{SocketAddrV4, TcpStream};
use std::os::fd::AsFd;
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{getsockopt, sockopt};
use paxosctl_faults::monotonic;

use super::Host;
use crate::sandbox::init_protocol::{Reply, Request};

impl Host {
    /// Begins a TCP connection from inside the host. The non-blocking socket becomes writable when the attempt has
    /// ended, and [`TcpStream::take_error`] then has the result.
    ///
    /// # Errors
    /// The attempt fails at once.
    pub fn begin_connect(&mut self, to: SocketAddrV4) -> io::Result<TcpStream> {
        let reply = self.round_trip(&Request::Connect(to), &[])?;
        if let Reply::Trouble(failure) = reply.message {
            return Err(io::Error::from_raw_os_error(failure.errno));
        }
        let socket = reply.files.into_iter().next();
        Ok(socket.ok_or(ErrorKind::InvalidData)?.into())
    }

    /// Opens a TCP connection from inside the host.
    ///
    /// # Errors
    /// The connection is refused or times out.
    pub fn connect(&mut self, to: SocketAddrV4, timeout: Duration) -> io::Result<TcpStream> {
        let deadline = monotonic() + timeout;
        let socket = self.begin_connect(to)?;
        loop {
            let left = deadline.saturating_sub(monotonic());
            // Round up, so that the poll does not time out early.
            let left = PollTimeout::try_from(left + Duration::from_millis(1));
            let mut ready = [PollFd::new(socket.as_fd(), PollFlags::POLLOUT)];
            match poll(&mut ready, left.unwrap_or(PollTimeout::MAX)) {
                Ok(0) if monotonic() >= deadline => return Err(ErrorKind::TimedOut.into()),
                Ok(0) | Err(Errno::EINTR) => {}
                Ok(_) => break,
                Err(errno) => return Err(errno.into()),
            }
        }
        match getsockopt(&socket, sockopt::SocketError)? {
            0 => {
                socket.set_nonblocking(false)?;
                Ok(socket)
            }
            errno => Err(io::Error::from_raw_os_error(errno)),
        }
    }
}
