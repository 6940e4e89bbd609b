//! Remembers when each server led, to attribute its output to a role.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use paxosctl_engine::under_test::DETECTION_LAG;

use crate::clock::monotonic;

/// The servers' periods of leadership, on the monotonic clock. An ongoing period ends at [`Duration::MAX`].
#[derive(Debug, Default)]
pub struct Terms {
    /// Each server's last term as the known leader.
    last: BTreeMap<String, Range<Duration>>,
    /// The end of the last period in which a restarted server may have led, and no leader was known.
    doubted_until: BTreeMap<String, Duration>,
}

impl Terms {
    /// Records that this server leads from now on, or that no leader is known.
    pub fn begin(&mut self, leader: Option<&str>) {
        let now = monotonic();
        for term in self.last.values_mut() {
            term.end = term.end.min(now);
        }
        if let Some(leader) = leader {
            self.last.insert(leader.to_owned(), now..Duration::MAX);
            for until in self.doubted_until.values_mut() {
                *until = now.min(*until);
            }
        }
    }

    /// Records that this server may be leading.
    pub fn doubt(&mut self, server: &str) {
        self.doubted_until.insert(server.to_owned(), Duration::MAX);
    }

    pub fn doubted_until(&self, server: &str) -> Option<Duration> {
        self.doubted_until.get(server).copied()
    }

    /// Whether what `server` printed at this time was printed by `who`, a name or a role that it still has.
    pub fn is_by(&self, who: &str, server: &str, at: Duration) -> bool {
        let term = self.last.get(server);
        let is_current = |term: &Range<Duration>| term.end == Duration::MAX;
        match who {
            "any" => true,
            "leader" => {
                term.is_some_and(|term| is_current(term) && at + DETECTION_LAG > term.start)
            }
            "follower" => {
                self.last.values().any(is_current)
                    && term.is_none_or(|term| at > term.end)
                    && Some(at) > self.doubted_until(server)
            }
            name => name == server,
        }
    }
}
