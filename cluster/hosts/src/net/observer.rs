//! Passive observation of the TCP segments that cross a network.

use std::fmt::Debug;
use std::net::SocketAddrV4;
use std::time::Duration;

/// Runs on the switch thread, which forwards nothing meanwhile. Times are those of the monotonic clock.
pub trait SegmentObserver: Debug + Send {
    /// A host that rejoins keeps its number. Numbers count from zero.
    fn host_joined(&mut self, host: usize, name: &str);

    /// Follows the host's last segment.
    fn host_left(&mut self, at: Duration, host: usize);

    /// A segment that a host has sent, before any fault applies. `to` is `None` if no host has the address.
    fn sent(&mut self, at: Duration, from: usize, to: Option<usize>, segment: &TcpSegment);

    /// A segment that is about to reach its receiver, which may be a duplicate or a reset that the switch has forged.
    fn delivered(&mut self, at: Duration, segment: &TcpSegment);

    /// A sent segment that the switch answers with "destination unreachable".
    fn unreachable(&mut self, at: Duration, segment: &TcpSegment);
}

/// The fields of a segment that a [`SegmentObserver`] is shown.
#[derive(Debug, Clone, Copy)]
pub struct TcpSegment<'a> {
    /// The source.
    pub from: SocketAddrV4,
    /// The destination.
    pub to: SocketAddrV4,
    /// The sequence number.
    pub sequence: u32,
    /// The acknowledgement number.
    pub acknowledged: u32,
    /// The header's byte of control bits.
    pub flags: u8,
    /// Up to 64 KB, because of segmentation offload.
    pub payload: &'a [u8],
}
