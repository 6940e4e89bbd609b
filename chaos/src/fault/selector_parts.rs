//! Traversal of the node selectors within a fault's selector.

use super::{
    CallSelector, FaultSpec, GroupMember, NodeSelector, Partition, PartitionShape, Selector,
};

impl Selector {
    /// Calls `visit` for each node selector, with lists taken apart. `rest` and whole-cluster shapes have none.
    pub(crate) fn each_part(&mut self, visit: &mut dyn FnMut(&mut NodeSelector)) {
        let members: Vec<&mut Vec<GroupMember>> = match self {
            Selector::Nodes(nodes)
            | Selector::Partition(Partition::Shape(
                PartitionShape::Isolate(nodes) | PartitionShape::Bridge(Some(nodes)),
            )) => return each_in(nodes, visit),
            Selector::Links(links) => {
                let ends = links
                    .iter_mut()
                    .flat_map(|link| [&mut link.from, &mut link.to]);
                return ends.for_each(|nodes| each_in(nodes, visit));
            }
            Selector::Modes(modes) => {
                return modes
                    .iter_mut()
                    .for_each(|mode| each_in(&mut mode.servers, visit));
            }
            Selector::Partition(Partition::Shape(_)) | Selector::Calls(_) => return,
            Selector::Partition(Partition::Groups(groups)) => groups.iter_mut().collect(),
            Selector::Partition(Partition::OneWay { from, to }) => vec![from, to],
        };
        for member in members.into_iter().flatten() {
            if let GroupMember::Nodes(nodes) = member {
                each_in(nodes, visit);
            }
        }
    }

    /// Whether the selector depends on the event that fires the fault's trigger.
    pub fn uses_trigger(&self) -> bool {
        self.uses_call() || self.parts().contains(&NodeSelector::Trigger)
    }

    /// Whether `call()`, `caller()` or `callee()` occurs anywhere in the selector.
    pub fn uses_call(&self) -> bool {
        let is_end =
            |nodes: &NodeSelector| matches!(nodes, NodeSelector::Caller | NodeSelector::Callee);
        *self == Selector::Calls(CallSelector::Held) || self.parts().iter().any(is_end)
    }

    /// The parts that select leaders. If there are any, `followers` refers to them.
    pub(crate) fn leaders(&self) -> Vec<NodeSelector> {
        let mut parts = self.parts();
        parts.retain(|nodes| match nodes {
            NodeSelector::Role(role) => role.is_leader(),
            nodes => *nodes == NodeSelector::Leader,
        });
        parts
    }

    /// The node selectors that [`Selector::each_part`] visits.
    pub(crate) fn parts(&self) -> Vec<NodeSelector> {
        let mut parts = Vec::new();
        self.clone()
            .each_part(&mut |nodes| parts.push(nodes.clone()));
        parts
    }
}

fn each_in(nodes: &mut NodeSelector, visit: &mut dyn FnMut(&mut NodeSelector)) {
    match nodes {
        NodeSelector::Several(several) => several.iter_mut().for_each(|one| each_in(one, visit)),
        one => visit(one),
    }
}

impl FaultSpec {
    /// Whether the target refers to the plain `leader`. `followers` does, unless the fault names the leader of a role or key.
    pub(crate) fn needs_tracked_leader(&self) -> bool {
        let parts = self.on.parts();
        let has_followers =
            parts.contains(&NodeSelector::Follower) || parts.contains(&NodeSelector::Followers);
        parts.contains(&NodeSelector::Leader) || (has_followers && self.on.leaders().is_empty())
    }

    /// Whether the fault's selector has the name of a node that satisfies `predicate`.
    pub fn names_node(&self, predicate: &dyn Fn(&str) -> bool) -> bool {
        self.on.parts().iter().any(|nodes| match nodes {
            NodeSelector::Named(names) => names.iter().any(|name| predicate(name)),
            _ => false,
        })
    }
}
