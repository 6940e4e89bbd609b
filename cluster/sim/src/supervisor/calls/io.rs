//! Calls on a descriptor: their routing by its kind, and blocking I/O on pipes and other kernel objects.

use std::rc::Rc;

use libc::{POLLIN, POLLOUT};
use nix::errno::Errno;
use nix::sys::socket::{SockType, getsockopt, sockopt};
use nix::sys::time::TimeValLike;

use super::message::Message;
use super::{Answer, Call, OnSignal, Outcome};
use crate::abi::sysno::Sysno;
use crate::supervisor::clock::{MICROSECOND, MILLISECOND};
use crate::supervisor::descriptors::{Descriptor, Handle, Object};
use crate::supervisor::image::SCRATCH;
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

    /// A call that has blocked is not affected by a later `O_NONBLOCK`.
    pub(super) fn may_block(&self, handle: &Handle) -> bool {
        !self.has_message_flag(libc::MSG_DONTWAIT)
            && (self.wake.is_some() || handle.flags() & libc::O_NONBLOCK == 0)
    }
}

impl Machine {
    pub(super) fn descriptor_call(&mut self, call: &Call) -> Answer {
        let is_pread = matches!(call.name, Sysno::pread64 | Sysno::preadv);
        match self.descriptor(call, call.args[0])? {
            Descriptor::Emulated(..) | Descriptor::Kernel(_) if call.offset().is_some() => {
                Err(Errno::ESPIPE)
            }
            Descriptor::Emulated(Object::Socket(_), _)
                if matches!(call.name, Sysno::sendmmsg | Sysno::recvmmsg) && call.int(2) != 1 =>
            {
                self.transfer_messages(call)
            }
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
            Descriptor::Plain(file)
                if (call.writes() || call.reads() || is_pread) && !call.is_harness =>
            {
                self.transfer_file(call, file)
            }
            Descriptor::Kernel(handle) if call.writes() => self.write_to_kernel(call, &handle),
            Descriptor::Kernel(handle)
                if call.name == Sysno::bind && handle.is_socket && !call.is_harness =>
            {
                self.bind_in_kernel(call)
            }
            Descriptor::Kernel(handle) if call.name == Sysno::connect => {
                self.connect_in_kernel(call, &handle)
            }
            Descriptor::Kernel(handle)
                if call.reads() || matches!(call.name, Sysno::accept | Sysno::accept4) =>
            {
                match &handle.routing_reply {
                    Some(earlier) if call.reads() => {
                        self.receive_routing_reply(call, &handle, earlier)
                    }
                    _ => self.read_from_kernel(call, &handle),
                }
            }
            _ => Ok(Outcome::Native),
        }
    }

    /// `sendmmsg` and `recvmmsg`, one message at a time.
    fn transfer_messages(&mut self, call: &Call) -> Answer {
        loop {
            let (done, mut one) = (self.pending(call).messages, *call);
            if done == u64::from(call.args[2] as u32).min(libc::UIO_MAXIOV as u64) {
                return Ok(Outcome::Return(done));
            }
            (one.args[1], one.args[2]) =
                (call.args[1] + done * size_of::<libc::mmsghdr>() as u64, 1);
            if done > 0
                && call.reads()
                && (call.has_flag(3, libc::MSG_WAITFORONE) || call.args[4] != 0)
            {
                one.args[3] |= libc::MSG_DONTWAIT as u64;
            }
            match self.descriptor_call(&one) {
                Ok(Outcome::Return(_)) => {
                    (self.pending(call).messages, self.pending(call).progress) = (done + 1, 0)
                }
                Err(_) if done > 0 => return Ok(Outcome::Return(done)),
                answer => return answer,
            }
        }
    }

    pub(super) fn digest_write(&mut self, call: &Call, is_file: bool) -> nix::Result<()> {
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
            _ if !handle.is_socket || call.wake.is_some() => Err(Errno::ENOTSOCK),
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
        let has_timeout = self.pending(call).deadline.is_some();
        self.block_or(
            call,
            if has_timeout {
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
        if call.has_message_flag(libc::MSG_WAITALL)
            && !call.has_message_flag(libc::MSG_PEEK)
            && call.name != Sysno::recvmmsg
            && getsockopt(&handle.fd, sockopt::SockType) == Ok(SockType::Stream)
        {
            return self.receive_all(call, handle);
        }
        match handle.is_ready(POLLIN) || handle.flags() & libc::O_ACCMODE == libc::O_WRONLY {
            // An eventfd refuses a short buffer at once.
            false
                if call.name == Sysno::read
                    && call.args[2] < 8
                    && !handle.is_socket
                    && call.wake.is_none() =>
            {
                match self.execute_nonblocking(call, handle) {
                    Err(Errno::EAGAIN) => self.await_handle(call, handle, POLLIN),
                    result => result.map(Outcome::Return),
                }
            }
            true if call.name == Sysno::recvmmsg => {
                self.execute_nonblocking(call, handle).map(Outcome::Return)
            }
            // A datagram socket that was shut down reports that only to a blocking call.
            true if call.wake.is_some()
                && handle.is_socket
                && handle.flags() & libc::O_NONBLOCK != 0 =>
            {
                match self.execute(call, call.name, &[]) {
                    Err(Errno::EAGAIN) => call.transferred(0),
                    result => result.map(Outcome::Return),
                }
            }
            true => Ok(Outcome::Native),
            false => self.await_handle(call, handle, POLLIN),
        }
    }

    /// `MSG_WAITALL` on a Unix socket. The data is taken as it arrives, because it may exceed the socket's buffer.
    fn receive_all(&mut self, call: &Call, handle: &Rc<Handle>) -> Answer {
        const SPAN: u64 = SCRATCH + size_of::<libc::msghdr>() as u64;
        let flags =
            call.args[if call.name == Sysno::recvmsg { 2 } else { 3 }] | libc::MSG_DONTWAIT as u64;
        // `msg_controllen` and `msg_flags`.
        let mut ending = [0_u64; 2];
        loop {
            let done = self.pending(call).progress;
            let message = Message::of(call)?.skip(done);
            // Ancillary data ends the call.
            if let Some([address, length]) = message.spans().next().filter(|_| ending[0] == 0) {
                call.tid.write(
                    SCRATCH,
                    [
                        0,
                        0,
                        SPAN,
                        1,
                        message.control[0],
                        message.control[1],
                        0,
                        address,
                        length,
                    ],
                )?;
                match self.execute(call, Sysno::recvmsg, &[call.args[0], SCRATCH, flags]) {
                    Err(Errno::EAGAIN) => return self.await_handle(call, handle, POLLIN),
                    Err(errno) if done == 0 => return Err(errno),
                    Ok(0) | Err(_) => {}
                    Ok(bytes) => {
                        self.pending(call).progress += bytes as usize;
                        ending = call.tid.read(SPAN - 16)?;
                        continue;
                    }
                }
            }
            call.write_address(message.name, None, false)?;
            call.tid.write(
                message
                    .header
                    .map_or(0, |header| header + (SPAN - 16 - SCRATCH)),
                ending,
            )?;
            return call.transferred(done);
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
            Err(errno) => {
                if errno == Errno::EPIPE && !handle.is_socket {
                    self.raise_sigpipe(call);
                }
                return Ok(Outcome::Return(done as u64));
            }
        }
        self.await_handle(call, handle, POLLOUT)
    }

    pub(super) fn raise_sigpipe(&mut self, call: &Call) {
        // SAFETY: the call takes no pointers.
        unsafe { libc::syscall(libc::SYS_tkill, call.tid.0, libc::SIGPIPE) };
        self.threads[call.thread].may_have_signal = true;
    }

    /// A Unix socket waits while the listener's backlog is full.
    fn connect_in_kernel(&mut self, call: &Call, handle: &Handle) -> Answer {
        match self.execute_nonblocking(call, handle) {
            Err(Errno::EAGAIN) if call.may_block(handle) => self.retry_soon(call),
            result => result.map(Outcome::Return),
        }
    }
}
