//! The operator actions of a plan.

use super::{Fault, Plan};
use crate::fault::FaultEffect;

impl Plan {
    /// The fault's operator action, if it may be one step of a procedure, as a promotion is after the primary's death.
    pub(crate) fn unsafe_action(&self, fault: &Fault) -> Option<String> {
        let FaultEffect::Step(name) = fault.spec.effect() else {
            return None;
        };
        let operator = &self.system.description()?.operator;
        let is_safe = operator
            .actions
            .get(&name)
            .is_some_and(|it| it.safe.is_some())
            && (fault.lasts.is_some() || !operator.removes(&name));
        (!is_safe).then_some(name)
    }
}
