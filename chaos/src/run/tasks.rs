//! The first half of a run: executes the plan's traffic, injections and heals in time order.

use std::collections::BTreeMap;
use std::time::Duration;

use super::faults::Overrun;
use super::record::leader_hint_time;
use super::{InjectionId, Run, RunAbort, SHORT_TICK};
use crate::history::{FaultStep, Phase};
use crate::record::StepDelay;
use crate::schedule;
use crate::under_test::{ExecutionMode, Observation};

/// Interval between attempts of a waiting injection.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// The usual lateness of an injection, which its heal inherits.
const JITTER: Duration = Duration::from_millis(20);

/// A scheduled task. At equal times traffic runs first, then heals, then injections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    /// Index in the plan's traffic.
    Traffic(usize),
    Heal(InjectionId),
    Inject(InjectionId),
}

/// Tasks by due time, each with the time for which it was originally planned.
pub(super) type TaskQueue = BTreeMap<(Duration, Task), Duration>;

impl Task {
    pub fn injection(self) -> Option<InjectionId> {
        match self {
            Task::Traffic(_) => None,
            Task::Heal(injection) | Task::Inject(injection) => Some(injection),
        }
    }
}

impl Run<'_> {
    pub(super) fn traffic_and_faults(&mut self) -> Result<Overrun, RunAbort> {
        let timeline = schedule::timeline(self.plan);
        let traffic = self.plan.traffic.iter().enumerate();
        let mut queue: TaskQueue = traffic
            .map(|(index, traffic)| ((traffic.at, Task::Traffic(index)), traffic.at))
            .collect();
        for step in &timeline.steps {
            // A heal is scheduled once its fault has been injected.
            if step.step == FaultStep::Break {
                let injection = InjectionId {
                    fault: step.fault,
                    number: step.firing,
                };
                queue.insert((step.at, Task::Inject(injection)), step.at);
            }
        }
        self.await_triggers();
        self.phase(Phase::Run, timeline.ends_at);
        // Collect the observations from cluster startup: the leader, and where clients joined.
        let now = self.backend.now();
        self.poll(now, false)?;
        let mut overrun = Overrun::new(timeline.ends_at);
        loop {
            let now = self.backend.now();
            if self.plan.faults_until.is_some_and(|end| now >= end) {
                self.cancel_injections(&mut queue);
            }
            self.enqueue_triggered(&mut queue, timeline.ends_at);
            // Pending rejoins must not postpone the final heal.
            if now >= timeline.ends_at && queue.len() == self.rejoins.len() {
                queue.clear();
            }
            let next = self
                .urgent_injection(&queue, now)
                .or_else(|| self.overtaken_heal(&queue, now))
                .or(queue.keys().next().copied());
            match next {
                Some((at, task)) if at <= now && self.awaits_shutdown(task) => {
                    self.await_shutdown(&queue, &mut overrun)?
                }
                Some((at, task)) if at <= now && self.has_outdated_view(task) => {
                    self.poll(now, false)?
                }
                Some((at, task)) if at <= now => {
                    if let Some(planned) = queue.remove(&(at, task)) {
                        self.run_task(task, planned, &mut queue)?;
                        self.blockages.record(task, now..self.backend.now());
                        self.shutdowns.end_task(task, planned);
                        self.note_overrun(&mut overrun, task, planned, now);
                    }
                }
                None if now >= timeline.ends_at => {
                    self.abandon_untriggered();
                    return Ok(overrun);
                }
                _ => {
                    let until = next.map_or(timeline.ends_at, |(at, _)| at);
                    match self.backend.world() {
                        // Polling is part of the execution, so it must not depend on the triggers that are yet to fire.
                        ExecutionMode::Deterministic => {
                            self.poll(until.min(now + SHORT_TICK), false)?
                        }
                        _ => self.poll(until, self.waiting.is_empty())?,
                    }
                }
            }
            if (self.stop)() {
                return Err(RunAbort::Stopped);
            }
        }
    }

    /// Whether observations have queued up behind a long task, and must be processed before the next injection: a new leader changes
    /// its target, and it may undo a recovery that a trigger waits for. A poll in any other case would change saved simulations.
    fn has_outdated_view(&self, task: Task) -> bool {
        let Task::Inject(next) = task else {
            return false;
        };
        if self.backend.now() < self.polled_at + StepDelay::MIN {
            return false;
        }
        let faults = &self.plan.faults;
        let is_recovery =
            |it: &Observation| matches!(it, Observation::Readiness(it) if it.is_ready);
        (faults[next.fault].spec.needs_tracked_leader()
            && self
                .backend
                .may_have_observed(|it| leader_hint_time(it).is_some()))
            || (self.waiting.iter().any(|it| faults[*it].awaits_recovery())
                && self.backend.may_have_observed(is_recovery))
    }

    fn run_task(
        &mut self,
        task: Task,
        planned: Duration,
        queue: &mut TaskQueue,
    ) -> Result<(), RunAbort> {
        match task {
            Task::Traffic(index) => {
                self.submit(index, planned, queue);
                return Ok(());
            }
            Task::Heal(injection) => {
                let begun = self.backend.now();
                self.with_traffic(queue, None, |run| run.heal(injection, planned));
                self.note_fault_delay(task, planned, begun);
                self.finish_injection(injection);
            }
            Task::Inject(injection) => {
                let now = self.backend.now();
                // A fault lasts as long as planned, however late it is injected.
                let fault = &self.plan.faults[injection.fault];
                let early_end = self
                    .plan
                    .faults_until
                    .filter(|_| fault.lasts.is_some() || !fault.spec.effect().is_instantaneous());
                let heals_at = fault
                    .lasts
                    .map(|lasts| now + lasts)
                    .into_iter()
                    .chain(early_end)
                    .min();
                let fire = |run: &mut Self| run.inject(injection, now.saturating_sub(planned));
                self.before_injection(injection);
                let fired = self.with_traffic(queue, heals_at, fire);
                self.after_injection(injection, fired, now + self.faults.probe_time);
                self.restart_shutdown_wait(injection);
                self.note_probe_delay(injection, planned, now, queue);
                let Some(fired) = fired else {
                    // The tasks that a probe has held up come first.
                    let retry_at = now + self.faults.probe_time + RETRY_INTERVAL;
                    queue.insert((retry_at, Task::Inject(injection)), planned);
                    return Ok(());
                };
                self.blockages.turns.retain(|it| *it != injection);
                if fired {
                    let due = self.due_time(injection, planned);
                    self.note_deferral(injection, due..now);
                    self.note_fault_delay(task, due, now);
                    self.fault_delay = self.fault_delay.max(now.saturating_sub(planned));
                }
                if let (true, Some(at)) = (fired, heals_at) {
                    let at = at + self.faults.probe_time;
                    queue.insert((at, Task::Heal(injection)), at);
                }
                if fired && heals_at.is_none() && fault.spec.effect().is_instantaneous() {
                    self.finish_injection(injection);
                }
            }
        }
        self.check_target()
    }

    /// A heal that the plan puts before the injection that is due, and that is slightly late only because its own fault was. If that
    /// injection may take long, all tasks wait for the heal.
    fn overtaken_heal(&self, queue: &TaskQueue, now: Duration) -> Option<(Duration, Task)> {
        let (&(at, Task::Inject(injection)), &planned) = queue.first_key_value()? else {
            return None;
        };
        let fault = &self.plan.faults[injection.fault];
        if now < at || fault.when.is_some() || !fault.spec.effect().is_maintenance() {
            return None;
        }
        let mut soon = queue.keys().take_while(|(at, _)| *at < planned + JITTER);
        soon.find_map(|(at, task)| {
            let Task::Heal(earlier) = task else {
                return None;
            };
            let other = &self.plan.faults[earlier.fault];
            (other.when.is_none() && other.injection_time(earlier.number) + other.lasts? <= planned)
                .then_some((*at, *task))
        })
    }

    /// Notes that an injection needs no more healing. The last injection finishes its fault.
    pub(super) fn finish_injection(&mut self, injection: InjectionId) {
        if self.operations.defers_finish(injection) {
            return;
        }
        let fault = &self.plan.faults[injection.fault];
        if injection.number == fault.times {
            self.triggers.mark_finished(&fault.id);
        } else if fault.rearms() {
            self.rearm(injection);
        }
    }
}
