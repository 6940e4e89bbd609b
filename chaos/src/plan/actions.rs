//! The properties of a plan's operator actions.

use super::{Fault, Plan};
use crate::fault::FaultEffect;

/// The fault's operator action, if it may be one step of a procedure, as a promotion is after the primary's death.
pub(crate) fn unsafe_action(plan: &Plan, fault: &Fault) -> Option<String> {
    let FaultEffect::Step(name) = fault.spec.effect() else {
        return None;
    };
    let operator = &plan.system.description()?.operator;
    let is_safe = operator
        .actions
        .get(&name)
        .is_some_and(|it| it.safe.is_some())
        && (fault.lasts.is_some() || !operator.removes(&name));
    (!is_safe).then_some(name)
}

/// Whether the fault is an operator action during which nothing is injected.
pub(crate) fn is_foreground_action(plan: &Plan, fault: &Fault) -> bool {
    let background = plan
        .system
        .description()
        .map(|system| &system.operator.actions);
    matches!(fault.spec.effect(), FaultEffect::Step(name)
        if !background.is_some_and(|actions| actions.contains_key(&name)))
}
