//! Turns the connection of a held call into a black hole: `silence: call()`.

use super::{CallFault, FaultEffect, FaultKind};

pub static SILENCE: FaultKind = FaultKind::on_held_call(
    "silence",
    "Drop everything on a call's connection, and reset it at the heal",
    &|_| FaultEffect::Call(CallFault::Silence),
);
