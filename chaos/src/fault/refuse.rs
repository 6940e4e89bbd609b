//! Refuses new connections: `refuse: {link: "s1 -> s2"}`.

use paxosctl_faults::link::LinkFault;

use super::link_common::{CONNECTION_PROBABILITY, CONNECTIONLESS};
use super::ports::PORT;
use super::{
    FaultEffect, FaultGenerator, FaultGroup, FaultKind, SearchProfile, SelectorKind, SurvivesEntry,
};

pub static REFUSE: FaultKind = FaultKind {
    keys: &[PORT, CONNECTION_PROBABILITY],
    not_for: CONNECTIONLESS,
    draw: Some(&FaultGenerator::on_links),
    synonyms: "reject connection-refused",
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Network),
        list_rank: 8,
    }),
    search: Some(SearchProfile {
        calibration_rank: 14,
        draw_rank: 14,
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "refuse",
        "Refuse new connections on links; open connections are unaffected",
        SelectorKind::Links,
        &|_| FaultEffect::Links(LinkFault::Refuse),
    )
};
