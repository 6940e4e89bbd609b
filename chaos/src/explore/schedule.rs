//! The builder of one plan's `faults` section.
//!
//! Times are in *paces*: multiples of the failover time that the run drew. A fault of a kind that the search may not use
//! is silently left out, so scenarios need not know what the system claims.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;

use super::kinds::profile;
use crate::fault::isolate::ISOLATE;
use crate::fault::kill::KILL;
use crate::fault::partition::PARTITION;
use crate::fault::pause::PAUSE;
use crate::fault::power_off::POWER_OFF;
use crate::fault::search::{log_uniform, millis, pick_by_weight};
use crate::fault::step::STEP;
use crate::fault::{FaultKind, HealPolicy, ParameterDraw, SelectorKind};
use crate::plan::emit::quoted;

/// The selector of all links between servers.
pub(super) const PEER_LINKS: &str = "servers <-> servers";

/// The time at which a fault is injected.
#[derive(Debug, Clone)]
pub(super) enum Start {
    At(f64),
    /// The entries of `when`, and the maximum number of firings.
    When(String, u32),
}

/// A fault without its times.
#[derive(Debug, Clone)]
pub(super) struct Action {
    pub kind: &'static FaultKind,
    /// The value of the kind's key.
    pub value: String,
}

impl Action {
    /// A fault whose value is a target or a partition.
    pub fn on(kind: &'static FaultKind, target: &str) -> Action {
        let value = quoted(target);
        Action { kind, value }
    }

    /// A fault with parameters, each of which begins with a comma.
    pub fn with(kind: &'static FaultKind, target: &str, parameters: &str) -> Action {
        let (key, target) = (kind.target_key(), quoted(target));
        Action {
            kind,
            value: format!("{{{key}: {target}{parameters}}}"),
        }
    }
}

/// The faults of one plan, with the random choices that hold for the whole run.
#[derive(Debug)]
pub(super) struct Schedule {
    pub rng: ChaCha8Rng,
    /// Seconds per pace.
    pub pace: f64,
    /// The time by which every timed fault is healed.
    pub end: f64,
    /// The time until a restarted server is ready.
    pub restart: f64,
    pub servers: Vec<String>,
    /// The servers that no fault may target.
    pub spared: Vec<String>,
    pub has_leader: bool,
    /// Targets for the roles of a system that has several.
    pub role_targets: Vec<String>,
    pub kinds: BTreeSet<&'static str>,
    /// The names of the operator actions among the faults.
    pub actions: BTreeSet<String>,
    items: Vec<(Start, f64, Action)>,
}

impl Schedule {
    pub fn new(
        rng: ChaCha8Rng,
        pace: f64,
        servers: Vec<String>,
        kinds: BTreeSet<&'static str>,
    ) -> Schedule {
        Schedule {
            rng,
            pace,
            end: f64::INFINITY,
            servers,
            spared: Vec::new(),
            has_leader: false,
            role_targets: Vec::new(),
            kinds,
            restart: 0.0,
            actions: BTreeSet::new(),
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
        allowed.retain(|(kind, _)| self.kinds.contains(kind.name));
        match allowed.is_empty() {
            true => choices[0].0,
            false => self.pick(&allowed),
        }
    }

    /// A random duration between these numbers of paces, as text.
    pub fn duration(&mut self, low: f64, high: f64) -> String {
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

    pub fn any_server(&mut self) -> String {
        self.shuffled().swap_remove(0)
    }

    /// Targets for the leader and for all other servers. Without a leader probe, a random server stands in.
    pub fn leader_and_followers(&mut self) -> (String, String) {
        let mut servers = self.shuffled();
        match (self.has_leader, servers.len()) {
            (_, 1) => (servers[0].clone(), servers.remove(0)),
            (true, _) => ("leader".to_owned(), "followers".to_owned()),
            (false, _) => (servers.remove(0), servers.join(",")),
        }
    }

    pub fn leader(&mut self) -> String {
        self.leader_and_followers().0
    }

    /// One server, and more often than not the leader.
    pub fn one_target(&mut self) -> String {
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
    pub fn any_target(&mut self) -> String {
        let majority = self.servers.len() / 2 + 1;
        match self.rng.random_range(0..20) {
            0 | 1 => "servers".to_owned(),
            2 | 3 => self.shuffled()[..majority].join(","),
            4 => self.leader_and_followers().1,
            _ => self.one_target(),
        }
    }

    /// A fault of this kind with random parameters. `target` names servers; a link fault affects their links.
    pub fn action(&mut self, kind: &'static FaultKind, target: &str) -> Action {
        let link = match (target, self.rng.random_range(0..4)) {
            ("servers", _) => PEER_LINKS.to_owned(),
            (_, 0) => format!("{target} -> rest"),
            (_, 1) => format!("rest -> {target}"),
            _ => format!("{target} <-> rest"),
        };
        let parameters = (profile(kind).parameters)(&mut ParameterDraw {
            percent: self.rng.random_range(5..45),
            rng: &mut self.rng,
            pace: self.pace,
        });
        match kind.target {
            SelectorKind::Links => Action::with(kind, &link, &parameters),
            SelectorKind::Groups => Action::on(kind, &format!("{target} | rest")),
            _ if parameters.is_empty() => Action::on(kind, target),
            _ => Action::with(kind, target, &parameters),
        }
    }

    /// A fault that terminates the targets at once. Power loss is preferred, since it includes a kill.
    pub fn crash(&mut self, target: &str) -> Action {
        let kind = self.pick_kind(&[(&POWER_OFF, 4), (&KILL, 1)]);
        self.action(kind, target)
    }

    /// A fault that cuts one server off from its peers. Mostly its clients still reach it.
    pub fn cut_off(&mut self, target: &str) -> Action {
        match self.pick_kind(&[(&PARTITION, 8), (&PAUSE, 1), (&ISOLATE, 1)]) {
            kind if *kind == PARTITION => {
                let shapes = [("{} | rest", 5), ("{} -> rest", 1), ("rest -> {}", 1)];
                let shape = self.pick(&shapes);
                Action::on(&PARTITION, &shape.replace("{}", target))
            }
            kind => Action::on(kind, target),
        }
    }

    /// Adds a fault at a fixed time, shortened so that it heals by the end.
    pub fn add(&mut self, at: f64, lasts: f64, action: Action) {
        if at < self.end && self.kinds.contains(action.kind.name) {
            let lasts = lasts.min(self.end - at);
            self.items.push((Start::At(at), lasts, action));
        }
    }

    /// Adds a fault that waits for an event. `when` is the entries of that map.
    pub fn add_triggered(&mut self, when: String, times: u32, lasts: f64, action: Action) {
        if self.kinds.contains(action.kind.name) {
            self.items.push((Start::When(when, times), lasts, action));
        }
    }

    /// Adds a fault that begins `gap` after the servers of the previous fault are ready again. A schedule that uses this
    /// has no timed faults but the first.
    pub fn add_after_recovery(&mut self, gap: f64, lasts: f64, action: Action) {
        self.add_after(self.len(), gap, lasts, action);
    }

    /// Like [`Schedule::add_after_recovery`], after the fault with this number, or from the start for 0.
    pub fn add_after(&mut self, number: usize, gap: f64, lasts: f64, action: Action) {
        match number {
            0 => self.add(gap, lasts, action),
            previous => {
                let when = format!("after: f{previous}, and: {}", millis(gap * self.pace));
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

    /// The items of `faults`: timed faults in order, then triggered faults.
    pub fn into_text(mut self) -> String {
        let time = |start: &Start| match start {
            Start::At(at) => *at,
            Start::When(..) => f64::INFINITY,
        };
        (self.items).sort_by(|one, other| time(&one.0).total_cmp(&time(&other.0)));
        let line = |(start, lasts, action): &(Start, f64, Action)| {
            let start = match start {
                Start::At(at) => format!("at: {}", millis(at * self.pace)),
                Start::When(when, 1) => format!("when: {{{when}}}"),
                Start::When(when, times) => format!("when: {{{when}}}, times: {times}"),
            };
            let key = match action.kind.default_effect().heal_policy() {
                HealPolicy::StartsAgain => "restart_after",
                _ => "for",
            };
            let (kind, value) = (action.kind.name, &action.value);
            // An operator action ends with its command.
            if *action.kind == STEP && *lasts == 0.0 {
                return format!("  - {{{start}, {kind}: {value}}}\n");
            }
            let lasts = millis(lasts * self.pace);
            format!("  - {{{start}, {kind}: {value}, {key}: {lasts}}}\n")
        };
        self.items.iter().map(line).collect()
    }
}
