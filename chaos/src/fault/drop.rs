//! Drops messages on links: `drop: {link: "s1 -> s2", probability: 20%}`.

use paxosctl_tables::link::LinkFault;

use super::link_common::{KINDS, PROBABILITY, SIDE};
use super::ports::PORT;
use super::{DefaultInRandom, FaultEffect, FaultKind, SelectorKind};

pub(super) static DROP: FaultKind = FaultKind {
    keys: &[KINDS, PORT, PROBABILITY, SIDE],
    draw: Some(|generator| {
        let share = generator.percent(5, 30);
        Some(generator.on_links()?.with_param("probability", share))
    }),
    in_random: DefaultInRandom::Always,
    ..FaultKind::new(
        "drop",
        "Drop messages on links",
        SelectorKind::Links,
        |_| FaultEffect::Links(LinkFault::Drop),
    )
};
