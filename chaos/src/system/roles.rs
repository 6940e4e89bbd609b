//! Roles: named groups of servers with their own launch settings, size and probes.
//!
//! A role's launch settings are an entry of the description's `only` under the role's name, where everything that edits
//! commands or images finds them. The rest is a [`Role`] in [`Description::server_groups`].

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Command, Description, Overrides, Part, ServerNames};

/// The largest number of servers of an external system.
pub const MAX_SERVERS: u16 = 50;

/// The name of the group of all servers.
pub(crate) const ALL_SERVERS: &str = "servers";

/// A role, without its launch settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Role {
    pub name: String,
    /// The number of servers. Only a system without roles may leave it to the plan.
    pub count: Option<u16>,
    /// The number of consecutive servers that form one shard.
    pub shard_size: Option<u16>,
    /// The failures that one shard survives, or the role if it has no shards. The default is a minority.
    pub tolerates: Option<u16>,
    /// The failures that all shards together survive.
    pub tolerates_total: Option<u16>,
    /// `clients: false`: no client is assigned to these servers, and no final read asks them.
    pub is_internal: bool,
    pub ready_within: Option<Duration>,
    /// Runs at the first server of each shard when all servers of the role are ready.
    pub once_ready: Option<Command>,
    pub leader: Option<Command>,
    pub position: Option<Command>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part: Option<Part>,
}

impl Role {
    /// Whether it says more than the number of identical servers.
    pub(crate) fn is_structured(&self) -> bool {
        self.name != ALL_SERVERS || self.shard_size.is_some() || self.tolerates.is_some()
    }

    /// `data.1`, `data.2`, …, in a cluster of this many servers.
    pub(crate) fn shard_names(&self, servers: u16) -> Vec<String> {
        let count = self
            .count
            .filter(|_| self.name != ALL_SERVERS)
            .unwrap_or(servers);
        let shards = self.shard_size.map_or(0, |size| count / size);
        (1..=shards)
            .map(|number| format!("{}.{number}", self.name))
            .collect()
    }

    pub(crate) fn commands(&self) -> impl Iterator<Item = &Command> {
        [&self.once_ready, &self.leader, &self.position]
            .into_iter()
            .flatten()
            .chain(self.part.iter().flat_map(|part| &part.once_ready))
    }
}

/// Reason that a system cannot run with some number of servers.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}\n  = help: {help}")]
pub struct SizeError {
    pub message: String,
    pub help: String,
}

impl Description {
    /// The roles in their order, which is that of the servers' numbers. Empty if all servers are alike.
    pub fn roles(&self) -> Vec<Role> {
        let mut roles = self.server_groups.clone();
        roles.retain(|role| role.name != ALL_SERVERS);
        roles
    }

    pub fn role(&self, name: &str) -> Option<Role> {
        self.roles().into_iter().find(|role| role.name == name)
    }

    /// The role of a server such as `s4`.
    pub fn role_of(&self, server: &str) -> Option<Role> {
        let number = ServerNames::FromS1.number(server)?;
        let mut last = 0;
        self.roles().into_iter().find(|role| {
            last += role.count.unwrap_or(0);
            number <= last
        })
    }

    /// The number of servers that the description states: by its roles, its `count`, or by listing each server.
    pub fn server_count(&self) -> Option<u16> {
        let counts = self.server_groups.iter();
        let stated = counts.filter_map(|role| role.count).reduce(|a, b| a + b);
        stated.or_else(|| self.fixed_server_count())
    }

    /// The number of servers where no plan gives one: the description's, or else three, or one shard if that is more.
    pub fn default_size(&self) -> u16 {
        let shard_size = self.server_groups.first().and_then(|all| all.shard_size);
        (self.server_count()).unwrap_or(3_u16.next_multiple_of(shard_size.unwrap_or(1)))
    }

    /// Checks that the system can run with this many servers.
    ///
    /// # Errors
    /// The number contradicts the description.
    pub fn check_size(&self, servers: u16) -> Result<(), SizeError> {
        let refuse = |message, help| Err(SizeError { message, help });
        if let Some(listed) = self.fixed_server_count().filter(|count| *count != servers) {
            return refuse(
                format!("the system has {listed} servers, not {servers}"),
                format!(
                    "write cluster: {{servers: {listed}}}, or choose other services in its system description"
                ),
            );
        }
        let stated = self.server_count().unwrap_or(servers);
        if let Some(last) = self.roles().last().filter(|_| stated != servers) {
            return refuse(
                format!(
                    "the roles of {} have {stated} servers, not {servers}",
                    self.name
                ),
                format!(
                    "leave out the number of servers; a plan resizes a role with cluster: {{roles: {{{}: 5}}}}",
                    last.name
                ),
            );
        }
        if servers < stated {
            return refuse(
                format!(
                    "{} needs at least {stated} servers, not {servers}",
                    self.name
                ),
                "leave out the number of servers, or lower `count` in the system description"
                    .into(),
            );
        }
        let mut roles = self.server_groups.iter();
        let shard_size = roles.find(|role| role.name == ALL_SERVERS);
        match shard_size.and_then(|all| all.shard_size) {
            Some(size) if !servers.is_multiple_of(size) => refuse(
                format!("{servers} servers cannot be divided into shards of {size}"),
                format!("use {} servers", servers.next_multiple_of(size)),
            ),
            _ => Ok(()),
        }
    }

    /// The shared launch settings with those of a role on top. A role's files add to the shared files.
    pub(super) fn role_settings(&self, role: &str) -> Overrides {
        let mut settings = Overrides::from(self.servers.clone());
        let own = self.only.get(role).cloned().unwrap_or_default();
        if self.role(role).is_some_and(|role| role.part.is_some()) {
            return own;
        }
        let files = [&own.files, &own.files_once].into_iter().flatten();
        let paths: BTreeSet<String> = files.flatten().map(|file| file.path.clone()).collect();
        for shared in [&mut settings.files, &mut settings.files_once] {
            let shared = shared.get_or_insert_default();
            shared.retain(|file| !paths.contains(&file.path));
        }
        settings.merge(own);
        settings
    }

    /// Applies `edit` to a description that has only this role's launch settings, and keeps the edited commands and
    /// files for the role.
    pub(crate) fn edit_role<T>(
        &mut self,
        role: &str,
        edit: impl FnOnce(&mut Description) -> T,
    ) -> T {
        let mut narrowed = Description {
            servers: self.server_spec(role),
            server_groups: Vec::new(),
            ..self.clone()
        };
        let is_member = |name: &str| self.role_of(name).is_some_and(|of| of.name == role);
        narrowed.only.retain(|name, _| is_member(name));
        let result = edit(&mut narrowed);
        let edited = Overrides::from(narrowed.servers);
        self.only.extend(narrowed.only);
        let own = self.only.entry(role.to_owned()).or_default();
        (own.prepare, own.start, own.restart) = (edited.prepare, edited.start, edited.restart);
        own.is_reusable = edited.is_reusable;
        (own.files, own.files_once) = (edited.files, edited.files_once);
        result
    }
}
