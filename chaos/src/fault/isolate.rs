//! Cuts nodes off from all others: `isolate: s2`, short for `partition: "isolate(s2)"`.

use paxosctl_faults::link::LinkFault;

use super::ports::PORT;
use super::{
    DefaultInRandom, FaultEffect, FaultGroup, FaultKind, FaultSpec, GeneratedFault, Partition,
    PartitionShape, SearchProfile, Selector, SelectorKind, SurvivesEntry,
};

pub static ISOLATE: FaultKind = FaultKind {
    keys: &[PORT],
    draw: Some(&|generator| {
        let (nodes, cost) = generator.pick_servers(generator.room.min(1))?;
        let alone = Selector::Partition(Partition::Shape(PartitionShape::Isolate(nodes)));
        let spec = FaultSpec::new(generator.kind, alone);
        (generator.servers > 1).then_some(GeneratedFault { spec, cost })
    }),
    in_random: DefaultInRandom::Always,
    synonyms: "disconnect blackhole partition-one partition-random-node partition-node",
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Network),
        list_rank: 2,
    }),
    search: Some(SearchProfile {
        calibration_rank: 7,
        draw_rank: 6,
        weight: 2,
        hits_all: false,
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "isolate",
        "Partition nodes from all other nodes",
        SelectorKind::Alone,
        &|_| FaultEffect::Links(LinkFault::Drop),
    )
};
