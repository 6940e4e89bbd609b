//! The strategies by which a run arranges its faults. No single one finds every kind of bug.

use rand::RngExt;

use super::scenarios::SCENARIOS;
use super::schedule::Schedule;
use super::specs;
use crate::explore::kinds::{profile, weighted};
use paxosctl_engine::fault::NodeSelector::{Clients, Follower, Followers, Servers};
use paxosctl_engine::fault::drop::DROP;
use paxosctl_engine::fault::duplicate::DUPLICATE;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::monotonic_clock::MONOTONIC_CLOCK;
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::fault::power_off::POWER_OFF;
use paxosctl_engine::fault::reorder::REORDER;
use paxosctl_engine::fault::search::millis;
use paxosctl_engine::fault::slow_disk::SLOW_DISK;
use paxosctl_engine::fault::{
    FaultKind, FaultSpec, HealPolicy, ParamValue, PartitionShape, SelectorKind,
};

/// Bounds on the seconds by which each sync of a slow recovery is delayed. Within them, the delay follows the time of a restart.
const SLOW_SYNC: (f64, f64) = (0.03, 1.5);
const SLOW_RECOVERIES: usize = 3;
/// A start has about this many times as many syncs as it has of the WAL.
const SYNCS_PER_WAL_SYNC: f64 = 5.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::explore) enum Strategy {
    /// No faults but those of the other dimensions: an operator action or an upgrade.
    Quiet,
    /// One fault kind again and again, each time as soon as the system has recovered.
    Repeated,
    /// Random faults, about one per failover time, that overlap freely.
    Dense,
    /// The short sequences of `scenarios.rs`, back to back.
    Scenarios,
    /// One server misses many writes, and may crash while it catches up.
    Outage,
    /// Servers crash and recover on a slow disk, which widens the time in which they answer before they have caught up.
    SlowRecoveries,
    /// Each new leader is cut off or crashes within a few round trips of its election.
    Elections,
    /// A changing minority is always absent, so that consecutive quorums share as few servers as possible.
    Quorums,
    /// The generated orders of `orders.rs`, back to back.
    Orders,
    /// The faults of the user's plan, with others on top.
    Variation,
    /// One fault at a time, for `spare: majority`.
    Sequential,
    /// One fault that destroys synced data on one server.
    Destructive,
    /// The chat's members change, and a minority of them loses its disks.
    Membership,
}

impl Strategy {
    pub fn name(self) -> &'static str {
        match self {
            Strategy::Quiet => "quiet",
            Strategy::Repeated => "repeated",
            Strategy::Dense => "dense",
            Strategy::Scenarios => "scenarios",
            Strategy::Outage => "outage",
            Strategy::SlowRecoveries => "slow recoveries",
            Strategy::Elections => "elections",
            Strategy::Quorums => "quorums",
            Strategy::Orders => "orders",
            Strategy::Variation => "variation",
            Strategy::Sequential => "sequential",
            Strategy::Destructive => "destructive",
            Strategy::Membership => "membership",
        }
    }

    /// Its faults last at least this many times as long as the start and the tail of their run, which test little.
    pub(super) fn length_factor(self) -> f64 {
        match self {
            // More time would give these no more faults.
            Strategy::Quiet | Strategy::Outage | Strategy::Destructive => 0.0,
            // Its faults go on for twice that time.
            Strategy::Sequential => 1.75,
            _ => 3.5,
        }
    }

    /// The paces that its faults need, at a pace of this many seconds.
    pub(super) fn paces(self, pace: f64) -> f64 {
        match self {
            // Few elections go as planned, so a fast system gets more of them.
            Strategy::Elections => (10.0 / pace).clamp(9.0, 16.0),
            Strategy::Quorums => 11.0,
            // These faults follow restarts, which do not wait for a failover.
            Strategy::Repeated => 7.0 / pace.sqrt().max(1.0),
            _ => 7.0,
        }
    }
}

/// Mild faults that last for the whole run. Latency widens the windows in which a crash does harm: on loopback and with a fast disk,
/// they are otherwise microseconds long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Background {
    None,
    PeerLatency,
    /// Transactions and requests stay open for longer, and overlap.
    ClientLatency,
    SlowSyncs,
    /// Duplication, reordering and loss.
    Noise,
}

impl Schedule {
    pub(super) fn background(&mut self, background: Background) {
        let by = self.between(0.01, 0.15) * self.pace;
        let latency = |links, by: f64| {
            let jitter = ParamValue::Time(millis(by / 2.0));
            specs::delay(links, millis(by)).with_param("jitter", jitter)
        };
        let action = match background {
            Background::None => return,
            Background::PeerLatency => latency(specs::peer_links(), by),
            Background::ClientLatency => latency(specs::link(&Servers, &Clients), by.min(0.05)),
            Background::SlowSyncs => specs::slow_disk(&Servers, millis(by / 2.0)),
            Background::Noise => return self.noise(),
        };
        self.add(0.0, self.end, action);
    }

    /// Each crash follows new writes. `wal` is the pattern of the files that mostly are the only slow ones.
    pub(super) fn slow_recoveries(&mut self, wal: Option<&str>) {
        let mut at = 0.0;
        self.end = f64::INFINITY;
        for _ in 0..SLOW_RECOVERIES {
            at += self.between(0.7, 2.0);
            let by = self.between(0.25, 1.0) * self.restart * self.pace;
            let by = by.clamp(SLOW_SYNC.0, SLOW_SYNC.1);
            let is_only_wal = wal.is_some() && self.chance(0.7);
            let (target, down) = (self.any_target(), self.instant());
            let (crash, lasts) = (
                self.crash(&target),
                down + 2.5 * self.restart + 2.0 * by / self.pace,
            );
            let slow_disk = match wal {
                Some(files) if is_only_wal => {
                    specs::only_files(specs::slow_disk(&target, millis(by)), files)
                }
                _ => specs::slow_disk(&target, millis(by / SYNCS_PER_WAL_SYNC)),
            };
            self.add(at, lasts, slow_disk);
            self.add(at, down, crash);
            at += lasts;
        }
        self.end = at;
    }

    /// A drift for the whole run, because a lease is wrong only if another fault cuts its holder off meanwhile.
    pub(super) fn drift(&mut self) {
        if self.kinds.contains(&MONOTONIC_CLOCK) && self.chance(0.4) {
            let leader = self.leader();
            let action = self.action(&MONOTONIC_CLOCK, &leader);
            self.add(0.0, self.end, action);
        }
    }

    fn noise(&mut self) {
        let on_peers = |kind| FaultSpec::new(kind, specs::peer_links());
        let within = ParamValue::Time(self.duration(0.03, 3.0));
        for (fault, chance, max_percent) in [
            (on_peers(&DUPLICATE), 0.7, 100),
            (on_peers(&REORDER).with_param("within", within), 0.8, 35),
            (on_peers(&DROP), 0.3, 15),
        ] {
            let share = ParamValue::percent(self.rng.random_range(3..max_percent));
            if self.chance(chance) {
                self.add(0.0, self.end, fault.with_param("probability", share));
            }
        }
    }

    /// Damage often needs a second fault on the same server, or a narrow window, which many faults hit while writes keep flowing.
    pub(super) fn repeated(&mut self, kind: &'static FaultKind) {
        let victim = self.chance(0.4).then(|| self.any_server());
        let spares_leader = self.has_leader && self.servers.len() > 2 && self.chance(0.6);
        // A server that outlives a fault reads its files only after a crash.
        let policy = kind.default_effect().heal_policy();
        let crash_share = if kind.default_effect().is_disk_fault() && *kind != POWER_OFF
            || policy == HealPolicy::Healed
        {
            self.pick(&[(0.0, 1), (0.6, 2)])
        } else {
            0.0
        };
        let (mut now, mut previous) = (0.0, 0);
        while now < self.end {
            let target = match &victim {
                Some(victim) => victim.clone(),
                None if kind.target == SelectorKind::Groups
                    || kind.target == SelectorKind::Links =>
                {
                    self.one_target()
                }
                None if spares_leader => self.pick(&[(Follower, 2), (Followers, 1)]),
                None => self.any_target(),
            };
            let shortest = profile(kind).lasts.0;
            // Catching up depends on the throughput, and not on timeouts.
            let (gap, lasts) = (
                self.between(0.25, 0.9) / self.pace.sqrt(),
                self.between(shortest, shortest * 4.0),
            );
            let action = self.action(kind, &target);
            self.add_after(previous, gap, lasts, action);
            if self.chance(crash_share) {
                let (crash, delay, down) =
                    (self.crash(&target), self.between(0.05, 0.5), self.instant());
                self.add_after_recovery(delay, down, crash);
                now += delay + down;
            }
            previous = self.len();
            now += gap
                + lasts
                + if policy == HealPolicy::Healed {
                    0.0
                } else {
                    self.restart
                };
        }
    }

    /// One faulty server at a time, for a system that claims no more. Half of the faults are of the `focus` kind.
    pub(super) fn sequential(&mut self, focus: &'static FaultKind) {
        let mut now = 0.0;
        while now < self.end * 2.0 {
            let kind = if self.chance(0.5) {
                focus
            } else {
                self.pick_kind(&weighted(false))
            };
            let target = self.one_target();
            let (action, lasts) = (self.action(kind, &target), self.between(0.1, 5.0));
            now += self.add_in_turn(lasts, action);
        }
        self.end = now;
    }

    /// Independent faults, about `interval` apart, that overlap freely. A third are of the `focus` kind.
    pub(super) fn dense(&mut self, focus: &'static FaultKind, interval: f64) {
        let mut at = 0.5;
        while at < self.end {
            let kind = if self.chance(0.33) {
                focus
            } else {
                self.pick_kind(&weighted(false))
            };
            let action = self.dense_action(kind);
            let (shortest, longest) = profile(kind).lasts;
            let lasts = self.between(shortest, longest);
            self.add(at, lasts, action);
            at += interval * self.between(0.25, 2.2);
        }
    }

    fn dense_action(&mut self, kind: &'static FaultKind) -> FaultSpec {
        let (one, servers) = (self.one_target(), self.each_server());
        match kind {
            _ if [&POWER_OFF, &KILL].contains(&kind) => {
                let target = self.any_target();
                self.action(kind, &target)
            }
            _ if *kind == PARTITION && servers.len() > 2 => match self.rng.random_range(0..10) {
                0 => specs::shaped_partition(PartitionShape::Halves),
                1 => specs::shaped_partition(PartitionShape::Bridge(None)),
                2 if servers.len() > 4 => specs::shaped_partition(PartitionShape::MajoritiesRing),
                2 | 3 => specs::cut_one_way(&servers[0], &servers[1]),
                _ => self.cut_off(&one),
            },
            _ => self.action(kind, &one),
        }
    }

    /// Scenarios back to back from `at` on. Some runs repeat one scenario, to hit its narrow window more often.
    pub(super) fn scenarios(&mut self, mut at: f64) {
        let repeated = self.chance(0.35).then(|| self.pick(&SCENARIOS));
        while at < self.end {
            let scenario = repeated.unwrap_or_else(|| self.pick(&SCENARIOS));
            at = scenario(self, at) + self.between(0.1, 1.2);
        }
    }

    /// One server misses so many writes that it needs a snapshot. It may crash while it catches up.
    pub(super) fn outage(&mut self) {
        let absent = self.any_server();
        let (from, lasts) = (self.between(0.3, 1.5), self.end * self.between(0.35, 0.7));
        let action = match self.chance(0.5) {
            true => self.crash(&absent),
            false => self.action(&PARTITION, &absent),
        };
        self.add(from, lasts, action);
        if self.chance(0.4) {
            // The others restart from their own snapshots, and the absent server's last term is long past.
            let (crash, down) = (self.crash(&Servers), self.instant());
            let at = from + lasts * self.between(0.3, 0.9);
            self.add(at, down, crash);
        }
        let mut now = from + lasts;
        if self.chance(0.4) {
            let kind = self.pick_kind(&[(&REORDER, 2), (&DUPLICATE, 2), (&SLOW_DISK, 1)]);
            let action = self.action(kind, &Servers);
            self.add(now, 3.0, action);
        }
        for _ in 0..self.rng.random_range(0..3) {
            now += self.between(0.1, 1.5);
            let (crash, down) = (self.crash(&absent), self.instant());
            self.add(now, down, crash);
            now += down;
        }
    }

    pub(super) fn destructive(&mut self) {
        let kind = self.pick_kind(&weighted(true));
        let (target, at) = (self.one_target(), self.end * self.between(0.1, 0.5));
        let lasts = self.between(0.1, 3.0);
        self.add(at, lasts, specs::on(kind, &target));
    }
}
