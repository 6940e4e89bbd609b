//! The closing phase of an external system, as a state machine without I/O: whatever worked before the faults must work again.
//!
//! [`Closing`] decides every operation that paxosctl sends on its own account. Its driver passes in each [`Completion`], and
//! the time with a [`Snapshot`] of the cluster, and executes the [`Request`]s that come back. The run loop names the
//! [`ClosingStage`] that is due, and says when its time limit has passed. A stage consists of these steps, in this order:
//!
//! | stage | step | module |
//! |---|---|---|
//! | `Startup` | The first roll call finds the servers that answer. Then the probe's client starts. | `roll_call` |
//! | (the traffic) | The probe writes. The plan's operations show which services work, and which fail at the end. | `stream`, `services`, `partitions` |
//! | `Probe` | The probe ends with a write that succeeds after the final heal. | `stream` |
//! | `Deliveries` | The queues and partitions that have stalled are retried. | `retries` |
//! | ([`Closing::begin_final_reads`]) | Everything is read through each server in turn. | `final_reads` |
//! | `Watches` | The open watches are polled until they have caught up. | `final_polls` |
//! | `Services` | The failing keys and locks are retried. | `retries` |
//! | | The last roll call must find as many servers as the first. | `roll_call` |
//! | | The failing client processes are retried. | `clients` |
//! | | Each load whose error rate has risen is resumed. | `clients`, `error_rate` |
//! | | If a client still fails, a second roll call shows whether its server still answers. | `roll_call` |
//! | `StuckClients` | The client processes that were replaced get time to answer. | `clients` |
//! | `Takeover` | The first member of a cluster that has grown is killed, and the others must answer. | `retries` |
//!
//! The results are facts in the history, which `external::check` judges. docs/design/availability.md gives the reasons for the rules.
//!
//! # Invariants
//! - **A service is accused only against a control,** so that its failure has one explanation. Keys and locks are retried through new
//!   client processes on all servers, since the plan's clients may be left on followers. A client is retried only with operations that
//!   its server answers in the roll calls before and after the retries. The control of a delivery is the final reads.
//! - **The operations from `Services` on stay out of the history,** because they write after the final reads.

mod attendance;
mod clients;
mod context;
pub mod error_rate;
mod final_polls;
mod final_reads;
mod interface;
mod partitions;
mod probe;
mod retries;
mod roll_call;
mod rotation;
mod services;
mod stream;

use std::collections::VecDeque;
use std::time::Duration;

use crate::plan::probe::is_active;
use crate::plan::{Load, Plan};
use crate::saved::record::Fact;
use crate::system::Description;
use crate::under_test::{ClosingStage, StageStatus};
use crate::workload::watch::WatchGenerator;
use crate::workload::{ModelExt, OpKind, Operation, Readback, SessionState};
use attendance::Register;
use clients::{Clients, Resumption};
use context::Context;
use final_polls::Watches;
use final_reads::FinalReads;
pub(super) use final_reads::SILENCE_TIMEOUTS;
pub use interface::{
    CLIENT_TIMEOUT, ClientState, Completion, Input, OP_TIMEOUT, ProbeKind, ProcessState, READER,
    Recipient, Request, ServerState, SessionStatus, Snapshot,
};
use partitions::Partitions;
use probe::Probe;
use retries::Round;
use roll_call::{FirstRollCall, LastRollCall};
use services::Services;
use stream::Stream;

/// The least time that a step gets, even if `settle` is over.
const MIN_STEP_TIME: Duration = Duration::from_secs(2);
/// The least time for the retries of a client, whose first may have to time out on a dead connection.
const MIN_CLIENT_STEP_TIME: Duration = MIN_STEP_TIME.saturating_add(OP_TIMEOUT);

/// The state machine. All its times are on one monotonic clock.
#[derive(Debug)]
pub struct Closing {
    plan: Plan,
    description: Description,
    /// The time at which the run began.
    origin: Option<Duration>,
    has_faulted: bool,
    /// The stage in progress, or the last one.
    stage: Option<ClosingStage>,
    step: Step,
    /// The time at which the last step ended.
    idle_since: Duration,
    /// Not a step, because the run loop goes on without reads that take too long.
    final_reads: Option<FinalReads>,
    probe: Probe,
    register: Register,
    services: Services,
    partitions: Partitions,
    clients: Clients,
    watches: Watches,
}

/// The step in progress, with its state.
#[derive(Debug, Default)]
enum Step {
    #[default]
    Idle,
    FirstRollCall(FirstRollCall),
    ProbeStartup,
    Probe(Stream),
    Deliveries(Round),
    Watches,
    Keys(Round),
    LastRollCall(LastRollCall),
    Clients(Round),
    ErrorRates(Resumption),
    SecondRollCall(LastRollCall),
    StuckClients,
    Takeover(Round),
}

/// The steps and their order.
impl Closing {
    /// Begins or continues a stage. `is_late` says whether its time limit has passed.
    pub fn advance(&mut self, stage: ClosingStage, is_late: bool, input: Input) -> StageStatus {
        let context = &mut self.context(input);
        if self.stage.replace(stage) != Some(stage) {
            self.step = self.first_step(stage, context);
        }
        while !matches!(self.step, Step::Idle) {
            if self.continue_step(is_late, context) {
                return StageStatus::Awaits(self.step.awaited());
            }
            self.end_step(context);
        }
        let at = self.idle_since.saturating_sub(context.origin);
        StageStatus::Over { at }
    }

    fn first_step(&mut self, stage: ClosingStage, context: &mut Context) -> Step {
        match stage {
            ClosingStage::Startup => {
                match FirstRollCall::begin(&self.plan, &mut self.register, &mut self.probe, context)
                {
                    Some(call) => Step::FirstRollCall(call),
                    None => self.start_probe(context),
                }
            }
            ClosingStage::Probe => {
                if let Step::Probe(stream) = &mut self.step {
                    stream.release(context.now);
                }
                std::mem::take(&mut self.step)
            }
            ClosingStage::Deliveries if self.may_retry(context) => Step::Deliveries(
                retries::of_deliveries(&self.services, &self.partitions, context),
            ),
            ClosingStage::Watches => Step::Watches,
            ClosingStage::Services => Step::Keys(self.begin_services(context)),
            ClosingStage::StuckClients => Step::StuckClients,
            ClosingStage::Takeover
                if self.allows_retries() && context.cluster.has_quorum_without_founder() =>
            {
                Step::Takeover(retries::of_takeover(
                    &self.register,
                    &mut self.probe,
                    context,
                ))
            }
            ClosingStage::Deliveries | ClosingStage::Takeover => Step::Idle,
        }
    }

    /// Returns whether the step goes on.
    fn continue_step(&mut self, is_late: bool, context: &mut Context) -> bool {
        let (register, probe) = (&mut self.register, &mut self.probe);
        let goes_on = match &mut self.step {
            Step::Idle => false,
            Step::FirstRollCall(call) => return call.goes_on(register, context.now),
            Step::ProbeStartup => probe.is_starting(context),
            Step::Probe(_) => return true,
            Step::Deliveries(round) => {
                if !round.goes_on(is_late, MIN_STEP_TIME, probe, context) {
                    // A dequeue in flight may take an element, which the final reads would miss.
                    return round.is_waiting();
                }
                true
            }
            Step::Watches => self.watches.poll(is_late, context),
            Step::Keys(round) | Step::Takeover(round) => {
                round.goes_on(is_late, MIN_STEP_TIME, probe, context)
            }
            Step::LastRollCall(call) | Step::SecondRollCall(call) => {
                return call.goes_on(is_late, register, probe, context);
            }
            Step::Clients(round) => round.goes_on(is_late, MIN_CLIENT_STEP_TIME, probe, context),
            Step::ErrorRates(resumption) => {
                resumption.goes_on(is_late, &mut self.clients, register, probe, context)
            }
            Step::StuckClients => !is_late && clients::stuck(context).any(|stuck| stuck.is_silent),
        };
        if goes_on {
            self.send_due(context);
        }
        goes_on
    }

    /// Reports the results of the step, and begins the next one of its stage.
    fn end_step(&mut self, context: &mut Context) {
        self.idle_since = context.now;
        self.step = match std::mem::take(&mut self.step) {
            Step::FirstRollCall(call) => {
                call.finish(&mut self.register, &mut self.probe, context);
                self.start_probe(context)
            }
            Step::Idle | Step::ProbeStartup | Step::Watches => Step::Idle,
            Step::Probe(_) => {
                self.probe.stop(context);
                Step::Idle
            }
            Step::Deliveries(round) => {
                round.report(context);
                Step::Idle
            }
            Step::Keys(round) => {
                round.report(context);
                // Without a roll call, no client has a control.
                if self.register.is_last_call_due() {
                    Step::LastRollCall(LastRollCall::counted(&self.register))
                } else {
                    Step::Idle
                }
            }
            Step::LastRollCall(_) => {
                context.request(Request::ReportRollCall(self.register.record().clone()));
                if self.may_retry(context) {
                    Step::Clients(self.clients.retries(
                        &self.services,
                        &self.register,
                        &mut self.probe,
                        context,
                    ))
                } else {
                    Step::Idle
                }
            }
            Step::Clients(round) => {
                self.clients.judge_retries(round, context);
                if self.clients.has_suspects() || !self.may_retry(context) {
                    self.recheck_servers(context)
                } else {
                    Step::ErrorRates(Resumption::default())
                }
            }
            Step::ErrorRates(resumption) => {
                resumption.finish(&mut self.clients, context);
                self.recheck_servers(context)
            }
            Step::SecondRollCall(_) => {
                self.clients.report_suspects(&self.register, context);
                Step::Idle
            }
            Step::StuckClients => {
                self.probe.stop(context);
                for stuck in Vec::from_iter(clients::stuck(context).cloned()) {
                    context.report(Fact::StuckClient(stuck));
                }
                Step::Idle
            }
            Step::Takeover(round) => {
                self.probe.stop(context);
                round.report(context);
                Step::Idle
            }
        };
    }

    fn start_probe(&mut self, context: &mut Context) -> Step {
        if !is_active(&self.plan) || !self.probe.may_write {
            return Step::Idle;
        }
        self.probe.start(ProbeKind::Stream, context);
        Step::ProbeStartup
    }

    /// Stops the loads, and repeats the roll call if a client still fails.
    fn recheck_servers(&mut self, context: &mut Context) -> Step {
        for client in context
            .cluster
            .clients
            .iter()
            .filter(|client| client.has_load)
        {
            context.request(Request::StopLoad(client.name.clone()));
        }
        if !self.clients.has_suspects() {
            return Step::Idle;
        }
        self.register.forget_last_answers();
        Step::SecondRollCall(LastRollCall::repeated())
    }

    /// Whether the plan allows operations beyond the roll call.
    fn allows_retries(&self) -> bool {
        self.plan.probe != Some(false)
    }

    fn may_retry(&self, context: &Context) -> bool {
        self.allows_retries() && context.cluster.are_members_able(self.has_faulted)
    }

    /// Closes the history and the clients that work, and returns the retries of the failing keys.
    fn begin_services(&mut self, context: &mut Context) -> Round {
        context.request(Request::CloseHistory);
        let mut keys = Vec::new();
        if self.may_retry(context) {
            keys = self.services.failing_keys();
        }
        let mut failing = Vec::new();
        let mut served = [None, None];
        if self.allows_retries() {
            failing = self.clients.failing(&self.services);
            failing.retain(|client| *client != self.probe.name);
            served = [false, true].map(|is_write| self.services.served(is_write).cloned());
        }
        self.register
            .prepare_last_call(!failing.is_empty(), served, &mut self.probe, context.now);
        if self.register.is_last_call_due() || !keys.is_empty() {
            // A server may take only one connection at a time.
            for client in &context.cluster.clients {
                if !failing.contains(&client.name) && !client.has_stuck_process {
                    context.request(Request::StopClient(client.name.clone()));
                }
            }
        }
        let mut round = Round::new(context.now);
        for (service, operations) in keys {
            self.register.start_probe(&mut self.probe, context);
            round.add(service, &operations, &self.probe.processes(|_| true));
        }
        round
    }
}

/// The events of a run.
impl Closing {
    /// `lanes` has the server of each process of the probe, or a single `None` if the client chooses its server by itself.
    pub fn new(plan: &Plan, description: &Description, lanes: Vec<Option<String>>) -> Closing {
        let probe = Probe::new(plan, lanes);
        Closing {
            plan: plan.clone(),
            description: description.clone(),
            origin: None,
            has_faulted: false,
            stage: None,
            step: Step::Idle,
            idle_since: Duration::ZERO,
            final_reads: None,
            register: Register::new(plan, description, &probe),
            probe,
            services: Services::default(),
            partitions: Partitions::default(),
            clients: Clients::new(plan, description),
            watches: Watches::default(),
        }
    }

    /// Starts the run's clock and the probe's stream, after [`ClosingStage::Startup`].
    pub fn begin_run(&mut self, now: Duration) {
        self.origin = Some(now);
        if self.probe.is_running() {
            self.step = Step::Probe(Stream::new(&self.plan, &self.probe));
        }
    }

    pub fn on_load(&mut self, name: &str, load: &Load) {
        self.clients.add_load(name, load);
    }

    pub fn on_fault(&mut self, now: Duration) {
        self.register.count_early_answers(now);
        self.has_faulted = true;
    }

    /// Notes an operation that one of the plan's clients has invoked by itself.
    pub fn on_invocation(&mut self, operation: &Operation) {
        self.services.invoke(operation);
    }

    /// Notes an operation of any client that has completed. `absent` are the servers that are no members.
    pub fn on_completion(
        &mut self,
        now: Duration,
        client: &str,
        done: Completion,
        absent: &[String],
    ) {
        match &mut self.step {
            Step::FirstRollCall(call) => call.complete(now, &done, &mut self.register),
            Step::LastRollCall(call) | Step::SecondRollCall(call) => {
                call.complete(now, &done, &mut self.register);
            }
            Step::Probe(stream) => stream.complete(now, &done),
            Step::Deliveries(round)
            | Step::Keys(round)
            | Step::Clients(round)
            | Step::Takeover(round) => {
                round.complete(now, &done);
            }
            Step::Watches => self.watches.complete_poll(now, client, &done),
            Step::ErrorRates(resumption) => {
                resumption.complete(client, &done, &self.clients, absent)
            }
            Step::Idle | Step::ProbeStartup | Step::StuckClients => {}
        }
        if let (READER, Some(reads)) = (client, &mut self.final_reads) {
            reads.complete(now, &done);
        }
        self.clients
            .complete(client, &done, absent, self.has_faulted);
        if self.stage < Some(ClosingStage::Services) {
            self.track_services(now, client, done);
        }
    }

    /// Follows the operations of the history, to tell which services are due.
    fn track_services(&mut self, now: Duration, client: &str, done: Completion) {
        let workload = self.plan.workload.spec();
        if workload.session == SessionState::Watches {
            self.watches.record_ack(&done);
        }
        let is_probe = client == self.probe.name;
        if !is_probe {
            self.register.record_early_answer(now, &done);
        }
        if client == READER {
            return self.services.complete_final_read(done);
        }
        // The probe's elements wait like any others, but its own key is no service.
        if is_probe && done.operation.function != OpKind::Enqueue {
            return;
        }
        // The retries of a partition write.
        if workload.readback == Readback::Partition && self.probe.may_write {
            self.partitions.complete(client, &done);
        }
        self.services.complete(client, done, self.has_faulted);
    }

    /// Begins a round of the final reads. It ends with [`Request::EndFinalReads`].
    pub fn begin_final_reads(&mut self, reads: &VecDeque<Operation>, input: Input) {
        let context = &mut self.context(input);
        self.final_reads = FinalReads::begin(reads, self.plan.workload, &self.description, context);
    }

    /// Takes over the open watches of a load, before [`ClosingStage::Watches`].
    pub fn adopt_watches(&mut self, client: &str, watches: WatchGenerator) {
        self.watches.adopt(client, watches);
    }

    /// Sends the operations that are due. Call it after each batch of completions, if [`Closing::needs_tick`].
    pub fn tick(&mut self, input: Input) {
        let context = &mut self.context(input);
        if matches!(&self.step, Step::Probe(stream) if stream.is_over(context.now)) {
            self.end_step(context);
        }
        self.send_due(context);
        self.final_reads.take_if(|reads| !reads.advance(context));
    }

    fn send_due(&mut self, context: &mut Context) {
        let (register, probe) = (&self.register, &mut self.probe);
        match &mut self.step {
            Step::FirstRollCall(call) => call.send_due(register, probe, context),
            Step::LastRollCall(call) | Step::SecondRollCall(call) => {
                call.send_due(register, probe, context)
            }
            Step::Probe(stream) => stream.send_due(probe, context),
            Step::Deliveries(round) => {
                for operation in round.send_due(probe, context) {
                    self.services.invoke(&operation);
                }
            }
            Step::Keys(round) | Step::Clients(round) | Step::Takeover(round) => {
                round.send_due(probe, context);
            }
            Step::Idle
            | Step::ProbeStartup
            | Step::Watches
            | Step::ErrorRates(_)
            | Step::StuckClients => {}
        }
    }

    /// Whether a tick may request anything. During the traffic it seldom does, which spares the driver a snapshot.
    pub fn needs_tick(&self, now: Duration) -> bool {
        match &self.step {
            Step::Idle => self.final_reads.is_some(),
            Step::Probe(stream) => now >= stream.due() || stream.is_over(now),
            _ => true,
        }
    }

    /// The time at which the probe sends its next operation. The other steps tolerate the driver's polling interval.
    pub fn next_due(&self) -> Option<Duration> {
        match &self.step {
            Step::Probe(stream) => Some(stream.due()),
            _ => None,
        }
    }

    /// Whether a request may block by design, so that its process does not count as stuck. Such a request would later take an
    /// element or a lock that nobody receives. `has_received` says whether the process has ever dequeued an element.
    pub fn may_block(&self, operation: &Operation, has_received: bool) -> bool {
        if operation.function != OpKind::Dequeue {
            return matches!(operation.function, OpKind::Poll | OpKind::Acquire);
        }
        let is_limited = self.plan.expect.recovered_within.is_some();
        !(is_limited && has_received && self.services.has_waiting_element(operation))
    }

    /// Whether the plan has left every member able to work.
    pub fn are_members_able(&self, cluster: &Snapshot) -> bool {
        cluster.are_members_able(self.has_faulted)
    }

    fn context<'a>(&self, input: Input<'a>) -> Context<'a> {
        Context::new(input, self.origin, self.has_faulted)
    }
}

impl Step {
    /// Completes the message "waiting for …".
    fn awaited(&self) -> &'static str {
        match self {
            Step::Idle => "nothing",
            Step::ProbeStartup | Step::Probe(_) => "the probe",
            Step::Deliveries(_) => "a consumer to get one of the waiting elements",
            Step::Watches => "the watches to catch up",
            Step::Keys(_) => "the keys whose last operations failed",
            Step::FirstRollCall(_) | Step::LastRollCall(_) | Step::SecondRollCall(_) => {
                "the servers to answer"
            }
            Step::Clients(_) | Step::ErrorRates(_) => "the errors of the clients to end",
            Step::StuckClients => "the client processes that were replaced to answer",
            Step::Takeover(_) => "the new servers to answer without the first",
        }
    }
}

#[cfg(test)]
mod tests;
