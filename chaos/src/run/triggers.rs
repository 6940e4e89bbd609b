//! Triggers: the events that faults with a `when` condition wait for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_tables::ServerId;
use paxosctl_tables::host::HostFault;
use rand::RngExt;

use super::assertion_matches::{AssertionMatches, Reached};
use super::faults::InjectionId;
use super::leader_doubt::TriggerStatus;
use super::{Run, TICK, Task, TaskQueue};
use crate::fault::FaultEffect;
use crate::history::ActionLine;
use crate::name::server_of;
use crate::plan::{Activity, Arming, Match, Trigger, TriggerEvent, Watch};
use crate::record::{Fact, Record};
use crate::schedule::injection_rng;
use crate::under_test::{NodeChange, Observation};

/// The trigger events observed so far.
#[derive(Debug, Default)]
pub(super) struct Triggers {
    /// Number of times that leadership moved to another server.
    leader_changes: u64,
    servers: Vec<String>,
    /// The leader according to the latest observation.
    leader: Option<String>,
    /// Servers that are not ready now.
    unready: BTreeSet<String>,
    /// The beginning of the latest action that took each server down.
    taken_down_us: BTreeMap<String, u64>,
    /// The servers that each fault affected.
    affected: BTreeMap<String, BTreeSet<String>>,
    /// Faults whose last injection has been healed.
    finished: BTreeSet<String>,
    /// The time at which each fault's first injection began.
    injected: BTreeMap<String, Duration>,
    /// The triggers, by the index of their fault in the plan.
    states: BTreeMap<usize, TriggerState>,
}

#[derive(Debug)]
struct TriggerState {
    trigger: Trigger,
    /// The number of the injection that waits for the trigger.
    number: u32,
    /// `None` until the trigger is armed.
    baseline: Option<Baseline>,
    /// The server that last fired it.
    server: Option<String>,
    /// The presumed leader on which its last match rests.
    presumed_leader: Option<String>,
    /// The time of the output or assertion that last fired it.
    event_at: Option<Duration>,
}

impl TriggerState {
    fn armed_match(&mut self) -> Option<(&Match, &mut Baseline)> {
        match &self.trigger.event {
            TriggerEvent::Match(wanted) => Some((wanted, self.baseline.as_mut()?)),
            _ => None,
        }
    }
}

/// The counts when a trigger was armed, and the servers that were not ready at some time since.
#[derive(Debug, Default)]
struct Baseline {
    /// The planned time, which an action may have made the run loop miss.
    armed_at: Duration,
    acked: u64,
    leader_changes: u64,
    ever_unready: BTreeSet<String>,
    assertions: AssertionMatches,
}

impl Triggers {
    /// Records a fault action. `starts_ready` is for backends that report no readiness: a server is then ready once it
    /// starts.
    pub fn record_action(&mut self, line: &ActionLine, starts_ready: bool) {
        let affected = self.affected.entry(line.fault.clone()).or_default();
        affected.extend(line.resolved.iter().map(|node| server_of(node).to_owned()));
        for change in &line.changes {
            match change {
                NodeChange::Exited { node, .. } => {
                    self.taken_down_us
                        .insert(server_of(node).to_owned(), line.at_us);
                    self.mark_unready(node);
                }
                NodeChange::Started { node, .. } if starts_ready => drop(self.unready.remove(node)),
                _ => {}
            }
        }
    }

    pub fn observe(&mut self, observation: &Observation) {
        match observation {
            Observation::Died { node, .. } | Observation::Fell { node, .. } => {
                self.mark_unready(node)
            }
            Observation::Record(Record {
                fact: Fact::Assertion(assertion),
                at_us,
            }) if assertion.is_satisfied() && self.servers.contains(&assertion.node) => {
                let (server, at) = (assertion.node.clone(), Duration::from_micros(*at_us));
                let reached = Reached { server, at };
                for (wanted, since) in self
                    .states
                    .values_mut()
                    .filter_map(TriggerState::armed_match)
                {
                    if matches!(&wanted.activity, Activity::Reaches(id) if *id == assertion.id)
                        && at >= since.armed_at
                    {
                        since.assertions.record(
                            reached.clone(),
                            wanted.server,
                            self.leader.as_deref(),
                        );
                    }
                }
            }
            Observation::Leader { at_us, server } => {
                let former = std::mem::replace(&mut self.leader, server.clone());
                let now = Duration::from_micros(*at_us);
                for (wanted, since) in self
                    .states
                    .values_mut()
                    .filter_map(TriggerState::armed_match)
                {
                    since.assertions.change_leader(
                        wanted.server,
                        former.as_deref(),
                        server.as_deref(),
                        now,
                    );
                }
            }
            Observation::Readiness(readiness) => match readiness.is_ready {
                true => self.mark_ready(&readiness.server, readiness.at_us),
                false => self.mark_unready(&readiness.server),
            },
            _ => {}
        }
    }

    /// The baselines to which an event at this time belongs. While an action blocks the run loop, observations queue up, so a trigger
    /// may be armed before earlier events are processed.
    fn armed_after(&mut self, at_us: u64) -> impl Iterator<Item = &mut Baseline> {
        let baselines = self.states.values_mut().flat_map(|it| &mut it.baseline);
        baselines.filter(move |it| it.armed_at > Duration::from_micros(at_us))
    }

    /// Keeps the `acks` that an observation reports from counting for the triggers that were armed later.
    pub fn discount_early_acks(&mut self, observation: &Observation, acks: u64) {
        let at_us = match observation {
            Observation::Return(response) => response.at_us,
            Observation::Node { event, .. } => event.at_us,
            _ => return,
        };
        self.armed_after(at_us).for_each(|it| it.acked += acks);
    }

    pub fn record_leader_change(&mut self, at_us: u64) {
        self.leader_changes += 1;
        self.armed_after(at_us)
            .for_each(|it| it.leader_changes += 1);
    }

    fn mark_ready(&mut self, server: &str, at_us: u64) {
        // Actions are recorded ahead of the observations that have queued up.
        if self.taken_down_us.get(server).is_some_and(|it| at_us < *it) {
            return;
        }
        self.unready.remove(server);
        for baseline in self.armed_after(at_us) {
            baseline.ever_unready.remove(server);
        }
    }

    fn mark_unready(&mut self, node: &str) {
        let server = server_of(node).to_owned();
        for baseline in self.states.values_mut().flat_map(|it| &mut it.baseline) {
            baseline.ever_unready.insert(server.clone());
        }
        self.unready.insert(server);
    }

    /// Records that a fault's last injection was healed or needs no healing.
    pub fn mark_finished(&mut self, fault: &str) {
        self.finished.insert(fault.to_owned());
    }

    fn have_recovered(&self, server: Option<ServerId>, since: &Baseline) -> bool {
        match server.map(|server| server.to_string()) {
            Some(server) => since.ever_unready.contains(&server) && !self.unready.contains(&server),
            None => !since.ever_unready.is_empty() && self.unready.is_empty(),
        }
    }

    fn has_recovered_from(&self, fault: &str) -> bool {
        let affected = self.affected.get(fault);
        let is_ready = || affected.is_none_or(|affected| affected.is_disjoint(&self.unready));
        self.finished.contains(fault) && is_ready()
    }
}

/// The occurrence that fires: the nth, plus a geometrically distributed number of failed draws. `uniform` is in [0, 1).
fn firing_occurrence(wanted: &Match, uniform: f64) -> u64 {
    let failures = (-uniform).ln_1p() / (-wanted.probability).ln_1p();
    wanted.nth.saturating_add(failures as u64)
}

impl Run<'_> {
    /// Makes the faults with a trigger wait for it.
    pub(super) fn await_triggers(&mut self) {
        self.triggers.servers = self.plan.servers();
        for (index, fault) in self.plan.faults.iter().enumerate() {
            let Some(trigger) = fault.when.clone() else {
                continue;
            };
            // A trigger without an arming or a match counts everything since the start of the run.
            let is_armed = trigger.from.is_none() && trigger.activity().is_none();
            if let TriggerEvent::Prints { server, text } = &trigger.event {
                // Only a watch keeps the first match and its time while an action blocks the run loop.
                let watch = Watch {
                    server: server.to_string(),
                    activity: Activity::Prints(text.clone()),
                    occurrence: 1,
                    delay: fault.at,
                };
                self.backend.watch(index, &watch);
            }
            let state = TriggerState {
                trigger,
                number: 1,
                baseline: is_armed.then(Baseline::default),
                server: None,
                presumed_leader: None,
                event_at: None,
            };
            self.triggers.states.insert(index, state);
            self.waiting.push(index);
        }
    }

    /// Arms the triggers that are due, and enqueues the faults whose trigger has occurred. The traffic ends at `end`.
    pub(super) fn enqueue_triggered(&mut self, queue: &mut TaskQueue, end: Duration) {
        if self.waiting.is_empty() {
            return;
        }
        let now = self.backend.now();
        for index in std::mem::take(&mut self.waiting) {
            let fault = &self.plan.faults[index];
            let first = self.triggers.states[&index].number;
            if let Some(due) = self.arming_time(index, now) {
                if self.omit_if_armed_too_late(index, due) {
                    continue;
                }
                self.arm(index, due);
            }
            // Faults that rearm could otherwise keep each other going long after the traffic.
            let status = if first > 1 && now >= end {
                TriggerStatus::Expired
            } else if self.is_triggered(index) {
                TriggerStatus::Matched
            } else {
                TriggerStatus::Waiting
            };
            if self.omit_if_in_doubt(index, status) || status == TriggerStatus::Expired {
                self.backend.end_watch(index);
                continue;
            }
            if status == TriggerStatus::Waiting {
                self.waiting.push(index);
                continue;
            }
            self.record_match(index);
            let last = if fault.rearms() { first } else { fault.times };
            for number in first..=last {
                let injection = InjectionId {
                    fault: index,
                    number,
                };
                let at = now + fault.at + fault.every.unwrap_or_default() * (number - 1);
                queue.insert((at, Task::Inject(injection)), at);
            }
        }
    }

    /// Gives up a fault whose trigger depends on a leader that is in doubt. Returns whether it did.
    fn omit_if_in_doubt(&mut self, fault: usize, status: TriggerStatus) -> bool {
        let state = &self.triggers.states[&fault];
        let since = state.baseline.as_ref();
        let Some(doubt) =
            since.and_then(|it| self.trigger_doubt(&state.trigger, it.armed_at, status))
        else {
            return false;
        };
        let number = state.number;
        let reason = doubt.explain("while the trigger was armed");
        self.omit(InjectionId { fault, number }, &reason);
        true
    }

    fn record_match(&mut self, index: usize) {
        let state = &self.triggers.states[&index];
        let leader = state.trigger.watched_role().and(self.tracker.leader());
        let presumed_leader = leader.filter(|it| self.backend.is_presumed_leader(it));
        let reached = state.baseline.as_ref().and_then(|it| it.assertions.first());
        let event_at = reached
            .map(|it| it.at)
            .or_else(|| self.backend.watch_printed_at(index));
        (self.triggers.states.entry(index)).and_modify(|state| {
            state.presumed_leader = presumed_leader.map(str::to_owned);
            state.event_at = event_at;
        });
    }

    /// The time at which a trigger was to be armed, if that is still to do.
    fn arming_time(&self, index: usize, now: Duration) -> Option<Duration> {
        let state = self
            .triggers
            .states
            .get(&index)
            .filter(|it| it.baseline.is_none())?;
        match &state.trigger.from {
            _ if state.number > 1 => Some(now),
            Some(Arming::Time(time)) => Some(*time).filter(|it| *it <= now),
            Some(Arming::Fault(fault)) => self.triggers.injected.get(fault).copied(),
            None => Some(now),
        }
    }

    fn arm(&mut self, index: usize, armed_at: Duration) {
        let triggers = &mut self.triggers;
        let Some(state) = triggers.states.get_mut(&index) else {
            return;
        };
        state.baseline = Some(Baseline {
            armed_at,
            acked: self.tracker.counts().1,
            leader_changes: triggers.leader_changes,
            ever_unready: triggers.unready.clone(),
            assertions: AssertionMatches::default(),
        });
        if let TriggerEvent::Match(wanted) = &state.trigger.event {
            let fault = &self.plan.faults[index];
            // Not the generator of the fault's target, whose choice must be independent.
            let mut rng = injection_rng(self.seed, &format!("{} when", fault.id), state.number);
            let watch = Watch {
                server: wanted.server.to_string(),
                activity: wanted.activity.clone(),
                occurrence: firing_occurrence(wanted, rng.random()),
                delay: fault.at,
            };
            self.backend.watch(index, &watch);
        }
    }

    fn is_triggered(&mut self, index: usize) -> bool {
        let state = &self.triggers.states[&index];
        let Some(since) = &state.baseline else {
            return false;
        };
        match &state.trigger.event {
            TriggerEvent::Match(wanted) => {
                let server = match wanted.activity {
                    Activity::Reaches(_) => since.assertions.first().map(|it| it.server.clone()),
                    _ => self.backend.watch_fired_on(index),
                };
                let has_fired = server.is_some();
                (self.triggers.states.entry(index)).and_modify(|state| state.server = server);
                has_fired
            }
            TriggerEvent::Acked(count) => self.tracker.counts().1 >= since.acked + count,
            TriggerEvent::LeaderChanged(count) => {
                self.triggers.leader_changes >= since.leader_changes + count
            }
            TriggerEvent::Ready(server) => self.triggers.have_recovered(*server, since),
            TriggerEvent::After(fault) => self.triggers.has_recovered_from(fault),
            TriggerEvent::Prints { server, text } => {
                self.backend.has_printed(&server.to_string(), text)
                    || self.backend.watch_printed_at(index).is_some()
            }
        }
    }

    /// The server that fired the fault's trigger, which `trigger()` selects.
    pub(super) fn trigger_target(&self, injection: InjectionId) -> Option<String> {
        self.triggers.states.get(&injection.fault)?.server.clone()
    }

    pub(super) fn leader_presumed_by_trigger(&self, injection: InjectionId) -> Option<String> {
        let state = self.triggers.states.get(&injection.fault)?;
        state.presumed_leader.clone()
    }

    /// The time of the output or assertion that this injection follows. Repetitions with `every` follow none.
    pub(super) fn unheld_event_time(&self, injection: InjectionId) -> Option<Duration> {
        let state = self.triggers.states.get(&injection.fault)?;
        state.event_at.filter(|_| injection.number == state.number)
    }

    /// Releases a held file operation if the fault needs the server to run.
    pub(super) fn before_injection(&mut self, injection: InjectionId) {
        let fault = &self.plan.faults[injection.fault];
        if fault.failpoint().is_none()
            && matches!(
                fault.spec.effect(),
                FaultEffect::Step(_) | FaultEffect::Machine(HostFault::Clock { .. })
            )
        {
            self.backend.end_watch(injection.fault);
        }
    }

    /// Releases a held file operation after an attempt to inject its fault. If the attempt must be repeated, the fault
    /// may be waiting for something that the held server has to do, such as win an election. A failpoint keeps its
    /// thread meanwhile, and throughout a stall.
    pub(super) fn after_injection(
        &mut self,
        injection: InjectionId,
        has_fired: Option<bool>,
        begun: Duration,
    ) {
        let fault = &self.plan.faults[injection.fault];
        let keeps_thread =
            has_fired.map_or(fault.failpoint().is_some(), |it| it && fault.is_stall());
        if !keeps_thread {
            self.backend.end_watch(injection.fault);
        }
        if has_fired == Some(true) {
            self.triggers
                .injected
                .entry(fault.id.clone())
                .or_insert(begun);
        }
    }

    /// Makes the injection after this one wait for the trigger.
    pub(super) fn rearm(&mut self, injection: InjectionId) {
        if let Some(state) = self.triggers.states.get_mut(&injection.fault) {
            (state.number, state.baseline) = (injection.number + 1, None);
            self.waiting.push(injection.fault);
        }
    }

    /// Drops the injections that are yet to come, and releases the threads and file operations that are held for them.
    pub(super) fn cancel_injections(&mut self, queue: &mut TaskQueue) {
        let mut cancelled = std::mem::take(&mut self.waiting);
        queue.retain(|(_, task), _| {
            let Task::Inject(injection) = task else {
                return true;
            };
            cancelled.push(injection.fault);
            false
        });
        cancelled
            .into_iter()
            .for_each(|fault| self.backend.end_watch(fault));
    }

    /// Disarms all triggers, so that no file operation is held after the faults.
    pub(super) fn end_watches(&mut self) {
        for index in self.triggers.states.keys() {
            self.backend.end_watch(*index);
        }
    }

    /// Says that the trigger of this fault never fired, with a hint if the backend has one.
    pub(super) fn missed(&mut self, index: usize) -> String {
        let state = &self.triggers.states[&index];
        let when = &state.trigger;
        let Some(since) = &state.baseline else {
            return format!("its trigger was never armed: {when}");
        };
        let counted = |wanted: u64, unit: &str, seen: u64| {
            let wanted = paxosctl_text::count(wanted, unit);
            format!("waited for {wanted}, and saw {seen}")
        };
        let hint = match &when.event {
            TriggerEvent::Acked(count) => {
                let seen = self.tracker.counts().1.saturating_sub(since.acked);
                return counted(*count, "acknowledged operation", seen);
            }
            TriggerEvent::LeaderChanged(count) => {
                let seen = self.triggers.leader_changes - since.leader_changes;
                return counted(*count, "leader change", seen);
            }
            TriggerEvent::Prints { server, text } => {
                self.backend.why_not_printed(&server.to_string(), text)
            }
            TriggerEvent::Ready(_) | TriggerEvent::After(_) => None,
            TriggerEvent::Match(_) => self.backend.why_watch_not_fired(index),
        };
        let hint = hint.map_or_else(String::new, |hint| format!(" ({hint})"));
        format!("its trigger never occurred: {when}{hint}")
    }

    /// Whether a fault waits for something that raises no observation and must be polled: output, a file operation, or
    /// an arming time within the next tick.
    pub(super) fn needs_short_tick(&self, now: Duration) -> bool {
        self.waiting.iter().any(|index| {
            let state = &self.triggers.states[index];
            match (&state.baseline, &state.trigger) {
                (Some(_), when) => when.activity().is_some() || when.awaited_text().is_some(),
                (None, when) => matches!(when.from, Some(Arming::Time(time)) if time <= now + TICK),
            }
        })
    }
}
