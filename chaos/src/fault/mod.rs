//! Fault kinds, each declared in its own file.
//!
//! A [`FaultKind`] declares a fault's name, selector, parameters and effect. Everything else is derived from it: parsing and
//! serialization, the systems that support the fault, its duration, random generation, time scaling and shrinking, its
//! manual command, its row in the manual, its group in `survives` and its part in exploration.
//!
//! To add a kind, write its file and list it in [`KINDS`]. A new effect also needs a variant of [`FaultEffect`]; the compiler
//! then points to the code that must execute it.

mod effect;
mod enum_names;
mod generate;
mod group;
mod help;
mod mode_text;
mod params;
mod role_selector;
pub mod search;
mod selector;
mod selector_parts;
mod serialize;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) mod address_common;
pub(crate) mod call_common;
pub(crate) mod disk_common;
mod link_common;
mod member_common;
pub(crate) mod ports;

pub mod add;
pub mod bandwidth;
pub mod clock;
pub mod delay;
pub mod disk_full;
pub mod drop;
pub mod duplicate;
pub mod fail_fsync;
pub mod fail_lookup;
pub mod fail_read;
pub mod fail_write;
pub mod flip_byte;
pub mod hang_disk;
pub mod hold;
pub mod isolate;
pub mod kill;
pub mod lose;
pub mod mode;
pub mod monotonic_clock;
pub mod new_address;
pub mod partition;
pub mod pause;
pub mod power_off;
pub mod refuse;
pub mod remove;
pub mod reorder;
pub mod replace;
pub mod reset;
pub mod respond;
pub mod restart;
pub mod roll_back;
pub mod silence;
pub mod slow_disk;
pub mod stale_lookup;
pub mod stall;
pub mod step;
pub mod stop;
pub mod torn_write;
pub mod wipe;

use std::cmp::Ordering;
use std::fmt;
use std::panic::RefUnwindSafe;
use std::time::Duration;

pub use call_common::{
    CallFault, CallPattern, CallSelector, CallStage, ForgedResponse, ResponseRule,
};
pub use effect::{DiskDamage, FaultEffect, HealPolicy, LogRegion, MembersChange, UnsyncedPolicy};
use enum_names::variant_names;
pub use generate::{FaultGenerator, GeneratedFault};
pub use group::{FaultGroup, SurvivesEntry};
pub use help::manual_table;
pub use params::{ParamSpec, ParamType, ParamValue, Params};
pub use paxosctl_faults::host::FilePattern;
pub use restart::Upgrade;
pub use role_selector::{Pick, RoleSelector};
pub use search::{EventWeights, ParameterDraw, SearchProfile};
pub(crate) use selector::format_links;
pub use selector::{
    GroupMember, LinkSelector, NodeSelector, Partition, PartitionShape, Selector, ServerMode,
};

/// All fault kinds. Seeded generation depends on their order, so append new kinds at the end.
pub static KINDS: &[&FaultKind] = &[
    &kill::KILL,
    &stop::STOP,
    &restart::RESTART,
    &pause::PAUSE,
    &partition::PARTITION,
    &isolate::ISOLATE,
    &delay::DELAY,
    &drop::DROP,
    &duplicate::DUPLICATE,
    &reorder::REORDER,
    &mode::MODE,
    &slow_disk::SLOW_DISK,
    &fail_fsync::FAIL_FSYNC,
    &disk_full::DISK_FULL,
    &torn_write::TORN_WRITE,
    &clock::CLOCK,
    &flip_byte::FLIP_BYTE,
    &wipe::WIPE,
    &roll_back::ROLL_BACK,
    &power_off::POWER_OFF,
    &add::ADD,
    &remove::REMOVE,
    &replace::REPLACE,
    &step::STEP,
    &refuse::REFUSE,
    &reset::RESET,
    &bandwidth::BANDWIDTH,
    &monotonic_clock::MONOTONIC_CLOCK,
    &stall::STALL,
    &fail_read::FAIL_READ,
    &fail_write::FAIL_WRITE,
    &hang_disk::HANG_DISK,
    &new_address::NEW_ADDRESS,
    &fail_lookup::FAIL_LOOKUP,
    &stale_lookup::STALE_LOOKUP,
    &lose::LOSE,
    &hold::HOLD,
    &silence::SILENCE,
    &respond::RESPOND,
];

/// A function that generates a random fault, or `None` if the cluster cannot afford one.
pub type DrawFault =
    dyn Fn(&mut FaultGenerator) -> Option<GeneratedFault> + Send + Sync + RefUnwindSafe;

/// A function that gives a fault's effect.
pub type EffectOf = dyn Fn(&Params) -> FaultEffect + Send + Sync + RefUnwindSafe;

/// A kind of fault.
pub struct FaultKind {
    /// The name used in plans: `flip_byte`.
    pub name: &'static str,
    /// One-line summary for the command's help and the manual.
    pub about: &'static str,
    pub target: SelectorKind,
    /// The parameters that it takes besides its selector.
    pub keys: &'static [ParamSpec],
    pub effect: &'static EffectOf,
    /// Validates the parameters.
    pub validate: fn(&Params) -> Vec<ParamError>,
    /// Bounds on the delay that the fault introduces, if any.
    pub delay_bound: Option<DelayBound>,
    /// The systems that do not support the fault, each with a suggested alternative.
    pub not_for: &'static [(SystemClass, &'static str)],
    /// Generates a random fault of this kind; `None` if the kind cannot be generated.
    pub draw: Option<&'static DrawFault>,
    /// Whether random faults include this kind when the plan does not pick it by name.
    pub in_random: DefaultInRandom,
    /// Whether a command injects it manually into a running cluster.
    pub has_command: bool,
    /// Whether only the deterministic supervisor can inject it.
    pub needs_simulation: bool,
    /// Other tools' names for the fault, separated by spaces. They only produce hints.
    pub synonyms: &'static str,
    /// Whether the fault may destroy data or remove a server. A similar spelling is no reason to suggest such a kind.
    pub may_lose_data: bool,
    /// `None` if a description cannot claim to survive the fault.
    pub survives: Option<SurvivesEntry>,
    /// `None` if exploration does not use the kind.
    pub search: Option<SearchProfile>,
}

/// Bounds on the delay that a fault introduces.
pub struct DelayBound {
    /// Computes the maximum delay from the parameters.
    pub longest: fn(&Params) -> Duration,
    /// The maximum supported delay.
    pub limit: Duration,
}

/// The kind of selector that a fault takes, which determines its plan syntax.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SelectorKind {
    /// Any nodes: `kill: leader`.
    Nodes,
    /// Servers, because only they have the resource that the fault breaks.
    Servers,
    /// Servers, with `all` meaning every server: clients are spared so that they record the history.
    AllServers,
    /// One server.
    Member,
    /// The next server that does not exist yet: `add: s4`.
    NewMember,
    /// `drop: {link: "s1 <-> s2"}`
    Links,
    /// `partition: "leader | rest"`
    Groups,
    /// Nodes, each of which is a group of its own: `isolate: s2`.
    Alone,
    /// `mode: {s1: "p:10"}`
    Modes,
    /// `do: {promote: s2}`
    Step,
    /// The call that the trigger holds: `lose: call()`.
    Call,
    /// That call, or all calls that match a pattern: `respond: {to: payments}`.
    Calls,
}

/// Classes of systems that differ in the faults they support.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SystemClass {
    TheChat,
    /// All other systems.
    Others,
    /// External systems whose servers run in isolated hosts.
    InHosts,
    /// External systems that consist of Maelstrom nodes.
    Maelstrom,
}

/// The systems for which a fault kind is generated without being picked by name. Kinds added after random faults were
/// released must be picked, so that existing seeds keep their schedules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefaultInRandom {
    Always,
    InTheChat,
    Never,
}

/// An invalid parameter or combination of parameters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParamError {
    pub at: ErrorLocation,
    pub message: String,
    pub help: String,
}

/// The part of a fault that an error points to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorLocation {
    Verb,
    Key(&'static str),
    Value(&'static str),
}

impl ParamError {
    fn new(at: ErrorLocation, message: impl Into<String>, help: impl Into<String>) -> ParamError {
        ParamError {
            at,
            message: message.into(),
            help: help.into(),
        }
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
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

/// Kinds are ordered by name.
impl Ord for FaultKind {
    fn cmp(&self, other: &FaultKind) -> Ordering {
        self.name.cmp(other.name)
    }
}

impl PartialOrd for FaultKind {
    fn partial_cmp(&self, other: &FaultKind) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl FaultKind {
    /// A kind that has no parameters, is never generated or explored, and is supported by every system.
    pub const fn new(
        name: &'static str,
        about: &'static str,
        target: SelectorKind,
        effect: &'static EffectOf,
    ) -> FaultKind {
        FaultKind {
            name,
            about,
            target,
            keys: &[],
            effect,
            validate: |_| Vec::new(),
            delay_bound: None,
            not_for: &[],
            draw: None,
            in_random: DefaultInRandom::Never,
            has_command: true,
            needs_simulation: false,
            synonyms: "",
            may_lose_data: false,
            survives: None,
            search: None,
        }
    }

    /// Looks up a kind by its name in plans.
    pub fn by_name(name: &str) -> Option<&'static FaultKind> {
        KINDS.iter().copied().find(|kind| kind.name == name)
    }

    /// The default values of the parameters.
    pub fn default_params(&self) -> Params {
        let keys = self.keys.iter();
        Params(
            keys.filter_map(|key| Some((key.name, key.default_value()?)))
                .collect(),
        )
    }

    /// The effect with default parameters. Its [`FaultEffect`] variant does not depend on the parameters, and on the selector only for `respond`.
    pub fn default_effect(&self) -> FaultEffect {
        (self.effect)(&self.default_params())
    }

    /// The suggested alternative, if one of these classes of systems does not support the fault.
    pub fn unsupported_hint(&self, classes: &[SystemClass]) -> Option<&'static str> {
        let (_, hint) = self
            .not_for
            .iter()
            .find(|(other, _)| classes.contains(other))?;
        Some(hint)
    }

    /// The key of the selector in map syntax: `node`, `link`, `groups` or `call`.
    pub fn target_key(&self) -> &'static str {
        match self.target {
            SelectorKind::Links => "link",
            SelectorKind::Groups => "groups",
            SelectorKind::Call | SelectorKind::Calls => "call",
            _ => "node",
        }
    }

    /// Whether the fault can be generated for a cluster of this size, which may need a link between two servers and a
    /// server that may fail.
    pub fn is_possible(&self, servers: u16, spare_majority: bool) -> bool {
        let may_fail = match spare_majority || self.default_effect().is_permanent() {
            true => servers.saturating_sub(1) / 2,
            false => servers,
        };
        match self.target {
            SelectorKind::Links => servers > 1,
            SelectorKind::Groups | SelectorKind::Alone => servers > 1 && may_fail > 0,
            _ => may_fail > 0,
        }
    }

    /// The kinds generated when a plan picks none: every kind that heals and is possible.
    pub fn random_defaults(
        is_chat: bool,
        servers: u16,
        spare_majority: bool,
    ) -> Vec<&'static FaultKind> {
        let is_default = |kind: &&FaultKind| match kind.in_random {
            DefaultInRandom::Always => true,
            DefaultInRandom::InTheChat => is_chat,
            DefaultInRandom::Never => false,
        };
        let kinds = KINDS.iter().copied().filter(is_default);
        kinds
            .filter(|kind| kind.is_possible(servers, spare_majority))
            .collect()
    }
}

/// A fault kind with its selector and parameters: `delay: {link: "s1 <-> s2", by: 150ms}`.
#[derive(Debug, Clone, PartialEq)]
pub struct FaultSpec {
    pub kind: &'static FaultKind,
    pub on: Selector,
    pub params: Params,
}

impl FaultSpec {
    /// Creates a fault with default parameters.
    pub fn new(kind: &'static FaultKind, on: Selector) -> FaultSpec {
        FaultSpec {
            kind,
            on,
            params: kind.default_params(),
        }
    }

    /// Creates a partition fault, of the kind `isolate` where that fits.
    pub fn cut(partition: Partition) -> FaultSpec {
        let kind = match partition {
            Partition::Shape(PartitionShape::Isolate(_)) => &isolate::ISOLATE,
            _ => &partition::PARTITION,
        };
        FaultSpec::new(kind, Selector::Partition(partition))
    }

    /// Sets a parameter that the kind declares.
    pub fn with_param(mut self, key: &'static str, value: ParamValue) -> FaultSpec {
        let is_declared = self.kind.keys.iter().any(|declared| declared.name == key);
        assert!(is_declared, "`{}` has no `{key}`", self.kind.name);
        self.params.set(key, value);
        self
    }

    pub fn effect(&self) -> FaultEffect {
        match ((self.kind.effect)(&self.params), &self.on) {
            (FaultEffect::Responses(response), Selector::Calls(CallSelector::Held)) => {
                FaultEffect::Call(CallFault::Respond(response))
            }
            (effect, _) => effect,
        }
    }

    /// The parameters that differ from their defaults, in declaration order.
    pub fn non_default_params(&self) -> impl Iterator<Item = (&'static ParamSpec, &ParamValue)> {
        let params = self
            .kind
            .keys
            .iter()
            .filter_map(|key| Some((key, self.params.get(key.name)?)));
        params.filter(|(key, value)| key.default_value().as_ref() != Some(*value))
    }

    /// The name of the operator action that the fault runs.
    pub fn action_name(&self) -> Option<&str> {
        match self.params.get("step")? {
            ParamValue::Text(name) => Some(name),
            _ => None,
        }
    }

    /// The files that the fault is limited to; `None` for the whole disk.
    pub fn files(&self) -> Option<FilePattern> {
        self.params.text(disk_common::FILE.name)?.parse().ok()
    }

    /// Whether the fault affects only some of the messages on its links. A fault on a port is not partial: that port may
    /// carry everything that matters.
    pub fn is_partial(&self) -> bool {
        let is_some = |key: &ParamSpec| matches!(key.takes, ParamType::Share | ParamType::Messages);
        self.non_default_params()
            .any(|(key, _)| is_some(key) && !key.is_port())
    }

    /// The selected nodes; `None` for faults on links or calls, and for modes.
    pub fn nodes(&self) -> Option<&NodeSelector> {
        match &self.on {
            Selector::Nodes(nodes) => Some(nodes),
            Selector::Links(_)
            | Selector::Partition(_)
            | Selector::Modes(_)
            | Selector::Calls(_) => None,
        }
    }

    /// Whether the fault's selector is or contains `wanted`.
    pub fn selects(&self, wanted: &NodeSelector) -> bool {
        match self.nodes() {
            Some(NodeSelector::Several(several)) => several.contains(wanted),
            nodes => nodes == Some(wanted),
        }
    }
}

/// `kill leader`, `delay s1->s2 by 150ms`, `partition leader | rest`.
impl fmt::Display for FaultSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.effect(), &self.on) {
            (FaultEffect::Step(step), on) => return write!(f, "{step} {on}"),
            (_, Selector::Partition(partition)) => write!(f, "partition {partition}")?,
            (_, on) => write!(f, "{} {on}", self.kind.name)?,
        }
        for (key, value) in self.non_default_params() {
            let texts = match value {
                // A value may be a password.
                ParamValue::Variables(env) => env.keys().cloned().collect(),
                value => value.texts(),
            };
            f.write_str(&(key.told)(&texts.join(", ")))?;
        }
        Ok(())
    }
}
