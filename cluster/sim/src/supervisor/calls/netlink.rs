//! The replies on routing sockets (rtnetlink), by which programs list interfaces, addresses and routes.
//!
//! The kernel answers the request. Kernels differ in their attributes and in how they split a dump into datagrams, so a program
//! receives each reply as one datagram with a fixed set of attributes. The kernel's last datagram stays queued until then, and keeps
//! the socket readable.

use std::cell::RefCell;
use std::io::IoSliceMut;
use std::os::fd::AsRawFd;
use std::rc::Rc;

use libc::{
    IFA_ADDRESS, IFA_BROADCAST, IFA_LABEL, IFA_LOCAL, IFLA_ADDRESS, IFLA_BROADCAST, IFLA_GROUP,
    IFLA_IFNAME, IFLA_LINKMODE, IFLA_MTU, IFLA_OPERSTATE, IFLA_TXQLEN, RTA_DST, RTA_GATEWAY,
    RTA_IIF, RTA_OIF, RTA_PREFSRC, RTA_PRIORITY, RTA_SRC, RTA_TABLE,
};
use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, NetlinkAddr, recvmsg};

use super::message::Message;
use super::{Answer, Call};
use crate::supervisor::descriptors::Handle;
use crate::supervisor::machine::Machine;

const HEADER_BYTES: usize = size_of::<libc::nlmsghdr>();
/// The kernel makes no larger datagram for a dump.
const MAX_DATAGRAM: usize = 32 << 10;
/// The offset of `ifi_flags` in a message about an interface.
const LINK_FLAGS: usize = HEADER_BYTES + 8;

/// For each type of message: the size of its fixed part, and the attributes that programs see.
#[rustfmt::skip]
const SHOWN_ATTRIBUTES: [(u16, usize, &[u16]); 3] = [
    (libc::RTM_NEWLINK, 16, &[IFLA_IFNAME, IFLA_TXQLEN, IFLA_OPERSTATE, IFLA_LINKMODE, IFLA_MTU, IFLA_GROUP, IFLA_ADDRESS, IFLA_BROADCAST]),
    (libc::RTM_NEWADDR, 8, &[IFA_ADDRESS, IFA_LOCAL, IFA_BROADCAST, IFA_LABEL]),
    (libc::RTM_NEWROUTE, 12, &[RTA_TABLE, RTA_DST, RTA_SRC, RTA_PRIORITY, RTA_PREFSRC, RTA_GATEWAY, RTA_IIF, RTA_OIF]),
];

impl Machine {
    /// `earlier` holds the datagrams of the current reply that have left the kernel's queue.
    pub(super) fn receive_routing_reply(
        &mut self,
        call: &Call,
        handle: &Rc<Handle>,
        earlier: &RefCell<Vec<u8>>,
    ) -> Answer {
        let (last, groups) = loop {
            let (datagram, groups) = match receive(handle, MsgFlags::MSG_PEEK) {
                Err(Errno::EAGAIN) => return self.await_handle(call, handle, libc::POLLIN),
                received => received?,
            };
            if !messages(&datagram).last().is_some_and(is_continued) {
                break (datagram, groups);
            }
            receive(handle, MsgFlags::empty())?;
            earlier.borrow_mut().extend(datagram);
        };
        let reply = normalize(&[&earlier.borrow()[..], &last].concat());
        if !call.has_message_flag(libc::MSG_PEEK) {
            receive(handle, MsgFlags::empty())?;
            earlier.take();
        }
        let message = Message::of(call)?;
        message.fill(&reply)?;
        // A `struct sockaddr_nl`. The kernel's port is 0.
        let sender = [libc::AF_NETLINK as u32, 0, groups].map(u32::to_ne_bytes);
        call.write_name(message.name, sender.as_flattened())?;
        call.transferred(if call.has_message_flag(libc::MSG_TRUNC) {
            reply.len()
        } else {
            reply.len().min(message.len())
        })
    }
}

/// Returns the kernel's next datagram, and the multicast groups to which it was sent.
fn receive(handle: &Handle, flags: MsgFlags) -> nix::Result<(Vec<u8>, u32)> {
    let mut datagram = vec![0; MAX_DATAGRAM];
    let mut buffers = [IoSliceMut::new(&mut datagram)];
    let flags = flags | MsgFlags::MSG_DONTWAIT;
    let received = recvmsg::<NetlinkAddr>(handle.fd.as_raw_fd(), &mut buffers, None, flags)?;
    let (length, sender) = (received.bytes, received.address);
    datagram.truncate(length);
    Ok((datagram, sender.map_or(0, |sender| sender.groups())))
}

fn u16_at(bytes: &[u8], offset: usize) -> u16 {
    let field = bytes.get(offset..).and_then(<[u8]>::first_chunk);
    field.map_or(0, |field| u16::from_ne_bytes(*field))
}

/// Splits messages or attributes, with their padding. Each begins with its length, which here fits into 16 bits.
fn records(mut bytes: &[u8], min_length: usize) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = usize::from(u16_at(bytes, 0)).next_multiple_of(4);
        let record;
        (record, bytes) = bytes.split_at_checked(length.min(bytes.len()))?;
        (record.len() >= min_length).then_some(record)
    })
}

fn messages(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    records(bytes, HEADER_BYTES)
}

fn message_type(message: &[u8]) -> u16 {
    u16_at(message, 4)
}

/// Whether a message belongs to a dump, and does not end it.
fn is_continued(message: &[u8]) -> bool {
    i32::from(u16_at(message, 6)) & libc::NLM_F_MULTI != 0
        && i32::from(message_type(message)) != libc::NLMSG_DONE
}

/// Some kernels add inactive tunnel devices, such as `sit0`, to every network namespace.
fn lists_inactive_link(message: &[u8]) -> bool {
    message_type(message) == libc::RTM_NEWLINK
        && is_continued(message)
        && i32::from(u16_at(message, LINK_FLAGS)) & libc::IFF_UP == 0
}

fn normalize(reply: &[u8]) -> Vec<u8> {
    let shown = messages(reply).filter(|message| !lists_inactive_link(message));
    shown.flat_map(with_shown_attributes).collect()
}

fn with_shown_attributes(message: &[u8]) -> Vec<u8> {
    let layout = SHOWN_ATTRIBUTES
        .iter()
        .find(|(kind, ..)| *kind == message_type(message));
    let Some(&(_, fixed_bytes, shown)) = layout else {
        return message.to_vec();
    };
    let (fixed, attributes) = message.split_at(message.len().min(HEADER_BYTES + fixed_bytes));
    let mut result = fixed.to_vec();
    for &kind in shown {
        let attribute = records(attributes, 4).find(|attribute| u16_at(attribute, 2) == kind);
        result.extend(attribute.unwrap_or_default());
    }
    let length = result.len() as u32;
    result[..4].copy_from_slice(&length.to_ne_bytes());
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A message of a dump of interfaces, whose attributes have four bytes each.
    fn link(flags: i32, attributes: &[u16]) -> Vec<u8> {
        let length = (HEADER_BYTES + 16 + 8 * attributes.len()) as u16;
        let mut fields = vec![length, 0, libc::RTM_NEWLINK, libc::NLM_F_MULTI as u16];
        fields.extend([1, 0, 9, 0, 0, 0, 2, 0, flags as u16, 0, 0, 0]);
        fields.extend(attributes.iter().flat_map(|&kind| [8, kind, kind, 0]));
        fields.into_iter().flat_map(u16::to_ne_bytes).collect()
    }

    #[test]
    fn a_dump_loses_what_differs_between_kernels() {
        let reply = [
            link(0, &[IFLA_IFNAME]),
            link(libc::IFF_UP, &[IFLA_MTU, libc::IFLA_STATS, IFLA_IFNAME, 99]),
        ];
        assert_eq!(
            normalize(&reply.concat()),
            link(libc::IFF_UP, &[IFLA_IFNAME, IFLA_MTU])
        );
    }
}
