//! Matches the assertions that servers satisfy against a `reaches` trigger.

use std::time::Duration;

use crate::plan::WatchedServer;
use crate::under_test::DETECTION_LAG;

/// A server's first report of the awaited assertion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Reached {
    pub server: String,
    pub at: Duration,
}

/// Must see assertions and changes of leader in the order in which they were observed.
#[derive(Debug, Default)]
pub(super) struct AssertionMatches {
    /// Reports of servers that may yet turn out to have had the watched role.
    undecided: Vec<Reached>,
    first: Option<Reached>,
}

impl AssertionMatches {
    pub fn first(&self) -> Option<&Reached> {
        self.first.as_ref()
    }

    pub fn record(&mut self, reached: Reached, watched: WatchedServer, leader: Option<&str>) {
        self.undecided.push(reached);
        self.decide(watched, leader);
    }

    /// A role that a server takes on later does not count, except that a new leader is detected late.
    pub fn change_leader(
        &mut self,
        watched: WatchedServer,
        former: Option<&str>,
        leader: Option<&str>,
        now: Duration,
    ) {
        self.undecided
            .retain(|it| Some(it.server.as_str()) != former && now < it.at + DETECTION_LAG);
        self.decide(watched, leader);
    }

    fn decide(&mut self, watched: WatchedServer, leader: Option<&str>) {
        let is_watched = |it: &&Reached| match watched {
            WatchedServer::Server(server) => server.to_string() == it.server,
            WatchedServer::Any => true,
            WatchedServer::Leader => leader == Some(&it.server),
            WatchedServer::Follower => leader.is_some_and(|leader| leader != it.server),
        };
        if self.first.is_none() {
            self.first = self.undecided.iter().find(is_watched).cloned();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_counts_for_the_role_that_its_server_had() {
        use WatchedServer::{Follower, Leader};
        // s1 reports at time zero, while `former` leads. Then s2 or s1 is elected.
        for (watched, former, elected, at_ms, expected) in [
            (Leader, Some("s1"), "s2", 5000, true),
            (Leader, Some("s2"), "s1", 999, true),
            (Leader, Some("s2"), "s1", 1000, false),
            (Leader, None, "s2", 500, false),
            (Follower, Some("s3"), "s1", 5000, true),
            (Follower, Some("s1"), "s2", 500, false),
            (Follower, None, "s2", 500, true),
            (Follower, None, "s1", 500, false),
        ] {
            let mut matches = AssertionMatches::default();
            let (server, at) = ("s1".to_owned(), Duration::ZERO);
            matches.record(Reached { server, at }, watched, former);
            matches.change_leader(watched, former, Some(elected), Duration::from_millis(at_ms));
            assert_eq!(
                matches.first().is_some(),
                expected,
                "{watched}, {former:?}, {elected}, {at_ms}"
            );
        }
    }
}
