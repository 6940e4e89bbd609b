//! The ancillary data of received datagrams. Packets have the default hop limit, and no traffic class.

use std::net::IpAddr;

use libc::{IPPROTO_IP, IPPROTO_IPV6, SOL_SOCKET};

use super::Call;
use super::time::{TIMESPEC, TIMEVAL, encode};
use crate::supervisor::clock::ClockKind;
use crate::supervisor::machine::Machine;
use crate::supervisor::net::{Envelope, SocketId};

const HOP_LIMIT: [u8; 4] = 64_i32.to_ne_bytes();

pub struct ControlMessage {
    pub level: i32,
    pub kind: i32,
    pub data: Vec<u8>,
}

impl Machine {
    /// The messages that the socket's options request, in Linux's order.
    pub(super) fn ancillary_data(
        &self,
        call: &Call,
        id: SocketId,
        envelope: &Envelope,
    ) -> Vec<ControlMessage> {
        let mut messages = Vec::new();
        let mut offer = |level, option, kind, parts: &[&[u8]]| {
            if self.network.sockets[id].options.is_on(level, option) {
                messages.push(ControlMessage {
                    level,
                    kind,
                    data: parts.concat(),
                });
            }
        };
        let arrived =
            self.read_clock(call.process, ClockKind::Wall) - (self.now - envelope.arrived);
        for (option, unit) in [
            (libc::SO_TIMESTAMP, TIMEVAL),
            (libc::SO_TIMESTAMPNS, TIMESPEC),
        ] {
            let [seconds, fraction] = encode(arrived, unit).map(i64::to_ne_bytes);
            offer(SOL_SOCKET, option, option, &[&seconds, &fraction]);
        }
        let to = envelope.to;
        let interface = if to.is_loopback() { 1_i32 } else { 2 }.to_ne_bytes();
        let mapped = match to {
            IpAddr::V4(to) => to.to_ipv6_mapped(),
            IpAddr::V6(to) => to,
        };
        offer(
            IPPROTO_IPV6,
            libc::IPV6_RECVPKTINFO,
            libc::IPV6_PKTINFO,
            &[&mapped.octets(), &interface],
        );
        if let IpAddr::V4(to) = to {
            let to = to.octets();
            offer(
                IPPROTO_IP,
                libc::IP_PKTINFO,
                libc::IP_PKTINFO,
                &[&interface, &to, &to],
            );
            offer(IPPROTO_IP, libc::IP_RECVTTL, libc::IP_TTL, &[&HOP_LIMIT]);
            offer(IPPROTO_IP, libc::IP_RECVTOS, libc::IP_TOS, &[&[0]]);
        } else {
            offer(
                IPPROTO_IPV6,
                libc::IPV6_RECVHOPLIMIT,
                libc::IPV6_HOPLIMIT,
                &[&HOP_LIMIT],
            );
            offer(
                IPPROTO_IPV6,
                libc::IPV6_RECVTCLASS,
                libc::IPV6_TCLASS,
                &[&[0; 4]],
            );
        }
        messages
    }
}
