//! The roll calls: ask each server for a write and a read, before the run and after it. The `Register` keeps the answers.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value as Json;

use super::MIN_STEP_TIME;
use super::attendance::{Register, is_write};
use super::context::Context;
use super::interface::{Completion, OP_TIMEOUT, Recipient, Request};
use super::probe::Probe;
use super::rotation::Rotation;
use crate::plan::Plan;
use crate::plan::probe::{Target, has_closing_phase, is_active};
use crate::workload::{OpKind, Operation, Outcome};

/// Before the run, the longest time for which the first answer is awaited, as a system may be ready before it serves.
const MAX_FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// The further time for the servers that need not answer.
const OTHER_ANSWERS_TIMEOUT: Duration = Duration::from_millis(750);

/// Asks all servers, each through its own lane of the probe. A server answers reads, or writes, if it answers one target of that kind.
#[derive(Debug)]
struct Asker {
    /// The writes, and then the reads.
    targets: Vec<Target>,
    lanes: Vec<Rotation>,
    /// The time from which the probe could send.
    began: Option<Duration>,
}

/// A server's response to an [`Asker`].
struct Reply {
    lane: usize,
    is_write: bool,
    is_answer: bool,
    /// Whether no further target of its kind will be tried in this pass.
    is_conclusive: bool,
}

impl Asker {
    fn begin(register: &Register, probe: &mut Probe, context: &mut Context) -> Asker {
        register.start_probe(probe, context);
        Asker {
            targets: register.targets(probe),
            lanes: vec![Rotation::default(); probe.lanes.len()],
            began: None,
        }
    }

    /// Asks the servers that are due, and returns the operations with their ids. An answer after the run is not asked for again.
    fn send_due(
        &mut self,
        register: &Register,
        probe: &mut Probe,
        context: &mut Context,
    ) -> Vec<(u64, Operation)> {
        if !probe.is_starting(context) {
            self.began.get_or_insert(context.now);
        }
        let mut sent = Vec::new();
        for (lane, rotation) in self.lanes.iter_mut().enumerate() {
            let server = &register.record().servers[lane];
            let is_pending = |turn: usize| !server.answers(is_write(self.targets[turn])).after;
            if let Some(turn) = rotation.due_turn(context.now, self.targets.len(), is_pending)
                && probe.free_process(lane, context).is_some()
                && let Some(operation) = register.operation(self.targets[turn], probe)
            {
                let id = context.send(&probe.name, Recipient::Lane(lane), operation.clone());
                rotation.begin(turn, id);
                sent.push((id, operation));
            }
        }
        sent
    }

    fn complete(&mut self, now: Duration, done: &Completion, register: &Register) -> Option<Reply> {
        let mut lanes = self.lanes.iter_mut().enumerate();
        let (lane, turn) =
            lanes.find_map(|(lane, rotation)| Some((lane, rotation.complete(done.id)?)))?;
        let kind = is_write(self.targets[turn]);
        let same_kind = self.targets[turn..]
            .iter()
            .take_while(|target| is_write(**target) == kind);
        let next_kind = turn + same_kind.count();
        // One of the plan's own operations may be refused, as a lock is that is taken.
        let is_answer =
            done.outcome == Outcome::Ok || (register.repeats_plan(kind) && !done.is_error);
        let is_conclusive = is_answer || turn + 1 == next_kind;
        if is_conclusive {
            self.lanes[lane].skip_to(next_kind);
            if !is_answer || next_kind == self.targets.len() {
                self.lanes[lane].pause(now);
            }
        }
        Some(Reply {
            lane,
            is_write: kind,
            is_answer,
            is_conclusive,
        })
    }
}

fn has_lasted(since: Option<Duration>, time: Duration, now: Duration) -> bool {
    since.is_some_and(|since| now >= since + time)
}

/// Finds the servers that answer before the run, and whether the system accepts the probe's writes.
#[derive(Debug)]
pub(super) struct FirstRollCall {
    asker: Asker,
    first_answer_timeout: Duration,
    /// The time of the first answer to the first kind of operation.
    first_answer: Option<Duration>,
    /// The operations in flight, by id.
    open: BTreeMap<u64, Operation>,
    /// The operations that have completed, in that order.
    log: Vec<Logged>,
}

#[derive(Debug)]
struct Logged {
    id: u64,
    operation: Operation,
    outcome: Outcome,
    response: Json,
}

impl FirstRollCall {
    /// Returns `None` if the run needs no first roll call.
    pub fn begin(
        plan: &Plan,
        register: &mut Register,
        probe: &mut Probe,
        context: &mut Context,
    ) -> Option<FirstRollCall> {
        let cluster = context.cluster;
        // The roll call takes virtual time, so a later fault must not decide whether it is made.
        let may_have_faults =
            !plan.faults.is_empty() || !plan.random.is_empty() || cluster.is_simulated;
        let must_return = cluster.servers.iter().any(|server| !server.needs_operator);
        let is_needed =
            is_active(plan) || (may_have_faults && must_return && has_closing_phase(plan));
        if !is_needed || register.targets(probe).is_empty() {
            register.skip_first_call();
            return None;
        }
        Some(FirstRollCall {
            asker: Asker::begin(register, probe, context),
            first_answer_timeout: plan
                .settle
                .saturating_mul(2)
                .clamp(MIN_STEP_TIME, MAX_FIRST_ANSWER_TIMEOUT),
            first_answer: None,
            open: BTreeMap::new(),
            log: Vec::new(),
        })
    }

    pub fn send_due(&mut self, register: &Register, probe: &mut Probe, context: &mut Context) {
        self.open
            .extend(self.asker.send_due(register, probe, context));
    }

    pub fn complete(&mut self, now: Duration, done: &Completion, register: &mut Register) {
        let Some(reply) = self.asker.complete(now, done, register) else {
            return;
        };
        if reply.is_conclusive {
            // Only the latest answer counts, or a change of the leader would count as two servers.
            register.answers_mut(reply.lane, reply.is_write).before = reply.is_answer;
        }
        if reply.is_answer && reply.is_write == is_write(self.asker.targets[0]) {
            self.first_answer.get_or_insert(now);
        }
        self.log
            .extend(self.open.remove(&done.id).map(|operation| Logged {
                id: done.id,
                operation,
                outcome: done.outcome,
                response: done.response.clone(),
            }));
    }

    pub fn goes_on(&self, register: &Register, now: Duration) -> bool {
        let mut members = register
            .record()
            .servers
            .iter()
            .filter(|server| !server.is_new);
        let have_all_answered = members.all(|server| {
            let mut targets = self.asker.targets.iter();
            targets.all(|target| server.answers(is_write(*target)).before)
        });
        let has_timed_out = match self.first_answer {
            Some(first) => now >= first + OTHER_ANSWERS_TIMEOUT,
            None => has_lasted(self.asker.began, self.first_answer_timeout, now),
        };
        !have_all_answered && !has_timed_out
    }

    /// Stops the probe, and enters those writes into the history that the plan's clients can read.
    pub fn finish(mut self, register: &mut Register, probe: &mut Probe, context: &mut Context) {
        probe.stop(context);
        register.end_first_call(probe);
        let abandoned = std::mem::take(&mut self.open).into_iter();
        self.log.extend(abandoned.map(|(id, operation)| Logged {
            id,
            operation,
            outcome: Outcome::Unknown,
            response: Json::Null,
        }));
        let mut only_key = None;
        if !probe.ops.shares_data() {
            let Some(read) = self.read_of_own_write() else {
                return;
            };
            // A client that ignores keys has only one register, which the probe's stream would overwrite.
            probe.may_write = false;
            only_key = Some(read.key.clone());
        }
        for Logged {
            id,
            operation,
            outcome,
            ..
        } in self.log
        {
            if operation.function != OpKind::Read && outcome != Outcome::Fail {
                let key = only_key.clone().unwrap_or(operation.key);
                context.request(Request::Backdate { id, key });
            }
        }
    }

    /// A read of the plan's register that returned a value which the roll call wrote to its own.
    fn read_of_own_write(&self) -> Option<&Operation> {
        let is_written = |value: &Json| {
            self.log
                .iter()
                .any(|write| write.operation.value.as_ref() == Some(value))
        };
        let mut reads = self
            .log
            .iter()
            .filter(|read| read.operation.function == OpKind::Read);
        reads
            .find(|read| is_written(&read.response))
            .map(|read| &read.operation)
    }
}

/// Asks the servers after the run, until as many have answered as before it.
#[derive(Debug)]
pub(super) struct LastRollCall {
    /// `None` until an answer is found to be due.
    asker: Option<Asker>,
    /// Whether it is the control of failing clients. Then the servers of those clients matter, and not only the count.
    is_control: bool,
}

impl LastRollCall {
    /// The roll call whose answers are recorded.
    pub fn counted(register: &Register) -> LastRollCall {
        LastRollCall {
            asker: None,
            is_control: register.repeats_plan(false) || register.repeats_plan(true),
        }
    }

    /// A roll call that only shows which servers still serve.
    pub fn repeated() -> LastRollCall {
        LastRollCall {
            asker: None,
            is_control: true,
        }
    }

    pub fn send_due(&mut self, register: &Register, probe: &mut Probe, context: &mut Context) {
        if let Some(asker) = &mut self.asker {
            asker.send_due(register, probe, context);
        }
    }

    pub fn complete(&mut self, now: Duration, done: &Completion, register: &mut Register) {
        if let Some(asker) = &mut self.asker
            && let Some(reply) = asker.complete(now, done, register)
        {
            let answers = register.answers_mut(reply.lane, reply.is_write);
            answers.after |= reply.is_answer;
            answers.error.clone_from(&done.error);
        }
    }

    /// `is_late` says whether `settle` is over.
    pub fn goes_on(
        &mut self,
        is_late: bool,
        register: &mut Register,
        probe: &mut Probe,
        context: &mut Context,
    ) -> bool {
        register.update_exemptions(context);
        let (record, now) = (register.record(), context.now);
        let began = self.asker.as_ref().and_then(|asker| asker.began);
        let is_within = |time| !has_lasted(began, time, now);
        if is_late && !is_within(MIN_STEP_TIME) {
            return false;
        }
        let lacks_answers = !record.shortfalls(context.cluster.layout).is_empty();
        // A new server gets the least time even if it need not answer, since its answer may oblige the others.
        let awaits_newcomer =
            is_within(MIN_STEP_TIME) && record.silent_newcomers().next().is_some();
        let awaits_all = is_within(OTHER_ANSWERS_TIMEOUT)
            && !self.has_answers_from(record.servers.len(), register);
        let awaits_any = is_within(OP_TIMEOUT) && !self.has_answers_from(1, register);
        let goes_on =
            lacks_answers || awaits_newcomer || (self.is_control && (awaits_all || awaits_any));
        if goes_on && self.asker.is_none() {
            self.asker = Some(Asker::begin(register, probe, context));
        }
        goes_on
    }

    /// Whether this many servers have answered each kind of operation.
    fn has_answers_from(&self, count: usize, register: &Register) -> bool {
        let answered = |target: &Target| {
            register
                .answers(is_write(*target))
                .filter(|answers| answers.after)
                .count()
        };
        self.asker
            .as_ref()
            .is_some_and(|asker| asker.targets.iter().all(|target| answered(target) >= count))
    }
}
