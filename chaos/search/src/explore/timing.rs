//! The measured speed of a system, and the times that plans derive from it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Explorer;

/// The times that a search which continues this one starts with. It measures them again, but does not wait for that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedTimes {
    /// The checksum of the system, the cluster size and the mode in which they were measured.
    pub setup: u32,
    pub after_crash: Option<Duration>,
    pub after_partition: Option<Duration>,
    pub restart: Duration,
}

/// The measured speed of the system.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Timing {
    /// The failover time after a crash of the leader, and after a partition, which only timeouts detect.
    pub after_crash: Option<Duration>,
    pub after_partition: Option<Duration>,
    /// The time until a restarted server is ready: in the calibration, and in recent runs, which compete for the cores.
    pub restart: Duration,
    pub recent_restart: Duration,
    /// The time that a run takes beyond its traffic, most of which is the cluster's start.
    pub overhead: Duration,
    /// The time that the description allows a server to start.
    pub start_limit: Duration,
    /// The `settle` of the user's plan.
    pub own_settle: Duration,
    /// Whether the user gave the failover time.
    pub is_given: bool,
    /// Whether the times are those of an earlier search.
    pub is_inherited: bool,
    pub is_single_server: bool,
    /// The longest outage with which the failover time was measured.
    pub longest_outage: Duration,
    /// The time limit of the exploration.
    pub limit: Option<Duration>,
}

impl Timing {
    /// Bounds of the pace. A system without a leader recovers at once, and would otherwise get faults faster than they
    /// can be injected.
    pub const MIN_PACE: Duration = Duration::from_millis(150);
    const MAX_PACE: Duration = Duration::from_secs(30);
    const MIN_SETTLE: Duration = Duration::from_secs(45);
    /// The range of the pace, and the slow pace, in seconds, that stand in for a failover time that was not seen. They
    /// span the usual timeouts of failure detectors.
    const ASSUMED_PACE: (f64, f64) = (0.5, 1.5);
    const ASSUMED_SLOW_PACE: f64 = 4.0;
    /// In a shorter exploration, assumed times shrink in proportion.
    const AMPLE_TIME: Duration = Duration::from_secs(300);

    /// An assumed number of seconds, scaled to the time limit.
    pub fn scaled(&self, seconds: f64) -> f64 {
        let limit = self.limit.unwrap_or(Self::AMPLE_TIME);
        let share = limit.div_duration_f64(Self::AMPLE_TIME).min(1.0);
        (seconds * share).max(Self::MIN_PACE.as_secs_f64())
    }

    /// The pace of a few runs, if partitions at the usual pace may end before the system notices them.
    pub fn slow_pace(&self) -> Option<f64> {
        let pace = match self.after_partition {
            _ if self.is_given || self.is_single_server => return None,
            Some(time) => time.min(Self::MAX_PACE).as_secs_f64(),
            None => self.scaled(Self::ASSUMED_SLOW_PACE),
        };
        (pace > self.pace().1).then_some(pace)
    }

    /// The range from which each run draws its unit of time, in seconds.
    pub fn pace(&self) -> (f64, f64) {
        let measured = [self.after_crash, self.after_partition];
        let measured = measured.into_iter().flatten();
        let (shortest, longest) = Self::ASSUMED_PACE;
        let low = match measured.clone().min() {
            Some(time) => time,
            // Service resumes when the server is back.
            None if self.is_single_server => {
                (self.restart * 2).min(Duration::from_secs_f64(longest))
            }
            // In a cluster, the restart time varies by orders of magnitude with the state of the peers.
            None => return (self.scaled(shortest), self.scaled(longest)),
        };
        let high = match self.is_given {
            true => low,
            // If restarts are much slower than failovers, crashes at the faster pace would keep every server down.
            false => measured.fold(self.restart / 3, Duration::max),
        };
        let low = low.clamp(Self::MIN_PACE, Self::MAX_PACE);
        (low.as_secs_f64(), high.clamp(low, low * 3).as_secs_f64())
    }

    /// The time that a plan allows for a restart.
    pub fn usual_restart(&self) -> Duration {
        self.restart.max(self.recent_restart)
    }

    /// A generous limit for a start that goes as the first one did.
    pub fn usual_start_limit(&self) -> Duration {
        Duration::from_secs(self.overhead.as_secs() * 2 + 10)
    }

    /// The time limit for recovery after the last heal. Only a run that violates it waits this long.
    pub fn settle(&self) -> Duration {
        let paced = Duration::from_secs_f64(self.pace().1 * 20.0);
        let limit = (Self::MIN_SETTLE.max(paced)).max(self.restart * 10);
        let limit = limit.max(self.start_limit);
        let seconds = limit.max(self.overhead * 4).as_secs().next_multiple_of(15);
        Duration::from_secs(seconds.max(self.own_settle.as_secs_f64().ceil() as u64))
    }
}

impl Explorer {
    /// The present times as the ledger holds them.
    pub(super) fn saved_times(&self) -> SavedTimes {
        let (subject, timing) = (&self.profile.subject, self.profile.timing);
        let setup =
            serde_json::to_vec(&(&subject.base.system, subject.sizes[0], subject.is_simulated));
        SavedTimes {
            setup: crc32c::crc32c(&setup.expect("a system is JSON")),
            after_crash: timing.after_crash,
            after_partition: timing.after_partition,
            restart: timing.restart,
        }
    }

    /// Takes over the ledger's times, unless the user gave one or the system has changed.
    pub(super) fn inherit_times(&mut self) {
        let setup = self.saved_times().setup;
        let (saved, timing) = (self.corpus.ledger.times.take(), &mut self.profile.timing);
        if let Some(saved) = saved.filter(|saved| saved.setup == setup && !timing.is_given) {
            (timing.after_crash, timing.after_partition) =
                (saved.after_crash, saved.after_partition);
            (timing.restart, timing.is_inherited) = (saved.restart, true);
        }
    }
}
