//! Stops nodes gracefully: `stop: s1`.

use super::{DefaultInRandom, FaultEffect, FaultGenerator, FaultKind, SelectorKind};

pub(super) static STOP: FaultKind = FaultKind {
    draw: Some(FaultGenerator::on_servers),
    in_random: DefaultInRandom::Always,
    ..FaultKind::new(
        "stop",
        "Stop nodes gracefully (SIGTERM, or the system's `stop` signal)",
        SelectorKind::Nodes,
        |_| FaultEffect::Stop,
    )
};
