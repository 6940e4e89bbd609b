//! The `log` workload: `append` unique elements, and `read` all of them in order.
//!
//! Reads are rare, because each returns the whole log.

use serde_json::json;

use super::{
    DecidingChecks, ExpectedResponse, Model, OpKind, ProbeWrite, Readback, SearchProfile,
    SmokeTest, WorkloadSpec,
};
use crate::check::spec::CheckId;

pub(super) static LOG: WorkloadSpec = WorkloadSpec {
    probe: Some(ProbeWrite::Element(OpKind::Append)),
    smoke_test,
    // A log reveals every lost, repeated or reordered write.
    search: SearchProfile {
        weight: 12,
        plain_write: Some(OpKind::Append),
    },
    ..WorkloadSpec::new(
        Model::Log,
        &[(OpKind::Read, 1), (OpKind::Append, 20)],
        Readback::Collection,
        DecidingChecks::ByClaim {
            linearizable: &[CheckId::Linearizable],
            weaker: &[CheckId::Lost],
        },
    )
};

fn smoke_test() -> SmokeTest {
    SmokeTest::of_two_writes(OpKind::Append, ExpectedResponse::Value(json!([1, 2])))
}
