//! Finds the ports of each packet, for rules that are limited to ports.

use std::collections::VecDeque;

use paxosctl_faults::link::PacketPorts;

use super::LinkId;
use super::connections::Connections;
use crate::net::link::Flow;
use crate::net::packet::{MIN_IP_HEADER, TCP, UDP, VNET_HEADER};
use crate::net::tcp::Segment;

/// Number of fragmented datagrams that are remembered. A kernel sends the fragments of one datagram back to back, first
/// fragment first, so only datagrams of concurrent senders interleave.
const MAX_DATAGRAMS: usize = 1024;

const MORE_FRAGMENTS: u16 = 0x2000;
const FRAGMENT_OFFSET: u16 = 0x1fff;

/// Sender, receiver, protocol and IP identification (RFC 791).
type DatagramId = (usize, usize, u8, [u8; 2]);

/// Classifies packets. Only the first fragment of a datagram has ports, so they are remembered for the later fragments.
#[derive(Debug, Default)]
pub(super) struct Classifier {
    /// Newest first.
    fragmented: VecDeque<(DatagramId, Flow)>,
}

impl Classifier {
    pub fn classify(&mut self, way: LinkId, frame: &[u8], connections: &Connections) -> Flow {
        let packet = frame.get(VNET_HEADER..).unwrap_or_default();
        let Some(ip) = packet.get(..MIN_IP_HEADER) else {
            return Flow::default();
        };
        let datagram = (way.from, way.to, ip[9], [ip[4], ip[5]]);
        let fragment = u16::from_be_bytes([ip[6], ip[7]]);
        if fragment & FRAGMENT_OFFSET != 0 {
            let first = self.fragmented.iter().find(|(id, _)| *id == datagram);
            return first.map(|(_, flow)| *flow).unwrap_or_default();
        }
        let transport = packet.get(usize::from(ip[0] & 0xf) * 4..);
        let (TCP | UDP, Some(&[a, b, c, d, ..])) = (ip[9], transport) else {
            return Flow::default();
        };
        let (source, destination) = (u16::from_be_bytes([a, b]), u16::from_be_bytes([c, d]));
        let listener =
            Segment::parse(frame).and_then(|segment| connections.listener(way, &segment));
        let flow = Flow {
            is_udp: ip[9] == UDP,
            ports: listener.map_or(
                PacketPorts::Either(source, destination),
                PacketPorts::Listener,
            ),
        };
        if fragment & MORE_FRAGMENTS != 0 {
            self.fragmented.truncate(MAX_DATAGRAMS - 1);
            self.fragmented.push_front((datagram, flow));
        }
        flow
    }
}
