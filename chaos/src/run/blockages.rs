//! Measures how long each task waits for other tasks. `check::delays` draws the consequences.
//!
//! The run loop executes one task at a time, so an operator action, a shutdown, a probe or the start of a client holds up
//! everything that becomes due meanwhile. Procedures such as a rolling restart rely on that order.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::client_delays::ScriptProgress;
use super::{InjectionId, Run, Task};
use crate::history::micros;
use crate::record::{PlanStep, StepDelay};

/// Shorter tasks are not remembered.
const MIN_BLOCKAGE: Duration = Duration::from_millis(1);

#[derive(Debug, Default)]
pub(super) struct Blockages {
    /// Disjoint, and in time order.
    periods: Vec<(Task, Range<Duration>)>,
    /// The nodes that the current task has found down, and starts.
    pub restored: Vec<String>,
    /// The cause of each deferred injection. Other tasks run meanwhile.
    deferrals: BTreeMap<InjectionId, PlanStep>,
    /// The membership changes that wait for their turn, in order of arrival.
    pub turns: Vec<InjectionId>,
    pub script: ScriptProgress,
    pub delays: Vec<StepDelay>,
}

/// A wait that is long enough to be recorded.
pub(super) struct Wait {
    length: Duration,
    /// The task that contributed most.
    blocked_by: Task,
}

impl Blockages {
    pub fn record(&mut self, task: Task, period: Range<Duration>) {
        if period.start + MIN_BLOCKAGE <= period.end {
            self.periods.push((task, period));
        }
    }

    /// Of two causes, keeps the one that is judged more strictly.
    pub fn defer(&mut self, injection: InjectionId, awaited: PlanStep) {
        if self.turns.contains(&injection) {
            return;
        }
        if awaited == PlanStep::MembershipChange {
            self.turns.push(injection);
        }
        self.deferrals.insert(injection, awaited);
    }

    /// The wait of a task that has been `due` since this time, if it is at least `min`.
    /// An injection does not hold up its own steps, nor traffic other traffic.
    pub fn wait_since(&self, task: Task, due: Duration, min: Duration) -> Option<Wait> {
        let recent = self.periods.iter().rev().take_while(|(_, it)| it.end > due);
        let overlaps = recent
            .filter(|(other, _)| other.injection() != task.injection())
            .map(|(other, it)| (it.end - it.start.max(due), *other));
        let length = overlaps.clone().map(|(length, _)| length).sum();
        let (_, blocked_by) = overlaps.max()?;
        (length >= min).then_some(Wait { length, blocked_by })
    }
}

impl Run<'_> {
    /// Records the delay of a task that was `due` and has `begun` at these times, if it is notable.
    pub(super) fn note_delay(&mut self, task: Task, due: Duration, begun: Duration) {
        // The supervisor begins and ends a stall by itself.
        let is_stall = |it: InjectionId| self.plan.faults[it.fault].is_stall();
        if !task.injection().is_some_and(is_stall)
            && let Some(wait) = self
                .blockages
                .wait_since(task, due, self.min_delay(task, due))
        {
            self.record_delay(self.plan_step(task), &wait, begun);
        }
    }

    /// The shortest notable delay of a task.
    fn min_delay(&self, task: Task, due: Duration) -> Duration {
        let Task::Heal(injection) = task else {
            return StepDelay::MIN;
        };
        let fault = &self.plan.faults[injection.fault];
        let until_due = || match fault.when {
            None => due.saturating_sub(fault.injection_time(injection.number)),
            Some(_) => Duration::ZERO,
        };
        let planned =
            Some(fault.lasts.unwrap_or_else(until_due)).filter(|_| fault.drawn_by.is_none());
        let doubling = planned.and_then(|it| StepDelay::doubling(fault, it));
        doubling.map_or(StepDelay::MIN, |it| it.min(StepDelay::MIN))
    }

    /// Like [`Run::note_delay`], for an injection or a heal that has just run. It could start no node before that node had exited.
    pub(super) fn note_fault_delay(&mut self, task: Task, due: Duration, begun: Duration) {
        let exits = self
            .blockages
            .restored
            .drain(..)
            .map(|it| self.backend.exited_at(&it));
        let due = exits.min().flatten().map_or(due, |it| it.max(due));
        self.note_delay(task, due, begun);
    }

    /// Records the delay of a planned injection that has been deferred during this period.
    pub(super) fn note_deferral(&mut self, injection: InjectionId, period: Range<Duration>) {
        if let Some(awaited) = self.blockages.deferrals.remove(&injection)
            && self.plan.faults[injection.fault].drawn_by.is_none()
        {
            self.note_wait(Task::Inject(injection), period, awaited);
        }
    }

    /// Records that a task has waited throughout this period, if that is notable.
    pub(super) fn note_wait(&mut self, task: Task, period: Range<Duration>, blocked_by: PlanStep) {
        if period.start + self.min_delay(task, period.start) <= period.end {
            self.blockages.delays.push(StepDelay {
                step: self.plan_step(task),
                due_us: micros(period.start),
                delay_us: micros(period.end - period.start),
                blocked_by,
                overtaking_line: None,
            });
        }
    }

    /// Records how long the first of these nodes to exit has waited for the last, since their restart was `due`.
    pub(super) fn note_uneven_shutdown(
        &mut self,
        injection: InjectionId,
        nodes: &[String],
        due: Duration,
    ) {
        let exits = nodes
            .iter()
            .map(|it| self.backend.exited_at(it).map_or(due, |at| at.max(due)));
        if let Some((first, last)) = exits.clone().min().zip(exits.max()) {
            let shutdown = self.plan_step(Task::Inject(injection));
            self.note_wait(Task::Heal(injection), first..last, shutdown);
        }
    }

    /// Records the delay of a background action that has been queued behind another since `due`, and begins now.
    pub(super) fn note_queueing(&mut self, action: InjectionId, ahead: InjectionId, due: Duration) {
        let now = self.backend.now();
        self.note_wait(
            Task::Inject(action),
            due..now,
            self.plan_step(Task::Inject(ahead)),
        );
    }

    pub(super) fn record_delay(&mut self, step: PlanStep, wait: &Wait, begun: Duration) {
        self.blockages.delays.push(StepDelay {
            step,
            due_us: micros(begun.saturating_sub(wait.length)),
            delay_us: micros(wait.length),
            blocked_by: self.plan_step(wait.blocked_by),
            overtaking_line: None,
        });
    }

    pub(super) fn plan_step(&self, task: Task) -> PlanStep {
        let id = |it: InjectionId| self.plan.faults[it.fault].id.clone();
        match task {
            Task::Traffic(index) => PlanStep::Traffic {
                index,
                line: self.plan.traffic[index].line,
            },
            Task::Inject(it) => PlanStep::Injection {
                fault: id(it),
                firing: it.number,
            },
            Task::Heal(it) => PlanStep::Heal {
                fault: id(it),
                firing: it.number,
            },
        }
    }
}
