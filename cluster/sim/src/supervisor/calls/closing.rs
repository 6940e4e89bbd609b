//! Closing descriptors.
//!
//! In Linux, a blocked call keeps its open file, whatever becomes of the descriptor. Here the supervisor keeps it, and lends the
//! caller a new descriptor for each further attempt.

use std::io::IoSlice;
use std::os::fd::{AsRawFd, OwnedFd};

use crate::abi::sysno::Sysno::{
    accept, accept4, close, close_range, connect, dup2, dup3, epoll_pwait, epoll_wait, fcntl,
    flock, recvmsg, socketpair,
};
use nix::errno::Errno;
use nix::sys::socket::{ControlMessage, MsgFlags, sendmsg};

use super::{Answer, Call, OnSignal, Outcome, SUCCESS};
use crate::supervisor::descriptors::{Descriptor, Object};
use crate::supervisor::image::SCRATCH;
use crate::supervisor::machine::{Machine, State};

pub struct ClosedFile {
    pub fd: OwnedFd,
    /// Watching a new duplicate at each attempt would report its old readiness as an event.
    watched: Option<Descriptor>,
}

impl Call {
    /// Whether its first argument is a descriptor on which it can block.
    fn holds_file(&self) -> bool {
        self.reads()
            || self.writes()
            || matches!(
                self.name,
                accept | accept4 | connect | epoll_wait | epoll_pwait | flock | fcntl
            )
    }
}

impl Machine {
    pub(super) fn close(&mut self, call: &Call) -> Answer {
        if call.wake.is_some() {
            return self.linger(call);
        }
        self.has_closed = true;
        self.threads[call.thread].idle_fd = None;
        let [first, second] =
            [0, 1].map(|index| (call.args[index] as u32).min(i32::MAX as u32) as i32);
        let closed = match call.name {
            close => first..=first,
            close_range if !call.has_flag(2, libc::CLOSE_RANGE_CLOEXEC as i32) => {
                first..=second.max(first)
            }
            dup2 | dup3 if first != second && self.descriptor(call, call.args[0]).is_ok() => {
                second..=second
            }
            _ => return Ok(Outcome::Native),
        };
        let process = &mut self.processes[call.process];
        for &id in &process.threads {
            let thread = &mut self.threads[id];
            if let Some(pending) = &mut thread.pending
                && (thread.state == State::Blocked || pending.call.wake.is_some())
                && pending.call.holds_file()
                && closed.contains(&pending.call.int(0))
                && pending.closed_file.is_none()
            {
                let watched = process.descriptors.cached(pending.call.int(0)).cloned();
                pending.closed_file = process
                    .descriptors
                    .duplicate(pending.call.int(0))
                    .ok()
                    .map(|fd| ClosedFile { fd, watched });
            }
        }
        let socket = match process.descriptors.cached(first) {
            Some(&Descriptor::Emulated(Object::Socket(id), _)) if call.name == close => Some(id),
            _ => None,
        };
        process.descriptors.forget(closed);
        if !call.is_harness {
            self.wake_retriers(call.node);
        }
        let Some(time @ 1..) = socket.and_then(|id| self.network.sockets[id].options.linger())
        else {
            return Ok(Outcome::Native);
        };
        self.execute(call, close, &[])?;
        self.collect_readiness();
        self.set_timeout(call, time);
        self.pending(call).lingering = socket;
        self.linger(call)
    }

    /// With `SO_LINGER`, the last `close` waits until the peer has acknowledged everything.
    fn linger(&mut self, call: &Call) -> Answer {
        let socket = self
            .pending(call)
            .lingering
            .and_then(|id| self.network.sockets.get(id));
        if !socket.is_some_and(|it| it.is_draining()) {
            return SUCCESS;
        }
        self.retry_soon(call)?;
        self.block_or(call, OnSignal::Fail, SUCCESS)
    }

    pub(super) fn dispatch_on_closed_file(&mut self, call: &Call) -> Answer {
        if matches!(call.name, fcntl | flock) {
            return self.lock_closed_file(call);
        }
        let fd = self.lend_closed_file(call)?;
        if let Some(watched) = self
            .pending(call)
            .closed_file
            .as_ref()
            .and_then(|it| it.watched.clone())
        {
            self.processes[call.process]
                .descriptors
                .remember(fd, watched);
        }
        *self.pending(call).frame.registers.argument(0) = fd as u64;
        let answer = match self.dispatch(&Call {
            args: call.with(0, fd),
            ..*call
        }) {
            Ok(Outcome::Native) => self.execute(call, call.name, &[]).map(Outcome::Return),
            answer => answer,
        };
        *self.pending(call).frame.registers.argument(0) = call.args[0];
        self.processes[call.process].descriptors.forget(fd..=fd);
        self.execute(call, close, &[fd as u64]).and(answer)
    }

    /// Passes the file to the caller through a socket pair.
    fn lend_closed_file(&mut self, call: &Call) -> nix::Result<i32> {
        const CONTROL: u64 = SCRATCH + size_of::<libc::msghdr>() as u64;
        let file = [self
            .pending(call)
            .closed_file
            .as_ref()
            .ok_or(Errno::EBADF)?
            .fd
            .as_raw_fd()];
        self.execute(
            call,
            socketpair,
            &[libc::AF_UNIX as u64, libc::SOCK_DGRAM as u64, 0, SCRATCH],
        )?;
        let [receiver, sender] = call.tid.read::<[i32; 2]>(SCRATCH)?;
        let ours = self.processes[call.process].descriptors.duplicate(sender)?;
        sendmsg::<()>(
            ours.as_raw_fd(),
            &[IoSlice::new(&[])],
            &[ControlMessage::ScmRights(&file)],
            MsgFlags::empty(),
            None,
        )?;
        self.execute(call, close, &[sender as u64])?;
        call.tid.write(SCRATCH, [0, 0, 0, 0, CONTROL, 24, 0])?;
        self.execute(call, recvmsg, &[receiver as u64, SCRATCH, 0])?;
        self.execute(call, close, &[receiver as u64])?;
        call.tid.read(CONTROL + size_of::<libc::cmsghdr>() as u64)
    }
}
