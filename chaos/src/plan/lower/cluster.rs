//! Lowers `cluster`: the number of servers and the initial clients.

use std::collections::BTreeMap;

use paxosctl_faults::ServerId;

use super::{Lowering, MAX_CHAT_SERVERS, MAX_SERVERS};
use crate::plan::error::{SourceSpan, suggest_or_list};
use crate::plan::raw::{RawCluster, RawEntry, RawPlan, RawPorts};
use crate::plan::yaml::Content;
use crate::plan::{Cluster, DiskKind};
use crate::system::{Description, System};
use crate::units::{signed_duration, signed_micros};

/// The keyword for a client that is not pinned to a server.
const ANY: &str = "any";

/// A plan's `cluster`, read before its system is known.
#[derive(Default)]
pub(super) struct RequestedCluster<'a> {
    raw: RawCluster<'a>,
    servers: Option<u16>,
}

impl Lowering {
    /// Reads `cluster` and the sizes that it gives. `None` if it is misspelled or is not a map.
    pub(super) fn requested_cluster<'a>(
        &mut self,
        plan: &RawPlan<'a>,
    ) -> Option<RequestedCluster<'a>> {
        let max = self.max_servers(plan);
        self.names.servers = max.min(MAX_SERVERS) as u16;
        if plan.is_meant("cluster") {
            return None;
        }
        let Some(entry) = plan.cluster else {
            return Some(RequestedCluster::default());
        };
        let raw = RawCluster::read(entry.value, &mut self.errors)?;
        let servers = raw.servers.and_then(|servers| self.servers(servers, max));
        if let Some(servers) = servers {
            (self.names.servers, self.has_plan_size) = (servers, true);
        }
        let roles = raw
            .roles
            .map(|roles| self.pairs(roles, "roles: {brokers: 5}"));
        for (role, entry) in roles.unwrap_or_default() {
            let count = self.server_number(entry, 1);
            (self.role_sizes).extend(count.map(|count| (role.to_owned(), count, entry.key.span)));
        }
        Some(RequestedCluster { raw, servers })
    }

    fn has_dynamic_addresses(&mut self, entry: RawEntry) -> bool {
        let help = "write dynamic, so that nodes find each other by name, or remove the key";
        self.one_of(entry, &[("dynamic", ())], "not a kind of addresses", help)
            .is_some()
    }

    /// The number of initial members.
    fn members(&mut self, entry: RawEntry) -> Option<u16> {
        let description = self.system.as_ref()?.description()?;
        let servers = description.server_count().unwrap_or(self.names.servers);
        let (problem, help) = if description.layout(servers).is_structured {
            (
                "has roles, shards or `tolerates`",
                "only a cluster that is one majority quorum can grow; remove the key",
            )
        } else if !description.operator.can_add() {
            (
                "has no action that adds a server",
                "define one with `membership: add` or `membership: learner` in its `do`",
            )
        } else {
            let members = self.whole_number(entry, 1, servers.into())? as u16;
            return (members < servers).then_some(members);
        };
        let message = format!(
            "`members` needs servers that can join, but {} {problem}",
            description.name
        );
        self.errors.error_with_help(entry.key.span, message, help);
        None
    }

    /// The number of servers: the plan's, or else the description's.
    fn cluster_size(
        &mut self,
        entry: Option<RawEntry>,
        requested: &RequestedCluster,
        start: SourceSpan,
    ) -> Option<u16> {
        let description = self.system.as_ref().and_then(System::description);
        let stated = description.and_then(Description::server_count);
        if let (Some(servers), Some(entry), Some(description)) =
            (requested.servers, entry, description)
            && let Err(error) = description.check_size(servers)
        {
            self.errors
                .error_with_help(entry.value.span, error.message, error.help);
        }
        let raw = &requested.raw;
        // A description with errors may have meant to give the number.
        let is_missing = raw.servers.is_none() && !raw.is_meant("servers") && self.system.is_some();
        if is_missing && stated.is_none() {
            let (span, message) = match entry {
                Some(entry) => (entry.key.span, "`servers` is missing in `cluster`"),
                None => (start, "`cluster` is missing"),
            };
            let help = "set the number of servers: cluster: {servers: 3}";
            self.errors.error_with_help(span, message, help);
        }
        requested.servers.or(stated)
    }

    /// Rejects the entries of `cluster.roles` that name no role of the system.
    fn check_role_sizes(&mut self) {
        let Some(system) = &self.system else {
            return;
        };
        let roles = system.description().map_or(Vec::new(), Description::roles);
        let roles: Vec<&str> = roles.iter().map(|role| role.name.as_str()).collect();
        for (name, _, span) in &self.role_sizes {
            let help = match roles.as_slice() {
                [] => format!(
                    "{} has no roles: write cluster: {{servers: 3}}",
                    system.name()
                ),
                roles if roles.contains(&name.as_str()) => continue,
                roles => suggest_or_list(name, roles, "this system has"),
            };
            self.errors
                .error_with_help(*span, format!("unknown role `{name}`"), help);
        }
    }

    /// Rejects an initial client that has a role's name, or is pinned to a server that serves no clients.
    fn check_clients_fit(
        &mut self,
        entry: RawEntry,
        clients: &[String],
        pinned: &BTreeMap<String, ServerId>,
    ) {
        let layout = &self.names.layout;
        for client in clients {
            let own = pinned
                .get(client)
                .and_then(|own| layout.group_of(&own.to_string()));
            let (message, help) = match own.filter(|group| !group.serves_clients) {
                Some(group) => (
                    format!("{client} cannot use a server of `{}`", group.role),
                    "that role has `clients: false`; name a server of another role",
                ),
                None if layout.find(client).is_some() => (
                    format!("a client cannot be called `{client}`"),
                    "a role has that name",
                ),
                None => continue,
            };
            self.errors.error_with_help(entry.value.span, message, help);
        }
    }

    /// Returns the initial clients and the cluster, each if it could be parsed.
    pub(super) fn cluster(
        &mut self,
        plan: &RawPlan,
        requested: Option<RequestedCluster>,
        start: SourceSpan,
    ) -> (Option<Vec<String>>, Option<Cluster>) {
        let raw = requested.as_ref().map(|requested| &requested.raw);
        let is_dynamic = (raw.and_then(|raw| raw.addresses))
            .is_some_and(|entry| self.has_dynamic_addresses(entry));
        let members = raw.and_then(|raw| self.members(raw.members?));
        self.check_role_sizes();
        let servers = requested
            .as_ref()
            .and_then(|requested| self.cluster_size(plan.cluster, requested, start));
        self.names.servers = servers.unwrap_or(self.names.servers);
        if let Some(system) = &self.system {
            self.names.layout = system.layout(self.names.servers);
        }
        let Some(RequestedCluster { raw, .. }) =
            requested.filter(|_| plan.cluster.is_some() || servers.is_some())
        else {
            return (None, None);
        };
        let clients = raw
            .clients
            .map_or(Vec::new(), |clients| self.cluster_clients(clients));
        let pinned_servers = raw
            .clients
            .map_or(BTreeMap::new(), |clients| self.pinned_servers(clients));
        if let Some(entry) = raw.clients {
            self.check_clients_fit(entry, &clients, &pinned_servers);
        }
        let first_leader = raw.first_leader.and_then(|leader| self.server(leader));
        let (balancer_port, server_port) = self.ports(raw.ports, servers);
        self.disk = raw.disk.and_then(|disk| {
            let help = "write plain, or breakable for a disk that supports fault injection";
            let kind = self.one_of(disk, &DiskKind::NAMES, "not a disk type", help)?;
            Some((kind, disk.key.span))
        });
        let disk = self.disk.map(|(kind, _)| kind);
        let clocks = raw.clocks.and_then(|clocks| self.clocks(clocks));
        let cluster = servers.map(|servers| Cluster {
            servers,
            first_leader,
            clients: clients.clone(),
            own_servers: pinned_servers,
            disk,
            clocks,
            balancer_port,
            server_port,
            is_dynamic,
            members,
        });
        (Some(clients), cluster)
    }

    /// The clients in `clients: {ann: any, bob: s3}` that are pinned to a server.
    fn pinned_servers(&mut self, entry: RawEntry) -> BTreeMap<String, ServerId> {
        let Content::Map(entries) = &entry.value.content else {
            return BTreeMap::new();
        };
        let mut own = BTreeMap::new();
        for (key, value) in entries {
            let is_any = value.content == Content::Empty || value.text() == Some(ANY);
            let server = match is_any {
                true => None,
                false => self.server(RawEntry { key, value }),
            };
            if let (Some(name), Some(server)) = (key.text(), server) {
                own.insert(crate::name::normalize(name).into_owned(), server);
            }
        }
        own
    }

    /// `clocks: {s2: +1h, s3: -30s}`
    fn clocks(&mut self, entry: RawEntry) -> Option<BTreeMap<ServerId, i64>> {
        let Content::Map(entries) = &entry.value.content else {
            self.errors.error_with_help(
                entry.value.span,
                format!("`clocks` takes servers, not {}", entry.value.describe()),
                "give each server's clock offset: clocks: {s2: +1h}",
            );
            return None;
        };
        let mut clocks = BTreeMap::new();
        for (key, value) in entries {
            let entry = RawEntry { key, value };
            let server = self.server(RawEntry { key, value: key });
            let jump = self.parse_scalar(entry, signed_duration);
            if let (Some(server), Some((by, back))) = (server, jump) {
                clocks.insert(server, signed_micros(by, back));
            }
        }
        Some(clocks)
    }

    /// Parses the name of one server.
    pub(super) fn server(&mut self, entry: RawEntry) -> Option<ServerId> {
        let name = self.text(entry)?;
        if let Some(server) = self.names.server(name) {
            return Some(server);
        }
        self.errors.error_with_help(
            entry.value.span,
            format!("unknown server `{name}`"),
            format!("{} has {}", self.names.owner(), self.names.server_list()),
        );
        None
    }

    /// Parses the server count: a number, or the list of all names.
    fn servers(&mut self, entry: RawEntry, max: u64) -> Option<u16> {
        const REASON: &str = "use 1 to 9: each server is a process with its own log on this machine; odd sizes (3, 5, \
             7) tolerate the most failures for their size";
        let count = match &entry.value.content {
            Content::List(names) => {
                for (index, name) in names.iter().enumerate() {
                    let expected = self.names.server_naming.name(index as u16 + 1);
                    if name.text() != Some(&expected) {
                        self.errors.error_with_help(
                            name.span,
                            format!("expected `{expected}`, found {}", name.describe()),
                            format!(
                                "servers must be named {}, {}, … in order; or give their number instead",
                                self.names.server_naming.name(1),
                                self.names.server_naming.name(2)
                            ),
                        );
                        return None;
                    }
                }
                names.len() as u64
            }
            _ => self.whole_number(entry, 0, u64::MAX)?,
        };
        if count == 0 || count > max {
            let reason = match max {
                MAX_CHAT_SERVERS => REASON.to_owned(),
                max => format!("use 1 to {max}: each server is a process on this machine"),
            };
            self.errors.error_with_help(
                entry.value.span,
                format!("a cluster cannot have {count} servers"),
                reason,
            );
            return None;
        }
        Some(count as u16)
    }

    fn ports(
        &mut self,
        entry: Option<RawEntry>,
        servers: Option<u16>,
    ) -> (Option<u16>, Option<u16>) {
        let raw = entry.and_then(|entry| RawPorts::read(entry.value, &mut self.errors));
        let Some(raw) = raw else {
            return (None, None);
        };
        let width = servers.unwrap_or(1);
        let balancer = raw
            .balancer
            .and_then(|port| self.whole_number(port, 1, 65_535));
        // s2 has the next port, and so on.
        let max = 65_536 - u64::from(width);
        let first = raw.servers.and_then(|port| self.whole_number(port, 1, max));
        let last = first.map(|first| first + u64::from(width) - 1);
        if let (Some(entry), Some(balancer), Some(first), Some(last)) =
            (raw.balancer, balancer, first, last)
            && (first..=last).contains(&balancer)
        {
            self.errors.error_with_help(
                entry.value.span,
                format!("port {balancer} is also used by a server"),
                format!("the servers use {first} to {last}"),
            );
        }
        (
            balancer.map(|port| port as u16),
            first.map(|port| port as u16),
        )
    }
}
