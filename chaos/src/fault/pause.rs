//! Pauses nodes with SIGSTOP: `pause: random(1)`.

use super::{DefaultInRandom, FaultEffect, FaultGenerator, FaultKind, SelectorKind};

pub(super) static PAUSE: FaultKind = FaultKind {
    draw: Some(FaultGenerator::on_servers),
    in_random: DefaultInRandom::Always,
    ..FaultKind::new(
        "pause",
        "Pause nodes with SIGSTOP",
        SelectorKind::Nodes,
        |_| FaultEffect::Pause,
    )
};
