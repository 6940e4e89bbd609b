//! Slows down fsync: `slow_disk: {node: s2, by: 20ms, jitter: 10ms, probability: 50%}`.

use std::time::Duration;

use paxosctl_faults::host::{HostFault, MAX_SYNC_DELAY};

use super::disk_common::{DISKLESS, FILE};
use super::{
    DefaultInRandom, DelayBound, ErrorLocation, FaultEffect, FaultGroup, FaultKind, ParamError,
    ParamSpec, ParamType, ParamValue, Params, SearchProfile, SelectorKind, SurvivesEntry,
};
use crate::units::micros;

pub static SLOW_DISK: FaultKind = FaultKind {
    keys: &[
        ParamSpec {
            needed: Some("set the added fsync latency: slow_disk: {node: …, by: 20ms}"),
            ..ParamSpec::new(
                "by",
                ParamType::Time,
                "Added fsync latency, such as 20ms",
                |by| format!(" by {by}"),
            )
        },
        ParamSpec::new(
            "jitter",
            ParamType::SomeTime,
            "Variation of the latency, in both directions",
            |jitter| format!(" ± {jitter}"),
        ),
        ParamSpec::new(
            "probability",
            ParamType::Share,
            "Fraction of syncs affected, such as 50%",
            |share| format!(", {share} of syncs"),
        ),
        FILE,
    ],
    validate,
    delay_bound: Some(DelayBound {
        longest: max_delay,
        limit: MAX_SYNC_DELAY,
    }),
    not_for: DISKLESS,
    draw: Some(&|generator| {
        let by = generator.millis(1, 40);
        let jitter = generator.between((Duration::ZERO, by));
        let share = generator.percent(20, 100);
        let fault = generator
            .on_one_server()?
            .with_param("by", ParamValue::Time(by));
        let fault = fault.with_param("jitter", ParamValue::Time(jitter));
        Some(fault.with_param("probability", share))
    }),
    in_random: DefaultInRandom::InTheChat,
    synonyms: "io-latency io-delay disk-latency disk-delay slow-io slow-fsync io-chaos",
    // A slow disk only makes a process slow.
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Process),
        list_rank: 4,
    }),
    search: Some(SearchProfile {
        calibration_rank: 13,
        draw_rank: 13,
        weight: 2,
        parameters: |draw| vec![("by", ParamValue::Time(draw.duration(0.02, 0.6)))],
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "slow_disk",
        "Add latency to servers' fsync calls",
        SelectorKind::Servers,
        &|params| {
            FaultEffect::Machine(HostFault::SlowSync {
                by_us: micros(params.time("by")),
                jitter_us: micros(params.time("jitter")),
                probability: params.share("probability"),
            })
        },
    )
};

fn max_delay(params: &Params) -> Duration {
    params.time("by") + params.time("jitter")
}

fn validate(params: &Params) -> Vec<ParamError> {
    let (at, message, help) = if params.time("jitter") > params.time("by") {
        (
            "jitter",
            "`jitter` is greater than `by`",
            "a delay cannot be negative; reduce `jitter`",
        )
    } else if max_delay(params) > MAX_SYNC_DELAY {
        (
            "by",
            "a sync can be delayed by at most one minute",
            "for a disk that hangs until the heal, use `hang_disk`: {for: 2m, hang_disk: leader}; in the chat, set `by: 1m` and a shorter `for`",
        )
    } else {
        return Vec::new();
    };
    vec![ParamError::new(ErrorLocation::Value(at), message, help)]
}
