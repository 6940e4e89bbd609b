//! Resets open connections: `reset: {link: "s1 <-> s2"}`.

use paxosctl_tables::link::LinkFault;

use super::link_common::{CONNECTION_PROBABILITY, CONNECTIONLESS};
use super::ports::PORT;
use super::{
    FaultEffect, FaultGenerator, FaultGroup, FaultKind, SearchProfile, SelectorKind, SurvivesEntry,
};

pub static RESET: FaultKind = FaultKind {
    keys: &[PORT, CONNECTION_PROBABILITY],
    not_for: CONNECTIONLESS,
    draw: Some(&FaultGenerator::on_links),
    synonyms: "reset-peer rst tcp-reset connection-reset abort",
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Network),
        list_rank: 7,
    }),
    search: Some(SearchProfile {
        calibration_rank: 12,
        draw_rank: 12,
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "reset",
        "Reset open connections on links; new connections are unaffected",
        SelectorKind::Links,
        &|_| FaultEffect::Links(LinkFault::Reset),
    )
};
