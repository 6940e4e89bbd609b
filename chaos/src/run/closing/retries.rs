//! Sends the operations of failing services through client processes, until each service has answered.

use std::time::Duration;

use super::attendance::{Register, is_write};
use super::context::{Context, ProcessId};
use super::interface::{Completion, Recipient, Request};
use super::partitions::{Partitions, deliveries};
use super::probe::Probe;
use super::rotation::Rotation;
use super::services::Services;
use crate::saved::record::{Fact, Retries, Service};
use crate::workload::{OpKind, Operation, Outcome};

/// After this many errors in a row, a consumer's process is left to the retries of clients: its server may no longer lead.
const MAX_CONSUMER_ERRORS: u32 = 3;

/// Retries each stalled queue and partition through its consumers.
pub(super) fn of_deliveries(
    services: &Services,
    partitions: &Partitions,
    context: &Context,
) -> Round {
    let mut round = Round::new(context.now);
    for (service, dequeue, consumers) in services.stalled_queues() {
        let mut consumers = consumers.to_vec();
        consumers.retain(|consumer| context.has_process(consumer));
        round.add(service, &[dequeue], &consumers);
    }
    for key in partitions.stalled() {
        let service = Service::Delivery {
            key: key.as_str().into(),
        };
        round.add(service, &[], &[]);
        for (consumer, operations) in partitions.retries(key) {
            if context.has_process(&consumer) {
                round.add_sender(&consumer, &operations);
            }
        }
    }
    round
}

/// Kills the first server, and asks the others for the writes of a roll call, or else for its reads.
pub(super) fn of_takeover(register: &Register, probe: &mut Probe, context: &mut Context) -> Round {
    let has_writes = register.targets(probe).into_iter().any(is_write);
    let operations = register.operations(has_writes, probe);
    register.start_probe(probe, context);
    context.request(Request::KillFounder);
    // The founder may answer before it dies.
    let founder = &context.cluster.servers[0].name;
    let others = probe.processes(|server| server != Some(founder));
    let mut round = Round::new(context.now);
    round.add(Service::Takeover, &operations, &others);
    round
}

/// The time that a step still gets after its limit. It restarts with each progress, and does not run while the probe starts.
#[derive(Debug, Default)]
pub(super) struct Grace {
    pub since: Duration,
}

impl Grace {
    pub fn is_over(&mut self, length: Duration, probe: &Probe, context: &Context) -> bool {
        if probe.is_starting(context) {
            self.since = context.now;
        }
        context.now >= self.since + length
    }
}

/// The retries of one step.
#[derive(Debug)]
pub(super) struct Round {
    /// `None` for a service that turned out not to be due.
    services: Vec<Option<Retries>>,
    senders: Vec<Sender>,
    grace: Grace,
}

/// A client process that retries services.
#[derive(Debug, Default)]
struct Sender {
    process: ProcessId,
    /// Each with the index of its service.
    operations: Vec<(usize, Operation)>,
    rotation: Rotation,
    /// The number of errors in a row.
    errors: u32,
}

impl Round {
    pub fn new(now: Duration) -> Round {
        Round {
            services: Vec::new(),
            senders: Vec::new(),
            grace: Grace { since: now },
        }
    }

    /// Adds a service, which recovers when one of the processes gets an answer to one of the operations.
    pub fn add(&mut self, service: Service, operations: &[Operation], processes: &[ProcessId]) {
        self.services.push(Some(Retries {
            service,
            attempts: 0,
            has_recovered: false,
            error: None,
        }));
        for process in processes {
            self.add_sender(process, operations);
        }
    }

    /// Lets a process retry the service that was added last.
    fn add_sender(&mut self, process: &ProcessId, operations: &[Operation]) {
        let known = self
            .senders
            .iter()
            .position(|sender| sender.process == *process);
        let position = known.unwrap_or_else(|| {
            self.senders.push(Sender {
                process: process.clone(),
                ..Sender::default()
            });
            self.senders.len() - 1
        });
        let index = self.services.len() - 1;
        let own = operations
            .iter()
            .map(|operation| (index, operation.clone()));
        self.senders[position].operations.extend(own);
    }

    /// Whether some service still needs an answer, and has a process and the time to get it.
    pub fn goes_on(
        &mut self,
        is_late: bool,
        grace: Duration,
        probe: &Probe,
        context: &Context,
    ) -> bool {
        let is_over = self.grace.is_over(grace, probe, context) && is_late;
        let mut operations = self.senders.iter().flat_map(|sender| &sender.operations);
        !is_over && operations.any(|(index, _)| is_failing(&self.services[*index]))
    }

    /// Whether a retry is in flight.
    pub fn is_waiting(&self) -> bool {
        self.senders
            .iter()
            .any(|sender| sender.rotation.is_waiting())
    }

    /// Sends the operations that are due, and returns them.
    pub fn send_due(&mut self, probe: &mut Probe, context: &mut Context) -> Vec<Operation> {
        let mut sent = Vec::new();
        for Sender {
            process,
            operations,
            rotation,
            ..
        } in &mut self.senders
        {
            let is_pending = |turn: usize| is_failing(&self.services[operations[turn].0]);
            if let Some(turn) = rotation.due_turn(context.now, operations.len(), is_pending)
                && context.is_free(process)
                && let (index, operation) = &operations[turn]
                && let Some(retries) = &mut self.services[*index]
            {
                let operation = match retries.service {
                    // The write must store what the deletion deletes.
                    Service::Deletion { .. } => operation.clone(),
                    _ => probe.ops.renew(operation.clone()),
                };
                let id = context.send(&process.0, Recipient::Process(process.1), operation.clone());
                rotation.begin(turn, id);
                retries.attempts += 1;
                sent.push(operation);
            }
        }
        sent
    }

    pub fn complete(&mut self, now: Duration, done: &Completion) {
        // A poll asks for several partitions, whichever it was sent for.
        for retries in self.services.iter_mut().flatten() {
            if let (Service::Delivery { key }, false) = (&retries.service, retries.has_recovered)
                && deliveries(done).any(|(partition, _)| key == partition)
            {
                (retries.has_recovered, self.grace.since) = (true, now);
            }
        }
        let mut senders = self.senders.iter_mut();
        let Some((turn, sender)) =
            senders.find_map(|sender| Some((sender.rotation.complete(done.id)?, sender)))
        else {
            return;
        };
        sender.errors = if done.is_error { sender.errors + 1 } else { 0 };
        let slot = &mut self.services[sender.operations[turn].0];
        if let Some(retries) = slot.as_mut().filter(|retries| !retries.has_recovered) {
            retries.error = done.error.clone().or(retries.error.take());
            retries.has_recovered = shows_recovery(done, &retries.service);
            match retries.service {
                _ if retries.has_recovered => self.grace.since = now,
                // The lock is no longer provably free.
                Service::Lock { .. } if done.outcome == Outcome::Unknown => *slot = None,
                Service::Delivery { .. } if sender.errors >= MAX_CONSUMER_ERRORS => {
                    sender.operations.clear()
                }
                _ => {}
            }
        }
        let mut later = sender.operations.iter().skip(turn + 1);
        if !later.any(|(index, _)| is_failing(&self.services[*index])) {
            sender.rotation.pause(now);
        }
    }

    /// The services that have recovered, and those that were tried to the end.
    pub fn finish(self) -> impl Iterator<Item = Retries> {
        let services = self.services.into_iter().enumerate();
        services.filter_map(move |(index, retries)| {
            let mut operations = self.senders.iter().flat_map(|sender| &sender.operations);
            let has_sender = operations.any(|(service, _)| *service == index);
            retries.filter(|retries| retries.has_recovered || (has_sender && retries.attempts > 0))
        })
    }

    pub fn report(self, context: &mut Context) {
        for retries in self.finish() {
            context.report(Fact::Retries(retries));
        }
    }
}

fn shows_recovery(done: &Completion, service: &Service) -> bool {
    match service {
        Service::Lock { .. } | Service::Takeover => done.outcome == Outcome::Ok,
        Service::Delivery { .. } => done.operation.function == OpKind::Dequeue && done.has_value,
        Service::Deletion { function } => done.operation.function == *function && !done.is_error,
        Service::Key { .. } | Service::Client { .. } => !done.is_error,
    }
}

fn is_failing(retries: &Option<Retries>) -> bool {
    retries
        .as_ref()
        .is_some_and(|retries| !retries.has_recovered)
}
