//! The names of the nodes that selectors can refer to, and the errors for unknown names.

use paxosctl_faults::ServerId;

use super::error::{did_you_mean, suggest_or_list};
use super::raw::RawEntry;
use super::reader::Reader;
use super::shell_quote;
use super::spanned_str::SpannedStr;
use super::synonyms::suggest;
use crate::name::{self, RESERVED, looks_like_server};
use crate::system::{Layout, ServerNames};
use crate::units::ParseError;

/// The largest cluster of an external system.
pub(super) const MAX_SERVERS: u64 = crate::system::MAX_SERVERS as u64;

/// The owner of the nodes that a fault can name, which determines the wording of errors.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum FaultContext {
    #[default]
    Plan,
    /// A running cluster of an external system.
    ExternalCluster,
    /// A running chat, whose clients are those that are connected now.
    ChatCluster,
}

/// The node names that a plan defines.
#[derive(Debug, Clone, Default)]
pub(super) struct NodeNames {
    /// Number of initial servers, s1 … sN.
    pub servers: u16,
    /// Number of servers that faults add.
    pub added: u16,
    /// Every client that the plan names, loads included, in the order of the plan.
    pub clients: Vec<String>,
    pub server_naming: ServerNames,
    /// Whether to suggest the balancer, which only the chat has. The keyword always parses, so that `capabilities` can
    /// report it.
    pub has_balancer: bool,
    pub layout: Layout,
    pub context: FaultContext,
}

impl NodeNames {
    /// The names s1 to sN, and no others.
    pub fn of_servers(servers: u16) -> NodeNames {
        NodeNames {
            servers,
            ..NodeNames::default()
        }
    }

    /// Total number of initial and added servers.
    pub fn all_servers(&self) -> u16 {
        self.servers + self.added
    }

    /// The names of all servers.
    pub fn server_names(&self) -> Vec<String> {
        let numbers = 1..=self.all_servers();
        numbers
            .map(|number| self.server_naming.name(number))
            .collect()
    }

    /// `s1, s2, s3`, or `s1 to s25`.
    pub fn server_list(&self) -> String {
        match self.server_names().as_slice() {
            all @ [first, .., last] if all.len() > 9 => format!("{first} to {last}"),
            all => all.join(", "),
        }
    }

    /// `this plan` or `this cluster`.
    pub fn owner(&self) -> &'static str {
        match self.context {
            FaultContext::Plan => "this plan",
            FaultContext::ExternalCluster | FaultContext::ChatCluster => "this cluster",
        }
    }

    /// The server of this name.
    pub fn server(&self, name: &str) -> Option<ServerId> {
        let number = self.server_naming.number(name)?;
        (number <= self.all_servers()).then_some(ServerId(number))
    }

    /// Looks up a client by any spelling of its name, also quoted or after an `@`.
    pub fn client(&self, input: &str) -> Option<&String> {
        let known = |input: &str| {
            let name = name::normalize(input);
            let mut clients = self.clients.iter();
            let found = clients.find(|client| **client == name);
            // The name of a client that joined a running cluster may not be normalized.
            found.or_else(|| (self.clients.iter()).find(|client| name::normalize(client) == name))
        };
        known(input)
            .or_else(|| known(&name::unquoted(input)?))
            .or_else(|| known(input.strip_prefix('@')?))
    }

    /// The plan's spelling of a client's name, or the normalized input if there is no such client.
    pub fn canonical_client(&self, input: &str) -> String {
        match self.client(input) {
            Some(client) => client.clone(),
            None => name::normalize(input).into_owned(),
        }
    }

    pub fn has(&self, name: &str) -> bool {
        let is_node = self.is_server(name) || self.layout.is_sidecar(name);
        name == "balancer" || is_node || self.client(name).is_some()
    }

    pub fn is_server(&self, name: &str) -> bool {
        self.server(name).is_some()
    }

    /// The error for an unknown node.
    pub fn unknown(&self, piece: SpannedStr, name: &str) -> ParseError {
        let (start, length) = (piece.start, piece.length());
        if looks_like_server(name) || self.server_naming.number(name).is_some() {
            let help = format!("{} has {}", self.owner(), self.server_list());
            return ParseError::new(start, length, format!("unknown server `{name}`"), help);
        }
        let message = format!("unknown node `{name}`");
        let servers = self.server_names();
        // Jepsen's nodes are n1, n2, …
        let number = name.strip_prefix('n').and_then(|n| n.parse::<u16>().ok());
        if let Some(number) = number.filter(|n| (1..=self.all_servers()).contains(n)) {
            let help = format!("did you mean `{}`?", self.server_naming.name(number));
            return ParseError::new(start, length, message, help);
        }
        let roles = self.layout.roles.iter().map(|role| &role.name);
        let roles = roles.filter(|role| !RESERVED.contains(&role.as_str()));
        let others: Vec<&String> = roles
            .chain(&self.layout.sidecars)
            .chain(&self.clients)
            .collect();
        let candidates = RESERVED
            .iter()
            .copied()
            .filter(|keyword| !matches!(*keyword, "heal" | "rest"))
            .filter(|keyword| self.has_balancer || *keyword != "balancer")
            .chain(["random(1)"])
            .chain(others.iter().copied().chain(&servers).map(String::as_str));
        let mut nodes = self.server_list();
        if self.has_balancer {
            nodes += ", balancer";
        }
        for node in &others {
            nodes = nodes + ", " + node;
        }
        let help = format!(
            "{} has {nodes}; a target can also be leader, follower, followers, servers, clients, \
             random(n), server-of(client) or all",
            self.owner()
        );
        ParseError::new(start, length, message, did_you_mean(name, candidates, help))
    }

    /// The error for an unknown client.
    pub fn unknown_client(&self, name: &str) -> ParseError {
        let length = name.chars().count();
        let message = format!("unknown client `{name}`");
        let clients: Vec<&str> = self.clients.iter().map(String::as_str).collect();
        if self.context == FaultContext::ChatCluster && suggest(name, &clients).is_none() {
            let quoted = shell_quote(name);
            let option = if name.starts_with('-') {
                "--name="
            } else {
                "--name "
            };
            let message =
                format!("{name} is not in the chat now; join with: paxosctl chat {option}{quoted}");
            return ParseError::new(0, length, message, "");
        }
        let owner = self.owner();
        let help = match clients.as_slice() {
            [] => format!("{owner} has no clients; add cluster: {{clients: [{name}]}}"),
            clients => suggest_or_list(name, clients, &format!("{owner} has")),
        };
        ParseError::new(0, length, message, help)
    }
}

/// Parses the name of one server.
pub(super) fn read_server(
    reader: &mut Reader,
    entry: RawEntry,
    names: &NodeNames,
) -> Option<ServerId> {
    let name = reader.text(entry)?;
    if let Some(server) = names.server(name) {
        return Some(server);
    }
    let help = format!("{} has {}", names.owner(), names.server_list());
    reader.error(entry.value.span, format!("unknown server `{name}`"), help);
    None
}
