//! Makes the next fsync fail: `fail_fsync: leader`.

use paxosctl_faults::host::HostFault;

use super::disk_common::{DISKLESS, FILE};
use super::{
    DefaultInRandom, EventWeights, FaultEffect, FaultGenerator, FaultKind, SearchProfile,
    SelectorKind, SurvivesEntry,
};

pub static FAIL_FSYNC: FaultKind = FaultKind {
    keys: &[FILE],
    not_for: DISKLESS,
    draw: Some(&FaultGenerator::on_one_server),
    in_random: DefaultInRandom::InTheChat,
    synonyms: "io-error io-fault disk-error fsync-error fsync-failure eio",
    survives: Some(SurvivesEntry {
        group: None,
        list_rank: 2,
    }),
    search: Some(SearchProfile {
        calibration_rank: 17,
        draw_rank: 17,
        weight: 2,
        hits_all: false,
        at_events: EventWeights::new(2, 5, 2),
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "fail_fsync",
        "Make servers' next fsync fail",
        SelectorKind::Servers,
        &|_| FaultEffect::Machine(HostFault::FailSync),
    )
};
