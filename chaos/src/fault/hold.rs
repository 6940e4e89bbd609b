//! Makes the request or response that a trigger holds late: `hold: call()`.

use super::{CallFault, FaultEffect, FaultKind};

pub static HOLD: FaultKind = FaultKind::on_held_call(
    "hold",
    "Deliver a request or a response only at the heal",
    &|_| FaultEffect::Call(CallFault::Hold),
);
