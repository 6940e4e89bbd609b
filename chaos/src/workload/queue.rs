//! The `queue` workload: `enqueue` unique elements, and `dequeue` each of them once.

use super::{
    CheckProfile, DecidingChecks, ExpectedResponse, Model, OpKind, ProbeWrite, Readback,
    SearchProfile, SmokeOp, SmokeTest, WorkloadSpec,
};
use crate::check::spec::CheckId;

pub(super) static QUEUE: WorkloadSpec = WorkloadSpec {
    probe: Some(ProbeWrite::Element(OpKind::Enqueue)),
    smoke_test,
    checks: CheckProfile {
        replaces_data: true,
        ..CheckProfile::DEFAULT
    },
    search: SearchProfile {
        weight: 2,
        ..SearchProfile::DEFAULT
    },
    ..WorkloadSpec::new(
        Model::Queue,
        &[(OpKind::Enqueue, 1), (OpKind::Dequeue, 1)],
        Readback::Drain,
        DecidingChecks::ByClaim {
            linearizable: &[CheckId::Stale, CheckId::Lost],
            weaker: &[CheckId::Lost],
        },
    )
};

fn smoke_test() -> SmokeTest {
    let enqueue = |element: u64| SmokeOp::new(OpKind::Enqueue).value(element);
    let dequeue = |element: u64| {
        SmokeOp::new(OpKind::Dequeue).expecting(ExpectedResponse::Value(element.into()))
    };
    SmokeTest {
        steps: vec![enqueue(1), dequeue(1), enqueue(2)],
        final_op: dequeue(2),
        reconnect: Some(enqueue(3).operation),
    }
}
