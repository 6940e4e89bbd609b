//! The builder of one plan's `faults` section.
//!
//! Times are in *paces*: multiples of the failover time that the run drew. A fault of a kind that the search may not use
//! is silently left out, so scenarios need not know what the system claims.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;

use super::specs::{self, Direction};
use crate::explore::candidate::fault::{Cause, PlannedFault, Start, When};
use crate::explore::corpus::ledger::Aim;
use crate::explore::corpus::stimulus::Injection;
use crate::explore::kinds::{profile, restarts};
use paxosctl_engine::fault::NodeSelector::{self, Followers, Leader, Servers, Trigger};
use paxosctl_engine::fault::isolate::ISOLATE;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::power_off::POWER_OFF;
use paxosctl_engine::fault::search::{log_uniform, millis, pick_by_weight};
use paxosctl_engine::fault::{FaultKind, FaultSpec, HealPolicy, ParameterDraw, SelectorKind};

/// The share of a fault's duration after which its server is killed, if it needs a restart, and for which that server stays down.
const RESTART_SHARE: f64 = 0.05;

/// The faults of one plan, with the random choices that hold for the whole run.
#[derive(Debug)]
pub(in crate::explore) struct Schedule {
    pub rng: ChaCha8Rng,
    /// Seconds per pace.
    pub pace: f64,
    /// The time by which every timed fault is healed.
    pub end: f64,
    /// The time until a restarted server is ready.
    pub restart: f64,
    pub servers: Vec<String>,
    /// The number of initial members, if the cluster grows.
    pub members: Option<u16>,
    /// The servers that no fault may target.
    pub spared: Vec<String>,
    pub has_leader: bool,
    /// Targets for the roles of a system that has several.
    pub role_targets: Vec<NodeSelector>,
    pub kinds: BTreeSet<&'static FaultKind>,
    /// Whether the search uses `kill`, even if this schedule's own kinds lack it.
    may_restart: bool,
    /// Whether the search uses `pause`, and so may stall a thread.
    pub may_stall: bool,
    items: Vec<PlannedFault>,
}

impl Schedule {
    pub fn new(
        rng: ChaCha8Rng,
        pace: f64,
        servers: Vec<String>,
        kinds: BTreeSet<&'static FaultKind>,
    ) -> Schedule {
        Schedule {
            rng,
            pace,
            end: f64::INFINITY,
            servers,
            members: None,
            spared: Vec::new(),
            has_leader: false,
            role_targets: Vec::new(),
            may_restart: kinds.contains(&KILL),
            may_stall: kinds.contains(&PAUSE),
            kinds,
            restart: 0.0,
            items: Vec::new(),
        }
    }

    pub fn between(&mut self, low: f64, high: f64) -> f64 {
        log_uniform(&mut self.rng, low, high)
    }

    pub fn chance(&mut self, probability: f64) -> bool {
        self.rng.random_bool(probability)
    }

    /// Picks by weight.
    pub fn pick<T: Clone>(&mut self, choices: &[(T, u32)]) -> T {
        pick_by_weight(&mut self.rng, choices)
    }

    /// Picks among the kinds that the search may use; the first if it may use none.
    pub fn pick_kind(&mut self, choices: &[(&'static FaultKind, u32)]) -> &'static FaultKind {
        let mut allowed = choices.to_vec();
        allowed.retain(|(kind, _)| self.kinds.contains(kind));
        match allowed.is_empty() {
            true => choices[0].0,
            false => self.pick(&allowed),
        }
    }

    /// A random duration between these numbers of paces.
    pub fn duration(&mut self, low: f64, high: f64) -> Duration {
        millis(self.between(low, high) * self.pace)
    }

    /// The servers that faults may target.
    pub fn targets(&self) -> Vec<String> {
        let mut servers = self.servers.clone();
        servers.retain(|server| !self.spared.contains(server));
        servers
    }

    /// [`Schedule::targets`] in a random order.
    pub fn shuffled(&mut self) -> Vec<String> {
        let mut servers = self.targets();
        servers.shuffle(&mut self.rng);
        servers
    }

    /// One selector for each of [`Schedule::targets`], in a random order.
    pub fn each_server(&mut self) -> Vec<NodeSelector> {
        let servers = self.shuffled();
        servers
            .iter()
            .map(|name| NodeSelector::node(name))
            .collect()
    }

    pub fn any_server(&mut self) -> NodeSelector {
        NodeSelector::node(&self.shuffled()[0])
    }

    /// Targets for the leader and for all other servers. Without a leader probe, a random server stands in.
    pub fn leader_and_followers(&mut self) -> (NodeSelector, NodeSelector) {
        let servers = self.shuffled();
        let first = NodeSelector::node(&servers[0]);
        match &servers[1..] {
            [] => (first.clone(), first),
            _ if self.has_leader => (Leader, Followers),
            others => (first, NodeSelector::nodes(others)),
        }
    }

    pub fn leader(&mut self) -> NodeSelector {
        self.leader_and_followers().0
    }

    /// One server, and more often than not the leader.
    pub fn one_target(&mut self) -> NodeSelector {
        if !self.role_targets.is_empty() && self.chance(0.3) {
            let picked = self.role_targets.choose(&mut self.rng);
            return picked.expect("not empty").clone();
        }
        match self.chance(0.45) {
            true => self.leader(),
            false => self.any_server(),
        }
    }

    /// Mostly one server, but sometimes a majority or all of them.
    pub fn any_target(&mut self) -> NodeSelector {
        let majority = self.servers.len() / 2 + 1;
        match self.rng.random_range(0..20) {
            0 | 1 => Servers,
            2 | 3 => NodeSelector::nodes(&self.shuffled()[..majority]),
            4 => self.leader_and_followers().1,
            _ => self.one_target(),
        }
    }

    /// A fault of this kind with random parameters. `target` selects servers; a link fault affects their links.
    pub fn action(&mut self, kind: &'static FaultKind, target: &NodeSelector) -> FaultSpec {
        // Another selector could give the restart another server than the fault.
        let is_fixed = matches!(target, Servers | Trigger | NodeSelector::Named(_));
        let server = (profile(kind).needs_restart && !is_fixed).then(|| self.any_server());
        let target = server.as_ref().unwrap_or(target);
        let links = match (target, self.rng.random_range(0..4)) {
            (Servers, _) => specs::peer_links(),
            (_, 0) => Direction::Outbound.links(target),
            (_, 1) => Direction::Inbound.links(target),
            _ => Direction::Both.links(target),
        };
        let parameters = (profile(kind).parameters)(&mut ParameterDraw {
            percent: self.rng.random_range(5..45),
            rng: &mut self.rng,
            pace: self.pace,
        });
        let mut fault = match kind.target {
            SelectorKind::Links => FaultSpec::new(kind, links),
            _ => specs::on(kind, target),
        };
        for (key, value) in parameters {
            fault = fault.with_param(key, value);
        }
        fault
    }

    /// A fault that terminates the targets at once. Power loss is preferred, since it includes a kill.
    pub fn crash(&mut self, target: &NodeSelector) -> FaultSpec {
        let kind = self.pick_kind(&[(&POWER_OFF, 4), (&KILL, 1)]);
        self.action(kind, target)
    }

    /// A fault that cuts one server off from its peers. Mostly its clients still reach it.
    pub fn cut_off(&mut self, target: &NodeSelector) -> FaultSpec {
        match self.pick_kind(&[(&PARTITION, 8), (&PAUSE, 1), (&ISOLATE, 1)]) {
            kind if *kind == PARTITION => {
                let directions = [
                    (Direction::Both, 5),
                    (Direction::Outbound, 1),
                    (Direction::Inbound, 1),
                ];
                self.pick(&directions).cut(target)
            }
            kind => specs::on(kind, target),
        }
    }

    /// Adds a fault at a fixed time, shortened so that it heals by the end.
    pub fn add(&mut self, at: f64, lasts: f64, action: FaultSpec) {
        if at < self.end && self.kinds.contains(action.kind) {
            let lasts = lasts.min(self.end - at);
            self.push(Start::At(at), lasts, action);
        }
    }

    /// Adds a fault that is injected several times, at this interval.
    pub fn add_periodic(
        &mut self,
        at: f64,
        (interval, times): (f64, u32),
        lasts: f64,
        action: FaultSpec,
    ) {
        if self.kinds.contains(action.kind) {
            self.push(Start::Every(at, interval, times), lasts, action);
        }
    }

    /// Adds a fault that waits for an event.
    pub fn add_triggered(&mut self, when: When, times: u32, lasts: f64, action: FaultSpec) {
        if self.kinds.contains(action.kind) {
            self.push(Start::When(when, times), lasts, action);
        }
    }

    /// Adds a fault, and before it the restart that it needs, so that the next fault waits for the longer of the two.
    fn push(&mut self, start: Start, lasts: f64, action: FaultSpec) {
        let needs_restart = action.kind.search.is_some_and(|it| it.needs_restart);
        // The delay of the restart would stall the thread that the trigger holds.
        let stalls = matches!(&start, Start::When(when, _) if when.holds_thread());
        if needs_restart && self.may_restart && (self.may_stall || !stalls) {
            let mut start = start.clone();
            match &mut start {
                Start::At(at) | Start::Every(at, ..) => *at += RESTART_SHARE * lasts,
                Start::When(when, _) => *when.delay.get_or_insert(0.0) += RESTART_SHARE * lasts,
            }

            self.items.push(PlannedFault {
                id: 0,
                start,
                lasts: RESTART_SHARE * lasts,
                spec: FaultSpec::new(&KILL, action.on.clone()),
                aim: None,
            });
        }
        self.items.push(PlannedFault {
            id: 0,
            start,
            lasts,
            spec: action,
            aim: None,
        });
    }

    /// Whether one of its faults is likely to cause the events of an earlier run's fault.
    pub fn has_like(&self, fault: &Injection) -> bool {
        self.items.iter().any(|PlannedFault { spec, .. }| {
            let is_same = Some(spec.kind) == fault.known_kind()
                && spec.action_name() == fault.action.as_deref();
            is_same || (restarts(spec.kind) && fault.restarts())
        })
    }

    /// Records the pair that the last fault tries.
    pub fn mark_last(&mut self, aim: Aim) {
        if let Some(last) = self.items.last_mut() {
            last.aim = Some(aim);
        }
    }

    /// Adds a fault that begins together with the last one.
    pub fn accompany_last(&mut self, lasts: f64, action: FaultSpec) {
        if let Some(last) = self.items.last()
            && self.kinds.contains(action.kind)
        {
            self.push(last.start.clone(), lasts, action);
        }
    }

    /// Disarms the triggers of the faults from this position on, at a time.
    pub fn disarm_from(&mut self, position: usize, time: f64) {
        for fault in &mut self.items[position..] {
            if let Start::When(when, _) = &mut fault.start
                && when.from.is_some()
            {
                when.until = Some(time);
            }
        }
    }

    /// Adds a fault that begins `gap` after the servers of the previous fault are ready again.
    pub fn add_after_recovery(&mut self, gap: f64, lasts: f64, action: FaultSpec) {
        self.add_after(self.len(), gap, lasts, action);
    }

    /// Adds a fault for a system that tolerates only one faulty server. Returns the paces that it takes.
    pub fn add_in_turn(&mut self, lasts: f64, action: FaultSpec) -> f64 {
        // Readiness is observed after a restart, but not after a partition, so the gap must allow for a rejoin.
        let gap = if self.is_empty() {
            self.end.min(4.0) / 2.0
        } else {
            self.between(2.0, 3.5).max(self.restart)
        };
        let restart = if action.kind.default_effect().heal_policy() == HealPolicy::Healed {
            0.0
        } else {
            self.restart
        };
        self.add_after_recovery(gap, lasts, action);
        gap + lasts + restart
    }

    /// Directs all further faults at one random server, and returns it.
    pub fn single_out(&mut self) -> NodeSelector {
        let victim = self.any_server();
        self.spared = self
            .servers
            .iter()
            .filter(|server| victim.single_name() != Some(server.as_str()))
            .cloned()
            .collect();
        (self.has_leader, self.role_targets) = (false, Vec::new());
        victim
    }

    /// Like [`Schedule::add_after_recovery`], after the fault with this number, or from the start for 0.
    pub fn add_after(&mut self, number: usize, gap: f64, lasts: f64, action: FaultSpec) {
        match number {
            0 => self.add(gap, lasts, action),
            previous => {
                let when = When {
                    delay: Some(gap),
                    ..When::new(Cause::Recovery(previous - 1))
                };
                self.add_triggered(when, 1, lasts, action);
            }
        }
    }

    pub fn len(&self) -> usize {
        self.items.len()
    }

    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// The faults with their times in seconds: timed faults in order, then triggered faults. Their ids follow `last_id`.
    pub fn into_faults(self, last_id: usize) -> Vec<PlannedFault> {
        let time = |index: &usize| match self.items[*index].start {
            Start::At(at) | Start::Every(at, ..) => at,
            Start::When(..) => f64::INFINITY,
        };
        let mut order = Vec::from_iter(0..self.len());
        order.sort_by(|one, other| time(one).total_cmp(&time(other)));
        let id =
            |index: &usize| last_id + 1 + order.iter().position(|it| it == index).expect("a fault");
        let place = |index: &usize| {
            let mut fault = self.items[*index].clone();
            fault.id = id(index);
            fault.scale(self.pace);
            if let Start::When(
                When {
                    cause: Cause::Recovery(position),
                    ..
                },
                _,
            ) = &mut fault.start
            {
                *position = id(position);
            }
            fault
        };
        order.iter().map(place).collect()
    }
}
