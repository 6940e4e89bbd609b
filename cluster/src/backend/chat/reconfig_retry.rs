//! Non-blocking state machine that repeats a membership change request until the change is complete.

use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::thread;
use std::time::Duration;

use paxosctl_node::ids::Slot;

use super::ChatBackend;
use super::node::Node;
use crate::clock::monotonic;
use crate::membership::{MembershipGoal, MembershipView};

/// Interval for polling the servers about a change.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time to wait for servers to report a completed change as durable, which normally takes much less.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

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
    /// The servers say that the change is complete. Their events are awaited until this deadline.
    Agreed(MembershipView, Duration),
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
                    None => ReconfigStage::Agreed(view, now + REPORT_TIMEOUT),
                    Some(progress) => {
                        reconfig.progress = progress;
                        ReconfigStage::Waiting(now + POLL_INTERVAL)
                    }
                },
            },
            ReconfigStage::Agreed(view, until) => {
                let version = view.members().map_or(0, |members| members.version);
                if !self.is_on_disk(view) && now < *until {
                    return None;
                }
                let changed = self.last_reconfig.filter(|(known, _)| *known == version);
                return Some(changed.map_or(view.chosen(), |(_, from)| from));
            }
        };
        reconfig.stage = next;
        None
    }

    /// Whether a quorum of the members reported the change as durable, so that the next disk may be lost. Changes from
    /// before this command started are not reported again.
    fn is_on_disk(&self, view: &MembershipView) -> bool {
        let Some(members) = view.members() else {
            return false;
        };
        let from = self
            .last_reconfig
            .filter(|(known, _)| *known >= members.version);
        let has_it = |node: &&Node| {
            let upto = node.reported.chosen_on_disk;
            let server = node.name().parse();
            upto.is_some_and(|upto| from.is_some_and(|(_, from)| upto.next() >= from))
                && server.is_ok_and(|server| members.voter(server).is_some())
        };
        self.nodes.iter().filter(has_it).count() > members.seats.len() / 2
    }
}
