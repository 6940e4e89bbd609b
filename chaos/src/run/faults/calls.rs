//! Injects and heals the faults on calls.

use super::{ActionOrigin, InjectionId};
use crate::fault::CallFault;
use crate::name;
use crate::run::Run;
use crate::under_test::Action;

impl Run<'_> {
    /// Applies a fault to the call that the injection's trigger holds. `None` ends the fault.
    pub(super) fn act_on_call(
        &mut self,
        injection: InjectionId,
        cause: &ActionOrigin,
        fault: Option<CallFault>,
    ) {
        let link = (cause.call.iter()).map(|call| name::link(&call.caller, &call.callee));
        let trigger = injection.fault;
        self.act_on(cause, link.collect(), Action::Call { trigger, fault });
    }

    /// Installs the rules of the active `respond` faults.
    pub(super) fn apply_responses(&mut self, cause: &ActionOrigin, resolved: Vec<String>) {
        let rules = self.faults.responses.values().cloned().collect();
        self.act_on(cause, resolved, Action::Responses { rules });
    }
}
