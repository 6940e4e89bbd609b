//! The plans of the search. Each run draws one strategy, since no single one finds every kind of bug.
//!
//! | strategy | weight | faults |
//! |---|---:|---|
//! | `dense` | 2 | random faults, about one per failover time, that overlap freely |
//! | `scenarios` | 4 | the short sequences of `scenarios.rs`, back to back |
//! | `outage` | 3 | one server misses many writes and may crash while it catches up; then the leader changes several times |
//! | `triggers` | 4 | `dense` or `scenarios`, plus crashes and partitions at events: a kind of output line, or a file operation |
//! | `elections` | 6 | under link latency, each new leader is cut off or crashes within a few round trips of its election. Variants replay figure 8 of the Raft paper, or let two candidates ask a restarted voter for the same term |
//! | `quorums` | 6 | a minority is always absent, and is replaced every few failover times, so that consecutive quorums share as few servers as possible. Those servers crash, have torn writes or get late duplicates. In some runs, the quorum changes at an event, such as a step of a snapshot |
//! | `orders` | 12 | the generated orders of `orders.rs`, back to back |
//! | `crashes` | 4 | under a saturating load, a crash as soon as the previous one is recovered from |
//! | `actions` | 7 | one operator action or membership change, repeated, mostly with a crash while it runs |
//! | `variation` | 12 | with a plan as the starting point: its faults, plus random ones |
//! | `sequential` | 20 | with `spare: majority`, instead of the others: one fault at a time |
//! | `destructive` | 3 | one claimed fault that destroys synced data |
//!
//! Most runs also have mild latency, duplication, reordering or slow syncs throughout, which widens the windows in
//! which a crash does harm. Some also have operator actions at random times, or a saturating load.

use std::iter::repeat_n;

use rand::RngExt;

use super::TrialLayout;
use super::scenarios::SCENARIOS;
use super::schedule::{PEER_LINKS, Schedule};
use super::traffic::Intensity;
use crate::explore::Explorer;
use crate::explore::candidate::fault::Action;
use crate::explore::kinds::{profile, weighted};
use crate::explore::simulated::CRASH_POINT_SHARE;
use crate::explore::subject::weight;
use crate::explore::trial::{Purpose, Trial};
use crate::fault::FaultKind;
use crate::fault::delay::DELAY;
use crate::fault::drop::DROP;
use crate::fault::duplicate::DUPLICATE;
use crate::fault::kill::KILL;
use crate::fault::partition::PARTITION;
use crate::fault::power_off::POWER_OFF;
use crate::fault::reorder::REORDER;
use crate::fault::search::{log_uniform, millis};
use crate::fault::slow_disk::SLOW_DISK;
use crate::workload::Model;

/// The length of a run's faults, in paces, and its bounds in seconds.
const PACES: f64 = 16.0;
const LENGTH_BOUNDS: (f64, f64) = (6.0, 90.0);
/// Paces of traffic after the last heal and a restart, in which damage becomes visible.
const TAIL: f64 = 2.0;
/// The share of the runs at the slow pace, if there is one, and the length of their faults in paces.
const SLOW_SHARE: f64 = 0.15;
const SLOW_PACES: f64 = 10.0;
/// Bounds on the seconds of faults under a saturating load.
const SATURATED_LENGTH: (f64, f64) = (20.0, 40.0);
/// The share of the other strategies' runs that also get operator actions.
const ACTION_SHARE: f64 = 0.15;
/// The fractional parts of its multiples are spread most evenly.
const GOLDEN_RATIO: f64 = 0.618_033_988_749_895;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Strategy {
    Dense,
    Scenarios,
    Outage,
    Triggers,
    Elections,
    Quorums,
    Orders,
    Crashes,
    Actions,
    /// The faults of the user's plan, with others on top.
    Variation,
    /// One fault at a time, each after the system has recovered from the previous one.
    Sequential,
    /// One fault that destroys synced data on one server.
    Destructive,
}

impl Strategy {
    /// The share of its runs with a saturating load.
    fn saturated_share(self) -> f64 {
        match self {
            Strategy::Crashes => 1.0,
            Strategy::Outage => 0.5,
            Strategy::Actions | Strategy::Sequential => 0.15,
            _ => 0.0,
        }
    }

    fn overlaps_faults(self) -> bool {
        !matches!(
            self,
            Strategy::Actions | Strategy::Sequential | Strategy::Destructive
        )
    }

    fn name(self) -> &'static str {
        match self {
            Strategy::Dense => "dense",
            Strategy::Scenarios => "scenarios",
            Strategy::Outage => "outage",
            Strategy::Triggers => "triggers",
            Strategy::Elections => "elections",
            Strategy::Quorums => "quorums",
            Strategy::Orders => "orders",
            Strategy::Crashes => "crashes",
            Strategy::Actions => "actions",
            Strategy::Variation => "variation",
            Strategy::Sequential => "sequential",
            Strategy::Destructive => "destructive",
        }
    }
}

impl Explorer {
    /// The plan of the search with this number; `None` if no fault kind is left to search with.
    pub fn search(&self, number: u64) -> Option<Trial> {
        self.search_with(number, true)
    }

    /// Like [`Explorer::search`]. Unless it `may_saturate`, the plan has an ordinary load.
    pub(in crate::explore) fn search_with(&self, number: u64, may_saturate: bool) -> Option<Trial> {
        let name = format!("run-{number}");
        let mut rng = self.profile.rng(&name);
        let (low, high) = self.profile.timing.pace();
        // The measurements are upper bounds, so the true time may be somewhat shorter.
        let pace = log_uniform(&mut rng, low * 0.75, high);
        let is_slow = rng.random_bool(SLOW_SHARE);
        let slow_pace = self.profile.timing.slow_pace().filter(|_| is_slow);
        let (pace, paces) = slow_pace.map_or((pace, PACES), |slow| (slow, SLOW_PACES));
        let servers = self.draw_size(&mut rng);
        let mut schedule = self.profile.schedule(rng, pace, servers);
        let actions = self.safe_actions(&schedule);
        let strategy = self.draw_strategy(number, &schedule, !actions.is_empty())?;
        let saturates = schedule.chance(strategy.saturated_share());
        let workloads = self.profile.subject.workloads.iter().copied();
        let workloads = workloads.filter(|model| self.profile.workloads.contains(model));
        let workloads: Vec<(Model, u32)> = workloads
            .map(|model| match model {
                // Among so many writes, only these workloads reveal a single lost one.
                Model::Set | Model::Log if saturates => (model, weight(model) * 3),
                // These have readers that outlast an absence.
                Model::Set | Model::Log | Model::Register if strategy == Strategy::Orders => {
                    (model, weight(model) * 3)
                }
                _ => (model, weight(model)),
            })
            .collect();
        let drawn = schedule.pick(&workloads);
        let modes = self.profile.modes_of(drawn);
        let mode = modes[self
            .profile
            .rng(&format!("{name} mode"))
            .random_range(0..modes.len())];
        let (workload, mode) = self.unfaulted_workload(number).unwrap_or((drawn, mode));
        let mut intensity = schedule.pick(&match strategy {
            Strategy::Outage | Strategy::Crashes => [(Intensity::Heavy, 1); 3],
            Strategy::Orders => [
                (Intensity::Sparse, 1),
                (Intensity::Patient, 7),
                (Intensity::Heavy, 1),
            ],
            // Most writes fail during the handovers, and a returning server should often need a snapshot.
            Strategy::Quorums => [
                (Intensity::Sparse, 1),
                (Intensity::Moderate, 4),
                (Intensity::Heavy, 5),
            ],
            _ => [
                (Intensity::Sparse, 2),
                (Intensity::Moderate, 6),
                (Intensity::Heavy, 2),
            ],
        });
        let saturates = saturates && may_saturate && self.profile.subject.can_saturate(workload);
        let mut bounds = LENGTH_BOUNDS;
        if saturates {
            intensity = Intensity::Saturating(self.profile.write_limit.current);
            bounds = (
                self.profile.timing.scaled(SATURATED_LENGTH.0).max(bounds.0),
                SATURATED_LENGTH.1.max(4.0 * pace),
            );
        } else if strategy == Strategy::Crashes {
            bounds.1 = bounds.0.max(pace * paces / 3.0);
        }
        schedule.end = (paces * pace).clamp(bounds.0, bounds.1) / pace;
        let traffic_seed = schedule.rng.random();
        match strategy {
            Strategy::Dense => {
                schedule.background();
                let interval = schedule.between(0.5, 1.6);
                schedule.dense(0.5, interval);
            }
            Strategy::Scenarios => {
                schedule.background();
                schedule.scenarios(0.7);
            }
            Strategy::Outage => schedule.outage(),
            Strategy::Triggers => {
                schedule.background();
                match schedule.chance(0.5) {
                    true => schedule.scenarios(0.7),
                    false => schedule.dense(0.5, 2.0),
                }
            }
            Strategy::Elections => {
                let line = self.vocabulary.victory_line(schedule.rng.random());
                schedule.elections(line);
            }
            Strategy::Quorums => schedule.quorums(&self.vocabulary),
            Strategy::Orders => schedule.orders(),
            Strategy::Crashes => schedule.crashes(),
            Strategy::Actions => self.action_run(&mut schedule, &actions),
            Strategy::Variation => {
                let faults = self.profile.subject.base.faults.iter();
                let last = faults.map(|fault| fault.last_injection_time()).max();
                let last = last.unwrap_or_default().as_secs_f64() / pace;
                schedule.end = schedule.end.max(last + 4.0);
                schedule.background();
                schedule.dense(0.5, 4.0);
            }
            Strategy::Sequential => schedule.sequential(),
            Strategy::Destructive => {
                self.profile.spare_intolerant(&mut schedule);
                schedule.destructive();
            }
        }
        // The strategy may have drawn only kinds that the system does not claim to survive.
        if schedule.is_empty() && strategy.overlaps_faults() {
            schedule.dense(0.5, 1.0);
        }
        let is_timed = matches!(
            strategy,
            Strategy::Dense
                | Strategy::Scenarios
                | Strategy::Outage
                | Strategy::Triggers
                | Strategy::Quorums
                | Strategy::Orders
        );
        // Compaction matters most to large states and to watches.
        let needs_actions = saturates || workload == Model::Watch;
        if is_timed && schedule.chance(if needs_actions { 0.5 } else { ACTION_SHARE }) {
            schedule.scatter_actions(&actions);
        }
        if is_timed {
            schedule.drift();
        }
        // Triggers are drawn last, because the vocabulary grows during the search.
        if strategy == Strategy::Triggers || (strategy == Strategy::Outage && schedule.chance(0.6))
        {
            schedule.triggers(&self.vocabulary);
        }
        if is_timed && self.profile.subject.is_simulated && schedule.chance(CRASH_POINT_SHARE) {
            schedule.crash_points(&self.vocabulary);
        }
        let layout = TrialLayout {
            workload,
            mode,
            intensity,
            length: (schedule.end + schedule.restart + TAIL) * pace,
            own_faults: strategy == Strategy::Variation,
            seed: traffic_seed,
        };
        let mut trial =
            self.profile
                .trial(name, Purpose::Search(strategy.name()), schedule, layout);
        if strategy != Strategy::Destructive {
            trial.candidate.stalls = self.stalls(&trial.name, pace);
        }
        if saturates {
            trial.saturated = Some(number);
            // Replicas have far more to catch up on.
            trial.candidate.settle *= 2;
        }
        Some(trial)
    }

    fn draw_size(&self, rng: &mut rand_chacha::ChaCha8Rng) -> u16 {
        let size = match rng.random_range(0..24) {
            0..4 => 5,
            4 | 5 => 4,
            6 => 2,
            7 => 1,
            _ => self.profile.sizes[0],
        };
        match self.profile.sizes.contains(&size) && !self.profile.kinds_at(size).is_empty() {
            true => size,
            false => self.profile.sizes[0],
        }
    }

    /// Consecutive numbers follow a low-discrepancy sequence, so that even a short search gives each strategy its share.
    fn draw_strategy(
        &self,
        number: u64,
        schedule: &Schedule,
        has_actions: bool,
    ) -> Option<Strategy> {
        let is_used = |(kind, _): &(&FaultKind, u32)| schedule.kinds.contains(kind.name);
        let has_crashes = [&KILL, &POWER_OFF]
            .iter()
            .any(|it| schedule.kinds.contains(it.name));
        let has_destructive = weighted(true).iter().any(is_used);
        let has_others = weighted(false).iter().any(is_used);
        let may_overlap = has_others && !self.profile.subject.spares_majority();
        let own_faults = &self.profile.subject.base.faults;
        let has_own_faults = !own_faults.is_empty()
            && (own_faults.iter()).all(|fault| self.profile.kinds.contains(fault.spec.kind.name));
        let mut strategies = vec![
            (Strategy::Dense, 2, may_overlap),
            (Strategy::Scenarios, 4, may_overlap),
            (Strategy::Outage, 3, may_overlap),
            (Strategy::Triggers, 4, may_overlap),
            (
                Strategy::Elections,
                6,
                may_overlap && schedule.servers.len() > 1,
            ),
            (
                Strategy::Quorums,
                6,
                may_overlap && schedule.servers.len() > 2,
            ),
            (Strategy::Orders, 12, may_overlap && schedule.has_orders()),
            (Strategy::Crashes, 4, may_overlap && has_crashes),
            (Strategy::Actions, 7, has_actions),
            (Strategy::Variation, 12, may_overlap && has_own_faults),
            (Strategy::Sequential, 20, has_others && !may_overlap),
            (Strategy::Destructive, 3, has_destructive),
        ];
        strategies.retain(|(_, _, applies)| *applies);
        let slots = (strategies.iter()).flat_map(|(one, weight, _)| repeat_n(*one, *weight));
        let slots: Vec<Strategy> = slots.collect();
        let offset: f64 = self.profile.rng("strategies").random();
        let position = (offset + number as f64 * GOLDEN_RATIO).fract();
        slots.get((position * slots.len() as f64) as usize).copied()
    }
}

impl Schedule {
    /// Mild faults that last for the whole run. Latency widens the windows in which a crash does harm: on loopback and
    /// with a fast disk, they are otherwise microseconds long.
    pub(in crate::explore) fn background(&mut self) {
        if self.chance(0.45) {
            let by = self.between(0.01, 0.15) * self.pace;
            let [by, jitter] = [by, by / 2.0].map(millis);
            let parameters = format!(", by: {by}, jitter: {jitter}");
            self.add(0.0, self.end, Action::with(&DELAY, PEER_LINKS, &parameters));
        }
        if self.chance(0.35) {
            let parameters = format!(", by: {}", self.duration(0.005, 0.08));
            let action = Action::with(&SLOW_DISK, "servers", &parameters);
            self.add(0.0, self.end, action);
        }
        for (kind, chance) in [(&DUPLICATE, 0.25), (&REORDER, 0.25), (&DROP, 0.15)] {
            let within = match *kind == REORDER {
                true => format!(", within: {}", self.duration(0.03, 1.5)),
                false => String::new(),
            };
            let percent = self
                .rng
                .random_range(3..if *kind == DROP { 15 } else { 40 });
            if self.chance(chance) {
                let parameters = format!("{within}, probability: {percent}%");
                self.add(0.0, self.end, Action::with(kind, PEER_LINKS, &parameters));
            }
        }
    }

    /// Independent faults from `at` on, about `interval` apart, that overlap freely.
    fn dense(&mut self, mut at: f64, interval: f64) {
        while at < self.end {
            let kind = self.pick_kind(&weighted(false));
            let action = self.dense_action(kind);
            let (shortest, longest) = profile(kind).lasts;
            let lasts = self.between(shortest, longest);
            self.add(at, lasts, action);
            at += interval * self.between(0.25, 2.2);
        }
    }

    fn dense_action(&mut self, kind: &'static FaultKind) -> Action {
        let (one, servers) = (self.one_target(), self.shuffled());
        match kind {
            _ if [&POWER_OFF, &KILL].contains(&kind) => {
                let target = self.any_target();
                self.action(kind, &target)
            }
            _ if *kind == PARTITION && servers.len() > 2 => match self.rng.random_range(0..10) {
                0 => Action::on(kind, "halves"),
                1 => Action::on(kind, "bridge"),
                2 if servers.len() > 4 => Action::on(kind, "majorities-ring"),
                2 | 3 => Action::on(kind, &format!("{} -> {}", servers[0], servers[1])),
                _ => self.cut_off(&one),
            },
            _ => self.action(kind, &one),
        }
    }

    /// Scenarios back to back from `at` on. Some runs repeat one scenario, to hit its narrow window more often.
    fn scenarios(&mut self, mut at: f64) {
        let repeated = self.chance(0.35).then(|| self.pick(&SCENARIOS));
        while at < self.end {
            let scenario = repeated.unwrap_or_else(|| self.pick(&SCENARIOS));
            at = scenario(self, at) + self.between(0.1, 1.2);
        }
    }

    /// One server misses so many writes that it needs a snapshot. It may crash while it catches up. Then the leader
    /// changes several times, because in many systems only the leader's state is ever read.
    fn outage(&mut self) {
        self.end *= 1.4;
        let absent = self.any_server();
        let (from, lasts) = (self.between(0.5, 3.0), self.end * self.between(0.2, 0.5));
        let action = match self.chance(0.5) {
            true => self.crash(&absent),
            false => self.action(&PARTITION, &absent),
        };
        self.add(from, lasts, action);
        if self.chance(0.4) {
            // The others restart from their own snapshots, and the absent server's last term is long past.
            let (crash, down) = (self.crash("servers"), self.instant());
            let at = from + lasts * self.between(0.3, 0.9);
            self.add(at, down, crash);
        }
        let mut now = from + lasts;
        if self.chance(0.4) {
            let kind = self.pick_kind(&[(&REORDER, 2), (&DUPLICATE, 2), (&SLOW_DISK, 1)]);
            let action = self.action(kind, "servers");
            self.add(now, 3.0, action);
        }
        for _ in 0..self.rng.random_range(0..3) {
            now += self.between(0.1, 1.5);
            let (crash, down) = (self.crash(&absent), self.instant());
            self.add(now, down, crash);
            now += down;
        }
        now += self.between(0.3, 2.0);
        while now < self.end {
            // With every other server gone in turn, the one that was absent gets its chance to lead.
            let leader = self.leader();
            let action = match self.chance(0.5) {
                true => self.crash(&leader),
                false => self.cut_off(&leader),
            };
            let lasts = self.between(1.0, 1.6);
            self.add(now, lasts, action);
            now += lasts + self.between(0.3, 1.0);
        }
    }

    /// One faulty server at a time, for a system that claims no more.
    fn sequential(&mut self) {
        self.end *= 1.5;
        let mut now = 0.0;
        while now < self.end {
            let (kind, target) = (self.pick_kind(&weighted(false)), self.one_target());
            let action = self.action(kind, &target);
            // Readiness is observed after a restart, but not after a partition, so the gap must allow for a rejoin.
            let (gap, lasts) = (self.between(2.0, 3.5), self.between(0.1, 5.0));
            let gap = if self.is_empty() {
                gap
            } else {
                gap.max(self.restart)
            };
            self.add_after_recovery(gap, lasts, action);
            now += gap + lasts;
        }
    }

    fn destructive(&mut self) {
        let kind = self.pick_kind(&weighted(true));
        let (target, at) = (self.one_target(), self.end * self.between(0.1, 0.5));
        let lasts = self.between(0.1, 3.0);
        self.add(at, lasts, Action::on(kind, &target));
    }
}
