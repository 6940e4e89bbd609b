//! Manual fault injection on a running cluster: `kill`, `stop`, `restart`, `pause`, `delay`, `drop`, `partition`, disk
//! faults, and healing. Selectors, link faults and the observation of effects work as in a plan.

mod apply;
mod disks;
mod from_args;
mod handle;
mod heal;
mod heal_targets;
mod members;
mod timed;

pub use apply::{InjectRequest, inject_fault};
pub use heal::{heal, resume};
pub use members::members;

use paxosctl_engine::under_test::NodeChange;

/// Whether an observation is an actual change.
fn is_change(change: &NodeChange) -> bool {
    !matches!(change, NodeChange::Nothing { .. })
}

/// The distinct node names that `pick` extracts from the observed changes.
fn affected_nodes(
    changes: &[NodeChange],
    pick: impl Fn(&NodeChange) -> Option<&String>,
) -> Vec<String> {
    let mut nodes: Vec<String> = Vec::new();
    for node in changes.iter().filter_map(pick) {
        if !nodes.contains(node) {
            nodes.push(node.clone());
        }
    }
    nodes
}

fn exited(change: &NodeChange) -> Option<&String> {
    match change {
        NodeChange::Exited { node, .. } => Some(node),
        _ => None,
    }
}

fn paused(change: &NodeChange) -> Option<&String> {
    match change {
        NodeChange::Paused { node } => Some(node),
        _ => None,
    }
}

fn unchanged(change: &NodeChange) -> Option<&String> {
    match change {
        NodeChange::Nothing { reason, .. } => Some(reason),
        _ => None,
    }
}
