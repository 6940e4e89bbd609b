//! Serializes a `Plan` to idiomatic YAML that `super::parse` reads back.

use paxosctl_engine as engine;

use crate::internal::Convert;
use crate::plan::Plan;

pub use paxosctl_engine::plan::emit::{PlanComments, quoted};

/// Serializes a plan.
pub fn yaml(plan: &Plan) -> String {
    engine::plan::emit::yaml(&plan.to_engine())
}

/// Serializes a plan with comments.
pub fn yaml_with(plan: &Plan, notes: &PlanComments) -> String {
    engine::plan::emit::yaml_with(&plan.to_engine(), notes)
}
