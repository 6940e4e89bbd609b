//! Submits the plan's traffic entries to clients at their scheduled times.

use std::time::Duration;

use super::rejoins::{is_chat_rejoin, is_held_back};
use super::{Run, StateTracker, Task, TaskQueue};
use crate::plan::{Plan, TrafficAction};
use crate::schedule;
use crate::under_test::{Op, ScheduledOp};

/// Polling interval of an operation that waits for the previous operation's response.
pub(super) const RECHECK_INTERVAL: Duration = Duration::from_millis(1);

impl Run<'_> {
    /// Submits the traffic entry at this index, or requeues it if it must wait.
    pub(super) fn submit(&mut self, index: usize, planned: Duration, queue: &mut TaskQueue) {
        if awaited(self.plan, self.tracker.as_ref(), index).is_some() || self.awaits_rejoin(index) {
            let soon = self.backend.now() + RECHECK_INTERVAL;
            queue.insert((soon, Task::Traffic(index)), planned);
            return;
        }
        self.submit_now(index);
    }

    pub(super) fn submit_now(&mut self, index: usize) {
        let now = self.backend.now();
        self.note_traffic_delay(index, now);
        self.end_rejoin_wait(index, now);
        let op = op(self.plan, self.seed, index);
        self.tracker.submitted(&op);
        self.backend.submit(op);
    }

    /// Runs an action that may block the backend for long, such as an operator step. Traffic continues meanwhile,
    /// unless it is planned for after the next fault or after `until`.
    pub(super) fn with_traffic<T>(
        &mut self,
        queue: &mut TaskQueue,
        until: Option<Duration>,
        act: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let (plan, seed, tracker) = (self.plan, self.seed, self.tracker.as_ref());
        let tasks = queue
            .keys()
            .filter(|(_, it)| !is_held_back(plan, &self.rejoins, *it));
        let mut due = tasks.map_while(|&(at, ref task)| match *task {
            Task::Traffic(index) if is_chat_rejoin(plan, index) => None,
            Task::Traffic(index) if until.is_none_or(|until| at <= until) => Some(ScheduledOp {
                index,
                at,
                after: awaited(plan, tracker, index),
                op: op(plan, seed, index),
            }),
            _ => None,
        });
        self.backend.begin_meanwhile(&mut due);
        self.announce_heal(queue);
        let begun = self.backend.now();
        let done = act(self);
        for due in self.backend.end_meanwhile() {
            self.note_traffic_delay(due.index, begun);
            self.tracker.submitted(&due.op);
            queue.remove(&(due.at, Task::Traffic(due.index)));
        }
        done
    }

    fn note_traffic_delay(&mut self, index: usize, begun: Duration) {
        let traffic = &self.plan.traffic[index];
        // An operation that follows another has no time of its own.
        if !matches!(traffic.what, TrafficAction::Do { follows: true, .. }) {
            self.note_delay(Task::Traffic(index), traffic.at, begun);
        }
    }
}

/// Id of the previous operation, if this operation must follow it and it is still pending.
fn awaited(plan: &Plan, tracker: &dyn StateTracker, index: usize) -> Option<u64> {
    let TrafficAction::Do { follows: true, .. } = plan.traffic[index].what else {
        return None;
    };
    let mut previous = plan.traffic[..index].iter();
    let previous =
        previous.rposition(|traffic| matches!(traffic.what, TrafficAction::Do { .. }))? as u64;
    (!tracker.is_answered(previous)).then_some(previous)
}

fn op(plan: &Plan, seed: u64, index: usize) -> Op {
    match &plan.traffic[index].what {
        TrafficAction::Say { client, text, .. } => Op::Say {
            client: client.clone(),
            text: text.clone(),
        },
        TrafficAction::Join { client } => Op::Join {
            client: client.clone(),
        },
        TrafficAction::Leave { client } => Op::Leave {
            client: client.clone(),
        },
        TrafficAction::Read { client } => Op::Read {
            client: client.clone(),
        },
        TrafficAction::Do {
            client, operation, ..
        } => Op::Do {
            id: index as u64,
            client: client.clone(),
            operation: operation.clone(),
        },
        TrafficAction::Load { name, load } => {
            let mut load = load.clone();
            load.seed = schedule::derive_seed(seed, name, 0);
            Op::Load {
                name: name.clone(),
                load,
            }
        }
    }
}
