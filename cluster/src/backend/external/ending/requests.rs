//! Executes the requests of the state machine, and owns the probe's client.

use std::convert::identity;

use nix::sys::signal::Signal;
use paxosctl_engine::run::closing::{ProbeKind, READER, Recipient, Request};
use paxosctl_engine::under_test::Observation;
use paxosctl_engine::workload::{Call, Operation, Outcome, Return};
use serde_json::Value as Json;

use crate::backend::common::final_read_ops::FinalReadOps;
use crate::backend::common::load::{CompletedOp, OpSource};
use crate::backend::external::client::{ClientKind, ClientPool, Worker};
use crate::backend::external::error::StartError;
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;
use crate::output::note;

#[derive(Debug)]
pub(super) struct Executor {
    pub probe: Option<Worker>,
    /// It learns the key of each operation that enters the history.
    pub reads: FinalReadOps,
    /// The calls and returns of the first roll call, which enter the history only on request.
    withheld: Vec<Observation>,
    /// The reason that the probe's client did not start before the run.
    start_error: Option<StartError>,
    has_killed_founder: bool,
}

impl Executor {
    pub fn new(reads: FinalReadOps) -> Executor {
        Executor {
            probe: None,
            reads,
            withheld: Vec::new(),
            start_error: None,
            has_killed_founder: false,
        }
    }

    pub fn take_start_error(&mut self) -> Option<StartError> {
        self.start_error.take()
    }

    /// Reads the probe's responses, and drops the exits that do not count.
    pub fn pump(&mut self, nodes: &Nodes, journal: &mut Journal) {
        if let Some(probe) = &mut self.probe {
            let mut observed = Vec::new();
            probe.pump(
                journal.origin(),
                nodes.map(),
                identity,
                journal.ids(),
                &mut observed,
            );
            let is_recorded = probe.is_recorded;
            self.record(observed, is_recorded, journal);
        }
        if self.has_killed_founder {
            journal.retain(|observed| !matches!(observed, Observation::Died { .. }));
        }
    }

    pub fn execute(
        &mut self,
        requests: Vec<Request>,
        nodes: &mut Nodes,
        clients: &mut ClientPool,
        journal: &mut Journal,
    ) {
        for request in requests {
            match request {
                Request::Send {
                    id,
                    client,
                    recipient,
                    operation,
                } => {
                    let probe = self
                        .probe
                        .as_mut()
                        .filter(|probe| probe.client.name == client);
                    if let Some(worker) = probe.or_else(|| clients.get_mut(&client)) {
                        let observed = send(worker, id, recipient, operation, journal);
                        let is_recorded = worker.is_recorded;
                        self.record(observed, is_recorded, journal);
                    }
                }
                Request::StartProbe(kind) => self.start_probe(kind, nodes, clients, journal),
                Request::StartReader { server, sessions } => {
                    nodes.assign_server(READER, server);
                    if let Err(error) = clients.join(READER, sessions, nodes) {
                        // The checks report the missing reads.
                        note(&format!("warning: the final reads cannot run: {error}"));
                        journal.push(Observation::AllRead);
                    }
                }
                Request::StopClient(name) => self.stop_client(&name, clients, journal),
                Request::ResumeLoad { client, unpaced } => {
                    if let Some(Worker {
                        source: OpSource::Load(load),
                        ..
                    }) = clients.get_mut(&client)
                    {
                        load.resume(monotonic(), unpaced);
                    }
                }
                Request::StopLoad(client) => {
                    if let Some(worker) = clients.get_mut(&client) {
                        worker.source = OpSource::default();
                    }
                }
                Request::KillAbsent(name) => {
                    let mut servers = nodes.servers_mut().iter_mut();
                    if let Some(server) = servers.find(|server| server.name == name) {
                        server.signal(None, Signal::SIGKILL);
                    }
                }
                Request::KillFounder => {
                    nodes.servers_mut()[0].signal(None, Signal::SIGKILL);
                    self.has_killed_founder = true;
                }
                Request::Backdate { id, key } => self.backdate(id, key, journal),
                Request::EndFinalReads => journal.push(Observation::AllRead),
                Request::CloseHistory => {
                    for worker in clients.iter_mut() {
                        worker.is_recorded = false;
                        if let OpSource::Single(queued) = &mut worker.source {
                            queued.clear();
                        }
                    }
                }
                Request::Report(fact) => journal.report(fact),
                Request::ReportRollCall(record) => {
                    journal.circumstances_mut().roll_call = Some(record)
                }
            }
        }
        for worker in clients.iter_mut().chain(&mut self.probe) {
            worker.client.flush();
        }
    }

    fn start_probe(
        &mut self,
        kind: ProbeKind,
        nodes: &Nodes,
        clients: &mut ClientPool,
        journal: &Journal,
    ) {
        let client_kind = match kind {
            ProbeKind::Stream => ClientKind::Probe,
            ProbeKind::RollCall => ClientKind::RollCall,
            ProbeKind::Control => ClientKind::Control,
        };
        let map = nodes.map();
        match Worker::start(&map.probe, client_kind, OpSource::default(), nodes) {
            Ok(worker) => self.probe.insert(worker).is_recorded = kind == ProbeKind::Stream,
            Err(error) if journal.began_at().is_none() => self.start_error = Some(error),
            Err(error) => clients.abort_run(format!(
                "the servers cannot be asked after the run: {error}"
            )),
        }
    }

    fn stop_client(&mut self, name: &str, clients: &mut ClientPool, journal: &mut Journal) {
        let probe = self.probe.take_if(|probe| probe.client.name == name);
        if let Some(mut worker) = probe.or_else(|| clients.remove(name)) {
            let mut abandoned = Vec::new();
            worker.stop(journal.origin(), &mut abandoned);
            self.record(abandoned, worker.is_recorded, journal);
        }
    }

    fn record(&mut self, observed: Vec<Observation>, is_recorded: bool, journal: &mut Journal) {
        if is_recorded {
            for observation in observed {
                if let Observation::Call(call) = &observation {
                    self.reads.record_op(&call.operation);
                }
                journal.push(observation);
            }
        } else if journal.began_at().is_none() {
            self.withheld.extend(observed);
        }
    }

    fn backdate(&mut self, id: u64, key: Option<Json>, journal: &mut Journal) {
        let parts = self
            .withheld
            .iter()
            .filter_map(|observation| match observation {
                Observation::Call(call) if call.id == id => {
                    let operation = Operation {
                        key: key.clone(),
                        ..call.operation.clone()
                    };
                    Some(Observation::Call(Call {
                        operation,
                        ..call.clone()
                    }))
                }
                Observation::Return(response) if response.id == id => {
                    Some(Observation::Return(Return {
                        at_us: 0,
                        ..response.clone()
                    }))
                }
                _ => None,
            });
        let parts = parts.collect();
        self.record(parts, true, journal);
    }
}

/// Queues an operation and returns its call, followed by a failure if the recipient does not accept it.
fn send(
    worker: &mut Worker,
    id: u64,
    recipient: Recipient,
    operation: Operation,
    journal: &mut Journal,
) -> Vec<Observation> {
    let accepted = worker.client.aim_at(recipient);
    let (process, session) = match recipient {
        Recipient::Session(session) => (session as usize, session),
        Recipient::Process(number) | Recipient::Lane(number) => (number, accepted.unwrap_or(0)),
    };
    let mut observed = vec![worker.call((id, session), &operation, journal.now(), journal.ids())];
    if accepted.is_some() {
        worker.client.submit(id, session, operation);
        return observed;
    }
    let unsent = CompletedOp {
        id,
        session,
        process,
        operation,
        outcome: Outcome::Fail,
        value: None,
        error: Some("the client process is not ready".to_owned()),
        failure: None,
        server: None,
        began_with: None,
    };
    worker.record_completions(vec![unsent], journal.origin(), &mut observed);
    observed
}
