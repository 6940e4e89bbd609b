//! Reorders messages on links: `reorder: {link: "s1 -> s2", within: 50ms}`.

use paxosctl_faults::link::{LinkFault, MAX_DELAY};

use super::link_common::{KINDS, PROBABILITY, SIDE, too_long};
use super::ports::PORT;
use super::{
    DefaultInRandom, DelayBound, FaultEffect, FaultGroup, FaultKind, ParamSpec, ParamType,
    ParamValue, SearchProfile, SelectorKind, SurvivesEntry,
};
use crate::units::micros;

pub static REORDER: FaultKind = FaultKind {
    keys: &[
        ParamSpec {
            needed: Some("set the reordering window: reorder: {link: \"s1 <-> s2\", within: 50ms}"),
            ..ParamSpec::new(
                "within",
                ParamType::Time,
                "Maximum time a message is held back, such as 50ms",
                |within| format!(" within {within}"),
            )
        },
        KINDS,
        PORT,
        PROBABILITY,
        SIDE,
    ],
    validate: |params| {
        let message = "the reordering window is too long".to_owned();
        too_long(params.time("within"), "within", message)
            .into_iter()
            .collect()
    },
    delay_bound: Some(DelayBound {
        longest: |params| params.time("within"),
        limit: MAX_DELAY,
    }),
    draw: Some(&|generator| {
        let within = ParamValue::Time(generator.millis(5, 50));
        let share = generator.percent(10, 60);
        let fault = generator.on_links()?.with_param("within", within);
        Some(fault.with_param("probability", share))
    }),
    in_random: DefaultInRandom::Always,
    synonyms: "reordering shuffle",
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Network),
        list_rank: 6,
    }),
    search: Some(SearchProfile {
        calibration_rank: 10,
        draw_rank: 10,
        weight: 2,
        parameters: |draw| {
            vec![
                ("within", ParamValue::Time(draw.duration(0.1, 3.0))),
                ("probability", ParamValue::percent(draw.percent)),
            ]
        },
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "reorder",
        "Reorder messages on links",
        SelectorKind::Links,
        &|params| {
            FaultEffect::Links(LinkFault::Reorder {
                within_us: micros(params.time("within")),
            })
        },
    )
};
