//! The clients of a plan, each with its processes and its source of operations.

pub(crate) mod malformed_log;
mod node;
mod refusals;
mod restored_keys;
mod spread;
mod worker;

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_engine::plan::{Load, Plan};
use paxosctl_engine::system::Description;
use paxosctl_engine::under_test::{NodeChange, Observation};
use paxosctl_engine::workload::{Operation, SharedKeys};

use super::error::StartError;
use super::journal::Journal;
use super::node_map::split_name;
use super::nodes::Nodes;
use crate::backend::common::load::{self, OpSource, RunningLoad};
use crate::clock::monotonic;
use crate::process::wait::not_started;
use refusals::RefusalWatch;
use restored_keys::RestoredKeys;

pub use node::{Client, ClientKind};
pub use paxosctl_engine::run::closing::CLIENT_TIMEOUT;
pub use spread::lane_count;
pub use worker::Worker;

#[derive(Debug)]
pub struct ClientPool {
    workers: Vec<Worker>,
    /// The number of the plan's loads.
    loads: u64,
    shared_keys: SharedKeys,
    /// The longest time that a client has taken to become ready.
    longest_startup: Duration,
    /// The time of submission of each operation whose client was still starting, by its id.
    early_ops: BTreeMap<u64, Duration>,
    refusals: RefusalWatch,
    restored_keys: RestoredKeys,
}

impl ClientPool {
    pub fn new(plan: &Plan, description: &Description) -> ClientPool {
        ClientPool {
            workers: Vec::new(),
            loads: load::count(plan),
            shared_keys: load::shared_keys(plan),
            longest_startup: Duration::ZERO,
            early_ops: BTreeMap::new(),
            refusals: RefusalWatch::new(description),
            restored_keys: RestoredKeys::new(plan),
        }
    }

    pub fn get(&self, name: &str) -> Option<&Worker> {
        self.iter().find(|worker| worker.client.name == name)
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut Worker> {
        self.iter_mut().find(|worker| worker.client.name == name)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Worker> {
        self.workers.iter()
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Worker> {
        self.workers.iter_mut()
    }

    /// Removes a client. Dropping it kills its processes.
    pub fn remove(&mut self, name: &str) -> Option<Worker> {
        let index = self.iter().position(|worker| worker.client.name == name)?;
        Some(self.workers.remove(index))
    }

    pub fn clear(&mut self) {
        self.workers.clear();
    }

    pub fn longest_startup(&self) -> Duration {
        self.longest_startup
    }

    /// The time from which an operation has waited for its client to start, if it has.
    pub fn awaited_since(&self, id: u64) -> Option<Duration> {
        self.early_ops.get(&id).copied()
    }

    pub fn note_fault(&mut self) {
        self.refusals.note_fault();
    }

    pub fn set_restoring(&mut self, is_restoring: bool) {
        self.restored_keys.set_restoring(is_restoring);
    }

    /// The reason that the clients cannot test the system, which ends the run.
    pub fn failure(&self) -> Option<&String> {
        self.refusals.refusal.as_ref()
    }

    pub fn abort_run(&mut self, reason: String) {
        self.refusals.refusal = Some(reason);
    }

    /// Starts an idle client with this many concurrent sessions.
    ///
    /// # Errors
    /// Its program cannot be started.
    pub fn join(&mut self, name: &str, sessions: u32, nodes: &Nodes) -> Result<(), StartError> {
        if self.get(name).is_none() {
            let source = OpSource::Single(Default::default());
            let worker = Worker::start(name, ClientKind::Plan(sessions), source, nodes)?;
            self.workers.push(worker);
        }
        Ok(())
    }

    /// Queues one of the plan's single operations. A client that is down refuses it.
    pub fn submit(&mut self, name: &str, id: u64, operation: Operation, journal: &mut Journal) {
        if self
            .get(name)
            .is_some_and(|worker| worker.client.is_starting)
        {
            self.early_ops.insert(id, journal.now());
        }
        match self.get_mut(name) {
            Some(Worker {
                client,
                source: OpSource::Single(waiting),
                ..
            }) if !client.is_down => waiting.push_back((id, operation)),
            _ => journal.push(Observation::Refused { id }),
        }
    }

    pub fn start_load(&mut self, name: &str, load: &Load, nodes: &Nodes, journal: &mut Journal) {
        let index = name.trim_start_matches("load").parse::<u64>().unwrap_or(1) - 1;
        let mut generated =
            RunningLoad::new(load, nodes.map().workload, (index, self.loads), monotonic());
        if nodes.description().is_sharded() {
            generated.name_keys();
        }
        if nodes.map().claim().allows_stale_reads() {
            // A key that is not written for a while reveals a loss in the final reads.
            generated.rest_keys(&self.shared_keys);
        }
        let source = OpSource::Load(Box::new(generated));
        if let Err(error) = self.join(name, load.clients, nodes) {
            journal.push(not_started(name, &error));
            let name = name.to_owned();
            journal.push(Observation::LoadDone { name });
        }
        if let Some(worker) = self.get_mut(name) {
            worker.source = source;
        }
    }

    /// Kills a client as a fault. `None` if there is no such client.
    pub fn kill(&mut self, name: &str, journal: &mut Journal) -> Option<NodeChange> {
        let worker = self.get_mut(split_name(name).0)?;
        if worker.client.is_down {
            return Some(NodeChange::noop(name, "it is down"));
        }
        worker.stop(journal.origin(), journal.inbox_mut());
        Some(NodeChange::Exited {
            node: name.to_owned(),
            status: "signal 9".into(),
        })
    }

    /// Lets a client start processes again, if there is such a client. Returns whether it was down.
    pub fn restart(&mut self, name: &str) -> Option<bool> {
        let client = &mut self.get_mut(name)?.client;
        let was_down = client.is_down;
        if was_down {
            client.allow_restart();
        }
        Some(was_down)
    }

    /// Collects the responses, and invokes the operations that are due.
    pub fn pump(&mut self, nodes: &Nodes, journal: &mut Journal) {
        let origin = journal.origin();
        self.restored_keys.observe_nodes(nodes);
        for worker in &mut self.workers {
            let mut observed = Vec::new();
            worker.pump(
                origin,
                nodes.map(),
                |operation| self.restored_keys.admit(operation),
                journal.ids(),
                &mut observed,
            );
            self.restored_keys.observe(&observed);
            worker.track_outage(origin, &mut journal.circumstances_mut().client_outages);
            if worker.is_recorded {
                self.refusals.inspect(&worker.client.name, &observed);
                journal.extend(observed);
            }
            if let Some(ready) = worker.client.ready {
                self.longest_startup = self.longest_startup.max(ready - worker.client.started);
            }
            if worker.source.is_just_done(monotonic()) {
                let name = worker.client.name.clone();
                journal.push(Observation::LoadDone { name });
            }
        }
    }

    /// The monotonic time at which an operation is next due, unless a response comes first.
    pub fn next_due(&self, now: Duration) -> Option<Duration> {
        let free = self.iter().filter(|worker| worker.client.is_free());
        free.filter_map(|worker| worker.source.next_due(now)).min()
    }
}
