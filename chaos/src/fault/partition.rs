//! Partitions the network: `partition: "leader | rest"`.

use paxosctl_tables::link::LinkFault;
use rand::seq::IndexedRandom;

use super::ports::PORT;
use super::{
    DefaultInRandom, FaultEffect, FaultGenerator, FaultKind, FaultSpec, GeneratedFault,
    GroupMember, Partition, PartitionShape, Selector, SelectorKind,
};

pub(super) static PARTITION: FaultKind = FaultKind {
    keys: &[PORT],
    draw: Some(draw),
    in_random: DefaultInRandom::Always,
    ..FaultKind::new(
        "partition",
        "Partition the network into groups of nodes",
        SelectorKind::Groups,
        |_| FaultEffect::Links(LinkFault::Drop),
    )
};

fn draw(draw: &mut FaultGenerator) -> Option<GeneratedFault> {
    let servers = draw.servers;
    let leader = || vec![GroupMember::Nodes(draw.leader())];
    let rest = || vec![GroupMember::Rest];
    let mut choices = Vec::new();
    if servers > 1 {
        choices.push((Partition::Groups(vec![leader(), rest()]), 1));
        for (from, to) in [(leader(), rest()), (rest(), leader())] {
            choices.push((Partition::OneWay { from, to }, 1));
        }
        choices.push((Partition::Shape(PartitionShape::Halves), servers / 2));
    }
    if servers > 2 {
        // These use the whole fault budget: a concurrent failure could hit the server in the middle.
        let full_budget = (servers - 1) / 2;
        choices.push((Partition::Shape(PartitionShape::Bridge(None)), full_budget));
        choices.push((
            Partition::Shape(PartitionShape::MajoritiesRing),
            full_budget,
        ));
        // In a longer chain no server reaches a quorum.
        let cost = if servers <= 5 { full_budget } else { servers };
        choices.push((Partition::Shape(PartitionShape::Chain(Vec::new())), cost));
    }
    choices.retain(|(_, cost)| *cost <= draw.room);
    let (partition, cost) = choices.choose(&mut draw.rng)?.clone();
    let spec = FaultSpec::new(draw.kind, Selector::Partition(partition));
    Some(GeneratedFault { spec, cost })
}
