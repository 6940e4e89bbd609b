//! Validates membership changes: `add: s4`, `remove: leader`, `replace: s2`.

use crate::fault::add::ADD;
use crate::fault::{FaultEffect, MembersChange, NodeSelector};
use crate::plan::error::SourceSpan;
use crate::plan::node_names::NodeNames;
use crate::plan::raw::{RawEntry, entries};
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};
use crate::plan::{Fault, capabilities};
use crate::system::System;
use crate::units::format_duration;

/// Maximum number of servers, including added servers.
const MAX_SERVER_NAMES: u16 = 99;

/// Registers the servers that `faults` adds, so that other items can name them. Each takes the next free name.
pub(in crate::plan::lower) fn name_added_servers(
    reader: &mut Reader,
    faults: &YamlNode,
    system: Option<&System>,
    names: &mut NodeNames,
) {
    if !capabilities::supports(system, "faults.add") {
        return;
    }
    let one = std::slice::from_ref(faults);
    let items = match &faults.content {
        Content::List(items) => items.as_slice(),
        _ => one,
    };
    let added = items.iter().flat_map(entries);
    for (_, RawEntry { value, .. }) in added.filter(|(key, _)| *key == ADD.name) {
        let next = format!("s{}", names.all_servers() + 1);
        let name = value.text().unwrap_or_default();
        if names.is_server(name) {
            let help =
                format!("write add: {next}; to give {name} a new disk, write replace: {name}");
            reader.error(value.span, format!("{name} is already a server"), help);
        } else if names.all_servers() >= MAX_SERVER_NAMES {
            let message = format!("more than {MAX_SERVER_NAMES} servers");
            let help = "add fewer servers; replace: s2 gives an existing server a new disk";
            reader.error(value.span, message, help);
            return;
        } else if name != next {
            let message = format!("expected `{next}`, found {}", value.describe());
            let help = "add servers in numerical order, one per item";
            reader.error(value.span, message, help);
            names.added += 1;
        } else {
            names.added += 1;
        }
    }
}

/// Rejects faults on servers that are not yet added, or already removed.
pub(super) fn check_servers_present(reader: &mut Reader, faults: &[(SourceSpan, Fault)]) {
    let changes: Vec<(&Fault, MembersChange, &str)> = faults
        .iter()
        .filter(|(_, fault)| fault.when.is_none())
        .filter_map(|(_, fault)| match fault.spec.effect() {
            FaultEffect::Members(change) => Some((fault, change, first_name(fault.spec.nodes()?)?)),
            _ => None,
        })
        .collect();
    for (span, fault) in faults.iter().filter(|(_, fault)| fault.when.is_none()) {
        let Some(NodeSelector::Named(names)) = fault.spec.nodes() else {
            continue;
        };
        let absent = changes.iter().find(|(other, change, server)| {
            other.id != fault.id
                && names.iter().any(|name| name == server)
                && match change {
                    MembersChange::Add => fault.at < other.at,
                    MembersChange::Remove => fault.last_injection_time() > other.at,
                    MembersChange::Replace => false,
                }
        });
        if let Some((other, change, server)) = absent {
            let at = format_duration(other.at);
            let message = match change {
                MembersChange::Add => format!("{server} is not added until {at}"),
                _ => format!("{server} was removed at {at}"),
            };
            let help = "the server must be a member when the fault fires: move the fault, or target another server";
            reader.error(*span, message, help);
        }
    }
}

fn first_name(nodes: &NodeSelector) -> Option<&str> {
    match nodes {
        NodeSelector::Named(names) => names.first().map(String::as_str),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::fault_errors as told;

    #[test]
    fn added_servers_have_the_next_names_and_can_be_named() {
        let is_valid = "{at: 2s, add: s4}, {at: 3s, kill: s4, restart_after: 1s}, {at: 1s, add: s5}, \
                     {at: 1s, remove: leader}, {at: 5s, replace: s5}";
        assert_eq!(told(is_valid), [""; 0]);
        assert_eq!(told("{at: 2s, add: s3}"), ["4:24 s3 is already a server"]);
        assert_eq!(
            told("{at: 2s, add: s5}, {at: 3s, kill: s5}"),
            ["4:24 expected `s4`, found `s5`", "4:44 unknown server `s5`"]
        );
        assert_eq!(
            told("{at: 2s, remove: followers}"),
            ["4:27 `followers` is not a single server"]
        );
    }

    #[test]
    fn a_fault_needs_its_server() {
        assert_eq!(
            told("{at: 2s, add: s4}, {at: 1s, kill: s4}"),
            ["4:30 s4 is not added until 2s"]
        );
        assert_eq!(
            told(
                "{at: 2s, remove: s1}, {at: 3s, kill: s1}, {at: 1s, kill: s1, restart_after: 500ms}"
            ),
            ["4:33 s1 was removed at 2s"]
        );
    }

    #[test]
    fn membership_changes_are_permanent() {
        assert_eq!(
            told("{at: 2s, for: 1s, remove: s1}"),
            ["4:19 `for` cannot be combined with `remove`"]
        );
        assert_eq!(
            told("{at: 2s, every: 1s, times: 2, add: s4}"),
            ["4:19 this membership change cannot be repeated"]
        );
        assert_eq!(told("{at: 2s, every: 1s, times: 2, replace: s1}"), [""; 0]);
    }
}
