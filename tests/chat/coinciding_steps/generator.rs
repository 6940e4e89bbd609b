//! Generates short chat plans in which each step coincides with the start or the end of another step.
//!
//! Every plan stays within what the chat tolerates: only one server loses its disk, and a quorum remains. In two plans of
//! three, each fault also finds something to act on, so the plan should pass. The others are *unconstrained*: they may kill a
//! node that is down, or change the members without a quorum, and are then inconclusive.

use paxosctl_engine::fault::{
    FaultEffect, FaultKind, HealPolicy, KINDS, MembersChange, SelectorKind, SystemClass,
};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// The period in which faults last, in milliseconds like all times here.
const FIRST_FAULT_MS: i64 = 200;
const LAST_HEAL_MS: i64 = 1700;
/// Length of the traffic after the last heal.
const TAIL_MS: i64 = 700;
/// Distances between coinciding steps. The longer distances meet a process in the midst of its start or exit.
const OFFSETS_MS: [i64; 12] = [0, 0, 0, 0, 1, -1, 2, -3, 5, -8, 12, 25];
/// Two faults that overlap by no more than this merely coincide.
const MAX_EDGE_MS: i64 = 25;
/// The time reserved for a restart or a membership change.
const CHANGE_MS: i64 = 300;

/// The fault kinds that the chat supports.
pub fn chat_kinds() -> Vec<&'static FaultKind> {
    let is_supported = |kind: &&FaultKind| kind.unsupported_hint(&[SystemClass::TheChat]).is_none();
    KINDS.iter().copied().filter(is_supported).collect()
}

pub struct GeneratedPlan {
    pub text: String,
    pub is_unconstrained: bool,
}

struct Step {
    kind: &'static FaultKind,
    node: String,
    from_ms: i64,
    to_ms: i64,
}

impl Step {
    fn effect(&self) -> FaultEffect {
        self.kind.default_effect()
    }

    fn is_on_server(&self) -> bool {
        self.node.starts_with('s')
    }

    /// Whether its node keeps running.
    fn only_installs_rules(&self) -> bool {
        self.effect().has_rules() && self.effect().heal_policy() == HealPolicy::Healed
    }

    fn removes(&self) -> bool {
        self.effect() == FaultEffect::Members(MembersChange::Remove)
    }

    /// The end of its harm to the node.
    fn harms_until_ms(&self) -> i64 {
        if self.effect().is_permanent() || self.removes() {
            return i64::MAX;
        }
        self.to_ms
    }

    /// Whether it can act on a node in the state that an earlier step has left.
    fn takes_over_from(&self, earlier: &Step) -> bool {
        let takes_any = matches!(self.kind.name, "remove" | "replace");
        let takes_paused = matches!(self.kind.name, "kill" | "stop" | "restart" | "power_off");
        let is_held = earlier.effect() == FaultEffect::Pause;
        let is_down = earlier.effect().heal_policy() == HealPolicy::StartsAgain;
        earlier.from_ms < self.from_ms
            && ((takes_any && (is_held || is_down)) || (takes_paused && is_held))
    }

    /// Whether either step may leave the other without an effect.
    fn conflicts_with(&self, other: &Step, servers: u16) -> bool {
        let (first, second) = if self.from_ms < other.from_ms {
            (self, other)
        } else {
            (other, self)
        };
        let overlap_ms = first.harms_until_ms().min(second.to_ms) - second.from_ms;
        if first.node != second.node {
            let costs_quorum = servers == 3 && first.is_on_server() && second.is_on_server();
            let edge_ms = if second.effect().changes_members() {
                0
            } else {
                MAX_EDGE_MS
            };
            // A client that cannot reach the balancer takes seconds to start.
            let delays_client = [first, second].iter().any(|step| step.node == "balancer")
                && [first, second].iter().any(|step| step.node == "ann");
            return delays_client || (costs_quorum && overlap_ms > edge_ms);
        }
        if second.takes_over_from(first) {
            return false;
        }
        match (first.only_installs_rules(), second.only_installs_rules()) {
            (false, false) => overlap_ms > 0,
            _ => overlap_ms > MAX_EDGE_MS,
        }
    }

    /// The fault's selector and parameters.
    fn arguments(&self, random: &mut ChaCha8Rng) -> String {
        let node = &self.node;
        let link = format!("link: \"{node} <-> rest\"");
        let mut one_of = |choices: &[&'static str]| *choices.choose(random).expect("a choice");
        match self.kind.name {
            "kill" | "stop" | "restart" | "pause" | "isolate" | "fail_fsync" | "torn_write"
            | "flip_byte" | "wipe" | "roll_back" | "add" | "remove" | "replace" => node.clone(),
            "partition" => format!("\"{node} | rest\""),
            "drop" | "duplicate" | "reset" | "refuse" => format!("{{{link}}}"),
            "delay" => format!("{{{link}, by: {}}}", one_of(&["5ms", "40ms"])),
            "reorder" => format!("{{{link}, within: 20ms}}"),
            "bandwidth" => format!("{{{link}, to: 20KB/s}}"),
            "mode" => format!("{{{node}: \"{}\"}}", one_of(&["s:1", "d"])),
            "slow_disk" => format!("{{node: {node}, by: {}}}", one_of(&["5ms", "40ms"])),
            "disk_full" => format!("{{node: {node}, after: 0}}"),
            "clock" => format!(
                "{{node: {node}, {}}}",
                one_of(&["jump: 30s", "jump: -30s", "rate: 2"])
            ),
            "power_off" => format!("{{node: {node}, keep: {}}}", one_of(&["any", "prefix"])),
            name => panic!("the generator has no arguments for `{name}`"),
        }
    }

    fn line(&self, random: &mut ChaCha8Rng) -> String {
        let length_ms = self.to_ms - self.from_ms;
        let end = match self.effect().heal_policy() {
            HealPolicy::Healed | HealPolicy::HealedAndStartsAgain => {
                format!(", for: {length_ms}ms")
            }
            HealPolicy::StartsAgain => format!(", restart_after: {length_ms}ms"),
            HealPolicy::AtOnce | HealPolicy::Never => String::new(),
        };
        let (name, arguments) = (self.kind.name, self.arguments(random));
        let line = |name| format!("  - {{at: {}ms, {name}: {arguments}{end}}}\n", self.from_ms);
        match name {
            // Only a node that has lost its connections opens new ones.
            "refuse" => line(name) + &line("reset"),
            _ => line(name),
        }
    }
}

struct Generator {
    random: ChaCha8Rng,
    servers: u16,
    is_unconstrained: bool,
    /// The only server that may lose its disk or leave. Most other faults hit it too.
    victim: String,
    steps: Vec<Step>,
}

impl Generator {
    /// A time at or near the start or the end of some step.
    fn coinciding_ms(&mut self) -> i64 {
        let Some(step) = self.steps.choose(&mut self.random) else {
            return self.random.random_range(FIRST_FAULT_MS..LAST_HEAL_MS);
        };
        let times = [step.from_ms, step.to_ms];
        times.choose(&mut self.random).expect("a time")
            + OFFSETS_MS.choose(&mut self.random).expect("an offset")
    }

    fn node_for(&mut self, kind: &FaultKind) -> String {
        let effect = kind.default_effect();
        if kind.target == SelectorKind::NewMember {
            return format!("s{}", self.servers + 1);
        }
        if effect.is_permanent() || effect.changes_members() || self.random.random_bool(0.4) {
            return self.victim.clone();
        }
        let mut nodes = Vec::from_iter((1..=self.servers).map(|number| format!("s{number}")));
        let takes_any_node = matches!(
            kind.target,
            SelectorKind::Nodes | SelectorKind::Links | SelectorKind::Groups | SelectorKind::Alone
        );
        if takes_any_node {
            nodes.extend(["balancer", "ann"].map(String::from));
            if !effect.terminates_processes() {
                nodes.push("load1".into());
            }
        }
        if self.is_unconstrained {
            nodes.push("leader".into());
            let added = self.steps.iter().filter(|step| step.kind.name == "add");
            nodes.extend(added.map(|step| step.node.clone()));
        }
        nodes.choose(&mut self.random).expect("a node").clone()
    }

    /// Adds a fault of this kind, unless several attempts find no place for it.
    fn add_step(&mut self, kind: &'static FaultKind) {
        for _ in 0..20 {
            let (node, at_ms) = (self.node_for(kind), self.coinciding_ms());
            let (length_ms, may_end_there) = match kind.default_effect().heal_policy() {
                HealPolicy::AtOnce | HealPolicy::Never => (CHANGE_MS, false),
                HealPolicy::StartsAgain if !kind.default_effect().has_rules() => {
                    (self.random.random_range(1..400), true)
                }
                _ => (self.random.random_range(300..500), true),
            };
            let ends_there = may_end_there && self.random.random_bool(0.4);
            let from_ms = if ends_there { at_ms - length_ms } else { at_ms };
            let step = Step {
                kind,
                node,
                from_ms,
                to_ms: from_ms + length_ms,
            };
            if self.admits(&step) {
                return self.steps.push(step);
            }
        }
    }

    fn admits(&self, step: &Step) -> bool {
        let is_excluded = |other: &Step| {
            let is_repeated = matches!(step.kind.name, "add" | "remove") && step.kind == other.kind;
            let precedes_addition =
                other.kind.name == "add" && step.node == other.node && step.from_ms < other.from_ms;
            let follows_removal = |removal: &Step, later: &Step| {
                removal.removes() && removal.node == later.node && removal.from_ms <= later.from_ms
            };
            is_repeated
                || follows_removal(step, other)
                || follows_removal(other, step)
                || precedes_addition
                || (!self.is_unconstrained && step.conflicts_with(other, self.servers))
        };
        // Five servers keep their quorum if faults hit only the victim and one other server.
        let is_other_server = |step: &Step| step.is_on_server() && step.node != self.victim;
        let mut others = self.steps.iter().filter(|other| is_other_server(other));
        let is_third = is_other_server(step) && others.any(|other| other.node != step.node);
        (self.is_unconstrained || self.servers == 3 || !is_third)
            && step.from_ms >= FIRST_FAULT_MS
            && step.to_ms <= LAST_HEAL_MS
            && !self.steps.iter().any(is_excluded)
    }

    /// Steady traffic, and a client and a load that come and go at the times of faults.
    fn traffic(&mut self) -> String {
        let end_ms = self.steps.iter().map(|step| step.to_ms).max().unwrap_or(0) + TAIL_MS;
        let [join_ms, leave_ms, load_ms] = [(); 3].map(|()| self.coinciding_ms());
        let (join_ms, leave_ms) = (join_ms.min(leave_ms), join_ms.max(leave_ms));
        let load_length_ms = (self.coinciding_ms() - load_ms).max(200);
        let says = end_ms / 100;
        format!(
            "  - {{at: 0s, for: {end_ms}ms, load: {{clients: 3, rate: 60/s}}}}
  - {{at: 0s, every: 100ms, times: {says}, as: ann, say: hello}}
  - {{at: {join_ms}ms, join: bob}}
  - {{at: {leave_ms}ms, leave: bob}}
  - {{at: {load_ms}ms, for: {load_length_ms}ms, load: {{clients: 1, rate: 40/s}}}}
"
        )
    }
}

/// The plan of a seed. Consecutive seeds begin with each fault kind in turn.
pub fn generate(seed: u64) -> GeneratedPlan {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let servers = if random.random_bool(0.6) { 3 } else { 5 };
    let mut generator = Generator {
        servers,
        is_unconstrained: random.random_ratio(1, 3),
        victim: format!("s{}", random.random_range(1..=servers)),
        steps: Vec::new(),
        random,
    };
    let kinds = chat_kinds();
    generator.add_step(kinds[seed as usize % kinds.len()]);
    // Starts and exits are the most delicate moments, so kinds that cause them are drawn more often.
    let weight = |kind: &&FaultKind| {
        if kind.default_effect().has_rules() {
            1
        } else {
            2
        }
    };
    for _ in 0..5 {
        let kind = kinds.choose_weighted(&mut generator.random, weight);
        generator.add_step(kind.expect("a kind"));
    }
    generator.steps.sort_by_key(|step| step.from_ms);
    let traffic = generator.traffic();
    let steps = generator.steps.iter();
    let faults: String = steps.map(|step| step.line(&mut generator.random)).collect();
    GeneratedPlan {
        text: format!(
            "version: 1\nseed: {seed}\ncluster: {{servers: {servers}, first_leader: s1, clients: [ann]}}\n\
             traffic:\n{traffic}faults:\n{faults}"
        ),
        is_unconstrained: generator.is_unconstrained,
    }
}
