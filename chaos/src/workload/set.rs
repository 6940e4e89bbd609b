//! The `set` workload: `add` unique elements, and `read` all of them in any order.
//!
//! Reads are rare, because each returns the whole set. A load keeps some elements from `remove`, so data spans each fault.

use serde_json::json;

use super::{
    CheckProfile, DecidingChecks, ExpectedResponse, Model, OpKind, ProbeWrite, Readback,
    SearchProfile, SmokeTest, WorkloadSpec,
};
use crate::check::spec::CheckId;

pub(super) static SET: WorkloadSpec = WorkloadSpec {
    extended_operations: Some(&[OpKind::Read, OpKind::Add, OpKind::Remove]),
    probe: Some(ProbeWrite::Element(OpKind::Add)),
    smoke_test,
    checks: CheckProfile {
        has_stable_latency: true,
        ..CheckProfile::DEFAULT
    },
    // A set reveals every lost write.
    search: SearchProfile {
        weight: 9,
        plain_write: Some(OpKind::Add),
    },
    ..WorkloadSpec::new(
        Model::Set,
        &[(OpKind::Read, 1), (OpKind::Add, 20)],
        Readback::Collection,
        DecidingChecks::ByClaim {
            linearizable: &[CheckId::Linearizable, CheckId::Removals],
            weaker: &[CheckId::Lost, CheckId::Removals],
        },
    )
};

fn smoke_test() -> SmokeTest {
    let both = ExpectedResponse::Unordered(vec![json!(1), json!(2)]);
    SmokeTest::of_two_writes(OpKind::Add, both)
}
