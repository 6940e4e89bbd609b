//! The `watch` workload, for stores with a change feed: `send` changes, `poll` watches, and `read` all keys.
//!
//! Each change has its own *revision*, a positive integer. Revisions need not be consecutive. A *watch* delivers the
//! changes of one key or of all keys from a revision on, and a client process has one *stream* that carries its watches.
//!
//! Every poll lists the watches that the stream must have, each with the first revision that it still needs. A client
//! therefore never resumes on its own, a new process continues where its predecessor stopped, and each response can be
//! checked without knowing what became of earlier polls.

mod final_polls;
mod generator;
mod protocol;

use serde_json::{Value as Json, json};

use super::{
    CheckProfile, DEFAULT_KEYS, DecidingChecks, ExpectedResponse, Model, OpKind, Operation,
    ProbeWrite, Readback, SearchProfile, SessionState, SmokeOp, SmokeTest, WorkloadSpec,
};
use crate::check::spec::CheckId;
pub use final_polls::{FinalPolls, LastAcks};
pub use generator::{WatchGenerator, WatchOptions};
pub use protocol::{Batch, Event, FinalMark, Poll, Snapshot, Watch, record};
pub(crate) use protocol::{Delivery, RecordedPoll};

pub(super) static WATCH: WorkloadSpec = WorkloadSpec {
    default_keys: DEFAULT_KEYS,
    record: record_response,
    session: SessionState::Watches,
    probe: Some(ProbeWrite::OwnKey(OpKind::Send)),
    smoke_test,
    crash_obstacle: Some(
        "crash states cannot be tested with the watch workload, because a recovery is checked by reads and resumes no watch: use `workload: register`, or `power_off` in a plan",
    ),
    checks: CheckProfile {
        compares_final_reads: false,
        ..CheckProfile::DEFAULT
    },
    search: SearchProfile {
        weight: 4,
        ..SearchProfile::DEFAULT
    },
    ..WorkloadSpec::new(
        Model::Watch,
        &[(OpKind::Send, 10), (OpKind::Poll, 10), (OpKind::Read, 1)],
        Readback::Snapshot,
        DecidingChecks::Fixed(&[CheckId::WatchGap]),
    )
};

fn record_response(operation: &Operation, response: Option<Json>) -> Result<Option<Json>, String> {
    let response = response.unwrap_or_default();
    record(operation.function, operation.argument(), &response).map(Some)
}

fn smoke_test() -> SmokeTest {
    let send = |value: Json| SmokeOp::new(OpKind::Send).key("x").value(value);
    let poll = SmokeOp::new(OpKind::Poll).value(json!({"watches": [{"from": 1}]}));
    SmokeTest::new([
        send(json!(1)),
        send(Json::Null),
        send(json!(2)),
        poll.expecting(ExpectedResponse::Change(Json::Null)),
        SmokeOp::new(OpKind::Read).expecting(ExpectedResponse::Change(json!(2))),
    ])
}
