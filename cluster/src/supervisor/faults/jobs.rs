//! Advances operations: sequences of actions on nodes, each of which runs as a job of the backend.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use paxosctl_engine::name::server_of;
use paxosctl_engine::schedule::ClusterView;
use paxosctl_engine::under_test::{Action, NodeChange, RunningAction};

use super::super::listener::Responder;
use super::super::rpc::{FaultRequest, Report, Response, Step};
use super::super::system::SupervisedSystem;
use super::{FaultCategory, FaultId, FaultOwner, ManualFault, covers, down_processes};
use crate::clock::monotonic;

/// Time for which a command waits for the servers that it started. Without a quorum, some never become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(5);

/// An injection or a heal in progress.
pub(super) struct Operation {
    pub number: u64,
    /// `None` for a heal.
    pub injection: Option<(FaultId, FaultRequest)>,
    pub responder: Responder,
    /// The steps that are complete.
    pub report: Report,
    pub at_us: u64,
    /// The step that the actions belong to.
    pub step: Step,
    /// The actions that have not begun.
    pub actions: VecDeque<Action>,
    /// The faults whose holds do not keep this operation from starting a node.
    pub overrides: BTreeSet<FaultId>,
    /// Set once the actions have ended: the end of the wait for the started servers.
    ready_by: Option<Duration>,
}

/// An action in progress.
pub(super) struct Job {
    operation: u64,
    action: Action,
    running: RunningAction,
}

impl Operation {
    fn started(&self) -> Vec<String> {
        let changes = self.report.changes().chain(&self.step.changes);
        let started = changes.filter_map(|change| match change {
            NodeChange::Started { node, .. } => Some(node.clone()),
            _ => None,
        });
        started.collect()
    }
}

impl Job {
    pub fn nodes(&self) -> impl Iterator<Item = &String> {
        self.running.pending_nodes()
    }
}

fn is_start(action: &Action) -> bool {
    matches!(action, Action::Start { .. } | Action::Upgrade { .. })
}

impl FaultOwner {
    /// An operation without actions.
    pub(super) fn new_operation(&mut self, description: String, responder: Responder) -> Operation {
        self.last_operation += 1;
        Operation {
            number: self.last_operation,
            injection: None,
            responder,
            report: Report::default(),
            at_us: self.now_us(),
            step: Step {
                description,
                targets: Vec::new(),
                changes: Vec::new(),
            },
            actions: VecDeque::new(),
            overrides: BTreeSet::new(),
            ready_by: None,
        }
    }

    /// Whether an action on this node must wait for a job. A kill cuts a graceful stop short, and an operator action
    /// neither waits nor makes others wait.
    pub(super) fn must_wait(&self, action: &Action, node: &str) -> bool {
        self.jobs.iter().any(|job| {
            let is_compatible = matches!(
                (&job.action, action),
                (Action::Step { .. }, _)
                    | (_, Action::Step { .. })
                    | (Action::Stop { .. }, Action::Kill { .. })
            );
            !is_compatible && job.nodes().any(|busy| server_of(busy) == server_of(node))
        })
    }

    pub(super) fn stopping_nodes(&self) -> impl Iterator<Item = &String> {
        let stops = (self.jobs.iter()).filter(|job| matches!(job.action, Action::Stop { .. }));
        stops.flat_map(Job::nodes)
    }

    /// Returns whether a job has ended.
    pub(super) fn poll_jobs(&mut self, system: &mut SupervisedSystem) -> bool {
        let count = self.jobs.len();
        for mut job in std::mem::take(&mut self.jobs) {
            let changes = job.running.advance(system.backend());
            self.track(&changes);
            if job.running.is_done() {
                self.end_job(system, job);
            } else {
                self.jobs.push(job);
            }
        }
        self.jobs.len() < count
    }

    pub(super) fn end_job(&mut self, system: &mut SupervisedSystem, job: Job) {
        let changes = job.running.finish(system.backend());
        let mut operations = self.operations.iter_mut();
        let operation = operations.find(|operation| operation.number == job.operation);
        let operation = operation.expect("an operation outlives its jobs");
        for change in &changes {
            let NodeChange::Nothing { node, reason, .. } = change else {
                continue;
            };
            if is_start(&job.action) {
                let error = format!("a node failed to restart: {reason}");
                operation.report.error.get_or_insert(error);
            } else if matches!(job.action, Action::Stop { .. }) && is_running(system, node) {
                // Otherwise the node would exit at a time when no fault holds it any more.
                let nodes = vec![node.clone()];
                operation.actions.push_front(Action::Kill { nodes });
            }
        }
        operation.step.changes.extend(changes);
    }

    /// Advances the first operation that can move, and returns whether there was one. `view` is then out of date.
    pub(super) fn advance_operations(
        &mut self,
        system: &mut SupervisedSystem,
        view: &ClusterView,
    ) -> bool {
        self.advance_reconfiguration(system);
        for index in 0..self.operations.len() {
            let mut operation = self.operations.remove(index);
            let has_begun = self.begin_next_action(system, view, &mut operation);
            let has_jobs = (self.jobs.iter()).any(|job| job.operation == operation.number);
            let is_active = has_begun
                || has_jobs
                || !operation.actions.is_empty()
                || self.is_reconfiguring(&operation);
            if !is_active && self.is_ready(system, view, &mut operation) {
                self.release_running_nodes(view);
                system.sync_published_ports();
                self.finish(operation);
                return true;
            }
            self.operations.insert(index, operation);
            if has_begun {
                return true;
            }
        }
        false
    }

    /// Returns whether the operation has moved.
    fn begin_next_action(
        &mut self,
        system: &mut SupervisedSystem,
        view: &ClusterView,
        operation: &mut Operation,
    ) -> bool {
        let Some(mut action) = operation.actions.pop_front() else {
            return false;
        };
        let nodes = action.nodes().unwrap_or_default();
        let mut own_jobs = (self.jobs.iter()).filter(|job| job.operation == operation.number);
        // Each node starts as soon as it can, so that a slow node delays no other.
        let waits = own_jobs.any(|job| !is_start(&job.action))
            || if is_start(&action) {
                !nodes
                    .iter()
                    .any(|node| self.may_start(operation, &action, node))
            } else {
                nodes.iter().any(|node| self.must_wait(&action, node))
            };
        if waits && !nodes.is_empty() {
            operation.actions.push_front(action);
            return false;
        }
        if is_start(&action) {
            self.select_starts(view, operation, &mut action);
        }
        if let Some(running) = RunningAction::begin(system.backend(), &action) {
            self.jobs.push(Job {
                operation: operation.number,
                action,
                running,
            });
        } else if !action.has_no_nodes() {
            match self.apply(system, &action) {
                Ok(changes) => operation.step.changes.extend(changes),
                Err(error) => {
                    operation.report.error = Some(error.0);
                    operation.actions.clear();
                }
            }
        }
        true
    }

    /// A heal also waits for the injections that it ends. It ends no membership change, which may itself wait for the heal.
    fn may_start(&self, operation: &Operation, action: &Action, node: &str) -> bool {
        let mut healed = operation.overrides.iter();
        let is_injecting = operation.injection.is_none()
            && healed.any(|id| {
                self.table.get(id).is_some_and(|fault| {
                    fault.category != FaultCategory::Members && fault.is_injecting(node)
                })
            });
        !is_injecting && !self.must_wait(action, node)
    }

    /// Narrows a start to the nodes that start now, and leaves those that must wait to a later action.
    fn select_starts(&mut self, view: &ClusterView, operation: &mut Operation, start: &mut Action) {
        let (mut later, whole) = (start.clone(), start.clone());
        let (
            Action::Start { nodes } | Action::Upgrade { nodes, .. },
            Action::Start { nodes: waiting } | Action::Upgrade { nodes: waiting, .. },
        ) = (start, &mut later)
        else {
            return;
        };
        waiting.retain(|node| !self.may_start(operation, &whole, node));
        for node in std::mem::take(nodes) {
            if !waiting.contains(&node) {
                nodes.extend(self.release(view, operation, node));
            }
        }
        if !waiting.is_empty() {
            operation.actions.push_front(later);
        }
    }

    /// The parts of a node that an operation starts. Its holds end on the parts that other faults keep down.
    fn release(
        &mut self,
        view: &ClusterView,
        operation: &mut Operation,
        node: String,
    ) -> Vec<String> {
        let (own, others): (Vec<&mut ManualFault>, Vec<&mut ManualFault>) =
            (self.table.values_mut()).partition(|fault| operation.overrides.contains(&fault.id));
        let processes = down_processes(view, &node);
        let is_own = |part: &String| own.iter().any(|fault| fault.keeps_down(part));
        let is_held = |part: &String| others.iter().any(|fault| fault.keeps_down(part));
        let is_whole =
            view.down.contains(&node) && (is_held(&node) || !processes.iter().any(is_held));
        let mut parts = if is_whole {
            vec![node.clone()]
        } else {
            processes
        };
        // Without a hold, another operation has started the node meanwhile.
        parts.retain(is_own);
        let (held, free): (Vec<String>, Vec<String>) = parts.into_iter().partition(is_held);
        if !held.is_empty() {
            for fault in own {
                if fault.down.remove(&node) {
                    fault.down.extend(free.iter().cloned());
                }
            }
        }
        let held = held
            .iter()
            .map(|part| NodeChange::noop(part, "another fault keeps it down"));
        operation.step.changes.extend(held);
        free
    }

    /// Fails the operations that wait for this node's server to become ready.
    pub(super) fn fail_starts(&mut self, node: &str, status: &str) {
        for operation in &mut self.operations {
            if (operation.started().iter()).any(|started| covers(started, node)) {
                let error = format!(
                    "a node failed to restart: {node} exited before it was ready ({status})"
                );
                operation.report.error.get_or_insert(error);
            }
        }
    }

    /// Logs an operation whose actions have ended, and returns whether the wait for its started servers is over.
    fn is_ready(
        &mut self,
        system: &mut SupervisedSystem,
        view: &ClusterView,
        operation: &mut Operation,
    ) -> bool {
        if operation.ready_by.is_none() {
            self.record_operation(operation);
            if let Err(failure) = system.save_state(&self.clusters) {
                operation.report.notes.push(format!("warning: {failure}"));
            }
        }
        let ready_by = *(operation.ready_by).get_or_insert(monotonic() + READY_TIMEOUT);
        let started = operation.started();
        let mut starting = system.starting(&started);
        starting.retain(|(server, _)| !view.paused.contains(server));
        // The observation of an exit may be yet to come.
        let mut exited = self.unexpectedly_down(view);
        exited.retain(|node| started.iter().any(|one| covers(one, node)));
        let is_pending = !starting.is_empty() || !exited.is_empty();
        if is_pending && operation.report.error.is_none() && monotonic() < ready_by {
            return false;
        }
        if operation.report.error.is_none() {
            let notes = exited
                .iter()
                .map(|node| format!("{node} has exited again, and is not ready"));
            operation.report.notes.extend(notes);
        }
        for (server, reason) in starting {
            let text = format!("{server} is running but not ready yet: {reason}");
            operation.report.notes.push(text);
        }
        true
    }

    /// Moves the operation's step to its report and to the log, unless it is there already.
    pub(super) fn record_operation(&mut self, operation: &mut Operation) {
        if operation.ready_by.is_some() {
            return;
        }
        let step = Step {
            description: operation.step.description.clone(),
            targets: std::mem::take(&mut operation.step.targets),
            changes: std::mem::take(&mut operation.step.changes),
        };
        if operation.injection.is_some() {
            self.record_injection(operation, step);
        } else if !step.changes.is_empty() {
            self.record_heal(operation.at_us, step, &[], &mut operation.report);
        }
    }

    /// Responds to the operation's command, and starts the timer of a timed fault.
    fn finish(&mut self, operation: Operation) {
        let Operation {
            injection,
            responder,
            mut report,
            ..
        } = operation;
        let is_over = |id: &FaultId| self.table.get(id).is_none_or(|fault| fault.is_over());
        report.healed.retain(is_over);
        let timer = injection.and_then(|(id, request)| Some((id, request.lasts?)));
        let has_effect = report.has_effect();
        responder.send(Response::Done(report));
        if let Some((id, lasts)) = timer
            && has_effect
        {
            let due = monotonic().saturating_add(lasts);
            self.timers.insert(id, (due, responder));
        }
    }
}

fn is_running(system: &mut SupervisedSystem, node: &String) -> bool {
    let view = system.view();
    (view.servers.contains(node) || view.others.contains(node)) && !view.down.contains(node)
}
