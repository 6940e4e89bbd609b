//! The layout of a cluster: the servers of each role and shard, the failures that they tolerate, and the sidecars.

use super::roles::ALL_SERVERS;
use super::{Description, Role, SidecarLifetime, System};

/// The placeholder of a leader command that reports the leader of one key.
pub const KEY_PLACEHOLDER: &str = "{key}";

const ALL_CLIENTS: &str = "clients";

/// The servers of one role or one shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// `brokers`, or `data.2` for the second shard of `data`. Without roles: `servers`, `servers.2`.
    pub name: String,
    pub role: String,
    /// The shard's number within its role, from 1.
    pub shard: Option<u16>,
    pub servers: Vec<String>,
    /// The number of servers that may fail at a time while the group keeps working.
    pub tolerates: usize,
    pub serves_clients: bool,
    /// Whether a query can name the group's leader.
    pub has_leader: bool,
    /// Whether a query reports the replication progress of its servers.
    pub has_position: bool,
}

impl Group {
    pub fn contains(&self, server: &str) -> bool {
        self.servers.iter().any(|member| member == server)
    }

    /// Whether the group survives the loss of a minority. A single server has no quorum, nor has a role that needs just any one of two.
    pub(crate) fn has_quorum(&self) -> bool {
        self.tolerates > 0 && 2 * self.tolerates < self.servers.len()
    }
}

/// The structure of a cluster of a given size. The chat's layout is empty: its membership changes during a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Layout {
    /// One entry per role.
    pub roles: Vec<Group>,
    /// The replication groups: each shard, and each role without shards. Every server is in exactly one.
    pub groups: Vec<Group>,
    /// The sidecars that keep running.
    pub sidecars: Vec<String>,
    /// Each server that runs a Compose service, and the name of that service.
    pub services: Vec<(String, String)>,
    /// Whether the description declares roles, shards or a tolerance. Otherwise all servers form one majority quorum.
    pub is_structured: bool,
    /// Whether a query can name the leader of a key.
    pub has_key_leaders: bool,
}

impl Layout {
    /// The role or shard with this name.
    pub fn find(&self, name: &str) -> Option<&Group> {
        let mut all = self.roles.iter().chain(&self.groups);
        all.find(|group| group.name == name)
    }

    /// The replication group of a server.
    pub fn group_of(&self, server: &str) -> Option<&Group> {
        self.groups.iter().find(|group| group.contains(server))
    }

    /// The replication groups that a role or shard consists of.
    pub fn groups_in<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Group> + Clone {
        let groups = self.groups.iter();
        groups.filter(move |group| group.name == name || group.role == name)
    }

    /// The groups whose tolerance must hold for the system to work: the replication groups, and the sharded roles.
    pub fn quorums(&self) -> impl Iterator<Item = &Group> {
        let roles = self.roles.iter();
        let sharded = roles.filter(|role| !self.groups.contains(role));
        self.groups.iter().chain(sharded)
    }

    /// Whether every group has a quorum, so that reports can explain the system's availability by quorums.
    pub(crate) fn is_quorum_system(&self) -> bool {
        self.groups.iter().all(Group::has_quorum)
    }

    /// Whether a majority of all servers is the system's quorum.
    pub fn is_one_majority(&self) -> bool {
        !self.is_structured && self.is_quorum_system()
    }

    /// Whether no group has more unhealthy servers than it tolerates.
    pub fn has_quorums(&self, is_healthy: impl Fn(&str) -> bool) -> bool {
        self.quorums().all(|group| {
            let unhealthy = group.servers.iter().filter(|server| !is_healthy(server));
            unhealthy.count() <= group.tolerates
        })
    }

    /// The sets of servers, by index, whose members are all linked with each other and with no other server. A server
    /// that is not linked with itself is in no set.
    pub(crate) fn fully_connected(
        count: usize,
        is_linked: impl Fn(usize, usize) -> bool,
    ) -> Vec<Vec<usize>> {
        let peers = |one| (0..count).filter(|other| is_linked(one, *other)).collect();
        let peers: Vec<Vec<usize>> = (0..count).map(peers).collect();
        let firsts = peers
            .iter()
            .enumerate()
            .filter(|(one, set)| set.first() == Some(one));
        let closed = firsts.filter(|(_, set)| set.iter().all(|member| peers[*member] == **set));
        closed.map(|(_, set)| set.clone()).collect()
    }

    /// Whether clients and final reads may use this server.
    pub fn serves_clients(&self, server: &str) -> bool {
        self.group_of(server)
            .is_none_or(|group| group.serves_clients)
    }

    /// The servers that clients and final reads may use.
    pub fn client_servers(&self) -> Vec<&String> {
        let groups = self.groups.iter().filter(|group| group.serves_clients);
        groups.flat_map(|group| &group.servers).collect()
    }

    /// The name of a server's role or shard for reports; `None` if all servers are alike.
    pub fn label(&self, server: &str) -> Option<&str> {
        let name = &self.group_of(server)?.name;
        (name != ALL_SERVERS).then_some(name)
    }

    /// The servers of each role and shard, such as `controllers s1-s3, brokers s4-s6`; `None` if all servers are alike.
    pub fn summary(&self) -> Option<String> {
        let groups = self.groups.iter().filter(|group| group.name != ALL_SERVERS);
        let parts = groups.filter_map(|group| match group.servers.as_slice() {
            [first, .., last] => Some(format!("{} {first}-{last}", group.name)),
            one => Some(format!("{} {}", group.name, one.first()?)),
        });
        parts.reduce(|all, part| format!("{all}, {part}"))
    }

    /// The name by which a pattern of calls refers to a host, whichever replica it is: its role, a sidecar's own name, or `clients`.
    pub fn party_of<'a>(&'a self, host: &'a str) -> &'a str {
        match self.group_of(host) {
            Some(group) => &group.role,
            None if self.is_sidecar(host) => host,
            None => ALL_CLIENTS,
        }
    }

    /// The hosts that one side of a pattern of calls stands for. `clients` are all hosts that send traffic.
    pub fn hosts_of(&self, party: &str, clients: &[String]) -> Vec<String> {
        let replicas = self.services.iter().filter(|(_, service)| service == party);
        let replicas = Vec::from_iter(replicas.map(|(server, _)| server.clone()));
        match self.find(party) {
            Some(group) => group.servers.clone(),
            None if party == ALL_SERVERS => {
                let groups = self.groups.iter();
                groups.flat_map(|group| group.servers.clone()).collect()
            }
            None if party == ALL_CLIENTS => clients.to_vec(),
            None if replicas.is_empty() => vec![party.to_owned()],
            None => replicas,
        }
    }

    pub fn is_sidecar(&self, name: &str) -> bool {
        self.sidecars.iter().any(|sidecar| sidecar == name)
    }

    /// The size of a cluster of identical servers that supports the same kinds of random faults.
    pub(crate) fn equivalent_size(&self, servers: u16) -> u16 {
        match self.groups.iter().any(|group| group.tolerates > 0) {
            _ if !self.is_structured => servers,
            true => servers.max(3),
            false => servers.min(2),
        }
    }
}

impl System {
    /// The layout of a cluster with this many servers.
    pub fn layout(&self, servers: u16) -> Layout {
        let names = self.server_names();
        let names: Vec<String> = (1..=servers).map(|number| names.name(number)).collect();
        (self.description()).map_or_else(Layout::default, |known| known.layout_of(&names))
    }
}

impl Description {
    /// The layout of a cluster of the servers s1 … s`servers`.
    pub fn layout(&self, servers: u16) -> Layout {
        let names: Vec<String> = (1..=servers).map(|number| format!("s{number}")).collect();
        self.layout_of(&names)
    }

    fn layout_of(&self, servers: &[String]) -> Layout {
        let mut roles = self.server_groups.clone();
        let sidecars = self.sidecars.iter();
        let lasting = sidecars.filter(|(_, sidecar)| sidecar.runs != Some(SidecarLifetime::Once));
        let service = |server: &String| {
            let name = self.only.get(server)?.options.service.clone()?;
            Some((server.clone(), name))
        };
        let mut layout = Layout {
            services: servers.iter().filter_map(service).collect(),
            sidecars: lasting.map(|(name, _)| name.clone()).collect(),
            is_structured: roles.iter().any(Role::is_structured),
            has_key_leaders: self.has_leader_per_key(),
            ..Layout::default()
        };
        if roles.is_empty() {
            roles.push(Role {
                name: ALL_SERVERS.to_owned(),
                ..Role::default()
            });
        }
        let mut left = servers;
        for role in &roles {
            let count = role.count.filter(|_| role.name != ALL_SERVERS);
            let members;
            (members, left) = left.split_at(count.map_or(left.len(), usize::from).min(left.len()));
            let shards = self.shards(role, members);
            let by_shard = shards.iter().map(|shard| shard.tolerates).sum();
            layout.roles.push(Group {
                name: role.name.clone(),
                shard: None,
                servers: members.to_vec(),
                tolerates: role.tolerates_total.map_or(by_shard, usize::from),
                ..self.group(role, members)
            });
            layout.groups.extend(shards);
        }
        layout
    }

    /// The replication groups of a role.
    fn shards(&self, role: &Role, members: &[String]) -> Vec<Group> {
        let Some(size) = role.shard_size else {
            return vec![self.group(role, members)];
        };
        let shards = (1..).zip(members.chunks(usize::from(size.max(1))));
        let shard = |(number, servers)| Group {
            name: format!("{}.{number}", role.name),
            shard: Some(number),
            ..self.group(role, servers)
        };
        shards.map(shard).collect()
    }

    fn group(&self, role: &Role, servers: &[String]) -> Group {
        let minority = servers.len().saturating_sub(1) / 2;
        // The system's own query names one leader, which says nothing about the other shards.
        let shares_leader = self.leader.is_some() && role.shard_size.is_none() && !role.is_internal;
        Group {
            name: role.name.clone(),
            role: role.name.clone(),
            shard: None,
            servers: servers.to_vec(),
            tolerates: (role.tolerates.map_or(minority, usize::from)).min(servers.len()),
            serves_clients: !role.is_internal,
            has_leader: role.leader.is_some() || shares_leader,
            has_position: role.position.is_some() || self.position.is_some() && !role.is_internal,
        }
    }
}
