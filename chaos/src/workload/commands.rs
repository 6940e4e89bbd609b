//! The `commands` workload: the load runs a description's own commands, and other commands judge the result.

use super::{DecidingChecks, Model, OpKind, Readback, WorkloadSpec};

pub(super) static COMMANDS: WorkloadSpec = WorkloadSpec {
    runs_commands: true,
    crash_obstacle: Some(
        "crash states cannot be tested with load commands, because a recovery is checked by a client's reads: use `explore`, or `power_off` in a plan",
    ),
    ..WorkloadSpec::new(
        Model::Commands,
        &[(OpKind::Run, 1)],
        Readback::None,
        DecidingChecks::Fixed(&[]),
    )
};
