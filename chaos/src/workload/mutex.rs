//! The `mutex` workload: each session repeatedly acquires a lock, optionally with a fencing token, and releases it.

use super::{
    CheckProfile, DecidingChecks, Model, OpKind, Readback, SessionState, SmokeOp, SmokeTest,
    WorkloadSpec,
};
use crate::check::spec::CheckId;

pub(super) static MUTEX: WorkloadSpec = WorkloadSpec {
    session: SessionState::Lock,
    smoke_test,
    crash_obstacle: Some(
        "a lock ends with its holder, and is nothing that a disk must keep: try another workload",
    ),
    checks: CheckProfile {
        compares_final_reads: false,
        ..CheckProfile::DEFAULT
    },
    ..WorkloadSpec::new(
        Model::Mutex,
        &[(OpKind::Acquire, 1), (OpKind::Release, 1)],
        Readback::None,
        DecidingChecks::ByClaim {
            linearizable: &[CheckId::Exclusive],
            weaker: &[CheckId::Fencing],
        },
    )
};

fn smoke_test() -> SmokeTest {
    let acquire = |lock| SmokeOp::new(OpKind::Acquire).key(lock);
    SmokeTest {
        steps: vec![acquire("x"), SmokeOp::new(OpKind::Release).key("x")],
        final_op: acquire("x"),
        reconnect: Some(acquire("y").operation),
    }
}
