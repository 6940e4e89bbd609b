//! Drives the state machine of the closing phase, `paxosctl_engine::run::closing`, which also covers the roll calls, the probe and the
//! final reads.
//!
//! Nothing is decided here: `snapshot` describes the cluster to the state machine, and `requests` executes what it returns.

mod requests;
mod snapshot;

use std::time::Duration;

use paxosctl_engine::plan::{Load, Plan};
use paxosctl_engine::run::closing::{Closing, Input};
use paxosctl_engine::saved::record::StuckClient;
use paxosctl_engine::under_test::{ClosingStage, Observation, StageStatus};
use serde_json::Value as Json;

use super::client::{ClientPool, Worker, lane_count};
use super::error::StartError;
use super::faults::Faults;
use super::journal::Journal;
use super::node_map::{NodeMap, ProcessShare};
use super::nodes::Nodes;
use crate::backend::common::final_read_ops::FinalReadOps;
use crate::backend::common::load::OpSource;
use crate::clock::monotonic;
use requests::Executor;
use snapshot::snapshot;

#[derive(Debug)]
pub struct Ending {
    closing: Closing,
    executor: Executor,
    /// The client processes that were replaced so far.
    stuck: Vec<StuckClient>,
}

impl Ending {
    pub fn new(plan: &Plan, map: &NodeMap) -> Ending {
        let lanes = (0..lane_count(&map.probe, map) as u32).map(|process| {
            let share = ProcessShare {
                only_server: None,
                process,
                concurrency: 1,
            };
            map.own_server_name(&map.probe, share)
        });
        Ending {
            closing: Closing::new(plan, &map.description, lanes.collect()),
            executor: Executor::new(FinalReadOps::new(plan.workload)),
            stuck: Vec::new(),
        }
    }

    /// Begins or continues the first roll call and the start of the probe. Returns whether they go on.
    ///
    /// # Errors
    /// The probe's client cannot be started.
    pub fn poll_startup(
        &mut self,
        nodes: &mut Nodes,
        clients: &mut ClientPool,
        faults: &Faults,
        journal: &mut Journal,
    ) -> Result<bool, StartError> {
        let status = self.advance(
            ClosingStage::Startup,
            false,
            nodes,
            clients,
            faults,
            journal,
        );
        match self.executor.take_start_error() {
            Some(error) => Err(error),
            None => Ok(matches!(status, StageStatus::Awaits(_))),
        }
    }

    pub fn begin_run(&mut self, at: Duration) {
        self.closing.begin_run(at);
    }

    pub fn note_fault(&mut self) {
        self.closing.on_fault(monotonic());
    }

    pub fn note_load(&mut self, name: &str, load: &Load) {
        self.closing.on_load(name, load);
    }

    /// Includes a key in the final reads, even if no operation on it is invoked.
    pub fn record_key(&mut self, key: &Json) {
        self.executor.reads.record_key(key);
    }

    /// Notes the operations that the plan's clients have invoked by themselves.
    pub fn observe(&mut self, observed: &[Observation]) {
        for observation in observed {
            if let Observation::Call(call) = observation {
                self.executor.reads.record_op(&call.operation);
                self.closing.on_invocation(&call.operation);
            }
        }
    }

    /// Reads the probe's responses, and passes the completions of all clients to the state machine.
    pub fn collect(&mut self, nodes: &Nodes, clients: &mut ClientPool, journal: &mut Journal) {
        self.executor.pump(nodes, journal);
        let (now, origin) = (monotonic(), journal.origin());
        for stuck in &mut self.stuck {
            stuck.is_silent = false;
        }
        for worker in clients.iter_mut().chain(&mut self.executor.probe) {
            let may_block =
                |operation: &_, has_received| self.closing.may_block(operation, has_received);
            worker
                .client
                .track_stuck(origin, &mut self.stuck, may_block);
            for done in worker.completions.drain(..) {
                self.closing
                    .on_completion(now, &worker.client.name, done, &nodes.map().absent);
            }
        }
    }

    /// Sends the operations that are due.
    pub fn tick(
        &mut self,
        nodes: &mut Nodes,
        clients: &mut ClientPool,
        faults: &Faults,
        journal: &mut Journal,
    ) {
        if self.closing.needs_tick(monotonic()) {
            self.call(nodes, clients, faults, journal, Closing::tick);
        }
    }

    /// Begins or continues a stage. `is_late` says whether its time limit has passed.
    pub fn advance(
        &mut self,
        stage: ClosingStage,
        is_late: bool,
        nodes: &mut Nodes,
        clients: &mut ClientPool,
        faults: &Faults,
        journal: &mut Journal,
    ) -> StageStatus {
        if stage == ClosingStage::Watches {
            self.adopt_watches(clients);
        }
        self.call(nodes, clients, faults, journal, |closing, input| {
            closing.advance(stage, is_late, input)
        })
    }

    /// Ends the loads that hold watches, and revives their clients for the final polls.
    fn adopt_watches(&mut self, clients: &mut ClientPool) {
        for worker in clients.iter_mut() {
            if let OpSource::Load(load) = &mut worker.source
                && let Some(watches) = load.take_watches()
            {
                self.closing.adopt_watches(&worker.client.name, watches);
                worker.source = OpSource::default();
                worker.client.allow_restart();
            }
        }
    }

    pub fn begin_final_reads(
        &mut self,
        nodes: &mut Nodes,
        clients: &mut ClientPool,
        faults: &Faults,
        journal: &mut Journal,
    ) {
        let reads = self.executor.reads.all();
        self.call(nodes, clients, faults, journal, |closing, input| {
            closing.begin_final_reads(&reads, input)
        });
    }

    /// Whether the plan has left every member able to work.
    pub fn are_members_able(&self, nodes: &Nodes, clients: &ClientPool, faults: &Faults) -> bool {
        let cluster = snapshot(nodes, clients, self.probe(), faults, &self.stuck);
        self.closing.are_members_able(&cluster)
    }

    /// The probe's client, while it runs. It is not in the pool, so no fault selects it.
    pub fn probe(&self) -> Option<&Worker> {
        self.executor.probe.as_ref()
    }

    /// The monotonic time at which the probe sends its next operation.
    pub fn next_due(&self) -> Option<Duration> {
        self.closing.next_due()
    }

    /// Calls the state machine with a snapshot of the cluster, and executes its requests.
    fn call<T>(
        &mut self,
        nodes: &mut Nodes,
        clients: &mut ClientPool,
        faults: &Faults,
        journal: &mut Journal,
        method: impl FnOnce(&mut Closing, Input) -> T,
    ) -> T {
        let mut requests = Vec::new();
        let input = Input {
            now: monotonic(),
            cluster: &snapshot(
                nodes,
                clients,
                self.executor.probe.as_ref(),
                faults,
                &self.stuck,
            ),
            next_id: &mut || journal.ids().next_id(),
            requests: &mut requests,
        };
        let result = method(&mut self.closing, input);
        self.executor.execute(requests, nodes, clients, journal);
        result
    }
}
