//! The effects of faults, injected by a plan or interactively.

mod addresses;
mod call_faults;
pub mod clocks;
mod deployment_settings;
mod exceptions;
mod fault_effects;
mod growth;
mod heals;
mod interactive_disk_faults;
mod interactive_faults;
mod intercepted_calls;
mod io_faults;
pub mod overlapping_faults;
mod processes;
mod self_reports;
mod storage_location;
mod unchanged_servers;
mod upgrades;
