//! The `unique-ids` workload: `generate` ids, which must all differ.

use super::{
    DecidingChecks, Model, OpKind, ProbeWrite, Readback, SmokeOp, SmokeTest, WorkloadSpec,
};
use crate::check::spec::CheckId;

pub(super) static UNIQUE_IDS: WorkloadSpec = WorkloadSpec {
    has_single_key: true,
    probe: Some(ProbeWrite::Id),
    smoke_test,
    ..WorkloadSpec::new(
        Model::UniqueIds,
        &[(OpKind::Generate, 1)],
        Readback::None,
        DecidingChecks::Fixed(&[CheckId::Unique]),
    )
};

fn smoke_test() -> SmokeTest {
    let generate = SmokeOp::new(OpKind::Generate);
    SmokeTest {
        reconnect: Some(generate.operation.clone()),
        ..SmokeTest::new([generate])
    }
}
