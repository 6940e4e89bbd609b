//! The chat client as state machines without I/O: sessions that send, read and receive messages, and fail over between
//! servers.
//!
//! A [`Session`] uses one server at a time: it asks the balancer for a server (`reroute`), joins it, detects its
//! failure (`current_server`), and fails over. Three parts are independent of the server: `outbox` holds unacknowledged
//! messages, `pending_reads` holds pending reads and page requests, and `inbox` orders incoming messages. Every request
//! is retransmitted until it gets a response (`retry`), so any message in either direction may be lost.
//!
//! A client process is a [`SessionPool`] of sessions with one user name: either a single session driven by a script or a
//! person, or many driven by a [`LoadGenerator`]. A [`EventRecorder`] converts the pool's events into history events.

mod current_server;
mod demux;
mod event_recorder;
mod generator;
mod inbox;
mod outbox;
mod pacing;
mod pending_reads;
mod reroute;
mod retry;
mod session;
mod session_pool;

use std::sync::Arc;
use std::time::Duration;

pub use demux::{addressee, response_recipient};
pub use event_recorder::{EventRecorder, RecorderOutput};
pub use generator::{Arrivals, Burst, ChatLoad, LoadGenerator, LoadOp, Mix};
pub use pacing::{Pace, Pacer};
pub use session::Session;
pub use session_pool::{LEAVE_LINGER, PoolConfig, PoolEffect, SessionPool};

use crate::ids::{ClientId, ServerId, Slot};
use crate::value::Command;
use crate::wire::{ClientInfo, ClientMessage};

/// Startup configuration of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionConfig {
    /// Session ID. It must be unique over the lifetime of the cluster.
    pub client: ClientId,
    /// The user's name.
    pub name: String,
    /// The last chat index that the client has; it receives everything after that, so 0 means the whole chat. `None`
    /// for a session that does not subscribe.
    pub seen: Option<u64>,
    /// Seed for the jitter of all timers.
    pub seed: u64,
    pub timing: Timing,
}

/// Timeouts and retry intervals of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timing {
    /// Initial timeout after which a request without a response is retransmitted.
    pub retransmit: Duration,
    /// Upper limit of the retransmission timeout, which doubles with each retry. Route requests and joins use the same
    /// backoff.
    pub retransmit_most: Duration,
    /// Idle time after which a silent server is pinged.
    pub ping_after: Duration,
    /// Maximum interval between pings, even to a server that is sending. The pings keep the session alive.
    pub ping_at_least: Duration,
    /// Silence after which a server is considered failed, subject to `answer_within`.
    pub silent_after: Duration,
    /// Time that a server must also have had to respond before it is considered failed. This keeps a client that was
    /// itself paused from suspecting the server.
    pub answer_within: Duration,
    /// Minimum interval between route requests to the balancer.
    pub ask_spacing: Duration,
    /// Delay before asking the balancer again after it responded that the cluster is not ready.
    pub not_ready_again: Duration,
    /// Delay before asking the balancer again when there is no quorum or no better server.
    pub no_majority_again: Duration,
    /// Time after sending a message during which a Gap response does not trigger its retransmission: one lost message
    /// causes a Gap for every message after it.
    pub gap_quiet: Duration,
    /// Initial delay before retrying a request that a busy server rejected. For messages it doubles with each
    /// rejection.
    pub busy_again: Duration,
    /// Time without progress, while chat messages are missing, after which the server is asked to resume from the gap.
    pub resume_after: Duration,
    /// Maximum jitter in either direction, in percent. Applies to all timers except failure detection.
    pub jitter_percent: u32,
}

impl Default for Timing {
    fn default() -> Timing {
        Timing {
            retransmit: Duration::from_millis(300),
            retransmit_most: Duration::from_secs(1),
            ping_after: Duration::from_millis(250),
            ping_at_least: Duration::from_secs(1),
            silent_after: Duration::from_secs(1),
            answer_within: Duration::from_millis(500),
            ask_spacing: Duration::from_millis(50),
            not_ready_again: Duration::from_millis(100),
            no_majority_again: Duration::from_millis(500),
            gap_quiet: Duration::from_millis(50),
            busy_again: Duration::from_millis(25),
            resume_after: Duration::from_millis(300),
            jitter_percent: 20,
        }
    }
}

/// An effect of a session, to be executed in order by its owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionEffect {
    /// Ask the balancer for a server, under the session's client id and name.
    AskBalancer { avoid: Option<ServerId> },
    /// Send to this server, connecting first if there is no connection. A restarted server may have a new address.
    Send {
        server: ServerId,
        address: Arc<str>,
        message: ClientMessage,
    },
    /// The session no longer needs the connection once it is flushed. Other sessions may still use it.
    Drop { server: ServerId },
    /// An event for the session's user.
    Happened(SessionEvent),
}

/// An event that a session reports to its user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionEvent {
    /// The session joined or rejoined this server.
    Joined { server: ServerId },
    /// The session lost its server for the given reason. It resumes at the next `Joined`.
    Rerouting {
        from: Option<ServerId>,
        reason: String,
    },
    /// Whether a quorum is available to store messages. Without one, messages are queued and sent later. Reported on
    /// change; initially assumed true.
    Majority(bool),
    /// A message was chosen at `index` of the chat, in `slot` of the log; both are 0 if the server no longer knows its
    /// position. Reported once per message.
    Acked {
        seq: u64,
        index: u64,
        slot: Slot,
        server: ServerId,
    },
    /// The next message of the chat: indexes are consecutive.
    Delivered { index: u64, command: Command },
    /// The chat held `length` messages at some moment after the read was invoked.
    ReadDone {
        id: u64,
        length: u64,
        server: ServerId,
    },
    /// The cluster is not complete yet. Reported on change.
    NotReady { registered: u16, servers: u16 },
    /// A requested page of the chat; `last` is the last index that the server knew.
    Page {
        first: u64,
        messages: Vec<Command>,
        last: u64,
    },
}

/// A request from the user to a client's (first) session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientRequest {
    /// Send a message of at most [`Command::MAX_TEXT_BYTES`].
    Say(String),
    /// A linearizable read of the chat's length.
    Read,
    /// Read a page of the chat. The response is [`Happened::Page`].
    History { from: u64, limit: u32 },
    /// List the connected clients and their servers. The response is [`ClientEvent::Who`].
    Who,
    /// Wait a few seconds at most for outstanding requests, then exit.
    Leave,
}

/// An event that a client process reports to its user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientEvent {
    Said {
        client: ClientId,
        seq: u64,
        at_ms: u64,
        text: String,
    },
    ReadAsked {
        client: ClientId,
        id: u64,
    },
    Happened {
        client: ClientId,
        what: SessionEvent,
    },
    Who(Vec<(ServerId, ClientInfo)>),
    /// A node refused the connection. Reported once per reason.
    Refused {
        peer: String,
        reason: String,
    },
    /// All generated messages have been submitted.
    LoadDone {
        said: u64,
        acked: u64,
    },
    /// The sessions have left. This is the last event.
    Ended,
}

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
