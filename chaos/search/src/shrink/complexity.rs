//! Complexity measure of a fault, which orders shrinking candidates.

use paxosctl_engine::fault::{
    FaultSpec, GroupMember, NodeSelector, ParamValue, Partition, PartitionShape, Selector,
};

/// Only variants with a lower complexity are tried in place of a fault.
pub(super) fn complexity(spec: &FaultSpec) -> u32 {
    let params = spec.non_default_params().map(|(_, value)| match value {
        ParamValue::Kinds(kinds) => kinds.len() as u32,
        ParamValue::Types(types) => types.len() as u32,
        _ => 1,
    });
    let on = match &spec.on {
        Selector::Nodes(nodes) => nodes_weight(nodes),
        Selector::Links(links) => {
            let links = links.iter();
            links
                .map(|link| nodes_weight(&link.from) + nodes_weight(&link.to))
                .sum()
        }
        Selector::Modes(modes) => modes
            .iter()
            .map(|mode| 1 + nodes_weight(&mode.servers))
            .sum(),
        Selector::Partition(Partition::Groups(groups)) => {
            groups.iter().map(|group| group_weight(group)).sum()
        }
        Selector::Partition(Partition::OneWay { from, to }) => {
            group_weight(from) + group_weight(to)
        }
        Selector::Partition(Partition::Shape(PartitionShape::Isolate(on))) => {
            NODE_SET_WEIGHT + nodes_weight(on)
        }
        Selector::Partition(Partition::Shape(_)) => SHAPE_WEIGHT,
        Selector::Calls(_) => 1,
    };
    on + params.sum::<u32>()
}

/// Weight of a keyword for a set of nodes: more than naming all of them.
const NODE_SET_WEIGHT: u32 = 20;
/// Weight of a partition shape: more than any explicit groups.
const SHAPE_WEIGHT: u32 = 10_000;

fn group_weight(group: &[GroupMember]) -> u32 {
    let members = group.iter();
    members
        .map(|member| match member {
            GroupMember::Rest => 1,
            GroupMember::Nodes(on) => nodes_weight(on),
        })
        .sum()
}

fn nodes_weight(on: &NodeSelector) -> u32 {
    match on {
        NodeSelector::Named(names) => names.len() as u32,
        NodeSelector::Role(selector) if selector.is_one_server() => 2,
        NodeSelector::Role(_) => NODE_SET_WEIGHT,
        NodeSelector::Balancer | NodeSelector::Caller | NodeSelector::Callee => 1,
        NodeSelector::Leader
        | NodeSelector::Follower
        | NodeSelector::Ahead
        | NodeSelector::ServerOf(_)
        | NodeSelector::Trigger => 2,
        NodeSelector::Random(count) => 1 + u32::from(*count),
        NodeSelector::Followers
        | NodeSelector::Servers
        | NodeSelector::Clients
        | NodeSelector::Rest => NODE_SET_WEIGHT,
        NodeSelector::All => NODE_SET_WEIGHT + 1,
        NodeSelector::Several(several) => 1 + several.iter().map(nodes_weight).sum::<u32>(),
    }
}
