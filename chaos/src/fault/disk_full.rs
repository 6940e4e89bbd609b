//! Fills a disk: `disk_full: s3`, or with some free space left: `disk_full: {node: s3, after: 64KiB}`.

use paxosctl_faults::host::HostFault;
use rand::RngExt;

use super::disk_common::{DISKLESS, FILE};
use super::{
    DefaultInRandom, EventWeights, FaultEffect, FaultKind, ParamSpec, ParamType, ParamValue,
    SearchProfile, SelectorKind, SurvivesEntry,
};

pub static DISK_FULL: FaultKind = FaultKind {
    keys: &[
        ParamSpec::new(
            "after",
            ParamType::Bytes,
            "Free space left, such as 64KiB (default: none)",
            |bytes| format!(" after {bytes}"),
        ),
        FILE,
    ],
    not_for: DISKLESS,
    draw: Some(&|generator| {
        let after = ParamValue::Bytes(generator.rng.random_range(0..=32) << 10);
        Some(generator.on_one_server()?.with_param("after", after))
    }),
    in_random: DefaultInRandom::InTheChat,
    synonyms: "fill disk-fill fill-disk full-disk enospc no-space",
    survives: Some(SurvivesEntry {
        group: None,
        list_rank: 3,
    }),
    search: Some(SearchProfile {
        calibration_rank: 18,
        draw_rank: 18,
        hits_all: false,
        at_events: EventWeights::new(2, 5, 2),
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "disk_full",
        "Fill servers' disks (ENOSPC)",
        SelectorKind::Servers,
        &|params| {
            let after_bytes = params.bytes("after");
            FaultEffect::Machine(HostFault::Full { after_bytes })
        },
    )
};
