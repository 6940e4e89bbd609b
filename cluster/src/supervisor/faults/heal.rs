//! Heals faults: first pauses, then rules, then nodes that are down.

use std::collections::BTreeSet;

use paxosctl_engine::name;
use paxosctl_engine::under_test::Action;

use super::super::listener::Responder;
use super::super::rpc::{FaultAction, HealScope, Report, Response, Step};
use super::super::system::SupervisedSystem;
use super::{FaultCategory, FaultId, FaultOwner, ManualFault, covers};
use crate::exit::Failure;

impl HealScope {
    fn has_fault(&self, id: FaultId) -> bool {
        !matches!(self, HealScope::Fault(only) if *only != id)
    }

    fn has_node(&self, node: &str) -> bool {
        match self {
            HealScope::Nodes(nodes) => nodes.iter().any(|target| covers(target, node)),
            HealScope::All | HealScope::Fault(_) => true,
        }
    }
}

impl FaultOwner {
    /// Resumes nodes, whichever faults paused them.
    pub fn resume(
        &mut self,
        system: &mut SupervisedSystem,
        description: String,
        nodes: Vec<String>,
        responder: &Responder,
    ) {
        let mut report = Report::default();
        self.resume_nodes(system, description, nodes, &mut report);
        report.healed.extend(self.ended_faults());
        self.drop_ended_faults();
        responder.send(Response::Done(report));
    }

    pub fn heal(&mut self, system: &mut SupervisedSystem, scope: &HealScope, responder: Responder) {
        let description = match scope {
            HealScope::All => "heal all".to_owned(),
            HealScope::Nodes(nodes) => format!("heal {}", nodes.join(",")),
            HealScope::Fault(id) if *id > self.last_id => {
                let text = format!("there is no fault {id}; `paxosctl ps` lists those in force");
                return responder.send(Response::Refused(Failure::Usage(text)));
            }
            HealScope::Fault(id) => match self.table.get(id) {
                Some(fault) => format!("heal {}", fault.description),
                None => format!("heal {id}"),
            },
        };
        let mut operation = self.new_operation(description.clone(), responder);
        let report = &mut operation.report;
        let faults = self
            .table
            .values()
            .filter(|fault| scope.has_fault(fault.id));
        let faults: Vec<ManualFault> = faults.cloned().collect();
        self.cancel_queued(scope, report);
        self.heal_pauses(system, scope, &description, report);
        for category in [
            FaultCategory::Network,
            FaultCategory::Calls,
            FaultCategory::Host,
        ] {
            match scope {
                HealScope::Nodes(nodes) => self.narrow_rules(system, category, nodes, report),
                _ => self.remove_rules(system, category, scope, report),
            }
        }

        let mut down = BTreeSet::new();
        for fault in &faults {
            down.extend(
                fault
                    .down
                    .iter()
                    .filter(|node| scope.has_node(node))
                    .cloned(),
            );
            if let HealScope::Nodes(nodes) = scope {
                // A single process of a server that is down as a whole.
                down.extend(nodes.iter().filter(|node| fault.keeps_down(node)).cloned());
            }
        }
        let mut nodes = Vec::from_iter(down.iter().cloned());
        // A server starts with all its processes.
        nodes.retain(|node| {
            !down
                .iter()
                .any(|whole| whole != node && covers(whole, node))
        });
        name::sort(&mut nodes);
        let restarted = faults.iter().filter(|fault| !fault.down.is_disjoint(&down));
        let healed = restarted.map(|fault| fault.id).chain(self.ended_faults());
        report.healed.extend(BTreeSet::from_iter(healed));

        if !matches!(scope, HealScope::Fault(_)) {
            let mut exited = self.unexpectedly_down(&system.view());
            exited.retain(|node| scope.has_node(node));
            report.notes.extend(exited.iter().map(|node| {
                format!(
                    "{node} exited unexpectedly, so it is not restarted: `paxosctl logs {node}` shows why, \
                     `paxosctl restart {node}` starts it"
                )
            }));
        }
        let is_silent = report.steps.is_empty() && report.notes.is_empty();
        if is_silent && nodes.is_empty() && report.error.is_none() {
            report.notes.push(match scope {
                HealScope::Fault(_) if faults.is_empty() => {
                    format!("{description}: already healed")
                }
                _ => format!("{description}: nothing to heal"),
            });
        }
        operation.overrides = faults.iter().map(|fault| fault.id).collect();
        operation.step.targets.clone_from(&nodes);
        operation.actions.push_back(Action::Start { nodes });
        self.operations.push(operation);
        self.settle(system);
    }

    fn ended_faults(&self) -> impl Iterator<Item = FaultId> {
        let ended = self.table.values().filter(|fault| fault.is_over());
        ended.map(|fault| fault.id)
    }

    /// Cancels the faults that have not begun, or they would take effect after their heal.
    fn cancel_queued(&mut self, scope: &HealScope, report: &mut Report) {
        self.queued.retain(|(id, request, responder)| {
            let is_cancelled = scope.has_fault(*id)
                && !matches!(request.action, FaultAction::Members(_))
                && (request.action.targets().iter()).all(|node| scope.has_node(node));
            if is_cancelled {
                let text = format!("{}: healed before it began", request.description);
                responder.send(Response::Done(Report::note(text.clone())));
                report.healed.push(*id);
                report.notes.push(text);
            }
            !is_cancelled
        });
    }

    fn heal_pauses(
        &mut self,
        system: &mut SupervisedSystem,
        scope: &HealScope,
        description: &str,
        report: &mut Report,
    ) {
        let mut nodes = BTreeSet::new();
        for fault in self
            .table
            .values_mut()
            .filter(|fault| scope.has_fault(fault.id))
        {
            nodes.extend(
                fault
                    .paused
                    .iter()
                    .filter(|node| scope.has_node(node))
                    .cloned(),
            );
            fault.paused.retain(|node| !nodes.contains(node));
        }
        if !matches!(scope, HealScope::Fault(_)) {
            let paused = system.view().paused.into_iter();
            nodes.extend(paused.filter(|node| scope.has_node(node)));
        }
        let is_held = |node: &String| self.table.values().any(|fault| fault.paused.contains(node));
        let (held, mut free): (Vec<String>, Vec<String>) = nodes.into_iter().partition(is_held);
        for node in held {
            let text = format!("{description}: another fault keeps {node} paused");
            report.notes.push(text);
        }
        name::sort(&mut free);
        if !free.is_empty() {
            self.resume_nodes(system, description.to_owned(), free, report);
        }
    }

    fn resume_nodes(
        &mut self,
        system: &mut SupervisedSystem,
        description: String,
        nodes: Vec<String>,
        report: &mut Report,
    ) {
        let (at_us, targets) = (self.now_us(), nodes.clone());
        match self.apply(system, &Action::Resume { nodes }) {
            Ok(changes) => {
                let step = Step {
                    description,
                    targets,
                    changes,
                };
                self.record_heal(at_us, step, &[], report);
            }
            Err(error) => report.error = Some(error.0),
        }
    }

    /// Removes all rules of the selected faults of this category.
    fn remove_rules(
        &mut self,
        system: &mut SupervisedSystem,
        category: FaultCategory,
        scope: &HealScope,
        report: &mut Report,
    ) {
        let faults = self.table.values().filter(|fault| {
            fault.category == category && scope.has_fault(fault.id) && fault.rule_count() > 0
        });
        let healed = faults.map(|fault| ManualFault {
            link_rules: Vec::new(),
            server_rules: Vec::new(),
            response_rule: None,
            ..fault.clone()
        });
        let healed: Vec<ManualFault> = healed.collect();
        let descriptions = Vec::from_iter(healed.iter().map(|fault| fault.description.as_str()));
        let description = format!("heal {}", descriptions.join(", "));
        if !healed.is_empty() {
            self.replace_rules(system, healed, description, report);
        }
    }

    /// Replaces faults of one category with faults that have fewer rules. Returns false, and leaves the table as it was,
    /// if the rules cannot be installed.
    pub(super) fn replace_rules(
        &mut self,
        system: &mut SupervisedSystem,
        faults: Vec<ManualFault>,
        description: String,
        report: &mut Report,
    ) -> bool {
        let (at_us, category) = (self.now_us(), faults[0].category);
        let ids = Vec::from_iter(faults.iter().map(|fault| fault.id));
        let faults = faults.into_iter();
        let before = Vec::from_iter(faults.flat_map(|fault| self.table.insert(fault.id, fault)));
        let changes = match self.install_rules(system, category) {
            Ok(changes) => changes,
            Err(error) => {
                (self.table).extend(before.into_iter().map(|fault| (fault.id, fault)));
                report.error = Some(error.0);
                return false;
            }
        };
        let step = Step {
            description,
            targets: Vec::new(),
            changes,
        };
        self.record_heal(at_us, step, &ids, report);
        true
    }
}
