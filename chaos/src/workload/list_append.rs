//! The `list-append` workload: transactions that append to lists and read them, checked against an isolation level.

use serde_json::json;

use super::{
    Argument, DEFAULT_KEYS, DecidingChecks, Model, OpKind, ProbeWrite, Readback, SearchProfile,
    SmokeTest, WorkloadSpec,
};
use crate::check::spec::CheckId;

pub(super) static LIST_APPEND: WorkloadSpec = WorkloadSpec {
    default_keys: DEFAULT_KEYS,
    argument: Argument::TRANSACTION,
    probe: Some(ProbeWrite::Transaction),
    smoke_test: || SmokeTest::of_transactions(Model::ListAppend, &[1, 2], json!([1, 2])),
    search: SearchProfile {
        weight: 9,
        ..SearchProfile::DEFAULT
    },
    ..WorkloadSpec::new(
        Model::ListAppend,
        &[(OpKind::Txn, 1)],
        Readback::Transaction,
        DecidingChecks::Fixed(&[CheckId::Isolation]),
    )
};
