//! Faults that are timed by elections.
//!
//! The rules for votes and for commitment matter only if a leader disappears within a few round trips of its election.
//! Timed faults rarely hit that window, since election timeouts are random, and the leader probe reports a leader too
//! late. So these faults wait for the line that a server prints when it wins. Link latency keeps the winner's first
//! messages in flight until the fault has been injected.

use rand::RngExt;

use super::schedule::Schedule;
use super::specs;
use crate::explore::candidate::fault::{Cause, When};
use crate::explore::corpus::event::Event;
use paxosctl_engine::fault::NodeSelector::{self, Leader, Trigger};
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::fault::search::millis;
use paxosctl_engine::plan::WatchedServer;

/// The number of elections that get a fault, per pace of the run.
const ELECTIONS_PER_PACE: f64 = 0.4;
/// The minimum link latency in seconds, which must exceed the reaction time of a trigger.
const MIN_LATENCY: f64 = 0.015;
/// The paces before and after the crash of all servers in which none can reach another.
const HALT: f64 = 0.25;

impl Schedule {
    /// `line` is the text that a new leader prints, if one is known.
    pub(in crate::explore) fn elections(&mut self, line: Option<&str>) {
        let latency = self.between(0.04, 0.2).max(MIN_LATENCY / self.pace);
        let delay = specs::delay(specs::peer_links(), millis(latency * self.pace));
        self.add(0.0, self.end, delay);
        let event = line.map(|line| Event::line(line).on(WatchedServer::Any));
        let event = event.as_ref();
        let mut at = self.between(1.0, 2.0);
        match (self.rng.random_range(0..10), event) {
            (0..3, _) if self.servers.len() > 2 => {
                while at + 3.0 < self.end {
                    at = self.second_winner(at, event) + self.between(1.5, 2.5);
                }
            }
            (3..7, Some(event)) => {
                while at + 7.0 < self.end {
                    at = self.alternating_leaders(at, latency, event);
                }
            }
            _ => self.depose_each_leader(at, latency, event),
        }
    }

    /// Figure 8 of the Raft paper (Ongaro and Ousterhout, USENIX ATC 2014). The leader is cut off with entries that only
    /// it has, and its successor before its first message arrives. The old leader returns, wins, and is cut off while it
    /// replicates those entries. Then the successor returns. Returns the time at which that is over.
    fn alternating_leaders(&mut self, at: f64, latency: f64, event: &When) -> f64 {
        let leader = self.leader();
        let (cut, lasts) = (self.action(&PARTITION, &leader), self.between(1.8, 2.6));
        self.add(at, lasts, cut);
        let first = event.armed_at(at);
        let round_trips = self.between(latency * 2.5, latency * 7.0);
        let second = When {
            nth: 2,
            delay: Some(round_trips),
            ..first.clone()
        };
        for when in [first, second] {
            let (cut, lasts) = (self.action(&PARTITION, &Trigger), self.between(3.0, 4.2));
            self.add_triggered(when, 1, lasts, cut);
        }
        at + self.between(9.0, 10.5)
    }

    /// Cuts off one leader after another: before its first message arrives, after a few round trips, or after it has
    /// served for a while. The earlier leaders return meanwhile, with entries that only some servers have.
    fn depose_each_leader(&mut self, mut at: f64, latency: f64, event: Option<&When>) {
        let absence = self.between(1.2, 3.5);
        let crash_share = self.pick(&[(0.0, 2), (0.3, 1), (1.0, 1)]);
        let depose =
            |schedule: &mut Schedule, target: &NodeSelector| match schedule.chance(crash_share) {
                true => schedule.crash(target),
                false => schedule.action(&PARTITION, target),
            };
        // These begin the chain of elections, and resume it if a leader outlasts its fault.
        while at < self.end {
            let leader = self.leader();
            let action = depose(self, &leader);
            self.add(at, absence, action);
            at += self.between(6.0, 10.0);
        }
        for election in 1..=(self.end * ELECTIONS_PER_PACE) as u32 {
            let delay = match self.rng.random_range(0..10) {
                0..4 => None,
                4..8 => Some(self.between(latency, latency * 10.0)),
                _ => Some(self.between(1.0, 3.0)),
            };
            let (when, target) = match event {
                Some(event) => (
                    When {
                        nth: election,
                        delay,
                        ..event.clone()
                    },
                    &Trigger,
                ),
                None => (
                    When {
                        delay,
                        ..When::new(Cause::LeaderChanges(election))
                    },
                    &Leader,
                ),
            };
            let (action, lasts) = (depose(self, target), absence * self.between(0.7, 1.4));
            if event.is_some() || self.has_leader {
                self.add_triggered(when, 1, lasts, action);
            }
        }
    }

    /// Gives two sides the chance to win the same term. All servers restart, at times that let the first side campaign
    /// first. When it has won, it is cut off and its voter crashes. The second side has heard of neither, and asks that
    /// voter for the same term. Returns the time at which the partition ends.
    fn second_winner(&mut self, at: f64, event: Option<&When>) -> f64 {
        let servers = self.shuffled();
        let (voter, sides) = servers.split_first().expect("there are servers");
        let (second, first) = sides.split_at(sides.len() / 2);
        let (first, second) = (NodeSelector::nodes(first), NodeSelector::nodes(second));
        let voter = &NodeSelector::node(voter);
        let lasts = self.between(4.0, 5.5);
        let bridge = specs::partition([&first, &second]);
        // A voter refuses a side whose log is shorter than its own, so replication stops on all links at once.
        let each_alone = Vec::from_iter(servers.iter().map(|name| NodeSelector::node(name)));
        let halt = specs::partition(&each_alone);
        self.add(at - HALT, 2.0 * HALT, halt);
        self.add(at + HALT, lasts - HALT, bridge);
        let first_fault = self.len();
        let downtimes = [
            self.between(0.02, 0.1),
            self.between(0.3, 0.6),
            self.between(0.7, 1.3),
        ];
        for (target, down) in [&first, voter, &second].into_iter().zip(downtimes) {
            let crash = self.crash(target);
            self.add(at, down, crash);
        }
        let (cut, absence) = (self.action(&PARTITION, &first), self.between(2.2, 3.5));
        let (crash, down) = (self.crash(voter), self.between(0.02, 0.15));
        let guess = at + self.between(0.9, 1.6);
        for (lasts, action) in [(absence, cut), (down, crash)] {
            match event {
                Some(event) => {
                    let when = event.armed_at(at);
                    self.add_triggered(when, 1, lasts, action);
                }
                None => self.add(guess, lasts, action),
            }
        }
        self.disarm_from(first_fault, at + lasts);
        at + lasts
    }
}
