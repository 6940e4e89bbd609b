//! Distributes fault rules to nodes, which reload them from their directories on SIGUSR1.

use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::under_test::{BackendError, NodeChange};

use super::ChatBackend;
use super::actions::timeout_message;
use super::node::Node;
use crate::program::clock::monotonic;
use crate::program::process::wait::ProcessMonitor;
use crate::program::process::{NodeSpec, RuntimeError};

/// Time allowed for a node to load its rules.
const LOAD_TIMEOUT: Duration = Duration::from_secs(5);

/// Describes how one kind of rule file is written for a node, and how the node's acknowledgement is read.
pub(super) struct RuleUpdate {
    pub label: &'static str,
    pub generation: u64,
    pub write: fn(&ChatBackend, &NodeSpec) -> Result<(), RuntimeError>,
    pub loaded_generation: fn(&Node) -> Option<u64>,
    /// Accessor for the reason that the node rejected the rules.
    pub refused: fn(&mut Node) -> &mut Option<String>,
    /// Constructors of the change for a node that loaded the rules, and for one that will when it is back.
    pub loaded: fn(String, u64) -> NodeChange,
    pub later: fn(String, u64) -> NodeChange,
}

impl ChatBackend {
    /// Writes the rules for these nodes, signals them to reload, and waits until each running node has acknowledged.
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
        // The signal would kill a node that has not reported its start yet. Its first event shows whether it read the
        // new rules.
        let deadline = monotonic() + LOAD_TIMEOUT;
        self.wait_until(deadline, |target| {
            target.nodes.iter_mut().all(|node| {
                !names.iter().any(|name| name == node.name())
                    || node.has_started()
                    || node.is_down()
                    || node.is_paused()
            })
        });
        let later = |name: &str| (update.later)(name.to_owned(), update.generation);
        let is_loaded = |node: &Node| (update.loaded_generation)(node) == Some(update.generation);
        let begun = names.iter().map(|name| {
            let is_busy = self.has_job(name);
            let Some(node) = self.find(name) else {
                return Ok(Some(NodeChange::never_started(name)));
            };
            if node.is_down() {
                return Ok(Some(later(name)));
            }
            if is_loaded(node) {
                return Ok(None);
            }
            if !node.has_started() {
                let reason = timeout_message("it did not report that it had started", LOAD_TIMEOUT);
                return Ok(Some(NodeChange::noop(name, &reason)));
            }
            // For a paused node, the signal stays pending until it is resumed. A node that is exiting or starting may take long too.
            let is_deferred = is_busy || node.is_paused();
            node.process.signal(Signal::SIGUSR1)?;
            Ok(is_deferred.then(|| later(name)))
        });
        let changes = begun.collect::<Result<Vec<Option<NodeChange>>, BackendError>>()?;
        let changes = self.await_changes(names, changes, deadline, |target, name, late| {
            let node = target.find(name)?;
            if is_loaded(node) {
                return Some((update.loaded)(name.to_owned(), update.generation));
            }
            if let Some(reason) = (update.refused)(node) {
                let reason = format!("it rejected the {}: {reason}", update.label);
                return Some(NodeChange::noop(name, &reason));
            }
            if node.is_down() {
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
