//! The options and the operation generator of a load of the `kafka` workload on an external system.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};

use crate::workload::{Model, OpGenerator, OpKind, OpMix, Operation};

const MAX_TXN_LENGTH: u32 = 4;
/// A consumer gets another assignment before one in this many polls.
const REASSIGN_ONE_IN: u32 = 64;
/// Upper bound of the partitions in one assignment, which every poll repeats.
const MAX_ASSIGNED: u32 = 16;

/// The options `consumers` and `aborts` of a load.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct KafkaOptions {
    /// Whether consumers join a group, instead of being assigned partitions.
    pub subscribes: bool,
    /// The transactions that abort deliberately, in millionths, if the plan says.
    pub abort_ppm: Option<u32>,
}

impl KafkaOptions {
    pub(crate) const MILLION: u32 = 1_000_000;
    const DEFAULT_ABORT_PPM: u32 = 100_000;

    pub(crate) fn is_default(&self) -> bool {
        *self == KafkaOptions::default()
    }

    /// The keys and values that set these options in a plan's load.
    pub(crate) fn plan_entries(self) -> impl Iterator<Item = (&'static str, String)> {
        let consumers = self
            .subscribes
            .then(|| ("consumers", "subscribe".to_owned()));
        let percent = |ppm| f64::from(ppm) / f64::from(KafkaOptions::MILLION / 100);
        let aborts = self
            .abort_ppm
            .map(|ppm| ("aborts", format!("{}%", percent(ppm))));
        consumers.into_iter().chain(aborts)
    }
}

/// Generates sends, polls and transactions from a seed.
#[derive(Debug)]
pub struct KafkaGenerator {
    options: KafkaOptions,
    work: OpMix,
    /// The source of keys and unique values.
    sends: OpGenerator,
    rng: ChaCha8Rng,
    /// Each session's current binding; `null` before its first poll.
    bindings: Vec<Json>,
}

impl KafkaGenerator {
    /// Creates the generator for one load. The arguments other than `options` are those of [`OpGenerator::new`].
    pub fn new(
        work: &OpMix,
        options: KafkaOptions,
        bytes: (u32, u32),
        seed: u64,
        load_index: (u64, u64),
    ) -> KafkaGenerator {
        let only_sends = OpMix {
            mix: vec![(OpKind::Send, 1)],
            ..work.clone()
        };
        KafkaGenerator {
            options,
            work: work.clone(),
            sends: OpGenerator::new(Model::Stream, &only_sends, bytes, seed, load_index),
            rng: ChaCha8Rng::seed_from_u64(!seed),
            bindings: Vec::new(),
        }
    }

    /// Generates the next operation of a session, which has one consumer.
    pub fn generate(&mut self, session: u32) -> Operation {
        let function = self.pick_op_kind();
        let value = match function {
            OpKind::Poll => self.binding(session),
            OpKind::Txn => self.transaction(session),
            _ => return self.sends.generate(),
        };
        Operation {
            function,
            key: None,
            value: Some(value),
        }
    }

    fn pick_op_kind(&mut self) -> OpKind {
        let all: u32 = self.work.mix.iter().map(|(_, weight)| weight).sum();
        let mut sample = self.rng.random_range(0..all.max(1));
        for &(kind, weight) in &self.work.mix {
            if sample < weight {
                return kind;
            }
            sample -= weight;
        }
        OpKind::Send
    }

    /// Every transaction has a send, so that its commit needs a server.
    fn transaction(&mut self, session: u32) -> Json {
        let length = self.rng.random_range(1..=MAX_TXN_LENGTH);
        let certain_send = self.rng.random_range(0..length);
        let mut steps = Vec::new();
        for step in 0..length {
            steps.push(match step == certain_send || self.rng.random() {
                true => {
                    let send = self.sends.generate();
                    json!(["send", send.key, send.value])
                }
                false => json!(["poll", self.binding(session)]),
            });
        }
        let ppm = (self.options.abort_ppm).unwrap_or(KafkaOptions::DEFAULT_ABORT_PPM);
        if self.rng.random_range(0..KafkaOptions::MILLION) < ppm {
            steps.push(json!(["abort"]));
        }
        steps.into()
    }

    fn binding(&mut self, session: u32) -> Json {
        let session = session as usize;
        if self.bindings.len() <= session {
            self.bindings.resize(session + 1, Json::Null);
        }
        let keys = self.work.keys.max(1);
        let name = |key: u32| format!("k{key}");
        if self.options.subscribes && self.bindings[session].is_null() {
            self.bindings[session] = json!({"subscribe": (0..keys).map(name).collect::<Json>()});
        } else if !self.options.subscribes
            && (self.bindings[session].is_null() || self.rng.random_ratio(1, REASSIGN_ONE_IN))
        {
            let draws = self.rng.random_range(1..=keys.min(MAX_ASSIGNED));
            let mut assigned: Vec<u32> =
                (0..draws).map(|_| self.rng.random_range(0..keys)).collect();
            assigned.sort_unstable();
            assigned.dedup();
            self.bindings[session] =
                json!({"assign": assigned.into_iter().map(name).collect::<Json>()});
        }
        self.bindings[session].clone()
    }
}
