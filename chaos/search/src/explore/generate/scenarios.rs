//! Short sequences of faults that put a consensus protocol into the states in which its bugs show.
//!
//! Independent random faults rarely line up in these ways. Each scenario begins at `at` and returns the time at which
//! the next may begin. None relies on knowing the protocol: a system of another design just sees more faults.

use rand::RngExt;

use super::schedule::Schedule;
use super::specs::{self, Direction};
use paxosctl_engine::fault::FaultSpec;
use paxosctl_engine::fault::NodeSelector::{self, All, Clients, Follower, Leader, Servers};
use paxosctl_engine::fault::duplicate::DUPLICATE;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::power_off::POWER_OFF;
use paxosctl_engine::fault::reorder::REORDER;
use paxosctl_engine::fault::reset::RESET;
use paxosctl_engine::fault::search::millis;
use paxosctl_engine::fault::torn_write::TORN_WRITE;

pub(in crate::explore) type Scenario = fn(&mut Schedule, f64) -> f64;

/// The scenarios with their weights.
pub(in crate::explore) const SCENARIOS: [(Scenario, u32); 10] = [
    (Schedule::deposed_leader, 4),
    (Schedule::blackout, 3),
    (Schedule::forgetful_quorum, 3),
    (Schedule::rival_candidates, 3),
    (Schedule::leader_churn, 4),
    (Schedule::crash_loop, 1),
    (Schedule::lost_responses, 2),
    (Schedule::lagging_successor, 2),
    (Schedule::late_messages, 2),
    (Schedule::late_votes, 2),
];

impl Schedule {
    /// A downtime so short that the peers hardly notice it.
    pub fn instant(&mut self) -> f64 {
        self.between(0.02, 0.25)
    }

    /// The leader is cut off while its successor takes writes. It may serve stale reads, and must later truncate its
    /// log. A crash after the heal shows whether the truncation was durable.
    fn deposed_leader(&mut self, at: f64) -> f64 {
        let (leader, followers) = self.leader_and_followers();
        let lasts = self.between(1.8, 4.0);
        let minority = match self.servers.len() > 4 && self.has_leader && self.chance(0.4) {
            true => NodeSelector::Several(vec![Leader, Follower]),
            false => leader.clone(),
        };
        if self.chance(0.25) {
            // A leader that wakes up does not know that time has passed.
            self.add(at, lasts, specs::on(&PAUSE, &leader));
            let cut = self.action(&PARTITION, &leader);
            self.add(at, lasts + 0.7, cut);
        } else {
            let cut = self.cut_off(&minority);
            self.add(at, lasts, cut);
        }
        let mut next = at + lasts + self.between(0.1, 1.0);
        if self.chance(0.5) {
            let target = self.pick(&[(&followers, 2), (&Servers, 1)]);
            let (crash, down) = (self.crash(target), self.instant());
            self.add(next, down, crash);
            next += self.between(0.3, 1.0);
        }
        next
    }

    /// All servers crash together, so only synced data survives. One of them may stay away while the others go on.
    fn blackout(&mut self, at: f64) -> f64 {
        let (crash, down) = (self.crash(&Servers), self.instant());
        self.add(at, down, crash);
        if self.chance(0.5) {
            let (absent, lasts) = (self.any_server(), self.between(1.5, 3.0));
            let cut = self.action(&PARTITION, &absent);
            self.add(at, lasts, cut);
        }
        at + self.between(1.0, 2.5)
    }

    /// The followers crash and must elect a leader among themselves, from what they synced before they acknowledged.
    fn forgetful_quorum(&mut self, at: f64) -> f64 {
        let (leader, followers) = self.leader_and_followers();
        let (crash, down) = (self.crash(&followers), self.instant());
        self.add(at, down, crash);
        let (cut, lasts) = (self.action(&PARTITION, &leader), self.between(1.8, 3.0));
        self.add(at, lasts, cut);
        at + lasts + self.between(0.2, 1.0)
    }

    /// Two sides campaign without hearing each other, while the one server that both reach keeps crashing. If it forgets
    /// its vote or its term, both sides win.
    fn rival_candidates(&mut self, at: f64) -> f64 {
        let servers = self.shuffled();
        let Some((voter, sides)) = servers.split_first().filter(|(_, rest)| rest.len() > 1) else {
            return self.crash_loop(at);
        };
        let (left, right) = sides.split_at(sides.len() / 2);
        let lasts = self.between(4.0, 8.0);
        let voter = &NodeSelector::node(voter);
        self.add(
            at,
            lasts,
            specs::partition(&[left, right].map(NodeSelector::nodes)),
        );
        if self.chance(0.7) {
            // Latency keeps votes in flight, and delays the winner's first append, which would reveal it to the voter.
            let latency = self.duration(0.05, 0.35);
            self.add(
                at,
                lasts,
                specs::delay(Direction::Both.links(voter), latency),
            );
        }
        let mut now = at;
        while now < at + lasts {
            if self.chance(0.3) {
                // Both sides start an election, from the same term.
                let (crash, down) = (self.crash(&Servers), self.instant());
                self.add(now, down, crash);
                now += self.between(0.5, 1.0);
            }
            let (crash, down) = (self.crash(voter), self.between(0.01, 0.06));
            self.add(now, down, crash);
            now += self.between(0.3, 0.9);
        }
        now
    }

    /// Each leader is cut off about when it is elected, so logs end in entries of different terms that only some servers
    /// have, as in figure 8 of the Raft paper (Ongaro and Ousterhout, USENIX ATC 2014).
    fn leader_churn(&mut self, at: f64) -> f64 {
        let follows_leader = self.chance(0.5);
        let minority = ((self.servers.len() - 1) / 2).max(1);
        let mut now = at;
        for _ in 0..self.rng.random_range(3..8) {
            let target = match follows_leader {
                true => self.leader(),
                false => NodeSelector::nodes(&self.shuffled()[..minority]),
            };
            let action = match self.chance(0.25) {
                true => self.crash(&target),
                false => self.action(&PARTITION, &target),
            };
            let lasts = self.between(0.7, 1.7);
            self.add(now, lasts, action);
            now += lasts * self.between(0.85, 1.2);
        }
        now
    }

    /// A server crashes again while it recovers.
    fn crash_loop(&mut self, at: f64) -> f64 {
        let target = self.any_server();
        let mut now = at;
        for _ in 0..self.rng.random_range(2..5) {
            let kind = self.pick_kind(&[(&POWER_OFF, 3), (&TORN_WRITE, 2), (&KILL, 1)]);
            let (action, down) = (self.action(kind, &target), self.between(0.05, 0.4));
            self.add(now, down, action);
            now += down + self.between(0.05, 0.8);
        }
        now
    }

    /// Writes take effect, but their responses are lost, and then the leader changes. Whoever retries them may apply
    /// them twice, or report a failure.
    fn lost_responses(&mut self, at: f64) -> f64 {
        let leader = self.leader();
        let lasts = self.between(0.4, 2.0);
        let cut = self.pick(&[
            (specs::cut_one_way(&Servers, &Clients), 2),
            (Direction::Outbound.cut(&leader), 1),
            (Direction::Inbound.cut(&leader), 2),
        ]);
        self.add(at, lasts, cut);
        let then = at + lasts * self.between(0.3, 1.0);
        let action = match self.rng.random_range(0..4) {
            0 => FaultSpec::new(&RESET, specs::both_ways(&All, &Servers)),
            1 => self.crash(&Servers),
            _ => self.crash(&leader),
        };
        let down = self.between(0.1, 1.5);
        self.add(then, down, action);
        then + self.between(1.0, 2.5)
    }

    /// A server falls behind, and returns just as the leader disappears. It must not win the election.
    fn lagging_successor(&mut self, at: f64) -> f64 {
        let (lagging, lasts) = (self.any_server(), self.between(0.6, 3.0));
        let action = match self.chance(0.7) {
            true => self.cut_off(&lagging),
            false => self.crash(&lagging),
        };
        self.add(at, lasts, action);
        let (leader, down) = (self.leader(), self.between(1.2, 2.5));
        let action = match self.chance(0.5) {
            true => self.cut_off(&leader),
            false => self.crash(&leader),
        };
        let then = at + lasts - self.between(0.02, 0.5);
        self.add(then, down, action);
        then + down
    }

    /// Some messages arrive twice, or a term late, and the leader changes meanwhile.
    fn late_messages(&mut self, at: f64) -> f64 {
        let lasts = self.between(2.5, 5.0);
        for kind in [&REORDER, &DUPLICATE] {
            let action = self.action(kind, &Servers);
            self.add(at, lasts, action);
        }
        let (slow, held) = (self.one_target(), self.between(1.0, 2.5));
        let delay = specs::delay(Direction::Outbound.links(&slow), millis(held * self.pace));
        self.add(at + 0.5, held, delay);
        let (leader, down) = (self.leader(), self.between(0.8, 2.0));
        let (crash, then) = (self.crash(&leader), self.between(0.8, lasts));
        self.add(at + then, down, crash);
        at + lasts
    }

    /// All servers restart, and one campaigns first. It is then cut off, and the votes for it arrive only after the others
    /// have elected a leader of their own and committed writes.
    fn late_votes(&mut self, at: f64) -> f64 {
        let servers = self.shuffled();
        let Some((candidate, voters)) = servers.split_first().filter(|(_, rest)| rest.len() > 1)
        else {
            return self.crash_loop(at);
        };
        let (candidate, voters) = (NodeSelector::node(candidate), NodeSelector::nodes(voters));
        let downtimes = [self.between(0.02, 0.1), self.between(0.4, 0.8)];
        for (target, down) in [&candidate, &voters].into_iter().zip(downtimes) {
            let crash = self.crash(target);
            self.add(at, down, crash);
        }
        let (campaign, held) = (self.between(1.2, 2.2), self.between(2.5, 4.5));
        let delay = specs::delay(
            Direction::Inbound.links(&candidate),
            millis(held * self.pace),
        );
        self.add(at, campaign + held, delay);
        let cut = Direction::Outbound.cut(&candidate);
        self.add(at + campaign, held, cut);
        at + campaign + held + self.between(1.0, 2.0)
    }
}
