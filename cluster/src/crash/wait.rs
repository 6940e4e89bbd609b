//! Waits of a recovery test, which do not count the time lost to other work on the machine.

use std::time::Duration;

use crate::process::cpu_wait::CpuLoss;

/// An extended limit lasts at most this many times as long as planned.
const MAX_FACTOR: u32 = 3;
/// The lost share that excuses an extended limit: about the share from which [`MAX_FACTOR`] no longer makes up for it.
const STARVED_SHARE_IF_EXTENDED: f64 = 0.6;
/// The lost share that excuses a fixed limit, as in a run's checks.
const STARVED_SHARE_IF_FIXED: f64 = 0.25;

/// The beginning of a wait.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wait {
    pub begun: Duration,
    pub loss: CpuLoss,
}

/// Whether a time limit is extended by lost time.
#[derive(Debug, Clone, Copy)]
pub(super) enum Limit {
    Extended,
    Fixed,
}

impl Wait {
    pub fn is_over(self, limit: Duration, now: Duration, loss: CpuLoss) -> bool {
        let lost = loss.lost.saturating_sub(self.loss.lost);
        now > self.begun + (limit + lost).min(limit * MAX_FACTOR)
    }

    /// Whether the machine explains that the wait timed out.
    pub fn is_starved(self, limit: Limit, loss: CpuLoss) -> bool {
        let threshold = match limit {
            Limit::Extended => STARVED_SHARE_IF_EXTENDED,
            Limit::Fixed => STARVED_SHARE_IF_FIXED,
        };
        loss.share_since(self.loss) >= threshold
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second at which a limit of 10 s expires, and whether that is excused, if this percentage of the time is lost.
    fn timeout(percent: u32) -> (u64, bool) {
        let wait = Wait {
            begun: Duration::ZERO,
            loss: CpuLoss::default(),
        };
        let loss = |sampled: Duration| CpuLoss {
            sampled,
            lost: sampled * percent / 100,
        };
        let is_over = |now: &Duration| wait.is_over(Duration::from_secs(10), *now, loss(*now));
        let end = (0..100).map(Duration::from_secs).find(is_over);
        let end = end.expect("it expires");
        (end.as_secs(), wait.is_starved(Limit::Extended, loss(end)))
    }

    #[test]
    fn a_system_gets_its_whole_limit_or_is_excused() {
        let expected = [(11, false), (21, false), (31, true)];
        assert_eq!([0, 50, 90].map(timeout), expected);
    }
}
