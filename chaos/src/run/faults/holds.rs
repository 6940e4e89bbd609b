//! Tracks the fault injections that keep each node down or paused.

use std::collections::{BTreeMap, BTreeSet};

use super::InjectionId;
use crate::name::{self, server_of};
use crate::under_test::NodeChange;

/// The state in which faults keep a node. A node is in at most one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hold {
    Down,
    Paused,
}

/// For each node that is held, its state and the firings that hold it. It is healed when the last of them is.
#[derive(Debug, Default)]
pub(super) struct Holds(BTreeMap<String, (Hold, BTreeSet<InjectionId>)>);

impl Holds {
    pub fn add(&mut self, node: &str, hold: Hold, injection: InjectionId) {
        // A server that is down takes over its processes: they start with it, and not before.
        if server_of(node) != node && self.keeps_down(server_of(node)) {
            return;
        }
        if hold == Hold::Down {
            self.0
                .retain(|other, _| other == node || server_of(other) != node);
        }
        match self.0.get_mut(node) {
            Some((held, injections)) if *held == hold => drop(injections.insert(injection)),
            _ => drop(self.0.insert(node.to_owned(), (hold, [injection].into()))),
        }
    }

    /// Ends the holds of a firing. Returns the nodes that are free now, and those that other firings still hold.
    pub fn release(&mut self, injection: InjectionId) -> (Vec<String>, Vec<String>) {
        let (mut free, mut held) = (Vec::new(), Vec::new());
        self.0.retain(|node, (_, injections)| {
            if injections.remove(&injection) {
                let list = if injections.is_empty() {
                    &mut free
                } else {
                    &mut held
                };
                list.push(node.clone());
            }
            !injections.is_empty()
        });
        name::sort(&mut free);
        name::sort(&mut held);
        (free, held)
    }

    /// Whether a fault holds this server or one of its processes.
    pub fn is_held(&self, server: &str) -> bool {
        self.0.keys().any(|node| server_of(node) == server)
    }

    /// The single processes that are down, each with the firings that hold it.
    pub fn down_processes(&self) -> impl Iterator<Item = (&String, &BTreeSet<InjectionId>)> {
        self.0.iter().filter_map(|(node, (hold, injections))| {
            (server_of(node) != node && *hold == Hold::Down).then_some((node, injections))
        })
    }

    /// The firings that hold some node.
    pub fn injections(&self) -> impl Iterator<Item = InjectionId> {
        self.0.values().flat_map(|(_, it)| it).copied()
    }

    /// The nodes that a firing holds.
    pub fn nodes(&self, injection: InjectionId) -> Vec<String> {
        let held = self
            .0
            .iter()
            .filter(|(_, (_, holders))| holders.contains(&injection));
        held.map(|(node, _)| node.clone()).collect()
    }

    /// Whether some firing keeps the node down, or the server of this process.
    pub fn keeps_down(&self, node: &str) -> bool {
        self.has(node, Hold::Down) || self.has(server_of(node), Hold::Down)
    }

    pub fn has(&self, node: &str, hold: Hold) -> bool {
        self.0.get(node).is_some_and(|(held, _)| *held == hold)
    }

    /// Frees all nodes in this state, and returns them.
    pub fn release_all(&mut self, hold: Hold) -> Vec<String> {
        let held = self.0.iter().filter(|(_, (held, _))| *held == hold);
        let mut nodes: Vec<String> = held.map(|(node, _)| node.clone()).collect();
        name::sort(&mut nodes);
        self.0.retain(|_, (held, _)| *held != hold);
        nodes
    }

    /// Frees a node if it is in this state, whoever holds it.
    pub fn free(&mut self, node: &str, hold: Hold) {
        if self.has(node, hold) {
            self.0.remove(node);
        }
    }

    /// Drops the holds that an observed change has overtaken.
    pub fn observe(&mut self, change: &NodeChange) {
        match change {
            NodeChange::Exited { node, .. } => self.0.retain(|held, (hold, _)| {
                *hold != Hold::Paused || (held != node && server_of(held) != node)
            }),
            NodeChange::Resumed { node } => self.free(node, Hold::Paused),
            NodeChange::Started { node, .. } | NodeChange::Left { node, .. } => {
                drop(self.0.remove(node))
            }
            _ => {}
        }
    }
}
