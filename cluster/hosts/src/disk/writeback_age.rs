//! Coarse timestamps of changes, for modelling the kernel's background writeback.

use std::collections::VecDeque;
use std::time::Duration;

use paxosctl_faults::host::MAX_WRITEBACK_DELAY;

use super::durability::ChangeSeq;

/// Age at which directory entries and lengths are committed to the journal (ext4's `commit`).
pub const JOURNAL_COMMIT_AGE: Duration = Duration::from_secs(5);
/// Age at which data is durable: it is written back after 30 seconds (`vm.dirty_expire_centisecs`), and its blocks and
/// length follow with the next journal commit.
pub const WRITEBACK_AGE: Duration = MAX_WRITEBACK_DELAY;
/// Width of a time bucket. Its changes count as made at its end.
const RESOLUTION: Duration = Duration::from_millis(100);

/// The current time and the time at which each recent change was made.
#[derive(Debug, Default)]
pub struct ChangeAges {
    now: Duration,
    last: ChangeSeq,
    /// Start time and first change of each bucket that may still be queried.
    buckets: VecDeque<(Duration, ChangeSeq)>,
}

impl ChangeAges {
    /// Advances the monotonic clock to `now`.
    pub fn set_time(&mut self, now: Duration) {
        self.now = self.now.max(now);
    }

    pub fn now(&self) -> Duration {
        self.now
    }

    pub fn record(&mut self, change: ChangeSeq) {
        self.last = change;
        let is_new = |(at, _): &(Duration, ChangeSeq)| self.now >= *at + RESOLUTION;
        if self.buckets.back().is_none_or(is_new) {
            self.buckets.push_back((self.now, change));
            // Of the buckets older than every threshold, only the last is needed.
            while let Some((next, _)) = self.buckets.get(1)
                && *next + RESOLUTION + WRITEBACK_AGE <= self.now
            {
                self.buckets.pop_front();
            }
        }
    }

    /// The last change that is at least `age` old, or 0 if there is none.
    pub fn last_older_than(&self, age: Duration) -> ChangeSeq {
        let is_old = |(at, _): &(Duration, ChangeSeq)| *at + RESOLUTION + age <= self.now;
        match self.buckets.partition_point(is_old) {
            0 => self.buckets.front().map_or(0, |(_, first)| first - 1),
            old => (self.buckets.get(old)).map_or(self.last, |(_, first)| first - 1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_become_old_in_their_order() {
        let mut ages = ChangeAges::default();
        let at = Duration::from_millis;
        assert_eq!(ages.last_older_than(JOURNAL_COMMIT_AGE), 0);
        for (now, change) in [(0, 1), (50, 2), (2_000, 3), (2_050, 4)] {
            ages.set_time(at(now));
            ages.record(change);
        }
        let mut old = |now| {
            ages.set_time(at(now));
            ages.last_older_than(JOURNAL_COMMIT_AGE)
        };
        assert_eq!([old(5_000), old(5_100), old(7_000)], [0, 2, 2]);
        assert_eq!(old(7_100), 4);
        // A clock that goes back changes nothing.
        assert_eq!(old(0), 4);
    }

    #[test]
    fn old_buckets_are_dropped() {
        let mut ages = ChangeAges::default();
        for change in 1..10_000 {
            ages.set_time(Duration::from_millis(change * 100));
            ages.record(change);
        }
        assert!(ages.buckets.len() < 360, "{}", ages.buckets.len());
        // The last change was made at 999.9 seconds.
        assert_eq!(ages.last_older_than(WRITEBACK_AGE), 9_999 - 351);
        assert_eq!(ages.last_older_than(JOURNAL_COMMIT_AGE), 9_999 - 51);
    }
}
