//! Asks each server for a write and a read, before the run and after it. Each roll call has new client processes, so that it holds no
//! connection during the run, and does not depend on a client's own recovery.
//!
//! A run without faults has no first roll call, nor do locks. Its clients' first answers stand for it, and the last roll call is made only if a client fails.

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_engine::external::failure::is_error;
use paxosctl_engine::plan::probe::Target;
use paxosctl_engine::plan::{Plan, probe};
use paxosctl_engine::saved::record::{Answers, Attendance};
use paxosctl_engine::system::ClientRoute;
use paxosctl_engine::under_test::Observation;
use paxosctl_engine::workload::{Call, OpKind, Outcome, Return};

use super::ExternalBackend;
use super::client::{ClientKind, OP_TIMEOUT, lane_count};
use super::error::StartError;
use super::node_map::ProcessShare;
use super::worker::Worker;
use crate::clock::monotonic;

/// Pause before a server is asked again.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Before the run, the longest time for which the first answer is awaited, as a system may be ready before it serves; and the further
/// time for the other servers.
const MAX_FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
const OTHER_ANSWERS_TIMEOUT: Duration = Duration::from_millis(750);
/// The period before the first fault in which answers count. It is short, or a change of the leader would count twice.
const EARLY_ANSWERS_US: u64 = 1_000_000;
/// Without a first roll call, the period from the first answer on in which answers count.
const FIRST_ANSWERS_US: u64 = 3_000_000;
/// The least time that the servers get after the run, even if `settle` is over.
pub(super) const MIN_FINAL_TIME: Duration = Duration::from_secs(2);

/// The roll call that is due after the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LastCall {
    Skipped,
    /// Its answers are recorded.
    Counted,
    /// It only shows which servers still serve.
    Repeated,
}

/// A roll call in progress. Times are monotonic.
#[derive(Debug)]
pub(super) struct Asker {
    /// The writes, and then the reads. A server answers a kind of operation if it answers one target of that kind.
    targets: Vec<Target>,
    lanes: Vec<Lane>,
    /// The time from which the client could send, and that of the first answer to the first kind of operation.
    began: Option<Duration>,
    first_answer: Option<Duration>,
    /// The completed operations.
    log: Vec<(Call, Return)>,
}

/// The servers that answer clients before the first fault. A server may begin to serve only after the first roll call.
#[derive(Debug, Default)]
pub(super) struct EarlyAnswers {
    /// Whether each operation in flight is a write, by its id.
    open: BTreeMap<u64, bool>,
    /// The times of each server's first and latest answer to a read, and to a write.
    spans_us: BTreeMap<(String, bool), (u64, u64)>,
}

impl EarlyAnswers {
    pub fn observe(&mut self, observation: &Observation) {
        match observation {
            Observation::Call(call)
                if !matches!(call.operation.function, OpKind::Dequeue | OpKind::Poll) =>
            {
                self.open.insert(call.id, !call.operation.only_reads());
            }
            Observation::Return(response) => {
                let server = response
                    .server
                    .clone()
                    .filter(|_| response.outcome == Outcome::Ok);
                if let Some(answer) = server.zip(self.open.remove(&response.id)) {
                    self.spans_us.entry(answer).or_insert((response.at_us, 0)).1 = response.at_us;
                }
            }
            _ => {}
        }
    }

    /// The span of the server that answered this kind of operation first.
    fn first_span_us(&self, is_write: bool) -> Option<(u64, u64)> {
        let spans = self
            .spans_us
            .iter()
            .filter(|((_, kind), _)| *kind == is_write);
        spans.map(|(_, span_us)| *span_us).min()
    }
}

/// The progress of one server.
#[derive(Debug, Default, Clone)]
struct Lane {
    target: usize,
    open: Option<Call>,
    due: Duration,
}

fn is_write(target: Target) -> bool {
    matches!(target, Target::Write(_))
}

fn answers(attendance: &mut Attendance, target: Target) -> &mut Answers {
    if is_write(target) {
        &mut attendance.write
    } else {
        &mut attendance.read
    }
}

impl ExternalBackend {
    pub(super) fn roll_call_targets(&mut self) -> Vec<Target> {
        // The shards of one group of servers can move, so only one of their keys has a constant number of servers.
        let has_shards = self
            .nodes
            .map()
            .layout
            .groups
            .iter()
            .any(|group| group.shard.is_some());
        let keys = 0..if has_shards && !self.roll_call.is_only_final {
            self.probe.ops.key_count()
        } else {
            1
        };
        let mut targets = Vec::new();
        if self.probe.may_write
            || self.probe.served_op(Target::Write(0)).is_some()
            || self.roll_call.servers.iter().any(|it| it.write.before)
        {
            targets.extend(keys.clone().map(Target::Write));
        }
        targets.extend(keys.map(Target::Read));
        targets.retain(|target| match self.roll_call.is_only_final {
            true => self.probe.served_op(*target).is_some(),
            false => self.probe.roll_call_op(*target).is_some(),
        });
        targets
    }

    fn start_roll_call_client(&mut self, kind: ClientKind) -> Result<usize, StartError> {
        if self.probe.worker.is_none() {
            let name = &self.probe.name;
            self.probe.worker = Some(Worker::start(
                name,
                kind,
                Default::default(),
                self.nodes.map(),
                self.nodes.network(),
            )?);
        }
        Ok(lane_count(&self.probe.name, self.nodes.map()))
    }

    /// Starts a new client process for each server after the run, unless they are running. Returns their client and numbers.
    pub(super) fn start_askers(&mut self) -> Vec<(String, usize)> {
        // Without the evidence of a first roll call, only an ordinary client is known to work.
        let kind = match self.roll_call.is_only_final || self.probe.is_write_refused {
            true => ClientKind::Control,
            false => ClientKind::RollCall,
        };
        let lanes = self.start_roll_call_client(kind).unwrap_or_else(|error| {
            self.clients.abort_run(format!(
                "the servers cannot be asked after the run: {error}"
            ));
            0
        });
        (0..lanes)
            .map(|lane| (self.probe.name.clone(), lane))
            .collect()
    }

    pub(super) fn stop_askers(&mut self) {
        (self.probe.asker, self.probe.worker) = (None, None);
    }

    pub(super) fn lane_server(&self, client: &str, lane: usize) -> Option<String> {
        let share = ProcessShare {
            process: lane as u32,
            concurrency: 1,
        };
        self.nodes.map().own_server_name(client, share)
    }

    fn list_attendances(&mut self) {
        let attendances = (0..lane_count(&self.probe.name, self.nodes.map())).map(|lane| {
            let server = self.lane_server(&self.probe.name, lane);
            Attendance {
                is_new: server
                    .iter()
                    .any(|it| self.nodes.map().newcomers.contains(it)),
                server,
                ..Attendance::default()
            }
        });
        self.roll_call.servers = attendances.collect();
    }

    fn begin_roll_call(&mut self) {
        self.probe.asker = Some(Asker {
            targets: self.roll_call_targets(),
            lanes: vec![Lane::default(); self.roll_call.servers.len()],
            began: None,
            first_answer: None,
            log: Vec::new(),
        });
    }

    /// Notes the `responses`, and asks the servers that are due.
    pub(super) fn advance_roll_call(&mut self, responses: Vec<Observation>) {
        let Some(mut asker) = self.probe.asker.take() else {
            return;
        };
        let now = monotonic();
        if self.probe.worker.iter().any(|it| it.client.has_started()) {
            asker.began.get_or_insert(now);
        }
        let servers = &mut self.roll_call.servers;
        for response in responses {
            let Observation::Return(response) = response else {
                continue;
            };
            let mut lanes = asker.lanes.iter_mut().zip(servers.iter_mut());
            let Some((call, lane, attendance)) = lanes.find_map(|(lane, it)| {
                Some((lane.open.take_if(|call| call.id == response.id)?, lane, it))
            }) else {
                continue;
            };
            // One of the plan's own operations may be refused, as a lock is that is taken.
            let is_refusal = self.probe.served_op(asker.targets[lane.target]).is_some()
                && !is_error(call.operation.function, response.outcome, response.failure);
            let (target, is_ok) = (
                asker.targets[lane.target],
                response.outcome == Outcome::Ok || is_refusal,
            );
            let same_kind = asker.targets[lane.target..]
                .iter()
                .take_while(|it| is_write(**it) == is_write(target));
            let same_kind = same_kind.count();
            let answers = answers(attendance, target);
            if self.journal.began_at().is_some() {
                (answers.after, answers.error) = (answers.after || is_ok, response.error.clone());
            } else if is_ok || same_kind == 1 {
                // Only the latest answer counts, or a change of the leader would count as two servers.
                answers.before = is_ok;
            }
            if is_ok && is_write(target) == is_write(asker.targets[0]) {
                asker.first_answer.get_or_insert(now);
            }
            lane.target = (lane.target + if is_ok { same_kind } else { 1 }) % asker.targets.len();
            if lane.target == 0 || (!is_ok && same_kind == 1) {
                lane.due = now + RETRY_DELAY;
            }
            asker.log.push((call, response));
        }
        for (index, (lane, attendance)) in asker.lanes.iter_mut().zip(servers).enumerate() {
            let count = asker.targets.len();
            let mut order = (0..count).map(|after| (lane.target + after) % count);
            if lane.open.is_none()
                && let Some(target) =
                    order.find(|it| !answers(attendance, asker.targets[*it]).after)
                && now >= lane.due
                && let Some(session) = (self.probe.worker.as_mut())
                    .and_then(|it| it.client.aim_at(index, |session| session as usize != index))
                && let Some(operation) = self.probe.roll_call_op(asker.targets[target])
                && let Some(worker) = &mut self.probe.worker
            {
                lane.target = target;
                let id = self.journal.ids().next_id();
                if let Observation::Call(call) = worker.call(
                    (id, session),
                    &operation,
                    Duration::ZERO,
                    self.journal.ids(),
                ) {
                    lane.open = Some(call);
                }
                worker.client.submit(id, session, operation);
                worker.client.flush();
            }
        }
        self.probe.asker = Some(asker);
    }

    /// Ends the roll call, and returns its operations.
    fn end_roll_call(&mut self) -> Vec<(Call, Return)> {
        let (Some(mut asker), Some(mut worker)) =
            (self.probe.asker.take(), self.probe.worker.take())
        else {
            return Vec::new();
        };
        let mut abandoned = Vec::new();
        worker.stop(monotonic(), &mut abandoned);
        for call in asker.lanes.into_iter().filter_map(|lane| lane.open) {
            asker.log.extend(abandoned.iter().find_map(|it| match it {
                Observation::Return(response) if response.id == call.id => {
                    Some((call.clone(), response.clone()))
                }
                _ => None,
            }));
        }
        asker.log
    }

    /// Finds the servers that answer before the run, and whether the system accepts the probe's writes.
    ///
    /// # Errors
    /// The client cannot be started.
    pub(super) fn first_roll_call(&mut self, plan: &Plan) -> Result<(), StartError> {
        // The roll call takes virtual time, so a later fault must not decide whether it is made.
        let may_have_faults = !plan.faults.is_empty()
            || !plan.random.is_empty()
            || paxosctl_sim::guest::is_simulated();
        let must_return = self
            .nodes
            .servers()
            .iter()
            .any(|server| !server.spec.options.needs_operator);
        let is_needed = probe::is_active(plan)
            || (may_have_faults && must_return && probe::has_closing_phase(plan));
        self.roll_call.is_only_final = !is_needed || self.roll_call_targets().is_empty();
        if self.roll_call.is_only_final {
            return Ok(());
        }
        self.start_roll_call_client(ClientKind::RollCall)?;
        self.list_attendances();
        self.begin_roll_call();
        let first_timeout = plan
            .settle
            .saturating_mul(2)
            .clamp(MIN_FINAL_TIME, MAX_FIRST_ANSWER_TIMEOUT);
        while let Some(asker) = &self.probe.asker {
            let has_lasted =
                |since: Option<Duration>, time| since.is_some_and(|it| monotonic() >= it + time);
            let is_present = |it: &mut Attendance| {
                it.is_new
                    || asker
                        .targets
                        .iter()
                        .all(|target| answers(it, *target).before)
            };
            if self.roll_call.servers.iter_mut().all(is_present)
                || has_lasted(asker.first_answer, OTHER_ANSWERS_TIMEOUT)
                || has_lasted(
                    asker.began.filter(|_| asker.first_answer.is_none()),
                    first_timeout,
                )
            {
                break;
            }
            self.wait_while_starting()?;
        }
        let log = self.end_roll_call();
        self.record_first_roll_call(log);
        Ok(())
    }

    /// Enters those operations into the history, at the time zero, that changed data which the plan's clients can read.
    fn record_first_roll_call(&mut self, log: Vec<(Call, Return)>) {
        let is_own = |value: &serde_json::Value| {
            log.iter()
                .any(|(write, _)| write.operation.value.as_ref() == Some(value))
        };
        let reads = log
            .iter()
            .filter(|(call, _)| call.operation.function == OpKind::Read);
        // A client that ignores keys has only one register, which the probe's stream would overwrite.
        let shared_register = reads.filter(|(_, it)| {
            !self.probe.ops.shares_data() && it.value.as_ref().is_some_and(is_own)
        });
        let shared_key = shared_register
            .map(|(read, _)| read.operation.key.clone())
            .next();
        self.probe.is_write_refused =
            self.probe.may_write && !self.roll_call.servers.iter().any(|it| it.write.before);
        self.probe.may_write &= shared_key.is_none() && !self.probe.is_write_refused;
        if !self.probe.ops.shares_data() && shared_key.is_none() {
            return;
        }
        for (mut call, response) in log {
            if call.operation.function != OpKind::Read && response.outcome != Outcome::Fail {
                call.operation.key = shared_key.clone().unwrap_or(call.operation.key);
                self.reads.record_op(&call.operation);
                self.journal.extend([
                    Observation::Call(call),
                    Observation::Return(Return {
                        at_us: 0,
                        ..response
                    }),
                ]);
            }
        }
    }

    /// Without a first roll call, counts the servers that have answered once their period is over.
    pub(super) fn count_first_answers(&mut self) {
        let spans_us = self
            .probe
            .early
            .iter()
            .flat_map(|early| early.spans_us.values());
        let first_us = spans_us.map(|span_us| span_us.0).min();
        if self.roll_call.is_only_final
            && first_us.is_some_and(|it| self.journal.now_us() > it + FIRST_ANSWERS_US)
        {
            self.count_early_answers();
        }
    }

    /// At the first fault, counts the servers that answer clients now, if they are more than at the first roll call.
    pub(super) fn count_early_answers(&mut self) {
        let Some(early) = self.probe.early.take() else {
            return;
        };
        let is_only_final = self.roll_call.is_only_final;
        if is_only_final {
            self.list_attendances();
        }
        let description = &self.nodes.map().description;
        // Each server of a sharded system may answer for other keys than the roll call's.
        if description.is_sharded() || description.client_route(&[]) != ClientRoute::Assigned {
            return;
        }
        let since_us = self.journal.now_us().saturating_sub(EARLY_ANSWERS_US);
        for target in [Target::Read(0), Target::Write(0)] {
            let has_answered = |it: &Attendance| {
                let answer = (it.server.clone().unwrap_or_default(), is_write(target));
                let spans_us = early
                    .spans_us
                    .get(&answer)
                    .zip(early.first_span_us(answer.1));
                // A server that began only after the first had stopped may be the next leader.
                spans_us.is_some_and(|(own, first)| {
                    if is_only_final {
                        own.0 <= first.1
                    } else {
                        own.1 >= since_us
                    }
                })
            };
            let servers = &mut self.roll_call.servers;
            let before = servers
                .iter_mut()
                .filter_map(|it| answers(it, target).before.then_some(()))
                .count();
            if is_only_final
                || (1..servers.iter().filter(|it| has_answered(it)).count()).contains(&before)
            {
                for attendance in servers {
                    answers(attendance, target).before = has_answered(attendance);
                }
            }
        }
    }

    /// Decides whether there is a roll call after the run.
    pub(super) fn prepare_last_roll_call(&mut self, has_failing_clients: bool) -> bool {
        if self.roll_call.is_only_final {
            self.count_early_answers();
            let served = [false, true].map(|is_write| self.closing.served(is_write).cloned());
            for attendance in &mut self.roll_call.servers {
                attendance.read.before &= served[0].is_some();
                attendance.write.before &= served[1].is_some();
            }
            self.probe.served_ops = served;
        } else if has_failing_clients && !self.roll_call.servers.iter().any(|it| it.write.before) {
            self.probe.served_ops = [None, self.closing.served(true).cloned()];
        }
        let is_due = !self.roll_call.is_only_final
            || (has_failing_clients && !self.roll_call_targets().is_empty());
        self.probe.last_call = if is_due {
            LastCall::Counted
        } else {
            LastCall::Skipped
        };
        is_due
    }

    /// Makes the next step of the closing phase ask all servers again.
    pub(super) fn repeat_roll_call(&mut self) {
        self.probe.last_call = LastCall::Repeated;
        for attendance in &mut self.roll_call.servers {
            (attendance.read.after, attendance.write.after) = (false, false);
        }
    }

    /// Advances the roll call after the run, and returns whether it goes on. `is_late` says whether `settle` is over.
    pub(super) fn last_roll_call(&mut self, is_late: bool) -> bool {
        if self.probe.last_call == LastCall::Skipped {
            return false;
        }
        let exempt = Vec::from_iter(self.roll_call.servers.iter().map(|attendance| {
            (0..self.nodes.servers().len()).any(|index| match &attendance.server {
                Some(name) => *name == self.nodes.servers()[index].name && self.is_exempt(index),
                None => self.needs_operator(index),
            })
        }));
        for (attendance, is_exempt) in self.roll_call.servers.iter_mut().zip(exempt) {
            attendance.is_exempt = is_exempt;
            attendance.is_removed = attendance
                .server
                .as_ref()
                .is_some_and(|it| self.nodes.is_absent(it));
        }
        self.roll_call.to_us = self.journal.now_us();
        let began = self.probe.asker.as_ref().and_then(|asker| asker.began);
        let is_over = is_late && began.is_some_and(|it| monotonic() >= it + MIN_FINAL_TIME);
        // A new server gets the least time even if it need not answer, since its answer may oblige the others.
        let awaits_newcomer = self.roll_call.silent_newcomers().next().is_some()
            && began.is_none_or(|it| monotonic() < it + MIN_FINAL_TIME);
        // Otherwise the count says nothing about the servers of the failing clients.
        let is_count_known =
            self.probe.served_ops == [None, None] && self.probe.last_call == LastCall::Counted;
        let is_within = |time| began.is_none_or(|it| monotonic() < it + time);
        let awaits_others = !is_count_known
            && ((is_within(OTHER_ANSWERS_TIMEOUT)
                && !self.has_answers_from(self.roll_call.servers.len()))
                || (is_within(OP_TIMEOUT) && !self.has_answers_from(1)));
        if is_over
            || (!awaits_newcomer
                && !awaits_others
                && self
                    .roll_call
                    .shortfalls(&self.nodes.map().layout)
                    .is_empty())
        {
            self.probe.asker = None;
            if std::mem::replace(&mut self.probe.last_call, LastCall::Skipped) == LastCall::Counted
            {
                self.journal.circumstances_mut().roll_call = Some(self.roll_call.clone());
            }
            return false;
        }
        if self.probe.asker.is_none() {
            self.start_askers();
            self.begin_roll_call();
        }
        true
    }

    /// Whether this many servers have answered each kind of operation after the run.
    fn has_answers_from(&mut self, count: usize) -> bool {
        let servers = &mut self.roll_call.servers;
        let mut answered = |target| {
            servers
                .iter_mut()
                .filter_map(|it| answers(it, target).after.then_some(()))
                .count()
        };
        (self.probe.asker.iter()).any(|asker| {
            asker
                .targets
                .iter()
                .all(|target| answered(*target) >= count)
        })
    }
}
