//! Crashes a server in the middle of a write: `torn_write: random(1)`.

use paxosctl_faults::host::HostFault;

use super::disk_common::{DISKLESS, FILE};
use super::{
    DefaultInRandom, EventWeights, FaultEffect, FaultGenerator, FaultGroup, FaultKind,
    SearchProfile, SelectorKind, SurvivesEntry,
};

pub static TORN_WRITE: FaultKind = FaultKind {
    keys: &[FILE],
    not_for: DISKLESS,
    draw: Some(&FaultGenerator::on_one_server),
    in_random: DefaultInRandom::InTheChat,
    synonyms: "partial-write truncate truncate-file",
    may_lose_data: true,
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Power),
        list_rank: 2,
    }),
    search: Some(SearchProfile {
        calibration_rank: 5,
        draw_rank: 5,
        weight: 2,
        hits_all: false,
        at_events: EventWeights::new(1, 3, 1),
        lasts_at_event: (0.3, 1.0),
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "torn_write",
        "Kill servers in the middle of their next write (a torn write)",
        SelectorKind::Servers,
        &|_| FaultEffect::Machine(HostFault::TornAppend),
    )
};
