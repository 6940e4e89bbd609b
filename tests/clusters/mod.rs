//! Running clusters: their lifecycle, state, access and dashboard.

mod cluster_state;
mod lifecycle;
mod orphans;
mod permissions;
mod published_ports;
mod supervised;
mod unexpected_exits;
mod watch;
