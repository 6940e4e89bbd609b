//! Runs a seeded load against a reference store, and records the history as a real run would.
//!
//! In each tick one actor takes one step: a client calls, is served or gets its response, a replica receives an update,
//! or a request that timed out reaches the store after all.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value as Json;

use super::bugs::{self, Behavior, ScriptStep};
use super::store::{REPLICAS, Session, Store, StoreKind, View};
use crate::external::tests::{SyntheticRun, synthetic_run};
use crate::saved::history::Line;
use crate::system::Claim;
use crate::workload::{Call, Model, OpGenerator, OpKind, OpMix, Operation, Outcome, Return};

const CLIENTS: usize = 4;
const OPERATIONS: u64 = 60;
const KEYS: u32 = 2;
const TICK_US: u64 = 100;

/// Network behavior between clients and the store. Replicas lag in either case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Network {
    Reliable,
    /// Requests fail or time out, and clients reconnect.
    Unreliable,
}

/// The keys of a set, log or queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keys {
    One,
    Many,
    /// Operations carry keys, and all reach the same collection.
    Ignored,
}

type Response = Result<Option<Json>, &'static str>;

#[derive(Default)]
struct Client {
    name: String,
    session: Session,
    /// The id of the first operation that completed in the session.
    session_id: Option<u64>,
    /// The open operation with its id, and its response once it was served.
    open: Option<(u64, Operation, Option<Response>)>,
    /// The key of the lock that the client holds.
    lock: Option<Json>,
}

struct Simulation {
    kind: StoreKind,
    model: Model,
    network: Network,
    collection_keys: Keys,
    /// Whether dequeues may time out. Each timeout excuses the loss of one element.
    dequeues_time_out: bool,
    store: Store,
    rng: ChaCha8Rng,
    generator: OpGenerator,
    lines: Vec<Line>,
    now_us: u64,
    next_id: u64,
    keys: Vec<Json>,
    /// Requests that timed out and are still in flight.
    delayed: Vec<(Session, Operation)>,
    /// The updates that the first replica never gets.
    skipped: View,
}

/// Simulates a load on a store. The steps of `script`, if any, run amid the load.
pub fn simulate(
    kind: StoreKind,
    model: Model,
    network: Network,
    script: &[ScriptStep],
    seed: u64,
) -> SyntheticRun {
    simulate_keys(kind, (model, Keys::One), network, script, seed)
}

/// As [`simulate`]. With several keys, the script uses the first.
pub fn simulate_keys(
    kind: StoreKind,
    (model, collection_keys): (Model, Keys),
    network: Network,
    script: &[ScriptStep],
    seed: u64,
) -> SyntheticRun {
    simulate_mix(kind, (model, collection_keys), None, network, script, seed)
}

/// As [`simulate_keys`], with a further operation in the load.
pub fn simulate_mix(
    kind: StoreKind,
    (model, collection_keys): (Model, Keys),
    further: Option<OpKind>,
    network: Network,
    script: &[ScriptStep],
    seed: u64,
) -> SyntheticRun {
    let functions = model.functions().iter().copied().chain(further);
    let functions = functions.filter(|&function| function != OpKind::Cas || kind.has_cas());
    let weight = |function| 1 + 2 * u32::from(further.is_some_and(|it| it != function));
    let work = OpMix {
        keys: KEYS,
        zipf: None,
        is_pinned: false,
        mix: functions
            .map(|function| (function, weight(function)))
            .collect(),
    };
    let mut generator = OpGenerator::new(model, &work, (0, 0), seed, (0, 1));
    if model == Model::Queue {
        generator.enable_witnesses();
    }
    let mut script = script.to_vec();
    if collection_keys != Keys::One {
        generator.enable_collection_keys();
        for (_, operation, _) in &mut script {
            operation.key = Some("k0".into());
        }
    }
    let mut simulation = Simulation {
        collection_keys,
        kind,
        model,
        network,
        dequeues_time_out: script.is_empty(),
        store: Store::new(kind, model),
        rng: ChaCha8Rng::seed_from_u64(!seed),
        generator,
        lines: Vec::new(),
        now_us: 0,
        next_id: 0,
        keys: Vec::new(),
        delayed: Vec::new(),
        skipped: 0,
    };
    simulation.load(&script);
    let mut run = synthetic_run(model, Claim::Linearizable, "");
    run.final_ms = simulation.now_us / 1_000 + 2;
    simulation.now_us = run.final_ms * 1_000;
    simulation.final_reads();
    run.lines = simulation.lines;
    run
}

impl Simulation {
    fn load(&mut self, script: &[ScriptStep]) {
        let mut clients: Vec<Client> = (0..CLIENTS).map(|n| self.client("load", n)).collect();
        let mut probes: Vec<Client> = (0..CLIENTS).map(|n| self.client("probe", n)).collect();
        let script_from = self.rng.random_range(0..OPERATIONS / 2);
        // The update of each completed step of the script.
        let mut updates: Vec<View> = Vec::new();
        let mut called = 0;
        while called < OPERATIONS
            || updates.len() < script.len()
            || !self.delayed.is_empty()
            || clients.iter().any(|client| client.open.is_some())
        {
            let actor = self.rng.random_range(0..CLIENTS + 2);
            if let Some(client) = clients.get_mut(actor) {
                if client.open.is_some() {
                    self.advance(client);
                } else if called < OPERATIONS {
                    called += 1;
                    let operation = self.next_operation(client);
                    self.call(client, operation);
                }
            } else if actor == CLIENTS {
                self.background();
            } else if let Some(step) = script.get(updates.len()).filter(|_| called >= script_from) {
                let update = self.misbehave(&mut probes[step.0], step, &updates);
                updates.push(update);
            }
        }
    }

    fn client(&mut self, role: &str, number: usize) -> Client {
        let mut client = Client {
            name: format!("{role}{number}"),
            ..Client::default()
        };
        client.session.replica = number % REPLICAS;
        client.session.process = self.id();
        client
    }

    fn id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    fn tick(&mut self) -> u64 {
        self.now_us += TICK_US;
        self.now_us
    }

    fn is_unlucky(&mut self, one_in: u32) -> bool {
        self.network == Network::Unreliable && self.rng.random_ratio(1, one_in)
    }

    fn next_operation(&mut self, client: &mut Client) -> Operation {
        if self.is_unlucky(12) {
            self.reconnect(client);
        }
        if matches!(
            self.kind,
            StoreKind::EventualRoaming | StoreKind::EventualRealTime
        ) {
            client.session.replica = self.rng.random_range(0..REPLICAS);
        }
        if let Some(key) = client.lock.take() {
            return Operation {
                function: OpKind::Release,
                key: Some(key),
                value: None,
            };
        }
        let operation = self.generator.generate();
        match operation.function {
            OpKind::Poll => bugs::read(self.model, &self.keys),
            _ => operation,
        }
    }

    /// Moves to a random replica. Half of the time the session continues there, if the store supports that.
    fn reconnect(&mut self, client: &mut Client) {
        if self.kind == StoreKind::EventualSticky || self.rng.random() {
            let process = client.session.process;
            (client.session, client.session_id) = (Session::default(), None);
            client.session.process = process;
        }
        client.session.replica = self.rng.random_range(0..REPLICAS);
    }

    fn call(&mut self, client: &mut Client, operation: Operation) {
        let steps = operation.value.iter().filter(|_| self.model.has_steps());
        let steps = steps.filter_map(Json::as_array).flatten();
        let key = operation.key.iter().filter(|key| !key.is_object());
        for key in key.chain(steps.map(|step| &step[1])) {
            if !self.keys.contains(key) {
                self.keys.push(key.clone());
            }
        }
        let (at_us, id) = (self.tick(), self.id());
        self.lines.push(Line::Call(Call {
            at_us,
            id,
            client: client.name.clone(),
            process: client.session.process,
            operation: operation.clone(),
        }));
        client.session.snapshot = self.store.all();
        client.open = Some((id, operation, None));
    }

    /// Serves the client's open operation, or delivers its response.
    fn advance(&mut self, client: &mut Client) {
        let (id, operation, response) = client.open.clone().expect("an open operation");
        let is_dequeue = operation.function == OpKind::Dequeue;
        // This queue keeps an element until the client has it, so a dequeue that times out has no effect.
        let is_retained = is_dequeue && self.kind == StoreKind::Redelivering;
        let may_time_out =
            (!is_dequeue || self.dequeues_time_out) && !(is_retained && response.is_some());
        if may_time_out && self.is_unlucky(25) {
            // A lock ends with its connection, so no request for it arrives later.
            if response.is_none() && self.model != Model::Mutex && !is_retained && self.rng.random()
            {
                self.delayed.push((client.session.clone(), operation));
            }
            return self.time_out(client);
        }
        if let Some(response) = response {
            return self.respond(client, response);
        }
        let response = match operation.function != OpKind::Release && self.is_unlucky(25) {
            true => Err("connection refused"),
            false => self.serve(&mut client.session, &operation, 0),
        };
        client.open = Some((id, operation, Some(response)));
    }

    fn serve(&mut self, session: &mut Session, operation: &Operation, hidden: View) -> Response {
        let mut operation = operation.clone();
        operation
            .key
            .take_if(|_| self.collection_keys == Keys::Ignored);
        let operation = &operation;
        let effect = self
            .store
            .evaluate(session, operation, hidden, &mut self.rng)?;
        self.store.commit(session, effect.appends);
        Ok(effect.response)
    }

    fn respond(&mut self, client: &mut Client, response: Response) {
        let (id, operation, _) = client.open.take().expect("an open operation");
        let mut line = Return {
            at_us: self.tick(),
            id,
            outcome: Outcome::Fail,
            value: None,
            error: None,
            server: None,
            session: None,
            failure: None,
        };
        match response {
            Ok(value) => {
                // The load must not remove the elements of a script.
                if operation.function != OpKind::Add || client.name.starts_with("load") {
                    self.generator.record_ok(&operation, value.as_ref());
                }
                client.lock = operation
                    .key
                    .filter(|_| operation.function == OpKind::Acquire);
                line.outcome = Outcome::Ok;
                line.value = value;
                line.server = Some(format!("s{}", client.session.replica + 1));
                line.session = Some(*client.session_id.get_or_insert(id));
            }
            Err(error) => line.error = Some(error.to_owned()),
        }
        self.lines.push(Line::Return(line));
    }

    fn time_out(&mut self, client: &mut Client) {
        let (id, ..) = client.open.take().expect("an open operation");
        let at_us = self.tick();
        self.lines.push(Line::Return(Return {
            at_us,
            id,
            outcome: Outcome::Unknown,
            value: None,
            error: Some("timeout".to_owned()),
            server: None,
            session: None,
            failure: None,
        }));
        if self.model == Model::Mutex {
            self.store.release_locks(&mut client.session, &self.keys);
        }
        client.session.process = self.id();
        self.reconnect(client);
    }

    fn background(&mut self) {
        self.store.replicate(&mut self.rng);
        if !self.delayed.is_empty() && self.rng.random_ratio(1, 8) {
            let (mut session, operation) = self.delayed.remove(0);
            // The client no longer waits for the response.
            let _ = self.serve(&mut session, &operation, 0);
        }
    }

    /// Runs one step of a bug's script. `updates` are those of the earlier steps. Returns the update of this step.
    fn misbehave(&mut self, client: &mut Client, step: &ScriptStep, updates: &[View]) -> View {
        let (_, operation, behavior) = step;
        self.call(client, operation.clone());
        if let Behavior::Responds(response) = behavior {
            self.respond(client, Ok(Some(response.clone())));
            return 0;
        }
        let hidden = match behavior {
            Behavior::Misses(step) => updates[*step],
            Behavior::MissesAll => View::MAX,
            _ => 0,
        };
        let session = &mut client.session;
        self.store.catch_up(session);
        let effect = self
            .store
            .evaluate(session, operation, hidden, &mut self.rng);
        let mut effect = effect.expect("no step of a script is refused");
        match behavior {
            Behavior::Discards => effect.appends.clear(),
            Behavior::Duplicates => effect.appends.extend(effect.appends.clone()),
            Behavior::Misplaces => effect.appends[0].0 = "k1".to_owned(),
            Behavior::Reverses => {
                let list = effect.response.as_mut().and_then(Json::as_array_mut);
                list.expect("a list").reverse();
            }
            _ => {}
        }
        let update = self.store.commit(session, effect.appends);
        if *behavior == Behavior::SkipsReplica {
            self.skipped |= update;
        }
        let response = match behavior {
            Behavior::FailsButApplies => Err("rejected"),
            _ => Ok(effect.response),
        };
        self.respond(client, response);
        update
    }

    /// Reads everything through each replica, once all have converged.
    fn final_reads(&mut self) {
        let reads: Vec<Operation> = match self.model {
            Model::Mutex | Model::UniqueIds | Model::Echo => Vec::new(),
            Model::Register => (self.keys.chunks(1))
                .map(|key| bugs::read(self.model, key))
                .collect(),
            _ if self.collection_keys != Keys::One => (self.keys.iter())
                .map(|key| Operation {
                    key: Some(key.clone()),
                    ..bugs::read(self.model, &[])
                })
                .collect(),
            _ => vec![bugs::read(self.model, &self.keys)],
        };
        for replica in 0..REPLICAS {
            let mut reader = self.client("final", replica);
            let hidden = if replica == 0 { self.skipped } else { 0 };
            for read in &reads {
                loop {
                    self.call(&mut reader, read.clone());
                    self.store.catch_up(&mut reader.session);
                    let response = self.serve(&mut reader.session, read, hidden);
                    let is_done = self.model != Model::Queue || response == Ok(Some(Json::Null));
                    self.respond(&mut reader, response);
                    if is_done {
                        break;
                    }
                }
            }
        }
    }
}
