//! Fault injection and healing (the nemesis).
//!
//! Faults can overlap. A node that two faults took down or paused comes back when the last of them heals, and the rules
//! of all active link faults apply together. A kill ends a pause: the restarted process runs.

mod final_heal;
mod holds;
mod host;
mod members;
mod operator;
mod pending_restarts;
mod probe_delays;
mod removals;
mod rules;
mod stalls;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_tables::link::Rule;

pub(super) use final_heal::Overrun;
use holds::{Hold, Holds};
use host::ActiveHostFaults;
use members::PendingReconfigs;
pub(super) use operator::OperatorState;
pub use rules::rules;
use rules::target_names;

use super::{Progress, RESOLVE_TIMEOUT, Run, RunAbort};
use crate::fault::FaultEffect;
use crate::history::{ActionLine, FaultStep, HEAL, Line, Phase, micros};
use crate::record::{PlanStep, PresumedLeader, ProbeDelay};
use crate::schedule::{ResolveError, ResolvedTarget};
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
    host_faults: ActiveHostFaults,
    reconfigs: PendingReconfigs,
    /// Time that the latest injection spent on finding its target, which is not part of the fault's duration.
    pub probe_time: Duration,
    /// The latest probes, if they have held up a step.
    probe_chain: Option<probe_delays::ProbeChain>,
    pub presumed_leaders: Vec<PresumedLeader>,
    pub probe_delays: Vec<ProbeDelay>,
}

impl ActiveFaults {
    /// Records that a server reported a disk fault hit.
    pub fn record_hit(&mut self, node: &str, at_us: u64) {
        self.host_faults.record_hit(node, at_us);
    }
}

/// The fault step that requested an action, for the action's history line.
#[derive(Clone)]
struct ActionOrigin {
    fault: String,
    injection: u32,
    step: FaultStep,
    planned: String,
}

impl Run<'_> {
    /// Injects a fault that is overdue by `late`. Returns whether it may need healing, or `None` to retry later because
    /// its selector does not resolve yet or another fault must come first.
    pub(super) fn inject(&mut self, injection: InjectionId, late: Duration) -> Option<bool> {
        self.faults.probe_time = Duration::ZERO;
        let fault = &self.plan.faults[injection.fault];
        if self.abandon_if_thread_lost(injection) {
            return Some(false);
        }
        if self.waits_for_turn(injection, late) {
            self.blockages.defer(injection, PlanStep::MembershipChange);
            return None;
        }
        let asked_at = self.backend.now();
        let resolved = self.resolve_target(injection, asked_at.saturating_sub(late));
        self.faults.probe_time = self.backend.now().saturating_sub(asked_at);
        if self.abandon_if_thread_lost(injection) {
            return Some(false);
        }
        let cause = self.cause(injection, FaultStep::Break);
        let resolved = match resolved {
            Ok(resolved) => resolved,
            Err(_) if late < RESOLVE_TIMEOUT => {
                self.blockages.defer(injection, PlanStep::TargetSelection);
                return None;
            }
            Err(reason) => {
                self.omit(injection, &reason);
                return Some(false);
            }
        };
        let nodes = match resolved {
            ResolvedTarget::Nodes(nodes) => nodes,
            resolved => {
                let rules = rules(&fault.id, &fault.spec, &resolved);
                self.faults.links.insert(injection, rules);
                self.apply_links(&cause, resolved.names());
                return Some(true);
            }
        };
        match fault.spec.effect() {
            FaultEffect::Kill => {
                let killed = nodes.clone();
                self.act(&cause, Action::Kill { nodes: killed });
                self.hold_down(injection, &nodes);
            }
            FaultEffect::Stop => {
                self.stop_nodes(&cause, nodes.clone());
                self.hold_down(injection, &nodes);
            }
            FaultEffect::Restart => self.restart(injection, &cause, nodes, None),
            FaultEffect::Upgrade(program) => self.restart(injection, &cause, nodes, Some(program)),
            FaultEffect::Step(step) => self.inject_action(injection, &cause, nodes, step),
            FaultEffect::Machine(host_fault) => {
                self.inject_host_fault(injection, &cause, host_fault, fault.spec.files(), nodes)
            }
            FaultEffect::Damage(damage) => {
                let costs_votes = fault.drawn_by.is_some() && damage.is_permanent();
                if costs_votes && self.is_changing_members() {
                    self.skip_damage(&cause, damage, nodes);
                    return Some(false);
                }
                self.damage(injection, &cause, damage, fault.spec.files(), nodes);
            }
            FaultEffect::Members(change) => {
                for server in nodes {
                    self.change_members(&cause, change, server);
                }
            }
            FaultEffect::Pause if fault.is_stall() => nodes
                .into_iter()
                .for_each(|node| self.begin_stall(injection, &cause, node)),
            FaultEffect::Pause => {
                let paused = nodes.clone();
                self.act(&cause, Action::Pause { nodes: paused });
                for node in nodes {
                    if self.tracker.paused().contains(&node) {
                        self.faults.holds.add(&node, Hold::Paused, injection);
                    }
                }
            }
            FaultEffect::Links(_) | FaultEffect::Modes => unreachable!("they act on links"),
        }
        Some(true)
    }

    fn abandon_if_thread_lost(&mut self, injection: InjectionId) -> bool {
        const REASON: &str =
            "the thread at its failpoint had gone on or ended before the fault could be injected";
        let is_lost = self.backend.has_lost_thread(injection.fault);
        if is_lost {
            self.omit(injection, &ResolveError(REASON.to_owned()));
        }
        is_lost
    }

    /// Heals one injection whose heal was `due` at this time, except on nodes that another fault still holds.
    pub(super) fn heal(&mut self, injection: InjectionId, due: Duration) {
        let cause = self.cause(injection, FaultStep::Heal);
        if let Some(node) = self.faults.stalls.remove(&injection) {
            return self.end_stall(injection, &cause, node);
        }
        match self.plan.faults[injection.fault].spec.effect() {
            FaultEffect::Kill | FaultEffect::Stop | FaultEffect::Damage(_) => {
                let released = self.faults.holds.release(injection);
                let action = |nodes| Action::Start { nodes };
                let nodes = released.0.clone();
                self.restore_nodes(&cause, released, action, "another fault keeps it down");
                self.note_uneven_shutdown(injection, &nodes, due);
                self.blockages.restored = nodes;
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
            FaultEffect::Machine(_) => self.heal_host_fault(injection, &cause),
            FaultEffect::Step(_) => self.heal_removal(injection, &cause),
            // These are instantaneous or permanent.
            FaultEffect::Restart | FaultEffect::Upgrade(_) | FaultEffect::Members(_) => {}
        }
    }

    /// Heals all faults: first pauses, then links, then nodes that are down. A process that exited unexpectedly stays
    /// down, since that is a finding.
    pub(super) fn heal_all(&mut self) -> Result<(), RunAbort> {
        let now = self.backend.now();
        self.phase(Phase::Heal, now);
        let cause = ActionOrigin {
            fault: HEAL.to_owned(),
            injection: 1,
            step: FaultStep::Heal,
            planned: "heal all".to_owned(),
        };
        let nodes = self.faults.holds.release_all(Hold::Paused);
        if !nodes.is_empty() {
            self.act(&cause, Action::Resume { nodes });
        }
        let links = std::mem::take(&mut self.faults.links);
        if !links.is_empty() {
            let rules: Vec<Rule> = links.into_values().flatten().collect();
            self.apply_links(&cause, target_names(&rules));
        }
        self.heal_all_host_faults(&cause);
        let nodes = self.faults.holds.release_all(Hold::Down);
        if !nodes.is_empty() {
            let start = |nodes| Action::Start { nodes };
            self.restore_nodes(&cause, (nodes, Vec::new()), start, "it is removed");
        }
        self.check_target()
    }

    fn cause(&self, injection: InjectionId, step: FaultStep) -> ActionOrigin {
        let fault = &self.plan.faults[injection.fault];
        ActionOrigin {
            fault: fault.id.clone(),
            injection: injection.number,
            step,
            planned: fault.spec.to_string(),
        }
    }

    fn hold_down(&mut self, injection: InjectionId, nodes: &[String]) {
        for node in nodes {
            if self.tracker.down().contains(node) {
                self.faults.holds.add(node, Hold::Down, injection);
            }
        }
    }

    /// A paused process handles SIGTERM only once it continues, so resume it first.
    fn stop_nodes(&mut self, cause: &ActionOrigin, nodes: Vec<String>) {
        let paused = intersection(&nodes, self.tracker.paused());
        if !paused.is_empty() {
            self.act(cause, Action::Resume { nodes: paused });
        }
        self.act(cause, Action::Stop { nodes });
    }

    /// Stops the running nodes and starts all of them, with another `program` if there is one. Releases any fault that held them down.
    fn restart(
        &mut self,
        injection: InjectionId,
        cause: &ActionOrigin,
        nodes: Vec<String>,
        program: Option<String>,
    ) {
        let begun = self.backend.now();
        let down = intersection(&nodes, self.tracker.down());
        let up: Vec<String> = nodes
            .iter()
            .filter(|node| !down.contains(node))
            .cloned()
            .collect();
        let mut start = cause.clone();
        if !up.is_empty() {
            self.stop_nodes(cause, up);
            start.step = FaultStep::Heal;
        }
        let stopped = intersection(&nodes, self.tracker.down());
        for node in &stopped {
            self.faults.holds.free(node, Hold::Down);
        }
        if !stopped.is_empty() {
            let nodes = stopped;
            let action = match program {
                Some(program) => Action::Upgrade { nodes, program },
                None => Action::Start { nodes },
            };
            self.act(&start, action);
        }
        self.note_uneven_shutdown(injection, &nodes, begun);
        self.blockages.restored = down;
    }

    fn apply_links(&mut self, cause: &ActionOrigin, resolved: Vec<String>) {
        let rules = self.faults.links.values().flatten().cloned().collect();
        self.act_on(cause, resolved, Action::Links { rules });
    }

    /// Executes an action on nodes and records the observed changes.
    fn act(&mut self, cause: &ActionOrigin, action: Action) {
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
        }
    }

    /// Applies an action. Returns the observed changes, or the error.
    fn execute(&mut self, action: &Action) -> (Vec<NodeChange>, Option<String>) {
        let begun = self.backend.now();
        match self.backend.apply(action) {
            Ok(effect) => {
                self.shutdowns.observe(&effect.changes, begun);
                self.apply_changes(&effect.changes);
                (crate::stored::history::encode_effect(effect), None)
            }
            Err(error) => (Vec::new(), Some(error.to_string())),
        }
    }

    fn apply_changes(&mut self, changes: &[NodeChange]) {
        for change in changes {
            self.tracker.changed(change);
            self.faults.holds.observe(change);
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
            self.is_absent(node) && self.tracker.down().contains(node)
        }));
        if !free.is_empty() {
            return self.act(cause, action(free));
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
            let reason = ResolveError(self.missed(fault));
            self.omit(InjectionId { fault, number: 1 }, &reason);
        }
    }

    /// Records that a fault is not injected.
    pub(super) fn omit(&mut self, injection: InjectionId, reason: &ResolveError) {
        let cause = self.cause(injection, FaultStep::Break);
        let nodes = Vec::new();
        let action = match self.plan.faults[injection.fault].spec.effect() {
            FaultEffect::Kill => Action::Kill { nodes },
            FaultEffect::Stop | FaultEffect::Restart => Action::Stop { nodes },
            FaultEffect::Upgrade(program) => Action::Upgrade { nodes, program },
            FaultEffect::Pause => Action::Pause { nodes },
            FaultEffect::Links(_) | FaultEffect::Modes => Action::Links { rules: Vec::new() },
            FaultEffect::Machine(_) => Action::Machine { rules: Vec::new() },
            FaultEffect::Damage(damage) => Action::Damage {
                nodes,
                damage,
                seed: 0,
            },
            FaultEffect::Members(change) => members::action(change, String::new()),
            FaultEffect::Step(step) => Action::Step { nodes, step },
        };
        let outcome = (Vec::new(), Some(reason.to_string()));
        self.record_noop(&cause, Vec::new(), action, outcome);
    }

    fn record(&mut self, line: ActionLine) {
        let description = self.plan.system.description();
        let reports_readiness = description.is_some_and(|known| known.maelstrom.is_none());
        self.triggers.record_action(&line, !reports_readiness);
        (self.progress)(Progress::Action(&line));
        (self.sink)(Line::Action(line));
    }
}

fn intersection(nodes: &[String], set: &BTreeSet<String>) -> Vec<String> {
    let nodes = nodes.iter().filter(|node| set.contains(*node));
    nodes.cloned().collect()
}
