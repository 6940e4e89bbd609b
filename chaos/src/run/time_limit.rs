//! Time limits that do not count the time which a run loses to other work on the machine.

use std::time::Duration;

use super::Run;
use crate::saved::history::micros;
use crate::saved::record::CpuWait;

/// A limit is extended once this share of its time was lost. It is below the share that excuses a violation, so that a
/// system that hangs gets the whole limit and is accused.
const MIN_LOST_SHARE: f64 = 0.05;
/// An extended limit lasts at most this many times as long as planned.
const MAX_FACTOR: u32 = 3;
/// The further extension for a node that saturates the cores. Such a node loses time to any other work, and only its
/// whole limit tells an endless loop from a recovery on many threads.
const SATURATED_EXTENSION: Duration = Duration::from_secs(120);
/// The step by which a deadline moves while it waits for the next sample.
const STEP: Duration = Duration::from_millis(100);

/// A limit of `length` that begins at the run's time `from`.
#[derive(Debug, Clone, Copy)]
pub struct TimeLimit {
    pub from: Duration,
    pub length: Duration,
}

impl TimeLimit {
    /// The deadline on an idle machine.
    pub fn planned(self) -> Duration {
        self.from.saturating_add(self.length)
    }

    /// The deadline on the most overloaded machine. `is_saturating` says that a node itself takes all cores.
    fn latest(self, is_saturating: bool) -> Duration {
        let latest = (self.from).saturating_add(self.length.saturating_mul(MAX_FACTOR));
        latest.saturating_add(SATURATED_EXTENSION * u32::from(is_saturating))
    }

    /// The progress message of a wait within this limit, and the time at which that message is out of date.
    pub(super) fn announce(
        self,
        awaited: &str,
        waits: &[CpuWait],
        now: Duration,
    ) -> (String, Duration) {
        let is_saturating = CpuWait::total(waits, micros(self.from), micros(now)).is_saturating;
        let (cause, until) = if now < self.planned() {
            ("", self.planned())
        } else {
            (
                "the machine is overloaded, which extends `settle`: ",
                self.latest(is_saturating),
            )
        };
        let seconds = until.saturating_sub(now).as_secs_f64();
        (
            format!("{cause}waiting up to {seconds:.1}s for {awaited}"),
            until,
        )
    }

    /// The deadline as far as it is known at `now`. Time that no sample covers yet does not count as usable.
    pub fn deadline(self, waits: &[CpuWait], now: Duration) -> Duration {
        let sampled_us = waits.last().map_or(0, |last| last.to_us);
        let lost = CpuWait::total(waits, micros(self.from), sampled_us);
        let extended = (self.planned()).saturating_add(Duration::from_micros(lost.waited_us));
        let latest = self.latest(lost.is_saturating);
        // Any work since the last sample has taken time from a saturating node.
        if lost.share() < MIN_LOST_SHARE && !lost.is_saturating {
            self.planned()
        } else if lost.usable_us() >= micros(self.length) {
            extended.min(latest)
        } else {
            extended.max(now + STEP).min(latest)
        }
    }
}

impl Run<'_> {
    pub(super) fn deadline(&self, limit: TimeLimit) -> Duration {
        limit.deadline(self.backend.cpu_waits(), self.backend.now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second at which a limit of 10 s expires, if this many milliseconds of each second are lost.
    fn expires_at(lost_ms: u64, is_saturating: bool) -> u64 {
        let limit = TimeLimit {
            from: Duration::ZERO,
            length: Duration::from_secs(10),
        };
        let mut waits = Vec::new();
        let has_expired = |second: &u64| {
            waits.push(CpuWait {
                from_us: (second - 1) * 1_000_000,
                to_us: second * 1_000_000,
                waited_us: lost_ms * 1000,
                is_saturating,
            });
            let now = Duration::from_secs(*second);
            now >= limit.deadline(&waits, now)
        };
        (1..1000).find(has_expired).expect("it expires")
    }

    #[test]
    fn lost_time_extends_a_limit_up_to_threefold() {
        assert_eq!(
            [0, 40, 500, 990].map(|ms| expires_at(ms, false)),
            [10, 10, 20, 30]
        );
    }

    #[test]
    fn a_wait_announces_its_deadline_and_then_the_extended_one() {
        let second = Duration::from_secs;
        let limit = TimeLimit {
            from: second(5),
            length: second(60),
        };
        let planned = "waiting up to 57.0s for x".to_owned();
        assert_eq!(limit.announce("x", &[], second(8)), (planned, second(65)));
        let (line, until) = limit.announce("x", &[], second(65));
        assert!(
            line.contains("overloaded") && line.ends_with("up to 120.0s for x"),
            "{line}"
        );
        assert_eq!(until, second(185));
    }

    #[test]
    fn a_node_that_saturates_the_cores_gets_its_whole_limit() {
        assert_eq!(
            [0, 500, 875, 990].map(|ms| expires_at(ms, true)),
            [10, 20, 80, 150]
        );
    }
}
