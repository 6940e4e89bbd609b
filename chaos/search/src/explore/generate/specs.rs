//! Constructors of the faults that the generators schedule, and of their links and partitions.

use std::time::Duration;

use paxosctl_engine::fault::NodeSelector::{Rest, Servers};
use paxosctl_engine::fault::delay::DELAY;
use paxosctl_engine::fault::restart::RESTART;
use paxosctl_engine::fault::slow_disk::SLOW_DISK;
use paxosctl_engine::fault::step::STEP;
use paxosctl_engine::fault::{
    FaultKind, FaultSpec, GroupMember, LinkSelector, NodeSelector, ParamValue, Partition,
    PartitionShape, Selector, SelectorKind,
};
use paxosctl_engine::system::Release;

/// The messages between a target and the other servers that a fault affects.
#[derive(Debug, Clone, Copy)]
pub(super) enum Direction {
    Outbound,
    Inbound,
    Both,
}

impl Direction {
    pub fn links(self, target: &NodeSelector) -> Selector {
        match self {
            Direction::Outbound => link(target, &Rest),
            Direction::Inbound => link(&Rest, target),
            Direction::Both => both_ways(target, &Rest),
        }
    }

    pub fn cut(self, target: &NodeSelector) -> FaultSpec {
        match self {
            Direction::Outbound => cut_one_way(target, &Rest),
            Direction::Inbound => cut_one_way(&Rest, target),
            Direction::Both => partition([target, &Rest]),
        }
    }
}

fn link_selector(from: &NodeSelector, to: &NodeSelector) -> LinkSelector {
    let (from, to) = (from.clone(), to.clone());
    LinkSelector { from, to }
}

/// `from -> to`
pub(super) fn link(from: &NodeSelector, to: &NodeSelector) -> Selector {
    Selector::Links(vec![link_selector(from, to)])
}

/// `one <-> other`
pub(super) fn both_ways(one: &NodeSelector, other: &NodeSelector) -> Selector {
    Selector::Links(vec![link_selector(one, other), link_selector(other, one)])
}

/// All links between servers.
pub(super) fn peer_links() -> Selector {
    both_ways(&Servers, &Servers)
}

fn group(nodes: &NodeSelector) -> Vec<GroupMember> {
    match nodes {
        Rest => vec![GroupMember::Rest],
        nodes => vec![GroupMember::Nodes(nodes.clone())],
    }
}

/// Cuts each side from every other side.
pub(super) fn partition<'a>(sides: impl IntoIterator<Item = &'a NodeSelector>) -> FaultSpec {
    FaultSpec::cut(Partition::Groups(sides.into_iter().map(group).collect()))
}

/// Drops what `from` sends to `to`.
pub(super) fn cut_one_way(from: &NodeSelector, to: &NodeSelector) -> FaultSpec {
    let (from, to) = (group(from), group(to));
    FaultSpec::cut(Partition::OneWay { from, to })
}

pub(super) fn shaped_partition(shape: PartitionShape) -> FaultSpec {
    FaultSpec::cut(Partition::Shape(shape))
}

/// A fault with default parameters on `target`. A partition cuts the target from the other servers.
pub(super) fn on(kind: &'static FaultKind, target: &NodeSelector) -> FaultSpec {
    match kind.target {
        SelectorKind::Groups => Direction::Both.cut(target),
        SelectorKind::Alone => shaped_partition(PartitionShape::Isolate(target.clone())),
        _ => FaultSpec::new(kind, Selector::Nodes(target.clone())),
    }
}

pub(super) fn delay(links: Selector, by: Duration) -> FaultSpec {
    FaultSpec::new(&DELAY, links).with_param("by", ParamValue::Time(by))
}

pub(super) fn slow_disk(target: &NodeSelector, by: Duration) -> FaultSpec {
    on(&SLOW_DISK, target).with_param("by", ParamValue::Time(by))
}

/// Limits a disk fault to the files that match a pattern.
pub(super) fn only_files(fault: FaultSpec, pattern: &str) -> FaultSpec {
    fault.with_param("file", ParamValue::Text(pattern.to_owned()))
}

pub(super) fn operator_action(name: &str, target: &NodeSelector) -> FaultSpec {
    on(&STEP, target).with_param("step", ParamValue::Text(name.to_owned()))
}

/// A restart that starts this release.
pub(in crate::explore) fn restart(servers: Selector, release: Release) -> FaultSpec {
    let program = ParamValue::Text(release.placeholder().to_owned());
    FaultSpec::new(&RESTART, servers).with_param("program", program)
}
