//! The `echo` workload of Maelstrom: each response must repeat its request.

use super::{DecidingChecks, Model, OpKind, Readback, WorkloadSpec};
use crate::check::spec::CheckId;

pub(super) static ECHO: WorkloadSpec = WorkloadSpec::new(
    Model::Echo,
    &[(OpKind::Echo, 1)],
    Readback::None,
    DecidingChecks::Fixed(&[CheckId::Echoed]),
);
