//! Resets open connections: `reset: {link: "s1 <-> s2"}`.

use paxosctl_faults::link::LinkFault;

use super::link_common::{CONNECTION_PROBABILITY, CONNECTIONLESS};
use super::ports::PORT;
use super::{
    EventWeights, FaultEffect, FaultGenerator, FaultGroup, FaultKind, SearchProfile, SelectorKind,
    SurvivesEntry,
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
        at_events: EventWeights::new(10, 7, 1),
        lasts_at_event: (0.05, 0.4),
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "reset",
        "Reset open connections on links; new connections are unaffected",
        SelectorKind::Links,
        &|_| FaultEffect::Links(LinkFault::Reset),
    )
};
