//! Collects the plan's clients and resolves their names.

use super::traffic::load_name;
use super::{Lowering, totals};
use crate::name;
use crate::plan::Cluster;
use crate::plan::error::{SourceSpan, did_you_mean};
use crate::plan::raw::{RawEntry, RawTraffic};
use crate::plan::yaml::{Content, YamlNode};

impl Lowering {
    /// Parses the initial clients: a list, or a map with their servers.
    pub(super) fn cluster_clients(&mut self, entry: RawEntry) -> Vec<String> {
        let mut clients: Vec<String> = Vec::new();
        let nodes = match &entry.value.content {
            Content::Map(entries) => entries.iter().map(|(name, _)| name).collect(),
            _ => self.texts(entry),
        };
        for node in nodes {
            if !self.add_to(totals::CLIENTS, 1, node.span) {
                break;
            }
            let named = self.new_client(node);
            let is_valid = named.is_ok();
            // Keep an invalid name, so that its later use causes no follow-up error.
            let (Ok(name) | Err(name)) = named;
            let is_taken = clients.contains(&name);
            if is_valid && is_taken {
                self.errors.error_with_help(
                    node.span,
                    format!("duplicate client name `{name}`"),
                    "give each client a unique name",
                );
            }
            if !is_taken {
                clients.push(name);
            }
        }
        clients
    }

    /// For an external system, adds the clients that act without joining as initial clients.
    pub(super) fn add_implicit_clients(
        &mut self,
        clients: Option<Vec<String>>,
        cluster: Option<Cluster>,
        items: &[(SourceSpan, RawTraffic)],
    ) -> (Option<Vec<String>>, Option<Cluster>) {
        let (Some(mut clients), true) = (clients.clone(), self.supports("workload")) else {
            return (clients, cluster);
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
                if !self.add_to(totals::CLIENTS, 1, entry.value.span) {
                    break;
                }
                let (Ok(name) | Err(name)) = self.new_client(entry.value);
                clients.push(name);
            }
        }
        let cluster = cluster.map(|cluster| Cluster {
            clients: clients.clone(),
            ..cluster
        });
        (Some(clients), cluster)
    }

    /// Validates the name of a new client.
    ///
    /// # Errors
    /// The name is invalid, which is recorded. The error value is the normalized name.
    pub(super) fn new_client(&mut self, node: &YamlNode) -> Result<String, String> {
        let input = node.text().unwrap_or_default();
        name::parse_client_name(input).map_err(|error| {
            self.errors
                .error_with_help(node.span, error.message, error.help);
            name::normalize(input).into_owned()
        })
    }

    /// Collects all clients of the plan: the initial clients, those that join, and loads. `None` if they are too many.
    pub(super) fn collect_clients(
        &mut self,
        first: &[String],
        items: &[(SourceSpan, RawTraffic)],
    ) -> Option<()> {
        let mut clients = first.to_vec();
        for (span, item) in items {
            let joins = item
                .join
                .and_then(|join| join.value.text())
                .map(name::normalize);
            let new = joins.filter(|name| !clients.iter().any(|client| client == name));
            if !self.add_to(
                totals::CLIENTS,
                (new.is_some() || item.load.is_some()).into(),
                *span,
            ) {
                return None;
            }
            clients.extend(new.map(String::from));
        }
        let loads = items.iter().filter(|(_, item)| item.load.is_some()).count();
        clients.extend((1..=loads).map(load_name));
        self.names.clients = clients;
        Some(())
    }

    /// Resolves a client name, which may be unknown.
    pub(super) fn client(&mut self, entry: RawEntry) -> Option<String> {
        let name = self.text(entry)?;
        Some(self.names.canonical_client(name))
    }

    /// Returns the named clients, or the span of `all`.
    pub(super) fn seen_by(&mut self, entry: Option<RawEntry>) -> (Vec<String>, Option<SourceSpan>) {
        let Some(entry) = entry else {
            return (Vec::new(), None);
        };
        if entry.value.text() == Some("all") {
            return (Vec::new(), Some(entry.value.span));
        }
        (self.client_list(entry), None)
    }

    /// Parses a list of clients that run as their own processes.
    pub(super) fn client_list(&mut self, entry: RawEntry) -> Vec<String> {
        let mut clients = Vec::new();
        for node in self.texts(entry) {
            let name = node.text().unwrap_or_default();
            match self.names.client(name) {
                Some(client) => clients.push(client.clone()),
                None => {
                    let error = self.names.unknown_client(name);
                    self.add_parse_errors(node, vec![error]);
                }
            }
        }
        clients
    }

    /// Reports an unknown client, with a suggestion.
    pub(super) fn add_unknown_client(&mut self, span: SourceSpan, message: String, name: &str) {
        let help = format!(
            "add {name} to `clients` in `cluster`, or add an earlier item {{at: …, join: {name}}}"
        );
        let help = did_you_mean(name, self.names.clients.iter().map(String::as_str), help);
        self.errors.error_with_help(span, message, help);
    }
}
