//! Lowers fault selectors: nodes, servers, links and partitions.

use paxosctl_faults::host::HostFault;

use super::key_name;
use crate::fault::{
    FaultEffect, FaultKind, LinkSelector, NodeSelector, Partition, PartitionShape, Selector,
    SelectorKind,
};
use crate::name::is_load;
use crate::plan::confusables::normalize_arrows;
use crate::plan::lower::Lowering;
use crate::plan::raw::RawEntry;
use crate::plan::selectors;
use crate::plan::yaml::Content;

impl Lowering {
    /// Parses a selector of the nodes that this kind can act on.
    pub(super) fn nodes_for(&mut self, kind: &FaultKind, entry: &RawEntry) -> Option<NodeSelector> {
        if kind.target == SelectorKind::AllServers && entry.value.text() == Some("all") {
            return Some(NodeSelector::Servers);
        }
        let nodes = self.nodes(entry)?;
        if kind.target == SelectorKind::Nodes {
            if kind.default_effect().terminates_processes() {
                self.check_no_load(entry, &nodes);
            }
            return Some(nodes);
        }
        let Some(other) = first_non_server(&nodes, &|name| self.names.is_server(name)) else {
            return Some(nodes);
        };
        if self.names.has(&other)
            && matches!(
                kind.default_effect(),
                FaultEffect::Machine(HostFault::Clock { .. })
            )
        {
            self.errors.error_with_help(
                entry.value.span,
                format!("`{other}` is not a server; clock faults apply only to servers"),
                "clients' clocks are never skewed; to put them 5s ahead of the cluster, set the servers back: clock: {node: servers, jump: -5s}",
            );
            return None;
        }
        let message = match self.names.has(&other) {
            true => {
                format!("`{other}` is not a server; disk and clock faults apply only to servers")
            }
            false => {
                format!(
                    "`{other}` includes non-servers; disk and clock faults apply only to servers"
                )
            }
        };
        self.errors.error_with_help(
            entry.value.span,
            message,
            "name servers, such as s2, leader, follower, random(1) or servers",
        );
        None
    }

    /// A load is a source of traffic: it may be partitioned or paused, but not restarted.
    fn check_no_load(&mut self, entry: &RawEntry, nodes: &NodeSelector) {
        let named = match nodes {
            NodeSelector::Named(names) => names.as_slice(),
            _ => &[],
        };
        if let Some(load) = named.iter().find(|name| is_load(name)) {
            self.errors.error_with_help(
                entry.value.span,
                format!("{load} cannot be killed, stopped or restarted"),
                "a load generates the traffic; pause it or partition it instead",
            );
        }
    }

    /// The selector of an added server, whose name was already validated.
    pub(super) fn new_member(&mut self, entry: &RawEntry) -> Option<Selector> {
        let name = entry.value.text()?.to_owned();
        Some(Selector::Nodes(NodeSelector::Named(vec![name])))
    }

    /// Parses a selector of exactly one server.
    pub(super) fn member(&mut self, entry: &RawEntry) -> Option<NodeSelector> {
        let server = self.nodes(entry)?;
        let is_one_server = match &server {
            NodeSelector::Named(names) => names.len() == 1 && self.names.is_server(&names[0]),
            NodeSelector::Leader
            | NodeSelector::Follower
            | NodeSelector::Random(1)
            | NodeSelector::ServerOf(_)
            | NodeSelector::Trigger => true,
            _ => false,
        };
        if !is_one_server {
            self.errors.error_with_help(
                entry.value.span,
                format!("`{server}` is not a single server"),
                "membership changes one server at a time: name one, such as s2, leader, follower or random(1)",
            );
            return None;
        }
        Some(server)
    }

    /// Parses one link or a list of links.
    pub(super) fn links(
        &mut self,
        entry: Option<RawEntry>,
        owner: &RawEntry,
    ) -> Option<Vec<LinkSelector>> {
        let Some(entry) = entry else {
            let kind = key_name(owner);
            self.errors.error_with_help(
                owner.key.span,
                format!("`link` is missing in `{kind}`"),
                format!("name the link: {kind}: {{link: \"s1 <-> s2\", …}}"),
            );
            return None;
        };
        let mut links = Vec::new();
        let mut is_valid = true;
        for node in self.texts(entry) {
            let text = normalize_arrows(node.text().unwrap_or_default());
            match selectors::links(&text, &self.names) {
                Ok(more) => links.extend(more),
                Err(parse_errors) => {
                    is_valid = false;
                    self.add_parse_errors(node, parse_errors);
                }
            }
        }
        if is_valid && links.is_empty() {
            self.errors.error_with_help(
                entry.key.span,
                "`link` is empty",
                "write link: \"s1 <-> s2\"",
            );
        }
        (is_valid && !links.is_empty()).then_some(links)
    }

    /// Parses groups, a one-way cut or a shape.
    pub(super) fn partition(&mut self, entry: &RawEntry) -> Option<Partition> {
        if let Content::List(_) = entry.value.content {
            self.errors.error_with_help(
                entry.value.span,
                "`partition` must be a string, not a list",
                "separate the groups with `|`: partition: \"s1 | s2,s3\"",
            );
            return None;
        }
        let text = normalize_arrows(self.text(*entry)?);
        match selectors::partition(&text, &self.names) {
            Ok(partition) => Some(partition),
            Err(parse_errors) => {
                self.add_parse_errors(entry.value, parse_errors);
                None
            }
        }
    }

    pub(super) fn isolate(&mut self, entry: &RawEntry) -> Option<Partition> {
        let nodes = self.nodes(entry)?;
        Some(Partition::Shape(PartitionShape::Isolate(nodes)))
    }
}

/// The first part of a selector that selects something other than servers.
fn first_non_server(nodes: &NodeSelector, is_server: &dyn Fn(&str) -> bool) -> Option<String> {
    match nodes {
        NodeSelector::Named(names) => names.iter().find(|name| !is_server(name)).cloned(),
        NodeSelector::Balancer | NodeSelector::Clients | NodeSelector::All => {
            Some(nodes.to_string())
        }
        NodeSelector::Several(several) => several
            .iter()
            .find_map(|nodes| first_non_server(nodes, is_server)),
        _ => None,
    }
}
