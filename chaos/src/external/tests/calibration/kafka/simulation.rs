//! Runs the product's generator against the reference broker, with clients that follow docs/reference/kafka-workload.md.
//!
//! Without a bug, the run uses every freedom that Kafka has: transactions interleave, offsets have gaps, polls end
//! anywhere, rebalances redeliver records, commits of offsets fail, and requests and responses are lost. A bug strikes
//! once, at the first opportunity at which it is certain to leave a trace.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::workloads::kafka;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};

use super::broker::{Broker, TxnState};
use super::{Bug, Setup};
use crate::external::tests::{SyntheticRun, synthetic_run};
use crate::saved::history::Line;
use crate::system::Claim;
use crate::workload::KafkaOptions;
use crate::workload::{Call, KafkaGenerator, Model, OpKind, OpMix, Operation, Outcome, Return};

const CLIENTS: usize = 3;
const KEYS: u32 = 3;
/// The load lasts for this many operations after the bug has struck.
const OPERATIONS: u32 = 150;
const MAX_TICKS: u64 = 100_000;
const TICK_US: u64 = 40_000;

/// An operation in flight.
struct Open {
    id: u64,
    operation: Operation,
    /// Whether the response will be lost, and the client's process replaced.
    times_out: bool,
    txn: Option<usize>,
    /// The results of its micro-operations so far.
    results: Vec<Json>,
}

#[derive(Default)]
struct Client {
    number: usize,
    process: u64,
    binding: Json,
    positions: BTreeMap<String, usize>,
    /// The keys to report as rebalanced in the next response.
    rebalanced: BTreeSet<String>,
    /// The last offset that the history shows this consumer to have received, while nothing excuses a jump.
    shown: BTreeMap<String, usize>,
    open: Option<Open>,
}

struct Simulation {
    setup: Setup,
    /// The bug that has yet to strike.
    bug: Option<Bug>,
    broker: Broker,
    rng: ChaCha8Rng,
    /// The client that each partition of the group belongs to.
    owners: BTreeMap<String, usize>,
    /// For each partition, the offset after the last that any member of the group fetched.
    fetched: BTreeMap<String, usize>,
    /// Sends that timed out and are still in flight, and transactions whose producers are gone.
    delayed: Vec<(String, Json)>,
    abandoned: Vec<usize>,
    /// The last acknowledged `send` of each partition, and the indeterminate ones that were stored, by offset.
    last_acked: BTreeMap<String, usize>,
    unacked: BTreeSet<(String, usize)>,
    lines: Vec<Line>,
    now_us: u64,
    next_id: u64,
}

fn keys() -> impl Iterator<Item = String> {
    (0..KEYS).map(|key| format!("k{key}"))
}

/// # Panics
/// If the bug finds no opportunity.
pub fn simulate(setup: Setup, bug: Option<Bug>, seed: u64) -> SyntheticRun {
    let mut simulation = Simulation {
        setup,
        bug,
        broker: Broker::default(),
        rng: ChaCha8Rng::seed_from_u64(seed ^ 0x5eed),
        owners: keys().zip((0..CLIENTS).cycle()).collect(),
        fetched: BTreeMap::new(),
        delayed: Vec::new(),
        abandoned: Vec::new(),
        last_acked: BTreeMap::new(),
        unacked: BTreeSet::new(),
        lines: Vec::new(),
        now_us: 0,
        next_id: 0,
    };
    simulation.load(seed);
    let mut run = synthetic_run(Model::Stream, Claim::Durable, "");
    run.final_ms = simulation.now_us / 1_000 + 2;
    simulation.now_us = run.final_ms * 1_000;
    simulation.final_reads();
    run.lines = simulation.lines;
    run
}

impl Simulation {
    fn load(&mut self, seed: u64) {
        let mut mix = vec![(OpKind::Send, 3), (OpKind::Poll, 3)];
        mix.extend(self.setup.has_transactions.then_some((OpKind::Txn, 2)));
        let work = OpMix {
            keys: KEYS,
            zipf: None,
            is_pinned: false,
            mix,
        };
        let options = KafkaOptions {
            subscribes: self.setup.subscribes,
            abort_ppm: Some(250_000),
        };
        let mut generator = KafkaGenerator::new(&work, options, (0, 0), seed, (0, 1));
        let mut clients: Vec<Client> = (0..CLIENTS).map(|number| self.client(number)).collect();
        let mut left = OPERATIONS;
        while left > 0 || clients.iter().any(|client| client.open.is_some()) {
            assert!(
                self.now_us < MAX_TICKS * TICK_US,
                "{:?} never struck",
                self.bug
            );
            self.now_us += TICK_US;
            let actor = self.rng.random_range(0..=CLIENTS);
            match clients.get_mut(actor) {
                None => self.background(&mut clients),
                Some(client) if client.open.is_some() => self.advance(client),
                Some(client) if left > 0 => {
                    left -= u32::from(self.bug.is_none());
                    self.call(client, generator.generate(actor as u32));
                }
                Some(_) => {}
            }
        }
        for txn in std::mem::take(&mut self.abandoned) {
            self.broker.end(txn, TxnState::Aborted);
        }
    }

    fn client(&mut self, number: usize) -> Client {
        self.next_id += 1;
        Client {
            number,
            process: self.next_id,
            ..Client::default()
        }
    }

    fn is_unlucky(&mut self, one_in: u32) -> bool {
        !self.setup.is_reliable && self.rng.random_ratio(1, one_in)
    }

    /// Whether this bug strikes now.
    fn strikes(&mut self, bug: Bug, is_possible: bool) -> bool {
        self.bug.take_if(|due| *due == bug && is_possible).is_some()
    }

    fn background(&mut self, clients: &mut [Client]) {
        if !self.delayed.is_empty() && self.rng.random_ratio(1, 4) {
            let (key, value) = self.delayed.remove(0);
            self.broker.append(&key, Some(value), None);
        }
        if !self.abandoned.is_empty() && self.rng.random_ratio(1, 4) {
            self.broker.end(self.abandoned.remove(0), TxnState::Aborted);
        }
        if !self.setup.subscribes || !self.rng.random_ratio(1, 12) {
            return;
        }
        let key = format!("k{}", self.rng.random_range(0..KEYS));
        let from = self.fetched.get(&key).copied().unwrap_or(0);
        let (unseen, _) = self.broker.fetch(&key, from, 2);
        let is_idle = clients.iter().all(|client| client.open.is_none());
        if self.strikes(Bug::GroupSkips, unseen.len() == 2 && is_idle) {
            self.broker.committed.insert(key.clone(), unseen[1].0);
        }
        let owner = self.rng.random_range(0..CLIENTS);
        let previous = self
            .owners
            .insert(key.clone(), owner)
            .expect("it has an owner");
        for affected in [previous, owner] {
            clients[affected].positions.remove(&key);
            clients[affected].rebalanced.insert(key.clone());
        }
    }

    fn call(&mut self, client: &mut Client, operation: Operation) {
        // Now and then a process is replaced between two operations.
        if self.is_unlucky(60) {
            *client = self.client(client.number);
        }
        self.next_id += 1;
        self.lines.push(Line::Call(Call {
            at_us: self.now_us,
            id: self.next_id,
            client: format!("load{}", client.number),
            process: client.process,
            operation: operation.clone(),
        }));
        client.open = Some(Open {
            id: self.next_id,
            times_out: self.is_unlucky(25),
            txn: (operation.function == OpKind::Txn).then(|| self.broker.begin()),
            operation,
            results: Vec::new(),
        });
    }

    /// Completes the operation; a response goes through the same validation as in a run.
    fn respond(&mut self, client: &mut Client, open: &Open, response: Result<Json, &str>) {
        let request = open.operation.value.as_ref().expect("a value");
        let record = |value| kafka::record(open.operation.function, request, &value);
        let (outcome, value, error) = match response {
            _ if open.times_out => (Outcome::Unknown, None, Some("timeout")),
            Ok(value) => (
                Outcome::Ok,
                Some(record(value).expect("a valid response")),
                None,
            ),
            Err(error) => (Outcome::Fail, None, Some(error)),
        };
        self.lines.push(Line::Return(Return {
            at_us: self.now_us,
            id: open.id,
            outcome,
            value,
            error: error.map(str::to_owned),
            server: None,
            session: None,
            failure: None,
        }));
        match outcome {
            Outcome::Ok => {}
            Outcome::Fail => client.shown.clear(),
            Outcome::Unknown => *client = self.client(client.number),
        }
    }

    fn advance(&mut self, client: &mut Client) {
        let open = client.open.take().expect("an open operation");
        let value = open.operation.value.clone().expect("a value");
        let response = match open.operation.function {
            OpKind::Txn => return self.advance_transaction(client, open, &value),
            _ if self.is_unlucky(30) => Err("connection refused"),
            OpKind::Send => self.send(&open, value),
            _ => {
                let response = self.poll(client, &value, !open.times_out);
                if !self.is_unlucky(10) {
                    self.commit_offsets(client);
                }
                Ok(response)
            }
        };
        self.respond(client, &open, response);
    }

    fn send(&mut self, open: &Open, value: Json) -> Result<Json, &'static str> {
        let key = open.operation.key.as_ref().and_then(Json::as_str);
        let key = key.expect("a key").to_owned();
        if open.times_out {
            match self.rng.random_range(0..3) {
                0 => self.delayed.push((key, value)),
                1 => {
                    let offset = self.broker.append(&key, Some(value), None);
                    self.unacked.insert((key, offset));
                }
                _ => {}
            }
            return Err("timeout");
        }
        let retries = self.setup.retries_blindly && self.rng.random_ratio(1, 5);
        if retries && self.rng.random() {
            self.delayed.push((key.clone(), value.clone()));
        } else if retries || self.strikes(Bug::Duplicates, true) {
            self.broker.append(&key, Some(value.clone()), None);
        }
        if self.strikes(Bug::Invents, true) {
            self.broker.append(&key, Some("phantom".into()), None);
        }
        let stored = (!self.strikes(Bug::LosesAcked, true)).then(|| value.clone());
        let mut offset = self.broker.append(&key, stored, None);
        if self.strikes(Bug::FailsButApplies, true) {
            return Err("rejected");
        }
        // The earlier send was acknowledged before this one was called, if no line lies between them.
        let is_after = matches!(self.lines.last(), Some(Line::Call(call)) if call.id == open.id);
        let earlier = self.last_acked.get(&key).copied().filter(|_| is_after);
        let log = &self.broker.log(&key)[..earlier.unwrap_or(0)];
        let hole = log.iter().position(|entry| entry.value.is_none());
        if self.strikes(Bug::Reorders, hole.is_some()) {
            let hole = hole.expect("it is there");
            self.broker.log(&key).swap(hole, offset);
            offset = hole;
        } else if self.strikes(Bug::ReusesOffset, earlier.is_some()) {
            offset = earlier.expect("it is there");
        } else if self.strikes(Bug::MisreportsOffset, true) {
            offset = self.broker.append(&key, None, None);
        } else if self.is_unlucky(10) {
            return Ok(json!([null, value]));
        }
        self.last_acked.insert(key, offset);
        Ok(json!([offset, value]))
    }

    /// `is_shown`: whether the history is certain to get the response.
    fn poll(&mut self, client: &mut Client, binding: &Json, is_shown: bool) -> Json {
        if client.binding != *binding {
            client.binding = binding.clone();
            client.positions.clear();
            client.shown.clear();
        }
        let assigned = |key: &String| match binding["assign"].as_array() {
            Some(assigned) => assigned.contains(&key.as_str().into()),
            None => self.owners[key] == client.number,
        };
        let mut records = serde_json::Map::new();
        for key in keys().filter(assigned).collect::<Vec<_>>() {
            let start = match self.setup.subscribes {
                true => self.broker.committed.get(&key).copied().unwrap_or(0),
                false => self.rng.random_range(0..=self.broker.log(&key).len()),
            };
            let from = *client.positions.entry(key.clone()).or_insert(start);
            let (mut batch, next) = self.broker.fetch(&key, from, self.rng.random_range(0..5));
            let shown = client.shown.get(&key).copied();
            let shown = shown.filter(|_| is_shown && !client.rebalanced.contains(&key));
            if self.strikes(Bug::ConsumerSkips, shown.is_some() && batch.len() > 1) {
                batch.remove(0);
            } else if self.strikes(Bug::ConsumerRewinds, shown.is_some()) {
                let last = shown.expect("it is there");
                batch.splice(..0, self.broker.fetch(&key, last, 1).0);
            } else if self.strikes(Bug::PollOutOfOrder, is_shown && batch.len() > 1) {
                batch.swap(0, 1);
            }
            let mut offsets = batch.iter().map(|(offset, _)| *offset);
            let unacked = offsets.find(|&offset| self.unacked.contains(&(key.clone(), offset)));
            if self.strikes(Bug::LosesReceived, is_shown && unacked.is_some()) {
                self.broker.log(&key)[unacked.expect("it is there")].value = None;
            }
            client.positions.insert(key.clone(), next);
            client
                .shown
                .extend(batch.last().map(|(offset, _)| (key.clone(), *offset)));
            let fetched = self.fetched.entry(key.clone()).or_default();
            *fetched = next.max(*fetched);
            records.insert(key, json!(batch));
        }
        let rebalance = std::mem::take(&mut client.rebalanced);
        client.shown.retain(|key, _| !rebalance.contains(key));
        json!({"records": records, "rebalance": rebalance})
    }

    fn commit_offsets(&mut self, client: &Client) {
        if self.setup.subscribes {
            self.broker.committed.extend(client.positions.clone());
        }
    }

    /// Performs one micro-operation, or ends the transaction.
    fn advance_transaction(&mut self, client: &mut Client, mut open: Open, steps: &Json) {
        let txn = open.txn.expect("it has begun");
        let step = &steps[open.results.len()];
        if open.times_out && self.rng.random_ratio(1, 4) {
            self.abandoned.push(txn);
            return self.respond(client, &open, Err("timeout"));
        }
        let result = match step[0].as_str() {
            Some("send") => {
                let key = step[1].as_str().expect("a key");
                let offset = self.broker.append(key, Some(step[2].clone()), Some(txn));
                json!(["send", key, [offset, step[2]]])
            }
            Some("poll") => json!(["poll", self.poll(client, &step[1], false)]),
            _ => return self.end_transaction(client, open, step.is_null()),
        };
        open.results.push(result);
        client.open = Some(open);
    }

    fn end_transaction(&mut self, client: &mut Client, mut open: Open, wants_commit: bool) {
        let txn = open.txn.expect("it has begun");
        if !wants_commit || self.is_unlucky(15) {
            let state = match self.strikes(Bug::CommitsAborted, !open.times_out) {
                true => TxnState::Committed,
                false => TxnState::Aborted,
            };
            self.broker.end(txn, state);
            // The rebalances that the transaction saw are never reported. An assigned consumer may keep its positions.
            if self.setup.subscribes || self.rng.random() {
                client.positions.clear();
            }
            return self.respond(client, &open, Err("aborted"));
        }
        let sends = open.results.iter().filter(|result| result[0] == "send");
        let sends: Vec<Json> = sends.cloned().collect();
        let key = sends[0][1].as_str().expect("a key");
        if self.strikes(Bug::TearsTransaction, open.times_out && sends.len() > 1) {
            let offset = sends[0][2][0].as_u64().expect("an offset");
            self.broker.log(key)[offset as usize].value = None;
        }
        let last = open.results.last_mut().expect("a micro-operation");
        if self.strikes(Bug::ReadsOwnWrite, !open.times_out && last[0] == "poll") {
            last[1]["records"][key] = json!([sends[0][2]]);
        }
        self.broker.end(txn, TxnState::Committed);
        if open.results.iter().any(|result| result[0] == "poll") {
            self.commit_offsets(client);
        }
        self.respond(client, &open, Ok(open.results.clone().into()));
    }

    fn final_reads(&mut self) {
        let mut reader = self.client(CLIENTS);
        for key in keys() {
            let end = self.broker.log(&key).len();
            // A stalled read gets no further than an open transaction at the beginning of the log would let it.
            let (mut from, mut pages) = (0, if self.setup.stalls { 3 } else { usize::MAX });
            while pages > 0 {
                self.now_us += TICK_US;
                let read = Operation {
                    function: OpKind::Read,
                    key: Some(key.clone().into()),
                    value: Some(from.into()),
                };
                self.call(&mut reader, read);
                let open = reader.open.take().expect("it was called");
                let limit = if self.setup.stalls {
                    0
                } else {
                    self.rng.random_range(0..20)
                };
                let (records, next) = self.broker.fetch(&key, from, limit);
                self.now_us += TICK_US;
                let page = json!({"records": records, "next": next, "end": end});
                self.respond(&mut reader, &open, Ok(page));
                if !open.times_out {
                    (from, pages) = (next, if next < end { pages - 1 } else { 0 });
                }
            }
        }
    }
}
