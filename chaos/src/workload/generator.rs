//! Seeded generator of a load's operations against an external system.

use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};

use super::{Model, ModelExt, OpKind, OpMix, Operation, SessionState};

/// Default maximum transaction length and writes per key, as in Maelstrom.
const DEFAULT_MAX_TXN_LENGTH: u32 = 4;
const DEFAULT_MAX_WRITES_PER_KEY: u64 = 16;

/// One `cas` in this many expects a wrong value. Otherwise only races would test its comparison.
const MISMATCH_ONE_IN: u64 = 4;

/// One added element in this many is never removed, so that some data spans each fault.
const KEEP_ONE_IN: u64 = 4;

/// Once a read returns more elements than this, the default mix reads at most [`ELEMENTS_READ_PER_OPERATION`] for each operation. The
/// history then grows linearly.
pub(crate) const THIN_READS_ABOVE: usize = 20_000;
pub(crate) const ELEMENTS_READ_PER_OPERATION: usize = 16;

/// Generates operations from a seed. Its written values are unique across all loads of the plan.
#[derive(Debug)]
pub struct OpGenerator {
    model: Model,
    work: OpMix,
    /// Inclusive range of the length of written values. A maximum of 0 means bare numbers.
    bytes: (u32, u32),
    pub(super) rng: ChaCha8Rng,
    /// Index of this load, the next unique number, and the stride between numbers.
    load_index: u32,
    next: u64,
    stride: u64,
    /// Cumulative Zipf weights of the keys.
    zipf_cdf: Vec<f64>,
    /// Last observed value of each key, used as the expected value of a `cas`.
    last_values: HashMap<u32, Json>,
    /// The value of each key before that, and the last value of any key.
    outdated_values: HashMap<u32, Json>,
    latest_value: Json,
    cas_count: u64,
    /// Whether keys are numbers, as in Maelstrom, rather than strings.
    pub(crate) numeric_keys: bool,
    /// Range of the amounts added to a counter.
    pub(crate) counter_deltas: RangeInclusive<i64>,
    /// Active transaction keys, each with its number of writes.
    txn_keys: Vec<(u64, u64)>,
    pub(crate) max_txn_length: u32,
    pub(crate) max_writes_per_key: u64,
    witnesses: Option<Witnesses>,
    /// Number of keys that a `long-fork` has written.
    pub(super) fork_writes: u64,
    /// Whether the operations of a set, log or queue carry a key.
    has_collection_keys: bool,
    /// The acknowledged additions that a `remove` may undo, and the number of all acknowledged ones.
    removable: Vec<Operation>,
    acked_adds: u64,
    /// The least number of operations between two reads, and the number since the last read.
    read_spacing: usize,
    since_read: usize,
}

/// The keys that a plan's loads and scripted operations share. No load takes one of them as a private key.
#[derive(Debug, Clone, Default)]
pub struct SharedKeys {
    /// The largest number of keys of any load.
    pub count: u32,
    pub scripted: HashSet<String>,
}

/// State for leaving data untouched, so that some unchanged data spans each fault: retired register keys, and elements
/// that stay in a queue.
#[derive(Debug, Default)]
struct Witnesses {
    /// Maps a key index to the private key of this load that replaced it.
    keys: HashMap<u32, u32>,
    /// The candidate for the next private key. The loads interleave their candidates.
    next_key: u32,
    scripted_keys: HashSet<String>,
    /// Number of private keys used, number of writes so far, and the write count at which the next key is retired.
    own_keys: u32,
    writes: u32,
    retire_at: u32,
    /// Number of elements enqueued and not dequeued.
    waiting: u32,
}

impl Witnesses {
    /// Number of elements that must be queued before any is dequeued.
    const MIN_QUEUED: u32 = 10;
    /// The number of writes between two retirements soon reaches `RETIRE_INTERVAL` and then keeps growing, because every retired
    /// key is read at the end.
    const RETIRE_INTERVAL: u32 = 8;
    const BACKOFF_DIVISOR: u32 = 16;

    fn fresh_key(&mut self, stride: u32) -> u32 {
        while self.scripted_keys.contains(&format!("k{}", self.next_key)) {
            self.next_key += stride;
        }
        self.own_keys += 1;
        self.next_key += stride;
        self.next_key - stride
    }
}

impl OpGenerator {
    /// Creates the generator for one load. `load_index` is its zero-based index and the number of loads.
    pub fn new(
        model: Model,
        work: &OpMix,
        bytes: (u32, u32),
        seed: u64,
        load_index: (u64, u64),
    ) -> OpGenerator {
        let (load_index, loads) = load_index;
        let mut sum = 0.0;
        let weight = |rank: u32, exponent: f64| f64::from(rank).powf(-exponent);
        let zipf_cdf = work.zipf.map_or(Vec::new(), |exponent| {
            let ranks = 1..=work.keys.max(1);
            ranks
                .map(|rank| {
                    sum += weight(rank, exponent);
                    sum
                })
                .collect()
        });
        OpGenerator {
            model,
            work: work.clone(),
            bytes,
            rng: ChaCha8Rng::seed_from_u64(seed),
            load_index: load_index as u32,
            next: load_index + 1,
            stride: loads.max(1),
            zipf_cdf,
            last_values: HashMap::new(),
            outdated_values: HashMap::new(),
            latest_value: Json::Null,
            cas_count: 0,
            numeric_keys: false,
            counter_deltas: 1..=5,
            txn_keys: Vec::new(),
            max_txn_length: DEFAULT_MAX_TXN_LENGTH,
            max_writes_per_key: DEFAULT_MAX_WRITES_PER_KEY,
            witnesses: None,
            fork_writes: 0,
            has_collection_keys: false,
            removable: Vec::new(),
            acked_adds: 0,
            read_spacing: 0,
            since_read: 0,
        }
    }

    /// From now on, spreads the operations of a set, log or queue over the keys of the mix. Otherwise they carry no key.
    pub fn enable_collection_keys(&mut self) {
        self.has_collection_keys = self.model.is_collection();
    }

    /// From now on, periodically leaves data untouched, for `claims: durable`. Does not change the seeded random
    /// sequence.
    pub fn enable_witnesses(&mut self) {
        self.enable_witnesses_among(&SharedKeys::default());
    }

    /// Like [`OpGenerator::enable_witnesses`], in a plan with other traffic. All its loads must get the same `shared` keys.
    pub fn enable_witnesses_among(&mut self, shared: &SharedKeys) {
        self.witnesses.get_or_insert_with(|| Witnesses {
            next_key: shared.count.max(self.work.keys).max(1) + self.load_index,
            scripted_keys: shared.scripted.clone(),
            ..Witnesses::default()
        });
    }

    /// Generates the next operation.
    pub fn generate(&mut self) -> Operation {
        let kind = self.pick_op_kind();
        let kind = self.keep_queue_filled(kind);
        let mut kind = self.thin_reads(kind);
        if kind == OpKind::Remove {
            match self.removable.len() {
                0 => kind = OpKind::Add,
                count => {
                    let add = self.removable.swap_remove(self.rng.random_range(0..count));
                    return Operation {
                        function: kind,
                        ..add
                    };
                }
            }
        }
        if kind == OpKind::Send {
            return Operation {
                function: kind,
                key: Some(format!("k{}", self.pick_key()).into()),
                value: Some(self.fresh_value()),
            };
        }
        if kind.returns_value() && !matches!(kind, OpKind::Read | OpKind::Dequeue | OpKind::Acquire)
        {
            return self.generate_keyless(kind);
        }
        let key = match self.has_collection_keys {
            // A collection keeps its elements, so its keys need not be retired.
            true => Some(self.pick_key()),
            false => self.model.has_keys().then(|| self.key_for(kind)),
        };
        let last_value = key.and_then(|key| self.last_values.get(&key));
        // Deleting an absent key tests little.
        if kind == OpKind::Delete
            && last_value.is_none_or(Json::is_null)
            && self.work.has(OpKind::Write)
        {
            kind = OpKind::Write;
        }
        let value = match kind {
            OpKind::Read | OpKind::Dequeue | OpKind::Acquire | OpKind::Delete => None,
            OpKind::Cas => {
                let from = key.map(|key| self.expected_value(key));
                Some(Json::Array(vec![
                    from.unwrap_or_default(),
                    self.fresh_value(),
                ]))
            }
            _ => Some(self.draw_argument()),
        };
        Operation {
            function: kind,
            key: key.map(|key| match self.numeric_keys {
                true => key.into(),
                false => format!("k{key}").into(),
            }),
            value,
        }
    }

    /// The `from` of the next `cas`. A wrong value is outdated, or another key's if this key has had no value.
    fn expected_value(&mut self, key: u32) -> Json {
        self.cas_count += 1;
        let value = match self.cas_count.is_multiple_of(MISMATCH_ONE_IN) {
            true => self.outdated_values.get(&key).or(Some(&self.latest_value)),
            false => self.last_values.get(&key),
        };
        value.cloned().unwrap_or_default()
    }

    /// Generates an operation that has no single key.
    fn generate_keyless(&mut self, kind: OpKind) -> Operation {
        let key = (kind == OpKind::Echo).then(|| {
            let number = self.fresh_value();
            format!("Please echo {number}").into()
        });
        let value = (kind == OpKind::Txn).then(|| self.draw_argument());
        Operation {
            function: kind,
            key,
            value,
        }
    }

    fn draw_argument(&mut self) -> Json {
        (self.model.spec().argument.draw)(self)
    }

    /// Generates reads and writes of a few keys. A key that reaches its write limit is replaced by a fresh key, so that
    /// version histories stay short.
    pub(super) fn transaction(&mut self) -> Json {
        let writes = self.model.write_op_name();
        let steps = self.rng.random_range(1..=self.max_txn_length);
        let stride = |_| {
            let index = self.pick_key() as usize;
            while self.txn_keys.len() <= index {
                let fresh = self.fresh_number();
                self.txn_keys.push((fresh, 0));
            }
            let (key, txn_keys) = self.txn_keys[index];
            if self.rng.random() {
                return json!(["r", key, null]);
            }
            self.txn_keys[index].1 += 1;
            if txn_keys + 1 == self.max_writes_per_key {
                self.txn_keys[index] = (self.fresh_number(), 0);
            }
            json!([writes, key, txn_keys + 1])
        };
        (0..steps).map(stride).collect()
    }

    /// Records that a generated operation succeeded. `read` is the value that it returned.
    pub fn record_ok(&mut self, operation: &Operation, read: Option<&Json>) {
        if operation.function == OpKind::Add && self.work.has(OpKind::Remove) {
            if !self.acked_adds.is_multiple_of(KEEP_ONE_IN) {
                self.removable.push(operation.clone());
            }
            self.acked_adds += 1;
        }
        let size = read.and_then(Json::as_array).map_or(0, Vec::len);
        if size > THIN_READS_ABOVE && self.work.thins_reads(self.model) {
            self.read_spacing = self.read_spacing.max(size / ELEMENTS_READ_PER_OPERATION);
        }
        let key = match &operation.key {
            Some(Json::String(name)) => name.strip_prefix('k').and_then(|key| key.parse().ok()),
            Some(key) => key.as_u64().and_then(|key| u32::try_from(key).ok()),
            None => None,
        };
        let Some(key) = key.filter(|_| !self.model.is_collection()) else {
            return;
        };
        let value = match (operation.function, &operation.value) {
            (OpKind::Read, _) => read.cloned(),
            (OpKind::Cas, Some(Json::Array(values))) => values.last().cloned(),
            (_, value) => value.clone(),
        };
        let value = value.unwrap_or_default();
        let previous = self
            .last_values
            .insert(key, value.clone())
            .unwrap_or_default();
        if previous != value {
            self.outdated_values.insert(key, previous);
            self.latest_value = value;
        }
    }

    fn pick_op_kind(&mut self) -> OpKind {
        if self.model.spec().session == SessionState::Lock {
            // A `release` is not generated: it follows a successful `acquire`.
            return OpKind::Acquire;
        }
        let all: u32 = self.work.mix.iter().map(|(_, weight)| weight).sum();
        let mut sample = self.rng.random_range(0..all.max(1));
        for &(kind, weight) in &self.work.mix {
            if sample < weight {
                return kind;
            }
            sample -= weight;
        }
        self.model.functions()[0]
    }

    /// Turns a read of a large collection into a write, unless a read is due.
    fn thin_reads(&mut self, kind: OpKind) -> OpKind {
        self.since_read += 1;
        match kind {
            OpKind::Read if self.since_read < self.read_spacing => return self.work.mix[1].0,
            OpKind::Read => self.since_read = 0,
            _ => {}
        }
        kind
    }

    /// Turns a dequeue into an enqueue if the queue is nearly empty.
    fn keep_queue_filled(&mut self, kind: OpKind) -> OpKind {
        let fills = self.work.has(OpKind::Enqueue);
        let Some(witnesses) = self.witnesses.as_mut().filter(|_| fills) else {
            return kind;
        };
        match kind {
            OpKind::Dequeue if witnesses.waiting > Witnesses::MIN_QUEUED => witnesses.waiting -= 1,
            OpKind::Dequeue | OpKind::Enqueue => {
                witnesses.waiting += 1;
                return OpKind::Enqueue;
            }
            _ => {}
        }
        kind
    }

    /// Picks a key for an operation. Periodically retires a key that is private to this load after writing it, and
    /// replaces it with a fresh key.
    fn key_for(&mut self, kind: OpKind) -> u32 {
        let index = self.pick_key();
        let Some(witnesses) = &mut self.witnesses else {
            return index;
        };
        let known = witnesses.keys.get(&index).copied();
        witnesses.writes += u32::from(!kind.is_read_only());
        if kind.is_read_only() || witnesses.writes < witnesses.retire_at {
            return known.unwrap_or(index);
        }
        witnesses.retire_at = witnesses.writes
            + Witnesses::RETIRE_INTERVAL.min(witnesses.own_keys + 1)
            + witnesses.own_keys / Witnesses::BACKOFF_DIVISOR;
        let mut fresh = || witnesses.fresh_key(self.stride as u32);
        let key = known.unwrap_or_else(&mut fresh);
        let next = fresh();
        witnesses.keys.insert(index, next);
        key
    }

    pub(super) fn pick_key(&mut self) -> u32 {
        match self.zipf_cdf.last() {
            None => self.rng.random_range(0..self.work.keys.max(1)),
            Some(&sum) => {
                let sample = self.rng.random::<f64>() * sum;
                self.zipf_cdf.partition_point(|&upto| upto <= sample) as u32
            }
        }
    }

    /// The number at this index in a sequence that shares no number with that of another load.
    pub(super) fn own_number(&self, index: u64) -> u64 {
        index * self.stride + u64::from(self.load_index)
    }

    /// Returns a number that was never used before.
    pub(super) fn fresh_number(&mut self) -> u64 {
        self.next += self.stride;
        self.next - self.stride
    }

    /// Returns a value that was never written before.
    pub(super) fn fresh_value(&mut self) -> Json {
        let number = self.fresh_number();
        let (min, max) = self.bytes;
        if max == 0 {
            return number.into();
        }
        let length = self.rng.random_range(min..=max.max(min)) as usize;
        let mut text = number.to_string();
        if text.len() < length {
            text.push('-');
        }
        while text.len() < length {
            text.push(char::from(b'a' + self.rng.random_range(0..26u8)));
        }
        text.into()
    }
}

#[cfg(test)]
mod tests;
