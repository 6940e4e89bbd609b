//! Socket options and interface requests. A real, unconnected socket validates them and supplies the defaults.

use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd};

use libc::{IPPROTO_TCP, SOL_SOCKET};
use nix::errno::Errno;

use super::{Answer, Call, Outcome, SUCCESS};
use crate::abi::sysno::Sysno;
use crate::supervisor::clock::{MILLISECOND, SECOND};
use crate::supervisor::descriptors::opened;
use crate::supervisor::machine::Machine;
use crate::supervisor::net::{MSS, Socket, SocketId};

const MAX_OPTION: usize = 1024;
const MTU: u32 = 1500;

/// A `struct tcp_info` with the socket's state, and otherwise the values of a new connection.
fn tcp_info(socket: &Socket) -> Vec<u8> {
    let mut info = vec![0; 232];
    info[0] = socket.state();
    // The timeout, both segment sizes, the MTU, the round trip, the window and the advertised segment size.
    for (offset, value) in [
        (8, 200_000),
        (16, MSS as u32),
        (20, MSS as u32),
        (60, MTU),
        (68, 300),
        (80, 10),
        (84, MSS as u32),
    ] {
        info[offset..][..4].copy_from_slice(&u32::to_ne_bytes(value));
    }
    info
}

/// Brings up the loopback interface of this network namespace, so that programs find it.
pub fn raise_loopback() -> nix::Result<()> {
    let mut request = [0_u8; size_of::<libc::ifreq>()];
    request[..2].copy_from_slice(b"lo");
    request[libc::IFNAMSIZ] = libc::IFF_UP as u8;
    let socket = real_socket(&Socket::new(0, false, false))?;
    // SAFETY: the buffer has the size that the request reads.
    Errno::result(unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS, request.as_ptr()) })
        .map(drop)
}

fn real_socket(like: &Socket) -> nix::Result<OwnedFd> {
    let family = if like.is_v6 {
        libc::AF_INET6
    } else {
        libc::AF_INET
    };
    // SAFETY: the call takes no pointers.
    opened(
        unsafe {
            libc::socket(
                family,
                if like.is_tcp() {
                    libc::SOCK_STREAM
                } else {
                    libc::SOCK_DGRAM
                },
                0,
            )
        }
        .into(),
    )
}

fn set_real(socket: &OwnedFd, (level, name): (i32, i32), value: &[u8]) -> nix::Result<()> {
    // SAFETY: the value is valid for its length. Options that contain pointers never get here.
    Errno::result(unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            name,
            value.as_ptr().cast(),
            value.len() as u32,
        )
    })
    .map(drop)
}

impl Machine {
    pub(super) fn set_option(&mut self, call: &Call, id: SocketId) -> Answer {
        let option = (call.int(1), call.int(2));
        match option {
            // The beacon keeps the timeouts, where those of all other sockets are.
            (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => return Ok(Outcome::Native),
            (SOL_SOCKET, libc::SO_ATTACH_FILTER | libc::SO_ATTACH_REUSEPORT_CBPF) => {
                return self.unmodelled(call, "setsockopt with a BPF program", Errno::ENOPROTOOPT);
            }
            (SOL_SOCKET, libc::SO_TIMESTAMPING) => {
                return self.unmodelled(call, "SO_TIMESTAMPING", Errno::ENOPROTOOPT);
            }
            (libc::IPPROTO_IP, libc::IP_RECVORIGDSTADDR)
            | (libc::IPPROTO_IPV6, libc::IPV6_RECVORIGDSTADDR) => {
                return self.unmodelled(call, "IP_RECVORIGDSTADDR", Errno::ENOPROTOOPT);
            }
            (libc::IPPROTO_UDP, libc::UDP_CORK) => {
                return self.unmodelled(call, "UDP_CORK", Errno::ENOPROTOOPT);
            }
            // Optional features, as of a kernel that lacks them.
            (SOL_SOCKET, libc::SO_ZEROCOPY)
            | (IPPROTO_TCP, libc::TCP_ULP | libc::TCP_INQ)
            | (libc::IPPROTO_UDP, _) => return Err(Errno::ENOPROTOOPT),
            _ => {}
        }
        let value = call
            .tid
            .read_all::<u8>(call.args[3], MAX_OPTION.min(call.args[4] as u32 as usize))?;
        let socket = &mut self.network.sockets[id];
        match set_real(&real_socket(socket)?, option, &value) {
            // The supervisor's namespace lacks the node's interfaces.
            Ok(()) | Err(Errno::ENODEV | Errno::EADDRNOTAVAIL) => {}
            Err(errno) => return Err(errno),
        }
        let (tcp, number) = (
            &mut socket.options.tcp,
            value
                .first_chunk()
                .map_or(0, |bytes| i64::from(i32::from_ne_bytes(*bytes))),
        );
        let buffer = (2 * number).clamp(4608, 4 << 20) as usize;
        match option {
            (SOL_SOCKET, libc::SO_RCVLOWAT) if number > 1 => {
                return self.unmodelled(call, "SO_RCVLOWAT", Errno::ENOPROTOOPT);
            }
            (SOL_SOCKET, libc::SO_SNDBUF) => tcp.send_buffer = buffer,
            (SOL_SOCKET, libc::SO_RCVBUF) => tcp.receive_buffer = buffer,
            (SOL_SOCKET, libc::SO_KEEPALIVE) => tcp.keeps_alive = number != 0,
            (IPPROTO_TCP, libc::TCP_KEEPIDLE) => tcp.keepalive_idle = number * SECOND,
            (IPPROTO_TCP, libc::TCP_KEEPINTVL) => tcp.keepalive_interval = number * SECOND,
            (IPPROTO_TCP, libc::TCP_KEEPCNT) => tcp.keepalive_probes = number as u32,
            (IPPROTO_TCP, libc::TCP_USER_TIMEOUT) => {
                tcp.user_timeout = (number > 0).then_some(number * MILLISECOND)
            }
            _ => {}
        }
        socket.options.values.insert(option, value);
        self.network.flush(id);
        SUCCESS
    }

    pub(super) fn get_option(&mut self, call: &Call, id: SocketId) -> Answer {
        let (socket, option) = (&mut self.network.sockets[id], (call.int(1), call.int(2)));
        let mut value = match option {
            (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => return Ok(Outcome::Native),
            (SOL_SOCKET, libc::SO_ERROR) => socket
                .error
                .take()
                .map_or(0, |errno| errno as i32)
                .to_ne_bytes()
                .to_vec(),
            (SOL_SOCKET, libc::SO_ACCEPTCONN) => {
                i32::from(socket.is_listening()).to_ne_bytes().to_vec()
            }
            (SOL_SOCKET, libc::SO_COOKIE) => id.to_ne_bytes().to_vec(),
            (IPPROTO_TCP, libc::TCP_INFO) if socket.is_tcp() => tcp_info(socket),
            (libc::IPPROTO_IP, libc::IP_MTU) | (libc::IPPROTO_IPV6, libc::IPV6_MTU) => {
                socket.peer().map(|_| MTU.to_ne_bytes().to_vec())?
            }
            (IPPROTO_TCP, libc::TCP_MAXSEG) if socket.is_tcp() && socket.peer().is_ok() => {
                (MSS as u32).to_ne_bytes().to_vec()
            }
            (IPPROTO_TCP, libc::TCP_ZEROCOPY_RECEIVE) | (libc::IPPROTO_UDP, _) => {
                return Err(Errno::ENOPROTOOPT);
            }
            _ => {
                let (real, mut value, mut length) =
                    (real_socket(socket)?, vec![0; MAX_OPTION], MAX_OPTION as u32);
                let _ = socket
                    .options
                    .values
                    .get(&option)
                    .map(|set| set_real(&real, option, set));
                // SAFETY: the buffer is valid for `length` bytes.
                Errno::result(unsafe {
                    libc::getsockopt(
                        real.as_raw_fd(),
                        option.0,
                        option.1,
                        value.as_mut_ptr().cast(),
                        &mut length,
                    )
                })?;
                value.truncate(length as usize);
                value
            }
        };
        value.truncate(call.tid.read::<u32>(call.args[4])? as usize);
        call.tid.write_all(call.args[3], &value)?;
        call.tid
            .write(call.args[4], value.len() as u32)
            .and(SUCCESS)
    }

    pub(super) fn socket_ioctl(&mut self, call: &Call, id: SocketId) -> Answer {
        let ((unread, unsent), argument) = (self.network.sockets[id].queued(), call.args[2]);
        match u64::from(call.args[1] as u32) {
            libc::FIONREAD | libc::TIOCOUTQ if self.network.sockets[id].is_listening() => {
                Err(Errno::EINVAL)
            }
            libc::FIONREAD => call.tid.write(argument, unread as i32).and(SUCCESS),
            libc::TIOCOUTQ | libc::SIOCOUTQNSD => {
                call.tid.write(argument, unsent as i32).and(SUCCESS)
            }
            // Interfaces and routes stay in the kernel, where programs also list them through netlink.
            request @ libc::SIOCADDRT..=0x89ff => {
                let real = self.execute(
                    call,
                    Sysno::socket,
                    &[libc::AF_INET as u64, libc::SOCK_DGRAM as u64, 0],
                )?;
                let result = self.execute(call, Sysno::ioctl, &[real]);
                self.execute(call, Sysno::close, &[real])?;
                if request == libc::SIOCSIFADDR && result.is_ok() {
                    let address = Ipv4Addr::from(
                        call.tid
                            .read::<[u8; 4]>(argument + libc::IFNAMSIZ as u64 + 4)?,
                    );
                    self.network.hosts[call.node].addresses.push(address.into());
                }
                result.map(Outcome::Return)
            }
            _ => Ok(Outcome::Native),
        }
    }
}
