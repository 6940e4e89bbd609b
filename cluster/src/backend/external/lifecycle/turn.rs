//! Makes the nodes of one fault start in their dependency order, and stop gracefully in the reverse.

use std::time::Duration;

use paxosctl_engine::name::server_of;
use paxosctl_engine::system::StartCondition;
use paxosctl_engine::under_test::Action;

use crate::backend::external::node_map::split_name;
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;

/// A node's start or graceful stop that waits for other nodes of the same action.
#[derive(Debug)]
pub struct Turn {
    /// The monotonic time at which the action began.
    since: Duration,
    awaited: Vec<AwaitedNode>,
}

#[derive(Debug)]
struct AwaitedNode {
    name: String,
    /// The state that it must reach after its start. `None` if it stops.
    until: Option<StartCondition>,
    /// The end of its `within`, once it has started.
    deadline: Option<Duration>,
}

fn is_start(action: &Action) -> bool {
    matches!(action, Action::Start { .. } | Action::Upgrade { .. })
}

impl Turn {
    /// `None` if this node's `part` of the `whole` action waits for nothing.
    pub fn new(part: &Action, whole: &Action, nodes: &Nodes) -> Option<Turn> {
        let (name, others) = (part.nodes()?.first()?, whole.nodes()?);
        let (node, process) = split_name(name);
        let is_up = nodes.all().find(|own| own.name == node)?.is_up(process);
        let awaited = |name: &str, until| AwaitedNode {
            name: name.to_owned(),
            until,
            deadline: None,
        };
        let awaited: Vec<AwaitedNode> = if is_start(part) && !is_up {
            let needed = nodes.order().restart_after(name, others).into_iter();
            (needed.map(|(other, until)| awaited(other, Some(until)))).collect()
        } else if matches!(part, Action::Stop { .. }) && is_up {
            let dependants = nodes.order().stop_after(name, others).into_iter();
            dependants.map(|other| awaited(other, None)).collect()
        } else {
            Vec::new()
        };
        (!awaited.is_empty()).then(|| Turn {
            since: monotonic(),
            awaited,
        })
    }

    /// Whether the wait is over. `pending` are the other actions that have not ended, each on one node.
    pub(super) fn has_come(&mut self, pending: &[&Action], nodes: &Nodes) -> bool {
        let since = self.since;
        self.awaited.retain_mut(|awaited| {
            let is_pending = pending.iter().any(|action| {
                let is_same_kind = match awaited.until {
                    Some(_) => is_start(action),
                    None => matches!(action, Action::Stop { .. }),
                };
                let mut targets = action.nodes().unwrap_or_default().iter();
                is_same_kind && targets.any(|target| server_of(target) == awaited.name)
            });
            is_pending || awaited.is_starting(since, nodes)
        });
        self.awaited.is_empty()
    }
}

impl AwaitedNode {
    /// Whether it was started since this time, and may yet reach its condition. It may if another fault has it down.
    fn is_starting(&mut self, since: Duration, nodes: &Nodes) -> bool {
        let node = nodes.all().find(|node| node.name == self.name);
        let (Some(node), Some(until)) = (node, self.until) else {
            return false;
        };
        let deadline = *(self.deadline).get_or_insert(node.started_at + node.spec.ready_within);
        node.started_at >= since
            && !node.has_died()
            && !nodes.has_recovered(node, until)
            && monotonic() < deadline
    }
}
