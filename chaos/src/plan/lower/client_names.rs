//! Collects the plan's clients and resolves their names.

use super::cluster::LoweredCluster;
use super::system_choice::SystemChoice;
use super::totals::{self, Totals};
use super::traffic::load_name;
use crate::name;
use crate::plan::error::SourceSpan;
use crate::plan::node_names::NodeNames;
use crate::plan::raw::{RawEntry, RawTraffic};
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};

/// Parses the initial clients: a list, or a map with their servers.
pub(super) fn cluster_clients(
    reader: &mut Reader,
    entry: RawEntry,
    totals: &mut Totals,
) -> Vec<String> {
    let mut clients: Vec<String> = Vec::new();
    let nodes = match &entry.value.content {
        Content::Map(entries) => entries.iter().map(|(name, _)| name).collect(),
        _ => reader.texts(entry),
    };
    for node in nodes {
        if !totals.add(reader, totals::CLIENTS, 1, node.span) {
            break;
        }
        let named = new_client(reader, node);
        let is_valid = named.is_ok();
        // Keep an invalid name, so that its later use causes no follow-up error.
        let (Ok(name) | Err(name)) = named;
        let is_taken = clients.contains(&name);
        if is_valid && is_taken {
            let help = "give each client a unique name";
            reader.error(node.span, format!("duplicate client name `{name}`"), help);
        }
        if !is_taken {
            clients.push(name);
        }
    }
    clients
}

/// For an external system, adds the clients that act without joining as initial clients.
pub(super) fn add_implicit_clients(
    reader: &mut Reader,
    lowered: &mut LoweredCluster,
    items: &[(SourceSpan, RawTraffic)],
    choice: &SystemChoice,
    totals: &mut Totals,
) {
    let (Some(clients), true) = (&mut lowered.clients, choice.supports("workload")) else {
        return;
    };
    let joins = |name: &str| {
        let mut joining = items.iter().filter_map(|(_, item)| item.join?.value.text());
        joining.any(|joining| name::normalize(joining) == name)
    };
    for entry in items.iter().filter_map(|(_, item)| item.speaker) {
        let Some(raw_name) = entry.value.text().filter(|name| !name.trim().is_empty()) else {
            continue;
        };
        let name = name::normalize(raw_name);
        if !clients.iter().any(|client| *client == name) && !joins(&name) {
            if !totals.add(reader, totals::CLIENTS, 1, entry.value.span) {
                break;
            }
            let (Ok(name) | Err(name)) = new_client(reader, entry.value);
            clients.push(name);
        }
    }
    if let Some(cluster) = &mut lowered.cluster {
        cluster.clients.clone_from(clients);
    }
}

/// Validates the name of a new client.
///
/// # Errors
/// The name is invalid, which is recorded. The error value is the normalized name.
pub(super) fn new_client(reader: &mut Reader, node: &YamlNode) -> Result<String, String> {
    let input = node.text().unwrap_or_default();
    name::parse_client_name(input).map_err(|error| {
        reader.error(node.span, error.message, error.help);
        name::normalize(input).into_owned()
    })
}

/// Collects all clients of the plan: the initial clients, those that join, and loads. `None` if they are too many.
pub(super) fn collect_clients(
    reader: &mut Reader,
    first: &[String],
    items: &[(SourceSpan, RawTraffic)],
    totals: &mut Totals,
) -> Option<Vec<String>> {
    let mut clients = first.to_vec();
    for (span, item) in items {
        let joins = item
            .join
            .and_then(|join| join.value.text())
            .map(name::normalize);
        let new = joins.filter(|name| !clients.iter().any(|client| client == name));
        let is_client = new.is_some() || item.load.is_some();
        if !totals.add(reader, totals::CLIENTS, is_client.into(), *span) {
            return None;
        }
        clients.extend(new.map(String::from));
    }
    let loads = items.iter().filter(|(_, item)| item.load.is_some()).count();
    clients.extend((1..=loads).map(load_name));
    Some(clients)
}

/// Resolves a client name, which may be unknown.
pub(super) fn read_client(
    reader: &mut Reader,
    entry: RawEntry,
    names: &NodeNames,
) -> Option<String> {
    let name = reader.text(entry)?;
    Some(names.canonical_client(name))
}

/// Returns the named clients, or the span of `all`.
pub(super) fn read_seen_by(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    names: &NodeNames,
) -> (Vec<String>, Option<SourceSpan>) {
    let Some(entry) = entry else {
        return (Vec::new(), None);
    };
    if entry.value.text() == Some("all") {
        return (Vec::new(), Some(entry.value.span));
    }
    (client_list(reader, entry, names), None)
}

/// Parses a list of clients that run as their own processes.
pub(super) fn client_list(reader: &mut Reader, entry: RawEntry, names: &NodeNames) -> Vec<String> {
    let mut clients = Vec::new();
    for node in reader.texts(entry) {
        let name = node.text().unwrap_or_default();
        match names.client(name) {
            Some(client) => clients.push(client.clone()),
            None => {
                let error = names.unknown_client(name);
                reader.add_parse_errors(node, vec![error]);
            }
        }
    }
    clients
}
