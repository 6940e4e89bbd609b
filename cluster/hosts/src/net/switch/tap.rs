//! Shows the switch's TCP segments to its [`SegmentObserver`].

use std::time::Duration;

use paxosctl_faults::monotonic;
use paxosctl_sim::guest;

use super::Switch;
use crate::net::observer::{SegmentObserver, TcpSegment};
use crate::net::tcp::Segment;

impl Switch {
    /// Reads the frames that hosts have sent so far, and shows them to the observer.
    pub fn catch_up(&mut self) {
        /// The length of a TUN device's queue is smaller.
        const MAX_FRAMES: usize = 4096;
        // In a simulation, the switch reads every frame before any other work is done.
        if !guest::is_simulated() {
            let mut buffer = vec![0; crate::net::packet::MAX_FRAME];
            (0..self.hosts.len()).for_each(|host| self.read(host, MAX_FRAMES, &mut buffer));
        }
    }

    pub(super) fn show(
        &mut self,
        frame: &[u8],
        show: impl FnOnce(&mut dyn SegmentObserver, Duration, &TcpSegment),
    ) {
        if let Some(observer) = &mut self.observer
            && let Some(segment) = Segment::parse(frame)
        {
            show(observer.as_mut(), monotonic(), &segment.fields());
        }
    }

    /// Shows the segments that the supervisor of a simulation has carried past the switch. They precede all unread frames.
    pub(super) fn show_bypassed(&mut self) {
        let Some(observer) = &mut self.observer else {
            return;
        };
        guest::take_copies(|at, frame| {
            let Some(segment) = Segment::parse(frame).map(|segment| segment.fields()) else {
                return;
            };
            let [from, to] = [segment.from, segment.to].map(|end| self.by_address.get(end.ip()));
            if let Some(&from) = from {
                observer.sent(at, from, to.copied(), &segment);
            }
            observer.delivered(at, &segment);
        });
    }
}
