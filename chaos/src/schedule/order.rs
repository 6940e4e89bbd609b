//! Declares what a step of a plan waits for. The run loop and the dry run both use these rules.
//!
//! | step | waits for | where |
//! |---|---|---|
//! | a fault with `when` | its trigger | `run/triggers.rs` |
//! | an injection | its target, for up to [`TARGET_TIMEOUT`] | `run/faults/target.rs` |
//! | a traffic entry | its own client, and the operation that it follows | `run/traffic.rs` |
//! | a membership change | the previous change, for up to [`TURN_TIMEOUT`] | `run/faults/members.rs` |
//! | an action with `retry` | its previous run | `run/faults/operator.rs` |
//! | an injection or a heal | another step | [`dependency`] |
//!
//! Everything else runs on time. No cycle is possible: a step waits only for steps that are in progress, which wait for no
//! step, and for steps that the plan puts before it.

use std::time::Duration;

use crate::fault::{FaultEffect, NodeSelector};
use crate::name::server_of;
use crate::plan::{Fault, Plan, is_foreground_action, unsafe_action};

/// Maximum time that an injection waits for its selector to resolve, such as for a leader election.
pub(crate) const TARGET_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum time that a membership change waits for the previous change.
pub(crate) const TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// The injection or the heal of a fault.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Step<'a> {
    pub fault: &'a Fault,
    pub is_heal: bool,
    /// The nodes that it is yet to act on, as far as they are known. Network, disk and clock rules act on none.
    pub nodes: &'a [String],
}

/// The progress of a step that is not finished.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// It has not begun, and is planned before the other step.
    Queued,
    /// It is planned before the other step but for the same time, and the first probe for its target is running.
    Probing,
    /// Its nodes have been asked to stop, and still run.
    Shutdown,
    InProgress,
}

/// The reason for which one step waits for another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dependency {
    /// Nothing is injected during an operator action in the foreground.
    ForegroundAction,
    /// The steps of a procedure keep their order, however long each takes.
    Procedure,
    /// A node undergoes one step at a time.
    Node,
}

/// The reason for which `step` waits for an unfinished `other` step, if it does.
pub(crate) fn dependency(plan: &Plan, step: Step, other: Step, stage: Stage) -> Option<Dependency> {
    let (fault, effect) = (step.fault, step.fault.spec.effect());
    let is_triggered = !step.is_heal && fault.when.is_some();
    // A heal waits only if it starts nodes. The supervisor begins and ends a stall by itself. Any other step may need a held call.
    if (step.is_heal && !starts_nodes(step))
        || fault.is_stall()
        || matches!(effect, FaultEffect::Call(_))
    {
        return None;
    }
    let has_begun = !matches!(stage, Stage::Queued | Stage::Probing);
    if is_triggered && !has_begun {
        return None;
    }
    let is_action = matches!(other.fault.spec.effect(), FaultEffect::Step(_));
    if !step.is_heal && is_foreground_action(plan, other.fault) {
        return Some(Dependency::ForegroundAction);
    }
    // A restore needs its whole backup, even if that is taken in the background.
    if !step.is_heal && fault.restores.as_ref() == Some(&other.fault.id) {
        return Some(Dependency::Procedure);
    }
    let is_in_background = is_action && has_begun;
    // An injection of the same time could change the probe's answer.
    let is_next = stage == Stage::Probing || continues(plan, fault, other.fault);
    if !step.is_heal && !is_triggered && !is_in_background && is_next {
        return Some(Dependency::Procedure);
    }
    // The chat refuses a change that leaves it without a quorum, and a server that is still starting does not count.
    let is_server = |node: &String| plan.servers().contains(node);
    if effect.changes_members() && starts_nodes(other) && other.nodes.iter().any(is_server) {
        return Some(Dependency::Procedure);
    }
    // A trigger may hold the shutdown up, and a kill ends a stop.
    let ends_stop = effect == FaultEffect::Kill && other.fault.spec.effect() == FaultEffect::Stop;
    let interrupts = stage == Stage::Shutdown && !starts_nodes(step) && (is_triggered || ends_stop);
    (!interrupts && share_node(step.nodes, other.nodes)).then_some(Dependency::Node)
}

/// Whether a fault is a later step of the procedure to which an earlier fault belongs.
fn continues(plan: &Plan, fault: &Fault, earlier: &Fault) -> bool {
    let is_maintenance = |fault: &Fault| {
        fault.when.is_none() && fault.drawn_by.is_none() && fault.spec.effect().is_maintenance()
    };
    // The faults of a `random` item would otherwise exceed their budget.
    (fault.drawn_by.is_some() && fault.drawn_by == earlier.drawn_by)
        || (is_maintenance(fault) && is_maintenance(earlier))
        // An action may rely on any fault before it, as a promotion does on the primary's death.
        || (unsafe_action(plan, fault).is_some() && !plan.changes_members(fault))
}

/// Whether the step starts its nodes, which must have exited first.
fn starts_nodes(step: Step) -> bool {
    match step.fault.spec.effect() {
        FaultEffect::Kill | FaultEffect::Stop | FaultEffect::Damage(_) => step.is_heal,
        FaultEffect::Restart | FaultEffect::Upgrade(_) => true,
        _ => false,
    }
}

/// Whether the lists have a node in common. A process counts as its server.
pub(crate) fn share_node(one: &[String], other: &[String]) -> bool {
    let mut pairs = one.iter().flat_map(|a| other.iter().map(move |b| (a, b)));
    pairs.any(|(a, b)| server_of(a) == server_of(b))
}

/// The [`Step::nodes`] that are known without a cluster.
pub(crate) fn named_nodes(plan: &Plan, fault: &Fault) -> Vec<String> {
    match fault.spec.nodes() {
        _ if fault.spec.effect().has_rules() => Vec::new(),
        Some(NodeSelector::Named(names)) => names.clone(),
        Some(NodeSelector::Servers) => plan.servers(),
        _ => Vec::new(),
    }
}
