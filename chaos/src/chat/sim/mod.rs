//! Deterministic simulation of a chat cluster in virtual time.
//!
//! The production state machines run over a simulated network, disk and clock. All randomness comes from one seed, so
//! the same plan and seed give a byte-identical history. `world` has the clock and the event loop, `network` the
//! connections and messages, and `disk` the crash behaviour of storage. `server`, `client` and `balancer` replace the
//! I/O layer of each process, and `actions` injects faults.
//!
//! One generator is used, in the order of virtual time. Tests compare the histories of every plan, within one process
//! and across two.
//!
//! The WAL format, group commit, checkpoints, recovery, the setting aside of corrupt WALs and the requests of a membership
//! change are the real code. docs/design/chat.md lists what is not simulated, and docs/contributing.md the tests of each item.

mod actions;
mod ambient_noise;
mod balancer;
mod client;
mod disk;
mod dispatch;
mod holds;
mod members;
mod memory;
mod network;
mod node;
mod panics;
mod plant;
mod queue;
mod recovery_oracle;
mod run;
mod server;
mod start;
mod step;
mod tamper;
mod trace;
mod world;

use std::sync::Arc;
use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_node::client::ClientRequest;
use paxosctl_node::wal::{Disk, SharedValues};
use rand::RngExt;

pub use memory::check_memory;
pub use plant::{PlantError, PlantedBug};
pub use run::{SimulatedRun, check_with_disks, run, run_and_check};
pub use step::SimStep;
pub use tamper::Tamper;

use crate::chat::check::DiskLog;
use crate::chat::offline_log::{read_disk, read_disk_shared};
use crate::chat::trace::TraceStep;
use crate::plan::Plan;
use crate::saved::history::micros;
use crate::under_test::{
    self, Action, Backend, BackendError, Delivery, ExpectedExit, JobId, JobTable, NodeChange,
    Observation, Op, ReplicaLog,
};
use node::NodeRole;
use queue::SimEvent;
use world::Simulation;

/// Options of a simulation.
#[derive(Debug, Clone, Default)]
pub struct SimOptions {
    /// Whether to record every message, for [`SimBackend::into_trace`].
    pub trace: bool,
    /// Whether to record every step, for [`SimBackend::take_steps`].
    pub steps: bool,
    /// Minimum WAL bytes between two checkpoints. Derived from the seed if `None`.
    pub checkpoint_bytes: Option<u64>,
    /// A bug to plant in all servers and clients.
    pub plant: Option<PlantedBug>,
}

/// A simulated cluster.
pub struct SimBackend {
    world: Simulation,
    actions: JobTable<actions::NodeJob>,
}

impl SimBackend {
    /// Brings the plan's cluster up, in virtual time.
    ///
    /// # Errors
    /// The cluster did not become ready.
    pub fn start(plan: &Plan, seed: u64, options: &SimOptions) -> Result<SimBackend, BackendError> {
        let cluster = &plan.cluster;
        let added = plan.added_servers().count() as u16;
        let mut world =
            Simulation::new(options, seed, cluster.servers, added, cluster.first_leader);
        world.keeps_snapshots = plan.rolls_back();
        world.bring_up(&cluster.clients)?;
        let actions = JobTable::default();
        Ok(SimBackend { world, actions })
    }

    /// The servers' WALs, read from their disks.
    pub fn disks(&self) -> Vec<(ServerId, DiskLog)> {
        let mut shared = SharedValues::default();
        let servers = (self.world.nodes.iter().enumerate())
            .filter(|(_, node)| node.is_server() && node.runs > 0);
        servers
            .map(|(index, _)| step::server_at(index))
            .map(|server| {
                let disk = self.world.nodes[usize::from(server.0)].directory.log();
                let read = read_disk_shared(Arc::new(disk), &mut shared);
                (server, DiskLog::from_read(read))
            })
            .collect()
    }

    /// Path and contents of every file in the servers' directories, such as `s1/log/00000001.log`.
    pub fn files(&self) -> Vec<(String, Vec<u8>)> {
        let mut files = Vec::new();
        for node in self.world.nodes.iter().filter(|node| node.is_server()) {
            let damaged = node.directory.damaged();
            let set_aside = (1..).zip(damaged);
            let logs = set_aside.map(|(number, disk)| (format!("log.damaged-{number}"), disk));
            for (name, disk) in logs.chain([("log".to_owned(), node.directory.log())]) {
                for file in disk.list().unwrap_or_default() {
                    let bytes = disk.memory.contents(&file);
                    files.push((format!("{}/{name}/{file}", node.name), bytes));
                }
            }
        }
        files
    }

    /// Takes the steps recorded since the last call. Empty unless step recording is enabled.
    pub fn take_steps(&mut self) -> Vec<SimStep> {
        self.world
            .steps
            .as_mut()
            .map(step::StepLog::take)
            .unwrap_or_default()
    }

    /// Resets the connection from one server to another, if there is one. The sender reconnects.
    pub fn break_connection(&mut self, from: ServerId, to: ServerId) {
        let ends = [from, to].map(|server| usize::from(server.0));
        let conn =
            self.world.conns.iter().rposition(|conn| {
                conn.ends.map(|end| end.node) == ends && conn.open == [true, true]
            });
        if let Some(conn) = conn {
            self.world.break_conn(conn);
        }
    }

    /// Returns the trace. Empty unless tracing is enabled.
    pub fn into_trace(self) -> Vec<TraceStep> {
        self.world
            .trace
            .map(trace::Trace::into_steps)
            .unwrap_or_default()
    }

    /// Schedules a user request to a client.
    fn submit_request(&mut self, client: &str, request: ClientRequest) {
        let world = &mut self.world;
        let Some(node) = world.find(client) else {
            return;
        };
        let run = world.nodes[node].current_run();
        world.nodes[node]
            .input
            .entry(run.number)
            .or_default()
            .push_back(request);
        let at = world.now_us + world.rng.random_range(20..200);
        world.queue.schedule(at, SimEvent::Request { run });
    }

    fn leave(&mut self, client: &str) {
        if let Some(node) = self.world.find(client)
            && !self.world.nodes[node].is_down()
        {
            self.world.nodes[node].ending = ExpectedExit::InOrder;
            self.submit_request(client, ClientRequest::Leave);
        }
    }

    fn join(&mut self, name: &str, role: NodeRole) {
        let node = match self.world.find(name) {
            Some(node) => node,
            None => self.world.add(name, role.clone()),
        };
        if self.world.nodes[node].is_down() {
            self.world.nodes[node].role = role;
            self.world.start(node);
        }
    }

    /// Advances time to `until` while `should_continue` returns true, and moves the observations into `observed`.
    fn observe_into(
        &mut self,
        until: Duration,
        observed: &mut Vec<Observation>,
        should_continue: impl FnMut(&mut Simulation) -> bool,
    ) {
        let until_us = self.world.ready_us.unwrap_or(0) + micros(until);
        self.world.advance(until_us, should_continue);
        std::mem::swap(&mut self.world.inbox, observed);
    }

    fn read_logs(&mut self) {
        for server in (1..=self.world.all_servers).map(ServerId) {
            let node = &self.world.nodes[usize::from(server.0)];
            if node.runs == 0 {
                continue;
            }
            let run = node.current_run();
            let log = if node.is_down() {
                let disk = node.directory.log();
                ReplicaLog::from_dead_server(read_disk(Arc::new(disk)), "its disk")
            } else if node.paused {
                ReplicaLog::unreadable("it is paused".into())
            } else {
                let observed = self.world.read_served_log(run);
                observed.unwrap_or_else(ReplicaLog::unreadable)
            };
            self.world.inbox.push(Observation::Log { server, log });
        }
    }
}

impl Backend for SimBackend {
    fn world(&self) -> under_test::ExecutionMode {
        under_test::ExecutionMode::Simulation
    }

    fn planted(&self) -> Option<String> {
        self.world.plant.map(|plant| plant.to_string())
    }

    fn now(&self) -> Duration {
        Duration::from_micros(self.world.run_us())
    }

    fn apply(&mut self, action: &Action) -> Result<Vec<NodeChange>, BackendError> {
        self.world.trace_action(action);
        self.world.execute_action(action)
    }

    fn begin_action(&mut self, action: &Action) -> Option<JobId> {
        if matches!(action, Action::Stop { .. } | Action::Start { .. }) {
            self.world.trace_action(action);
        }
        Some(self.actions.insert(self.world.begin_job(action)?))
    }

    fn poll_action(&mut self, job: JobId) -> Option<Vec<NodeChange>> {
        let change = self.world.poll_job(self.actions.jobs.get(&job)?)?;
        self.actions.jobs.remove(&job);
        Some(vec![change])
    }

    fn submit(&mut self, op: Op) {
        match op {
            Op::Join { client } => self.join(&client, NodeRole::Client),
            Op::Leave { client } | Op::EndLoad { name: client } => self.leave(&client),
            Op::Say { client, text } => self.submit_request(&client, ClientRequest::Say(text)),
            Op::Read { client } => self.submit_request(&client, ClientRequest::Read),
            Op::Load { name, load } => self.join(&name, NodeRole::Load(load)),
            Op::ReadLogs => self.read_logs(),
            // Chat nodes report their progress unprompted, and chat clients have no generic operations.
            Op::Settle | Op::Do { .. } => {}
        }
    }

    fn is_leaving(&mut self, client: &str) -> bool {
        let node = self.world.find(client).map(|it| &self.world.nodes[it]);
        node.is_some_and(|it| it.ending == ExpectedExit::InOrder && !it.is_down())
    }

    fn poll(&mut self, until: Duration, delivery: Delivery, observed: &mut Vec<Observation>) {
        if delivery == Delivery::Immediate {
            return self.observe_into(until, observed, |world| world.inbox.is_empty());
        }
        let mut gathered = 0;
        // Node events carry their own timestamp. Any other observation must be returned when it occurs.
        let is_report = |observation: &Observation| matches!(observation, Observation::Node { .. });
        self.observe_into(until, observed, |world| {
            let new = &world.inbox[gathered..];
            gathered = world.inbox.len();
            new.iter().all(is_report)
        });
    }
}
