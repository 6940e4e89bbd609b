//! The original system's test modes: `mode: {s1: "p:10::a:20::c:30"}`.

use super::read_nodes;
use crate::fault::{NodeSelector, Selector, ServerMode};
use crate::plan::node_names::NodeNames;
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};
use crate::units;

const HELP: &str = "map servers to their modes: mode: {s1: \"p:10::a:20::c:30\"}";

pub(super) fn read_modes(
    reader: &mut Reader,
    entry: &RawEntry,
    names: &NodeNames,
) -> Option<Selector> {
    let Content::Map(entries) = &entry.value.content else {
        let message = format!("`mode` must be a map, not {}", entry.value.describe());
        reader.error(entry.value.span, message, HELP);
        return None;
    };
    if entries.is_empty() {
        reader.error(entry.value.span, "`mode` names no server", HELP);
    }
    let mut modes: Vec<ServerMode> = Vec::new();
    for (key, value) in entries {
        let servers = mode_servers(reader, key, &modes, names);
        let mode = reader.parse_scalar(RawEntry { key, value }, units::mode);
        if let (Some(servers), Some(mode)) = (servers, mode) {
            modes.push(ServerMode { servers, mode });
        }
    }
    let is_valid = !modes.is_empty() && modes.len() == entries.len();
    is_valid.then_some(Selector::Modes(modes))
}

/// Parses a selector of servers, none of which has a mode already.
fn mode_servers(
    reader: &mut Reader,
    key: &YamlNode,
    earlier: &[ServerMode],
    names: &NodeNames,
) -> Option<NodeSelector> {
    let servers = read_nodes(reader, &RawEntry { key, value: key }, names)?;
    if !are_servers(&servers, names) {
        let message = format!("`{servers}` includes nodes that are not servers");
        let help = "only servers have modes: name servers, or write leader, followers or servers";
        reader.error(key.span, message, help);
        return None;
    }
    let named = |nodes: &NodeSelector| match nodes {
        NodeSelector::Named(names) => names.clone(),
        _ => Vec::new(),
    };
    let taken: Vec<String> = earlier
        .iter()
        .flat_map(|mode| named(&mode.servers))
        .collect();
    if let Some(twice) = named(&servers).iter().find(|name| taken.contains(name)) {
        let help = "join the parts of a mode with `::`";
        reader.error(key.span, format!("{twice} already has a mode"), help);
        return None;
    }
    Some(servers)
}

fn are_servers(nodes: &NodeSelector, names: &NodeNames) -> bool {
    match nodes {
        NodeSelector::Named(named) => named.iter().all(|name| names.is_server(name)),
        NodeSelector::Clients | NodeSelector::Balancer | NodeSelector::All => false,
        // Only the chat has modes, and it has no roles.
        NodeSelector::Role(_) => false,
        NodeSelector::Several(several) => several.iter().all(|nodes| are_servers(nodes, names)),
        NodeSelector::Leader
        | NodeSelector::Follower
        | NodeSelector::Followers
        | NodeSelector::Servers
        | NodeSelector::Ahead
        | NodeSelector::Random(_)
        | NodeSelector::ServerOf(_)
        | NodeSelector::Caller
        | NodeSelector::Callee
        | NodeSelector::Trigger
        | NodeSelector::Rest => true,
    }
}
