//! The fields of a TCP segment that the tracker reads, and the receive window that they advertise.

use std::net::SocketAddrV4;

pub(crate) const FIN: u8 = 0x01;
pub(crate) const SYN: u8 = 0x02;
pub(crate) const RST: u8 = 0x04;
pub(crate) const PSH: u8 = 0x08;
pub(crate) const ACK: u8 = 0x10;
const MAX_WINDOW_SHIFT: u8 = 14;

#[derive(Debug, Clone, Copy)]
pub struct Segment<'a> {
    pub from: SocketAddrV4,
    pub to: SocketAddrV4,
    pub sequence: u32,
    pub acknowledged: u32,
    /// The header's byte of control bits.
    pub flags: u8,
    /// The header's field, before scaling.
    pub window: u16,
    /// The window scale that a SYN offers (RFC 7323, section 2).
    pub window_shift: Option<u8>,
    pub payload: &'a [u8],
}

impl Segment<'_> {
    pub(crate) fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// The sequence number of the payload. A SYN occupies the number before it.
    pub(super) fn payload_sequence(&self) -> u32 {
        self.sequence.wrapping_add(self.has(SYN).into())
    }
}

/// The signed distance between two sequence numbers.
pub(crate) fn distance(from: u32, to: u32) -> i64 {
    to.wrapping_sub(from).cast_signed().into()
}

/// What the receiver of a stream has last advertised.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Window {
    pub acknowledged: u32,
    pub bytes: u32,
    pub shift: u8,
}

impl Window {
    /// The window of a SYN, which is never scaled.
    pub fn new(syn: &Segment) -> Window {
        Window {
            acknowledged: syn.acknowledged,
            bytes: syn.window.into(),
            shift: syn.window_shift.unwrap_or(0).min(MAX_WINDOW_SHIFT),
        }
    }

    /// Reads a segment from the receiver, unless that is outdated.
    pub fn update(&mut self, segment: &Segment) {
        if segment.has(ACK) && distance(self.acknowledged, segment.acknowledged) >= 0 {
            self.acknowledged = segment.acknowledged;
            self.bytes = u32::from(segment.window) << self.shift;
        }
    }
}
