//! Kills nodes with SIGKILL: `kill: leader`.

use super::{
    DefaultInRandom, EventWeights, FaultEffect, FaultGenerator, FaultGroup, FaultKind,
    SearchProfile, SelectorKind, SurvivesEntry,
};

pub static KILL: FaultKind = FaultKind {
    draw: Some(&FaultGenerator::on_servers),
    in_random: DefaultInRandom::Always,
    synonyms: "crash sigkill kill-9 pod-kill container-kill pod-failure pod-chaos process-kill kill-node \
        node-start-stopper",
    survives: Some(SurvivesEntry {
        group: Some(FaultGroup::Process),
        list_rank: 1,
    }),
    search: Some(SearchProfile {
        calibration_rank: 1,
        draw_rank: 3,
        weight: 3,
        is_essential: true,
        lasts: (0.04, 2.5),
        at_events: EventWeights::new(10, 14, 36),
        lasts_at_event: (0.02, 0.4),
        ..SearchProfile::DEFAULT
    }),
    ..FaultKind::new(
        "kill",
        "Kill nodes with SIGKILL",
        SelectorKind::Nodes,
        &|_| FaultEffect::Kill,
    )
};
