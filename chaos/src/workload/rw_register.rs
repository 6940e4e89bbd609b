//! The `rw-register` workload: transactions that write and read registers, checked against an isolation level.

use serde_json::json;

use super::{
    Argument, CheckProfile, DEFAULT_KEYS, DecidingChecks, Model, OpKind, ProbeWrite, Readback,
    SearchProfile, SmokeTest, WorkloadSpec,
};
use crate::check::spec::CheckId;

pub(super) static RW_REGISTER: WorkloadSpec = WorkloadSpec {
    default_keys: DEFAULT_KEYS,
    argument: Argument::TRANSACTION,
    probe: Some(ProbeWrite::Transaction),
    smoke_test: || SmokeTest::of_transactions(Model::RwRegister, &[1, 2], json!(2)),
    checks: CheckProfile {
        replaces_data: true,
        ..CheckProfile::DEFAULT
    },
    search: SearchProfile {
        weight: 2,
        ..SearchProfile::DEFAULT
    },
    ..WorkloadSpec::new(
        Model::RwRegister,
        &[(OpKind::Txn, 1)],
        Readback::Transaction,
        DecidingChecks::Fixed(&[CheckId::Isolation]),
    )
};
