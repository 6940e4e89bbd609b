//! The `register` workload: `read`, `write` and `cas` on independent keys.

use serde_json::json;

use super::{
    CheckProfile, DEFAULT_KEYS, DecidingChecks, ExpectedResponse, Model, OpKind, ProbeWrite,
    Readback, SearchProfile, SmokeOp, SmokeTest, WorkloadSpec,
};
use crate::check::spec::CheckId;

pub(super) static REGISTER: WorkloadSpec = WorkloadSpec {
    extended_operations: Some(&[OpKind::Read, OpKind::Write, OpKind::Cas, OpKind::Delete]),
    default_keys: DEFAULT_KEYS,
    probe: Some(ProbeWrite::OwnKey(OpKind::Write)),
    smoke_test,
    checks: CheckProfile {
        replaces_data: true,
        ..CheckProfile::DEFAULT
    },
    // An overwrite hides a lost write, but the frequent reads reveal stale ones.
    search: SearchProfile {
        weight: 6,
        plain_write: Some(OpKind::Write),
    },
    ..WorkloadSpec::new(
        Model::Register,
        &[(OpKind::Read, 2), (OpKind::Write, 2), (OpKind::Cas, 1)],
        Readback::Key,
        DecidingChecks::ByClaim {
            linearizable: &[CheckId::Linearizable],
            weaker: &[CheckId::Lost],
        },
    )
};

fn smoke_test() -> SmokeTest {
    let op = |function| SmokeOp::new(function).key("x");
    SmokeTest::new([
        op(OpKind::Read).expecting(ExpectedResponse::Empty),
        op(OpKind::Write).value(1),
        op(OpKind::Read).expecting(ExpectedResponse::Value(json!(1))),
        op(OpKind::Cas).value([1, 2]),
        op(OpKind::Cas)
            .value([1, 3])
            .expecting(ExpectedResponse::Rejected),
        op(OpKind::Write).value(4),
        op(OpKind::Read).expecting(ExpectedResponse::Value(json!(4))),
    ])
}
