//! The history of a chat run, parsed and indexed for its checks.

pub mod export;

use paxosctl_engine as engine;

use crate::history::Line;
use crate::internal::{Convert, convert_wrapper};

pub use paxosctl_engine::chat::history::{
    Accepted, Ack, AppliedMessage, ChatHistory, ClockSet, ConfigChange, Delivery, DiskFaultHit,
    HOLE, HostFaultRecord, Join, Leadership, Message, NO_MESSAGE, NodeRecord, PageRead,
    QuorumNotice, Read, Recovery, Replica, Reroute, ServerEvent, ServerEventKind, ServerRecord,
    Session, StrayAck, node_event, read,
};

#[doc(hidden)]
pub use crate::aliases::chat_history::*;

/// Consumes the lines of a history in order.
#[derive(Default)]
pub struct HistoryBuilder(pub(crate) engine::chat::history::HistoryBuilder);

convert_wrapper!(HistoryBuilder = engine::chat::history::HistoryBuilder);

impl HistoryBuilder {
    /// Whether the header line has been added.
    pub fn has_header(&self) -> bool {
        self.0.has_header()
    }

    /// Adds one line. The error is a readable description of what is wrong with it.
    pub fn add(&mut self, line: Line) -> Result<(), String> {
        self.0.add(line.into_engine())
    }

    /// Completes the indexes. Returns `None` if there was no header line.
    pub fn finish(self) -> Option<ChatHistory> {
        self.0.finish()
    }
}
