//! Finds the processes that are down and due to restart. Their server has not recovered, even if its readiness probe passes.
//!
//! A trigger does not await a process that the plan leaves down, nor a restart that may itself wait for the trigger.

use super::InjectionId;
use crate::fault::{FaultEffect, NodeSelector, Pick, RoleSelector};
use crate::name::server_of;
use crate::plan::{Fault, TriggerEvent};
use crate::run::Run;
use crate::system::Layout;

impl Run<'_> {
    /// A process for whose restart the fault's `ready` or `after` trigger must wait.
    pub(in crate::run) fn awaited_process(&self, fault: &Fault) -> Option<&String> {
        let is_watched = |server: &str| match fault.when.as_ref().map(|it| &it.event) {
            Some(TriggerEvent::Ready(watched)) => watched.is_none_or(|it| it.to_string() == server),
            Some(TriggerEvent::After(earlier)) => self.triggers.has_affected(earlier, server),
            _ => false,
        };
        let is_timed = |it: &InjectionId| self.plan.faults[it.fault].lasts.is_some();
        let mut processes = self.faults.holds.down_processes();
        let awaited = processes.find(|(process, holders)| {
            is_watched(server_of(process))
                && (holders.iter().all(is_timed)
                    || self
                        .restarts_of(process)
                        .any(|it| self.may_await(fault, it)))
        });
        awaited.map(|(process, _)| process)
    }

    /// The faults that are yet to restart this process.
    fn restarts_of(&self, process: &str) -> impl Iterator<Item = &Fault> {
        let layout = self.plan.layout();
        self.plan.faults.iter().filter(move |fault| {
            matches!(
                fault.spec.effect(),
                FaultEffect::Restart | FaultEffect::Upgrade(_)
            ) && fault
                .spec
                .nodes()
                .is_some_and(|it| includes(it, process, &layout))
                && !self.triggers.is_finished(&fault.id)
        })
    }

    /// Whether a fault can wait for a restart without a deadlock. A fault that leads to some pending restart waits only for the
    /// restarts that wait for no recovery.
    fn may_await(&self, fault: &Fault, restart: &Fault) -> bool {
        let pending = self
            .faults
            .holds
            .down_processes()
            .flat_map(|(it, _)| self.restarts_of(it));
        let leads_to_restart = pending
            .flat_map(|it| self.prerequisites(it))
            .any(|it| it.id == fault.id);
        !leads_to_restart || !self.prerequisites(restart).any(Fault::awaits_recovery)
    }

    /// The fault, and the unfinished faults that it waits for. A trigger can refer only to an earlier fault.
    fn prerequisites<'f>(&'f self, fault: &'f Fault) -> impl Iterator<Item = &'f Fault> {
        std::iter::successors(Some(fault), |fault| {
            let id = fault.when.as_ref()?.awaited_fault()?;
            self.plan
                .faults
                .iter()
                .find(|it| it.id == *id && !self.triggers.is_finished(id))
        })
    }
}

/// Whether the selector includes this process in any state of the cluster.
fn includes(selector: &NodeSelector, process: &str, layout: &Layout) -> bool {
    match selector {
        NodeSelector::Named(names) => names
            .iter()
            .any(|it| it == process || it == server_of(process)),
        NodeSelector::Several(selectors) => {
            selectors.iter().any(|it| includes(it, process, layout))
        }
        NodeSelector::Role(RoleSelector::Of {
            pick: Pick::All,
            group,
        }) => layout
            .find(group)
            .is_some_and(|it| it.contains(server_of(process))),
        NodeSelector::Servers | NodeSelector::All => true,
        _ => false,
    }
}
