//! Lowers fault selectors: nodes, servers, links and partitions.

use paxosctl_faults::host::HostFault;

use super::read_nodes;
use crate::fault::{
    FaultEffect, FaultKind, LinkSelector, NodeSelector, Partition, PartitionShape, Selector,
    SelectorKind,
};
use crate::name::is_load;
use crate::plan::confusables::normalize_arrows;
use crate::plan::node_names::NodeNames;
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
use crate::plan::selectors;
use crate::plan::yaml::Content;

/// Parses a selector of the nodes that this kind can act on.
pub(super) fn nodes_for(
    reader: &mut Reader,
    kind: &FaultKind,
    entry: &RawEntry,
    names: &NodeNames,
) -> Option<NodeSelector> {
    if kind.target == SelectorKind::AllServers && entry.value.text() == Some("all") {
        return Some(NodeSelector::Servers);
    }
    let nodes = read_nodes(reader, entry, names)?;
    if kind.target == SelectorKind::Nodes {
        if kind.default_effect().terminates_processes() {
            check_no_load(reader, entry, &nodes);
        }
        return Some(nodes);
    }
    let Some(other) = first_non_server(&nodes, &|name| names.is_server(name)) else {
        return Some(nodes);
    };
    if names.has(&other)
        && matches!(
            kind.default_effect(),
            FaultEffect::Machine(HostFault::Clock { .. })
        )
    {
        let message = format!("`{other}` is not a server; clock faults apply only to servers");
        let help = "clients' clocks are never skewed; to put them 5s ahead of the cluster, set the servers back: clock: {node: servers, jump: -5s}";
        reader.error(entry.value.span, message, help);
        return None;
    }
    let message = match names.has(&other) {
        true => {
            format!("`{other}` is not a server; disk and clock faults apply only to servers")
        }
        false => {
            format!("`{other}` includes non-servers; disk and clock faults apply only to servers")
        }
    };
    let help = "name servers, such as s2, leader, follower, random(1) or servers";
    reader.error(entry.value.span, message, help);
    None
}

/// A load is a source of traffic: it may be partitioned or paused, but not restarted.
fn check_no_load(reader: &mut Reader, entry: &RawEntry, nodes: &NodeSelector) {
    let named = match nodes {
        NodeSelector::Named(names) => names.as_slice(),
        _ => &[],
    };
    if let Some(load) = named.iter().find(|name| is_load(name)) {
        let message = format!("{load} cannot be killed, stopped or restarted");
        let help = "a load generates the traffic; pause it or partition it instead";
        reader.error(entry.value.span, message, help);
    }
}

/// The selector of an added server, whose name was already validated.
pub(super) fn new_member(entry: &RawEntry) -> Option<Selector> {
    let name = entry.value.text()?.to_owned();
    Some(Selector::Nodes(NodeSelector::Named(vec![name])))
}

/// Parses a selector of exactly one server.
pub(super) fn read_member(
    reader: &mut Reader,
    entry: &RawEntry,
    names: &NodeNames,
) -> Option<NodeSelector> {
    let server = read_nodes(reader, entry, names)?;
    let is_one_server = match &server {
        NodeSelector::Named(named) => named.len() == 1 && names.is_server(&named[0]),
        NodeSelector::Leader
        | NodeSelector::Follower
        | NodeSelector::Random(1)
        | NodeSelector::ServerOf(_)
        | NodeSelector::Caller
        | NodeSelector::Callee
        | NodeSelector::Trigger => true,
        _ => false,
    };
    if !is_one_server {
        let message = format!("`{server}` is not a single server");
        let help = "membership changes one server at a time: name one, such as s2, leader, follower or random(1)";
        reader.error(entry.value.span, message, help);
        return None;
    }
    Some(server)
}

/// Parses one link or a list of links.
pub(super) fn read_links(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    owner: &RawEntry,
    names: &NodeNames,
) -> Option<Vec<LinkSelector>> {
    let Some(entry) = entry else {
        let kind = owner.name();
        let message = format!("`link` is missing in `{kind}`");
        let help = format!("name the link: {kind}: {{link: \"s1 <-> s2\", …}}");
        reader.error(owner.key.span, message, help);
        return None;
    };
    let mut links = Vec::new();
    let mut is_valid = true;
    for node in reader.texts(entry) {
        let text = normalize_arrows(node.text().unwrap_or_default());
        match selectors::links(&text, names) {
            Ok(more) => links.extend(more),
            Err(parse_errors) => {
                is_valid = false;
                reader.add_parse_errors(node, parse_errors);
            }
        }
    }
    if is_valid && links.is_empty() {
        let help = "write link: \"s1 <-> s2\"";
        reader.error(entry.key.span, "`link` is empty", help);
    }
    (is_valid && !links.is_empty()).then_some(links)
}

/// Parses groups, a one-way cut or a shape.
pub(super) fn read_partition(
    reader: &mut Reader,
    entry: &RawEntry,
    names: &NodeNames,
) -> Option<Partition> {
    if let Content::List(_) = entry.value.content {
        let message = "`partition` must be a string, not a list";
        let help = "separate the groups with `|`: partition: \"s1 | s2,s3\"";
        reader.error(entry.value.span, message, help);
        return None;
    }
    let text = normalize_arrows(reader.text(*entry)?);
    match selectors::partition(&text, names) {
        Ok(partition) => Some(partition),
        Err(parse_errors) => {
            reader.add_parse_errors(entry.value, parse_errors);
            None
        }
    }
}

pub(super) fn read_isolate(
    reader: &mut Reader,
    entry: &RawEntry,
    names: &NodeNames,
) -> Option<Partition> {
    let nodes = read_nodes(reader, entry, names)?;
    Some(Partition::Shape(PartitionShape::Isolate(nodes)))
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
