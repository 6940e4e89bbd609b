//! Loses the request or response that a trigger holds: `lose: call()`.

use super::{CallFault, FaultEffect, FaultKind};

pub static LOSE: FaultKind = FaultKind::on_held_call(
    "lose",
    "Lose a request or a response, and reset its connection",
    &|_| FaultEffect::Call(CallFault::Lose),
);
