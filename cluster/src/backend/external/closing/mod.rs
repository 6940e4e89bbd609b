//! The closing phase: retries each service that worked earlier and failed at the end of the traffic. docs/checks.md defines it.
//!
//! Each kind of service has a control, so that a failure has only one explanation. Keys and locks are retried through new client
//! processes on all servers, since the plan's clients may be left on followers. A client process is retried only with an operation that
//! its server answers in the roll call.

mod clients;
pub(super) mod error_rate;
mod partitions;
mod retries;
mod services;

use std::collections::BTreeMap;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::plan::probe::Target;
use paxosctl_engine::plan::{Load, Plan};
use paxosctl_engine::saved::record::{Fact, Service, StuckClient};
use paxosctl_engine::system::ClientRoute;
use paxosctl_engine::under_test::{ClosingStep, Observation};
use paxosctl_engine::workload::{Call, ModelExt, OpKind, Operation, SessionState};

use super::ExternalBackend;
use super::client::OP_TIMEOUT;
use super::node_map::READER;
use super::roll_call::MIN_FINAL_TIME;
use super::server::Server;
use super::worker::Completion;
use crate::clock::monotonic;
use partitions::Partitions;
use retries::Round;
use services::Services;

pub use error_rate::{CumulativeSum, FIRST_OPERATIONS, LoadErrors, Route};

#[derive(Debug, Default)]
pub(super) struct Closing {
    /// Whether the plan allows operations beyond the roll call.
    may_retry: bool,
    are_clients_pinned: bool,
    limits_recoveries: bool,
    has_killed_founder: bool,
    services: Services,
    partitions: Partitions,
    loads: BTreeMap<String, LoadErrors>,
    /// The loads so far, without their seeds and lengths.
    shapes: Vec<(Load, String)>,
    /// The resumed load, until its rate is back.
    resumed: Option<(String, CumulativeSum)>,
    /// The step in progress, or the last one.
    step: Option<ClosingStep>,
    round: Option<Round>,
    /// The routes that the roll call has shown to work.
    controls: Vec<Route>,
    /// The failures of clients, which stand if a second roll call confirms their controls.
    failed_clients: Vec<(Vec<Route>, Fact)>,
    stuck: Vec<StuckClient>,
}

impl Closing {
    pub fn new(plan: &Plan) -> Closing {
        let route = plan.system.description().map(|it| it.client_route(&[]));
        Closing {
            may_retry: plan.probe != Some(false),
            are_clients_pinned: route == Some(ClientRoute::Assigned),
            limits_recoveries: plan.expect.recovered_within.is_some(),
            ..Closing::default()
        }
    }

    pub fn note_load(&mut self, name: &str, load: &Load) {
        let shape = Load {
            seed: 0,
            lasts: Duration::ZERO,
            ..load.clone()
        };
        let first = self.shapes.iter().find(|(other, _)| *other == shape);
        let errors = first.map(|(_, first)| self.loads[first].successor());
        self.loads
            .insert(name.to_owned(), errors.unwrap_or_default());
        self.shapes.push((shape, name.to_owned()));
    }

    pub fn note_fault(&mut self) {
        self.services.has_faulted = true;
    }

    pub fn invoke(&mut self, call: &Call) {
        if call.client != READER {
            self.services.invoke(&call.operation);
        }
    }

    /// Whether the final reads are over.
    fn is_after_history(&self) -> bool {
        self.step.is_some_and(|step| step != ClosingStep::Consumers)
    }

    /// An operation of this kind that has succeeded for the plan's clients.
    pub fn served(&self, is_write: bool) -> Option<&Operation> {
        self.services.served(is_write).filter(|_| self.may_retry)
    }
}

impl ExternalBackend {
    /// Notes the operations that have completed, and sends the retries that are due.
    pub(super) fn pump_closing(&mut self) {
        let (since, mut completions) = (self.journal.origin(), Vec::new());
        (self.closing.stuck.iter_mut()).for_each(|stuck| stuck.is_silent = false);
        for worker in self.clients.iter_mut().chain(&mut self.probe.worker) {
            let Closing {
                services,
                limits_recoveries,
                stuck,
                ..
            } = &mut self.closing;
            // Such a request may block by design. It would later take an element or a lock that nobody receives.
            let may_block = |operation: &Operation, has_received: bool| match operation.function {
                OpKind::Dequeue => {
                    !(*limits_recoveries && has_received && services.has_waiting_element(operation))
                }
                function => matches!(function, OpKind::Poll | OpKind::Acquire),
            };
            worker.client.track_stuck(since, stuck, may_block);
            if !worker.completions.is_empty() {
                completions.push((
                    worker.client.name.clone(),
                    std::mem::take(&mut worker.completions),
                ));
            }
        }
        for (client, completions) in completions {
            (completions.into_iter()).for_each(|done| self.note_completion(&client, done));
        }
        self.count_first_answers();
        self.send_retries();
        // No plan has asked the other servers to survive that.
        if self.closing.has_killed_founder {
            self.journal
                .retain(|seen| !matches!(seen, Observation::Died { .. }));
        }
    }

    fn note_completion(&mut self, client: &str, done: Completion) {
        self.note_error_rate(client, &done);
        let closing = &mut self.closing;
        (closing.round.iter_mut()).for_each(|round| round.complete(&done));
        match client {
            _ if closing.is_after_history() => {}
            READER => closing.services.complete_final_read(done),
            // The probe's elements wait like any others, but its own key is no service.
            _ if client == self.probe.name && done.operation.function != OpKind::Enqueue => {}
            _ => {
                // The retries of a partition write.
                if self.nodes.map().workload.spec().session == SessionState::Consumer
                    && self.probe.may_write
                {
                    closing.partitions.complete(client, &done);
                }
                closing.services.complete(client, done);
            }
        }
    }

    /// Whether a server need not answer after the run: it was removed, has exited, or needs an operator.
    pub(super) fn is_exempt(&self, index: usize) -> bool {
        let server = &self.nodes.servers()[index];
        self.needs_operator(index) || !server.is_up(None) || self.nodes.is_absent(&server.name)
    }

    pub(super) fn needs_operator(&self, index: usize) -> bool {
        (self.nodes.servers()[index].spec.options.needs_operator
            && self.closing.services.has_faulted)
            || self.faults.has_disk_error(&self.nodes.servers()[index])
    }

    /// Whether the plan has left every member able to work. Otherwise any key may depend on a server that is not.
    pub(super) fn are_members_able(&self) -> bool {
        let is_member = |server: &str| {
            !self
                .nodes
                .map()
                .absent
                .iter()
                .any(|absent| absent == server)
        };
        let layout = &self.nodes.map().layout;
        (0..self.nodes.servers().len())
            .all(|index| !self.is_exempt(index) || !is_member(&self.nodes.servers()[index].name))
            && (!layout.is_structured || layout.has_quorums(is_member))
    }

    /// Advances a step, and returns whether it goes on. `is_late` says whether its time limit has passed.
    pub(super) fn advance_closing(&mut self, step: ClosingStep, is_late: bool) -> bool {
        if self.closing.step.replace(step) != Some(step) {
            self.begin_step_of_closing(step);
        }
        let goes_on = match step {
            ClosingStep::Servers => self.last_roll_call(is_late),
            ClosingStep::StuckClients => {
                !is_late && self.stuck_clients().any(|stuck| stuck.is_silent)
            }
            _ => self.is_retrying(is_late),
        };
        if !goes_on {
            self.end_step_of_closing(step);
        }
        goes_on
    }

    fn begin_step_of_closing(&mut self, step: ClosingStep) {
        let may_retry = self.closing.may_retry && self.are_members_able();
        let mut round = Round::new();
        match step {
            ClosingStep::Consumers if may_retry => {
                for (service, dequeue, consumers) in self.closing.services.stalled_queues() {
                    let mut consumers = consumers.to_vec();
                    consumers.retain(|(client, process)| self.has_process(client, *process));
                    round.add(service, &[dequeue], &consumers);
                }
                let partitions = &self.closing.partitions;
                for key in partitions.stalled() {
                    round.add(
                        Service::Delivery {
                            key: key.as_str().into(),
                        },
                        &[],
                        &[],
                    );
                    for (consumer, operations) in partitions.retries(key) {
                        if self.has_process(&consumer.0, consumer.1) {
                            round.add_sender(&consumer, &operations);
                        }
                    }
                }
            }
            ClosingStep::Keys => {
                (self.clients.iter_mut()).for_each(|worker| worker.is_recorded = false);
                let mut keys = self.closing.services.failing_keys();
                keys.retain(|_| may_retry);
                let failing = self.failing_clients();
                if self.prepare_last_roll_call(!failing.is_empty()) || !keys.is_empty() {
                    // A server may take only one connection at a time.
                    self.clients.retain(|it| {
                        failing.contains(&it.client.name) || it.client.has_stuck_process()
                    });
                }
                let lanes = if keys.is_empty() {
                    Vec::new()
                } else {
                    self.start_askers()
                };
                for (service, operations) in keys {
                    round.add(service, &operations, &lanes);
                }
            }
            ClosingStep::Clients if may_retry => self.begin_client_retries(&mut round),
            ClosingStep::ErrorRates if may_retry && self.closing.failed_clients.is_empty() => {}
            ClosingStep::Takeover if self.closing.may_retry && self.can_take_over() => {
                let is_write = matches!(self.roll_call_targets()[..], [Target::Write(_), ..]);
                let operations = self.roll_call_ops(is_write);
                let mut lanes = self.start_askers();
                // The first server may answer before it dies.
                lanes.retain(|(client, lane)| {
                    self.lane_server(client, *lane).as_ref() != Some(&self.nodes.servers()[0].name)
                });
                self.nodes.servers_mut()[0].signal(None, Signal::SIGKILL);
                self.closing.has_killed_founder = true;
                round.add(Service::Takeover, &operations, &lanes);
            }
            _ => return,
        }
        self.closing.round = Some(round);
    }

    fn has_process(&self, client: &str, process: usize) -> bool {
        let mut workers = self.clients.iter();
        workers.any(|worker| worker.client.name == client && worker.client.has_process(process))
    }

    /// Whether the servers that have joined are a quorum without the first.
    fn can_take_over(&self) -> bool {
        let is_member = |server: &&Server| !self.nodes.is_absent(&server.name);
        let others = self.nodes.servers().iter().skip(1).filter(is_member);
        let running = Vec::from_iter(others.filter(|it| it.is_up(None)).map(|it| &*it.name));
        match self.nodes.map().layout.is_structured {
            true => self
                .nodes
                .map()
                .layout
                .has_quorums(|server| running.contains(&server)),
            false => 2 * running.len() > self.nodes.servers().iter().filter(is_member).count(),
        }
    }

    /// The operations of the roll call that write, or those that read.
    fn roll_call_ops(&mut self, is_write: bool) -> Vec<Operation> {
        let targets = self.roll_call_targets().into_iter();
        let targets = targets.filter(|target| matches!(target, Target::Write(_)) == is_write);
        targets
            .filter_map(|target| self.probe.roll_call_op(target))
            .collect()
    }

    /// Sends the retries that are due. Only those before the final reads enter the history.
    fn send_retries(&mut self) {
        let is_recorded = !self.closing.is_after_history();
        let (now, Some(round)) = (
            monotonic().saturating_sub(self.journal.origin()),
            &mut self.closing.round,
        ) else {
            return;
        };
        round.advance(|sender, service, operation| {
            let mut workers = self.clients.iter_mut().chain(&mut self.probe.worker);
            let worker = workers.find(|worker| worker.client.name == sender.client)?;
            let session = worker.client.aim_at_process(sender.process)?;
            let (id, mut operation) = (self.journal.ids().next_id(), operation.clone());
            if !matches!(service, Service::Deletion { .. }) {
                operation = self.probe.ops.renew(operation);
            }
            let call = worker.call((id, session), &operation, now, self.journal.ids());
            if is_recorded {
                self.closing.services.invoke(&operation);
                self.journal.push(call);
            }
            worker.client.submit(id, session, operation);
            worker.client.flush();
            Some(id)
        });
    }

    fn is_retrying(&mut self, is_late: bool) -> bool {
        let closing = &self.closing;
        if closing.step == Some(ClosingStep::ErrorRates)
            && closing.round.is_some()
            && closing.resumed.is_none()
        {
            self.resume_next_load();
            self.closing.round = Some(Round::new());
        }
        let Some(round) = &mut self.closing.round else {
            return false;
        };
        if self
            .probe
            .worker
            .as_ref()
            .is_some_and(|worker| !worker.client.has_started())
        {
            round.progress_at = monotonic();
        }
        // A client's first retry may have to time out on a dead connection.
        let is_client_step = matches!(
            self.closing.step,
            Some(ClosingStep::Clients | ClosingStep::ErrorRates)
        );
        let least = MIN_FINAL_TIME + OP_TIMEOUT * u32::from(is_client_step);
        let is_over = is_late && monotonic() >= round.progress_at + least;
        if is_over || !(round.is_open() || self.closing.resumed.is_some()) {
            // A dequeue in flight may take an element, which the final reads would miss.
            return round.is_waiting() && !self.closing.is_after_history();
        }
        self.send_retries();
        true
    }

    fn end_step_of_closing(&mut self, step: ClosingStep) {
        if step == ClosingStep::Takeover {
            self.stop_askers();
        }
        for retries in self
            .closing
            .round
            .take()
            .into_iter()
            .flat_map(Round::finish)
        {
            self.record_retries(retries);
        }
        match step {
            ClosingStep::ErrorRates => self.end_client_retries(),
            ClosingStep::Servers => self.confirm_failed_clients(),
            ClosingStep::StuckClients => {
                self.stop_askers();
                for stuck in Vec::from_iter(self.stuck_clients()) {
                    self.journal.report(Fact::StuckClient(stuck));
                }
            }
            _ => {}
        }
    }
}
