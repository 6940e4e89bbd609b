//! Detects rounds of final reads whose anomalies replication lag can explain.
//!
//! A server that is ready may still lag. Unless the claim demands up-to-date reads, a round in which replicas differ or
//! lack acknowledged writes proves nothing before `settle` is over. The round is examined by the checkers that check
//! the run, on a history of the writes and that round alone.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use paxosctl_judge::workloads::{
    self, Checked, Context, FinalReads, Findings, History, NEVER, NO_SERVER, OpKind, Operation,
    Process, Restore, Verdict,
};
use serde_json::Value as Json;

use crate::check::spec::{CheckId, Subject, Timing};
use crate::plan::Plan;
use crate::run::restores;
use crate::saved::history::{ActionLine, injections};
use crate::schedule;
use crate::system::Claim;
use crate::workload::interner::ValueId;
use crate::workload::watch::Snapshot;
use crate::workload::{Call, Model, ModelExt, Outcome, Readback, Return, SessionState, Workload};

/// The writes of a run, and the current round of final reads.
#[derive(Debug)]
pub(super) struct Convergence {
    model: Model,
    claim: Claim,
    /// The clients of the plan. Any other client does final reads.
    clients: Vec<String>,
    history: History,
    /// Index in `history` of each pending operation, by id.
    open: BTreeMap<u64, u32>,
    /// Index in `history` of each process, by number.
    processes: BTreeMap<u64, u32>,
    /// Start time of the current round; [`NEVER`] before the first.
    round_us: u64,
    /// Index in `history` of each read of the current round.
    round: Vec<u32>,
    /// The actions so far, if the plan restores a backup, and the restores among them.
    actions: Vec<ActionLine>,
    restores: Vec<Restore>,
}

/// Anomalies of a round that lag can explain.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Lag {
    /// The names of the violated checks.
    pub checks: Vec<&'static str>,
    /// Digest of the values read. It stays the same while no replica makes progress.
    pub digest: u64,
    /// Whether the replicas differ only in indeterminate writes. It takes two equal rounds to show that.
    pub is_indeterminate: bool,
}

impl Convergence {
    /// `None` if the first round always counts: a stale read violates the claim, or the system has its own way to
    /// converge.
    pub fn new(plan: &Plan) -> Option<Convergence> {
        let claim = Claim::for_plan(plan);
        let is_external = plan.system.description().is_some() && plan.system.maelstrom().is_none();
        let is_read = plan.workload.spec().readback != Readback::None;
        (is_external && is_read && Claim::allows_lag(plan)).then(|| Convergence {
            model: plan.workload,
            claim,
            clients: schedule::clients(plan),
            history: History {
                clients: vec![String::new()],
                servers: plan.servers(),
                ..History::default()
            },
            open: BTreeMap::new(),
            processes: BTreeMap::new(),
            round_us: NEVER,
            round: Vec::new(),
            actions: Vec::new(),
            restores: Vec::new(),
        })
    }

    /// Begins a round, and discards the reads of the previous round.
    pub fn begin_round(&mut self, at_us: u64) {
        self.round_us = at_us;
        for index in self.round.drain(..) {
            self.history.operations[index as usize].outcome = Outcome::Fail;
        }
    }

    /// Records an action. The rounds do not wait for the writes that a restore may have undone.
    pub fn record_action(&mut self, plan: &Plan, line: &ActionLine) {
        if plan.faults.iter().any(|fault| fault.restores.is_some()) {
            self.actions.push(line.clone());
            let injections = injections(&self.actions);
            let completed = restores::completed(plan, &injections).into_iter();
            self.restores = completed.map(|(_, times)| times).collect();
        }
    }

    /// Records a call. Returns whether it is a read that a later round supersedes; a dequeue is not, as it changes the queue.
    pub fn record_call(&mut self, call: &Call) -> bool {
        if self.model.spec().session == SessionState::Watches
            && call.operation.function == OpKind::Poll
        {
            return false;
        }
        let is_read = call.operation.only_reads();
        let in_round = is_read && self.round_us != NEVER && !self.clients.contains(&call.client);
        // A transaction's reads show which indeterminate transactions committed.
        if is_read && !in_round && !self.model.has_steps() {
            return false;
        }
        let history = &mut self.history;
        let process = *self.processes.entry(call.process).or_insert_with(|| {
            history.processes.push(Process {
                client: 0,
                number: call.process,
            });
            history.processes.len() as u32 - 1
        });
        let [key, value] = [&call.operation.key, &call.operation.value].map(|json| {
            (json.as_ref()).map_or(ValueId::NOTHING, |json| history.values.intern(json))
        });
        let index = history.operations.len() as u32;
        history.operations.push(Operation {
            called_us: call.at_us,
            returned_us: NEVER,
            key,
            value,
            error: ValueId::NOTHING,
            process,
            server: NO_SERVER,
            function: call.operation.function.recorded_as(),
            outcome: Outcome::Unknown,
            failure: None,
        });
        self.open.insert(call.id, index);
        self.round.extend(in_round.then_some(index));
        in_round
    }

    /// Records a response. Returns whether it belongs to a read that a later round supersedes.
    pub fn record_return(&mut self, response: &Return) -> bool {
        let Some(index) = self.open.remove(&response.id) else {
            return false;
        };
        let in_round = self.round.binary_search(&index).is_ok();
        let history = &mut self.history;
        let mut servers = history.servers.iter();
        let server = servers.position(|name| Some(name) == response.server.as_ref());
        let operation = &mut history.operations[index as usize];
        operation.server = server.map_or(NO_SERVER, |server| server as u16);
        let is_dequeue = operation.function == OpKind::Dequeue;
        let outcome = match response.outcome {
            // The element must be redelivered, so keep waiting for it.
            Outcome::Unknown if is_dequeue && self.claim == Claim::AtLeastOnce => Outcome::Fail,
            outcome => outcome,
        };
        let has_results = self.model.has_steps() || self.model.spec().has(OpKind::Send);
        let value = match &response.value {
            _ if !in_round && !is_dequeue && !has_results => operation.value,
            Some(value) => history.values.intern(value),
            None => ValueId::NOTHING,
        };
        history.complete(index, response.at_us, outcome, value, ValueId::NOTHING);
        in_round
    }

    /// Returns the anomalies of the current round that may disappear in a later round.
    pub fn lag(&self) -> Option<Lag> {
        let readback = self.model.spec().readback;
        if readback == Readback::Snapshot {
            return self.revision_lag();
        }
        let servers = self.history.servers.len();
        let end = FinalReads {
            last_reads_us: self.round_us,
            is_complete: true,
            servers,
            running: servers,
        };
        let mut context = Context::new(&self.history, self.model, false, end);
        if self.claim.allows_dirty_reads() {
            context.allow_dirty_reads();
        }
        let judge = |checks: &dyn Fn(&Context) -> Vec<Checked>| {
            let found = workloads::check_across_restores(&context, &self.restores, checks);
            Vec::from_iter(found.into_iter().map(Checked::into_findings))
        };
        let found = judge(&|view| workloads::check(view, &Workload::Planned(self.model)));
        let is_open = |found: &Findings| {
            CheckId::named(found.property) == CheckId::Lost && found.verdict() == Verdict::Undecided
        };
        let is_decided = !found.iter().any(is_open);
        let mut checks = violated(found);
        if readback == Readback::Partition {
            // A partition's new leader may report an end that lags. No other check depends on that end.
            return (checks.contains(&CheckId::Lost) && !checks.contains(&CheckId::Invented)).then(
                || Lag {
                    checks: vec![CheckId::Lost.name()],
                    is_indeterminate: false,
                    digest: self.sum_of_ends(),
                },
            );
        }
        // Session claims do not order writes by time. Their checkers cost more, so they come second.
        if let Claim::Ordered(order) = self.claim
            && !checks.is_empty()
        {
            checks = violated(judge(&|view| workloads::check_sessions(view, order)));
        }
        // The history of a round has no sessions, so a session check proves nothing here.
        let is_conclusive = |check: &CheckId| {
            let spec = check.spec();
            (spec.subject, spec.timing) == (Subject::Data, Timing::Untimed)
        };
        // A queue's rounds are never discarded.
        if readback != Readback::Drain && checks.iter().any(is_conclusive) {
            return None;
        }
        checks.retain(|check| check.spec().timing == Timing::Lag);
        let is_indeterminate =
            checks.is_empty() && is_decided && workloads::final_reads_differ(&context);
        checks.extend(is_indeterminate.then_some(CheckId::Agreement));
        (!checks.is_empty()).then(|| Lag {
            checks: checks.into_iter().map(CheckId::name).collect(),
            is_indeterminate,
            digest: self.digest(),
        })
    }

    /// The lag of a round of the `watch` workload: a read is behind a change that was acknowledged or that another read shows.
    fn revision_lag(&self) -> Option<Lag> {
        let (operations, values) = (&self.history.operations, &self.history.values);
        // By key: the acknowledged values by revision, and the indeterminate values.
        let mut writes: BTreeMap<String, (BTreeMap<u64, Json>, Vec<Json>)> = BTreeMap::new();
        for send in operations
            .iter()
            .filter(|it| it.function == OpKind::Send && it.outcome != Outcome::Fail)
        {
            let (acked, indeterminate) = writes
                .entry(values.json(send.key).as_str()?.to_owned())
                .or_default();
            let value = values.json(send.value);
            match send.is_ok() {
                true => acked.extend(
                    value[0]
                        .as_u64()
                        .map(|revision| (revision, value[1].clone())),
                ),
                false => indeterminate.push(value),
            }
        }
        let reads = self
            .round
            .iter()
            .map(|&index| values.json(operations[index as usize].value));
        let reads: Vec<Snapshot> = reads
            .filter_map(|it| serde_json::from_value(it).ok())
            .collect();
        let is_past_state = |read: &Snapshot| {
            let shown: BTreeMap<_, _> = read
                .events
                .iter()
                .map(|(_, key, value)| (key, value))
                .collect();
            shown.keys().all(|&key| writes.contains_key(key))
                && writes.iter().all(|(key, (acked, indeterminate))| {
                    let value = shown.get(key).copied().unwrap_or(&Json::Null);
                    let mut later = acked
                        .range(read.revision..)
                        .map(|it| it.1)
                        .chain(indeterminate);
                    acked
                        .range(..=read.revision)
                        .next_back()
                        .map_or(&Json::Null, |it| it.1)
                        == value
                        || later.any(|it| it == value)
                })
        };
        let acked = writes.values().flat_map(|(acked, _)| acked.keys().copied());
        let due = acked
            .chain(reads.iter().flat_map(|read| &read.events).map(|it| it.0))
            .max()?;
        let digest = reads
            .iter()
            .map(|it| it.revision)
            .filter(|&revision| revision < due)
            .reduce(u64::wrapping_add)?;
        reads.iter().all(is_past_state).then(|| Lag {
            checks: vec![CheckId::Lost.name()],
            is_indeterminate: false,
            digest,
        })
    }

    /// The digest of a round of the `kafka` workload, whose pages may break anywhere.
    fn sum_of_ends(&self) -> u64 {
        let reads = self
            .round
            .iter()
            .map(|&index| &self.history.operations[index as usize]);
        let end = |read: &Operation| self.history.values.json(read.value)["end"].as_u64();
        let ends: BTreeMap<_, _> = reads
            .filter_map(|read| Some((read.key, end(read)?)))
            .collect();
        ends.into_values().fold(0, u64::wrapping_add)
    }

    /// Sums hashes, so that the order of responses and of a set's elements does not matter.
    fn digest(&self) -> u64 {
        let operations = &self.history.operations;
        let reads = self.round.iter().map(|&index| &operations[index as usize]);
        let dequeues = operations.iter();
        let dequeues = dequeues.filter(|one| one.function == OpKind::Dequeue);
        let mut digest = 0_u64;
        for read in reads.chain(dequeues) {
            if !read.is_ok() || read.value.is_null() {
                continue;
            }
            let elements = self.history.values.list(read.value);
            for element in elements.unwrap_or(std::slice::from_ref(&read.value)) {
                let mut hasher = DefaultHasher::new();
                (read.key, element).hash(&mut hasher);
                digest = digest.wrapping_add(hasher.finish());
            }
        }
        digest
    }
}

fn violated(found: Vec<Findings>) -> Vec<CheckId> {
    let found = found.into_iter();
    let violated = found.filter(|found| found.verdict() == Verdict::Violated);
    violated
        .map(|found| CheckId::named(found.property))
        .collect()
}
