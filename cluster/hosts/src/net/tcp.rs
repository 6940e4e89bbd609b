//! Parses and encodes TCP segments, and builds the resets for a connection that does not exist (RFC 9293, 3.10.7).

use std::net::{Ipv4Addr, SocketAddrV4};

use paxosctl_sim::guest;

use super::observer::TcpSegment;
use super::packet::{Datagram, MIN_IP_HEADER, MIN_TCP_HEADER, TCP, VNET_HEADER, checksum_fold};

const FIN: u8 = 0x01;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;

/// The headers and the payload of a segment.
pub(crate) struct Segment<'a> {
    ip: &'a [u8],
    tcp: &'a [u8],
    payload: &'a [u8],
}

/// Whether the frame carries an application's data, by TCP or UDP.
pub(crate) fn has_payload(frame: &[u8]) -> bool {
    Segment::parse(frame).is_some_and(|segment| !segment.payload.is_empty())
        || Datagram::parse(frame).is_some()
}

impl<'a> Segment<'a> {
    /// `None` if the frame is not TCP, or is a later IP fragment.
    pub fn parse(frame: &[u8]) -> Option<Segment<'_>> {
        let packet = frame.get(VNET_HEADER..)?;
        let (ip, rest) = packet.split_at_checked(usize::from(*packet.first()? & 0xf) * 4)?;
        let is_later = || u16::from_be_bytes([ip[6], ip[7]]) & 0x1fff != 0;
        if ip.len() < MIN_IP_HEADER || ip[9] != TCP || is_later() {
            return None;
        }
        let (tcp, payload) = rest.split_at_checked(usize::from(*rest.get(12)? >> 4) * 4)?;
        (tcp.len() >= MIN_TCP_HEADER).then_some(Segment { ip, tcp, payload })
    }

    pub fn fields(&self) -> TcpSegment<'a> {
        let address = |at: usize| {
            Ipv4Addr::new(
                self.ip[at],
                self.ip[at + 1],
                self.ip[at + 2],
                self.ip[at + 3],
            )
        };
        let (from, to) = self.port_numbers();
        TcpSegment {
            from: SocketAddrV4::new(address(12), from),
            to: SocketAddrV4::new(address(16), to),
            sequence: self.u32_at(4),
            acknowledged: self.u32_at(8),
            flags: self.tcp[13],
            window: u16::from_be_bytes([self.tcp[14], self.tcp[15]]),
            window_shift: self.window_shift(),
            payload: self.payload,
        }
    }

    /// The window scale option of a SYN (RFC 7323, section 2.2).
    fn window_shift(&self) -> Option<u8> {
        const NO_OPERATION: u8 = 1;
        const WINDOW_SCALE: u8 = 3;
        if !self.has(SYN) {
            return None;
        }
        let mut options = &self.tcp[MIN_TCP_HEADER..];
        loop {
            options = match *options {
                [WINDOW_SCALE, 3, shift, ..] => return Some(shift),
                [NO_OPERATION, ..] => &options[1..],
                [2..=255, length @ 2..=255, ..] => options.get(usize::from(length)..)?,
                _ => return guest::is_simulated().then_some(guest::WINDOW_SHIFT),
            };
        }
    }

    /// The connection's key on a directed link: source and destination port.
    pub fn ports(&self) -> String {
        let (from, to) = self.port_numbers();
        format!("{from}>{to}")
    }

    /// The source port and the destination port.
    pub fn port_numbers(&self) -> (u16, u16) {
        let port = |at: usize| u16::from_be_bytes([self.tcp[at], self.tcp[at + 1]]);
        (port(0), port(2))
    }

    fn has(&self, flag: u8) -> bool {
        self.tcp[13] & flag != 0
    }

    /// Whether the segment requests a connection.
    pub fn is_syn(&self) -> bool {
        self.has(SYN) && !self.has(ACK)
    }

    /// Whether the segment accepts a connection.
    pub fn is_syn_ack(&self) -> bool {
        self.has(SYN) && self.has(ACK)
    }

    pub fn is_fin(&self) -> bool {
        self.has(FIN)
    }

    pub fn is_reset(&self) -> bool {
        self.has(RST)
    }

    /// The reset that a closed port sends.
    pub fn refusal(&self) -> Vec<u8> {
        let length =
            self.payload.len() as u32 + u32::from(self.has(SYN)) + u32::from(self.has(FIN));
        let next = self.u32_at(4).wrapping_add(length);
        let TcpSegment { from, to, .. } = self.fields();
        control_frame(to, from, 0, next, RST | ACK)
    }

    /// The reset from a receiver that does not know the connection.
    pub fn reset_to_sender(&self) -> Vec<u8> {
        let TcpSegment {
            from,
            to,
            acknowledged,
            ..
        } = self.fields();
        control_frame(to, from, acknowledged, 0, RST)
    }

    /// The reset from a sender that no longer knows the connection.
    pub fn reset_to_receiver(&self) -> Vec<u8> {
        let TcpSegment {
            from,
            to,
            sequence,
            acknowledged,
            ..
        } = self.fields();
        control_frame(from, to, sequence, acknowledged, RST | ACK)
    }

    fn u32_at(&self, at: usize) -> u32 {
        let bytes = &self.tcp[at..at + 4];
        u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]])
    }
}

/// A SYN for an open connection. Its receiver answers with an ACK, which a host that has lost the connection resets (RFC 9293, 3.5.1).
pub(crate) fn half_open_probe(from: SocketAddrV4, to: SocketAddrV4) -> Vec<u8> {
    control_frame(from, to, 0, 0, SYN)
}

/// A segment without a window or a payload.
fn control_frame(
    from: SocketAddrV4,
    to: SocketAddrV4,
    sequence: u32,
    acknowledged: u32,
    flags: u8,
) -> Vec<u8> {
    let segment = TcpSegment {
        from,
        to,
        sequence,
        acknowledged,
        flags,
        window: 0,
        window_shift: None,
        payload: &[],
    };
    segment.to_frame()
}

impl TcpSegment<'_> {
    /// Encodes the segment without options. Its payload must fit into one packet.
    pub fn to_frame(&self) -> Vec<u8> {
        let tcp_length = (MIN_TCP_HEADER + self.payload.len()) as u16;
        let mut ip = [0; MIN_IP_HEADER];
        ip[0] = 0x45;
        ip[2..4].copy_from_slice(&(MIN_IP_HEADER as u16 + tcp_length).to_be_bytes());
        ip[8] = 64;
        ip[9] = TCP;
        ip[12..16].copy_from_slice(&self.from.ip().octets());
        ip[16..20].copy_from_slice(&self.to.ip().octets());
        let sum = !checksum_fold(&ip);
        ip[10..12].copy_from_slice(&sum.to_be_bytes());

        let mut tcp = [0; MIN_TCP_HEADER];
        tcp[0..2].copy_from_slice(&self.from.port().to_be_bytes());
        tcp[2..4].copy_from_slice(&self.to.port().to_be_bytes());
        tcp[4..8].copy_from_slice(&self.sequence.to_be_bytes());
        tcp[8..12].copy_from_slice(&self.acknowledged.to_be_bytes());
        tcp[12] = (MIN_TCP_HEADER as u8 / 4) << 4;
        tcp[13] = self.flags;
        tcp[14..16].copy_from_slice(&self.window.to_be_bytes());
        // The checksum includes the pseudo-header, and pads a last odd byte.
        let pseudo = [
            &ip[12..20],
            &[0, TCP],
            &tcp_length.to_be_bytes(),
            &tcp,
            self.payload,
            &[0],
        ]
        .concat();
        let sum = !checksum_fold(&pseudo);
        tcp[16..18].copy_from_slice(&sum.to_be_bytes());
        [&[0; VNET_HEADER][..], &ip, &tcp, self.payload].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::super::packet::tests::joined;
    use super::*;

    #[test]
    fn resets_have_valid_checksums_and_sequence_numbers() {
        // Ten bytes, starting at the highest sequence number.
        let frame = joined(&[7; 10], 100);
        let segment = Segment::parse(&frame).expect("a segment");
        assert!(!segment.is_syn() && !segment.is_syn_ack() && !segment.is_reset());
        for (response, wanted) in [
            // FIN consumes one sequence number.
            (segment.refusal(), (0, u32::MAX.wrapping_add(11))),
            (segment.reset_to_sender(), (0, 0)),
            (segment.reset_to_receiver(), (u32::MAX, 0)),
        ] {
            let reset = Segment::parse(&response).expect("a segment");
            assert!(reset.is_reset());
            assert_eq!((reset.u32_at(4), reset.u32_at(8)), wanted);
            let pseudo = [
                &reset.ip[12..20],
                &[0, TCP, 0, MIN_TCP_HEADER as u8],
                reset.tcp,
            ]
            .concat();
            assert_eq!(
                (checksum_fold(reset.ip), checksum_fold(&pseudo)),
                (0xffff, 0xffff)
            );
        }
        assert_eq!(Segment::parse(&frame[..VNET_HEADER + 30]).map(drop), None);
    }
}
