//! Measures how long the faults without a duration wait for the final heal.
//!
//! The final heal is due at the end of the plan. It follows the injections that are planned for that time, however long they take.

use std::collections::BTreeSet;
use std::time::Duration;

use super::InjectionId;
use crate::run::{Run, RunAbort, Task};

/// The tasks that have run until after the end of the plan.
pub(in crate::run) struct Overrun {
    planned_end: Duration,
    /// The time at which the closing injections would have ended without delays.
    due: Duration,
    /// The injections that are due at or after the planned end.
    closing: BTreeSet<InjectionId>,
    last_task: Option<Task>,
}

impl Overrun {
    pub fn new(planned_end: Duration) -> Self {
        Overrun {
            planned_end,
            due: planned_end,
            closing: BTreeSet::new(),
            last_task: None,
        }
    }
}

impl Run<'_> {
    /// Accounts for a task that has just ended. It was `scheduled` and has `begun` at these times.
    pub(in crate::run) fn note_overrun(
        &self,
        overrun: &mut Overrun,
        task: Task,
        scheduled: Duration,
        begun: Duration,
    ) {
        let now = self.backend.now();
        let Some(injection) = task.injection().filter(|_| now >= overrun.planned_end) else {
            return;
        };
        let fault = &self.plan.faults[injection.fault];
        let planned = match (task, &fault.when, fault.lasts) {
            (Task::Heal(_), None, Some(lasts)) => fault.injection_time(injection.number) + lasts,
            _ => scheduled,
        };
        overrun.due = overrun.due.max(planned);
        if planned >= overrun.planned_end && matches!(task, Task::Inject(_)) {
            overrun.due += now - begun;
            overrun.closing.insert(injection);
        }
        overrun.last_task = Some(task);
    }

    /// Heals all faults, and records the delay of each.
    pub(in crate::run) fn final_heal(&mut self, overrun: &Overrun) -> Result<(), RunAbort> {
        let begun = self.backend.now();
        let down = self.faults.holds.down_nodes();
        let mut active = BTreeSet::from_iter(self.faults.holds.injections());
        active.extend(self.faults.links.keys());
        active.extend(self.faults.host_faults.active());
        self.heal_all()?;

        let exit_of = |node| self.backend.exited_at(node).unwrap_or_default();
        let exits = Vec::from_iter(down.iter().map(|(node, holder)| (exit_of(node), *holder)));
        // The nodes start together, after the last exit.
        let last_exit = exits
            .iter()
            .filter(|(at, holder)| *at > begun && !overrun.closing.contains(holder))
            .max();
        for injection in active {
            let task = Task::Heal(injection);
            let own_exits = exits.iter().filter(|(_, holder)| *holder == injection);
            let first_exit = own_exits.map(|(at, _)| *at).min();
            let due = overrun.due.max(first_exit.unwrap_or_default());
            if let Some((at, holder)) = last_exit.filter(|_| first_exit.is_some()) {
                self.note_wait(task, due..*at, self.plan_step(Task::Inject(*holder)));
            } else if let Some(other) = overrun
                .last_task
                .filter(|it| it.injection() != Some(injection))
            {
                self.note_wait(task, due..begun, self.plan_step(other));
            }
        }
        self.finish_rejoins()
    }
}
