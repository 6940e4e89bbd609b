//! Shows the switch's TCP segments to its [`SegmentObserver`], and carries out the observer's effects.

use std::time::Duration;

use paxosctl_faults::monotonic;
use paxosctl_sim::guest;

use super::{LinkId, Switch};
use crate::net::observer::{Effects, SegmentObserver, TcpSegment};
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

    /// Runs a closure that changes the observer, and applies the change before any further segment is sent or delivered.
    pub fn control_observer<R>(&mut self, change: impl FnOnce() -> R) -> R {
        self.catch_up();
        let result = change();
        self.wake_observer();
        self.update_bypasses();
        self.show_bypassed();
        result
    }

    /// Returns `None` if there is no observer, or the frame is not TCP.
    pub(super) fn show<R>(
        &mut self,
        frame: &[u8],
        show: impl FnOnce(&mut dyn SegmentObserver, Duration, &TcpSegment, &mut Effects) -> R,
    ) -> Option<R> {
        let observer = self.observer.as_mut()?;
        let segment = Segment::parse(frame)?.fields();
        let result = show(observer.as_mut(), monotonic(), &segment, &mut self.effects);
        self.deliver_forged();
        Some(result)
    }

    pub(super) fn wake_observer(&mut self) {
        if let Some(observer) = &mut self.observer {
            observer.wake(monotonic(), &mut self.effects);
            self.deliver_forged();
        }
    }

    fn deliver_forged(&mut self) {
        for frame in std::mem::take(&mut self.effects.frames) {
            if let Some((way, segment)) = self.link_of(&frame) {
                if segment.is_reset() {
                    self.connections.close(way, &segment);
                }
                self.write_device(way.to, &frame);
            }
        }
        for frame in std::mem::take(&mut self.effects.resent) {
            if let Some((way, _)) = self.link_of(&frame) {
                self.enter_link(way, &frame);
            }
        }
    }

    fn link_of<'a>(&self, frame: &'a [u8]) -> Option<(LinkId, Segment<'a>)> {
        let segment = Segment::parse(frame)?;
        let TcpSegment { from, to, .. } = segment.fields();
        let [from, to] = [from, to].map(|end| self.by_address.get(end.ip()).copied());
        Some((
            LinkId {
                from: from?,
                to: to?,
            },
            segment,
        ))
    }

    /// Hands a frame to a host, and returns whether the host or the observer took it.
    pub(super) fn write(&mut self, host: usize, frame: &[u8]) -> bool {
        let passes = self.show(frame, |tap, at, segment, effects| {
            tap.arrive(at, segment, effects)
        });
        passes == Some(false) || self.write_device(host, frame)
    }

    /// Hands a frame to a host without showing it, and returns whether the host took it.
    fn write_device(&self, host: usize, frame: &[u8]) -> bool {
        let device = self.hosts[host].device.as_ref();
        device.is_some_and(|device| nix::unistd::write(device, frame).is_ok())
    }

    /// Shows the segments that the supervisor of a simulation has carried past the switch. They precede all unread frames.
    pub(super) fn show_bypassed(&mut self) {
        let Some(observer) = &mut self.observer else {
            return;
        };
        guest::take_copies(|at, frame| {
            if let Some(segment) = Segment::parse(frame) {
                observer.bypassed(at, &segment.fields());
            }
        });
    }
}
