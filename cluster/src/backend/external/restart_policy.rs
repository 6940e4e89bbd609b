//! Applies a node's restart policy while the cluster starts.
//!
//! Only the startup loop holds this state. Once the cluster is ready, a server that exits is reported as a crash, and a
//! server that a fault stopped stays down until the fault ends.

use std::time::Duration;

use paxosctl_engine::system::RestartPolicy;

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
        status: &str,
        now: Duration,
        others_progress: bool,
    ) -> Option<Duration> {
        let has_failed = !is_success(status);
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
        status.clone_into(&mut self.last_status);
        Some(now + delay.min(MAX_DELAY))
    }
}

/// Whether an exit status is a success. `gone` is one: the command exited with 0 and left a daemon, which has ended.
pub fn is_success(status: &str) -> bool {
    ["exit 0", "gone"].contains(&status)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of restarts of a node that exits every second, within a minute.
    fn restarts(policy: &str, status: &str, others_progress: bool) -> usize {
        let mut restarts = Restarts::new(RestartPolicy::parse(policy));
        let exits = (0..60).map(Duration::from_secs);
        exits
            .map_while(|now| restarts.after_exit(status, now, others_progress))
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
