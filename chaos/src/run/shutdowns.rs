//! Decides which steps wait for a graceful stop.
//!
//! A shutdown blocks the run loop for up to [`STOP_BLOCK_TIME`], and procedures such as a cold backup rely on that. But the shutdown may
//! itself wait for a heal or for a trigger that holds it. The backend then returns early, and the other steps spend the rest of the wait here.

use std::time::Duration;

use super::faults::Overrun;
use super::{InjectionId, Run, RunAbort, SHORT_TICK, Task, TaskQueue};
use crate::fault::FaultEffect;
use crate::under_test::{ExitStatus, NodeChange, STOP_BLOCK_TIME};

/// The shutdowns that have outlasted their action.
#[derive(Debug, Default)]
pub(super) struct Shutdowns {
    /// The nodes that the current task has left stopping, each with the time of its signal.
    signalled: Vec<(String, Duration)>,
    /// The last shutdown of each node.
    recent: Vec<Shutdown>,
}

#[derive(Debug)]
struct Shutdown {
    node: String,
    begun: Duration,
    blocks_until: Duration,
    task: Task,
    planned: Duration,
}

impl Shutdowns {
    pub fn observe(&mut self, changes: &[NodeChange], begun: Duration) {
        for change in changes {
            if let NodeChange::Exited { node, status } = change
                && ExitStatus::parse(status) == ExitStatus::Stopping
            {
                self.signalled.push((node.clone(), begun));
            }
        }
    }

    /// Attributes the observed shutdowns to the task that has just ended.
    pub fn end_task(&mut self, task: Task, planned: Duration) {
        for (node, begun) in self.signalled.drain(..) {
            self.recent.retain(|it| it.node != node);
            self.recent.push(Shutdown {
                node,
                begun,
                blocks_until: begun + STOP_BLOCK_TIME,
                task,
                planned,
            });
        }
    }
}

impl Run<'_> {
    /// Lets the heals of pauses and network faults end the backend's wait, unless another step may rely on that wait.
    pub(super) fn announce_heal(&mut self, queue: &TaskQueue) {
        let until = self.backend.now() + STOP_BLOCK_TIME;
        let mut steps = queue
            .keys()
            .take_while(|(at, _)| *at < until)
            .filter(|(_, it)| it.injection().is_some())
            .peekable();
        if let Some(&&(at, _)) = steps.peek()
            && self.waiting.is_empty()
            && steps.all(|(_, it)| self.is_urgent_heal(*it))
        {
            self.backend.announce_heal(at);
        }
    }

    pub(super) fn awaits_shutdown(&self, task: Task) -> bool {
        task.injection().is_some()
            && self.pending_shutdown().is_some()
            && !self.is_urgent_heal(task)
            && !self.is_urgent_injection(task)
    }

    /// An urgent injection that is due, and queued behind a step that waits for a shutdown.
    pub(super) fn urgent_injection(
        &self,
        queue: &TaskQueue,
        now: Duration,
    ) -> Option<(Duration, Task)> {
        let mut due = queue.keys().copied().take_while(|(at, _)| *at <= now);
        due.next().filter(|(_, it)| self.awaits_shutdown(*it))?;
        due.find(|(_, it)| self.is_urgent_injection(*it))
    }

    /// Waits until no shutdown blocks the schedule, a trigger holds a server, or its fault is due.
    pub(super) fn await_shutdown(
        &mut self,
        queue: &TaskQueue,
        overrun: &mut Overrun,
    ) -> Result<(), RunAbort> {
        let Some(&Shutdown { task, planned, .. }) = self.pending_shutdown() else {
            return Ok(());
        };
        let begun = self.backend.now();
        loop {
            self.poll(self.backend.now() + SHORT_TICK, false)?;
            let has_fired = self.waiting.iter().any(|it| {
                self.plan.faults[*it].holds_server() && self.backend.watch_fired_on(*it).is_some()
            });
            let is_due = self.urgent_injection(queue, self.backend.now()).is_some();
            if has_fired || is_due || self.pending_shutdown().is_none() {
                break;
            }
        }
        self.blockages.record(task, begun..self.backend.now());
        self.note_overrun(overrun, task, planned, begun);
        Ok(())
    }

    /// Restarts the wait for the server that was held for this injection, because its shutdown could not proceed meanwhile.
    pub(super) fn restart_shutdown_wait(&mut self, injection: InjectionId) {
        let server = self.held_server(injection);
        for shutdown in &mut self.shutdowns.recent {
            if server.as_ref() == Some(&shutdown.node) {
                shutdown.blocks_until = self.backend.now() + STOP_BLOCK_TIME;
            }
        }
    }

    fn held_server(&self, injection: InjectionId) -> Option<String> {
        self.trigger_target(injection)
            .filter(|_| self.plan.faults[injection.fault].holds_server())
    }

    fn ongoing_shutdowns(&self) -> impl Iterator<Item = &Shutdown> {
        let recent = self.shutdowns.recent.iter();
        recent.filter(|it| self.backend.exited_at(&it.node) <= Some(it.begun))
    }

    fn pending_shutdown(&self) -> Option<&Shutdown> {
        self.ongoing_shutdowns()
            .find(|it| self.backend.now() < it.blocks_until)
    }

    fn is_urgent_heal(&self, task: Task) -> bool {
        let Task::Heal(injection) = task else {
            return false;
        };
        let effect = self.plan.faults[injection.fault].spec.effect();
        matches!(effect, FaultEffect::Pause | FaultEffect::Links(_))
    }

    /// Whether a stopping server is held for this task.
    fn is_urgent_injection(&self, task: Task) -> bool {
        let Task::Inject(injection) = task else {
            return false;
        };
        self.held_server(injection)
            .is_some_and(|server| self.ongoing_shutdowns().any(|it| it.node == server))
    }
}
