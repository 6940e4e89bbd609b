//! Non-blocking state machine that repeats a membership change request until the change is complete.

use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::thread;
use std::time::Duration;

use paxosctl_node::ids::Slot;
use paxosctl_node::member_view::{MembershipGoal, MembershipView};

use super::ChatBackend;
use crate::clock::monotonic;

/// Interval for polling the servers about a change.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct PendingReconfig {
    wanted: MembershipGoal,
    /// Description of the change's progress.
    pub progress: String,
    stage: ReconfigStage,
}

#[derive(Debug)]
enum ReconfigStage {
    /// The servers are queried at this time.
    Waiting(Duration),
    Querying(Receiver<MembershipView>),
}

impl PendingReconfig {
    pub fn new(wanted: MembershipGoal) -> PendingReconfig {
        PendingReconfig {
            wanted,
            progress: "no server was asked yet".into(),
            stage: ReconfigStage::Waiting(Duration::ZERO),
        }
    }
}

impl ChatBackend {
    /// Queries the servers on another thread, and requests the change if one is given.
    pub(super) fn begin_query(&mut self, goal: Option<MembershipGoal>) -> Receiver<MembershipView> {
        let ((sender, response), endpoints) = (channel(), self.doors());
        // The receiver may be gone by then.
        thread::spawn(move || drop(sender.send(endpoints.query(goal))));
        response
    }

    /// Advances the change. Once it is complete, returns the slot from which it takes effect.
    pub(super) fn advance_reconfig(&mut self, reconfig: &mut PendingReconfig) -> Option<Slot> {
        let now = monotonic();
        let next = match &reconfig.stage {
            ReconfigStage::Waiting(until) if now < *until => return None,
            ReconfigStage::Waiting(_) => {
                ReconfigStage::Querying(self.begin_query(Some(reconfig.wanted)))
            }
            ReconfigStage::Querying(responses) => match responses.try_recv() {
                Err(TryRecvError::Empty) => return None,
                Err(TryRecvError::Disconnected) => ReconfigStage::Waiting(now + POLL_INTERVAL),
                Ok(view) => match view.progress(reconfig.wanted) {
                    None => return Some(self.effective_from(&view)),
                    Some(progress) => {
                        reconfig.progress = progress;
                        ReconfigStage::Waiting(now + POLL_INTERVAL)
                    }
                },
            },
        };
        reconfig.stage = next;
        None
    }

    /// The first slot of the view's membership. Changes from before this command started are not reported again.
    fn effective_from(&mut self, view: &MembershipView) -> Slot {
        self.catch_up();
        let version = view.members().map_or(0, |members| members.version);
        let changed = self.last_reconfig.filter(|(known, _)| *known == version);
        changed.map_or(view.chosen(), |(_, from)| from)
    }
}
