//! Packets, and their encoding as the frames of a TUN device: a `struct virtio_net_hdr`, then IPv4. Nothing can corrupt
//! a frame, so checksums are left out.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use nix::errno::Errno;

use crate::abi::page::WINDOW_SHIFT;

pub const FIN: u8 = 0x01;
pub const SYN: u8 = 0x02;
pub const RST: u8 = 0x04;
pub const ACK: u8 = 0x10;

/// The payload of one segment on an Ethernet. A longer one is a GSO packet, which the switch may split.
pub const MSS: usize = 1448;

const VIRTIO_HEADER: usize = 10;
const GSO_TCPV4: u8 = 1;
const IP_HEADER: usize = 20;
const ICMP: u8 = 1;
const TCP: u8 = 6;
const UDP: u8 = 17;
const DESTINATION_UNREACHABLE: u8 = 3;
const PORT_UNREACHABLE: u8 = 3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packet {
    pub from: SocketAddr,
    pub to: SocketAddr,
    pub body: Body,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    Tcp(Segment),
    Udp(Vec<u8>),
    /// An ICMP error about a packet in the opposite direction.
    Unreachable {
        is_tcp: bool,
        error: Errno,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Segment {
    pub flags: u8,
    pub sequence: u32,
    pub acknowledged: u32,
    pub window: usize,
    pub data: Vec<u8>,
}

impl Segment {
    pub fn has(&self, flags: u8) -> bool {
        self.flags & flags != 0
    }

    /// The answer of a host that does not know the connection (RFC 9293, 3.10.7.1).
    pub fn reset(&self) -> Segment {
        let acknowledged = self
            .sequence
            .wrapping_add(self.data.len() as u32 + u32::from(self.has(SYN | FIN)));
        Segment {
            flags: RST | ACK,
            sequence: self.acknowledged,
            acknowledged,
            ..Segment::default()
        }
    }
}

impl Packet {
    pub fn reply(&self, body: Body) -> Packet {
        Packet {
            from: self.to,
            to: self.from,
            body,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut virtio = [0; VIRTIO_HEADER];
        let ports = [self.from.port(), self.to.port()]
            .map(u16::to_be_bytes)
            .concat();
        let (protocol, payload) = match &self.body {
            Body::Tcp(segment) => {
                if segment.data.len() > MSS {
                    virtio[1] = GSO_TCPV4;
                    virtio[4..6].copy_from_slice(&(MSS as u16).to_ne_bytes());
                }
                let numbers = [segment.sequence, segment.acknowledged]
                    .map(u32::to_be_bytes)
                    .concat();
                let window = ((segment.window >> WINDOW_SHIFT) as u16).to_be_bytes();
                (
                    TCP,
                    [
                        &ports[..],
                        &numbers,
                        &[5 << 4, segment.flags],
                        &window,
                        &[0; 4],
                        &segment.data,
                    ]
                    .concat(),
                )
            }
            Body::Udp(data) => (
                UDP,
                [
                    &ports[..],
                    &(8 + data.len() as u16).to_be_bytes(),
                    &[0; 2],
                    data,
                ]
                .concat(),
            ),
            Body::Unreachable { .. } => {
                let quoted = self.reply(Body::Udp(Vec::new())).encode();
                (
                    ICMP,
                    [
                        &[DESTINATION_UNREACHABLE, PORT_UNREACHABLE, 0, 0, 0, 0, 0, 0],
                        &quoted[VIRTIO_HEADER..],
                    ]
                    .concat(),
                )
            }
        };
        let [from, to] = [self.from, self.to].map(|address| match address.ip() {
            IpAddr::V4(ip) => ip.octets(),
            IpAddr::V6(_) => unreachable!("IPv6 stays on loopback"),
        });
        let length = ((IP_HEADER + payload.len()) as u16).to_be_bytes();
        [
            &virtio[..],
            &[0x45, 0],
            &length,
            &[0, 0, 0, 0, 64, protocol, 0, 0],
            &from,
            &to,
            &payload,
        ]
        .concat()
    }

    pub fn decode(frame: &[u8]) -> Option<Packet> {
        let (protocol, from, to, payload) = split(frame.get(VIRTIO_HEADER..)?)?;
        let number = |at: usize| Some(u32::from_be_bytes(*payload.get(at..)?.first_chunk()?));
        let body = match protocol {
            TCP => Body::Tcp(Segment {
                sequence: number(4)?,
                acknowledged: number(8)?,
                window: (number(12)? as u16 as usize) << WINDOW_SHIFT,
                flags: payload[13],
                data: payload.get(usize::from(payload[12] >> 4) * 4..)?.to_vec(),
            }),
            UDP => Body::Udp(payload.get(8..)?.to_vec()),
            ICMP if payload[0] == DESTINATION_UNREACHABLE => {
                let (quoted, to, from, _) = split(payload.get(8..)?)?;
                let error = if payload[1] == PORT_UNREACHABLE {
                    Errno::ECONNREFUSED
                } else {
                    Errno::ENETUNREACH
                };
                return Some(Packet {
                    from,
                    to,
                    body: Body::Unreachable {
                        is_tcp: quoted == TCP,
                        error,
                    },
                });
            }
            _ => return None,
        };
        Some(Packet { from, to, body })
    }
}

/// The protocol, source, destination and payload of an IP packet without options.
fn split(packet: &[u8]) -> Option<(u8, SocketAddr, SocketAddr, &[u8])> {
    let (header, payload) = packet.split_at_checked(IP_HEADER)?;
    let endpoint = |side: usize| {
        let ip = Ipv4Addr::from(*header[12 + 4 * side..].first_chunk::<4>()?);
        Some(SocketAddr::from((
            ip,
            u16::from_be_bytes(*payload.get(2 * side..)?.first_chunk()?),
        )))
    };
    Some((header[9], endpoint(0)?, endpoint(1)?, payload))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_survive_encoding() {
        let segment = Segment {
            flags: ACK | FIN,
            sequence: u32::MAX,
            acknowledged: 7,
            window: 1 << 20,
            data: vec![9; 5000],
        };
        let refused = Body::Unreachable {
            is_tcp: false,
            error: Errno::ECONNREFUSED,
        };
        for body in [Body::Tcp(segment), Body::Udp(vec![1, 2]), refused] {
            let packet = Packet {
                from: ([10, 0, 0, 1], 80).into(),
                to: ([10, 0, 0, 2], 40_000).into(),
                body,
            };
            assert_eq!(Packet::decode(&packet.encode()), Some(packet));
        }
    }
}
