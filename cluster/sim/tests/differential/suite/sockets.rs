//! Operations on sockets. Each program has its own loopback address, so no connection of an earlier one matters.

use libc::{
    IPPROTO_TCP, MSG_DONTWAIT, MSG_NOSIGNAL, MSG_PEEK, MSG_TRUNC, MSG_WAITALL, SOCK_DGRAM,
    SOCK_STREAM, SOL_SOCKET,
};
use nix::sys::socket::SockaddrIn;

use super::descriptors::{HOUR, install, number, pairs, received};
use super::program::Wait::{Input, Never};
use super::program::{FDS, Operation, Outcome};

const CLOSED: u8 = 7;
const CLIENT: i32 = 1;
const SERVER: i32 = 2;

pub fn address(seed: u64, port: usize) -> SockaddrIn {
    SockaddrIn::new(127, (seed >> 8) as u8, seed as u8, 2, 7000 + port as u16)
}

pub fn set_option<T>(fd: i32, level: i32, name: i32, value: T) -> Outcome {
    number(call!(
        setsockopt,
        fd,
        level,
        name,
        &raw const value,
        size_of::<T>()
    ))
}

pub fn option(fd: i32, level: i32, name: i32) -> Outcome {
    let (mut value, mut length) = (0, 4);
    call!(getsockopt, fd, level, name, &raw mut value, &raw mut length).map(|_| format!("{value}"))
}

/// Without Nagle's algorithm, no delivery waits for a timer.
pub fn open(fd: i32, kind: i32) -> Outcome {
    let result = install(call!(socket, libc::AF_INET, kind), fd);
    let _ = set_option(fd, IPPROTO_TCP, libc::TCP_NODELAY, 1);
    result
}

pub fn bind(fd: i32, to: SockaddrIn) -> Outcome {
    number(call!(bind, fd, &raw const to, size_of_val(&to)))
}

pub fn connect(fd: i32, to: SockaddrIn) -> Outcome {
    number(call!(connect, fd, &raw const to, size_of_val(&to)))
}

pub fn listen(fd: i32, at: SockaddrIn) -> Outcome {
    open(fd, SOCK_STREAM)?;
    bind(fd, at)?;
    in_role(fd, SERVER, || number(call!(listen, fd, 64)))
}

fn establish(listener: i32, at: SockaddrIn, fds: &[i32]) -> Outcome {
    open(fds[0], SOCK_STREAM)?;
    in_role(fds[0], CLIENT, || connect(fds[0], at))?;
    install(call!(accept, listener), fds[1])?;
    set_option(fds[1], SOL_SOCKET, libc::SO_PRIORITY, CLIENT)
}

pub fn connections(seed: u64) -> Outcome {
    let (listener, at) = (30, address(seed, 0));
    listen(listener, at)?;
    establish(listener, at, &FDS[..2])?;
    establish(listener, at, &FDS[2..])?;
    number(call!(close, listener))
}

pub fn listener(seed: u64) -> Outcome {
    listen(FDS[0], address(seed, 0))?;
    open(FDS[1], SOCK_STREAM)?;
    establish(FDS[0], address(seed, 0), &FDS[2..])
}

pub fn datagrams(seed: u64) -> Outcome {
    for fd in FDS {
        open(fd, SOCK_DGRAM)?;
    }
    bind(FDS[0], address(seed, 0))?;
    connect(FDS[1], address(seed, 0))
}

pub fn unix_pairs(seed: u64) -> Outcome {
    pairs(|pair| {
        call!(
            socketpair,
            libc::AF_UNIX,
            [SOCK_STREAM, SOCK_DGRAM, libc::SOCK_SEQPACKET][seed as usize % 3],
            0,
            pair.as_mut_ptr()
        )
    })
}

/// `sendmmsg` or `recvmmsg` with two messages of four bytes.
fn two_messages(transfer: impl FnOnce(*mut [u64; 8]) -> nix::Result<i64>) -> Outcome {
    let mut data = *b"klmnopqr";
    let spans = [0, 4].map(|offset| [data.as_mut_ptr() as u64 + offset, 4]);
    let mut headers = spans
        .each_ref()
        .map(|span| [0, 0, span.as_ptr() as u64, 1, 0, 0, 0, 0]);
    let count = transfer(headers.as_mut_ptr())?;
    Ok(format!(
        "{count} {} {:?}",
        data.escape_ascii(),
        headers.map(|it| [it[6], it[7]])
    ))
}

/// Kernels differ in the state that is left when a TCP socket has stopped listening or connecting. A socket therefore keeps its first
/// role, which is noted in its priority.
fn in_role(fd: i32, role: i32, operation: impl FnOnce() -> Outcome) -> Outcome {
    let earlier = option(fd, SOL_SOCKET, libc::SO_PRIORITY)?;
    if tcp_state(fd) == Ok(CLOSED) && earlier != "0" && earlier != role.to_string() {
        return Ok(String::new());
    }
    if earlier == "0" {
        set_option(fd, SOL_SOCKET, libc::SO_PRIORITY, role)?;
    }
    operation()
}

fn tcp_state(fd: i32) -> nix::Result<u8> {
    let (mut state, mut length) = (0, 1);
    call!(
        getsockopt,
        fd,
        IPPROTO_TCP,
        libc::TCP_INFO,
        &raw mut state,
        &raw mut length
    )
    .map(|_| state)
}

pub const CONNECTED: &[Operation] = &[
    Operation("send", 3, Never, |it| {
        number(call!(
            sendto,
            it.fd,
            b"abcde".as_ptr(),
            [5, 3, 0][it.variant],
            MSG_DONTWAIT
        ))
    }),
    Operation("send-quietly", 1, Never, |it| {
        number(call!(
            sendto,
            it.fd,
            b"fghij".as_ptr(),
            5,
            MSG_DONTWAIT | MSG_NOSIGNAL
        ))
    }),
    Operation("recv", 4, Input, |it| {
        received(|buffer| {
            call!(
                recvfrom,
                it.fd,
                buffer,
                4,
                [0, MSG_PEEK, MSG_DONTWAIT, MSG_TRUNC][it.variant]
            )
        })
    }),
    Operation("recv-all", 3, Input, |it| {
        received(|buffer| {
            call!(
                recvfrom,
                it.fd,
                buffer,
                8,
                MSG_WAITALL | [0, 0, MSG_PEEK][it.variant]
            )
        })
    }),
    Operation("shutdown", 3, Never, |it| {
        match tcp_state(it.fd) {
            // The call fails, but Linux remembers it.
            Ok(CLOSED) => Ok(String::new()),
            _ => number(call!(shutdown, it.fd, it.variant)),
        }
    }),
    Operation("timeout", 1, Never, |it| {
        set_option(it.fd, SOL_SOCKET, libc::SO_RCVTIMEO, [HOUR, 0])
    }),
    Operation("option", 2, Never, |it| {
        option(
            it.fd,
            SOL_SOCKET,
            [libc::SO_ERROR, libc::SO_ACCEPTCONN][it.variant],
        )
    }),
];

pub const TCP: &[Operation] = &[
    Operation("linger", 1, Never, |it| {
        set_option(it.fd, SOL_SOCKET, libc::SO_LINGER, [1, 0])
    }),
    Operation("peer", 1, Never, |it| {
        nix::sys::socket::getpeername::<SockaddrIn>(it.fd).map(|peer| peer.ip().to_string())
    }),
];

pub const ADDRESSING: &[Operation] = &[
    Operation("bind", 2, Never, |it| {
        in_role(it.fd, 0, || bind(it.fd, address(it.seed, it.variant)))
    }),
    Operation("connect", 2, Never, |it| {
        in_role(it.fd, CLIENT, || {
            connect(it.fd, address(it.seed, it.variant))
        })
    }),
    Operation("reuse", 1, Never, |it| {
        set_option(it.fd, SOL_SOCKET, libc::SO_REUSEADDR, 1)
    }),
];

pub const LISTENER: &[Operation] = &[
    Operation("socket", 2, Never, |it| {
        open(it.fd, SOCK_STREAM | [0, libc::SOCK_NONBLOCK][it.variant])
    }),
    Operation("listen", 1, Never, |it| {
        in_role(it.fd, SERVER, || number(call!(listen, it.fd, 64)))
    }),
    Operation("accept", 1, Input, |it| {
        call!(accept, it.fd).map(|_| String::new())
    }),
];

pub const UDP: &[Operation] = &[
    Operation("socket", 1, Never, |it| open(it.fd, SOCK_DGRAM)),
    Operation("sendto", 2, Never, |it| {
        let to = address(it.seed, it.variant);
        number(call!(
            sendto,
            it.fd,
            b"uvwxyz".as_ptr(),
            6,
            0,
            &raw const to,
            size_of_val(&to)
        ))
    }),
    // Another reader could take the first message before the second is sent.
    Operation("sendmmsg", 1, Input, |it| {
        two_messages(|headers| call!(sendmmsg, it.fd, headers, 2))
    }),
    Operation("recvmmsg", 2, Input, |it| {
        two_messages(|headers| {
            call!(
                recvmmsg,
                it.fd,
                headers,
                2,
                [libc::MSG_WAITFORONE, MSG_DONTWAIT][it.variant]
            )
        })
    }),
];
