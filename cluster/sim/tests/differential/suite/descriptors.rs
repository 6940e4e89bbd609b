//! Operations on any descriptor, and on pipes.

use libc::{EPOLLET, EPOLLIN, EPOLLONESHOT, EPOLLOUT, EPOLLRDHUP, POLLIN, POLLOUT, POLLRDHUP};

use super::program::Wait::{Input, Never, Output};
use super::program::{FDS, Operation, Outcome};

const EPOLL: i32 = 20;
/// A timeout that never expires, in seconds.
pub const HOUR: i64 = 3600;

pub fn number(result: nix::Result<i64>) -> Outcome {
    result.map(|value| value.to_string())
}

/// Moves a new descriptor to the number `fd`.
pub fn install(opened: nix::Result<i64>, fd: i32) -> Outcome {
    call!(dup2, opened?, fd)?;
    number(call!(close, opened?))
}

pub fn create_epoll() -> Outcome {
    install(call!(epoll_create1, 0), EPOLL)
}

/// Fills all descriptors with the pairs that `create` makes.
pub fn pairs(mut create: impl FnMut(&mut [i32; 2]) -> nix::Result<i64>) -> Outcome {
    let mut pair = [0; 2];
    for fds in FDS.chunks(2) {
        create(&mut pair)?;
        install(Ok(pair[0].into()), fds[0])?;
        install(Ok(pair[1].into()), fds[1])?;
    }
    Ok(String::new())
}

pub fn pipes(_: u64) -> Outcome {
    pairs(|pair| call!(pipe, pair.as_mut_ptr()))
}

/// The result of a call that fills a buffer of 16 bytes.
pub fn received(read: impl FnOnce(*mut u8) -> nix::Result<i64>) -> Outcome {
    let mut buffer = [0; 16];
    let count = read(buffer.as_mut_ptr())?;
    Ok(format!(
        "{count} {}",
        buffer[..count.min(16) as usize].escape_ascii()
    ))
}

pub fn poll(fd: i32, events: i16, timeout: i32) -> Outcome {
    let mut polled = libc::pollfd {
        fd,
        events,
        revents: 0,
    };
    call!(poll, &raw mut polled, 1, timeout)?;
    Ok(format!("{:#x}", polled.revents))
}

fn epoll_wait(timeout: i64) -> Outcome {
    let mut events = [libc::epoll_event { events: 0, u64: 0 }; 16];
    let count = call!(
        epoll_wait,
        EPOLL,
        events.as_mut_ptr(),
        events.len(),
        timeout
    )?;
    let mut ready: Vec<_> = events[..count as usize]
        .iter()
        .map(|it| format!("{}={:#x}", { it.u64 }, { it.events }))
        .collect();
    ready.sort();
    Ok(ready.join(" "))
}

pub const COMMON: &[Operation] = &[
    Operation("close", 1, Never, |it| number(call!(close, it.fd))),
    Operation("dup2", 1, Never, |it| number(call!(dup2, it.other, it.fd))),
    Operation("nonblock", 1, Never, |it| {
        number(call!(fcntl, it.fd, libc::F_SETFL, libc::O_NONBLOCK))
    }),
    Operation("read", 3, Input, |it| {
        received(|buffer| call!(read, it.fd, buffer, [8, 2, 0][it.variant]))
    }),
    Operation("unread", 1, Never, |it| {
        let mut count = 0;
        call!(ioctl, it.fd, libc::FIONREAD, &raw mut count).map(|_| format!("{count}"))
    }),
];

pub const POLLING: &[Operation] = &[
    Operation("poll-now", 1, Never, |it| {
        poll(it.fd, POLLIN | POLLOUT | POLLRDHUP, 0)
    }),
    Operation("poll", 2, Input, |it| {
        poll(it.fd, [POLLIN, POLLRDHUP][it.variant], -1)
    }),
    Operation("select", 2, Input, |it| {
        let (mut sets, mut timeout) = ([1_u64 << it.fd, (it.variant as u64) << it.fd], [HOUR, 0]);
        let count = call!(
            select,
            64,
            &raw mut sets[0],
            &raw mut sets[1],
            0,
            &raw mut timeout
        )?;
        Ok(format!("{count} {sets:x?}"))
    }),
    Operation("epoll-add", 4, Never, |it| {
        // Linux may report an edge without new input, and does after each send of a datagram.
        let is_udp = super::sockets::option(it.fd, libc::SOL_SOCKET, libc::SO_PROTOCOL)
            == Ok(libc::IPPROTO_UDP.to_string());
        let events = EPOLLIN
            | EPOLLRDHUP
            | [0, EPOLLOUT, EPOLLONESHOT, if is_udp { 0 } else { EPOLLET }][it.variant];
        let event = libc::epoll_event {
            events: events as u32,
            u64: it.fd as u64,
        };
        let control = |request| call!(epoll_ctl, EPOLL, request, it.fd, &raw const event);
        number(control(libc::EPOLL_CTL_ADD).or_else(|_| control(libc::EPOLL_CTL_MOD)))
    }),
    Operation("epoll-wait", 3, Input, |it| {
        epoll_wait([0, 0, 1000 * HOUR][it.variant])
    }),
];

pub const PIPE: &[Operation] = &[Operation("write", 3, Output, |it| {
    number(call!(
        write,
        it.fd,
        b"1234567\0".as_ptr(),
        [8, 3, 0][it.variant]
    ))
})];

/// Transfers that exceed the buffer of a pipe.
pub const BULK: &[Operation] = &[
    Operation("flood", 1, Output, |it| {
        let data = vec![b'x'; 100_000];
        number(call!(write, it.fd, data.as_ptr(), data.len()))
    }),
    Operation("drain", 1, Input, |it| {
        let mut data = vec![0_u8; 40_960];
        number(call!(read, it.fd, data.as_mut_ptr(), data.len()))
    }),
];
