//! Injection and healing of disk and clock faults.
//!
//! Some of these faults crash their server at an unpredictable time. The fault then holds the server down, as a kill
//! does, and healing removes the fault before it restarts the server.

use std::collections::BTreeMap;

use paxosctl_faults::host::HostFaultRule;

use super::{ActionOrigin, InjectionId, Run};
use crate::fault::DiskDamage;
use crate::saved::history::{FaultStep, micros};
use crate::under_test::{Action, NodeChange};

/// The active disk and clock faults.
#[derive(Debug, Default)]
pub(super) struct ActiveHostFaults {
    /// The rules of each active injection.
    rules: BTreeMap<InjectionId, Vec<HostFaultRule>>,
    /// The latest injection for each pair of rule id and server.
    injections: BTreeMap<(String, String), InjectionId>,
    /// Time of the latest disk fault hit that each server reported.
    last_hit_us: BTreeMap<String, u64>,
}

impl ActiveHostFaults {
    pub fn active(&self) -> impl Iterator<Item = &InjectionId> {
        self.rules
            .iter()
            .filter(|(_, rules)| !rules.is_empty())
            .map(|(injection, _)| injection)
    }

    pub fn record_hit(&mut self, node: &str, at_us: u64) {
        self.last_hit_us.insert(node.to_owned(), at_us);
    }
}

impl super::ActiveFaults {
    /// The rules of all active faults on servers.
    pub fn server_rules(&self) -> Vec<HostFaultRule> {
        self.host_faults.rules.values().flatten().cloned().collect()
    }
}

impl Run<'_> {
    /// Injects a disk or clock fault.
    pub(super) fn inject_host_fault(
        &mut self,
        injection: InjectionId,
        cause: &ActionOrigin,
        rules: Vec<HostFaultRule>,
    ) {
        let (host_faults, nodes) = (&mut self.faults.host_faults, affected_nodes(&rules));
        for rule in &rules {
            let key = (rule.id.clone(), rule.node.clone());
            host_faults.injections.insert(key, injection);
        }
        host_faults.rules.insert(injection, rules);
        self.apply_host_rules(cause, nodes);
    }

    /// Skips randomly generated damage during a membership change, when it is not yet known which votes a quorum can
    /// spare.
    pub(super) fn skip_damage(
        &mut self,
        cause: &ActionOrigin,
        damage: DiskDamage,
        nodes: Vec<String>,
    ) {
        let skipped = |node: &String| NodeChange::noop(node, "a membership change is in progress");
        let changes = nodes.iter().map(skipped).collect();
        let action = Action::Damage {
            nodes: nodes.clone(),
            damage,
            files: None,
            seed: 0,
        };
        self.record_noop(cause, nodes, action, (changes, None));
    }

    /// Removes the rules of one injection and restarts the servers that it crashed.
    pub(super) fn heal_host_fault(&mut self, injection: InjectionId, cause: &ActionOrigin) {
        let host_faults = &mut self.faults.host_faults;
        let rules = host_faults.rules.remove(&injection).unwrap_or_default();
        self.apply_host_rules(cause, affected_nodes(&rules));
        let (free, held) = self.faults.holds.release(injection);
        if !free.is_empty() || !held.is_empty() {
            let start = |nodes| Action::Start { nodes };
            self.restore_nodes(cause, (free, held), start, "another fault keeps it down");
        }
    }

    /// Removes all rules. The caller restarts crashed servers together with all other nodes that are down.
    pub(super) fn heal_all_host_faults(&mut self, cause: &ActionOrigin) {
        let rules = std::mem::take(&mut self.faults.host_faults.rules);
        let rules: Vec<HostFaultRule> = rules.into_values().flatten().collect();
        self.apply_host_rules(cause, affected_nodes(&rules));
    }

    /// Installs the rules of all active faults.
    fn apply_host_rules(&mut self, cause: &ActionOrigin, resolved: Vec<String>) {
        let host_faults = &self.faults.host_faults;
        if host_faults.injections.is_empty() {
            // No disk or clock fault was ever injected.
            return;
        }
        let rules = self.faults.server_rules();
        self.act_on(cause, resolved, Action::Machine { rules });
    }

    /// Handles the exit of a server that a disk or clock rule crashed.
    pub(in crate::run) fn handle_fault_exit(&mut self, node: String, status: String, rule: &str) {
        let host_faults = &mut self.faults.host_faults;
        let key = (rule.to_owned(), node.clone());
        let Some(&injection) = host_faults.injections.get(&key) else {
            return;
        };
        // A one-shot rule ends with the process.
        let is_spent = |known: &HostFaultRule| {
            known.id == rule && known.node == node && known.what.is_one_shot()
        };
        let is_active = host_faults.rules.contains_key(&injection);
        for rules in host_faults.rules.values_mut() {
            rules.retain(|known| !is_spent(known));
        }
        let now_us = micros(self.backend.now());
        let last_hit_us = host_faults
            .last_hit_us
            .get(&node)
            .copied()
            .unwrap_or(now_us);
        let cause = self.cause(injection, FaultStep::Break);
        let change = NodeChange::Exited {
            node: node.clone(),
            status,
        };
        self.apply_changes(std::slice::from_ref(&change), now_us);
        let nodes = vec![node];
        let action = Action::Fall {
            nodes: nodes.clone(),
        };
        let (at_us, observed) = (last_hit_us.min(now_us), (vec![change], None));
        self.record(self.line(&cause, at_us, nodes.clone(), action, observed));
        self.hold_down(injection, &nodes);
        if !is_active {
            // The rule hit while the fault was being healed.
            let cause = self.cause(injection, FaultStep::Heal);
            self.heal_host_fault(injection, &cause);
        }
    }
}

fn affected_nodes(rules: &[HostFaultRule]) -> Vec<String> {
    let mut nodes: Vec<String> = Vec::new();
    for rule in rules {
        if !nodes.contains(&rule.node) {
            nodes.push(rule.node.clone());
        }
    }
    nodes
}
