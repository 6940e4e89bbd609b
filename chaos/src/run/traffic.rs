//! Submits the plan's traffic entries to clients at their scheduled times, unless an entry waits for its own client.

use std::time::Duration;

use super::{Run, StateTracker, Task};
use crate::plan::{Plan, TrafficAction};
use crate::saved::record::PlanStep;
use crate::schedule;
use crate::under_test::Op;

/// Polling interval of an entry that waits.
const RECHECK_INTERVAL: Duration = Duration::from_millis(1);

impl Run<'_> {
    /// Submits the traffic entry at this index, or requeues it if it must wait.
    pub(super) fn submit(&mut self, index: usize) {
        let (traffic, now) = (&self.plan.traffic[index], self.backend.now());
        let task = Task::Traffic(index);
        if awaited(self.plan, self.tracker.as_ref(), index).is_some() || self.awaits_client(index) {
            self.queue
                .insert((now + RECHECK_INTERVAL, task), traffic.at);
            return;
        }
        if let Some(since) = self.script.held_back.remove(&index) {
            let client = client(self.plan, index).clone();
            self.record_wait(task, since..now, PlanStep::ClientStart { client });
        } else if !matches!(traffic.what, TrafficAction::Do { follows: true, .. }) {
            self.record_blocking(task, traffic.at);
        }
        let op = op(self.plan, self.seed, index);
        self.tracker.submitted(&op);
        self.backend.submit(op);
    }

    /// Holds an entry back while its client stops, starts or has yet to leave, and behind the client's earlier entries.
    fn awaits_client(&mut self, index: usize) -> bool {
        let (name, now) = (client(self.plan, index), self.backend.now());
        let mut earlier = self.script.held_back.range(..index);
        let must_wait = earlier.any(|(other, _)| client(self.plan, *other) == name)
            || self.is_busy(std::slice::from_ref(name))
            || (matches!(self.plan.traffic[index].what, TrafficAction::Join { .. })
                && self.script.give_up_at.is_none_or(|limit| now < limit)
                && self.backend.is_leaving(name));
        if must_wait {
            self.script.held_back.entry(index).or_insert(now);
        }
        must_wait
    }
}

fn client(plan: &Plan, index: usize) -> &String {
    match &plan.traffic[index].what {
        TrafficAction::Say { client, .. }
        | TrafficAction::Join { client }
        | TrafficAction::Leave { client }
        | TrafficAction::Read { client }
        | TrafficAction::Do { client, .. }
        | TrafficAction::Load { name: client, .. } => client,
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
