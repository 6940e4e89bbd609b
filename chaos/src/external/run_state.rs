//! The run loop's view of an external system, built from observations.

use std::collections::{BTreeMap, BTreeSet};

use crate::name::server_of;
use crate::plan::Plan;
use crate::run::StateTracker;
use crate::schedule::ClusterView;
use crate::under_test::{NodeChange, Observation, Op};
use crate::workload::Outcome;

/// The observed state of the cluster and its clients.
#[derive(Debug, Default)]
pub(crate) struct ExternalRunState {
    servers: Vec<String>,
    clients: Vec<String>,
    sidecars: Vec<String>,
    /// The name of the probe, and its operations in flight.
    probe: String,
    probe_ops: BTreeSet<u64>,
    /// Whether each load still starts operations.
    loads: BTreeMap<String, bool>,
    down: BTreeSet<String>,
    paused: BTreeSet<String>,
    leader: Option<String>,
    server_of: BTreeMap<String, String>,
    /// The client of each operation in flight.
    open: BTreeMap<u64, String>,
    /// Scripted operations that were submitted to clients and have not completed.
    submitted_ops: BTreeSet<u64>,
    /// Completed scripted operations, whose successors may start.
    completed: BTreeSet<u64>,
    called: u64,
    acked: u64,
    settled: bool,
    final_reads_done: bool,
}

impl ExternalRunState {
    pub fn new(plan: &Plan) -> ExternalRunState {
        ExternalRunState {
            servers: plan.servers(),
            clients: plan.cluster.clients.clone(),
            probe: crate::plan::probe::client_name(plan),
            sidecars: ClusterView::from_plan(plan).others,
            ..ExternalRunState::default()
        }
    }

    fn complete(&mut self, id: u64) {
        if self.submitted_ops.remove(&id) {
            self.completed.insert(id);
        }
    }
}

impl StateTracker for ExternalRunState {
    fn view(&self) -> ClusterView {
        ClusterView {
            servers: self.servers.clone(),
            clients: self.clients.clone(),
            loads: self.loads.keys().cloned().collect(),
            leader: (self.leader())
                .filter(|leader| !self.paused.contains(*leader))
                .map(str::to_owned),
            down: self.down.clone(),
            paused: self.paused.clone(),
            server_of: self.server_of.clone(),
            ahead: None,
            trigger: None,
            call: None,
            others: self.sidecars.clone(),
        }
    }

    fn leader(&self) -> Option<&str> {
        (self.leader.as_deref()).filter(|leader| !self.down.contains(*leader))
    }

    fn submitted(&mut self, op: &Op) {
        match op {
            Op::Join { client } if !self.clients.contains(client) => {
                self.clients.push(client.clone());
            }
            Op::Leave { client } => self.clients.retain(|other| other != client),
            Op::Load { name, .. } => {
                self.clients.push(name.clone());
                self.loads.insert(name.clone(), true);
            }
            Op::Do { id, .. } => {
                self.submitted_ops.insert(*id);
            }
            Op::ReadLogs => self.final_reads_done = false,
            _ => {}
        }
    }

    fn changed(&mut self, change: &NodeChange) {
        match change {
            NodeChange::Exited { node, .. } => self.ended(node),
            NodeChange::Started { node, .. } => {
                // A server starts with all of its processes.
                self.down
                    .retain(|down| down != node && server_of(down) != node);
                self.paused.remove(node);
            }
            NodeChange::Paused { node } => {
                self.paused.insert(node.clone());
            }
            NodeChange::Resumed { node } => {
                self.paused.remove(node);
            }
            _ => {}
        }
    }

    fn ended(&mut self, node: &str) {
        self.down.insert(node.to_owned());
        self.paused
            .retain(|paused| paused != node && server_of(paused) != node);
    }

    fn observe(&mut self, observation: &Observation) {
        match observation {
            Observation::Call(call) if call.client == self.probe => {
                self.probe_ops.insert(call.id);
            }
            Observation::Return(response) if self.probe_ops.remove(&response.id) => {}
            Observation::Call(call) => {
                self.called += 1;
                self.open.insert(call.id, call.client.clone());
            }
            Observation::Return(response) => {
                let client = self.open.remove(&response.id);
                self.complete(response.id);
                if response.outcome == Outcome::Ok {
                    self.acked += 1;
                    self.server_of.extend(client.zip(response.server.clone()));
                }
            }
            Observation::Refused { id } => self.complete(*id),
            Observation::Leader { server, .. } => self.leader.clone_from(server),
            Observation::LoadDone { name } => {
                self.loads.insert(name.clone(), false);
            }
            Observation::Settled => self.settled = true,
            Observation::AllRead => self.final_reads_done = true,
            _ => {}
        }
    }

    fn is_answered(&self, id: u64) -> bool {
        self.completed.contains(&id)
    }

    fn is_open(&self) -> bool {
        !self.submitted_ops.is_empty() || !self.open.is_empty() || !self.running_loads().is_empty()
    }

    fn running_loads(&self) -> Vec<String> {
        let running = self.loads.iter().filter(|(_, runs)| **runs);
        running.map(|(name, _)| name.clone()).collect()
    }

    fn open_loads(&self) -> Vec<String> {
        let mut open: BTreeSet<String> = self.running_loads().into_iter().collect();
        let waiting = self
            .open
            .values()
            .filter(|client| self.loads.contains_key(*client));
        open.extend(waiting.cloned());
        open.into_iter().collect()
    }

    fn level(&self) -> Option<u64> {
        self.settled.then_some(0)
    }

    fn has_seen_all(&self) -> bool {
        true
    }

    fn has_read_all(&self) -> bool {
        self.final_reads_done
    }

    fn counts(&self) -> (u64, u64, u64) {
        (self.called, self.acked, self.open.len() as u64)
    }

    fn down(&self) -> &BTreeSet<String> {
        &self.down
    }

    fn paused(&self) -> &BTreeSet<String> {
        &self.paused
    }
}
