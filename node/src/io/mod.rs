//! The tokio I/O layer around the state machines: sockets, disks, clocks and signals, and nothing else.
//!
//! Inbound connections are admitted by `admission` and served by `serve_conn`; outbound ones are opened by `server/dial` and
//! `client/connections`. `net` implements the handshake and framing, `link_filter` applies the link fault rules that `links`
//! loaded to every frame, `outbox` queues outgoing frames, and `queue_budget` bounds those queues for slow readers.
//!
//! A server writes its WAL in `disk` on top of `real_disk`, and `machine` injects its disk and clock faults, including
//! stalls and kills. `reporter` writes the events for the history, and `process` has the startup and shutdown common to
//! all nodes.

mod admission;
mod balancer;
mod client;
mod config;
mod disk;
mod error;
mod link_filter;
mod links;
mod machine;
mod net;
mod open_log;
mod outbox;
mod peer_addresses;
mod process;
mod queue_budget;
mod real_disk;
mod reporter;
mod rule_file;
mod serve_conn;
mod server;
mod unsynced;

pub use admission::raise_fd_limit;
pub use balancer::run_balancer;
pub use client::{
    AckSample, BenchLoad, Client, ColdRead, measure_cold_read, run_bench_load, run_client,
};
pub use config::{BalancerConfig, ClientCommand, ClientConfig, ClientWork, OnDamage, ServerConfig};
pub use error::NodeError;
pub use links::LINKS_FILE;
pub use machine::MACHINE_FILE;
pub use net::address_text;
pub use open_log::set_log_aside;
pub use peer_addresses::{ADDRESSES_FILE, AddressTable, ServerAddresses};
#[doc(hidden)]
pub use process::RELOAD_SIGNAL;
pub use real_disk::RealDisk;
pub use server::run_server;
pub use unsynced::{UNSYNCED_FILE, UnsyncedWrites, forget_unsynced};

pub use crate::client::{ClientEvent, ClientRequest};
use crate::net_faults::MessageKind;
use crate::wire::{BalancerMessage, BalancerResponse, ClientMessage, PeerMessage, ServerMessage};

impl net::LinkMessage for PeerMessage {
    fn kind(&self) -> MessageKind {
        PeerMessage::kind(self)
    }
}

impl net::LinkMessage for ClientMessage {
    fn kind(&self) -> MessageKind {
        ClientMessage::kind(self)
    }
}

impl net::LinkMessage for ServerMessage {
    fn kind(&self) -> MessageKind {
        ServerMessage::kind(self)
    }
}

impl net::LinkMessage for BalancerMessage {
    fn kind(&self) -> MessageKind {
        MessageKind::Control
    }
}

impl net::LinkMessage for BalancerResponse {
    fn kind(&self) -> MessageKind {
        MessageKind::Control
    }
}
