//! Client operations and workloads, common to all systems.

mod operation;

use paxosctl_engine as engine;
use paxosctl_engine::stored;
use paxosctl_node::client::Mix;
use serde_json::Value as Json;

use crate::internal::{Convert, convert_wrapper, released};
use crate::system::MaelstromConfig;

pub use operation::{Call, OpMix, Operation};
pub use paxosctl_engine::workload::{ACCOUNTS, JepsenWorkload, Outcome, Return, interner};
pub use paxosctl_judge::workloads::{Model, OpKind, Workload};

#[doc(hidden)]
pub use crate::aliases::workload::*;

impl Convert for Model {
    type Engine = engine::workload::Model;

    fn into_engine(self) -> Self::Engine {
        self.into()
    }

    fn from_engine(model: Self::Engine) -> Model {
        model.base()
    }
}

/// Generates operations from a seed. Its written values are unique across all loads of the plan.
#[derive(Debug)]
pub struct OpGenerator(pub(crate) engine::workload::OpGenerator);

convert_wrapper!(OpGenerator = engine::workload::OpGenerator);

impl OpGenerator {
    /// Creates the operation generator for Maelstrom nodes, many of which expect integers.
    pub fn for_maelstrom(
        config: &MaelstromConfig,
        work: &OpMix,
        seed: u64,
        load_position: (u64, u64),
    ) -> OpGenerator {
        released(engine::workload::OpGenerator::for_maelstrom(
            &config.to_engine(),
            &work.to_engine(),
            seed,
            load_position,
        ))
    }

    /// Creates the generator for one load. `load_index` is its zero-based index and the number of loads.
    pub fn new(
        model: Model,
        work: &OpMix,
        bytes: (u32, u32),
        seed: u64,
        load_index: (u64, u64),
    ) -> OpGenerator {
        released(engine::workload::OpGenerator::new(
            model.into(),
            &work.to_engine(),
            bytes,
            seed,
            load_index,
        ))
    }

    /// From now on, spreads the operations of a set, log or queue over the keys of the mix. Otherwise they carry no key.
    pub fn enable_collection_keys(&mut self) {
        self.0.enable_collection_keys()
    }

    /// From now on, periodically leaves data untouched, for `claims: durable`. Does not change the seeded random
    /// sequence.
    pub fn enable_witnesses(&mut self) {
        self.0.enable_witnesses()
    }

    /// Generates the next operation.
    pub fn generate(&mut self) -> Operation {
        released(self.0.generate())
    }

    /// Records that a generated operation succeeded. `read` is the value that it returned.
    pub fn record_ok(&mut self, operation: &Operation, read: Option<&Json>) {
        self.0.record_ok(&operation.to_engine(), read)
    }
}

/// Generates sends, polls and transactions from a seed.
#[derive(Debug)]
pub struct KafkaGenerator(pub(crate) engine::workload::KafkaGenerator);

convert_wrapper!(KafkaGenerator = engine::workload::KafkaGenerator);

impl KafkaGenerator {
    /// Creates the generator for one load. `options` is the load's `mix` field; the other arguments are those of
    /// `OpGenerator::new`.
    pub fn new(
        work: &OpMix,
        options: Mix,
        bytes: (u32, u32),
        seed: u64,
        load_index: (u64, u64),
    ) -> KafkaGenerator {
        let options = stored::load::decode_kafka_options(options);
        KafkaGenerator(engine::workload::KafkaGenerator::new(
            &work.to_engine(),
            options,
            bytes,
            seed,
            load_index,
        ))
    }

    /// Generates the next operation of a session, which has one consumer.
    pub fn generate(&mut self, session: u32) -> Operation {
        released(self.0.generate(session))
    }
}
