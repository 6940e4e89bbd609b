//! Stops nodes gracefully: `stop: s1`.

use super::{
    DefaultInRandom, FaultEffect, FaultGenerator, FaultGroup, FaultKind, SearchProfile,
    SelectorKind, SurvivesEntry,
};

pub static STOP: FaultKind = FaultKind {
    draw: Some(&FaultGenerator::on_servers),
    in_random: DefaultInRandom::Always,
    synonyms: "sigterm terminate shutdown graceful-stop drain",
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Process),
        list_rank: 3,
    }),
    search: Some(SearchProfile {
        calibration_rank: 6,
        draw_rank: 7,
        lasts: (0.04, 2.5),
        hits_all: false,
        lasts_at_event: (0.02, 0.4),
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "stop",
        "Stop nodes gracefully (SIGTERM, or the system's `stop` signal)",
        SelectorKind::Nodes,
        &|_| FaultEffect::Stop,
    )
};
