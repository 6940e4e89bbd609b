//! Records stalls as pauses. The failpoint holds the thread already, so the backend has nothing to apply.

use super::{ActionOrigin, InjectionId};
use crate::run::Run;
use crate::under_test::{Action, NodeChange};

impl Run<'_> {
    pub(super) fn begin_stall(
        &mut self,
        injection: InjectionId,
        cause: &ActionOrigin,
        node: String,
    ) {
        let change = NodeChange::Paused { node: node.clone() };
        self.faults.stalls.insert(injection, node.clone());
        self.record_noop(
            cause,
            vec![node.clone()],
            Action::Pause { nodes: vec![node] },
            (vec![change], None),
        );
    }

    pub(super) fn end_stall(&mut self, injection: InjectionId, cause: &ActionOrigin, node: String) {
        self.end_watch(injection.fault);
        let is_held = self.tracker.down().contains(&node) || self.tracker.paused().contains(&node);
        let (nodes, change) = match is_held {
            true => (
                Vec::new(),
                NodeChange::noop(&node, "another fault holds it"),
            ),
            false => (
                vec![node.clone()],
                NodeChange::Resumed { node: node.clone() },
            ),
        };
        self.record_noop(
            cause,
            vec![node],
            Action::Resume { nodes },
            (vec![change], None),
        );
    }
}
