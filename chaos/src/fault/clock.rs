//! Clock skew: `clock: {node: s2, jump: -30s}`, or `clock: {node: s2, rate: 1.5}`.

use std::time::Duration;

use paxosctl_faults::host::{ClockRate, HostFault};
use rand::RngExt;

use super::{
    DefaultInRandom, ErrorLocation, FaultEffect, FaultGenerator, FaultKind, GeneratedFault,
    ParamError, ParamSpec, ParamType, ParamValue, Params, SearchProfile, SelectorKind,
    SurvivesEntry, SystemClass,
};
use crate::units::signed_micros;

pub(super) const RATE: ParamSpec = ParamSpec::new(
    "rate",
    ParamType::Rate,
    "Clock rate or drift, such as 1.5 or +200ppm",
    |rate| format!(" rate {rate}"),
);

pub static CLOCK: FaultKind = FaultKind {
    keys: &[
        ParamSpec::new(
            "jump",
            ParamType::Jump,
            "Clock offset, such as 30s, -30s or 15d",
            |jump| match jump.starts_with('-') {
                true => format!(" jump {jump}"),
                false => format!(" jump +{jump}"),
            },
        ),
        RATE,
    ],
    validate,
    not_for: &[(
        SystemClass::Maelstrom,
        "Maelstrom nodes all share the machine's clock",
    )],
    draw: Some(&draw),
    in_random: DefaultInRandom::InTheChat,
    synonyms: "clock-skew skew clock-drift drift clock-jump clock-bump bump-clock bump strobe strobe-clock \
        clock-strobe clock-scrambler time-skew time-chaos time-shift time-offset faketime",
    survives: Some(SurvivesEntry {
        group: None,
        list_rank: 1,
    }),
    search: Some(SearchProfile {
        calibration_rank: 16,
        draw_rank: 16,
        weight: 2,
        hits_all: false,
        parameters: |draw| {
            let back = draw.rng.random_bool(0.5);
            let by = draw.duration(2.0, 100.0);
            vec![("jump", ParamValue::Jump { by, back })]
        },
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "clock",
        "Skew servers' clocks",
        SelectorKind::AllServers,
        &effect,
    )
};

fn effect(params: &Params) -> FaultEffect {
    let jump_us = match params.get("jump") {
        Some(ParamValue::Jump { by, back }) => signed_micros(*by, *back),
        _ => 0,
    };
    let rate = match params.get("rate") {
        Some(ParamValue::Rate(rate)) => *rate,
        _ => ClockRate::TRUE,
    };
    FaultEffect::Machine(HostFault::Clock { jump_us, rate })
}

fn validate(params: &Params) -> Vec<ParamError> {
    let (at, message, help) = match (params.get("jump"), params.get("rate")) {
        (Some(_), None) | (None, Some(_)) => return Vec::new(),
        (Some(_), Some(_)) => (
            ErrorLocation::Key("rate"),
            "one clock fault cannot have both `jump` and `rate`",
            "use two faults with the same `at`; both then apply",
        ),
        (None, None) => (
            ErrorLocation::Verb,
            "a clock fault needs `jump` or `rate`",
            "set an offset (jump: 30s or jump: -30s) or a rate (rate: 1.5)",
        ),
    };
    vec![ParamError::new(at, message, help)]
}

fn draw(draw: &mut FaultGenerator) -> Option<GeneratedFault> {
    let (key, value) = if draw.rng.random() {
        let by = draw.between((Duration::from_secs(1), Duration::from_secs(60)));
        let back = draw.rng.random();
        ("jump", ParamValue::Jump { by, back })
    } else {
        let permille = if draw.rng.random() {
            300..=900
        } else {
            1100..=3000
        };
        let rate = ClockRate::from_millionths(1000 * draw.rng.random_range(permille));
        ("rate", ParamValue::Rate(rate))
    };
    Some(draw.on_one_server()?.with_param(key, value))
}
