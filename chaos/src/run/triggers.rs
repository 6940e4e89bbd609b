//! Arms the triggers of faults with a `when` condition, and schedules those faults when their event occurs.

use std::time::Duration;

use paxosctl_faults::host::HostFault;
use rand::RngExt;

use super::assertion_matches::AssertionMatches;
use super::faults::InjectionId;
use super::leader_doubt::TriggerStatus;
use super::trigger_state::{Baseline, TriggerState};
use super::{Run, TICK, Task};
use crate::fault::{CallFault, FaultEffect};
use crate::plan::{Activity, Arming, Match, TriggerEvent, Watch};
use crate::saved::record::HeldCall;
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
            let state = TriggerState {
                trigger,
                number: 1,
                baseline: is_armed.then(Baseline::default),
                server: None,
                call: None,
                presumed_leader: None,
            };
            self.triggers.states.insert(index, state);
            self.waiting.push(index);
        }
    }

    /// Arms the triggers that are due, and enqueues the faults whose trigger has occurred. The traffic ends at `end`.
    pub(super) fn enqueue_triggered(&mut self, end: Duration) {
        if self.waiting.is_empty() {
            return;
        }
        let now = self.backend.now();
        for index in std::mem::take(&mut self.waiting) {
            let fault = &self.plan.faults[index];
            let first = self.triggers.states[&index].number;
            if let Some(due) = self.arming_time(index, now) {
                self.arm(index, due);
            }
            let until = self.triggers.states[&index].trigger.until;
            // Faults that rearm could otherwise keep each other going long after the traffic.
            let status = if until.is_some_and(|until| now >= until) || (first > 1 && now >= end) {
                TriggerStatus::Expired
            } else if self.is_triggered(index) {
                TriggerStatus::Matched
            } else {
                TriggerStatus::Waiting
            };
            let is_in_doubt = self.omit_if_in_doubt(index, status);
            if is_in_doubt || status == TriggerStatus::Expired {
                if first == 1 && !is_in_doubt {
                    self.omit_untriggered(index);
                }
                self.end_watch(index);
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
                let at = now + fault.injection_time(number);
                self.queue.insert((at, Task::Inject(injection)), at);
            }
        }
    }

    /// Gives up a fault whose trigger depends on a leader that is in doubt. Returns whether it did.
    fn omit_if_in_doubt(&mut self, fault: usize, status: TriggerStatus) -> bool {
        let state = &self.triggers.states[&fault];
        if state.trigger.watched_role().is_none() {
            return false;
        }
        let leader = self.leader_status();
        let state = &self.triggers.states[&fault];
        let since = state.baseline.as_ref();
        let Some(doubt) = since
            .and_then(|since| self.trigger_doubt(&leader, &state.trigger, since.armed_at, status))
        else {
            return false;
        };
        let number = state.number;
        let reason = doubt.explain("while the trigger was armed");
        self.omit(InjectionId { fault, number }, &reason);
        true
    }

    /// Disarms the trigger of this fault, and releases what it holds.
    pub(super) fn end_watch(&mut self, index: usize) {
        if let Some(triggers) = self.backend.triggers() {
            triggers.end_watch(index);
        }
    }

    fn record_match(&mut self, index: usize) {
        let status = self.leader_status();
        let state = &self.triggers.states[&index];
        let leader = state.trigger.watched_role().and(self.tracker.leader());
        let presumed_leader = leader.filter(|leader| status.of(leader).is_presumed);
        let presumed_leader = presumed_leader.map(str::to_owned);
        (self.triggers.states.entry(index))
            .and_modify(|state| state.presumed_leader = presumed_leader);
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

    /// The count that the trigger `acked` waits for.
    fn acked(&self) -> u64 {
        self.tracker.counts().1 + self.backend.acked_calls()
    }

    fn arm(&mut self, index: usize, armed_at: Duration) {
        let acked = self.acked();
        let triggers = &mut self.triggers;
        let Some(state) = triggers.states.get_mut(&index) else {
            return;
        };
        state.baseline = Some(Baseline {
            armed_at,
            acked,
            leader_changes: triggers.leader_changes,
            ever_unready: triggers.unready.clone(),
            assertions: AssertionMatches::default(),
            has_seen_command: false,
        });
        if let TriggerEvent::Match(wanted) = &state.trigger.event {
            let fault = &self.plan.faults[index];
            // Not the generator of the fault's target, whose choice must be independent.
            let occurrence = |number| {
                let mut rng = injection_rng(self.seed, &format!("{} when", fault.id), number);
                firing_occurrence(wanted, rng.random())
            };
            let has_next = fault.rearms() && state.number < fault.times;
            let watch = Watch {
                server: wanted.server.to_string(),
                activity: wanted.activity.clone(),
                occurrence: occurrence(state.number),
                next_occurrence: has_next.then(|| occurrence(state.number + 1)),
                delay: fault.at,
                needs_http: matches!(
                    fault.spec.effect(),
                    FaultEffect::Call(CallFault::Respond(_))
                ),
            };
            if let Some(triggers) = self.backend.triggers() {
                triggers.watch(index, &watch);
            }
        }
    }

    fn is_triggered(&mut self, index: usize) -> bool {
        let state = &self.triggers.states[&index];
        let Some(since) = &state.baseline else {
            return false;
        };
        match &state.trigger.event {
            TriggerEvent::Match(wanted) if matches!(wanted.activity, Activity::Call(_)) => {
                let call = (self.backend.triggers()).and_then(|triggers| triggers.held_call(index));
                let has_fired = call.is_some();
                (self.triggers.states.entry(index)).and_modify(|state| state.call = call);
                has_fired
            }
            TriggerEvent::Match(wanted) => {
                let server = match wanted.activity {
                    Activity::Reaches(_) => since.assertions.first().map(|it| it.server.clone()),
                    _ => self
                        .backend
                        .triggers()
                        .and_then(|triggers| triggers.watch_fired_on(index)),
                };
                let has_fired = server.is_some();
                (self.triggers.states.entry(index)).and_modify(|state| state.server = server);
                has_fired
            }
            TriggerEvent::Prints { server, text } => self
                .backend
                .triggers()
                .is_some_and(|triggers| triggers.has_printed(&server.to_string(), text)),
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
                    TriggerEvent::Acked(count) => self.acked() >= since.acked + count,
                    TriggerEvent::LeaderChanged(count) => {
                        self.triggers.leader_changes >= since.leader_changes + count
                    }
                    TriggerEvent::Ready(server) => self.triggers.have_recovered(*server, since),
                    TriggerEvent::After(fault) => self.triggers.has_recovered_from(fault),
                    TriggerEvent::Command(_) => since.has_seen_command,
                    TriggerEvent::Match(_) | TriggerEvent::Prints { .. } => false,
                });
        has_occurred && self.awaited_process(&self.plan.faults[index]).is_none()
    }

    /// The server that fired the fault's trigger, which `trigger()` selects.
    pub(super) fn trigger_target(&self, injection: InjectionId) -> Option<String> {
        self.triggers.states.get(&injection.fault)?.server.clone()
    }

    /// The call that fired the fault's trigger.
    pub(super) fn trigger_call(&self, injection: InjectionId) -> Option<&HeldCall> {
        self.triggers.states.get(&injection.fault)?.call.as_ref()
    }

    pub(super) fn leader_presumed_by_trigger(&self, injection: InjectionId) -> Option<String> {
        let state = self.triggers.states.get(&injection.fault)?;
        state.presumed_leader.clone()
    }

    /// Releases a held file operation or call if the fault needs the server to run. A call does not keep a clock from being set.
    pub(super) fn before_injection(&mut self, injection: InjectionId) {
        let fault = &self.plan.faults[injection.fault];
        let needs_server = match fault.spec.effect() {
            FaultEffect::Step(_) => true,
            FaultEffect::Machine(HostFault::Clock { .. }) => fault.awaited_call().is_none(),
            _ => false,
        };
        if fault.failpoint().is_none() && needs_server {
            self.end_watch(injection.fault);
        }
    }

    /// Releases the thread, file operation or call that was held for an injection, unless that is still in progress. A stop needs its
    /// server to run and to finish its calls. A stall holds its thread until its heal, and a fault on a call ends the hold itself.
    pub(super) fn after_injection(
        &mut self,
        injection: InjectionId,
        is_injected: bool,
        begun: Duration,
    ) {
        let fault = &self.plan.faults[injection.fault];
        let keeps_hold = match fault.spec.effect() {
            FaultEffect::Stop => false,
            FaultEffect::Call(_) => true,
            effect if effect.is_maintenance() && fault.awaited_call().is_some() => false,
            _ => self.has_job(injection) || fault.is_stall(),
        };
        if !(is_injected && keeps_hold) {
            self.end_watch(injection.fault);
        }
        if is_injected {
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
    pub(super) fn cancel_injections(&mut self) {
        let mut cancelled = std::mem::take(&mut self.waiting);
        let is_injection = |task: Task| matches!(task, Task::Inject(_));
        let mut tasks = self.drop_steps(is_injection);
        tasks.extend(
            self.queue
                .keys()
                .map(|(_, task)| *task)
                .filter(|task| is_injection(*task)),
        );
        self.queue.retain(|(_, task), _| !is_injection(*task));
        cancelled.extend(
            tasks
                .iter()
                .filter_map(|task| Some(task.injection()?.fault)),
        );
        cancelled
            .into_iter()
            .for_each(|fault| self.end_watch(fault));
    }

    /// Disarms all triggers, so that no file operation is held after the faults.
    pub(super) fn end_watches(&mut self) {
        for index in Vec::from_iter(self.triggers.states.keys().copied()) {
            self.end_watch(index);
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
                let seen = self.acked().saturating_sub(since.acked);
                return counted(*count, "acknowledged operation", seen);
            }
            TriggerEvent::LeaderChanged(count) => {
                let seen = self.triggers.leader_changes - since.leader_changes;
                return counted(*count, "leader change", seen);
            }
            TriggerEvent::Prints { server, text } => self
                .backend
                .triggers()
                .map(|triggers| triggers.why_not_printed(&server.to_string(), text)),
            TriggerEvent::Ready(_) | TriggerEvent::After(_) => self
                .awaited_process(&self.plan.faults[index])
                .map(|it| format!("{it} was down, and due to restart")),
            TriggerEvent::Command(_) => None,
            TriggerEvent::Match(_) => self
                .backend
                .triggers()
                .and_then(|triggers| triggers.why_watch_not_fired(index)),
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
                // A call raises no observation, unless a trigger holds it.
                (Some(_), when) if matches!(when.event, TriggerEvent::Acked(_)) => {
                    self.backend.acked_calls() > 0
                }
                (Some(_), when) if matches!(when.activity(), Some(Activity::Call(_))) => false,
                (Some(_), when) => when.activity().is_some() || when.awaited_text().is_some(),
                (None, when) => matches!(when.from, Some(Arming::Time(time)) if time <= now + TICK),
            }
        })
    }
}
