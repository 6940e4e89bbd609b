//! The fields of a TCP segment that the tracker reads.

use std::net::SocketAddrV4;

pub(super) const FIN: u8 = 0x01;
pub(super) const SYN: u8 = 0x02;
pub(super) const RST: u8 = 0x04;
pub(super) const ACK: u8 = 0x10;

#[derive(Debug, Clone, Copy)]
pub struct Segment<'a> {
    pub from: SocketAddrV4,
    pub to: SocketAddrV4,
    pub sequence: u32,
    pub acknowledged: u32,
    /// The header's byte of control bits.
    pub flags: u8,
    pub payload: &'a [u8],
}

impl Segment<'_> {
    pub(super) fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// The sequence number of the payload. A SYN occupies the number before it.
    pub(super) fn payload_sequence(&self) -> u32 {
        self.sequence.wrapping_add(self.has(SYN).into())
    }
}
