//! Workloads and their checkers, on real servers and on saved histories.

mod availability;
mod call_counts;
mod call_owners;
mod closing_phase;
mod commands;
mod deletes;
mod exported_runs;
mod final_checks;
mod imported_histories;
mod kafka_workload;
mod load_calls;
mod load_exits;
mod load_restarts;
mod lock_models;
mod maelstrom;
mod pinned_verdicts;
mod planted_store;
mod script_environment;
mod server_health;
mod sessions;
mod shards;
mod slow_loads;
mod tampered_history;
mod watch_workload;
mod witness_keys;
