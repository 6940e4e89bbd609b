//! Finds the calls in TCP streams, without I/O. **Internal to paxosctl: this is not an API.**
//!
//! A *call* is a request and its response. A [`Conversation`] reads both directions of one connection, and reports
//! [`Event`]s. docs/design/calls.md gives the names, the outcomes and the bounds. An [`Interceptor`] stops chosen calls, for faults.

mod conversation;
mod event;
pub mod http;
mod intercept;
mod ledger;
mod mysql;
pub mod mysql_packet;
mod names;
mod postgres;
mod reader;
mod redis;
pub mod resp;
mod sql;
mod template;
mod tls;

pub use conversation::Conversation;
pub use event::{Direction, Event, Name, Reply};
pub use intercept::{
    CallAction, CallFilter, ForgedResponse, Hold, HoldId, Interceptor, Matcher, ResponseRule, Tag,
    name_matches,
};
pub use names::{NameId, Names};

mod tracker;
pub use redis::may_block;
pub use tracker::{Call, End, Segment, Subject, Tracker};
