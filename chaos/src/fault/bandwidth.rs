//! Limits the bandwidth of links: `bandwidth: {link: "s1 -> s2", to: 1MB/s}`.

use std::num::NonZeroU64;

use paxosctl_faults::link::LinkFault;
use rand::RngExt;

use super::ports::PORT;
use super::{
    FaultEffect, FaultGroup, FaultKind, ParamSpec, ParamType, ParamValue, SearchProfile,
    SelectorKind, SurvivesEntry,
};

pub static BANDWIDTH: FaultKind = FaultKind {
    keys: &[
        ParamSpec {
            needed: Some("set the limit: bandwidth: {link: …, to: 1MB/s}"),
            ..ParamSpec::new(
                "to",
                ParamType::ByteRate,
                "Bandwidth of each link, such as 1MB/s or 10Mbit/s",
                |to| format!(" to {to}"),
            )
        },
        PORT,
    ],
    draw: Some(&|generator| {
        let to = ParamValue::ByteRate(32_000 << generator.rng.random_range(0..=5));
        Some(generator.on_links()?.with_param("to", to))
    }),
    synonyms: "throttle rate-limit network-bandwidth",
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Network),
        list_rank: 9,
    }),
    search: Some(SearchProfile {
        calibration_rank: 15,
        draw_rank: 15,
        parameters: |draw| {
            let kilobytes = draw.between(10.0, 200.0).round() as u64;
            vec![("to", ParamValue::ByteRate(kilobytes * 1000))]
        },
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "bandwidth",
        "Limit the bandwidth of links",
        SelectorKind::Links,
        &|params| {
            let bytes_per_s = NonZeroU64::new(params.bytes("to")).unwrap_or(NonZeroU64::MIN);
            FaultEffect::Links(LinkFault::Bandwidth { bytes_per_s })
        },
    )
};
