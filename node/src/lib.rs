//! One node of a Paxos-replicated chat cluster.
//!
//! The crate has two halves. Everything except [`io`] is a set of state machines: events go in, effects come out,
//! and no clock, file, socket, thread or global random generator is touched. The thin tokio shell in [`io`] drives
//! them from real sockets and real disks; a simulation can drive the same code from virtual ones.
//!
//! Time and seeds come in as arguments, and no map has a random order; `tests/project/lints.rs` checks it. There are no leases
//! either: a linearizable read confirms leadership with a quorum, and no clock is trusted.

#[cfg(test)]
mod arbitrary;
pub mod balancer;
pub mod client;
pub mod event;
pub mod host_faults;
pub mod ids;
pub mod io;
pub mod member_view;
pub mod members;
pub mod net_faults;
pub mod paxos;
pub mod planted;
pub mod server;
pub mod value;
pub mod wal;
pub mod wire;
