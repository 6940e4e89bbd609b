//! Shows the readiness of an emulated object to the kernel's `poll` and `epoll`.
//!
//! The program's descriptor is one end of a Unix socket pair, and the supervisor holds the other. No data passes
//! through it. A *token* in the program's receive queue makes it readable, and a *plug* in its send queue makes it
//! unwritable. Readiness can be raised at any time. Lowering it needs the program's end, which is at hand during the
//! only events that lower it: the program's own calls.

use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};

use nix::sys::socket::{MsgFlags, Shutdown, getsockopt, recv, send, setsockopt, shutdown, sockopt};

/// The kernel doubles this, and a Unix socket is writable while at most a quarter of the result is in use.
const SEND_BUFFER: usize = 8192;
const PLUG: usize = 5000;
/// Each token is an edge for `EPOLLET`. Beyond this many, a call collects them.
const SPARE_TOKENS: usize = 16;

const FLAGS: MsgFlags = MsgFlags::MSG_DONTWAIT.union(MsgFlags::MSG_NOSIGNAL);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Readiness {
    pub is_readable: bool,
    /// Increases with each arrival.
    pub arrivals: u64,
    pub is_writable: bool,
    /// `POLLRDHUP`, which is final.
    pub is_at_end: bool,
    /// `POLLHUP`, which is final.
    pub is_hung_up: bool,
    /// `POLLERR`, only together with `is_hung_up`.
    pub has_error: bool,
}

impl Readiness {
    /// For an object that is never written.
    pub fn input(is_readable: bool, arrivals: u64) -> Readiness {
        Readiness {
            is_readable,
            arrivals,
            ..Readiness::default()
        }
    }
}

pub struct Beacon {
    /// `None` after a hang-up.
    ours: Option<OwnedFd>,
    tokens: usize,
    shown: Readiness,
}

impl Beacon {
    pub fn new(ours: OwnedFd, theirs: BorrowedFd) -> Beacon {
        let _ = setsockopt(&theirs, sockopt::SndBuf, &SEND_BUFFER);
        // Closing our end with this byte unread raises `POLLERR`.
        let _ = send(theirs.as_raw_fd(), &[0], FLAGS);
        Beacon {
            ours: Some(ours),
            tokens: 0,
            shown: Readiness {
                is_writable: true,
                ..Readiness::default()
            },
        }
    }

    pub fn is_hung_up(&self) -> bool {
        self.ours.is_none()
    }

    pub fn raise(&mut self, wanted: Readiness) {
        let Some(ours) = self.ours.as_ref().map(AsRawFd::as_raw_fd) else {
            return;
        };
        if wanted.is_readable && (self.tokens == 0 || wanted.arrivals != self.shown.arrivals) {
            self.tokens += send(ours, &[0], FLAGS).unwrap_or(0);
            self.shown.arrivals = wanted.arrivals;
        }
        if wanted.is_writable && !std::mem::replace(&mut self.shown.is_writable, true) {
            let _ = recv(ours, &mut [0; 1 + PLUG], FLAGS);
        }
        if wanted.is_at_end && !std::mem::replace(&mut self.shown.is_at_end, true) {
            let _ = shutdown(ours, Shutdown::Write);
        }
        if wanted.is_hung_up {
            if !wanted.has_error {
                let _ = recv(ours, &mut [0; 2 + PLUG], FLAGS);
            }
            (self.ours, self.shown.has_error) = (None, wanted.has_error);
        }
    }

    pub fn show(&mut self, wanted: Readiness, theirs: BorrowedFd) {
        if self.ours.is_some() {
            if self.tokens > if wanted.is_readable { SPARE_TOKENS } else { 0 } {
                self.tokens -= recv(theirs.as_raw_fd(), &mut [0; 1024], FLAGS).unwrap_or(0);
            }
            if !wanted.is_writable && std::mem::take(&mut self.shown.is_writable) {
                let _ = send(theirs.as_raw_fd(), &[0; PLUG], FLAGS);
                let _ = send(theirs.as_raw_fd(), &[0], FLAGS);
            }
        } else if !wanted.has_error && std::mem::take(&mut self.shown.has_error) {
            let _ = getsockopt(&theirs, sockopt::SocketError);
        }
        self.raise(wanted);
    }
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsFd;
    use std::os::unix::net::UnixStream;

    use libc::{POLLERR, POLLHUP, POLLIN, POLLOUT, POLLRDHUP};

    use super::super::descriptors::poll_now;
    use super::*;

    #[test]
    fn the_kernel_reports_each_state() {
        let (ours, theirs) = UnixStream::pair().expect("a pair");
        let mut beacon = Beacon::new(ours.into(), theirs.as_fd());
        let ended = POLLIN | POLLOUT | POLLRDHUP;
        for events in [
            0,
            POLLIN,
            POLLOUT,
            0,
            POLLIN | POLLOUT,
            ended,
            ended | POLLHUP | POLLERR,
            ended | POLLHUP,
        ] {
            let [is_readable, is_writable, is_at_end, is_hung_up, has_error] =
                [POLLIN, POLLOUT, POLLRDHUP, POLLHUP, POLLERR].map(|event| events & event != 0);
            beacon.show(
                Readiness {
                    is_readable,
                    arrivals: 0,
                    is_writable,
                    is_at_end,
                    is_hung_up,
                    has_error,
                },
                theirs.as_fd(),
            );
            assert_eq!(poll_now(theirs.as_fd(), ended), events);
        }
    }
}
