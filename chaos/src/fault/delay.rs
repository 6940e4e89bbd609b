//! Adds latency to links: `delay: {link: "s1 <-> s2", by: 150ms, jitter: 50ms, distribution: normal}`.

use std::time::Duration;

use paxosctl_faults::link::{Distribution, LinkFault, MAX_DELAY};
use rand::seq::IndexedRandom;

use super::link_common::{KINDS, PROBABILITY, SIDE, too_long};
use super::ports::PORT;
use super::search::millis;
use super::{
    DefaultInRandom, DelayBound, ErrorLocation, FaultEffect, FaultGenerator, FaultGroup, FaultKind,
    GeneratedFault, ParamError, ParamSpec, ParamType, ParamValue, Params, SearchProfile,
    SelectorKind, SurvivesEntry, variant_names,
};
use crate::units::format_duration;
use crate::units::micros;

pub static DELAY: FaultKind = FaultKind {
    keys: &[
        ParamSpec {
            needed: Some("set the delay: delay: {link: \"s1 <-> s2\", by: 150ms}"),
            ..ParamSpec::new(
                "by",
                ParamType::Time,
                "Added latency, such as 150ms",
                |by| format!(" by {by}"),
            )
        },
        ParamSpec::new(
            "jitter",
            ParamType::SomeTime,
            "Variation of the delay, in both directions",
            |jitter| format!(" ± {jitter}"),
        ),
        ParamSpec::new(
            "distribution",
            ParamType::Word {
                of: variant_names::<Distribution>,
                unknown: "unknown distribution `{}`",
            },
            "Distribution of the delay: {}",
            |distribution| format!(" {distribution}"),
        ),
        KINDS,
        PORT,
        PROBABILITY,
        SIDE,
    ],
    validate,
    delay_bound: Some(DelayBound {
        longest: max_delay,
        limit: MAX_DELAY,
    }),
    draw: Some(&draw),
    in_random: DefaultInRandom::Always,
    synonyms: "latency lag slow network-delay network-latency netem",
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Network),
        list_rank: 3,
    }),
    search: Some(SearchProfile {
        calibration_rank: 8,
        draw_rank: 8,
        weight: 3,
        parameters: |draw| {
            let by = draw.seconds(0.05, 1.5);
            vec![
                ("by", ParamValue::Time(millis(by))),
                ("jitter", ParamValue::Time(millis(by / 2.0))),
            ]
        },
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "delay",
        "Delay messages on links",
        SelectorKind::Links,
        &|params| {
            FaultEffect::Links(LinkFault::Delay {
                by_us: micros(params.time("by")),
                jitter_us: micros(params.time("jitter")),
                distribution: distribution(params),
            })
        },
    )
};

fn distribution(params: &Params) -> Distribution {
    params.variant("distribution").unwrap_or_default()
}

fn max_delay(params: &Params) -> Duration {
    let (by, jitter) = (params.time("by"), params.time("jitter"));
    Duration::from_micros(distribution(params).max_us(micros(by), micros(jitter)))
}

fn validate(params: &Params) -> Vec<ParamError> {
    let (by, jitter) = (params.time("by"), params.time("jitter"));
    let early = (jitter > by).then(|| {
        let help = format!(
            "a delay cannot be negative: the maximum is {}",
            format_duration(by)
        );
        ParamError::new(
            ErrorLocation::Value("jitter"),
            "`jitter` is greater than `by`",
            help,
        )
    });
    let is_uniform = distribution(params) == Distribution::Uniform;
    let alone = (jitter.is_zero() && !is_uniform).then(|| {
        let help = "set the variation of the delay: jitter: 50ms";
        ParamError::new(
            ErrorLocation::Key("distribution"),
            "`distribution` needs `jitter`",
            help,
        )
    });
    let max_delay = max_delay(params);
    let message = format!(
        "a message could be delayed by {}",
        format_duration(max_delay)
    );
    let late = too_long(max_delay, "by", message);
    early.into_iter().chain(alone).chain(late).collect()
}

fn draw(draw: &mut FaultGenerator) -> Option<GeneratedFault> {
    let by = draw.millis(5, 60);
    let jitter = draw.between((Duration::ZERO, by));
    let distributions = variant_names::<Distribution>();
    let distribution = match *distributions.choose(&mut draw.rng)? {
        _ if jitter.is_zero() => distributions[0],
        distribution => distribution,
    };
    let fault = draw.on_links()?.with_param("by", ParamValue::Time(by));
    let fault = fault.with_param("jitter", ParamValue::Time(jitter));
    Some(fault.with_param("distribution", ParamValue::Word(distribution)))
}
