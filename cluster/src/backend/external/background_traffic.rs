//! Keeps traffic on schedule while a slow action blocks the run loop.

use std::collections::BTreeSet;
use std::time::Duration;

use paxosctl_engine::under_test::{Backend, Observation, ScheduledOp};

use super::ExternalBackend;

/// Operations that the run loop cannot submit, because it waits for an action.
#[derive(Debug, Default)]
pub(super) struct BackgroundTraffic {
    /// Not yet submitted, in time order.
    pub open: Vec<ScheduledOp>,
    pub submitted: Vec<ScheduledOp>,
    /// The time of a heal that waits for the action too.
    pub heal_due: Option<Duration>,
    /// IDs of the operations completed in the first `scanned` observations of the inbox.
    completed: BTreeSet<u64>,
    scanned: usize,
}

impl ExternalBackend {
    /// Removes observations that the run loop has not taken yet.
    pub(super) fn discard_observations(&mut self, is_stale: impl Fn(&Observation) -> bool) {
        self.inbox.retain(|observation| !is_stale(observation));
        // The others have moved. Looking at them twice does no harm.
        self.background.scanned = 0;
    }

    /// Submits the operations that are due.
    pub(super) fn submit_due(&mut self) {
        if self.background.open.is_empty() {
            return;
        }
        // Take the list out: a joining client is waited for, and later operations must not overtake it.
        let mut background = std::mem::take(&mut self.background);
        for observation in &self.inbox[background.scanned..] {
            background.completed.extend(match observation {
                Observation::Return(response) => Some(response.id),
                Observation::Refused { id } => Some(*id),
                _ => None,
            });
        }
        background.scanned = self.inbox.len();
        let (now, completed) = (self.now(), &background.completed);
        let is_due = |due: &mut ScheduledOp| {
            due.at <= now && due.after.is_none_or(|id| completed.contains(&id))
        };
        for due in background.open.extract_if(.., is_due) {
            self.submit(due.op.clone());
            background.submitted.push(due);
        }
        self.background = background;
    }
}
