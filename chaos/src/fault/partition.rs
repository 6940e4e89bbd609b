//! Partitions the network: `partition: "leader | rest"`.

use paxosctl_faults::link::LinkFault;
use rand::seq::IndexedRandom;

use super::ports::PORT;
use super::{
    DefaultInRandom, EventWeights, FaultEffect, FaultGenerator, FaultGroup, FaultKind, FaultSpec,
    GeneratedFault, GroupMember, Partition, PartitionShape, SearchProfile, Selector, SelectorKind,
    SurvivesEntry,
};

pub static PARTITION: FaultKind = FaultKind {
    keys: &[PORT],
    draw: Some(&draw),
    in_random: DefaultInRandom::Always,
    synonyms: "cut split split-brain netsplit network-partition start-partition partitioner partition-halves \
        partition-random-halves partition-majorities-ring",
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Network),
        list_rank: 1,
    }),
    search: Some(SearchProfile {
        calibration_rank: 2,
        draw_rank: 2,
        weight: 12,
        is_essential: true,
        hits_all: false,
        at_events: EventWeights::new(10, 5, 2),
        lasts_at_event: (0.5, 2.5),
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "partition",
        "Partition the network into groups of nodes",
        SelectorKind::Groups,
        &|_| FaultEffect::Links(LinkFault::Drop),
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
