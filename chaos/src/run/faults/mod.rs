//! Fault injection and healing (the nemesis).
//!
//! Faults can overlap. A node that two faults took down or paused comes back when the last of them heals, and the rules
//! of all active link faults apply together. A kill ends a pause: the restarted process runs.

mod calls;
mod final_heal;
mod holds;
mod host;
mod injection;
mod jobs;
mod members;
mod operator;
mod pending_restarts;
mod removals;
mod rules;
mod stalls;
mod target;

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_faults::link::Rule;

use holds::{Hold, Holds};
use host::ActiveHostFaults;
pub use injection::{Injection, NodeStates};
pub(super) use jobs::Job;
use members::PendingReconfigs;
pub(super) use operator::OperatorState;
pub use rules::rules;
use rules::target_names;
pub(super) use target::TargetSearch;

use super::{Progress, Run, Task};
use crate::fault::{FaultEffect, ResponseRule};
use crate::saved::history::{ActionLine, FaultStep, Line, micros};
use crate::saved::record::{HeldCall, PresumedLeader};
use crate::schedule::{ResolveError, ResolvedTarget, derive_seed};
use crate::under_test::{Action, NodeChange};

/// Identifies one injection of one fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct InjectionId {
    /// Index in the plan's faults.
    pub fault: usize,
    /// One-based repetition number.
    pub number: u32,
}

/// The faults that are currently active.
#[derive(Debug, Default)]
pub(super) struct ActiveFaults {
    holds: Holds,
    /// The server of each stalled thread.
    stalls: BTreeMap<InjectionId, String>,
    /// The active link faults, with their rules.
    links: BTreeMap<InjectionId, Vec<Rule>>,
    responses: BTreeMap<InjectionId, ResponseRule>,
    host_faults: ActiveHostFaults,
    reconfigs: PendingReconfigs,
    /// The next program of each node that another fault has kept down in the midst of its upgrade.
    upgrades: BTreeMap<String, crate::fault::Upgrade>,
    pub presumed_leaders: Vec<PresumedLeader>,
}

impl ActiveFaults {
    /// The injections that hold a node, or whose rules are in force.
    pub fn active(&self) -> BTreeSet<InjectionId> {
        let with_rules = self
            .links
            .keys()
            .chain(self.responses.keys())
            .chain(self.host_faults.active());
        self.holds.injections().chain(with_rules.copied()).collect()
    }

    /// Records that a server reported a disk fault hit.
    pub fn record_hit(&mut self, node: &str, at_us: u64) {
        self.host_faults.record_hit(node, at_us);
    }
}

/// The fault step that requested an action, for the action's history line.
#[derive(Clone)]
struct ActionOrigin {
    /// `None` for the final heal.
    task: Option<Task>,
    fault: String,
    injection: u32,
    step: FaultStep,
    planned: String,
    call: Option<Box<HeldCall>>,
}

impl Run<'_> {
    /// Begins an injection. Returns whether it may need healing.
    pub(super) fn inject(&mut self, injection: InjectionId, resolved: ResolvedTarget) -> bool {
        let fault = &self.plan.faults[injection.fault];
        let cause = self.cause(injection, FaultStep::Break);
        if let FaultEffect::Call(call_fault) = fault.spec.effect() {
            self.act_on_call(injection, &cause, Some(call_fault));
            return true;
        }
        let mut stopping = self.tracker.down().clone();
        stopping.retain(|node| self.is_stopping(node));
        let states = NodeStates {
            down: self.tracker.down(),
            paused: self.tracker.paused(),
            stopping: &stopping,
        };
        let seed = derive_seed(self.seed, &fault.id, u64::from(injection.number));
        let nodes = resolved.names();
        let means = Injection::new(&fault.id, &fault.spec, &resolved, states, seed);
        self.backend.unplug(means.powered_off());
        let actions = match means {
            Injection::LinkRules(rules) => {
                self.faults.links.insert(injection, rules);
                self.apply_links(&cause, nodes);
                return true;
            }
            Injection::ResponseRule(rule) => {
                self.faults.responses.insert(injection, rule);
                self.apply_responses(&cause, nodes);
                return true;
            }
            Injection::ServerRules(rules) => {
                self.inject_host_fault(injection, &cause, rules);
                return true;
            }
            Injection::Actions(actions) => actions,
        };
        match fault.spec.effect() {
            FaultEffect::Damage(damage)
                if fault.drawn_by.is_some()
                    && damage.is_permanent()
                    && self.is_changing_members() =>
            {
                self.skip_damage(&cause, damage, nodes);
                return false;
            }
            FaultEffect::Kill | FaultEffect::Stop | FaultEffect::Damage(_) => {
                self.perform(injection, &cause, actions);
                self.hold_down(injection, &nodes);
            }
            FaultEffect::Restart | FaultEffect::Upgrade(_) => {
                for node in &nodes {
                    self.faults.holds.free(node, Hold::Down);
                }
                self.perform(injection, &cause, actions);
            }
            FaultEffect::Members(change) => {
                for server in nodes {
                    self.change_members(&cause, change, server);
                }
            }
            FaultEffect::Pause if fault.is_stall() => nodes
                .into_iter()
                .for_each(|node| self.begin_stall(injection, &cause, node)),
            _ => self.perform(injection, &cause, actions),
        }
        true
    }

    /// Begins the actions of an injection. Of those that take time, there are at most two.
    fn perform(&mut self, injection: InjectionId, cause: &ActionOrigin, actions: Vec<Action>) {
        let mut actions = actions.into_iter();
        while let Some(action) = actions.next() {
            match action {
                Action::Resume { .. } => self.act_at_once(cause, action),
                Action::Pause { nodes } => self.pause(injection, cause, nodes),
                Action::Step { nodes, step } => self.inject_action(injection, cause, nodes, step),
                _ => match actions.next() {
                    None => self.act(cause, action),
                    Some(next) => {
                        let mut next_cause = cause.clone();
                        // The history has the start of a restart as its heal.
                        if matches!(next, Action::Start { .. } | Action::Upgrade { .. }) {
                            next_cause.step = FaultStep::Heal;
                        }
                        self.run_job(Job::new(cause, action).then(&next_cause, next));
                    }
                },
            }
        }
    }

    fn pause(&mut self, injection: InjectionId, cause: &ActionOrigin, mut nodes: Vec<String>) {
        let stopping = Vec::from_iter(nodes.extract_if(.., |node| self.is_stopping(node)));
        if !stopping.is_empty() {
            let reason = "it is shutting down";
            self.restore_nodes(
                cause,
                (Vec::new(), stopping),
                |nodes| Action::Pause { nodes },
                reason,
            );
        }
        let (held, running): (Vec<String>, Vec<String>) =
            (nodes.iter().cloned()).partition(|node| self.faults.holds.has(node, Hold::Paused));
        if !held.is_empty() {
            // This fault joins those that keep the nodes paused.
            let changes = Vec::from_iter(
                held.iter()
                    .map(|node| NodeChange::Paused { node: node.clone() }),
            );
            self.record_noop(
                cause,
                held.clone(),
                Action::Pause { nodes: held },
                (changes, None),
            );
        }
        if !running.is_empty() {
            self.act_at_once(cause, Action::Pause { nodes: running });
        }
        for node in intersection(&nodes, self.tracker.paused()) {
            self.faults.holds.add(&node, Hold::Paused, injection);
        }
    }

    /// Begins the heal of one injection, except on nodes that another fault still holds.
    pub(super) fn heal(&mut self, injection: InjectionId, is_final: bool) {
        if is_final {
            return self.start_released(injection, &ActionOrigin::final_heal(2));
        }
        let cause = self.cause(injection, FaultStep::Heal);
        if let Some(node) = self.faults.stalls.remove(&injection) {
            return self.end_stall(injection, &cause, node);
        }
        match self.plan.faults[injection.fault].spec.effect() {
            FaultEffect::Kill | FaultEffect::Stop | FaultEffect::Damage(_) => {
                self.start_released(injection, &cause)
            }
            FaultEffect::Pause => {
                let released = self.faults.holds.release(injection);
                let action = |nodes| Action::Resume { nodes };
                self.restore_nodes(&cause, released, action, "another fault keeps it paused");
            }
            FaultEffect::Links(_) | FaultEffect::Modes => {
                let healed = self.faults.links.remove(&injection).unwrap_or_default();
                self.apply_links(&cause, target_names(&healed));
            }
            FaultEffect::Call(fault) if fault.is_lasting() => {
                self.act_on_call(injection, &cause, None)
            }
            FaultEffect::Responses(_) => {
                self.faults.responses.remove(&injection);
                self.apply_responses(&cause, Vec::new());
            }
            FaultEffect::Machine(_) => self.heal_host_fault(injection, &cause),
            FaultEffect::Step(_) => self.heal_removal(injection, &cause),
            // These are instantaneous or permanent.
            FaultEffect::Restart
            | FaultEffect::Upgrade(_)
            | FaultEffect::Members(_)
            | FaultEffect::Call(_) => {}
        }
    }

    /// Starts the nodes that only this injection has kept down.
    fn start_released(&mut self, injection: InjectionId, cause: &ActionOrigin) {
        let released = self.faults.holds.release(injection);
        let start = |nodes| Action::Start { nodes };
        self.restore_nodes(cause, released, start, "another fault keeps it down");
    }

    fn cause(&self, injection: InjectionId, step: FaultStep) -> ActionOrigin {
        let fault = &self.plan.faults[injection.fault];
        ActionOrigin {
            task: Some(match step {
                FaultStep::Break => Task::Inject(injection),
                FaultStep::Heal => Task::Heal(injection),
            }),
            fault: fault.id.clone(),
            injection: injection.number,
            step,
            planned: fault.spec.to_string(),
            call: self.trigger_call(injection).cloned().map(Box::new),
        }
    }

    fn hold_down(&mut self, injection: InjectionId, nodes: &[String]) {
        for node in nodes {
            if self.tracker.down().contains(node) {
                self.faults.holds.add(node, Hold::Down, injection);
            }
        }
    }

    fn apply_links(&mut self, cause: &ActionOrigin, resolved: Vec<String>) {
        let rules = self.faults.links.values().flatten().cloned().collect();
        self.act_on(cause, resolved, Action::Links { rules });
    }

    /// Executes an action on nodes that takes no time, and records the observed changes.
    fn act_at_once(&mut self, cause: &ActionOrigin, action: Action) {
        let nodes = action.nodes().unwrap_or_default().to_vec();
        self.act_on(cause, nodes, action);
    }

    /// Executes and records any action, including rule updates. `resolved` is what the fault's selector resolved to.
    fn act_on(&mut self, cause: &ActionOrigin, resolved: Vec<String>, action: Action) {
        let at_us = micros(self.backend.now());
        let (changes, error) = self.execute(&action);
        if matches!(action, Action::Machine { .. }) && changes.is_empty() && error.is_none() {
            // These rules were already in force: the backend tracks which rules are spent.
            return;
        }
        self.acted_at = Some(self.backend.now());
        self.record(self.line(cause, at_us, resolved, action, (changes, error)));
    }

    /// Builds the history line of an action that began at `at_us` and has just finished.
    fn line(
        &self,
        cause: &ActionOrigin,
        at_us: u64,
        resolved: Vec<String>,
        action: Action,
        (changes, error): (Vec<NodeChange>, Option<String>),
    ) -> ActionLine {
        ActionLine {
            at_us,
            done_us: micros(self.backend.now()),
            fault: cause.fault.clone(),
            firing: cause.injection,
            step: cause.step,
            planned: cause.planned.clone(),
            resolved,
            action,
            changes,
            error,
            call: cause.call.clone(),
        }
    }

    /// Applies an action. Returns the observed changes, or the error.
    fn execute(&mut self, action: &Action) -> (Vec<NodeChange>, Option<String>) {
        let at_us = micros(self.backend.now());
        match self.backend.apply(action) {
            Ok(changes) => {
                self.apply_changes(&changes, at_us);
                (changes, None)
            }
            Err(error) => (Vec::new(), Some(error.to_string())),
        }
    }

    /// Tracks the changes of an action that began at `at_us`.
    fn apply_changes(&mut self, changes: &[NodeChange], at_us: u64) {
        let description = self.plan.system.description();
        let reports_readiness = description.is_some_and(|known| known.maelstrom.is_none());
        for change in changes {
            self.tracker.changed(change);
            self.faults.holds.observe(change);
            self.triggers
                .record_change(change, at_us, !reports_readiness);
            if let NodeChange::Exited { node, .. } | NodeChange::Paused { node } = change {
                self.steps.forget_answers(node);
            }
            // A server may have reported that it leads before its start was complete.
            if let NodeChange::Started { node, .. } = change
                && self.tracker.leader() == Some(node)
                && self.last_leader.as_ref() != Some(node)
            {
                self.record_leader(node.clone(), micros(self.backend.now()));
            }
        }
    }

    /// Heals the nodes that no fault holds any more. If there are none, records a no-op with the reason.
    fn restore_nodes(
        &mut self,
        cause: &ActionOrigin,
        (mut free, mut held): (Vec<String>, Vec<String>),
        action: impl Fn(Vec<String>) -> Action,
        noop_reason: &str,
    ) {
        // Only its addition starts a removed server.
        held.extend(free.extract_if(.., |node| {
            self.is_out(node) && self.tracker.down().contains(node)
        }));
        if !free.is_empty() {
            return match action(free) {
                resume @ Action::Resume { .. } => self.act_at_once(cause, resume),
                start => self.act(cause, start),
            };
        }
        let changes = held.iter().map(|node| NodeChange::noop(node, noop_reason));
        let observed = (changes.collect(), None);
        self.record_noop(cause, held, action(Vec::new()), observed);
    }

    /// Records an action that the backend did not apply.
    fn record_noop(
        &mut self,
        cause: &ActionOrigin,
        resolved: Vec<String>,
        action: Action,
        outcome: (Vec<NodeChange>, Option<String>),
    ) {
        let at_us = micros(self.backend.now());
        self.record(self.line(cause, at_us, resolved, action, outcome));
    }

    /// At the end of the run, records the faults whose trigger never occurred.
    pub(super) fn abandon_untriggered(&mut self) {
        for fault in std::mem::take(&mut self.waiting) {
            self.omit_untriggered(fault);
        }
    }

    pub(super) fn omit_untriggered(&mut self, fault: usize) {
        let reason = ResolveError(self.missed(fault));
        self.omit(InjectionId { fault, number: 1 }, &reason);
    }

    /// Records that a fault is not injected.
    pub(super) fn omit(&mut self, injection: InjectionId, reason: &ResolveError) {
        let cause = ActionOrigin {
            call: None,
            ..self.cause(injection, FaultStep::Break)
        };
        let nodes = Vec::new();
        let action = match self.plan.faults[injection.fault].spec.effect() {
            FaultEffect::Kill => Action::Kill { nodes },
            FaultEffect::Stop | FaultEffect::Restart => Action::Stop { nodes },
            FaultEffect::Upgrade(upgrade) => Action::Upgrade { nodes, upgrade },
            FaultEffect::Pause => Action::Pause { nodes },
            FaultEffect::Links(_) | FaultEffect::Modes => Action::Links { rules: Vec::new() },
            FaultEffect::Machine(_) => Action::Machine { rules: Vec::new() },
            FaultEffect::Damage(damage) => Action::Damage {
                nodes,
                damage,
                files: None,
                seed: 0,
            },
            FaultEffect::Members(change) => members::action(change, String::new()),
            FaultEffect::Step(step) => Action::Step { nodes, step },
            FaultEffect::Call(_) => Action::Call {
                trigger: injection.fault,
                fault: None,
            },
            FaultEffect::Responses(_) => Action::Responses { rules: Vec::new() },
        };
        let outcome = (Vec::new(), Some(reason.to_string()));
        self.record_noop(&cause, Vec::new(), action, outcome);
    }

    fn record(&mut self, line: ActionLine) {
        self.triggers.record_targets(&line.fault, &line.resolved);
        if let Some(convergence) = &mut self.convergence {
            convergence.record_action(self.plan, &line);
        }
        (self.progress)(Progress::Action(&line));
        (self.sink)(Line::Action(line));
    }
}

fn intersection(nodes: &[String], set: &BTreeSet<String>) -> Vec<String> {
    let nodes = nodes.iter().filter(|node| set.contains(*node));
    nodes.cloned().collect()
}
