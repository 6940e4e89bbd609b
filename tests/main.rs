//! End-to-end tests of the built program. They form one binary, so that all of them share the cores.
//!
//! `docs/contributing.md` describes the tiers, and [`harness`] the attributes that register a test.

#[macro_use(apply)]
extern crate macro_rules_attribute;

#[macro_use]
mod harness;
mod support;

mod bench;
mod blocked_schedule;
mod chat_window;
mod client_matrix;
mod client_names;
mod client_restarts;
mod clients;
mod clocks;
mod cluster_state;
mod clusters;
mod command_line;
mod compatibility;
mod compose_differential;
mod compose_files;
mod compose_runtime;
mod crash;
mod database_durability;
mod deterministic;
mod disk;
mod docs;
mod explore;
mod exported_runs;
mod ext4;
mod external_systems;
mod fault_effects;
mod fault_timing;
mod fuzz_corpus;
mod history_reports;
mod host_faults;
mod image_cache;
mod image_pull;
mod images;
mod imported_histories;
mod installed;
mod interactive_disk_faults;
mod interactive_faults;
mod isolated_chat;
mod isolation;
mod kafka_workload;
mod kept_plans;
mod late_corruption;
mod lints;
mod lock_models;
mod log_rollback;
mod maelstrom;
mod members;
mod orphans;
mod overlapping_faults;
mod permissions;
mod plans;
mod planted_store;
mod probe_delays;
mod processes;
mod public_api;
mod published_ports;
mod released_behaviour;
mod released_paths;
mod report_html;
mod reports;
mod restarted_leaders;
mod robustness;
#[cfg(debug_assertions)]
mod secrets;
mod selftest;
mod series;
mod server_events;
mod sessions;
mod shards;
mod simulation;
mod slow_systems;
mod starvation;
mod storage_location;
mod supervised;
mod system_command;
mod tampered_history;
mod tracer;
mod trigger_timing;
mod unexpected_exits;
mod watch;
mod watch_workload;

fn main() -> std::process::ExitCode {
    harness::main()
}
