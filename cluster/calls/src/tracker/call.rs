//! A call that has ended, or the state of a call that still waits.

use crate::event::{Name, Reply};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    pub subject: Subject,
    pub is_write: bool,
    pub started_us: u64,
    /// The time of the response's first byte, of the failure, or until which the caller is known to have waited.
    pub ended_us: u64,
    pub end: End,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// The reply, and its status or error code.
    Response(Reply, Option<String>),
    /// The way in which the callee or the network ended the connection, such as `reset`.
    Broken(&'static str),
    Unanswered,
}

/// What the caller asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    Connect,
    Request(Name),
}
