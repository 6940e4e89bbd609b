//! Drops messages on links: `drop: {link: "s1 -> s2", probability: 20%}`.

use paxosctl_faults::link::LinkFault;

use super::link_common::{KINDS, PROBABILITY, SIDE};
use super::ports::PORT;
use super::{
    DefaultInRandom, FaultEffect, FaultGroup, FaultKind, ParamValue, SearchProfile, SelectorKind,
    SurvivesEntry,
};

pub static DROP: FaultKind = FaultKind {
    keys: &[KINDS, PORT, PROBABILITY, SIDE],
    draw: Some(&|generator| {
        let share = generator.percent(5, 30);
        Some(generator.on_links()?.with_param("probability", share))
    }),
    in_random: DefaultInRandom::Always,
    synonyms: "loss packet-loss network-loss flaky packet",
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Network),
        list_rank: 4,
    }),
    search: Some(SearchProfile {
        calibration_rank: 9,
        draw_rank: 9,
        weight: 2,
        parameters: |draw| vec![("probability", ParamValue::percent(draw.percent))],
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "drop",
        "Drop messages on links",
        SelectorKind::Links,
        &|_| FaultEffect::Links(LinkFault::Drop),
    )
};
