//! The manual faults in force.

use std::collections::BTreeSet;

use paxosctl_engine::fault::ResponseRule;
use paxosctl_engine::name::{self, server_of};
use paxosctl_engine::schedule::ClusterView;
use paxosctl_faults::host::HostFaultRule;
use paxosctl_faults::link::Rule;
use serde::{Deserialize, Serialize};

use crate::state::{FaultId, FaultRecord};

/// The part of a cluster that a fault affects.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultCategory {
    Network,
    /// A rule that answers calls.
    Calls,
    /// A rule on a server's disk, clock or address.
    Host,
    /// A node that is down, paused or restarting, or an operator action in progress.
    #[default]
    Process,
    /// A membership change in progress.
    Members,
}

/// A fault is in force while it has rules, holds nodes, or is being injected.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ManualFault {
    pub id: FaultId,
    pub category: FaultCategory,
    /// Such as `delay s1<->s2 by 150ms`.
    pub description: String,
    pub link_rules: Vec<Rule>,
    pub server_rules: Vec<HostFaultRule>,
    #[serde(default)]
    pub response_rule: Option<ResponseRule>,
    /// The nodes that the fault keeps down. As in a plan, a node starts when the last such fault is healed.
    pub down: BTreeSet<String>,
    pub paused: BTreeSet<String>,
    /// The targets, until the injection has ended.
    pub injecting: Option<Vec<String>>,
    /// The log's record of the injection.
    #[serde(skip)]
    pub(super) record: Option<FaultRecord>,
}

impl ManualFault {
    /// The nodes that the fault affects now, apart from the ends of links.
    pub fn nodes(&self) -> Vec<String> {
        let ruled = self.server_rules.iter().map(|rule| &rule.node);
        let held = self.down.iter().chain(&self.paused);
        let nodes = ruled.chain(held).chain(self.injecting.iter().flatten());
        let mut nodes = Vec::from_iter(BTreeSet::from_iter(nodes.cloned()));
        name::sort(&mut nodes);
        nodes
    }

    pub(super) fn rule_count(&self) -> usize {
        self.link_rules.len() + self.server_rules.len() + usize::from(self.response_rule.is_some())
    }

    pub(super) fn is_over(&self) -> bool {
        self.injecting.is_none()
            && self.rule_count() == 0
            && self.down.is_empty()
            && self.paused.is_empty()
    }

    /// Whether the fault keeps this node down, or the server of this process.
    pub fn keeps_down(&self, node: &str) -> bool {
        self.down.iter().any(|held| covers(held, node))
    }

    /// Whether the fault's injection may still act on this node or its server.
    pub(super) fn is_injecting(&self, node: &str) -> bool {
        let mut targets = self.injecting.iter().flatten();
        targets.any(|target| server_of(target) == server_of(node))
    }
}

/// The single processes of this server that are down.
pub(super) fn down_processes(view: &ClusterView, server: &str) -> Vec<String> {
    let down = view.down.iter();
    let processes = down.filter(|node| *node != server && server_of(node) == server);
    processes.cloned().collect()
}

/// Whether `part` is the node `whole`, or one of its processes.
pub(super) fn covers(whole: &str, part: &str) -> bool {
    whole == part || whole == server_of(part)
}
