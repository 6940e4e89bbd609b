//! Distributes fault rules to nodes, which reload them from their directories on a signal.

use std::time::Duration;

use paxosctl_engine::under_test::{BackendError, NodeChange};
use paxosctl_node::io::RELOAD_SIGNAL;

use super::ChatBackend;
use super::actions::timeout_message;
use super::node::Node;
use crate::clock::monotonic;
use crate::process::wait::ProcessMonitor;
use crate::process::{NodeSpec, RuntimeError};

/// Time allowed for a node to load its rules.
const LOAD_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) type WriteFiles = fn(&ChatBackend, &NodeSpec) -> Result<(), RuntimeError>;

/// Describes how one kind of rule file is written for a node, and how the node's acknowledgement is read.
pub(super) struct RuleUpdate {
    pub label: &'static str,
    pub generation: u64,
    pub write: WriteFiles,
    pub loaded_generation: fn(&Node) -> Option<u64>,
    /// Accessor for the reason that the node rejected the rules.
    pub refused: fn(&mut Node) -> &mut Option<String>,
    /// Constructors of the change for a node that loaded the rules, and for one that will when it is back.
    pub loaded: fn(String, u64) -> NodeChange,
    pub later: fn(String, u64) -> NodeChange,
}

impl ChatBackend {
    /// Writes the rules for these nodes, signals them to reload, and waits until each running node has acknowledged.
    /// A node that is starting, exiting, paused or down is not awaited.
    pub(super) fn load_rules(
        &mut self,
        names: &[String],
        update: &RuleUpdate,
    ) -> Result<Vec<NodeChange>, BackendError> {
        for name in names {
            if let Some(node) = self.find(name) {
                *(update.refused)(node) = None;
                let spec = node.spec.clone();
                (update.write)(self, &spec)?;
            }
        }
        for node in self.nodes.iter_mut() {
            if names.iter().any(|name| name == node.name()) {
                node.process.signal(RELOAD_SIGNAL)?;
            }
        }
        // A node that has not reported by now that it is ready reads the new files before its first message.
        self.catch_up();
        let later = |name: &str| (update.later)(name.to_owned(), update.generation);
        let is_loaded = |node: &Node| (update.loaded_generation)(node) == Some(update.generation);
        let (unknown, deadline) = (vec![None; names.len()], monotonic() + LOAD_TIMEOUT);
        let changes = self.await_changes(names, unknown, deadline, |target, name, late| {
            let Some(node) = target.find(name) else {
                return Some(NodeChange::noop(name, "it is not in the cluster"));
            };
            if is_loaded(node) {
                return Some((update.loaded)(name.to_owned(), update.generation));
            }
            if let Some(reason) = (update.refused)(node) {
                let reason = format!("it rejected the {}: {reason}", update.label);
                return Some(NodeChange::noop(name, &reason));
            }
            if !node.loads_rules_now() {
                return Some(later(name));
            }
            late.then(|| {
                let problem = format!("it did not load the {}", update.label);
                NodeChange::noop(name, &timeout_message(&problem, LOAD_TIMEOUT))
            })
        });
        Ok(changes)
    }
}
