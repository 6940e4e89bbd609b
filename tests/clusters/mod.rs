//! Running clusters: their lifecycle, state, access and dashboard.

mod abandoned;
mod cluster_state;
mod concurrent_commands;
mod fault_owner;
mod lifecycle;
mod orphans;
mod permissions;
mod published_ports;
mod supervised;
mod test_suites;
mod unexpected_exits;
mod watch;
