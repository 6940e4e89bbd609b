//! Keeps traffic on schedule while a server starts or stops, which takes long on a busy disk.

use paxosctl_engine::under_test::{Backend, ScheduledOp};
use paxosctl_node::ids::ServerId;

use super::ChatBackend;

/// Operations that the run loop cannot submit, because it waits for an action.
#[derive(Debug, Default)]
pub(super) struct BackgroundTraffic {
    /// Not yet submitted, in time order.
    pub open: Vec<ScheduledOp>,
    pub submitted: Vec<ScheduledOp>,
}

impl ChatBackend {
    /// Submits the operations that are due, unless they may need one of the awaited nodes: a client or the balancer.
    pub(super) fn submit_due(&mut self, awaited: &[String]) {
        if awaited.iter().any(|it| it.parse::<ServerId>().is_err()) {
            return;
        }
        let now = self.now();
        let count = self.background.open.partition_point(|it| it.at <= now);
        for due in Vec::from_iter(self.background.open.drain(..count)) {
            self.submit(due.op.clone());
            self.background.submitted.push(due);
        }
    }
}
