//! The history of a chat run, parsed and indexed for its checks.

mod apply;
mod availability;
mod build;
mod config_epochs;
pub mod export;
mod fast_parse;
mod index;
mod logs;
mod node_event;
mod parse;
mod read;
mod sessions;
#[cfg(test)]
mod tests;

pub use build::HistoryBuilder;
pub(crate) use config_epochs::ConfigEpochs;
pub use index::{
    Accepted, Ack, AppliedMessage, ChatHistory, ClockSet, ConfigChange, Delivery, DiskFaultHit,
    HOLE, HostFaultRecord, Join, Leadership, Message, NO_MESSAGE, NodeRecord, PageRead,
    QuorumNotice, Read, Recovery, Replica, Reroute, ServerEvent, ServerEventKind, ServerRecord,
    Session, StrayAck,
};
pub(crate) use logs::LogEmitter;
pub use parse::node_event;
pub use read::read;

use paxosctl_node::ids::ClientId;

use crate::saved::history::IntMap;

/// A map keyed by client session, with unspecified iteration order.
pub(crate) type ByClient<T> = IntMap<ClientId, T>;
