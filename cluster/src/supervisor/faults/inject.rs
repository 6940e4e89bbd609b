//! Begins and records the injection of a fault.

use std::collections::BTreeSet;

use paxosctl_engine::fault::FaultEffect;
use paxosctl_engine::run::{Injection, NodeStates};
use paxosctl_engine::schedule::ClusterView;
use paxosctl_engine::under_test::{Action, NodeChange};

use super::super::listener::Responder;
use super::super::log;
use super::super::rpc::{FaultAction, FaultRequest, Response, Step};
use super::super::system::SupervisedSystem;
use super::jobs::Operation;
use super::{FaultCategory, FaultId, FaultOwner, ManualFault};
use crate::state::FaultRecord;

impl FaultOwner {
    /// Accepts a fault, and injects it as soon as its nodes are free.
    pub fn inject(
        &mut self,
        system: &mut SupervisedSystem,
        request: FaultRequest,
        responder: Responder,
    ) {
        self.last_id = self.last_id.next();
        responder.send(Response::Accepted(self.last_id));
        self.queued.push((self.last_id, request, responder));
        self.settle(system);
    }

    /// Begins the first queued fault that waits for nothing, and returns whether there was one.
    pub(super) fn begin_queued(
        &mut self,
        system: &mut SupervisedSystem,
        view: &ClusterView,
    ) -> bool {
        let mut queued = self.queued.iter().enumerate();
        let next = queued.find_map(|(index, (id, request, _))| {
            let injection = self.injection(*id, request, view);
            (!self.is_blocked(&injection)).then_some((index, injection))
        });
        let Some((index, injection)) = next else {
            return false;
        };
        let (id, request, responder) = self.queued.remove(index);
        let targets = request.action.targets();
        let mut operation = self.new_operation(request.description.clone(), responder);
        operation.step.targets.clone_from(&targets);
        let mut fault = ManualFault {
            id,
            description: request.description.clone(),
            injecting: Some(targets.clone()),
            ..ManualFault::default()
        };
        system.backend().unplug(injection.powered_off());
        match (injection, &request.action) {
            (Injection::LinkRules(rules), _) => {
                (fault.category, fault.link_rules) = (FaultCategory::Network, rules);
                self.add_rules(system, fault, &mut operation);
            }
            (Injection::ResponseRule(rule), _) => {
                (fault.category, fault.response_rule) = (FaultCategory::Calls, Some(rule));
                self.add_rules(system, fault, &mut operation);
            }
            (Injection::ServerRules(rules), _) => {
                (fault.category, fault.server_rules) = (FaultCategory::Host, rules);
                self.add_rules(system, fault, &mut operation);
            }
            (Injection::Actions(_), FaultAction::Members(action)) => {
                fault.category = FaultCategory::Members;
                self.table.insert(id, fault);
                self.begin_reconfiguration(system, action, &mut operation);
            }
            (Injection::Actions(actions), FaultAction::Fault { spec, .. }) => {
                if !matches!(spec.effect(), FaultEffect::Pause | FaultEffect::Step(_)) {
                    fault.down.extend(targets);
                }
                self.table.insert(id, fault);
                // A restart also ends the earlier faults that keep its nodes down.
                operation.overrides.extend(self.table.keys());
                operation.actions = actions.into();
            }
        }
        operation.injection = Some((id, request));
        self.operations.push(operation);
        true
    }

    fn injection(&self, id: FaultId, request: &FaultRequest, view: &ClusterView) -> Injection {
        match &request.action {
            FaultAction::Members(action) => Injection::Actions(vec![action.clone()]),
            FaultAction::Fault { spec, target, seed } => {
                let stopping: BTreeSet<String> = self.stopping_nodes().cloned().collect();
                let states = NodeStates {
                    down: &view.down,
                    paused: &view.paused,
                    stopping: &stopping,
                };
                Injection::new(&id.to_string(), spec, target, states, *seed)
            }
        }
    }

    /// Whether the first action must wait. The actions depend on the nodes' states, so this concerns all targets.
    fn is_blocked(&self, injection: &Injection) -> bool {
        let Injection::Actions(actions) = injection else {
            return false;
        };
        let (Some(first), Some(last)) = (actions.first(), actions.last()) else {
            return false;
        };
        let mut targets = last.nodes().unwrap_or_default().iter();
        (first.changes_members() && self.reconfiguration.is_some())
            || targets.any(|node| self.must_wait(first, node))
    }

    fn add_rules(
        &mut self,
        system: &mut SupervisedSystem,
        fault: ManualFault,
        operation: &mut Operation,
    ) {
        let (id, category) = (fault.id, fault.category);
        self.table.insert(id, fault);
        match self.install_rules(system, category) {
            Ok(changes) => operation.step.changes = changes,
            Err(error) => operation.report.error = Some(error.0),
        }
        let is_noop = |change: &NodeChange| matches!(change, NodeChange::Nothing { .. });
        if operation.step.changes.iter().all(is_noop) {
            // Some nodes may have the rules all the same. If they cannot be taken back, the fault stays listed.
            let fault = self.table.remove(&id);
            if self.install_rules(system, category).is_err() {
                self.table.extend(fault.map(|fault| (id, fault)));
            }
        }
    }

    /// Logs an injection whose actions have ended. A fault without effect holds no node.
    pub(super) fn record_injection(&mut self, operation: &mut Operation, step: Step) {
        let Some((id, request)) = &operation.injection else {
            return;
        };
        let record = FaultRecord::Break {
            at_us: operation.at_us,
            done_us: self.now_us(),
            fault: id.to_string(),
            typed: request.raw.clone(),
            words: step.description.clone(),
            resolved: step.targets.clone(),
            leader: request.leader.clone(),
            changes: step.changes.clone(),
        };
        self.append(&record, &mut operation.report);
        log(&step.line());
        operation.report.steps.push(step);
        let paused = operation
            .report
            .changes()
            .filter_map(|change| match change {
                NodeChange::Paused { node } => Some(node),
                _ => None,
            });
        let paused: BTreeSet<String> = paused.cloned().collect();
        let earlier = self.table.values().flat_map(|fault| &fault.paused);
        let earlier: BTreeSet<String> = earlier.cloned().collect();
        let Some(fault) = self.table.get_mut(id) else {
            return;
        };
        let targets = fault.injecting.take().into_iter().flatten();
        fault.record = Some(record);
        if !paused.is_empty() {
            fault.paused = targets.filter(|node| earlier.contains(node)).collect();
            fault.paused.extend(paused);
        }
        if !operation.report.has_effect() {
            fault.down.clear();
        }
    }

    /// Holds a server down that a rule of this fault has crashed.
    pub(super) fn record_crash(&mut self, id: FaultId, node: &String) {
        let fault = self.table.entry(id).or_insert_with(|| ManualFault {
            id,
            category: FaultCategory::Host,
            description: format!("the crash of {node}"),
            ..ManualFault::default()
        });
        let is_healed = !fault.server_rules.iter().any(|rule| rule.node == *node);
        // The backend has removed the spent rule too.
        (fault.server_rules).retain(|rule| rule.node != *node || !rule.what.is_one_shot());
        fault.down.insert(node.clone());
        if is_healed {
            // The rule hit while it was being removed.
            let description = format!("heal {}", fault.description);
            let mut operation = self.new_operation(description, Responder::none());
            operation.overrides.insert(id);
            operation.step.targets.push(node.clone());
            let nodes = vec![node.clone()];
            operation.actions.push_back(Action::Start { nodes });
            self.operations.push(operation);
        }
    }
}
