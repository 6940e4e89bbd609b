//! Finds the processes that are down and due to restart. Their server has not recovered, even if its readiness probe passes.
//!
//! A process that the plan leaves down is not awaited, because `after` and `ready` would then never fire.

use super::InjectionId;
use crate::fault::{FaultEffect, NodeSelector};
use crate::name::server_of;
use crate::plan::{Fault, Trigger, TriggerEvent};
use crate::run::Run;

impl Run<'_> {
    pub(in crate::run) fn has_pending_restart(&self, server: &str) -> bool {
        let faults = &self.plan.faults;
        let is_timed = |it: &InjectionId| faults[it.fault].lasts.is_some();
        let mut processes = self.faults.holds.down_processes(server);
        processes.any(|(process, holders)| {
            holders.iter().all(is_timed) || faults.iter().any(|it| self.will_restart(it, process))
        })
    }

    fn will_restart(&self, fault: &Fault, process: &str) -> bool {
        // Such a restart may itself wait for the server's recovery.
        let may_depend = |trigger: &Trigger| {
            trigger.awaited_fault().is_some() || matches!(trigger.event, TriggerEvent::Ready(_))
        };
        matches!(
            fault.spec.effect(),
            FaultEffect::Restart | FaultEffect::Upgrade(_)
        ) && fault.spec.nodes().is_some_and(|it| includes(it, process))
            && !fault.when.as_ref().is_some_and(may_depend)
            && !self.triggers.is_finished(&fault.id)
    }
}

/// Whether the selector includes this process in any state of the cluster.
fn includes(selector: &NodeSelector, process: &str) -> bool {
    match selector {
        NodeSelector::Named(names) => names
            .iter()
            .any(|it| it == process || it == server_of(process)),
        NodeSelector::Several(selectors) => selectors.iter().any(|it| includes(it, process)),
        NodeSelector::Servers | NodeSelector::All => true,
        _ => false,
    }
}
