//! The built-in Paxos chat as a system under test: its history, its invariants and its simulation.
//!
//! Only this module knows about slots, ballots and the balancer.

pub mod bench;
pub mod check;
pub mod history;
mod offline_log;
mod rows;
mod run_state;
pub mod selftest;
pub mod sim;
mod timeline;
pub mod trace;

pub use offline_log::{durable, read_disk};
pub(crate) use run_state::ChatRunState;
pub use timeline::timeline;
