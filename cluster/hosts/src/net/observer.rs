//! Observation and interception of the TCP segments that cross a network.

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
    fn sent(
        &mut self,
        at: Duration,
        from: usize,
        to: Option<usize>,
        segment: &TcpSegment,
        effects: &mut Effects,
    );

    /// A segment that is about to reach its receiver, which may be a duplicate or a reset that the switch has forged. Returns
    /// whether it is delivered.
    fn arrive(&mut self, at: Duration, segment: &TcpSegment, effects: &mut Effects) -> bool;

    /// A segment that the supervisor of a simulation has delivered without the switch. It neither opens nor closes a connection.
    fn bypassed(&mut self, at: Duration, segment: &TcpSegment);

    /// Whether no segment from one host to another may bypass the switch. It is asked again after each change by
    /// [`crate::internal::control_observer`].
    fn intercepts(&self, from: usize, to: usize) -> bool;

    /// Called at [`Effects::wake_at`], and after each change by [`crate::internal::control_observer`].
    fn wake(&mut self, at: Duration, effects: &mut Effects);

    /// A sent segment that the switch answers with "destination unreachable".
    fn unreachable(&mut self, at: Duration, segment: &TcpSegment);
}

/// What a [`SegmentObserver`] asks of the switch.
#[derive(Debug, Default)]
pub struct Effects {
    /// Frames that are delivered at once, without any fault, and that the observer is not shown.
    pub frames: Vec<Vec<u8>>,
    /// Frames that enter their links as if their sources had sent them. The observer is shown only their arrival.
    pub resent: Vec<Vec<u8>>,
    /// It stays in force until the observer changes it.
    pub wake_at: Option<Duration>,
}

/// The fields of a segment that a [`SegmentObserver`] is shown, or that it forges.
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
    /// The header's field, before scaling.
    pub window: u16,
    /// The window scale that a SYN offers.
    pub window_shift: Option<u8>,
    /// Up to 64 KB, because of segmentation offload.
    pub payload: &'a [u8],
}
