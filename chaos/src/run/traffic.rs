//! Submits the plan's traffic entries to clients at their scheduled times.

use std::time::Duration;

use super::{Run, RunAbort, StateTracker, Task, TaskQueue};
use crate::fault::FaultEffect;
use crate::plan::{Plan, TrafficAction};
use crate::record::PlanStep;
use crate::schedule;
use crate::under_test::{Op, STOP_BLOCK_TIME, ScheduledOp};

/// Polling interval of an operation that waits for the previous operation's response.
const RECHECK_INTERVAL: Duration = Duration::from_millis(1);

/// Maximum time that a client may take to leave after the final heal.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(60);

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

    fn submit_now(&mut self, index: usize) {
        let now = self.backend.now();
        self.note_traffic_delay(index, now);
        if self.blockages.rejoins.remove(&index) {
            let client = client(self.plan, index).to_owned();
            self.note_wait(
                Task::Traffic(index),
                self.plan.traffic[index].at..now,
                PlanStep::ClientStart { client },
            );
        }
        let op = op(self.plan, self.seed, index);
        self.tracker.submitted(&op);
        self.backend.submit(op);
    }

    /// Holds back the `join` of a client that is still leaving, and that client's later entries. Returns whether it did.
    fn awaits_rejoin(&mut self, index: usize) -> bool {
        let (traffic, name) = (&self.plan.traffic[index], client(self.plan, index));
        let mut earlier = self.blockages.rejoins.range(..index);
        let must_wait = earlier.any(|it| client(self.plan, *it) == name)
            || (matches!(traffic.what, TrafficAction::Join { .. })
                && self.backend.is_leaving(name));
        if must_wait {
            self.blockages.rejoins.insert(index);
        }
        must_wait
    }

    /// Submits the entries that were still held back at the final heal, which their client may have needed in order to leave.
    pub(super) fn finish_rejoins(&mut self) -> Result<(), RunAbort> {
        let deadline = self.backend.now() + LEAVE_TIMEOUT;
        while let Some(&index) = self.blockages.rejoins.first() {
            if (self.stop)() {
                return Err(RunAbort::Stopped);
            }
            let now = self.backend.now();
            if now < deadline && self.awaits_rejoin(index) {
                self.poll(now + RECHECK_INTERVAL, false)?;
            } else {
                self.submit_now(index);
            }
        }
        Ok(())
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
        let is_rejoining = !self.blockages.rejoins.is_empty();
        let mut due = queue.keys().map_while(|&(at, ref task)| match *task {
            Task::Traffic(index) if is_rejoining || is_chat_rejoin(plan, index) => None,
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

    /// Lets the heals of pauses and network faults end the wait for a shutdown, unless another step may rely on that wait.
    fn announce_heal(&mut self, queue: &TaskQueue) {
        let until = self.backend.now() + STOP_BLOCK_TIME;
        let mut steps = queue
            .keys()
            .take_while(|(at, _)| *at < until)
            .filter(|(_, it)| it.injection().is_some())
            .peekable();
        let is_urgent = |task: &Task| match task {
            Task::Heal(it) => matches!(
                self.plan.faults[it.fault].spec.effect(),
                FaultEffect::Pause | FaultEffect::Links(_)
            ),
            _ => false,
        };
        if let Some(&&(at, _)) = steps.peek()
            && self.waiting.is_empty()
            && steps.all(|(_, it)| is_urgent(it))
        {
            self.backend.announce_heal(at);
        }
    }

    fn note_traffic_delay(&mut self, index: usize, begun: Duration) {
        let traffic = &self.plan.traffic[index];
        // An operation that follows another has no time of its own.
        if !matches!(traffic.what, TrafficAction::Do { follows: true, .. }) {
            self.note_delay(Task::Traffic(index), traffic.at, begun);
        }
    }
}

fn client(plan: &Plan, index: usize) -> &str {
    match &plan.traffic[index].what {
        TrafficAction::Say { client, .. }
        | TrafficAction::Join { client }
        | TrafficAction::Leave { client }
        | TrafficAction::Read { client }
        | TrafficAction::Do { client, .. }
        | TrafficAction::Load { name: client, .. } => client,
    }
}

/// Whether this entry is a `join` that may have to wait for an earlier process of its client.
fn is_chat_rejoin(plan: &Plan, index: usize) -> bool {
    plan.system.description().is_none()
        && matches!(plan.traffic[index].what, TrafficAction::Join { .. })
        && (0..index).any(|it| client(plan, it) == client(plan, index))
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
