//! The `echo` workload of Maelstrom: each response must repeat its request.

use super::{Model, OpKind, Readback, WorkloadSpec};

pub(super) static ECHO: WorkloadSpec =
    WorkloadSpec::new(Model::Echo, &[(OpKind::Echo, 1)], Readback::None);
