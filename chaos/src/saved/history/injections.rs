//! Groups a run's actions by the fault injection that they belong to.

use std::collections::BTreeMap;

use paxosctl_judge::OrderBy;
use paxosctl_text::sanitize;

use super::{ActionLine, FaultStep, HEAL};
use crate::fault::CallFault;
use crate::name;
use crate::saved::history::fault_label::names_targets;
use crate::saved::record::HeldCall;
use crate::under_test::{Action, NodeChange};

/// Maximum number of nodes or links named in a description; the rest are counted.
const MAX_NAMED: usize = 4;

/// One injection of a fault: the actions that injected it and those that healed it.
#[derive(Debug)]
pub struct Injection<'a> {
    /// Fault id, such as `f1`.
    pub fault: &'a str,
    /// Number of this injection of the fault, from 1.
    pub number: u32,
    /// The fault as written in the plan: `kill leader`.
    pub planned: &'a str,
    pub breaks: Vec<&'a ActionLine>,
    /// The fault's own heal, or else the final heal of everything. Other faults' actions that restarted its nodes
    /// earlier precede that heal, or replace it if they restarted all of them.
    pub heals: Vec<&'a ActionLine>,
}

impl Injection<'_> {
    /// Time at which the injection started.
    pub fn begun_us(&self) -> u64 {
        self.breaks.iter().map(|line| line.at_us).min().unwrap_or(0)
    }

    /// Time from which its effect was observed.
    pub fn in_force_us(&self) -> u64 {
        self.breaks
            .iter()
            .map(|line| line.done_us)
            .max()
            .unwrap_or(0)
    }

    /// Time at which its heal started. An action that only starts nodes, ends a call or changes the membership has no lasting
    /// disturbance, and counts as healed once in force.
    pub fn heal_started_us(&self) -> Option<u64> {
        if self.needs_no_heal() || self.changes_members() {
            return Some(self.in_force_us());
        }
        self.heals.iter().map(|line| line.at_us).min()
    }

    /// Time at which its heal was observed. An operator action ends when its command does.
    pub fn healed_us(&self) -> Option<u64> {
        let is_blocking_action =
            self.is_operator_action() && self.heals.iter().all(|line| line.fault == HEAL);
        if is_blocking_action || self.needs_no_heal() || self.changes_members() {
            return Some(self.in_force_us());
        }
        self.heals.iter().map(|line| line.done_us).max()
    }

    pub(crate) fn is_operator_action(&self) -> bool {
        let mut lines = self.breaks.iter();
        self.was_attempted() && lines.any(|line| matches!(line.action, Action::Step { .. }))
    }

    /// Whether the plan heals the fault or it needs no heal, so that it does not last until the final heal.
    pub fn heals_itself(&self) -> bool {
        // A plan cannot know when an operator action ends.
        let is_planned = |line: &&ActionLine| line.fault != HEAL && !self.is_operator_action();
        self.needs_no_heal() || self.heals.last().is_some_and(is_planned)
    }

    /// Whether other faults, such as `restart`, ended the injection.
    pub(crate) fn is_healed_by_others(&self) -> bool {
        (self.heals.last()).is_some_and(|line| line.fault != HEAL && line.fault != self.fault)
    }

    /// Whether anything was attempted. An injection whose selector could not be resolved, or whose trigger never
    /// occurred, is recorded with an error and without nodes.
    pub(crate) fn was_attempted(&self) -> bool {
        let is_attempt = |line: &&ActionLine| line.error.is_none() || !line.resolved.is_empty();
        self.breaks.iter().any(is_attempt)
    }

    /// Whether every target was found in a state that the fault could not change, as in a pause of a node that is down.
    pub(crate) fn changed_nothing(&self) -> bool {
        (self.breaks.iter())
            .all(|line| !line.changes.is_empty() && line.changes.iter().all(NodeChange::is_noop))
    }

    /// The nodes that the fault took down or paused. Empty if it installed rules or ran a command, which outlast those states.
    pub fn held_nodes(&self) -> Vec<&str> {
        let mut nodes = Vec::new();
        for line in &self.breaks {
            if matches!(
                line.action,
                Action::Links { .. } | Action::Machine { .. } | Action::Step { .. }
            ) {
                return Vec::new();
            }
            nodes.extend(line.changes.iter().filter_map(|change| match change {
                NodeChange::Exited { node, .. } | NodeChange::Paused { node } => {
                    Some(node.as_str())
                }
                _ => None,
            }));
        }
        nodes
    }

    /// Whether the fault may have been in effect at this time.
    pub fn active_at(&self, at_us: u64) -> bool {
        self.was_attempted()
            && self.begun_us() <= at_us
            && self.healed_us().is_none_or(|healed| at_us <= healed)
    }

    /// Whether the fault affected links rather than processes.
    pub fn is_link_fault(&self) -> bool {
        self.breaks
            .iter()
            .any(|line| matches!(line.action, Action::Links { .. }))
    }

    /// The call that triggered the injection.
    pub fn call(&self) -> Option<&HeldCall> {
        self.breaks.iter().find_map(|line| line.call.as_deref())
    }

    /// The fault that was applied to that call, if it was the target.
    pub(crate) fn call_fault(&self) -> Option<&CallFault> {
        self.breaks.iter().find_map(|line| match &line.action {
            Action::Call { fault, .. } => fault.as_ref(),
            _ => None,
        })
    }

    /// Whether the fault installed a rule that answers calls.
    pub(crate) fn answers_calls(&self) -> bool {
        (self.breaks.iter()).any(|line| matches!(line.action, Action::Responses { .. }))
    }

    /// Whether the fault keeps calls from completing as their callee would have them, until its heal.
    pub(crate) fn withholds_calls(&self) -> bool {
        self.answers_calls() || self.call_fault().is_some_and(CallFault::is_lasting)
    }

    /// Describes the injection as `f1 (kill leader: s2)`, naming only the first few nodes or links, and its call.
    pub fn describe(&self) -> String {
        let call = self.call().map(|call| sanitize(&call.to_string()));
        let text = match (self.call_fault(), call) {
            (Some(fault), Some(call)) => fault.describe(&call),
            (None, Some(call)) => format!("{}, at {call}", self.with_targets()),
            _ if self.answers_calls() => sanitize(self.planned),
            _ => self.with_targets(),
        };
        format!("{} ({text})", self.fault)
    }

    /// `kill leader: s2`
    fn with_targets(&self) -> String {
        let mut resolved: Vec<&str> = Vec::new();
        for name in self.breaks.iter().flat_map(|line| &line.resolved) {
            if !resolved.contains(&name.as_str()) {
                resolved.push(name);
            }
        }
        let mut names = resolved[..resolved.len().min(MAX_NAMED)].join(",");
        if resolved.len() > MAX_NAMED {
            names = crate::name::links_of_one_node(&resolved)
                .unwrap_or_else(|| format!("{names} and {} more", resolved.len() - MAX_NAMED));
        }
        if names_targets(self.planned, &resolved) {
            self.planned.to_owned()
        } else {
            format!("{}: {names}", self.planned)
        }
    }

    pub(crate) fn changes_members(&self) -> bool {
        let actions = self.breaks.iter().map(|line| &line.action);
        actions.into_iter().all(Action::changes_members)
    }

    fn needs_no_heal(&self) -> bool {
        self.breaks.iter().all(|line| match &line.action {
            Action::Start { .. } | Action::Upgrade { .. } | Action::Resume { .. } => true,
            Action::Call { fault, .. } => fault.as_ref().is_some_and(|fault| !fault.is_lasting()),
            _ => false,
        })
    }
}

/// All injections that were started, in order of their start.
pub fn injections(actions: &[ActionLine]) -> Vec<Injection<'_>> {
    let mut injections: Vec<Injection> = Vec::new();
    let mut index_of = BTreeMap::new();
    let (final_heal, planned): (Vec<_>, Vec<_>) =
        actions.iter().partition(|line| line.fault == HEAL);
    for line in planned {
        let index = *index_of
            .entry((&line.fault, line.firing))
            .or_insert_with(|| {
                injections.push(Injection {
                    fault: &line.fault,
                    number: line.firing,
                    planned: &line.planned,
                    breaks: Vec::new(),
                    heals: Vec::new(),
                });
                injections.len() - 1
            });
        match line.step {
            FaultStep::Break => injections[index].breaks.push(line),
            FaultStep::Heal => injections[index].heals.push(line),
        }
    }
    // A heal without a break is not an injection: there was nothing to observe.
    injections.retain(|injection| !injection.breaks.is_empty());
    let starts = index_changes(actions, |_, change| match change {
        NodeChange::Started { node, .. } => Some(node),
        _ => None,
    });
    // A paused node that is killed stays out of service until it starts.
    let pause_ends = index_changes(actions, |step, change| match change {
        NodeChange::Resumed { node } if step == FaultStep::Break => Some(node),
        NodeChange::Started { node, .. } => Some(node),
        _ => None,
    });
    for injection in &mut injections {
        if injection.heals.is_empty() {
            let begun_us = injection.begun_us();
            let final_heal = final_heal
                .iter()
                .copied()
                .filter(|line| line.at_us >= begun_us);
            let (first, mut second): (Vec<_>, Vec<_>) =
                final_heal.partition(|line| line.firing == 1);
            // The second round starts the nodes that were still busy in the first.
            second.retain(|start| {
                let mut nodes = injection.breaks.iter().flat_map(|line| &line.resolved);
                nodes.any(|node| start.resolved.contains(node))
            });
            injection.heals = if second.is_empty() { first } else { second };
        }
        let (mut restarts, is_complete) = restarts(injection, actions, &starts, &pause_ends);
        if !is_complete {
            restarts.append(&mut injection.heals);
        }
        injection.heals = restarts;
    }
    injections.order_by(Injection::begun_us);
    injections
}

/// For each node, the indexes of the actions that changed it in some way, each with the latest `at_us` of these actions so far. Actions are
/// recorded as they finish, so `at_us` itself need not ascend.
type ChangeIndex<'a> = BTreeMap<&'a str, Vec<(usize, u64)>>;

/// `changed_node` selects the changes, and gives their nodes.
fn index_changes(
    actions: &[ActionLine],
    changed_node: fn(FaultStep, &NodeChange) -> Option<&String>,
) -> ChangeIndex<'_> {
    let mut changes = ChangeIndex::new();
    for (index, line) in actions.iter().enumerate() {
        for node in line
            .changes
            .iter()
            .filter_map(|change| changed_node(line.step, change))
        {
            let own = changes.entry(node).or_default();
            own.push((index, own.last().map_or(0, |last| last.1).max(line.at_us)));
        }
    }
    changes
}

/// The actions of other faults that restarted the nodes which an injection terminated, or ended its pauses, before its
/// heal did, and whether they ended the injection. They do not if it also installed rules, which outlast a restart.
fn restarts<'a>(
    injection: &Injection,
    actions: &'a [ActionLine],
    starts: &ChangeIndex,
    pause_ends: &ChangeIndex,
) -> (Vec<&'a ActionLine>, bool) {
    let heal_us = injection.heals.iter().map(|line| line.at_us).min();
    let mut restarts: Vec<&ActionLine> = Vec::new();
    let mut has_all = true;
    for line in &injection.breaks {
        if matches!(line.action, Action::Links { .. } | Action::Machine { .. })
            || injection.needs_no_heal()
        {
            return (Vec::new(), false);
        }
        for change in &line.changes {
            let (node, ends) = match change {
                NodeChange::Exited { node, .. } => (node, starts),
                NodeChange::Paused { node } => (node, pause_ends),
                _ => continue,
            };
            let next_start = |node: &str| {
                let own = ends.get(node)?;
                let first = own.partition_point(|&(_, latest_us)| latest_us < line.at_us);
                // A node can start again while the others of its action still shut down.
                own[first..].iter().map(|&(index, _)| index).find(|&index| {
                    actions[index].at_us > line.at_us || actions[index].at_us == line.done_us
                })
            };
            let next = [node, name::server_of(node)]
                .into_iter()
                .filter_map(next_start);
            let restart = next.min().map(|index| &actions[index]);
            let restart = restart.filter(|restart| {
                ![HEAL, injection.fault].contains(&&*restart.fault)
                    && heal_us.is_none_or(|heal_us| restart.at_us < heal_us)
            });
            match restart {
                Some(restart) if restarts.iter().any(|known| std::ptr::eq(*known, restart)) => {}
                Some(restart) => restarts.push(restart),
                None => has_all = false,
            }
        }
    }
    let is_complete = has_all && !restarts.is_empty();
    (restarts, is_complete)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(fault: &str, at_us: u64, step: FaultStep, change: NodeChange) -> ActionLine {
        let (action, node) = match &change {
            NodeChange::Exited { node, .. } => (Action::Kill { nodes: vec![] }, node),
            NodeChange::Paused { node } => (Action::Pause { nodes: vec![] }, node),
            NodeChange::Started { node, .. } => (Action::Start { nodes: vec![] }, node),
            NodeChange::Resumed { node } => (Action::Resume { nodes: vec![] }, node),
            other => unreachable!("{other:?}"),
        };
        ActionLine {
            call: None,
            at_us,
            done_us: at_us + 1,
            fault: fault.to_owned(),
            firing: 1,
            step,
            planned: String::new(),
            resolved: vec![node.clone()],
            action,
            changes: vec![change],
            error: None,
        }
    }

    fn kill(at_us: u64, node: &str) -> ActionLine {
        let (node, status) = (node.to_owned(), "signal 9".to_owned());
        line(
            "f1",
            at_us,
            FaultStep::Break,
            NodeChange::Exited { node, status },
        )
    }

    fn start(fault: &str, at_us: u64, node: &str) -> ActionLine {
        let step = match fault {
            HEAL | "f1" => FaultStep::Heal,
            _ => FaultStep::Break,
        };
        let node = node.to_owned();
        line(fault, at_us, step, NodeChange::Started { node, pid: 1 })
    }

    fn healed_us(actions: &[ActionLine]) -> Option<u64> {
        let all = injections(actions);
        let first = all.iter().find(|injection| injection.fault == "f1");
        first.expect("an injection").healed_us()
    }

    #[test]
    fn a_restart_heals_a_fault_without_a_duration() {
        let restart = |at_us, node| start("f2", at_us, node);
        assert_eq!(healed_us(&[kill(10, "s1"), restart(20, "s1")]), Some(21));
        assert_eq!(
            healed_us(&[kill(10, "s1/side"), restart(20, "s1")]),
            Some(21)
        );
        let node = "s1".to_owned();
        let pause = line("f1", 10, FaultStep::Break, NodeChange::Paused { node });
        assert_eq!(healed_us(&[pause, restart(20, "s1")]), Some(21));
        let both = [
            kill(10, "s1"),
            kill(10, "s2"),
            restart(20, "s1"),
            start("f3", 30, "s2"),
        ];
        assert_eq!(healed_us(&both), Some(31));
    }

    #[test]
    fn a_restart_cuts_a_fault_with_a_duration_short() {
        let own_heal = || start("f1", 80, "s2");
        let all = [kill(10, "s1"), start("f2", 20, "s1"), own_heal()];
        assert_eq!(healed_us(&all), Some(21));
        let one_of_two = [
            kill(10, "s1"),
            kill(10, "s2"),
            start("f2", 20, "s1"),
            own_heal(),
        ];
        let first = &injections(&one_of_two)[0];
        assert_eq!(
            (first.heal_started_us(), first.healed_us()),
            (Some(20), Some(81))
        );
        assert!(first.heals_itself() && !first.is_healed_by_others());
        let too_late = [kill(10, "s1"), own_heal(), start("f2", 90, "s1")];
        assert_eq!(healed_us(&too_late), Some(81));
    }

    #[test]
    fn a_pause_lasts_until_its_node_runs_again() {
        let node = || "s1".to_owned();
        let pause = line(
            "f1",
            10,
            FaultStep::Break,
            NodeChange::Paused { node: node() },
        );
        let exit = NodeChange::Exited {
            node: node(),
            status: String::new(),
        };
        for (end, healed) in [(NodeChange::Resumed { node: node() }, 21), (exit, 51)] {
            let actions = [
                pause.clone(),
                line("f2", 20, FaultStep::Break, end),
                start("f2", 50, "s1"),
            ];
            assert_eq!(healed_us(&actions), Some(healed));
        }
        let resume = line(
            "f2",
            20,
            FaultStep::Heal,
            NodeChange::Resumed { node: node() },
        );
        assert_eq!(healed_us(&[kill(10, "s1/side"), resume]), None);
    }

    #[test]
    fn other_restarts_heal_nothing() {
        let restart = |at_us, node| start("f2", at_us, node);
        assert_eq!(healed_us(&[restart(5, "s1"), kill(10, "s1")]), None);
        assert_eq!(healed_us(&[kill(10, "s1"), restart(20, "s2")]), None);
        assert_eq!(healed_us(&[kill(10, "s1"), restart(20, "s1/side")]), None);
        let one = [
            kill(10, "s1"),
            kill(10, "s2"),
            restart(20, "s1"),
            start(HEAL, 90, "s2"),
        ];
        assert_eq!(healed_us(&one), Some(91));
    }
}
