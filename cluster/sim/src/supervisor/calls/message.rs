//! The buffers and socket addresses of the `read` and `write` families of calls.

use std::mem::offset_of;
use std::net::{IpAddr, SocketAddr};

use nix::errno::Errno;

use super::ancillary::ControlMessage;
use super::{Answer, Call, Outcome};
use crate::abi::sysno::Sysno::*;
use crate::abi::tracee::{Span, Tid};

/// Of `sendmmsg` and `recvmmsg`, this is the first.
pub struct Message {
    tid: Tid,
    spans: Vec<Span>,
    /// The socket address: with its length when sending, and with the address of its length when receiving.
    pub name: Span,
    /// The address of the `struct msghdr`.
    pub header: Option<u64>,
    /// The buffer for ancillary data.
    pub control: Span,
}

impl Call {
    /// The `MSG_*` flags.
    pub(super) fn has_message_flag(&self, flags: i32) -> bool {
        match self.name {
            sendto | recvfrom | sendmmsg | recvmmsg => self.has_flag(3, flags),
            sendmsg | recvmsg => self.has_flag(2, flags),
            preadv2 | pwritev2 => flags == libc::MSG_DONTWAIT && self.has_flag(5, libc::RWF_NOWAIT),
            _ => false,
        }
    }

    /// The file offset, unless the call uses the descriptor's.
    pub(super) fn offset(&self) -> Option<u64> {
        let is_positional = matches!(
            self.name,
            pread64 | preadv | preadv2 | pwrite64 | pwritev | pwritev2
        );
        Some(self.args[3]).filter(|&offset| is_positional && offset != u64::MAX)
    }

    /// The result of a call that has transferred this many bytes.
    pub(super) fn transferred(&self, bytes: usize) -> Answer {
        if !matches!(self.name, sendmmsg | recvmmsg) {
            return Ok(Outcome::Return(bytes as u64));
        }
        self.tid.write(
            self.args[1] + offset_of!(libc::mmsghdr, msg_len) as u64,
            bytes as u32,
        )?;
        Ok(Outcome::Return(1))
    }

    /// `None` for `AF_UNSPEC`.
    pub(super) fn read_address(
        &self,
        [address, length]: Span,
        is_v6: bool,
    ) -> nix::Result<Option<SocketAddr>> {
        let bytes = self
            .tid
            .read_all::<u8>(address, (length as u32).min(28) as usize)?;
        let ip = match i32::from(u16::from_ne_bytes(
            *bytes.first_chunk().ok_or(Errno::EINVAL)?,
        )) {
            libc::AF_UNSPEC => return Ok(None),
            libc::AF_INET => bytes
                .get(4..16)
                .and_then(<[u8]>::first_chunk::<4>)
                .copied()
                .map(IpAddr::from),
            libc::AF_INET6 if is_v6 => bytes
                .get(8..)
                .and_then(<[u8]>::first_chunk::<16>)
                .copied()
                .map(IpAddr::from),
            _ => return Err(Errno::EAFNOSUPPORT),
        };
        Ok(Some(
            (
                ip.ok_or(Errno::EINVAL)?.to_canonical(),
                u16::from_be_bytes([bytes[2], bytes[3]]),
            )
                .into(),
        ))
    }

    pub(super) fn write_address(
        &self,
        name: Span,
        value: Option<SocketAddr>,
        is_v6: bool,
    ) -> nix::Result<()> {
        let bytes = value.map_or(Vec::new(), |value| {
            let start =
                |family: i32| [(family as u16).to_ne_bytes(), value.port().to_be_bytes()].concat();
            let v6 = |ip: std::net::Ipv6Addr| {
                [&start(libc::AF_INET6)[..], &[0; 4], &ip.octets(), &[0; 4]].concat()
            };
            match value.ip() {
                IpAddr::V4(ip) if is_v6 => v6(ip.to_ipv6_mapped()),
                IpAddr::V4(ip) => [&start(libc::AF_INET)[..], &ip.octets(), &[0; 8]].concat(),
                IpAddr::V6(ip) => v6(ip),
            }
        });
        self.write_name(name, &bytes)
    }

    /// Stores as much of a socket address as fits, if the caller wants it.
    pub(super) fn write_name(&self, [address, length_at]: Span, bytes: &[u8]) -> nix::Result<()> {
        if address == 0 {
            return Ok(());
        }
        let room = self.tid.read::<u32>(length_at)? as usize;
        self.tid
            .write_all(address, &bytes[..room.min(bytes.len())])?;
        self.tid.write(length_at, bytes.len() as u32)
    }
}

impl Message {
    pub fn of(call: &Call) -> nix::Result<Message> {
        let ([_, buffer, count, _, name, length], tid) = (call.args, call.tid);
        let vector = |address, count: u64, too_long| match count as u32 {
            count @ ..=1024 => tid.read_all::<Span>(address, count as usize),
            _ => Err(too_long),
        };
        let mut control = [0; 2];
        let (spans, name, header) = match call.name {
            readv | preadv | preadv2 | writev | pwritev | pwritev2 => {
                (vector(buffer, count, Errno::EINVAL)?, [0; 2], None)
            }
            sendto | recvfrom => (vec![[buffer, count]], [name, length], None),
            sendmsg | recvmsg | sendmmsg | recvmmsg => {
                let [name, length, address, count, rest @ ..] = tid.read::<[u64; 6]>(buffer)?;
                control = rest;
                (
                    vector(address, count, Errno::EMSGSIZE)?,
                    [name, if call.writes() { length } else { buffer + 8 }],
                    Some(buffer),
                )
            }
            _ => (vec![[buffer, count]], [0; 2], None),
        };
        Ok(Message {
            tid,
            spans,
            name,
            header,
            control,
        })
    }

    pub fn len(&self) -> usize {
        self.spans
            .iter()
            .fold(0, |sum, [_, length]| sum.saturating_add(*length as usize))
    }

    /// Leaves out the bytes that have been transferred.
    pub fn skip(mut self, bytes: usize) -> Message {
        let mut left = bytes as u64;
        for [address, length] in &mut self.spans {
            let skipped = left.min(*length);
            (*address, *length, left) = (*address + skipped, *length - skipped, left - skipped);
        }
        self
    }

    pub fn spans(&self) -> impl Iterator<Item = Span> {
        self.spans.iter().copied().filter(|[_, length]| *length > 0)
    }

    pub fn data(&self, limit: usize) -> nix::Result<Vec<u8>> {
        let mut data = vec![0; limit.min(self.len())];
        self.tid.gather(&self.spans, &mut data).map(|()| data)
    }

    /// Whether the ancillary data to be sent has a message of this level.
    pub fn has_control(&self, level: i32) -> nix::Result<bool> {
        const HEADER: u64 = size_of::<libc::cmsghdr>() as u64;
        let ([address, total], mut offset) = (self.control, 0);
        while offset + HEADER <= total {
            let [length, _, found, _] = self.tid.read::<[u32; 4]>(address + offset)?;
            if found as i32 == level {
                return Ok(true);
            }
            offset += u64::from(length).max(HEADER).next_multiple_of(8);
        }
        Ok(false)
    }

    /// Stores as much of `data` as fits, and returns that length.
    pub fn fill(&self, data: &[u8]) -> Answer {
        let count = data.len().min(self.len());
        self.tid.scatter(&self.spans, &data[..count])?;
        if let Some(header) = self.header {
            let flags = if count < data.len() {
                libc::MSG_TRUNC
            } else {
                0
            };
            self.tid.write(
                header + offset_of!(libc::msghdr, msg_controllen) as u64,
                [0, 0, flags],
            )?;
        }
        Ok(Outcome::Return(count as u64))
    }

    /// Stores as much ancillary data as fits, after [`Message::fill`].
    pub fn attach(&self, messages: &[ControlMessage]) -> nix::Result<()> {
        const HEADER: usize = size_of::<libc::cmsghdr>();
        let Some(header) = self.header.filter(|_| !messages.is_empty()) else {
            return Ok(());
        };
        let flags_at = header + offset_of!(libc::msghdr, msg_flags) as u64;
        let (mut bytes, mut flags) = (Vec::new(), self.tid.read::<i32>(flags_at)?);
        let room = if self.control[0] == 0 {
            0
        } else {
            self.control[1] as usize
        };
        for ControlMessage { level, kind, data } in messages {
            let length = (HEADER + data.len()).min(room - bytes.len());
            if length < HEADER + data.len() {
                flags |= libc::MSG_CTRUNC;
            }
            if let Some(kept) = length.checked_sub(HEADER) {
                bytes.extend(
                    [
                        &length.to_ne_bytes()[..],
                        &level.to_ne_bytes(),
                        &kind.to_ne_bytes(),
                        &data[..kept],
                    ]
                    .concat(),
                );
                bytes.resize(bytes.len().next_multiple_of(8).min(room), 0);
            }
        }
        self.tid.write_all(self.control[0], &bytes)?;
        self.tid.write(flags_at, flags)?;
        let length_at = header + offset_of!(libc::msghdr, msg_controllen) as u64;
        self.tid.write(length_at, bytes.len() as u64)
    }
}
