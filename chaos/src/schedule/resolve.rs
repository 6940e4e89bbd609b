//! Resolves a fault's selector to nodes or links at injection time.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::OrderBy;
use paxosctl_node::net_faults::Mode;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::{link_names, shapes};
use crate::fault::{
    CallSelector, FaultSpec, GroupMember, LinkSelector, NodeSelector, Partition, PartitionShape,
    Selector, ServerMode,
};
use crate::plan::Plan;
use crate::system::{Layout, System};
use crate::under_test::ServerQuery;

const BALANCER: &str = "balancer";

/// Answers the queries of selectors such as `leader of brokers`, or gives the reason that it cannot.
pub type Locator<'a> = dyn FnMut(&ServerQuery) -> Result<String, String> + 'a;

/// Known state of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterView {
    /// s1 … sN, up or not.
    pub servers: Vec<String>,
    /// The clients in the chat, loads included.
    pub clients: Vec<String>,
    /// The clients that are loads.
    pub loads: BTreeSet<String>,
    /// Among the live servers that report leading, the one with the highest ballot.
    pub leader: Option<String>,
    pub down: BTreeSet<String>,
    pub paused: BTreeSet<String>,
    /// The server that each client last joined.
    pub server_of: BTreeMap<String, String>,
    /// Nodes that are neither servers nor clients: the chat's balancer, or an external system's sidecars.
    pub others: Vec<String>,
    /// The server that is furthest ahead, if a fault selects it.
    pub ahead: Option<String>,
    /// The server that fired the trigger of the fault that is being resolved.
    pub trigger: Option<String>,
    /// The caller and the callee of the call that fired it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<(String, String)>,
}

impl ClusterView {
    /// Initial view of a plan's nodes, before anything is observed.
    pub fn from_plan(plan: &Plan) -> ClusterView {
        ClusterView {
            servers: plan.servers(),
            clients: super::clients(plan),
            others: match &plan.system {
                System::Chat => vec![BALANCER.to_owned()],
                System::Described(_) => plan.layout().sidecars,
            },
            ..ClusterView::default()
        }
    }
}

/// The nodes or links that a fault acts on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResolvedTarget {
    Nodes(Vec<String>),
    /// Directed links as sender and receiver, without self-links or duplicates.
    Links(Vec<(String, String)>),
    /// Servers and their modes, no server twice.
    Modes(Vec<(String, Mode)>),
}

impl ResolvedTarget {
    /// The nodes, or the links as `s1->s2`.
    pub fn names(&self) -> Vec<String> {
        match self {
            ResolvedTarget::Nodes(nodes) => nodes.clone(),
            ResolvedTarget::Links(links) => link_names(links),
            ResolvedTarget::Modes(modes) => {
                modes.iter().map(|(server, _)| server.clone()).collect()
            }
        }
    }
}

/// Reason that a selector currently matches nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ResolveError(pub String);

/// Like [`resolve_in`], for a cluster without roles.
///
/// # Errors
/// A selector currently matches no node.
pub fn resolve(
    spec: &FaultSpec,
    view: &ClusterView,
    rng: &mut ChaCha8Rng,
) -> Result<ResolvedTarget, ResolveError> {
    let sidecars = view.others.iter().filter(|node| *node != BALANCER);
    let layout = Layout {
        sidecars: sidecars.cloned().collect(),
        ..Layout::default()
    };
    resolve_in(spec, view, &layout, &mut |query| Err(query.unknown()), rng)
}

/// Like [`resolve_in`], without a running cluster: the first server of a group stands for its leader.
pub fn resolve_statically(
    spec: &FaultSpec,
    view: &ClusterView,
    layout: &Layout,
    rng: &mut ChaCha8Rng,
) -> Result<ResolvedTarget, ResolveError> {
    let mut first_server = |query: &ServerQuery| {
        let server = match query {
            ServerQuery::Leader(group) | ServerQuery::Ahead(group) => {
                layout.find(group).and_then(|group| group.servers.first())
            }
            ServerQuery::KeyLeader(_) => layout.client_servers().first().copied(),
        };
        server.cloned().ok_or_else(|| query.unknown())
    };
    resolve_in(spec, view, layout, &mut first_server, rng)
}

/// Resolves the selector of `spec`. Within one injection, equal selectors give the same nodes. Random picks prefer
/// servers that are up, and avoid those on the other side of a link or in another group.
///
/// A load is a source of traffic, not a process to be restarted: `all` and `clients` leave loads out of a kill, a stop
/// or a restart. Sidecars are affected where a selector names them, and `isolate` cuts its nodes off from them too.
///
/// # Errors
/// A selector currently matches no node, such as `leader` while there is no leader.
pub fn resolve_in(
    spec: &FaultSpec,
    view: &ClusterView,
    layout: &Layout,
    locate: &mut Locator,
    rng: &mut ChaCha8Rng,
) -> Result<ResolvedTarget, ResolveError> {
    let mut resolver = Resolver {
        selector: &spec.on,
        view,
        layout,
        locate,
        rng,
        random_picks: Vec::new(),
        chosen_shards: BTreeMap::new(),
        answers: BTreeMap::new(),
    };
    match &spec.on {
        Selector::Nodes(nodes) => {
            let mut found = resolver.nodes(nodes, &BTreeSet::new())?;
            if spec.effect().terminates_processes() {
                // The host of the commands is a load, or else no node of the plan.
                if let (NodeSelector::Caller | NodeSelector::Callee, [host]) = (nodes, &found[..])
                    && (view.loads.contains(host) || !resolver.hosts().contains(host))
                {
                    let reason = format!(
                        "`{nodes}` was {host}, which runs a load or commands, and cannot be killed, stopped or restarted"
                    );
                    return Err(ResolveError(reason));
                }
                found.retain(|node| !view.loads.contains(node));
            }
            non_empty(found, nodes).map(ResolvedTarget::Nodes)
        }
        Selector::Links(links) => resolver.links(links),
        Selector::Partition(partition) => resolver.partition(partition),
        Selector::Modes(modes) => resolver.modes(modes),
        Selector::Calls(calls) => resolver.calls(calls),
    }
}

fn non_empty(found: Vec<String>, nodes: &NodeSelector) -> Result<Vec<String>, ResolveError> {
    if found.is_empty() {
        return Err(ResolveError(format!("`{nodes}` currently matches no node")));
    }
    Ok(found)
}

pub(super) struct Resolver<'a> {
    /// The fault's whole selector.
    selector: &'a Selector,
    pub view: &'a ClusterView,
    pub layout: &'a Layout,
    pub locate: &'a mut Locator<'a>,
    pub rng: &'a mut ChaCha8Rng,
    /// The shard chosen for each role in this injection.
    pub chosen_shards: BTreeMap<String, String>,
    pub answers: BTreeMap<ServerQuery, String>,
    /// Random picks made so far in this injection.
    random_picks: Vec<(NodeSelector, Vec<String>)>,
}

impl Resolver<'_> {
    /// The distinct nodes that a selector matches. Random picks avoid `excluded`.
    fn nodes(
        &mut self,
        nodes: &NodeSelector,
        excluded: &BTreeSet<String>,
    ) -> Result<Vec<String>, ResolveError> {
        let view = self.view;
        Ok(match nodes {
            NodeSelector::Named(names) => names.clone(),
            NodeSelector::Role(selector) => self.role(selector, nodes, excluded)?,
            NodeSelector::Leader => vec![self.leader()?],
            NodeSelector::Followers => self.followers()?,
            NodeSelector::Follower => {
                let followers = self.followers()?;
                self.pick_one(nodes, &followers, excluded)
            }
            NodeSelector::Random(count) => self.pick_random(nodes, usize::from(*count), excluded),
            NodeSelector::Rest => {
                let others = view.servers.iter();
                others
                    .filter(|name| !excluded.contains(*name))
                    .cloned()
                    .collect()
            }
            NodeSelector::Ahead => match &view.ahead {
                Some(server) => vec![server.clone()],
                None => {
                    return Err(ResolveError(
                        "no server reports its replication progress".to_owned(),
                    ));
                }
            },
            NodeSelector::Servers => view.servers.clone(),
            NodeSelector::Clients => self.clients(),
            NodeSelector::Balancer => vec![BALANCER.to_owned()],
            NodeSelector::ServerOf(client) => match view.server_of.get(client) {
                Some(server) => vec![server.clone()],
                None => {
                    return Err(ResolveError(format!(
                        "{client} is not connected to a server"
                    )));
                }
            },
            NodeSelector::Trigger => match &view.trigger {
                Some(server) => vec![server.clone()],
                None => return Err(ResolveError("no server has fired the trigger".to_owned())),
            },
            NodeSelector::Caller => vec![self.call()?.0],
            NodeSelector::Callee => vec![self.call()?.1],
            NodeSelector::All => {
                let mut all = view.servers.clone();
                let others = view.others.iter();
                all.extend(others.filter(|node| !self.layout.is_sidecar(node)).cloned());
                all.extend(self.clients());
                all
            }
            NodeSelector::Several(several) => {
                let mut excluded = excluded.clone();
                let mut found: Vec<String> = Vec::new();
                // Random picks avoid the named nodes, wherever those are in the list.
                for random_picks in [false, true] {
                    for nodes in several
                        .iter()
                        .filter(|nodes| is_resolved_late(nodes) == random_picks)
                    {
                        for node in self.nodes(nodes, &excluded)? {
                            if excluded.insert(node.clone()) || !found.contains(&node) {
                                found.push(node);
                            }
                        }
                    }
                }
                found
            }
        })
    }

    fn call(&self) -> Result<(String, String), ResolveError> {
        let call = self.view.call.clone();
        call.ok_or_else(|| ResolveError("no call has fired the trigger".to_owned()))
    }

    fn hosts(&self) -> Vec<String> {
        let view = self.view;
        [&view.servers[..], &view.others[..], &view.clients[..]].concat()
    }

    /// The links on which the calls may be made, from the caller to the callee.
    fn calls(&self, calls: &CallSelector) -> Result<ResolvedTarget, ResolveError> {
        let CallSelector::Matching(pattern) = calls else {
            return Ok(ResolvedTarget::Links(vec![self.call()?]));
        };
        let hosts = |party: &Option<String>| match party {
            Some(party) => self.layout.hosts_of(party, &self.view.clients),
            None => self.hosts(),
        };
        let mut found = Vec::new();
        add_pairs(&hosts(&pattern.from), &hosts(&pattern.to), &mut found);
        Ok(ResolvedTarget::Links(found))
    }

    fn leader(&self) -> Result<String, ResolveError> {
        let leader = self.view.leader.clone();
        leader.ok_or_else(|| ResolveError("no leader is currently known".to_owned()))
    }

    /// The followers of the leaders that the fault names, or of `leader` if it names none. Otherwise
    /// `leader(k3) | followers` would cut a link between two shards.
    fn followers(&mut self) -> Result<Vec<String>, ResolveError> {
        let mut leaders = Vec::new();
        for nodes in self.selector.leaders() {
            leaders.extend(self.nodes(&nodes, &BTreeSet::new())?);
        }
        if leaders.is_empty() {
            leaders.push(self.leader()?);
        }
        Ok(self.followers_of(&leaders))
    }

    /// The other servers of these leaders' replication groups.
    pub(super) fn followers_of(&self, leaders: &[String]) -> Vec<String> {
        let follows = |server: &String| {
            let mut groups = leaders.iter().map(|leader| self.layout.group_of(leader));
            !leaders.contains(server)
                && groups.any(|group| group.is_none_or(|group| group.contains(server)))
        };
        self.view
            .servers
            .iter()
            .filter(|server| follows(server))
            .cloned()
            .collect()
    }

    /// Picks one of `candidates` that is not excluded.
    pub(super) fn pick_one(
        &mut self,
        nodes: &NodeSelector,
        candidates: &[String],
        excluded: &BTreeSet<String>,
    ) -> Vec<String> {
        let others = self
            .view
            .servers
            .iter()
            .filter(|server| !candidates.contains(server));
        let excluded = others.chain(excluded).cloned().collect();
        self.pick_random(nodes, 1, &excluded)
    }

    fn clients(&self) -> Vec<String> {
        let clients = self.view.clients.iter();
        clients
            .filter(|client| !self.view.down.contains(*client))
            .cloned()
            .collect()
    }

    /// Picks random servers. All servers are shuffled regardless of their state, so that a pick changes as little as
    /// possible when a server is down.
    pub(super) fn pick_random(
        &mut self,
        nodes: &NodeSelector,
        count: usize,
        excluded: &BTreeSet<String>,
    ) -> Vec<String> {
        if let Some((_, found)) = self
            .random_picks
            .iter()
            .find(|(random_picks, _)| random_picks == nodes)
        {
            return found.clone();
        }
        let mut order = self.shuffled();
        order.retain(|server| !excluded.contains(server));
        let view = self.view;
        order.order_by(|server| view.down.contains(server) || view.paused.contains(server));
        order.truncate(count);
        order.order_by(|server| view.servers.iter().position(|other| other == server));
        self.random_picks.push((nodes.clone(), order.clone()));
        order
    }

    fn links(&mut self, links: &[LinkSelector]) -> Result<ResolvedTarget, ResolveError> {
        let mut found: Vec<(String, String)> = Vec::new();
        for link in links {
            // Resolve the random side last, so that it avoids the other side.
            let (from, to) = if is_resolved_late(&link.from) && link.to != NodeSelector::Rest {
                let to = self.nodes(&link.to, &BTreeSet::new())?;
                let excluded = to.iter().cloned().collect();
                (self.nodes(&link.from, &excluded)?, to)
            } else {
                let from = self.nodes(&link.from, &BTreeSet::new())?;
                let excluded = from.iter().cloned().collect();
                let to = self.nodes(&link.to, &excluded)?;
                (from, to)
            };
            add_pairs(&from, &to, &mut found);
        }
        if found.is_empty() {
            return Err(ResolveError(
                "both sides resolve to the same node".to_owned(),
            ));
        }
        Ok(ResolvedTarget::Links(found))
    }

    /// A server that is selected twice gets the first mode. Random picks avoid the servers selected earlier.
    fn modes(&mut self, modes: &[ServerMode]) -> Result<ResolvedTarget, ResolveError> {
        let mut excluded = BTreeSet::new();
        let mut found = Vec::new();
        for ServerMode { servers, mode } in modes {
            for server in self.nodes(servers, &excluded)? {
                if excluded.insert(server.clone()) {
                    found.push((server, mode.clone()));
                }
            }
        }
        Ok(ResolvedTarget::Modes(found))
    }

    fn partition(&mut self, partition: &Partition) -> Result<ResolvedTarget, ResolveError> {
        let mut found = Vec::new();
        match partition {
            Partition::Groups(groups) => {
                let groups = self.groups(&groups.iter().collect::<Vec<_>>())?;
                for (index, group) in groups.iter().enumerate() {
                    for other in &groups[index + 1..] {
                        add_pairs(group, other, &mut found);
                        add_pairs(other, group, &mut found);
                    }
                }
            }
            Partition::OneWay { from, to } => {
                let groups = self.groups(&[from, to])?;
                add_pairs(&groups[0], &groups[1], &mut found);
            }
            Partition::Shape(shape) => found = self.shape(shape)?,
        }
        if found.is_empty() {
            let reason = "only one group has a node in it now".to_owned();
            return Err(ResolveError(reason));
        }
        Ok(ResolvedTarget::Links(found))
    }

    fn shape(&mut self, shape: &PartitionShape) -> Result<Vec<(String, String)>, ResolveError> {
        let mut order = self.shuffled();
        let count = order.len();
        if *shape != PartitionShape::Halves
            && let Some(leader) = &self.view.leader
        {
            // Followers rarely message each other, so a partition that spares the leader's links would have no effect.
            order.order_by(|server| server != leader);
        }
        Ok(match shape {
            PartitionShape::Halves => shapes::cut_links(&order, &shapes::halves(count)),
            PartitionShape::MajoritiesRing => {
                shapes::cut_links(&order, &shapes::majorities_ring(count))
            }
            PartitionShape::Chain(named) => {
                if !named.is_empty() {
                    order.clone_from(named);
                }
                shapes::cut_links(&order, &shapes::chain())
            }
            PartitionShape::Bridge(hub) => {
                if let Some(hub) = hub {
                    let hub = self.nodes(hub, &BTreeSet::new())?;
                    order.retain(|server| !hub.contains(server));
                    order.extend(hub);
                }
                shapes::cut_links(&order, &shapes::bridge(count))
            }
            PartitionShape::Isolate(nodes) => {
                let alone = self.nodes(nodes, &BTreeSet::new())?;
                let mut others = self.nodes(&NodeSelector::All, &BTreeSet::new())?;
                others.extend(self.layout.sidecars.iter().cloned());
                let mut found = Vec::new();
                add_pairs(&alone, &others, &mut found);
                add_pairs(&others, &alone, &mut found);
                found
            }
        })
    }

    /// The servers in a random order.
    fn shuffled(&mut self) -> Vec<String> {
        let mut order = self.view.servers.clone();
        for last in (1..order.len()).rev() {
            let other = self.rng.random_range(0..=last);
            order.swap(last, other);
        }
        order
    }

    /// Resolves the nodes of each group. Fixed selectors go first, group by group, so that a node selected by two
    /// groups is in the first; then random picks; then what is left of whole roles; and last `rest`, the remaining
    /// servers.
    fn groups(&mut self, groups: &[&Vec<GroupMember>]) -> Result<Vec<Vec<String>>, ResolveError> {
        let mut excluded: BTreeSet<String> = BTreeSet::new();
        let mut found = vec![Vec::new(); groups.len()];
        let turn_of = |nodes: &NodeSelector| match nodes {
            NodeSelector::Role(selector) if selector.is_whole_role() => 2,
            _ => u8::from(is_resolved_late(nodes)),
        };
        for turn in 0..3 {
            for (group, members) in groups.iter().enumerate() {
                for member in *members {
                    let GroupMember::Nodes(nodes) = member else {
                        continue;
                    };
                    if turn_of(nodes) != turn {
                        continue;
                    }
                    for node in self.nodes(nodes, &excluded)? {
                        if excluded.insert(node.clone()) {
                            found[group].push(node);
                        }
                    }
                }
            }
        }
        let rest = groups
            .iter()
            .position(|members| members.contains(&GroupMember::Rest));
        if let Some(group) = rest {
            let servers = self.view.servers.iter();
            found[group].extend(
                servers
                    .filter(|server| !excluded.contains(*server))
                    .cloned(),
            );
        }
        Ok(found)
    }
}

fn is_resolved_late(nodes: &NodeSelector) -> bool {
    match nodes {
        // `rest` is known only once the other side is.
        NodeSelector::Random(_) | NodeSelector::Follower | NodeSelector::Rest => true,
        NodeSelector::Several(several) => several.iter().any(is_resolved_late),
        NodeSelector::Role(selector) => selector.is_random(),
        _ => false,
    }
}

fn add_pairs(from: &[String], to: &[String], found: &mut Vec<(String, String)>) {
    let mut known: BTreeSet<(String, String)> = found.iter().cloned().collect();
    for sender in from {
        for receiver in to {
            let pair = (sender.clone(), receiver.clone());
            if sender != receiver && known.insert(pair.clone()) {
                found.push(pair);
            }
        }
    }
}
