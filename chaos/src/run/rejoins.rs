//! Holds back the traffic of a chat client that joins again while it is still leaving.

use std::collections::BTreeSet;
use std::time::Duration;

use super::traffic::RECHECK_INTERVAL;
use super::{Run, RunAbort, Task};
use crate::plan::{Plan, TrafficAction};
use crate::record::PlanStep;

/// Maximum time that a client may take to leave after the final heal.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(60);

impl Run<'_> {
    /// Holds back the `join` of a client that is still leaving, and that client's later entries. Returns whether it did.
    pub(super) fn awaits_rejoin(&mut self, index: usize) -> bool {
        let (traffic, name) = (&self.plan.traffic[index], client(self.plan, index));
        let mut earlier = self.rejoins.range(..index);
        let must_wait = earlier.any(|it| client(self.plan, *it) == name)
            || (matches!(traffic.what, TrafficAction::Join { .. })
                && self.backend.is_leaving(name));
        if must_wait {
            self.rejoins.insert(index);
        }
        must_wait
    }

    /// Submits the entries that were still held back at the final heal, which their client may have needed in order to leave.
    pub(super) fn finish_rejoins(&mut self) -> Result<(), RunAbort> {
        let deadline = self.backend.now() + LEAVE_TIMEOUT;
        while let Some(&index) = self.rejoins.first() {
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

    /// Records the wait of an entry that is submitted now, if it was held back.
    pub(super) fn end_rejoin_wait(&mut self, index: usize, now: Duration) {
        if self.rejoins.remove(&index) {
            let client = client(self.plan, index).to_owned();
            self.note_wait(
                Task::Traffic(index),
                self.plan.traffic[index].at..now,
                PlanStep::ClientStart { client },
            );
        }
    }
}

/// Whether this task belongs to a client whose entries are held back.
pub(super) fn is_held_back(plan: &Plan, rejoins: &BTreeSet<usize>, task: Task) -> bool {
    matches!(task, Task::Traffic(index) if rejoins.iter().any(|it| client(plan, *it) == client(plan, index)))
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
pub(super) fn is_chat_rejoin(plan: &Plan, index: usize) -> bool {
    plan.system.description().is_none()
        && matches!(plan.traffic[index].what, TrafficAction::Join { .. })
        && (0..index).any(|it| client(plan, it) == client(plan, index))
}
