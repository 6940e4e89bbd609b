//! Turns a plan into a timeline: when each fault is injected, and on which nodes.
//!
//! Everything here is a pure function. A selector such as `leader` is resolved at injection time, by [`resolve()`] over a
//! [`ClusterView`] of the cluster. Random choices depend only on the seed, the fault and the injection number, so that adding
//! a fault to a plan does not change what the others hit.

mod budget;
mod dry_run;
mod group_budget;
pub(crate) mod order;
mod random;
mod resolve;
mod role_picks;
mod shapes;

use std::time::Duration;

pub use dry_run::{DryRunRow, ForeseenStep, dry_run, foreseen_steps, link_names};
pub use random::expand_random;
pub use resolve::resolve_statically;
pub use resolve::{ClusterView, Locator, ResolveError, ResolvedTarget, resolve, resolve_in};

use paxosctl_judge::OrderBy;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use crate::fnv::fnv1a;
use crate::plan::{Fault, Plan, TrafficAction};
use crate::saved::history::FaultStep;

/// Injection and heal times of a plan's faults.
#[derive(Debug, Clone, PartialEq)]
pub struct Timeline {
    /// In time order; at equal times heals come first, then plan order.
    pub steps: Vec<TimelineStep>,
    /// End of the last traffic and the last step. Remaining faults are healed then.
    pub ends_at: Duration,
}

/// One step of one fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimelineStep {
    pub at: Duration,
    /// Index in the plan's faults.
    pub fault: usize,
    /// Number of the injection, from 1.
    pub firing: u32,
    pub step: FaultStep,
}

/// The timeline of a plan.
pub fn timeline(plan: &Plan) -> Timeline {
    let mut steps = Vec::new();
    let planned = plan.faults.iter().enumerate();
    // Faults with a trigger are scheduled at run time.
    for (index, fault) in planned.filter(|(_, fault)| fault.when.is_none()) {
        steps.extend((1..=fault.times).flat_map(|number| fault_steps(index, fault, number)));
    }
    steps.order_by(|step| {
        (
            step.at,
            step.step == FaultStep::Break,
            step.fault,
            step.firing,
        )
    });
    let last_step = steps.last().map(|step| step.at);
    let traffic = plan.traffic.iter().map(|traffic| traffic.ends());
    let ends_at = traffic.chain(last_step).max().unwrap_or_default();
    Timeline { steps, ends_at }
}

/// One injection of the fault with this index, and its heal if the fault has a duration.
fn fault_steps(index: usize, fault: &Fault, number: u32) -> impl Iterator<Item = TimelineStep> {
    let at = fault.injection_time(number);
    let heal = fault.lasts.map(|lasts| (at + lasts, FaultStep::Heal));
    let steps = [(at, FaultStep::Break)].into_iter().chain(heal);
    steps.map(move |(at, step)| TimelineStep {
        at,
        fault: index,
        firing: number,
        step,
    })
}

/// The random generator for one injection of one fault.
pub fn injection_rng(seed: u64, fault: &str, injection: u32) -> ChaCha8Rng {
    ChaCha8Rng::seed_from_u64(derive_seed(seed, fault, injection.into()))
}

/// Derives a seed for one part of a run: FNV-1a over the run's seed, a name and a number.
pub fn derive_seed(seed: u64, name: &str, number: u64) -> u64 {
    let bytes = seed
        .to_le_bytes()
        .into_iter()
        .chain(name.bytes())
        .chain(number.to_le_bytes());
    fnv1a(bytes)
}

/// The server of a client's process, unless the plan names one. Consecutive processes get consecutive servers.
pub fn assigned_server<'a, T>(
    servers: &'a [T],
    seed: u64,
    client: &str,
    process: u32,
) -> Option<&'a T> {
    let first = (derive_seed(seed, client, 0) as usize).checked_rem(servers.len())?;
    servers.get((first + process as usize) % servers.len())
}

/// All clients of the plan, including loads and those that join later.
pub fn clients(plan: &Plan) -> Vec<String> {
    let mut clients = plan.cluster.clients.clone();
    for traffic in &plan.traffic {
        let (TrafficAction::Join { client: name } | TrafficAction::Load { name, .. }) =
            &traffic.what
        else {
            continue;
        };
        if !clients.contains(name) {
            clients.push(name.clone());
        }
    }
    clients
}

/// Names of the initial servers, s1 … sN, and of those that faults add.
pub fn all_servers(plan: &Plan) -> Vec<String> {
    let mut names = plan.servers();
    names.extend(plan.added_servers().map(str::to_owned));
    names
}

#[cfg(test)]
mod role_tests;
#[cfg(test)]
mod tests;
