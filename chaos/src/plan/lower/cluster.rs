//! Lowers `cluster`: the number of servers and the initial clients.

use std::collections::BTreeMap;

use paxosctl_faults::ServerId;

use super::MAX_CHAT_SERVERS;
use super::client_names::cluster_clients;
use super::maelstrom::max_servers;
use super::totals::Totals;
use crate::plan::description::{UseScope, server_number};
use crate::plan::error::{SourceSpan, suggest_or_list};
use crate::plan::node_names::{MAX_SERVERS, NodeNames, read_server};
use crate::plan::raw::{RawCluster, RawEntry, RawPlan, RawPorts};
use crate::plan::reader::Reader;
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
    /// The roles that the plan resizes, each with its size and the span of its entry.
    role_sizes: Vec<(String, u16, SourceSpan)>,
}

impl RequestedCluster<'_> {
    /// The sizes, as the plan's description sees them.
    pub fn use_scope(&self) -> UseScope<'_> {
        UseScope {
            has_plan_size: self.servers.is_some(),
            role_sizes: &self.role_sizes,
            ..UseScope::default()
        }
    }
}

/// The parts of `cluster` that could be lowered.
#[derive(Default)]
pub(super) struct LoweredCluster {
    pub cluster: Option<Cluster>,
    /// The initial clients.
    pub clients: Option<Vec<String>>,
    /// Where the plan has `disk: plain`, which rules out disk faults.
    pub plain_disk: Option<SourceSpan>,
}

/// Reads `cluster` and the sizes that it gives. `None` if it is misspelled or is not a map.
pub(super) fn requested_cluster<'a>(
    reader: &mut Reader,
    plan: &RawPlan<'a>,
    names: &mut NodeNames,
) -> Option<RequestedCluster<'a>> {
    let max = max_servers(plan, names);
    names.servers = max.min(MAX_SERVERS) as u16;
    if plan.is_meant("cluster") {
        return None;
    }
    let Some(entry) = plan.cluster else {
        return Some(RequestedCluster::default());
    };
    let raw = RawCluster::read(entry.value, &mut reader.errors)?;
    let servers = read_servers(reader, raw.servers, max, names);
    names.servers = servers.unwrap_or(names.servers);
    let mut role_sizes = Vec::new();
    for (role, entry) in reader.pairs(raw.roles, "roles: {brokers: 5}") {
        let count = server_number(reader, entry, 1);
        role_sizes.extend(count.map(|count| (role.to_owned(), count, entry.key.span)));
    }
    Some(RequestedCluster {
        raw,
        servers,
        role_sizes,
    })
}

fn has_dynamic_addresses(reader: &mut Reader, entry: RawEntry) -> bool {
    let help = "write dynamic, so that nodes find each other by name, or remove the key";
    reader
        .one_of(entry, &[("dynamic", ())], "not a kind of addresses", help)
        .is_some()
}

/// The number of initial members.
fn read_members(
    reader: &mut Reader,
    entry: RawEntry,
    system: Option<&System>,
    names: &NodeNames,
) -> Option<u16> {
    let description = system?.description()?;
    let servers = description.server_count().unwrap_or(names.servers);
    let (problem, help) = if description.layout(servers).is_structured {
        (
            "has roles, shards or `tolerates`",
            "servers can be added only to a cluster that is one majority quorum; remove the key",
        )
    } else if !description.operator.can_add() {
        (
            "has no action that adds a server",
            "define one with `membership: add` or `membership: learner` in its `do`",
        )
    } else {
        let members = reader.whole_number(entry, 1, servers.into())? as u16;
        return (members < servers).then_some(members);
    };
    let message = format!(
        "`members` needs servers that can join, but {} {problem}",
        description.name
    );
    reader.error(entry.key.span, message, help);
    None
}

/// The number of servers: the plan's, or else the description's.
fn cluster_size(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    requested: &RequestedCluster,
    start: SourceSpan,
    system: Option<&System>,
) -> Option<u16> {
    let description = system.and_then(System::description);
    let stated = description.and_then(Description::server_count);
    if let (Some(servers), Some(entry), Some(description)) = (requested.servers, entry, description)
        && let Err(error) = description.check_size(servers)
    {
        reader.error(entry.value.span, error.message, error.help);
    }
    let raw = &requested.raw;
    // A description with errors may have meant to give the number.
    let is_missing = raw.servers.is_none() && !raw.is_meant("servers") && system.is_some();
    if is_missing && stated.is_none() {
        let (span, message) = match entry {
            Some(entry) => (entry.key.span, "`servers` is missing in `cluster`"),
            None => (start, "`cluster` is missing"),
        };
        let help = "set the number of servers: cluster: {servers: 3}";
        reader.error(span, message, help);
    }
    requested.servers.or(stated)
}

/// Rejects the entries of `cluster.roles` that name no role of the system.
fn check_role_sizes(reader: &mut Reader, requested: &RequestedCluster, system: Option<&System>) {
    let Some(system) = system else {
        return;
    };
    let roles = system.description().map_or(Vec::new(), Description::roles);
    let roles: Vec<&str> = roles.iter().map(|role| role.name.as_str()).collect();
    for (name, _, span) in &requested.role_sizes {
        let help = match roles.as_slice() {
            [] => format!(
                "{} has no roles: write cluster: {{servers: 3}}",
                system.name()
            ),
            roles if roles.contains(&name.as_str()) => continue,
            roles => suggest_or_list(name, roles, "this system has"),
        };
        reader.error(*span, format!("unknown role `{name}`"), help);
    }
}

/// Rejects an initial client that has a role's name, or is pinned to a server that serves no clients.
fn check_clients_fit(
    reader: &mut Reader,
    entry: RawEntry,
    clients: &[String],
    pinned: &BTreeMap<String, ServerId>,
    names: &NodeNames,
) {
    let layout = &names.layout;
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
        reader.error(entry.value.span, message, help);
    }
}

/// Lowers the rest of `cluster`, and settles the number and the layout of the servers in `names`.
pub(super) fn read_cluster(
    reader: &mut Reader,
    plan: &RawPlan,
    requested: Option<RequestedCluster>,
    start: SourceSpan,
    system: Option<&System>,
    names: &mut NodeNames,
    totals: &mut Totals,
) -> LoweredCluster {
    let raw = requested.as_ref().map(|requested| &requested.raw);
    let is_dynamic = (raw.and_then(|raw| raw.addresses))
        .is_some_and(|entry| has_dynamic_addresses(reader, entry));
    let members = raw.and_then(|raw| read_members(reader, raw.members?, system, names));
    if let Some(requested) = &requested {
        check_role_sizes(reader, requested, system);
    }
    let servers = requested
        .as_ref()
        .and_then(|requested| cluster_size(reader, plan.cluster, requested, start, system));
    names.servers = servers.unwrap_or(names.servers);
    if let Some(system) = system {
        names.layout = system.layout(names.servers);
    }
    let Some(RequestedCluster { raw, .. }) =
        requested.filter(|_| plan.cluster.is_some() || servers.is_some())
    else {
        return LoweredCluster::default();
    };
    let clients = raw.clients.map_or(Vec::new(), |clients| {
        cluster_clients(reader, clients, totals)
    });
    let pinned_servers = raw.clients.map_or(BTreeMap::new(), |clients| {
        read_pinned_servers(reader, clients, names)
    });
    if let Some(entry) = raw.clients {
        check_clients_fit(reader, entry, &clients, &pinned_servers, names);
    }
    let first_leader = raw
        .first_leader
        .and_then(|leader| read_server(reader, leader, names));
    let (balancer_port, server_port) = read_ports(reader, raw.ports, servers);
    let help = "write plain, or breakable for a disk that supports fault injection";
    let disk = reader.one_of(raw.disk, &DiskKind::NAMES, "not a disk type", help);
    let plain_disk = match (disk, raw.disk) {
        (Some(DiskKind::Plain), Some(entry)) => Some(entry.key.span),
        _ => None,
    };
    let clocks = read_clocks(reader, raw.clocks, names);
    let takes_shortcuts = reader.is_set(raw.shortcuts);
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
        takes_shortcuts,
    });
    LoweredCluster {
        cluster,
        clients: Some(clients),
        plain_disk,
    }
}

/// The clients in `clients: {ann: any, bob: s3}` that are pinned to a server.
fn read_pinned_servers(
    reader: &mut Reader,
    entry: RawEntry,
    names: &NodeNames,
) -> BTreeMap<String, ServerId> {
    let Content::Map(entries) = &entry.value.content else {
        return BTreeMap::new();
    };
    let mut own = BTreeMap::new();
    for (key, value) in entries {
        let is_any = value.content == Content::Empty || value.text() == Some(ANY);
        let server = match is_any {
            true => None,
            false => read_server(reader, RawEntry { key, value }, names),
        };
        if let (Some(name), Some(server)) = (key.text(), server) {
            own.insert(crate::name::normalize(name).into_owned(), server);
        }
    }
    own
}

/// `clocks: {s2: +1h, s3: -30s}`
fn read_clocks(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    names: &NodeNames,
) -> Option<BTreeMap<ServerId, i64>> {
    let entry = entry?;
    let Content::Map(entries) = &entry.value.content else {
        let message = format!("`clocks` takes servers, not {}", entry.value.describe());
        let help = "give each server's clock offset: clocks: {s2: +1h}";
        reader.error(entry.value.span, message, help);
        return None;
    };
    let mut clocks = BTreeMap::new();
    for (key, value) in entries {
        let entry = RawEntry { key, value };
        let server = read_server(reader, RawEntry { key, value: key }, names);
        let jump = reader.parse_scalar(entry, signed_duration);
        if let (Some(server), Some((by, back))) = (server, jump) {
            clocks.insert(server, signed_micros(by, back));
        }
    }
    Some(clocks)
}

/// Parses the server count: a number, or the list of all names.
fn read_servers(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    max: u64,
    names: &NodeNames,
) -> Option<u16> {
    const REASON: &str = "use 1 to 9: each server is a process with its own log on this machine; odd sizes (3, 5, \
         7) tolerate the most failures for their size";
    let entry = entry?;
    let count = match &entry.value.content {
        Content::List(listed) => {
            for (index, name) in listed.iter().enumerate() {
                let expected = names.server_naming.name(index as u16 + 1);
                if name.text() != Some(&expected) {
                    let message = format!("expected `{expected}`, found {}", name.describe());
                    let help = format!(
                        "servers must be named {}, {}, … in order; or give their number instead",
                        names.server_naming.name(1),
                        names.server_naming.name(2)
                    );
                    reader.error(name.span, message, help);
                    return None;
                }
            }
            listed.len() as u64
        }
        _ => reader.whole_number(entry, 0, u64::MAX)?,
    };
    if count == 0 || count > max {
        let reason = match max {
            MAX_CHAT_SERVERS => REASON.to_owned(),
            max => format!("use 1 to {max}: each server is a process on this machine"),
        };
        let message = format!("a cluster cannot have {count} servers");
        reader.error(entry.value.span, message, reason);
        return None;
    }
    Some(count as u16)
}

fn read_ports(
    reader: &mut Reader,
    entry: Option<RawEntry>,
    servers: Option<u16>,
) -> (Option<u16>, Option<u16>) {
    let raw = entry.and_then(|entry| RawPorts::read(entry.value, &mut reader.errors));
    let Some(raw) = raw else {
        return (None, None);
    };
    let width = servers.unwrap_or(1);
    let balancer = reader.whole_number(raw.balancer, 1, 65_535);
    // s2 has the next port, and so on.
    let max = 65_536 - u64::from(width);
    let first = reader.whole_number(raw.servers, 1, max);
    let last = first.map(|first| first + u64::from(width) - 1);
    if let (Some(entry), Some(balancer), Some(first), Some(last)) =
        (raw.balancer, balancer, first, last)
        && (first..=last).contains(&balancer)
    {
        let message = format!("port {balancer} is also used by a server");
        let help = format!("the servers use {first} to {last}");
        reader.error(entry.value.span, message, help);
    }
    (
        balancer.map(|port| port as u16),
        first.map(|port| port as u16),
    )
}
