//! The original system's test modes: `mode: {s1: "p:10::a:20::c:30"}`.

use crate::fault::{NodeSelector, Selector, ServerMode};
use crate::plan::lower::Lowering;
use crate::plan::raw::RawEntry;
use crate::plan::yaml::{Content, YamlNode};
use crate::units;

const HELP: &str = "map servers to their modes: mode: {s1: \"p:10::a:20::c:30\"}";

impl Lowering {
    pub(super) fn modes(&mut self, entry: &RawEntry) -> Option<Selector> {
        let Content::Map(entries) = &entry.value.content else {
            self.errors.error_with_help(
                entry.value.span,
                format!("`mode` must be a map, not {}", entry.value.describe()),
                HELP,
            );
            return None;
        };
        if entries.is_empty() {
            self.errors
                .error_with_help(entry.value.span, "`mode` names no server", HELP);
        }
        let mut modes: Vec<ServerMode> = Vec::new();
        for (key, value) in entries {
            let servers = self.mode_servers(key, &modes);
            let mode = self.parse_scalar(RawEntry { key, value }, units::mode);
            if let (Some(servers), Some(mode)) = (servers, mode) {
                modes.push(ServerMode { servers, mode });
            }
        }
        let is_valid = !modes.is_empty() && modes.len() == entries.len();
        is_valid.then_some(Selector::Modes(modes))
    }

    /// Parses a selector of servers, none of which has a mode already.
    fn mode_servers(&mut self, key: &YamlNode, earlier: &[ServerMode]) -> Option<NodeSelector> {
        let servers = self.nodes(&RawEntry { key, value: key })?;
        if !self.are_servers(&servers) {
            self.errors.error_with_help(
                key.span,
                format!("`{servers}` includes nodes that are not servers"),
                "only servers have modes: name servers, or write leader, followers or servers",
            );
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
            self.errors.error_with_help(
                key.span,
                format!("{twice} already has a mode"),
                "join the parts of a mode with `::`",
            );
            return None;
        }
        Some(servers)
    }

    fn are_servers(&self, nodes: &NodeSelector) -> bool {
        match nodes {
            NodeSelector::Named(names) => names.iter().all(|name| self.names.is_server(name)),
            NodeSelector::Clients | NodeSelector::Balancer | NodeSelector::All => false,
            // Only the chat has modes, and it has no roles.
            NodeSelector::Role(_) => false,
            NodeSelector::Several(several) => several.iter().all(|nodes| self.are_servers(nodes)),
            NodeSelector::Leader
            | NodeSelector::Follower
            | NodeSelector::Followers
            | NodeSelector::Servers
            | NodeSelector::Ahead
            | NodeSelector::Random(_)
            | NodeSelector::ServerOf(_)
            | NodeSelector::Trigger
            | NodeSelector::Rest => true,
        }
    }
}
