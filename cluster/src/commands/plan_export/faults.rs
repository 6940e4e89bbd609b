//! Converts the records of manual faults into plan faults, pairing each with its healing.

use paxosctl_engine::fault::drop::DROP;
use paxosctl_engine::fault::{FaultEffect, HealPolicy, MembersChange, SelectorKind};
use paxosctl_engine::name;
use paxosctl_engine::system::System;
use paxosctl_engine::under_test::NodeChange;
use paxosctl_faults::ServerId;

use super::names::ServerRenames;
use crate::progress::merge_directions;
use crate::state::{FaultRecord, RawFault};

/// A fault in plan form, with its recorded times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ExportedFault {
    pub at_us: u64,
    /// `None` if the fault was never healed.
    pub ends_us: Option<u64>,
    /// Whether the fault leaves nothing to heal.
    pub is_instant: bool,
    /// The plan entry, such as `kill: "s1"`.
    pub item: String,
    /// The fault as the user gave it.
    pub label: String,
    /// Clients that the fault names.
    pub clients: Vec<String>,
}

/// The faults that had an effect, in time order. Nodes of one fault that were healed at different times become separate
/// faults. `names` is updated from the initial to the final server names.
pub(super) fn from_records(
    system: &System,
    records: &[FaultRecord],
    names: &mut ServerRenames,
) -> Vec<ExportedFault> {
    let mut faults = Vec::new();
    for (index, record) in records.iter().enumerate() {
        let FaultRecord::Break {
            at_us,
            fault,
            typed: raw,
            words: text,
            resolved,
            changes,
            ..
        } = record
        else {
            continue;
        };
        let Some(kind) = raw.fault_kind() else {
            continue;
        };
        let effect = kind.default_effect();
        if let (FaultEffect::Members(change), [server]) = (&effect, &resolved[..]) {
            let has_effect = changes.iter().any(|one| changes_members(one, server));
            // A command that was repeated, or issued twice at once, changed the members only once.
            let is_new = has_effect
                && match change {
                    MembersChange::Add => !names.present.contains(server),
                    MembersChange::Remove => names.present.remove(server),
                    MembersChange::Replace => true,
                };
            if !is_new {
                continue;
            }
            if *change == MembersChange::Add {
                names.assign(server);
            }
        }
        // A server also runs while it is being removed, or after a failed addition. A plan cannot target it then.
        let is_member = |node: &&String| {
            matches!(effect, FaultEffect::Members(MembersChange::Remove)) || names.is_in_plan(node)
        };
        let later = &records[index + 1..];
        let done = |ends_us, item| ExportedFault {
            at_us: *at_us,
            ends_us,
            is_instant: false,
            item,
            label: text.clone(),
            clients: Vec::new(),
        };
        let node_fault = |is_hit: &dyn Fn(&NodeChange, &str) -> bool,
                          is_end: &dyn Fn(&FaultRecord, &str) -> bool| {
            let hit: Vec<&String> = resolved
                .iter()
                .filter(is_member)
                .filter(|node| changes.iter().any(|change| is_hit(change, node)))
                .collect();
            let mut groups: Vec<(Option<u64>, Vec<String>)> = Vec::new();
            let end_of = |node: String| {
                let end = later.iter().find(|record| is_end(record, &node));
                (node, end.map(FaultRecord::at_us))
            };
            let parts = hit.into_iter().flat_map(|node| {
                let ends = Vec::from_iter(processes(system, node).into_iter().map(end_of));
                let is_staggered = ends.iter().any(|(_, end)| *end != ends[0].1);
                if is_staggered && effect.terminates_processes() {
                    ends
                } else {
                    vec![end_of(node.clone())]
                }
            });
            for (node, ends) in parts {
                match groups.iter_mut().find(|(other, _)| *other == ends) {
                    Some((_, nodes)) => nodes.push(names.node(&node)),
                    None => groups.push((ends, vec![names.node(&node)])),
                }
            }
            let items = groups.into_iter().map(|(ends, nodes)| {
                let item = raw.yaml(&[nodes.join(",")]);
                done(ends, item)
            });
            items.collect::<Vec<_>>()
        };
        let is_healed = |record: &FaultRecord, _: &str| matches!(record, FaultRecord::Heal { links, .. } if links.contains(fault));
        match &effect {
            FaultEffect::Kill | FaultEffect::Stop => {
                faults.extend(node_fault(&exited, &any_change(started)))
            }
            FaultEffect::Pause => faults.extend(node_fault(&paused, &any_change(unpaused))),
            FaultEffect::Damage(_) => faults.extend(node_fault(&damaged, &any_change(started))),
            // The fault crashes its server, and restarting the server heals it.
            FaultEffect::Machine(_) if effect.heal_policy() == HealPolicy::StartsAgain => {
                let is_end = |record: &FaultRecord, node: &str| {
                    is_healed(record, node) || any_change(started)(record, node)
                };
                faults.extend(node_fault(&has_host_fault, &is_end));
            }
            FaultEffect::Machine(_) => faults.extend(node_fault(&has_host_fault, &is_healed)),
            // Restarting a node that was down is no new fault: it only ends the fault that took the node down.
            FaultEffect::Restart | FaultEffect::Upgrade(_) | FaultEffect::Step(_) => {
                let is_upgrade = raw.options.is_some();
                let is_hit = |change: &NodeChange, node: &str| {
                    exited(change, node)
                        || is_upgrade && (started(change, node) || stepped(change, node))
                };
                let done = node_fault(&is_hit, &any_change(exited)).into_iter();
                faults.extend(done.map(|done| ExportedFault {
                    ends_us: None,
                    is_instant: true,
                    ..done
                }));
            }
            // Membership changes are permanent.
            FaultEffect::Members(_) => {
                let done = node_fault(&changes_members, &|_, _| false).into_iter();
                faults.extend(done.map(|done| ExportedFault {
                    is_instant: true,
                    ..done
                }));
            }
            FaultEffect::Links(_) | FaultEffect::Modes if changes.iter().any(sets_links) => {
                let heal = later.iter().find(|record| is_healed(record, ""));
                let ends = heal.map(FaultRecord::at_us);
                let targets = Vec::from_iter(resolved.iter().filter(is_member).cloned());
                if !targets.is_empty() {
                    faults.push(ExportedFault {
                        clients: client_names(&targets),
                        ..done(ends, links_item(raw, &targets, names))
                    });
                }
            }
            FaultEffect::Responses(_) if changes.iter().any(sets_links) => {
                let heal = later.iter().find(|record| is_healed(record, ""));
                let item = raw.yaml(std::slice::from_ref(&raw.on));
                faults.push(done(heal.map(FaultRecord::at_us), item));
            }
            FaultEffect::Links(_)
            | FaultEffect::Modes
            | FaultEffect::Call(_)
            | FaultEffect::Responses(_) => {}
        }
    }
    faults
}

/// The names of a server's processes, such as `s1/redis`.
fn processes(system: &System, node: &str) -> Vec<String> {
    let (Some(description), Ok(ServerId(_))) = (system.description(), node.parse()) else {
        return Vec::new();
    };
    let processes = description.server_spec(node).start.into_iter();
    let named = processes.filter(|process| !process.name.is_empty());
    named
        .map(|process| format!("{node}/{}", process.name))
        .collect()
}

/// The plan entry of a link fault. A mode names the servers that it affected. A partition keeps its selector if that
/// names only nodes; otherwise it becomes a full `drop`, which is equivalent, on the resolved links. All other link
/// faults also name their resolved links.
fn links_item(raw: &RawFault, resolved: &[String], names: &ServerRenames) -> String {
    let resolved: Vec<String> = resolved.iter().map(|one| names.target(one)).collect();
    let target = raw.fault_kind().map(|kind| kind.target);
    if matches!(target, Some(SelectorKind::Groups | SelectorKind::Alone)) {
        let text = raw
            .on
            .replace("<->", " ")
            .replace("->", " ")
            .replace("<-", " ");
        let mut text = text
            .split(|c: char| c.is_whitespace() || c == '|' || c == ',')
            .filter(|token| !token.is_empty());
        if text.all(|token| {
            token == "rest"
                || is_own_node(token) && names.is_in_plan(token) && names.node(token) == token
        }) {
            return raw.yaml(std::slice::from_ref(&raw.on));
        }
        let cut = RawFault {
            verb: DROP.name.to_owned(),
            ..raw.clone()
        };
        return cut.yaml(&merge_directions(&resolved));
    }
    if target == Some(SelectorKind::Modes) {
        return raw.yaml(&resolved);
    }
    raw.yaml(&merge_directions(&resolved))
}

fn is_own_node(name: &str) -> bool {
    let is_server = name
        .strip_prefix('s')
        .is_some_and(|number| number.parse::<u16>().is_ok());
    is_server || name == "balancer"
}

fn client_names(links: &[String]) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    for (from, to) in links.iter().filter_map(|link| name::parse_link(link)) {
        for node in [from, to] {
            let name = name::normalize(&node).into_owned();
            if !is_own_node(&name) && !found.contains(&name) {
                found.push(name);
            }
        }
    }
    found
}

/// Lifts a predicate on a node's change to one on a record with any such change.
fn any_change(
    predicate: impl Fn(&NodeChange, &str) -> bool,
) -> impl Fn(&FaultRecord, &str) -> bool {
    move |record, node| {
        record
            .changes()
            .iter()
            .any(|change| predicate(change, node))
    }
}

fn damaged(change: &NodeChange, name: &str) -> bool {
    match change {
        NodeChange::PowerLost { node, .. }
        | NodeChange::Wiped { node, .. }
        | NodeChange::FilesRemoved { node, .. }
        | NodeChange::FilesRestored { node, .. }
        | NodeChange::Flipped { node, .. }
        | NodeChange::RolledBack { node } => node == name,
        _ => false,
    }
}

fn has_host_fault(change: &NodeChange, name: &str) -> bool {
    match change {
        NodeChange::Machine { node, .. }
        | NodeChange::MachineLater { node, .. }
        | NodeChange::Clock { node, .. } => node == name,
        _ => false,
    }
}

fn exited(change: &NodeChange, name: &str) -> bool {
    matches!(change, NodeChange::Exited { node, .. } if node == name)
}

/// A change has begun once its server runs, even if it was interrupted then.
fn changes_members(change: &NodeChange, name: &str) -> bool {
    matches!(change, NodeChange::Joined { node, .. } | NodeChange::Left { node, .. } if node == name)
        || started(change, name)
}

fn stepped(change: &NodeChange, name: &str) -> bool {
    matches!(change, NodeChange::Stepped { node, .. } if node == name)
}

/// Whether the node started, with its server or by one of its processes.
fn started(change: &NodeChange, name: &str) -> bool {
    matches!(change, NodeChange::Started { node, .. }
        if node == name || node == name::server_of(name) || name::server_of(node) == name)
}

fn paused(change: &NodeChange, name: &str) -> bool {
    matches!(change, NodeChange::Paused { node } if node == name)
}

/// A kill ends a pause too.
fn unpaused(change: &NodeChange, name: &str) -> bool {
    matches!(change, NodeChange::Resumed { node } if node == name) || exited(change, name)
}

fn sets_links(change: &NodeChange) -> bool {
    matches!(
        change,
        NodeChange::Links { .. } | NodeChange::LinksLater { .. }
    )
}
