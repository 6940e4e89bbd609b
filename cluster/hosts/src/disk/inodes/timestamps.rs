//! Shows file timestamps by the host's clock.
//!
//! The kernel stamps the backing files with the true time. A timestamp is shown as what the host's clock read at that
//! moment, so a file written during a skew keeps its skewed time afterwards, as on a real machine. Times that a program set
//! explicitly are shown unchanged.

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use paxosctl_faults::host::ClockRate;

use crate::disk::Disk;
use crate::disk::fuse_protocol::{AttrChanges, TimeUpdate};

/// Seconds since 1970, and nanoseconds.
pub type Timestamp = (i64, u32);

const NANOS: i128 = 1_000_000_000;

#[derive(Debug, Default)]
pub struct Timestamps {
    /// Every setting of the clock, in order.
    settings: Vec<Setting>,
    /// The access and modification times that programs set, by file.
    explicit: BTreeMap<u64, [Option<Timestamp>; 2]>,
}

/// From the true time `from`, the clock ran from `wall` at `rate`. Times are nanoseconds since 1970.
#[derive(Debug, Clone, Copy)]
struct Setting {
    from: i64,
    wall: i64,
    rate: ClockRate,
}

impl Setting {
    fn is_true(&self) -> bool {
        self.wall == self.from && self.rate == ClockRate::TRUE
    }
}

impl Disk {
    /// Stamps files by a clock that is set now to `wall_at` of the true time, and runs at `rate`.
    pub(crate) fn stamp_by(&self, wall_at: impl FnOnce(i64) -> i64, rate: ClockRate) {
        let mut store = self.store();
        let from = now(ClockId::CLOCK_REALTIME);
        let wall = wall_at(from);
        store.inodes.timestamps.add(Setting { from, wall, rate });
    }
}

impl Timestamps {
    fn add(&mut self, setting: Setting) {
        if setting.is_true() && self.settings.last().is_none_or(Setting::is_true) {
            return;
        }
        let from = setting.from;
        // The kernel stamps by a clock that lags by up to a tick. Requests wait until it has caught up, or their
        // timestamps would fall under the previous setting.
        while now(ClockId::CLOCK_REALTIME_COARSE) < from && now(ClockId::CLOCK_REALTIME) >= from {
            std::thread::sleep(Duration::from_micros(500));
        }
        self.settings.push(setting);
    }

    /// Remembers the times that a program has just set.
    pub fn note_explicit(&mut self, node: u64, changes: &AttrChanges) {
        for (index, when) in [changes.accessed, changes.modified].into_iter().enumerate() {
            let Some(TimeUpdate::At {
                seconds,
                nanoseconds,
            }) = when
            else {
                continue;
            };
            // A time before the first setting is shown unchanged anyway.
            let first = self.settings.first().map(|setting| setting.from);
            let first = first.unwrap_or_else(|| now(ClockId::CLOCK_REALTIME));
            if nanos((seconds, nanoseconds)) >= first.into() {
                self.explicit.entry(node).or_default()[index] = Some((seconds, nanoseconds));
            }
        }
    }

    /// The access, modification and change time of a file.
    pub fn for_inode(&self, node: u64, metadata: &Metadata) -> [Timestamp; 3] {
        let [accessed, modified] = self.explicit.get(&node).copied().unwrap_or_default();
        let stored = [
            (metadata.atime(), metadata.atime_nsec(), accessed),
            (metadata.mtime(), metadata.mtime_nsec(), modified),
            (metadata.ctime(), metadata.ctime_nsec(), None),
        ];
        stored.map(|(seconds, nanos, explicit)| {
            let time = (seconds, nanos as u32);
            explicit
                .filter(|set| *set == time)
                .unwrap_or_else(|| self.skewed(time))
        })
    }

    fn skewed(&self, time: Timestamp) -> Timestamp {
        let true_time = nanos(time);
        let begun = self
            .settings
            .partition_point(|setting| i128::from(setting.from) <= true_time);
        let Some(&Setting { from, wall, rate }) = self.settings[..begun].last() else {
            return time;
        };
        let rate = i128::from(rate.millionths());
        let wall = i128::from(wall) + (true_time - i128::from(from)) * rate / 1_000_000;
        ((wall / NANOS) as i64, (wall % NANOS) as u32)
    }
}

fn nanos((seconds, nanos): Timestamp) -> i128 {
    i128::from(seconds) * NANOS + i128::from(nanos)
}

fn now(clock: ClockId) -> i64 {
    clock_gettime(clock).map_or(0, |time| time.tv_sec() * NANOS as i64 + time.tv_nsec())
}
