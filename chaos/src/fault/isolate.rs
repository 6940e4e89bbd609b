//! Cuts nodes off from all others: `isolate: s2`, short for `partition: "isolate(s2)"`.

use paxosctl_tables::link::LinkFault;

use super::ports::PORT;
use super::{
    DefaultInRandom, FaultEffect, FaultKind, FaultSpec, GeneratedFault, Partition, PartitionShape,
    Selector, SelectorKind,
};

pub(super) static ISOLATE: FaultKind = FaultKind {
    keys: &[PORT],
    draw: Some(|generator| {
        let (nodes, cost) = generator.pick_servers(generator.room.min(1))?;
        let alone = Selector::Partition(Partition::Shape(PartitionShape::Isolate(nodes)));
        let spec = FaultSpec::new(generator.kind, alone);
        (generator.servers > 1).then_some(GeneratedFault { spec, cost })
    }),
    in_random: DefaultInRandom::Always,
    ..FaultKind::new(
        "isolate",
        "Partition nodes from all other nodes",
        SelectorKind::Alone,
        |_| FaultEffect::Links(LinkFault::Drop),
    )
};
