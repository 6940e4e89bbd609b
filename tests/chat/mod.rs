//! The chat, on real processes and in simulation.

mod chat_window;
mod client_names;
mod coinciding_steps;
mod control;
mod founders;
mod host_faults;
mod isolated_chat;
mod late_corruption;
mod limits;
mod log_rollback;
mod members;
mod piped_chat;
pub mod plans;
mod processes;
mod robustness;
mod selftest;
mod simulation;
