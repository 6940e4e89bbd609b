//! Kills nodes with SIGKILL: `kill: leader`.

use super::{DefaultInRandom, FaultEffect, FaultGenerator, FaultKind, SelectorKind};

pub(super) static KILL: FaultKind = FaultKind {
    draw: Some(FaultGenerator::on_servers),
    in_random: DefaultInRandom::Always,
    ..FaultKind::new(
        "kill",
        "Kill nodes with SIGKILL",
        SelectorKind::Nodes,
        |_| FaultEffect::Kill,
    )
};
