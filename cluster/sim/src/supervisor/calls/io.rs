//! Calls on a descriptor: their routing by its kind, and blocking I/O on pipes and other kernel objects.

use std::os::fd::AsRawFd;
use std::rc::Rc;

use libc::{POLLIN, POLLOUT};
use nix::errno::Errno;
use nix::sys::socket::{SockType, getsockopt, sockopt};
use nix::sys::time::TimeValLike;
use syscalls::Sysno;

use super::message::Message;
use super::{Answer, Call, OnSignal, Outcome};
use crate::supervisor::clock::{ClockKind, MICROSECOND, MILLISECOND};
use crate::supervisor::descriptors::{Descriptor, Handle, Object};
use crate::supervisor::machine::Machine;

/// The most that the supervisor copies in one step.
pub const MAX_TRANSFER: usize = 1 << 20;
/// Linux returns no more random bytes at once.
pub const MAX_RANDOM: usize = 32 << 20;

impl Call {
    pub(super) fn reads(&self) -> bool {
        use Sysno::*;
        matches!(
            self.name,
            read | readv | preadv2 | recvfrom | recvmsg | recvmmsg
        )
    }

    pub(super) fn may_block(&self, handle: &Handle) -> bool {
        !self.has_message_flag(libc::MSG_DONTWAIT) && handle.flags() & libc::O_NONBLOCK == 0
    }
}

impl Machine {
    pub(super) fn descriptor_call(&mut self, call: &Call) -> Answer {
        match self.descriptor(call, call.args[0])? {
            Descriptor::Emulated(Object::Socket(id), handle) => self.socket_call(call, id, &handle),
            Descriptor::Emulated(Object::Timer(id), handle) => self.timerfd_call(call, id, &handle),
            Descriptor::Emulated(Object::Signals(id), handle) => {
                self.read_signalfd(call, id, &handle)
            }
            Descriptor::Emulated(Object::Wire(node), handle) => self.wire_call(call, node, &handle),
            Descriptor::Random if call.reads() => {
                let message = Message::of(call)?;
                message.fill(&self.random_bytes(call.process, message.len().min(MAX_RANDOM)))
            }
            Descriptor::Plain(identity) if call.writes() && !call.is_harness => {
                self.digest_write(call, true)?;
                let now = self.read_clock(call.process, ClockKind::Wall);
                self.nodes[call.node].files.touch(identity, now);
                Ok(Outcome::Native)
            }
            Descriptor::Plain(_) if call.reads() && !call.is_harness => {
                self.threads[call.thread].polls = 0;
                Ok(Outcome::Native)
            }
            Descriptor::Kernel(handle) if call.writes() => self.write_to_kernel(call, &handle),
            Descriptor::Kernel(handle) if call.name == Sysno::connect => {
                self.connect_in_kernel(call, &handle)
            }
            Descriptor::Kernel(handle)
                if call.reads() || matches!(call.name, Sysno::accept | Sysno::accept4) =>
            {
                self.read_from_kernel(call, &handle)
            }
            _ => Ok(Outcome::Native),
        }
    }

    fn digest_write(&mut self, call: &Call, is_file: bool) -> nix::Result<()> {
        if !call.is_harness && call.wake.is_none() && call.name != Sysno::sendfile {
            let mut rest = Message::of(call)?;
            while rest.len() > 0 {
                self.recorder.data(self.now, &rest.data(MAX_TRANSFER)?);
                rest = rest.skip(MAX_TRANSFER);
                // A pipe or socket takes only a part, and is offered the rest again.
                if !is_file {
                    break;
                }
            }
            if matches!(
                call.name,
                Sysno::pwrite64 | Sysno::pwritev | Sysno::pwritev2
            ) {
                self.recorder.mix(call.args[3]);
            }
        }
        Ok(())
    }

    /// Answers a call whose descriptor is not ready.
    pub(super) fn await_handle(&mut self, call: &Call, handle: &Rc<Handle>, events: i16) -> Answer {
        let given_up = match self.pending(call).progress {
            0 => Err(Errno::EAGAIN),
            bytes => call.transferred(bytes),
        };
        if !call.may_block(handle) {
            if events == POLLIN && !call.is_harness {
                let idle = &mut self.threads[call.thread].idle_fd;
                *idle = Some(idle.unwrap_or(u64::MAX).min(call.args[0]));
            }
            return given_up;
        }
        let timeout = match events {
            _ if !handle.is_socket => Err(Errno::ENOTSOCK),
            POLLIN => getsockopt(&handle.fd, sockopt::ReceiveTimeout),
            _ => getsockopt(&handle.fd, sockopt::SendTimeout),
        };
        let timeout = timeout.map_or(0, |time| {
            time.num_microseconds().saturating_mul(MICROSECOND)
        });
        if timeout > 0 {
            self.set_timeout(call, timeout);
        }
        self.pending(call).handles.push((handle.clone(), events));
        self.block_or(
            call,
            if timeout > 0 {
                OnSignal::Fail
            } else {
                OnSignal::Restart
            },
            given_up,
        )
    }

    fn execute_nonblocking(&mut self, call: &Call, handle: &Handle) -> nix::Result<u64> {
        let flags = handle.flags();
        handle.set_flags(flags | libc::O_NONBLOCK);
        let result = self.execute(call, call.name, &[]);
        handle.set_flags(flags);
        result
    }

    fn read_from_kernel(&mut self, call: &Call, handle: &Rc<Handle>) -> Answer {
        if !call.may_block(handle) || (call.name == Sysno::read && call.args[2] == 0) {
            return Ok(Outcome::Native);
        }
        let mut is_ready =
            handle.is_ready(POLLIN) || handle.flags() & libc::O_ACCMODE == libc::O_WRONLY;
        if call.has_message_flag(libc::MSG_WAITALL)
            && getsockopt(&handle.fd, sockopt::SockType) == Ok(SockType::Stream)
        {
            let mut queued = 0;
            // SAFETY: the request stores an `int`.
            unsafe { libc::ioctl(handle.fd.as_raw_fd(), libc::FIONREAD, &raw mut queued) };
            is_ready =
                queued as usize >= Message::of(call)?.len() || handle.is_ready(libc::POLLRDHUP);
        }
        match is_ready {
            true if call.name == Sysno::recvmmsg => {
                self.execute_nonblocking(call, handle).map(Outcome::Return)
            }
            true => Ok(Outcome::Native),
            false => self.await_handle(call, handle, POLLIN),
        }
    }

    /// The caller writes what fits, with any ancillary data. The supervisor writes the rest as room appears.
    fn write_to_kernel(&mut self, call: &Call, handle: &Rc<Handle>) -> Answer {
        self.digest_write(call, false)?;
        let (message, done) = (Message::of(call)?, self.pending(call).progress);
        let (total, is_whole) = (
            message.len(),
            !matches!(call.name, Sysno::sendfile | Sysno::sendmmsg),
        );
        let is_small = is_whole && total <= libc::PIPE_BUF && message.name[0] == 0;
        if done == 0 && (!call.may_block(handle) || (is_small && handle.is_ready(POLLOUT))) {
            return Ok(Outcome::Native);
        }
        // The readiness of an unconnected socket says nothing about the receiver's queue.
        self.pending(call).retry_after = (message.name[0] != 0).then_some(MILLISECOND);
        let written = if done == 0 {
            self.execute_nonblocking(call, handle)
                .map(|bytes| bytes as usize)
        } else {
            let (data, flags) = (message.skip(done).data(MAX_TRANSFER)?, handle.flags());
            handle.set_flags(flags | libc::O_NONBLOCK);
            let written = nix::unistd::write(&handle.fd, &data);
            handle.set_flags(flags);
            written
        };
        match written {
            Ok(bytes) if !is_whole || done + bytes == total => {
                return Ok(Outcome::Return((done + bytes) as u64));
            }
            Ok(bytes) => self.pending(call).progress += bytes,
            Err(Errno::EAGAIN) => {}
            Err(errno) if done == 0 => return Err(errno),
            Err(_) => return Ok(Outcome::Return(done as u64)),
        }
        self.await_handle(call, handle, POLLOUT)
    }

    /// A Unix socket waits while the listener's backlog is full.
    fn connect_in_kernel(&mut self, call: &Call, handle: &Handle) -> Answer {
        match self.execute_nonblocking(call, handle) {
            Err(Errno::EAGAIN) if call.may_block(handle) => self.retry_soon(call),
            result => result.map(Outcome::Return),
        }
    }

    pub(super) fn retry_soon(&mut self, call: &Call) -> Answer {
        let interval = &mut self.pending(call).retry_after;
        *interval =
            Some(interval.map_or(100 * MICROSECOND, |last| (2 * last).min(10 * MILLISECOND)));
        Ok(Outcome::Block(OnSignal::Restart))
    }

    pub(super) fn close(&mut self, call: &Call) -> Answer {
        self.has_closed = true;
        self.threads[call.thread].idle_fd = None;
        let [first, second] =
            [0, 1].map(|index| (call.args[index] as u32).min(i32::MAX as u32) as i32);
        self.processes[call.process]
            .descriptors
            .forget(match call.name {
                Sysno::close => first..=first,
                Sysno::close_range => first..=second.max(first),
                _ => second..=second,
            });
        Ok(Outcome::Native)
    }
}
