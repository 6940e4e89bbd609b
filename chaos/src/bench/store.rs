//! A correct in-memory store that generates histories for any workload.

use std::collections::{BTreeMap, VecDeque};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};

use crate::saved::history::{Line, Phase};
use crate::workload::{
    ACCOUNTS, Call, Model, ModelExt, OpGenerator, OpKind, OpMix, Operation, Outcome, Readback,
    Return, SessionState,
};

/// Number of clients; each always has an operation in flight.
const CLIENTS: usize = 10;
const KEYS: u32 = 10;
/// Share of writes that get no response. Each such write ends its logical process.
const INDETERMINATE: f64 = 0.02;
/// Maximum number of changes that a stale read misses.
const MAX_LAG: usize = 50;
/// Number of full reads of a set or log. Each read returns all elements, so the size of the history grows with this
/// number.
const WHOLE_READS: u64 = 16;

/// Parameters of a synthetic history.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SyntheticLoad {
    pub model: Model,
    /// Whether reads of registers, sets and logs may be stale. The store is sequentially consistent then.
    pub is_stale: bool,
    /// Whether the mix has the workload's deletion.
    pub has_deletions: bool,
    pub operations: u64,
    /// Number of servers through which the final reads are made.
    pub servers: u64,
    pub seed: u64,
}

#[derive(Default)]
struct ModelStore {
    /// The number of changes so far.
    version: usize,
    /// All values of each key, each with the version that wrote it.
    keys: BTreeMap<String, Vec<(usize, Json)>>,
    /// The version that removed each element of a set.
    removed: BTreeMap<Option<u64>, usize>,
    queue: VecDeque<Json>,
    /// The sum of a counter, or the last id or fencing token.
    number: i64,
    is_locked: bool,
    accounts: [i64; ACCOUNTS as usize],
}

impl ModelStore {
    fn write(&mut self, key: &Json, value: Json) {
        self.version += 1;
        let values = self.keys.entry(key.to_string()).or_default();
        values.push((self.version, value));
    }

    fn read(&self, model: Model, key: &Json, version: usize) -> Json {
        let values = self.keys.get(&key.to_string());
        let values = values.map_or(&[][..], Vec::as_slice);
        let known = &values[..values.partition_point(|(written, _)| *written <= version)];
        let mut known = known.iter().map(|(_, value)| value);
        match model {
            Model::Set => {
                let is_present = |it: &&Json| {
                    self.removed
                        .get(&it.as_u64())
                        .is_none_or(|&at| at > version)
                };
                known.filter(is_present).cloned().collect()
            }
            Model::Log | Model::ListAppend => known.cloned().collect(),
            Model::Counter => self.number.into(),
            Model::Bank => (self.accounts.iter().enumerate())
                .map(|(account, &balance)| (account.to_string(), balance))
                .collect(),
            _ => known.next_back().cloned().unwrap_or_default(),
        }
    }

    /// Executes an operation and returns its result, or `None` if it is rejected. A read sees the store at `version`.
    fn apply(&mut self, model: Model, operation: &Operation, version: usize) -> Option<Json> {
        let key = operation.key.as_ref().unwrap_or(&Json::Null);
        let mut value = operation.value.clone().unwrap_or_default();
        match operation.function {
            OpKind::Read => return Some(self.read(model, key, version)),
            OpKind::Add if model == Model::Counter => self.number += value.as_i64()?,
            OpKind::Cas if self.read(model, key, self.version) != value[0] => return None,
            OpKind::Cas => self.write(key, value[1].take()),
            OpKind::Remove => {
                self.version += 1;
                self.removed.insert(value.as_u64(), self.version);
            }
            OpKind::Enqueue => self.queue.push_back(value),
            OpKind::Dequeue => return Some(self.queue.pop_front().unwrap_or_default()),
            OpKind::Acquire if self.is_locked => return None,
            OpKind::Acquire | OpKind::Generate => {
                self.is_locked = true;
                self.number += 1;
                return Some(self.number.into());
            }
            OpKind::Release => self.is_locked = false,
            OpKind::Transfer => {
                self.accounts[value["from"].as_u64()? as usize] -= value["amount"].as_i64()?;
                self.accounts[value["to"].as_u64()? as usize] += value["amount"].as_i64()?;
            }
            OpKind::Txn => {
                for step in value.as_array_mut()? {
                    match step[0] == "r" {
                        true => step[2] = self.read(model, &step[1], self.version),
                        false => self.write(&step[1], step[2].clone()),
                    }
                }
                return Some(value);
            }
            _ => self.write(key, value),
        }
        Some(Json::Null)
    }

    /// The operations that read the store's whole contents.
    fn final_reads(&self, model: Model) -> Vec<Operation> {
        let keys = self.keys.keys();
        let keys =
            keys.map(|key| serde_json::from_slice::<Json>(key.as_bytes()).expect("it was JSON"));
        match model.spec().readback {
            Readback::Key => keys
                .map(|key| op_without_value(OpKind::Read, Some(key)))
                .collect(),
            Readback::Drain => vec![op_without_value(OpKind::Dequeue, None); self.queue.len() + 1],
            Readback::None => Vec::new(),
            Readback::Transaction => {
                let steps: Vec<Json> = keys.map(|key| json!(["r", key, null])).collect();
                let read = |steps: &[Json]| Operation {
                    value: Some(steps.into()),
                    ..op_without_value(OpKind::Txn, None)
                };
                steps.chunks(100).map(read).collect()
            }
            _ => vec![op_without_value(OpKind::Read, None)],
        }
    }
}

fn op_without_value(function: OpKind, key: Option<Json>) -> Operation {
    Operation {
        function,
        key,
        value: None,
    }
}

#[derive(Default)]
struct Client {
    process: u64,
    /// The newest version that its process has seen.
    seen_version: usize,
    /// Operations to run before generating new ones.
    queued_ops: Vec<Operation>,
    /// The operation in flight and, once it has taken effect, its result.
    open: Option<(Call, Option<(Outcome, Json)>)>,
}

impl SyntheticLoad {
    /// Emits the invocations and completions in time order, including the phase line that starts the final reads.
    pub fn simulate(self, emit: &mut dyn FnMut(Line)) {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        let mut generator = self.generator();
        let mut store = ModelStore::default();
        let mut clients: Vec<Client> = (0..CLIENTS as u64)
            .map(|process| Client {
                process,
                ..Client::default()
            })
            .collect();
        let is_read_whole = self.model.spec().readback == Readback::Collection;
        let (mut processes, mut begun, mut ended, mut at_us) = (CLIENTS as u64, 0, 0, 0);
        while ended < self.operations {
            at_us += 1;
            let index = rng.random_range(0..CLIENTS);
            let client = &mut clients[index];
            match client.open.take() {
                None if begun == self.operations => {}
                None => {
                    begun += 1;
                    if is_read_whole && begun % (2 * self.operations / WHOLE_READS + 1) == 0 {
                        client.queued_ops = vec![op_without_value(OpKind::Read, None); 2];
                    }
                    let call = Call {
                        at_us,
                        id: begun,
                        client: format!("c{index}"),
                        process: client.process,
                        operation: client
                            .queued_ops
                            .pop()
                            .unwrap_or_else(|| generator.generate()),
                    };
                    emit(Line::Call(call.clone()));
                    client.open = Some((call, None));
                }
                Some((call, None)) => {
                    let response = self.take_effect(&mut store, client, &call.operation, &mut rng);
                    client.open = Some((call, Some(response)));
                }
                Some((call, Some((outcome, value)))) => {
                    ended += 1;
                    if outcome == Outcome::Unknown {
                        (client.process, client.seen_version) = (processes, 0);
                        processes += 1;
                    } else if outcome == Outcome::Ok {
                        generator.record_ok(&call.operation, Some(&value));
                        if call.operation.function == OpKind::Acquire {
                            client
                                .queued_ops
                                .push(op_without_value(OpKind::Release, call.operation.key));
                        }
                    }
                    let server = index as u64 % self.servers;
                    emit(return_line(call.id, at_us, server, (outcome, value)));
                }
            }
        }
        self.emit_final_reads(&mut store, processes, at_us + 1_000, emit);
    }

    fn generator(self) -> OpGenerator {
        let mut mix = match self.model {
            Model::Set if self.has_deletions => vec![(OpKind::Add, 3)],
            Model::Set => vec![(OpKind::Add, 1)],
            Model::Log => vec![(OpKind::Append, 1)],
            model => model.spec().default_mix.to_vec(),
        };
        if self.has_deletions {
            mix.extend(self.model.deletion().map(|kind| (kind, 1)));
        }
        let keys = if self.model.spec().session == SessionState::Lock {
            1
        } else {
            KEYS
        };
        let work = OpMix {
            keys,
            zipf: None,
            is_pinned: false,
            mix,
        };
        let mut generator = OpGenerator::new(self.model, &work, (0, 0), self.seed, (0, 1));
        if self.is_stale {
            generator.enable_witnesses();
        }
        generator
    }

    fn take_effect(
        self,
        store: &mut ModelStore,
        client: &mut Client,
        operation: &Operation,
        rng: &mut ChaCha8Rng,
    ) -> (Outcome, Json) {
        let is_read = operation.function == OpKind::Read;
        if !is_read && operation.function != OpKind::Release && rng.random_bool(INDETERMINATE) {
            // A lock whose holder does not know that it holds it would never be released.
            if !matches!(operation.function, OpKind::Acquire | OpKind::Dequeue) && rng.random() {
                store.apply(self.model, operation, store.version);
            }
            return (Outcome::Unknown, Json::Null);
        }
        let lag = match self.is_stale && is_read {
            true => rng.random_range(0..=MAX_LAG),
            false => 0,
        };
        let version = store.version.saturating_sub(lag).max(client.seen_version);
        let response = store.apply(self.model, operation, version);
        client.seen_version = if is_read { version } else { store.version };
        response.map_or((Outcome::Fail, Json::Null), |value| (Outcome::Ok, value))
    }

    fn emit_final_reads(
        self,
        store: &mut ModelStore,
        process: u64,
        mut at_us: u64,
        emit: &mut dyn FnMut(Line),
    ) {
        let phase = Phase::FinalReads;
        emit(Line::Phase { at_us, phase });
        let mut id = self.operations;
        for server in 0..self.servers {
            for operation in store.final_reads(self.model) {
                let value = store.apply(self.model, &operation, store.version);
                (id, at_us) = (id + 1, at_us + 2);
                emit(Line::Call(Call {
                    at_us,
                    id,
                    client: "reader".to_owned(),
                    process: process + server,
                    operation,
                }));
                let response = (Outcome::Ok, value.unwrap_or_default());
                emit(return_line(id, at_us + 1, server, response));
            }
        }
    }
}

fn return_line(id: u64, at_us: u64, server: u64, (outcome, value): (Outcome, Json)) -> Line {
    Line::Return(Return {
        at_us,
        id,
        outcome,
        value: Some(value).filter(|value| !value.is_null()),
        error: None,
        server: Some(format!("s{}", server + 1)),
        session: None,
        failure: None,
    })
}
