//! Step-by-step trace of a simulated run: the messages between nodes and the nodes' events.
//!
//! The simulation records everything; `window` selects the relevant steps around a violation, and `text` and `diagram`
//! render them.
//!
//! Messages of Maelstrom nodes are rendered in the same way.

mod diagram;
pub(crate) mod format;
#[cfg(test)]
mod tests;
mod text;
mod window;

pub use diagram::{diagram, section};
pub use text::text;
pub use window::{Sequence, sequence, sequence_of_messages};

use paxosctl_node::event::Event;
use serde::{Deserialize, Serialize};

/// One step of a trace. Times are microseconds since the cluster was ready.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TraceStep {
    pub at_us: u64,
    pub what: TraceEvent,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TraceEvent {
    /// A message was sent, or dropped on sending.
    Sent {
        from: String,
        to: String,
        message: String,
        /// Whether the message is only a keepalive.
        quiet: bool,
        fate: MessageOutcome,
    },
    /// A fault action was applied to the cluster.
    Action { words: String },
    /// An event that a node reported.
    Event { node: String, event: Event },
    /// A process exited.
    Ended { node: String, status: String },
}

/// Delivery outcome of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MessageOutcome {
    Arrives {
        at_us: u64,
    },
    /// Lost by the network.
    Lost,
    /// Dropped by the sender's link rules.
    DroppedLeaving,
    /// Dropped by the receiver's link rules.
    DroppedArriving,
}
