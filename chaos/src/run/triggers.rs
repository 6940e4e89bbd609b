//! Arms the triggers of faults with a `when` condition, and schedules those faults when their event occurs.

use std::time::Duration;

use paxosctl_tables::host::HostFault;
use rand::RngExt;

use super::assertion_matches::AssertionMatches;
use super::faults::InjectionId;
use super::leader_doubt::TriggerStatus;
use super::trigger_state::{Baseline, TriggerState};
use super::{Run, TICK, Task, TaskQueue};
use crate::fault::FaultEffect;
use crate::plan::{Activity, Arming, Match, TriggerEvent, Watch};
use crate::record::StepDelay;
use crate::schedule::injection_rng;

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
            let next = InjectionId {
                fault: index,
                number: first,
            };
            if let Some(due) = self.arming_time(index, now) {
                if self.omit_if_output_missed(next, due) {
                    continue;
                }
                self.note_arming_delay(next, due);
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
            // `and` counts from the event, even if a long task kept the run loop from noticing it.
            let was_blocked = |at: &Duration| {
                !fault.is_stall()
                    && self
                        .blockages
                        .wait_since(Task::Inject(next), *at, StepDelay::MIN)
                        .is_some()
            };
            let event_at = self.triggers.states[&index].event_at.filter(was_blocked);
            let last = if fault.rearms() { first } else { fault.times };
            for number in first..=last {
                let injection = InjectionId {
                    fault: index,
                    number,
                };
                let at = event_at.unwrap_or(now) + fault.injection_time(number);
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
            .or(state.event_at)
            .or_else(|| self.backend.watch_fired_at(index));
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
        state.event_at = None;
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
            TriggerEvent::Prints { server, text } => {
                self.backend.has_printed(&server.to_string(), text)
                    || self.backend.watch_fired_at(index).is_some()
            }
            _ => self.is_condition_met(index),
        }
    }

    /// Whether an armed trigger on the state of the cluster matches.
    fn is_condition_met(&self, index: usize) -> bool {
        let state = &self.triggers.states[&index];
        let has_occurred =
            state
                .baseline
                .as_ref()
                .is_some_and(|since| match &state.trigger.event {
                    TriggerEvent::Acked(count) => self.tracker.counts().1 >= since.acked + count,
                    TriggerEvent::LeaderChanged(count) => {
                        self.triggers.leader_changes >= since.leader_changes + count
                    }
                    TriggerEvent::Ready(server) => self.triggers.have_recovered(*server, since),
                    TriggerEvent::After(fault) => self.triggers.has_recovered_from(fault),
                    TriggerEvent::Match(_) | TriggerEvent::Prints { .. } => false,
                });
        has_occurred && self.awaited_process(&self.plan.faults[index]).is_none()
    }

    /// Gives the time of the event that was just processed to the triggers whose condition it has met.
    pub(super) fn date_matches(&mut self, at: Duration) {
        for index in &self.waiting {
            let state = &self.triggers.states[index];
            if state.event_at.is_none() && self.is_condition_met(*index) {
                (self.triggers.states.entry(*index)).and_modify(|state| state.event_at = Some(at));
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

    /// The time at which an injection was due. It precedes the `planned` time if the run loop noticed the trigger's event late.
    pub(super) fn due_time(&self, injection: InjectionId, planned: Duration) -> Duration {
        let state = self.triggers.states.get(&injection.fault);
        let offset = self.plan.faults[injection.fault].injection_time(injection.number);
        state
            .and_then(|it| it.event_at)
            .map_or(planned, |it| it + offset)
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
            TriggerEvent::Ready(_) | TriggerEvent::After(_) => self
                .awaited_process(&self.plan.faults[index])
                .map(|it| format!("{it} was down, and due to restart")),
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
