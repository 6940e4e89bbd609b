//! The dispatcher: begins the plan's traffic, injections and heals when they are due. It never waits for one of them to end.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{InjectionId, Run, RunAbort, SHORT_TICK};
use crate::saved::history::{FaultStep, Phase};
use crate::saved::record::{PlanStep, StepDelay};
use crate::schedule;
use crate::under_test::ExecutionMode;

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
    /// The first half of a run, until the final heal is due.
    pub(super) fn traffic_and_faults(&mut self) -> Result<(), RunAbort> {
        let timeline = schedule::timeline(self.plan);
        let traffic = self.plan.traffic.iter().enumerate();
        self.queue = traffic
            .map(|(index, traffic)| ((traffic.at, Task::Traffic(index)), traffic.at))
            .collect();
        for step in &timeline.steps {
            // A heal is scheduled once its fault has been injected.
            if step.step == FaultStep::Break {
                let injection = InjectionId {
                    fault: step.fault,
                    number: step.firing,
                };
                self.queue
                    .insert((step.at, Task::Inject(injection)), step.at);
            }
        }
        self.steps.planned_end = timeline.ends_at;
        self.await_triggers();
        self.phase(Phase::Run, timeline.ends_at);
        self.begin_probe();
        // Collect the observations from cluster startup: the leader, and where clients joined.
        let now = self.backend.now();
        self.poll(now, false)?;
        loop {
            let now = self.backend.now();
            if self.plan.faults_until.is_some_and(|end| now >= end) {
                self.cancel_injections();
            }
            self.enqueue_triggered(timeline.ends_at);
            self.announce_injections();
            if !self.dispatch()? {
                if now >= timeline.ends_at && self.is_final_heal_due() {
                    self.abandon_untriggered();
                    return Ok(());
                }
                self.await_next_task(Some(timeline.ends_at).filter(|end| now < *end))?;
            }
            if (self.stop)() {
                return Err(RunAbort::Stopped);
            }
        }
    }

    /// Begins one step that waits no longer, or takes one task that is due. Returns whether there was any.
    pub(super) fn dispatch(&mut self) -> Result<bool, RunAbort> {
        let now = self.backend.now();
        if now >= self.polled_at + StepDelay::MIN {
            // Observations have queued up behind a blocking call, and may change a target.
            return self.poll(now, false).map(|()| true);
        }
        if self.begin_ready_step() {
            return self.check_target().map(|()| true);
        }
        let Some(entry) = self.queue.first_entry().filter(|next| next.key().0 <= now) else {
            return Ok(false);
        };
        match entry.remove_entry() {
            ((_, Task::Traffic(index)), _) => self.submit(index),
            ((due, task), planned) => self.mark_due(task, planned, due),
        }
        Ok(true)
    }

    /// Polls until something may have become due, at most until `limit`.
    pub(super) fn await_next_task(&mut self, limit: Option<Duration>) -> Result<(), RunAbort> {
        let now = self.backend.now();
        let next = self.queue.keys().next().map(|(at, _)| *at).or(limit);
        let times = next.into_iter().chain(self.steps.next_retry(now));
        let until = times.min().unwrap_or(Duration::MAX);
        match self.backend.world() {
            // Polling is part of the execution, so it must not depend on the triggers that are yet to fire.
            ExecutionMode::Deterministic => self.poll(until.min(now + SHORT_TICK), false),
            _ => self.poll(until, self.waiting.is_empty() && self.jobs.is_empty()),
        }
    }

    /// Notes that an injection needs no more healing. The last injection finishes its fault.
    pub(super) fn finish_injection(&mut self, injection: InjectionId) {
        if self.has_job(injection) || self.operations.is_in_progress(injection) {
            self.operations.finishing.insert(injection);
            return;
        }
        let fault = &self.plan.faults[injection.fault];
        if injection.number == fault.times {
            self.triggers.mark_finished(&fault.id);
        } else if fault.rearms() {
            self.rearm(injection);
        }
    }

    /// The name of a task in the history.
    pub(super) fn plan_step(&self, task: Task) -> PlanStep {
        let id = |injection: InjectionId| self.plan.faults[injection.fault].id.clone();
        match task {
            Task::Traffic(index) => PlanStep::Traffic {
                index,
                line: self.plan.traffic[index].line,
            },
            Task::Inject(injection) => PlanStep::Injection {
                fault: id(injection),
                firing: injection.number,
            },
            Task::Heal(injection) => PlanStep::Heal {
                fault: id(injection),
                firing: injection.number,
            },
        }
    }
}
