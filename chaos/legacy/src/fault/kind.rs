//! Fault kinds, and the generation of random faults.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, ptr};

use paxosctl_engine as engine;
use paxosctl_engine::fault::EffectOf;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::convert_struct;
use crate::fault::{
    DefaultInRandom, DelayBound, FaultEffect, FaultSpec, NodeSelector, ParamError, ParamSpec,
    ParamValue, Params, SelectorKind, SystemClass,
};
use crate::internal::{Convert, released};

/// The random source and the cluster state from which a fault is generated.
#[derive(Debug)]
pub struct FaultGenerator {
    pub rng: ChaCha8Rng,
    /// The kind of fault to generate.
    pub kind: &'static FaultKind,
    pub servers: usize,
    /// Remaining fault budget: the number of servers that may still become unavailable.
    pub room: usize,
    /// Whether the system exposes its leader.
    pub has_leader: bool,
    /// The number of the next server that is added.
    pub next_server: usize,
    /// Number of added servers that remain, which limits the number of removals.
    pub added: usize,
}

convert_struct!(FaultGenerator = engine::fault::FaultGenerator {
    rng, servers, room, has_leader, next_server, added; kind
});

impl FaultGenerator {
    /// Generates a fault on servers, usually on one: the leader, a follower or a random server.
    pub fn on_servers(&mut self) -> Option<GeneratedFault> {
        released(self.with_engine(engine::fault::FaultGenerator::on_servers))
    }

    pub fn on_one_server(&mut self) -> Option<GeneratedFault> {
        released(self.with_engine(engine::fault::FaultGenerator::on_one_server))
    }

    /// Generates a fault on all links between servers, so that it hits messages whichever servers are up.
    pub fn on_links(&mut self) -> Option<GeneratedFault> {
        released(self.with_engine(engine::fault::FaultGenerator::on_links))
    }

    /// Picks a selector within the budget. Returns it with the maximum number of servers that it selects.
    pub fn pick_servers(&mut self, budget: usize) -> Option<(NodeSelector, usize)> {
        let (nodes, cost) = self.with_engine(|this| this.pick_servers(budget))?;
        Some((released(nodes), cost))
    }

    /// Selects the leader, or a random server if the system exposes no leader.
    pub fn leader(&self) -> NodeSelector {
        let copy = FaultGenerator {
            rng: self.rng.clone(),
            ..*self
        };
        released(copy.into_engine().leader())
    }

    pub fn percent(&mut self, min: u32, max: u32) -> ParamValue {
        self.with_engine(|this| this.percent(min, max))
    }

    /// A random duration in this range of milliseconds.
    pub fn millis(&mut self, min: u64, max: u64) -> Duration {
        self.with_engine(|this| this.millis(min, max))
    }

    pub fn between(&mut self, (min, max): (Duration, Duration)) -> Duration {
        self.with_engine(|this| this.between((min, max)))
    }

    /// Runs a method of the engine's generator on this one's state.
    fn with_engine<R>(&mut self, act: impl FnOnce(&mut engine::fault::FaultGenerator) -> R) -> R {
        let mut converted = FaultGenerator {
            rng: self.rng.clone(),
            ..*self
        }
        .into_engine();
        let result = act(&mut converted);
        *self = released(converted);
        result
    }
}

/// A generated fault and its cost: the number of servers that it makes unavailable.
#[derive(Debug)]
pub struct GeneratedFault {
    pub verb: FaultSpec,
    pub cost: usize,
}

convert_struct!(GeneratedFault = engine::fault::GeneratedFault { cost; verb as spec });

impl GeneratedFault {
    /// Sets a parameter of the fault.
    pub fn with_param(mut self, key: &'static str, value: ParamValue) -> GeneratedFault {
        self.verb.says.set(key, value);
        self
    }
}

/// Copies the engine's kinds at these indices.
macro_rules! kinds {
    ($($index:literal)*) => {
        [$({
            static KIND: FaultKind = copy(engine::fault::KINDS[$index], does::<$index>, Some(draw::<$index>));
            &KIND
        }),*]
    };
}

/// The fault kinds of the release, in the order on which seeded generation depends.
pub static KINDS: [&FaultKind; 27] =
    kinds!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26);

/// A kind of fault.
pub struct FaultKind {
    /// The name used in plans: `flip_byte`.
    pub name: &'static str,
    /// One-line summary for the command's help and the manual.
    pub about: &'static str,
    pub target: SelectorKind,
    /// The parameters that it takes besides its selector.
    pub keys: &'static [ParamSpec],
    pub does: fn(&Params) -> FaultEffect,
    /// Validates the parameters.
    pub mistakes: fn(&Params) -> Vec<ParamError>,
    /// Bounds on the delay that the fault introduces, if any.
    pub holds_up: Option<DelayBound>,
    /// The systems that do not support the fault, each with a suggested alternative.
    pub not_for: &'static [(SystemClass, &'static str)],
    /// Generates a random fault of this kind; `None` if the kind cannot be generated.
    pub draw: Option<fn(&mut FaultGenerator) -> Option<GeneratedFault>>,
    /// Whether random faults include this kind when the plan does not pick it by name.
    pub unpicked: DefaultInRandom,
    /// Whether a command injects it manually into a running cluster.
    pub has_command: bool,
}

type EngineKind = engine::fault::FaultKind;
type Does = fn(&Params) -> FaultEffect;
type Draw = fn(&mut FaultGenerator) -> Option<GeneratedFault>;

const fn copy(kind: &EngineKind, does: Does, draw: Option<Draw>) -> FaultKind {
    FaultKind {
        name: kind.name,
        about: kind.about,
        target: kind.target,
        keys: kind.keys,
        does,
        mistakes: kind.validate,
        holds_up: copy_bound(&kind.delay_bound),
        not_for: kind.not_for,
        draw: if kind.draw.is_some() { draw } else { None },
        unpicked: kind.in_random,
        has_command: kind.has_command,
    }
}

const fn copy_bound(bound: &Option<DelayBound>) -> Option<DelayBound> {
    match *bound {
        Some(DelayBound { longest, limit }) => Some(DelayBound { longest, limit }),
        None => None,
    }
}

/// The effect of the engine's kind at this index.
fn does<const INDEX: usize>(params: &Params) -> FaultEffect {
    released((engine::fault::KINDS[INDEX].effect)(params))
}

/// The effect of a kind that the engine has gained.
fn later_does(kind: &EngineKind) -> Does {
    match engine::fault::KINDS.iter().position(|known| *known == kind) {
        Some(27) => does::<27>,
        Some(28) => does::<28>,
        _ => |_| FaultEffect::of_later_kind(),
    }
}

/// The engine's form of a kind's `does`. Each is leaked, once.
fn engine_effect(does: Does) -> &'static EffectOf {
    static KNOWN: Mutex<Vec<(Does, &'static EffectOf)>> = Mutex::new(Vec::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, effect)) = known.iter().find(|(it, _)| ptr::fn_addr_eq(*it, does)) {
        return *effect;
    }
    let effect = &*Box::leak(Box::new(move |params: &Params| does(params).into_engine()));
    known.push((does, effect));
    effect
}

/// Generates a fault with the engine's kind at this index.
fn draw<const INDEX: usize>(generator: &mut FaultGenerator) -> Option<GeneratedFault> {
    released(generator.with_engine(engine::fault::KINDS[INDEX].draw?))
}

type KindPair = (&'static FaultKind, &'static EngineKind);

/// The kinds that are not in [`KINDS`], each with its counterpart: those that a caller declared, and those that the
/// engine has gained. A counterpart is leaked, once.
fn other_kinds() -> MutexGuard<'static, Vec<KindPair>> {
    static OTHERS: Mutex<Vec<KindPair>> = Mutex::new(Vec::new());
    OTHERS.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Convert for &'static FaultKind {
    type Engine = &'static EngineKind;

    fn into_engine(self) -> &'static EngineKind {
        if let Some(index) = KINDS.iter().position(|kind| ptr::eq(*kind, self)) {
            return engine::fault::KINDS[index];
        }
        let mut others = other_kinds();
        if let Some((_, known)) = others.iter().find(|(kind, _)| ptr::eq(*kind, self)) {
            return known;
        }
        let mut kind = self.engine();
        if let Some(draw) = self.draw {
            kind.draw = Some(Box::leak(Box::new(
                move |generator: &mut engine::fault::FaultGenerator| {
                    let mut converted: FaultGenerator = released(generator.clone());
                    let fault = draw(&mut converted);
                    *generator = converted.into_engine();
                    fault.into_engine()
                },
            )));
        }
        let kind = &*Box::leak(Box::new(kind));
        others.push((self, kind));
        kind
    }

    fn from_engine(value: &'static EngineKind) -> &'static FaultKind {
        let mut others = other_kinds();
        let known = others.iter().find(|(_, kind)| ptr::eq(*kind, value));
        let known = known.map(|(kind, _)| *kind);
        known
            .or_else(|| FaultKind::by_name(value.name))
            .unwrap_or_else(|| {
                let kind = &*Box::leak(Box::new(copy(value, later_does(value), None)));
                others.push((kind, value));
                kind
            })
    }
}

impl FaultKind {
    /// An example in plan syntax, with a typical parameter: `power_off: {node: s2, keep: any}`.
    pub fn example(&self) -> String {
        self.engine().example()
    }

    /// Looks up a kind by its name in plans.
    pub fn by_name(name: &str) -> Option<&'static FaultKind> {
        KINDS.into_iter().find(|kind| kind.name == name)
    }

    /// The default values of the parameters.
    pub fn default_params(&self) -> Params {
        self.engine().default_params()
    }

    /// The effect with default parameters. Its `FaultEffect` variant does not depend on the parameters.
    pub fn default_effect(&self) -> FaultEffect {
        released(self.engine().default_effect())
    }

    /// The suggested alternative, if one of these classes of systems does not support the fault.
    pub fn unsupported_hint(&self, classes: &[SystemClass]) -> Option<&'static str> {
        self.engine().unsupported_hint(classes)
    }

    /// The key of the selector in map syntax: `node`, `link` or `groups`.
    pub fn target_key(&self) -> &'static str {
        self.engine().target_key()
    }

    /// Whether the fault can be generated for a cluster of this size, which may need a link between two servers and a
    /// server that may fail.
    pub fn is_possible(&self, servers: u16, spare_majority: bool) -> bool {
        self.engine().is_possible(servers, spare_majority)
    }

    /// The kinds generated when a plan picks none: every kind that heals and is possible.
    pub fn random_defaults(
        is_chat: bool,
        servers: u16,
        spare_majority: bool,
    ) -> Vec<&'static FaultKind> {
        released(engine::fault::FaultKind::random_defaults(
            is_chat,
            servers,
            spare_majority,
        ))
    }

    /// The engine's form of this kind, without `draw`.
    fn engine(&self) -> EngineKind {
        EngineKind {
            keys: self.keys,
            validate: self.mistakes,
            delay_bound: copy_bound(&self.holds_up),
            not_for: self.not_for,
            in_random: self.unpicked,
            has_command: self.has_command,
            ..EngineKind::new(self.name, self.about, self.target, engine_effect(self.does))
        }
    }
}

impl fmt::Debug for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl PartialEq for FaultKind {
    fn eq(&self, other: &FaultKind) -> bool {
        self.name == other.name
    }
}

impl Eq for FaultKind {}

impl Serialize for FaultKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name)
    }
}

impl<'de> Deserialize<'de> for &'static FaultKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<&'static FaultKind, D::Error> {
        let name = String::deserialize(deserializer)?;
        FaultKind::by_name(&name).ok_or_else(|| serde::de::Error::custom("unknown fault kind"))
    }
}
