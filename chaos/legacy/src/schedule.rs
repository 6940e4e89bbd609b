//! Turns a plan into a timeline: when each fault is injected, and on which nodes.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_engine as engine;
use paxosctl_engine::stored;
use rand_chacha::ChaCha8Rng;

use crate::convert_struct;
use crate::fault::FaultSpec;
use crate::internal::{Convert, released};
use crate::plan::Plan;
use crate::system::Layout;

pub use paxosctl_engine::schedule::{
    DryRunRow, Locator, ResolveError, ResolvedTarget, Timeline, TimelineStep, derive_seed,
    injection_rng, link_names,
};

#[doc(hidden)]
pub use crate::aliases::schedule::*;

/// Known state of the cluster.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ClusterView {
    /// s1 … sN, up or not.
    pub servers: Vec<String>,
    /// The clients in the chat, loads included.
    pub clients: Vec<String>,
    /// The clients that are loads.
    pub loads: BTreeSet<String>,
    /// Among the live servers that report leading, the one with the highest ballot.
    pub leader: Option<String>,
    pub down: BTreeSet<String>,
    pub paused: BTreeSet<String>,
    /// The server that each client last joined.
    pub server_of: BTreeMap<String, String>,
    /// Nodes that are neither servers nor clients: the chat's balancer, or an external system's sidecars.
    pub others: Vec<String>,
    /// The server that is furthest ahead, if a fault selects it.
    pub ahead: Option<String>,
}

convert_struct!(ClusterView = engine::schedule::ClusterView {
    servers, clients, loads, leader, down, paused, others, ahead
} into_engine(server_of) {
    let mut server_of = server_of;
    let trigger = server_of.remove(stored::selector::TRIGGER_CLIENT);
} from_engine(server_of, trigger) {
    let mut server_of = server_of;
    server_of.extend(trigger.map(|server| (stored::selector::TRIGGER_CLIENT.to_owned(), server)));
});

impl ClusterView {
    /// Initial view of a plan's nodes, before anything is observed.
    pub fn from_plan(plan: &Plan) -> ClusterView {
        released(engine::schedule::ClusterView::from_plan(&plan.to_engine()))
    }
}

/// Lists traffic and faults in time order. Selectors that depend on the cluster's state stay unresolved; random
/// selectors are resolved as in a run with all servers up.
pub fn dry_run(plan: &Plan, seed: u64) -> Vec<DryRunRow> {
    engine::schedule::dry_run(&plan.to_engine(), seed)
}

/// The timeline of a plan.
pub fn timeline(plan: &Plan) -> Timeline {
    engine::schedule::timeline(&plan.to_engine())
}

/// All clients of the plan, including loads and those that join later.
pub fn clients(plan: &Plan) -> Vec<String> {
    engine::schedule::clients(&plan.to_engine())
}

/// Names of the initial servers, s1 … sN, and of those that faults add.
pub fn all_servers(plan: &Plan) -> Vec<String> {
    engine::schedule::all_servers(&plan.to_engine())
}

/// Returns the plan with every `random` block expanded. Idempotent. A block that generated no fault is kept, so that
/// the verdict can report it.
pub fn expand_random(plan: &Plan, seed: u64) -> Plan {
    released(engine::schedule::expand_random(&plan.to_engine(), seed))
}

/// Like `resolve_in`, for a cluster without roles.
pub fn resolve(
    spec: &FaultSpec,
    view: &ClusterView,
    rng: &mut ChaCha8Rng,
) -> Result<ResolvedTarget, ResolveError> {
    engine::schedule::resolve(&spec.to_engine(), &view.to_engine(), rng)
}

/// Resolves the selector of `spec`. Within one injection, equal selectors give the same nodes. Random picks prefer
/// servers that are up, and avoid those on the other side of a link or in another group.
pub fn resolve_in(
    spec: &FaultSpec,
    view: &ClusterView,
    layout: &Layout,
    locate: &mut Locator,
    rng: &mut ChaCha8Rng,
) -> Result<ResolvedTarget, ResolveError> {
    engine::schedule::resolve_in(&spec.to_engine(), &view.to_engine(), layout, locate, rng)
}
