//! Pauses nodes with SIGSTOP: `pause: random(1)`.

use super::{
    DefaultInRandom, EventWeights, FaultEffect, FaultGenerator, FaultGroup, FaultKind,
    SearchProfile, SelectorKind, SurvivesEntry,
};

pub static PAUSE: FaultKind = FaultKind {
    draw: Some(&FaultGenerator::on_servers),
    in_random: DefaultInRandom::Always,
    synonyms: "freeze sigstop suspend hang stall hammer-time gc-pause",
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Process),
        list_rank: 2,
    }),
    search: Some(SearchProfile {
        calibration_rank: 4,
        draw_rank: 4,
        weight: 3,
        hits_all: false,
        at_events: EventWeights::new(7, 4, 45),
        lasts_at_event: (0.2, 2.5),
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "pause",
        "Pause nodes with SIGSTOP",
        SelectorKind::Nodes,
        &|_| FaultEffect::Pause,
    )
};
