//! The built-in Paxos chat as a system under test: its history, its invariants and its simulation.

pub mod bench;
pub mod check;
pub mod history;
pub mod selftest;
pub mod sim;
pub mod trace;

use paxosctl_engine as engine;

use crate::chat::check::ChatContext;
use crate::internal::Convert;
use crate::report::{RunResult, Timeline};

pub use paxosctl_engine::chat::{durable, read_disk};

#[doc(hidden)]
pub use crate::aliases::chat::*;

/// Collects all timed events of a run. `result` is the check result of the same history.
pub fn timeline(context: &ChatContext, result: &RunResult) -> Timeline {
    engine::chat::timeline(context.engine(), &result.to_engine())
}
