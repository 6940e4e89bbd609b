//! System calls on TCP and UDP sockets.

use std::rc::Rc;

use libc::{POLLIN, POLLOUT};
use nix::errno::Errno;
use nix::sys::socket::sockopt::{ReceiveTimeout, SendTimeout};
use nix::sys::socket::{getsockopt, setsockopt};
use nix::unistd::{Whence, lseek};

use super::message::Message;
use super::{Answer, Call, Outcome, SUCCESS};
use crate::abi::sysno::Sysno;
use crate::supervisor::descriptors::{Handle, Object};

use crate::supervisor::machine::Machine;
use crate::supervisor::net::{Socket, SocketId};

impl Machine {
    pub(super) fn socket(&mut self, call: &Call) -> Answer {
        let is_v6 = match call.int(0) {
            // The kernel knows no emulated socket. `ss` falls back to `/proc/net`.
            libc::AF_NETLINK if call.int(2) == libc::NETLINK_SOCK_DIAG => {
                return Err(Errno::EPROTONOSUPPORT);
            }
            libc::AF_UNIX | libc::AF_NETLINK | libc::AF_ALG => return Ok(Outcome::Native),
            family @ (libc::AF_INET | libc::AF_INET6) => family == libc::AF_INET6,
            _ => return Err(Errno::EAFNOSUPPORT),
        };
        let is_tcp = match (
            call.int(1) & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC),
            call.int(2),
        ) {
            (libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => true,
            (libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => false,
            // No program of a sandbox has `CAP_NET_RAW`.
            (libc::SOCK_RAW, _) => return Err(Errno::EPERM),
            (_, libc::IPPROTO_ICMP | libc::IPPROTO_ICMPV6) => {
                return self.unmodelled(call, "socket for ICMP", Errno::EPERM);
            }
            _ => return Err(Errno::EPROTONOSUPPORT),
        };
        let create = |machine: &mut Machine| {
            Object::Socket(
                machine
                    .network
                    .sockets
                    .add(Socket::new(call.node, is_v6, is_tcp)),
            )
        };
        self.open_object(call, call.args[1], create)
            .map(Outcome::Return)
    }

    pub(super) fn socket_call(&mut self, call: &Call, id: SocketId, handle: &Rc<Handle>) -> Answer {
        self.network.advance(self.now);
        let object = Object::Socket(id);
        let is_reused = call.name == Sysno::connect && self.network.sockets[id].is_unconnected();
        if is_reused && self.objects.beacons[&object].is_hung_up() {
            return self.unmodelled(
                call,
                "connect on a socket whose connection has ended",
                Errno::EISCONN,
            );
        }
        let answer = self.operate_socket(call, id, handle);
        // The state is shown before loopback delivers, so that a refill or a drain makes an edge.
        self.objects.show(object, self.network.publish(id), handle);
        self.advance_network();
        answer
    }

    fn operate_socket(&mut self, call: &Call, id: SocketId, handle: &Rc<Handle>) -> Answer {
        let (socket, name) = (&self.network.sockets[id], [call.args[1], call.args[2]]);
        let is_v6 = socket.is_v6;
        match call.name {
            Sysno::bind => self
                .network
                .bind(id, call.read_address(name, is_v6)?.unwrap_or(socket.local))?,
            Sysno::listen => self.network.listen(id, call.args[1] as u32 as usize)?,
            Sysno::getsockname => call.write_address(name, Some(socket.local), is_v6)?,
            Sysno::getpeername => call.write_address(name, Some(socket.peer()?), is_v6)?,
            Sysno::shutdown => match call.int(1) {
                how @ 0..=libc::SHUT_RDWR => {
                    self.network
                        .shut_down(id, how != libc::SHUT_WR, how != libc::SHUT_RD)?
                }
                _ => return Err(Errno::EINVAL),
            },
            Sysno::connect => match call
                .read_address(name, is_v6)?
                .map(|to| self.network.connect(id, to))
            {
                None => self.network.disconnect(id),
                Some(Err(errno @ (Errno::EINPROGRESS | Errno::EALREADY))) => {
                    let errno = if call.wake.is_some() {
                        Errno::EINPROGRESS
                    } else {
                        errno
                    };
                    return self.await_handle(call, handle, POLLOUT).or(Err(errno));
                }
                Some(result) => result?,
            },
            Sysno::accept | Sysno::accept4 => return self.accept(call, id, handle),
            Sysno::getsockopt => return self.get_option(call, id),
            Sysno::setsockopt => return self.set_option(call, id),
            Sysno::ioctl => return self.socket_ioctl(call, id),

            _ if call.has_message_flag(libc::MSG_OOB) => {
                return self.unmodelled(call, "MSG_OOB", Errno::EOPNOTSUPP);
            }
            _ if call.has_message_flag(libc::MSG_MORE) && !socket.is_tcp() => {
                return self.unmodelled(call, "MSG_MORE on UDP", Errno::EOPNOTSUPP);
            }
            Sysno::sendmsg | Sysno::sendmmsg
                if !socket.is_tcp() && Message::of(call)?.has_control(libc::SOL_UDP)? =>
            {
                return self.unmodelled(call, "UDP_SEGMENT", Errno::EIO);
            }
            _ if call.has_message_flag(libc::MSG_FASTOPEN) => return Err(Errno::EOPNOTSUPP),
            _ if call.has_message_flag(libc::MSG_ERRQUEUE) => return Err(Errno::EAGAIN),
            _ if call.writes() => return self.send(call, id, handle),
            _ if call.reads() => return self.receive(call, id, handle),
            _ => return Err(Errno::EINVAL),
        }
        SUCCESS
    }

    fn accept(&mut self, call: &Call, id: SocketId, handle: &Rc<Handle>) -> Answer {
        let peer = match self.network.next_peer(id) {
            Err(Errno::EAGAIN) => return self.await_handle(call, handle, POLLIN),
            peer => peer?,
        };
        call.write_address(
            [call.args[1], call.args[2]],
            Some(peer),
            self.network.sockets[id].is_v6,
        )?;
        let flags = if call.name == Sysno::accept4 {
            call.args[3]
        } else {
            0
        };
        let take = |machine: &mut Machine| {
            Object::Socket(machine.network.accept(id).expect("a queued connection"))
        };
        let fd = self.open_object(call, flags, take)?;
        // The timeouts are inherited like all options, but the beacons hold them.
        let accepted = self.descriptor(call, fd)?;
        let accepted = &accepted.handle().ok_or(Errno::EBADF)?.fd;
        setsockopt(
            accepted,
            ReceiveTimeout,
            &getsockopt(&handle.fd, ReceiveTimeout)?,
        )?;
        setsockopt(accepted, SendTimeout, &getsockopt(&handle.fd, SendTimeout)?)?;
        Ok(Outcome::Return(fd))
    }

    fn send(&mut self, call: &Call, id: SocketId, handle: &Rc<Handle>) -> Answer {
        let done = self.pending(call).progress;
        // The error is left for the next call.
        if done > 0 && self.network.sockets[id].error.is_some() {
            return call.transferred(done);
        }
        let sent = if call.name == Sysno::sendfile {
            self.send_file(call, id, done)
        } else {
            self.send_message(call, id, done)
        };
        match sent {
            Ok((bytes, true)) => return call.transferred(done + bytes),
            Ok((bytes, false)) => self.pending(call).progress += bytes,
            Err(Errno::EAGAIN) => {}
            Err(_) if done > 0 => return call.transferred(done),
            Err(errno) => {
                if errno == Errno::EPIPE
                    && !call.has_message_flag(libc::MSG_NOSIGNAL)
                    && self.network.sockets[id].is_tcp()
                {
                    self.raise_sigpipe(call);
                }
                return Err(errno);
            }
        }
        self.await_handle(call, handle, POLLOUT)
    }

    /// Returns the bytes sent, and whether they were the last.
    fn send_message(
        &mut self,
        call: &Call,
        id: SocketId,
        done: usize,
    ) -> nix::Result<(usize, bool)> {
        let (message, socket) = (Message::of(call)?.skip(done), &self.network.sockets[id]);
        let has_address = !socket.is_tcp() && message.name[0] != 0 && message.name[1] as u32 != 0;
        let to = if has_address {
            call.read_address(message.name, socket.is_v6)?
        } else {
            None
        };
        let data = message.data(socket.send_limit())?;
        let bytes = self.network.send(id, &data, to)?;
        self.recorder.data(self.now, &data[..bytes]);
        Ok((bytes, bytes == message.len()))
    }

    fn send_file(&mut self, call: &Call, id: SocketId, done: usize) -> nix::Result<(usize, bool)> {
        let file = self.processes[call.process]
            .descriptors
            .duplicate(call.int(1))?;
        let (offset_at, left) = (call.args[2], call.args[3] as usize - done);
        let offset = match offset_at {
            0 => lseek(&file, 0, Whence::SeekCur).or(Err(Errno::EINVAL))?,
            _ => call.tid.read(offset_at)?,
        };
        let mut data = vec![0; left.min(self.network.sockets[id].send_limit())];
        let length = nix::sys::uio::pread(&file, &mut data, offset)?;
        let bytes = self.network.send(id, &data[..length], None)?;
        self.recorder.data(self.now, &data[..bytes]);
        match offset_at {
            0 => _ = lseek(&file, bytes as i64, Whence::SeekCur)?,
            _ => call.tid.write(offset_at, offset + bytes as i64)?,
        }
        Ok((bytes, bytes == left || length < data.len()))
    }

    fn receive(&mut self, call: &Call, id: SocketId, handle: &Rc<Handle>) -> Answer {
        let (done, peeks) = (
            self.pending(call).progress,
            call.has_message_flag(libc::MSG_PEEK),
        );
        // A peek starts again from the first byte.
        let done = if peeks { 0 } else { done };
        let message = Message::of(call)?.skip(done);
        if message.len() == 0 && matches!(call.name, Sysno::read | Sysno::readv) {
            return SUCCESS;
        }
        let (error, is_tcp) = (
            self.network.sockets[id].error,
            self.network.sockets[id].is_tcp(),
        );
        let (data, envelope) = match self.network.receive(id, message.len(), peeks) {
            Err(Errno::EAGAIN) => return self.await_handle(call, handle, POLLIN),
            Ok((_, None)) if !is_tcp && !call.may_block(handle) => return Err(Errno::EAGAIN),
            Err(_) if done > 0 => {
                self.network.sockets[id].error = error;
                return call.transferred(done);
            }
            received => received?,
        };
        let discards = is_tcp && call.has_message_flag(libc::MSG_TRUNC);
        message.fill(if discards { &[] } else { &data })?;
        if !peeks && !data.is_empty() && !call.is_harness {
            self.threads[call.thread].polls = 0;
        }
        if let Some(envelope) = &envelope {
            message.attach(&self.ancillary_data(call, id, envelope))?;
        }
        let from = envelope.map(|envelope| envelope.from);
        call.write_address(message.name, from, self.network.sockets[id].is_v6)?;
        if call.has_message_flag(libc::MSG_WAITALL)
            && from.is_none()
            && (1..message.len()).contains(&data.len())
        {
            if !peeks {
                self.pending(call).progress += data.len();
                return self.receive(call, id, handle);
            }
            if call.may_block(handle)
                && self.network.sockets[id].poll_events() & libc::POLLRDHUP == 0
            {
                self.pending(call).progress = data.len();
                return self.await_handle(call, handle, POLLIN);
            }
        }
        call.transferred(
            done + if call.has_message_flag(libc::MSG_TRUNC) {
                data.len()
            } else {
                data.len().min(message.len())
            },
        )
    }
}
