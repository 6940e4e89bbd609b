//! The timing of a plan's steps: triggers, leader probes and delays.

mod fault_timing;
mod order;
mod probes;
mod restarted_leaders;
mod server_events;
mod trigger_timing;
