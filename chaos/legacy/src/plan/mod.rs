//! The plan model and its parser.

pub mod emit;
mod expect;
mod model;
mod traffic;

use std::path::Path;

use paxosctl_engine as engine;

use crate::internal::{Convert, released};
use crate::system::{Description, System};

pub use paxosctl_engine::plan::{
    AckLatency, Activity, Arrivals, Burst, Cluster, ComposeProject, DiskKind, EXAMPLE,
    EXAMPLE_EXTERNAL, Failpoint, FileActivity, Learned, Lint, MAX_SCALE, MIN_SCALE, MinTraffic,
    Mix, PlanError, PlanErrors, Scaffold, Watch, closest, describe_compose, describes_system,
    is_compose, join_words, nearest, parse_duration, parse_http_matchers,
};

#[doc(hidden)]
pub use crate::aliases::plan::*;
pub use expect::Expect;
pub use model::{Fault, Plan, RandomFaults, Trigger};
pub use traffic::{Load, Traffic, TrafficAction};

/// Warnings for the faults that cannot take effect, in plan order.
pub fn lints(plan: &Plan) -> Vec<Lint> {
    engine::plan::lints(&plan.to_engine())
}

/// Loads and validates the plan at `path` and the scripts that it names.
pub fn load(path: &Path) -> Result<Plan, PlanErrors> {
    engine::plan::load(path)
        .and_then(engine::plan::require_released_features)
        .map(released)
}

/// Parses and validates a plan. `path` names it in errors, and its scripts are resolved relative to `path`.
pub fn parse(path: &Path, text: &str) -> Result<Plan, PlanErrors> {
    engine::plan::parse(path, text)
        .and_then(engine::plan::require_released_features)
        .map(released)
}

/// Loads and validates the system description at `path`.
pub fn load_description(path: &Path) -> Result<Description, PlanErrors> {
    engine::plan::load_description(path).map(released)
}

/// Parses and validates a description. `path` names it in errors, and its programs are resolved relative to `path`.
pub fn parse_description(path: &Path, text: &str) -> Result<Description, PlanErrors> {
    engine::plan::parse_description(path, text).map(released)
}

/// Parses a manually injected fault as an item of `faults`, for this system with this many servers and these clients.
/// Errors name no file.
pub fn parse_fault(
    text: &str,
    system: &System,
    servers: u16,
    clients: &[String],
) -> Result<Fault, PlanErrors> {
    engine::plan::parse_fault(text, &system.to_engine(), servers, clients).map(released)
}
