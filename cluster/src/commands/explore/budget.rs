//! The time limit of calibration and search.

use std::time::{Duration, Instant};

/// The time that cancelled runs take to end.
const TEARDOWN: Duration = Duration::from_secs(3);

/// The time after the limit at which runs are cancelled, so that the search ends within a further tenth.
fn grace(limit: Duration) -> Duration {
    (limit / 12).saturating_sub(TEARDOWN)
}

/// The clock of `--for`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Budget {
    started: Instant,
    limit: Duration,
}

impl Budget {
    pub fn start(limit: Duration) -> Budget {
        Budget {
            started: Instant::now(),
            limit,
        }
    }

    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// The time that a run may take which starts now, and is expected to take `expected`.
    fn allowance(&self, expected: Duration) -> Duration {
        allowance(self.limit, self.elapsed(), expected)
    }

    pub fn admits(&self, expected: Duration) -> bool {
        expected <= self.allowance(expected)
    }

    /// Whether even the longest allowed overrun has passed.
    pub fn is_spent(&self) -> bool {
        self.elapsed() >= self.limit.saturating_add(grace(self.limit))
    }
}

/// Up to half of a run may lie beyond the limit, so that on average the last runs end at the limit.
fn allowance(limit: Duration, elapsed: Duration, expected: Duration) -> Duration {
    let overrun = (expected / 2).min(grace(limit) * 3 / 4);
    limit.saturating_add(overrun).saturating_sub(elapsed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_starts_only_if_it_ends_near_the_limit() {
        for (elapsed, expected, starts) in [
            (290, 10, true),
            (294, 10, true),
            (296, 10, false),
            (215, 100, true),
            (220, 100, false),
            (0, 400, false),
        ] {
            let [limit, elapsed, expected] = [300, elapsed, expected].map(Duration::from_secs);
            let fits = expected <= allowance(limit, elapsed, expected);
            assert_eq!(fits, starts, "{expected:?} after {elapsed:?}");
        }
    }

    #[test]
    fn a_limit_without_a_grace_period_is_not_spent_at_once() {
        assert!(!Budget::start(Duration::from_secs(30)).is_spent());
        assert!(Budget::start(Duration::ZERO).is_spent());
    }
}
