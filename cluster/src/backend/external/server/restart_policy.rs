//! Applies a node's restart policy while the cluster starts.
//!
//! Only the startup loop holds this state. Once the cluster is ready, `lifecycle::allowed_exits` applies the policy.

use std::time::Duration;

use paxosctl_engine::system::RestartPolicy;
use paxosctl_engine::under_test::ExitStatus;

/// Delay before the first restart, as in Docker. It doubles with each restart.
const FIRST_DELAY: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(2);
/// A node that keeps exiting for this long, while no other node is on its way up, is given up.
const CRASH_LOOP_TIMEOUT: Duration = Duration::from_secs(15);

/// The restarts of one node during startup. Times are on the monotonic clock.
#[derive(Debug, Clone, Default)]
pub struct Restarts {
    policy: Option<RestartPolicy>,
    pub count: u32,
    /// The status of the last exit that led to a restart.
    pub last_status: String,
    /// Time of the first exit since other nodes stopped making progress.
    stuck_since: Option<Duration>,
}

impl Restarts {
    pub fn new(policy: Option<RestartPolicy>) -> Restarts {
        Restarts {
            policy,
            ..Restarts::default()
        }
    }

    /// Records an exit. Returns the time at which to start the node again, unless it is given up.
    pub fn after_exit(
        &mut self,
        status: &ExitStatus,
        now: Duration,
        others_progress: bool,
    ) -> Option<Duration> {
        let has_failed = !status.is_success();
        self.policy
            .filter(|policy| policy.allows(has_failed, self.count))?;
        self.stuck_since = (!others_progress).then(|| self.stuck_since.unwrap_or(now));
        if self
            .stuck_since
            .is_some_and(|since| now >= since + CRASH_LOOP_TIMEOUT)
        {
            return None;
        }
        let delay = FIRST_DELAY * 2u32.pow(self.count.min(8));
        self.count += 1;
        self.last_status = status.to_string();
        Some(now + delay.min(MAX_DELAY))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of restarts of a node that exits every second, within a minute.
    fn restarts(policy: &str, status: &str, others_progress: bool) -> usize {
        let mut restarts = Restarts::new(RestartPolicy::parse(policy));
        let exits = (0..60).map(Duration::from_secs);
        exits
            .map_while(|now| restarts.after_exit(&ExitStatus::parse(status), now, others_progress))
            .count()
    }

    #[test]
    fn policies_limit_restarts() {
        assert_eq!(restarts("no", "exit 1", true), 0);
        assert_eq!(restarts("on-failure", "exit 0", true), 0);
        assert_eq!(restarts("on-failure:3", "signal 9", true), 3);
        assert_eq!(restarts("always", "exit 0", true), 60);
    }

    #[test]
    fn a_crash_loop_is_given_up_when_nothing_else_is_starting() {
        assert_eq!(restarts("always", "exit 1", false), 15);
    }
}
