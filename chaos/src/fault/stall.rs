//! Stalls the thread that a failpoint holds: `stall: trigger()`. Claims, budgets and checks treat its server as paused.

use super::{FaultEffect, FaultKind, SelectorKind, SystemClass};

pub static STALL: FaultKind = FaultKind {
    not_for: &[
        (SystemClass::TheChat, "use `pause`"),
        (SystemClass::Maelstrom, "use `pause`"),
    ],
    has_command: false,
    needs_simulation: true,
    ..FaultKind::new(
        "stall",
        "Stall the thread at a failpoint; needs `--sim`",
        SelectorKind::Nodes,
        &|_| FaultEffect::Pause,
    )
};
