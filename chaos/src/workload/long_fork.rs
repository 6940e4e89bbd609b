//! The `long-fork` workload: each transaction writes a fresh key or reads a group of keys. All reads must see the writes in
//! one order.

use rand::RngExt;
use serde_json::{Value as Json, json};

use super::{
    Argument, CheckProfile, DecidingChecks, Model, OpGenerator, OpKind, ProbeWrite, Readback,
    SmokeTest, WorkloadSpec,
};
use crate::check::spec::CheckId;

/// Number of keys that are read together.
const GROUP_SIZE: u64 = 4;

pub(super) static LONG_FORK: WorkloadSpec = WorkloadSpec {
    argument: Argument {
        draw: draw_transaction,
        ..Argument::TRANSACTION
    },
    probe: Some(ProbeWrite::WriteOnceTransaction),
    smoke_test: || SmokeTest::of_transactions(Model::LongFork, &[2], json!(2)),
    checks: CheckProfile {
        allows_stale_reads: true,
        ..CheckProfile::DEFAULT
    },
    ..WorkloadSpec::new(
        Model::LongFork,
        &[(OpKind::Txn, 1)],
        Readback::Transaction,
        DecidingChecks::Fixed(&[CheckId::LongFork]),
    )
};

/// Writes the next key, or reads the group of the latest key, where writes are in flight.
fn draw_transaction(generator: &mut OpGenerator) -> Json {
    if generator.rng.random_ratio(1, 3) {
        generator.fork_writes += 1;
        return json!([["w", generator.own_number(generator.fork_writes - 1), 1]]);
    }
    let first = generator.fork_writes.saturating_sub(1) / GROUP_SIZE * GROUP_SIZE;
    (first..first + GROUP_SIZE)
        .map(|index| json!(["r", generator.own_number(index), null]))
        .collect()
}
