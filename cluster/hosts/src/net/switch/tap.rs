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
            let Some(segment) = Segment::parse(&frame) else {
                continue;
            };
            let TcpSegment { from, to, .. } = segment.fields();
            if let [Some(&from), Some(&to)] = [from, to].map(|end| self.by_address.get(end.ip())) {
                if segment.is_reset() {
                    self.connections.close(LinkId { from, to }, &segment);
                }
                self.write_device(to, &frame);
            }
        }
    }

    /// Hands a frame to a host without showing it, and returns whether the host took it.
    pub(super) fn write_device(&self, host: usize, frame: &[u8]) -> bool {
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
