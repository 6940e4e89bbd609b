//! The register of the roll calls: the operations that they ask for, and the servers that have answered before the run and after it.
//!
//! A run without faults has no first roll call, nor do locks. The first answers to the plan's clients stand for it, and the last
//! roll call is made only if a client fails, with operations of the plan that have succeeded.

use std::collections::BTreeMap;
use std::time::Duration;

use super::context::Context;
use super::interface::{Completion, ProbeKind};
use super::probe::Probe;
use crate::plan::Plan;
use crate::plan::probe::Target;
use crate::saved::history::micros;
use crate::saved::record::{Answers, Attendance, RollCall};
use crate::system::{ClientRoute, Description};
use crate::workload::{OpKind, Operation, Outcome};

/// The period before the first fault in which answers count. It is short, or a change of the leader would count twice.
const PERIOD_BEFORE_FAULT: Duration = Duration::from_secs(1);
/// Without a first roll call, the period from the first answer on in which answers count.
const PERIOD_OF_FIRST_ANSWERS: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct Register {
    /// Its servers are in the order of the probe's lanes.
    record: RollCall,
    has_shards: bool,
    /// `None` once they are counted, or if they say nothing about a server.
    early: Option<EarlyAnswers>,
    /// Whether no server accepted the write of the first roll call.
    is_write_refused: bool,
    /// Where the first roll call gave no evidence: a read and a write that succeeded for the plan's clients, which the last repeats.
    served: [Option<Operation>; 2],
    is_last_call_due: bool,
}

/// The answers to the plan's clients before the first fault. A server may begin to serve only after the first roll call.
#[derive(Debug, Default)]
struct EarlyAnswers {
    first: Option<Duration>,
    /// For reads and for writes, the times of each server's first and latest answer.
    spans: [BTreeMap<String, (Duration, Duration)>; 2],
}

pub(super) fn is_write(target: Target) -> bool {
    matches!(target, Target::Write(_))
}

impl Register {
    pub fn new(plan: &Plan, description: &Description, probe: &Probe) -> Register {
        let newcomers = plan.newcomers();
        let servers = probe.lanes.iter().map(|server| Attendance {
            server: server.clone(),
            is_new: server.iter().any(|name| newcomers.contains(name)),
            ..Attendance::default()
        });
        // Each server of a sharded system may answer for other keys than the roll call's.
        let counts_early_answers =
            !description.is_sharded() && description.client_route(&[]) == ClientRoute::Assigned;
        let groups = description.layout(plan.cluster.servers).groups;
        Register {
            record: RollCall {
                servers: servers.collect(),
                ..RollCall::default()
            },
            has_shards: groups.iter().any(|group| group.shard.is_some()),
            early: counts_early_answers.then(EarlyAnswers::default),
            is_write_refused: false,
            served: [None, None],
            is_last_call_due: false,
        }
    }

    pub fn record(&self) -> &RollCall {
        &self.record
    }

    pub fn answers_mut(&mut self, lane: usize, is_write: bool) -> &mut Answers {
        self.record.servers[lane].answers_mut(is_write)
    }

    /// Each server's answers to reads, or to writes.
    pub fn answers(&self, is_write: bool) -> impl Iterator<Item = &Answers> {
        self.record
            .servers
            .iter()
            .map(move |server| server.answers(is_write))
    }

    fn has_accepted_write(&self) -> bool {
        self.answers(true).any(|answers| answers.before)
    }

    /// What a roll call asks for: the writes, and then the reads.
    pub fn targets(&self, probe: &mut Probe) -> Vec<Target> {
        // The shards of one group of servers can move, so only one of their keys has a constant number of servers.
        let keys = if self.has_shards && !self.record.is_only_final {
            0..probe.ops.key_count()
        } else {
            0..1
        };
        let mut targets = Vec::new();
        if probe.may_write || self.repeats_plan(true) || self.has_accepted_write() {
            targets.extend(keys.clone().map(Target::Write));
        }
        targets.extend(keys.map(Target::Read));
        if self.record.is_only_final {
            targets.retain(|target| self.repeats_plan(is_write(*target)));
        } else {
            targets.retain(|target| self.operation(*target, probe).is_some());
        }
        targets
    }

    /// Whether the reads, or the writes, of a roll call repeat an operation of the plan.
    pub fn repeats_plan(&self, is_write: bool) -> bool {
        self.served[usize::from(is_write)].is_some()
    }

    /// The next operation of a roll call, if the workload has one for this target.
    pub fn operation(&self, target: Target, probe: &mut Probe) -> Option<Operation> {
        match &self.served[usize::from(is_write(target))] {
            Some(served) => Some(probe.ops.renew(served.clone())),
            None => probe.ops.generate(target, true),
        }
    }

    /// The writes of a roll call, or its reads.
    pub fn operations(&self, are_writes: bool, probe: &mut Probe) -> Vec<Operation> {
        let targets = self.targets(probe).into_iter();
        let wanted = targets.filter(|target| is_write(*target) == are_writes);
        wanted
            .filter_map(|target| self.operation(target, probe))
            .collect()
    }

    /// Starts a new client process for each server, unless they are running.
    pub fn start_probe(&self, probe: &mut Probe, context: &mut Context) {
        // Without the evidence of a first roll call, only an ordinary client is known to work.
        if self.record.is_only_final || self.is_write_refused {
            probe.start(ProbeKind::Control, context);
        } else {
            probe.start(ProbeKind::RollCall, context);
        }
    }

    pub fn skip_first_call(&mut self) {
        self.record.is_only_final = true;
    }

    /// Forbids the probe's writes if no server has accepted one.
    pub fn end_first_call(&mut self, probe: &mut Probe) {
        self.is_write_refused = probe.may_write && !self.has_accepted_write();
        probe.may_write &= !self.is_write_refused;
    }

    /// Notes a completion of one of the plan's clients or of the reader.
    pub fn record_early_answer(&mut self, now: Duration, done: &Completion) {
        let (Some(early), Some(server)) = (&mut self.early, &done.server) else {
            return;
        };
        if done.outcome != Outcome::Ok
            || matches!(done.operation.function, OpKind::Dequeue | OpKind::Poll)
        {
            return;
        }
        let first = *early.first.get_or_insert(now);
        if self.record.is_only_final && now > first + PERIOD_OF_FIRST_ANSWERS {
            return self.count_early_answers(now);
        }
        let spans = &mut early.spans[usize::from(!done.operation.only_reads())];
        spans.entry(server.clone()).or_insert((now, now)).1 = now;
    }

    /// Lets the servers that answer the plan's clients stand for the first roll call, if there was none or fewer servers answered it.
    pub fn count_early_answers(&mut self, now: Duration) {
        let Some(early) = self.early.take() else {
            return;
        };
        let is_only_final = self.record.is_only_final;
        for (is_write, spans) in [false, true].into_iter().zip(early.spans) {
            // A server that began only after the first had stopped may be the next leader.
            let first_stopped = spans.values().min().map(|(_, latest)| *latest);
            let has_answered = |attendance: &Attendance| {
                let span = attendance.server.as_ref().and_then(|name| spans.get(name));
                span.is_some_and(|&(first, latest)| {
                    if is_only_final {
                        Some(first) <= first_stopped
                    } else {
                        latest + PERIOD_BEFORE_FAULT >= now
                    }
                })
            };
            let at_roll_call = self
                .answers(is_write)
                .filter(|answers| answers.before)
                .count();
            let servers = &mut self.record.servers;
            let serving = servers.iter().filter(|server| has_answered(server)).count();
            if is_only_final || (0 < at_roll_call && at_roll_call < serving) {
                for server in servers {
                    server.answers_mut(is_write).before = has_answered(server);
                }
            }
        }
    }

    /// Decides whether there is a roll call after the run. `served` are a read and a write that have succeeded for the plan's clients.
    pub fn prepare_last_call(
        &mut self,
        has_failing_clients: bool,
        served: [Option<Operation>; 2],
        probe: &mut Probe,
        now: Duration,
    ) {
        if !self.record.is_only_final {
            if has_failing_clients && !self.has_accepted_write() {
                let [_, write] = served;
                self.served = [None, write];
            }
            self.is_last_call_due = true;
            return;
        }
        self.count_early_answers(now);
        for server in &mut self.record.servers {
            server.read.before &= served[0].is_some();
            server.write.before &= served[1].is_some();
        }
        self.served = served;
        self.is_last_call_due = has_failing_clients && !self.targets(probe).is_empty();
    }

    pub fn is_last_call_due(&self) -> bool {
        self.is_last_call_due
    }

    /// Records the time, and the servers that need not answer.
    pub fn update_exemptions(&mut self, context: &Context) {
        let cluster = context.cluster;
        self.record.to_us = micros(context.now.saturating_sub(context.origin));
        for attendance in &mut self.record.servers {
            let name = attendance.server.as_deref();
            attendance.is_removed = name.is_some_and(|name| cluster.is_absent(name));
            attendance.is_exempt = match name {
                Some(_) => !context.is_required(name),
                // The client can avoid a server that is down or removed.
                None => cluster
                    .servers
                    .iter()
                    .any(|server| server.awaits_operator(context.has_faulted)),
            };
        }
    }

    pub fn forget_last_answers(&mut self) {
        for server in &mut self.record.servers {
            (server.read.after, server.write.after) = (false, false);
        }
    }
}

impl Attendance {
    pub(super) fn answers(&self, is_write: bool) -> &Answers {
        if is_write { &self.write } else { &self.read }
    }

    fn answers_mut(&mut self, is_write: bool) -> &mut Answers {
        if is_write {
            &mut self.write
        } else {
            &mut self.read
        }
    }
}
