//! The `kafka` workload: `send` messages to partitions, which assign their offsets, and `poll` them, also in transactions.

mod generator;

use paxosctl_judge::workloads::kafka;
use serde_json::{Value as Json, json};

use super::smoke::PARTITION;
use super::{
    CheckProfile, DEFAULT_KEYS, DecidingChecks, ExpectedResponse, Model, OpKind, Operation,
    ProbeWrite, Readback, SearchProfile, SessionState, SmokeOp, SmokeTest, WorkloadSpec,
};
use crate::check::spec::CheckId;
pub use generator::{KafkaGenerator, KafkaOptions};

pub(super) static KAFKA: WorkloadSpec = WorkloadSpec {
    extended_operations: Some(&[OpKind::Send, OpKind::Poll, OpKind::Txn]),
    default_keys: DEFAULT_KEYS,
    record,
    session: SessionState::Consumer,
    probe: Some(ProbeWrite::Element(OpKind::Send)),
    smoke_test,
    crash_obstacle: Some(
        "crash states cannot be tested with the kafka workload: use `workload: log`, or `power_off` in a plan",
    ),
    checks: CheckProfile {
        allows_stale_reads: true,
        ..CheckProfile::DEFAULT
    },
    search: SearchProfile {
        weight: 12,
        ..SearchProfile::DEFAULT
    },
    ..WorkloadSpec::new(
        Model::Stream,
        &[(OpKind::Send, 1), (OpKind::Poll, 1)],
        Readback::Partition,
        DecidingChecks::Fixed(&[CheckId::Offsets]),
    )
};

fn record(operation: &Operation, response: Option<Json>) -> Result<Option<Json>, String> {
    let response = response.unwrap_or_default();
    kafka::record(operation.function, operation.argument(), &response).map(Some)
}

fn smoke_test() -> SmokeTest {
    let poll = SmokeOp::new(OpKind::Poll).value(json!({"assign": [PARTITION]}));
    let sent = ExpectedResponse::Record(json!(1));
    SmokeTest::new([
        // The first poll places the consumer, which may start at the end of the partition.
        poll.clone(),
        SmokeOp::new(OpKind::Send).key(PARTITION).value(1),
        poll.expecting(sent.clone()),
        SmokeOp::new(OpKind::Read)
            .key(PARTITION)
            .value(0)
            .expecting(sent),
    ])
}
