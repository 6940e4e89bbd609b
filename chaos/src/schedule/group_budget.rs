//! The fault budget of a system with roles or shards: each group has its own, and a random fault stays within one group.

use std::collections::BTreeSet;
use std::time::Duration;

use paxosctl_faults::link::LinkFault;
use rand::seq::IndexedRandom;

use super::ResolvedTarget;
use super::budget::FaultBudget;
use crate::fault::{
    FaultEffect, FaultGenerator, FaultSpec, GeneratedFault, GroupMember, NodeSelector, Partition,
    PartitionShape, Pick, RoleSelector, Selector,
};
use crate::name::server_of;
use crate::plan::Plan;
use crate::system::{Group, Layout};

/// One budget for each group whose quorum the system needs.
#[derive(Debug)]
pub(super) struct GroupBudgets {
    layout: Layout,
    /// The replication groups for which `leader of …` always resolves.
    led: Vec<String>,
    budgets: Vec<(Group, FaultBudget)>,
}

impl GroupBudgets {
    /// Creates the budgets with the worst-case cost of the plan's faults already spent. `None` for a system of
    /// identical servers.
    pub fn new(plan: &Plan, seed: u64) -> Option<GroupBudgets> {
        let layout = Some(plan.layout()).filter(|layout| layout.is_structured)?;
        let description = plan.system.description()?;
        let budget = |group: &Group| {
            let cost =
                |spec: &FaultSpec, resolved: &ResolvedTarget| cost(spec, resolved, group, &layout);
            let budget = FaultBudget::with_costs(plan, seed, group.tolerates, &cost);
            (group.clone(), budget)
        };
        // The system's own probe may name a server of any group that serves clients.
        let serving = layout
            .groups
            .iter()
            .filter(|group| group.serves_clients)
            .count();
        let has_probe = |group: &Group| {
            description
                .role(&group.role)
                .is_some_and(|role| role.leader.is_some())
        };
        let led = layout.groups.iter();
        let led = led.filter(|group| group.has_leader && (serving == 1 || has_probe(group)));
        Some(GroupBudgets {
            budgets: layout.quorums().map(budget).collect(),
            led: led.map(|group| group.name.clone()).collect(),
            layout,
        })
    }

    /// Generates a fault of the generator's kind in one group that can afford it, and spends its cost.
    pub fn generate(
        &mut self,
        draw: &mut FaultGenerator,
        from: Duration,
        to: Duration,
    ) -> Option<FaultSpec> {
        let groups = self.layout.groups.iter();
        let mut groups: Vec<(&Group, usize)> = groups
            .map(|group| (group, self.remaining(group, from, to)))
            .collect();
        // Faults that cost nothing need no room.
        if groups.iter().any(|(_, room)| *room > 0) {
            groups.retain(|(_, room)| *room > 0);
        }
        let (group, room) = *groups.choose(&mut draw.rng)?;
        let whole_cluster = (draw.servers, draw.has_leader);
        (draw.servers, draw.has_leader) = (group.servers.len(), self.led.contains(&group.name));
        draw.room = room;
        let generated = draw.kind.draw.and_then(|generate| generate(draw));
        (draw.servers, draw.has_leader) = whole_cluster;
        let GeneratedFault { mut spec, cost } = generated?;
        confine(&mut spec.on, group, cost);
        for (quorum, budget) in &mut self.budgets {
            if includes(quorum, group) {
                budget.spend(from, to, cost);
            }
        }
        Some(spec)
    }

    /// Spends the cost of a fault that may strike any group.
    pub fn spend_everywhere(&mut self, from: Duration, to: Duration, cost: usize) {
        for (_, budget) in &mut self.budgets {
            budget.spend(from, to, cost);
        }
    }

    fn remaining(&self, group: &Group, from: Duration, to: Duration) -> usize {
        let budgets = self
            .budgets
            .iter()
            .filter(|(quorum, _)| includes(quorum, group));
        let remaining = budgets.map(|(_, budget)| budget.remaining(from, to));
        remaining.min().unwrap_or(0)
    }
}

fn includes(quorum: &Group, group: &Group) -> bool {
    quorum.name == group.name || quorum.name == group.role
}

/// Rewrites a selector that was generated for a cluster of the group's size, so that it harms only this group.
fn confine(selector: &mut Selector, group: &Group, cost: usize) {
    // These shapes span the whole cluster, so cut off as many servers of the group instead.
    if let Selector::Partition(Partition::Shape(shape)) = selector
        && !matches!(shape, PartitionShape::Isolate(_))
    {
        let cut_off = GroupMember::Nodes(NodeSelector::Random(cost.max(1) as u16));
        *selector = Selector::Partition(Partition::Groups(vec![
            vec![cut_off],
            vec![GroupMember::Rest],
        ]));
    }
    selector.each_part(&mut |nodes| {
        let pick = match nodes {
            NodeSelector::Leader => Pick::Leader,
            NodeSelector::Follower => Pick::Follower,
            NodeSelector::Random(count) => Pick::Random(*count),
            _ => return,
        };
        let group = group.name.clone();
        *nodes = NodeSelector::Role(RoleSelector::Of { pick, group });
    });
}

/// The largest number of the group's servers that a fault can make unavailable. `resolved` is one possible target.
fn cost(spec: &FaultSpec, resolved: &ResolvedTarget, group: &Group, layout: &Layout) -> usize {
    let servers: Vec<&String> = layout.groups.iter().flat_map(|it| &it.servers).collect();
    let harmed: BTreeSet<&str> = match (spec.effect(), resolved) {
        (FaultEffect::Links(fault), _) if fault != LinkFault::Drop || spec.is_partial() => {
            return 0;
        }
        (_, ResolvedTarget::Links(cut)) => {
            let cut: BTreeSet<(&str, &str)> =
                cut.iter().map(|(from, to)| (&**from, &**to)).collect();
            let is_linked = |one: usize, other: usize| {
                let (one, other) = (&**servers[one], &**servers[other]);
                !cut.contains(&(one, other)) && !cut.contains(&(other, one))
            };
            let sides = Layout::fully_connected(servers.len(), is_linked).into_iter();
            let largest = sides.max_by_key(Vec::len).unwrap_or_default();
            let outside = (0..servers.len()).filter(|index| !largest.contains(index));
            outside.map(|index| &**servers[index]).collect()
        }
        (_, ResolvedTarget::Nodes(nodes)) => {
            let nodes = nodes.iter().map(|node| server_of(node));
            nodes
                .filter(|node| layout.group_of(node).is_some())
                .collect()
        }
        (_, ResolvedTarget::Modes(_)) => return 0,
    };
    let in_group = harmed
        .iter()
        .filter(|server| group.contains(server))
        .count();
    match may_move_into(&spec.on, group, layout) {
        true => harmed.len().min(group.servers.len()),
        false => in_group,
    }
}

/// Whether a selector that is resolved at injection time may then match other servers of this group.
fn may_move_into(selector: &Selector, group: &Group, layout: &Layout) -> bool {
    let is_random_shape = matches!(selector, Selector::Partition(Partition::Shape(shape)) if !matches!(shape, PartitionShape::Isolate(_)));
    is_random_shape
        || selector.parts().iter().any(|nodes| match nodes {
            NodeSelector::Role(RoleSelector::Of {
                pick: Pick::All, ..
            }) => false,
            NodeSelector::Role(RoleSelector::Of { group: name, .. }) => (layout.find(name))
                .is_some_and(|scope| scope.servers.iter().any(|server| group.contains(server))),
            NodeSelector::Role(
                RoleSelector::KeyLeader(_)
                | RoleSelector::KeyFollower(_)
                | RoleSelector::KeyFollowers(_),
            ) => true,
            _ => !matches!(
                nodes,
                NodeSelector::Named(_)
                    | NodeSelector::Servers
                    | NodeSelector::Clients
                    | NodeSelector::All
                    | NodeSelector::Rest
            ),
        })
}
