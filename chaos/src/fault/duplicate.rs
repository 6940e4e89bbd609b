//! Duplicates messages on links: `duplicate: {link: "s1 -> s2", copies: 3}`.

use paxosctl_faults::link::{LinkFault, MAX_COPIES};
use rand::RngExt;

use super::link_common::{KINDS, PROBABILITY, SIDE};
use super::ports::PORT;
use super::{
    DefaultInRandom, FaultEffect, FaultGroup, FaultKind, ParamSpec, ParamType, ParamValue,
    SearchProfile, SelectorKind, SurvivesEntry,
};

pub static DUPLICATE: FaultKind = FaultKind {
    keys: &[
        ParamSpec::new(
            "copies",
            ParamType::Count {
                least: 2,
                most: MAX_COPIES,
            },
            "Total copies of each message (default: 2)",
            |copies| format!(" into {copies}"),
        ),
        KINDS,
        PORT,
        PROBABILITY,
        SIDE,
    ],
    draw: Some(&|generator| {
        let copies = ParamValue::Count(generator.rng.random_range(2..=4));
        let share = generator.percent(10, 60);
        let fault = generator.on_links()?.with_param("copies", copies);
        Some(fault.with_param("probability", share))
    }),
    in_random: DefaultInRandom::Always,
    synonyms: "dup duplication network-duplicate",
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Network),
        list_rank: 5,
    }),
    search: Some(SearchProfile {
        calibration_rank: 11,
        draw_rank: 11,
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "duplicate",
        "Duplicate messages on links",
        SelectorKind::Links,
        &|params| {
            let copies = params.count("copies");
            FaultEffect::Links(LinkFault::Duplicate { copies })
        },
    )
};
