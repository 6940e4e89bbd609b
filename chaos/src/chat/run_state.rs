//! The run loop's view of a chat cluster, built from observations.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_faults::ServerId;
use paxosctl_node::event::Event;
use paxosctl_node::ids::{Ballot, ClientId};
use rustc_hash::FxHashMap;

use super::history::LogEmitter;
use crate::plan::Plan;
use crate::run::StateTracker;
use crate::saved::history::Line;
use crate::schedule::ClusterView;
use crate::under_test::{NodeChange, Observation, Op, ReplicaLog};

/// Observed state of the cluster.
#[derive(Debug, Default)]
pub(crate) struct ChatRunState {
    servers: Vec<String>,
    /// Servers that faults will add.
    to_add: BTreeSet<String>,
    /// Servers that left permanently.
    removed: Vec<String>,
    /// Clients in the chat, including loads, in order of joining.
    clients: Vec<String>,
    loads: BTreeMap<String, LoadState>,
    down: BTreeSet<String>,
    paused: BTreeSet<String>,
    /// The ballot in which each server reports that it leads.
    leading: BTreeMap<String, Ballot>,
    server_of: BTreeMap<String, String>,
    /// Chosen index of each running server.
    chosen: FxHashMap<String, u64>,
    /// Highest chosen index that any server ever reported. Servers that all restart at once know less until a leader
    /// has recovered the chosen values.
    highest: u64,
    /// Servers whose WALs were corrupted and that have not reported it yet.
    undetected_damage: BTreeSet<String>,
    /// Per client, the number of submitted operations whose start it has not reported yet.
    unconfirmed_ops: BTreeMap<String, u64>,
    /// Pending operations, by node and session.
    open: FxHashMap<String, BTreeMap<ClientId, PendingOps>>,
    sent: u64,
    acked: u64,
    /// The name of the probe, which no selector finds, and its number of acknowledgements.
    probe: String,
    probe_acks: u64,
    open_count: u64,
    /// Highest chat index acknowledged to any client.
    last_index: u64,
    /// Highest chat index delivered to each client.
    delivered: FxHashMap<String, u64>,
    /// The servers whose logs were read.
    logs_read: BTreeSet<ServerId>,
    logs: LogEmitter,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LoadState {
    Running,
    /// The load sends nothing more, but may still wait for responses.
    Done,
    /// The load's process is exiting.
    Left,
}

#[derive(Debug, Default)]
struct PendingOps {
    messages: BTreeSet<u64>,
    reads: BTreeSet<u64>,
}

impl ChatRunState {
    pub fn new(plan: &Plan) -> ChatRunState {
        ChatRunState {
            servers: plan.servers(),
            to_add: plan.added_servers().map(str::to_owned).collect(),
            clients: plan.cluster.clients.clone(),
            probe: crate::plan::probe::client_name(plan),
            ..ChatRunState::default()
        }
    }

    fn joined(&mut self, client: &str) {
        if client != self.probe && !self.clients.iter().any(|other| other == client) {
            self.clients.push(client.to_owned());
        }
        self.down.remove(client);
    }

    /// Drops the state reported by a process that has exited.
    fn forget(&mut self, node: &str) {
        self.leading.remove(node);
        self.server_of.remove(node);
        self.delivered.remove(node);
        let sessions = self.open.remove(node).unwrap_or_default();
        let dropped: usize = sessions
            .values()
            .map(|session| session.messages.len())
            .sum();
        self.open_count -= dropped as u64;
    }

    /// Applies an event that a node reported.
    fn on_event(&mut self, node: &str, event: &Event) {
        match event {
            // State reported by an earlier process of this node is obsolete.
            Event::Started { .. } => self.forget(node),
            Event::Leading { ballot, .. } => {
                self.leading.insert(node.to_owned(), *ballot);
            }
            Event::SteppedDown { .. } => {
                self.leading.remove(node);
            }
            Event::Recovered { chosen, .. } => {
                self.chosen.insert(node.to_owned(), chosen.0);
            }
            Event::Chosen { upto } => {
                let chosen = entry(&mut self.chosen, node);
                *chosen = upto.0.max(*chosen);
                self.highest = self.highest.max(*chosen);
            }
            Event::LogSetAside { .. } => {
                self.undetected_damage.remove(node);
            }
            Event::Joined { server, .. } => {
                self.server_of.insert(node.to_owned(), server.to_string());
            }
            Event::Say { client, seq, .. } => {
                self.sent += u64::from(node != self.probe);
                self.confirm_op(node);
                if !self.down.contains(node) && self.session(node, *client).messages.insert(*seq) {
                    self.open_count += 1;
                }
            }
            Event::Acked {
                client, seq, index, ..
            } => {
                self.acked += u64::from(node != self.probe);
                self.probe_acks += u64::from(node == self.probe);
                self.last_index = self.last_index.max(*index);
                if self.session(node, *client).messages.remove(seq) {
                    self.open_count -= 1;
                }
            }
            Event::ReadAsked { client, id } => {
                self.confirm_op(node);
                if !self.down.contains(node) {
                    self.session(node, *client).reads.insert(*id);
                }
            }
            Event::ReadDone { client, id, .. } => {
                self.session(node, *client).reads.remove(id);
            }
            Event::Delivered { index, .. } => {
                let delivered = entry(&mut self.delivered, node);
                *delivered = (*index).max(*delivered);
            }
            Event::LoadDone { .. } => {
                self.loads.insert(node.to_owned(), LoadState::Done);
            }
            Event::Stopping { .. } if self.loads.contains_key(node) => {
                self.loads.insert(node.to_owned(), LoadState::Left);
                self.unconfirmed_ops.remove(node);
                self.forget(node);
            }
            _ => {}
        }
    }

    fn session(&mut self, node: &str, client: ClientId) -> &mut PendingOps {
        entry(&mut self.open, node).entry(client).or_default()
    }

    fn confirm_op(&mut self, node: &str) {
        if let Some(unconfirmed_ops) = self.unconfirmed_ops.get_mut(node) {
            *unconfirmed_ops = unconfirmed_ops.saturating_sub(1);
        }
    }

    /// Whether every running server has detected the corruption of its WAL. With a checkpoint, it scrubs most of the
    /// WAL only after startup, and then restarts.
    fn all_damage_detected(&self) -> bool {
        self.undetected_damage.is_subset(&self.down)
    }

    /// Whether every listening client has received all acknowledged messages.
    fn all_delivered(&self) -> bool {
        self.clients
            .iter()
            .filter(|client| !self.down.contains(*client) && !self.loads.contains_key(*client))
            .all(|client| {
                self.delivered.get(client).copied().unwrap_or_default() >= self.last_index
            })
    }
}

impl StateTracker for ChatRunState {
    /// Snapshot for resolving fault selectors.
    fn view(&self) -> ClusterView {
        ClusterView {
            servers: self.servers.clone(),
            clients: self.clients.clone(),
            loads: self
                .loads
                .keys()
                .filter(|name| **name != self.probe)
                .cloned()
                .collect(),
            // A paused server does not lead; its successor will be reported.
            leader: (self.leader())
                .filter(|leader| !self.paused.contains(*leader))
                .map(str::to_owned),
            down: self.down.clone(),
            paused: self.paused.clone(),
            server_of: self.server_of.clone(),
            ahead: None,
            trigger: None,
            call: None,
            others: vec!["balancer".to_owned()],
        }
    }

    /// Among the live servers that report leading, the one with the highest ballot: an older leader may not know yet
    /// that it was replaced.
    fn leader(&self) -> Option<&str> {
        self.leading
            .iter()
            .filter(|(server, _)| !self.down.contains(*server))
            .max_by_key(|(_, ballot)| **ballot)
            .map(|(server, _)| server.as_str())
    }

    /// Records that an operation was submitted to a client.
    fn submitted(&mut self, op: &Op) {
        match op {
            Op::Join { client } => self.joined(client),
            Op::Leave { client } => {
                self.clients.retain(|other| other != client);
                self.server_of.remove(client);
            }
            Op::Load { name, .. } => {
                self.joined(name);
                self.loads.insert(name.clone(), LoadState::Running);
            }
            // An operation submitted to a dead client never starts.
            Op::Say { client, .. } | Op::Read { client } if !self.down.contains(client) => {
                *self.unconfirmed_ops.entry(client.clone()).or_default() += 1;
            }
            Op::Say { .. }
            | Op::Read { .. }
            | Op::EndLoad { .. }
            | Op::ReadLogs
            | Op::Do { .. }
            | Op::Settle => {}
        }
    }

    /// Applies the effect of an action.
    fn changed(&mut self, change: &NodeChange) {
        match change {
            NodeChange::Exited { node, .. } => self.ended(node),
            NodeChange::Started { node, .. } => {
                self.down.remove(node);
                self.paused.remove(node);
                if self.to_add.contains(node) && !self.servers.contains(node) {
                    self.servers.push(node.clone());
                }
            }
            NodeChange::Left { node, .. } => {
                self.servers.retain(|server| server != node);
                self.to_add.retain(|server| server != node);
                self.leading.remove(node);
                self.removed.push(node.clone());
            }
            NodeChange::Paused { node } => {
                self.paused.insert(node.clone());
            }
            NodeChange::Resumed { node } => {
                self.paused.remove(node);
            }
            NodeChange::Links { .. }
            | NodeChange::LinksLater { .. }
            | NodeChange::Machine { .. }
            | NodeChange::MachineLater { .. }
            | NodeChange::Clock { .. }
            | NodeChange::Stepped { .. }
            | NodeChange::ClockGap { .. }
            | NodeChange::Intercepted { .. }
            | NodeChange::Joined { .. }
            | NodeChange::PowerLost { .. }
            | NodeChange::FilesRemoved { .. }
            | NodeChange::FilesRestored { .. }
            | NodeChange::Nothing { .. } => {}
            NodeChange::Flipped { node, .. } => {
                self.undetected_damage.insert(node.clone());
            }
            NodeChange::Wiped { node, .. } | NodeChange::RolledBack { node } => {
                self.undetected_damage.remove(node);
            }
        }
    }

    /// Records that a process exited. Its pending operations will never complete.
    fn ended(&mut self, node: &str) {
        self.down.insert(node.to_owned());
        self.paused.remove(node);
        self.unconfirmed_ops.remove(node);
        self.chosen.remove(node);
        self.forget(node);
    }

    /// Whether any operation is pending or still to be sent.
    fn is_open(&self) -> bool {
        let is_reading = || {
            let sessions = self.open.values().flat_map(BTreeMap::values);
            sessions
                .into_iter()
                .any(|session| !session.reads.is_empty())
        };
        self.open_count > 0
            || self
                .unconfirmed_ops
                .values()
                .any(|unconfirmed_ops| *unconfirmed_ops > 0)
            || !self.running_loads().is_empty()
            || is_reading()
    }

    /// The loads that were started and are not done.
    fn running_loads(&self) -> Vec<String> {
        self.loads
            .iter()
            .filter(|(name, state)| **state == LoadState::Running && !self.down.contains(*name))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// The loads that are running or waiting for responses.
    fn open_loads(&self) -> Vec<String> {
        let waits = |name: &String| {
            let mut sessions = self.open.get(name).into_iter().flat_map(BTreeMap::values);
            sessions.any(|session| !session.messages.is_empty() || !session.reads.is_empty())
        };
        self.loads
            .iter()
            .filter(|(name, _)| !self.down.contains(*name))
            .filter(|(name, state)| **state == LoadState::Running || waits(name))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// The common chosen index of all running servers, if they have converged and no chosen slot is missing.
    fn level(&self) -> Option<u64> {
        let mut up = self
            .servers
            .iter()
            .filter(|server| !self.down.contains(*server))
            .map(|server| self.chosen.get(server).copied().unwrap_or_default());
        let first = up.next()?;
        (first >= self.highest && up.all(|chosen| chosen == first)).then_some(first)
    }

    /// Numbers of sent, acknowledged and pending messages.
    fn counts(&self) -> (u64, u64, u64) {
        (self.sent, self.acked, self.open_count)
    }

    fn probe_acks(&self) -> u64 {
        self.probe_acks
    }

    fn observe(&mut self, observation: &Observation) {
        match observation {
            Observation::Node { node, event } => self.on_event(node, &event.event),
            Observation::Log { server, .. } => {
                self.logs_read.insert(*server);
            }
            _ => {}
        }
    }

    /// Whether every listening client has received all acknowledged messages, and all WAL corruption has been detected.
    fn has_seen_all(&self) -> bool {
        self.all_delivered() && self.all_damage_detected()
    }

    fn log(&mut self, server: ServerId, log: ReplicaLog, sink: &mut dyn FnMut(Line)) {
        self.logs.emit(server, log, sink);
    }

    /// The chat has no individually tracked operations.
    fn is_answered(&self, _id: u64) -> bool {
        true
    }

    fn has_read_all(&self) -> bool {
        let servers = self.servers.iter().chain(&self.removed);
        let mut names = servers.map(|server| server.parse());
        names.all(|server| server.is_ok_and(|server| self.logs_read.contains(&server)))
    }

    fn down(&self) -> &BTreeSet<String> {
        &self.down
    }

    fn paused(&self) -> &BTreeSet<String> {
        &self.paused
    }
}

/// Returns a node's entry, allocating the key only in the rare case that it is missing.
fn entry<'a, T: Default>(map: &'a mut FxHashMap<String, T>, node: &str) -> &'a mut T {
    if !map.contains_key(node) {
        map.insert(node.to_owned(), T::default());
    }
    map.get_mut(node).expect("it was put there")
}
