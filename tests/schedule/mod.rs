//! The timing of a plan's steps: triggers, leader probes and delays.

mod blocked_schedule;
mod fault_timing;
mod probe_delays;
mod restarted_leaders;
mod server_events;
mod trigger_timing;
