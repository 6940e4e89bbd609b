//! The calls that the switch has observed. A *call* is a request on a TCP connection and its response. docs/reference/calls.md defines the terms.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::fault::{CallPattern, CallStage};
use crate::name::RESERVED;
use crate::system::Layout;

/// All calls of a run, from the start of the plan's time. Similar calls are merged, so that its size does not grow with their rate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CallLog {
    /// Two kinds may be equal, after a segment of their names has turned out to vary.
    pub kinds: Vec<CallKind>,
    /// In the order of `first_end_us`.
    pub batches: Vec<CallBatch>,
}

/// The properties that the calls of a batch share.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CallKind {
    pub origin: CallOrigin,
    /// The names of the two hosts.
    pub caller: String,
    pub callee: String,
    pub port: u16,
    pub level: CallLevel,
    /// A template, such as `POST /orders/?`. Below [`CallLevel::Request`], it names the port.
    pub name: String,
    /// Whether the request may change the callee's data. Only a decoded request can say so.
    pub is_write: bool,
    /// Whether the protocol lets a correct callee hold the request for any time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_block: bool,
    pub outcome: CallOutcome,
    /// The status or error code, such as `503`, `40001` or `NOSCRIPT`, or the end of the connection, such as `reset`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
}

/// The kind of program that made a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CallOrigin {
    /// A load command or a template's driver. Only these calls are judged.
    Load,
    /// A client process.
    Client,
    /// A check, or any other command that is no load.
    Check,
    /// A server or a sidecar, and whatever runs inside it but a command or a probe.
    Node,
}

/// The depth to which a call was understood.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CallLevel {
    /// A decoded request.
    Request,
    /// A turn of a conversation in TLS or in a protocol without a decoder.
    Turn,
    /// A turn of a stream that a decoder recognized, and then could not follow.
    Undecoded,
    /// An attempt to connect or to log in that did not succeed. A successful attempt is no call: its time counts for the first request.
    Connection,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CallOutcome {
    Succeeded,
    /// A turn got a response, whose meaning is unknown.
    Answered,
    /// The callee works, and declined the request: HTTP 4xx, a conflict, a violated constraint.
    Refused,
    /// HTTP 5xx, a shutdown, a closed port, or a connection that the callee closed or reset without a response.
    Failed,
    /// The caller gave up, or the observation ended, before a response began.
    Unanswered,
}

/// Calls of one kind that ended within a short time, with latencies that differ by less than a fifth.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredBatch", into = "StoredBatch")]
pub struct CallBatch {
    /// An index into [`CallLog::kinds`].
    pub kind: u32,
    pub count: u32,
    /// The earliest start.
    pub started_us: u64,
    /// A call ends at the first byte of its response.
    pub first_end_us: u64,
    pub last_end_us: u64,
}

/// The kind, the count, the start, and each end as the time since the value before it.
type StoredBatch = (u32, u32, u64, u64, u64);

impl CallKind {
    /// The name of the calls that exceed the bound on the kinds of a run.
    pub const OTHER: &str = "(other)";

    /// The pattern of the calls with this name between the same parties. `None` if no fault can be aimed at them: they belong to a
    /// check, have no request or no name, or go to an address without a host.
    pub fn pattern(&self, layout: &Layout) -> Option<CallPattern> {
        let is_address = self
            .callee
            .split('.')
            .all(|part| part.parse::<u8>().is_ok());
        let may_match = self.origin != CallOrigin::Check
            && self.level != CallLevel::Connection
            && self.name != CallKind::OTHER
            && !is_address;
        may_match.then(|| CallPattern {
            from: Some(layout.party_of(&self.caller).to_owned()),
            to: Some(layout.party_of(&self.callee).to_owned()),
            name: Some(self.name.clone()),
        })
    }
}

impl CallBatch {
    /// The latency of the first call, which stands for all.
    pub fn latency_us(&self) -> u64 {
        self.first_end_us - self.started_us
    }
}

impl From<StoredBatch> for CallBatch {
    fn from((kind, count, started_us, latency_us, spread_us): StoredBatch) -> CallBatch {
        let first_end_us = started_us.saturating_add(latency_us);
        CallBatch {
            kind,
            count,
            started_us,
            first_end_us,
            last_end_us: first_end_us.saturating_add(spread_us),
        }
    }
}

impl From<CallBatch> for StoredBatch {
    fn from(batch: CallBatch) -> StoredBatch {
        let (latency_us, spread_us) = (batch.latency_us(), batch.last_end_us - batch.first_end_us);
        (
            batch.kind,
            batch.count,
            batch.started_us,
            latency_us,
            spread_us,
        )
    }
}

impl CallOutcome {
    /// Whether the call succeeded, as far as its protocol tells.
    pub fn is_success(self) -> bool {
        matches!(self, CallOutcome::Succeeded | CallOutcome::Answered)
    }

    /// Whether the callee has served the call, be it with a refusal.
    pub fn is_served(self) -> bool {
        self.is_success() || self == CallOutcome::Refused
    }
}

impl CallLog {
    /// Each batch with its kind.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&CallKind, &CallBatch)> + Clone {
        (self.batches.iter())
            .filter_map(|batch| Some((self.kinds.get(batch.kind as usize)?, batch)))
    }

    /// Whether a call of the load to this host has succeeded.
    pub fn has_served_load(&self, callee: &str) -> bool {
        (self.of_load()).any(|(kind, _)| kind.callee == callee && kind.outcome.is_success())
    }

    /// The batches of the load's calls.
    pub fn of_load(&self) -> impl DoubleEndedIterator<Item = (&CallKind, &CallBatch)> + Clone {
        self.iter()
            .filter(|(kind, _)| kind.origin == CallOrigin::Load)
    }
}

/// The call that fired a fault's trigger.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HeldCall {
    pub stage: CallStage,
    /// The host that made the call, such as `s1`.
    pub caller: String,
    /// The host that was called.
    pub callee: String,
    /// The caller as a trigger names it: its role, a sidecar's name, `servers` or `clients`.
    pub from: String,
    /// The callee as a trigger names it.
    pub to: String,
    /// A template, such as `POST /orders/?`.
    pub name: String,
}

impl HeldCall {
    /// The pattern of the calls with this name between the same roles.
    pub fn pattern(&self) -> CallPattern {
        CallPattern {
            from: Some(self.from.clone()),
            to: Some(self.to.clone()),
            name: Some(self.name.clone()),
        }
    }
}

/// `` the response to `INSERT charges` from app to db ``. A host without a role keeps its own name.
impl fmt::Display for HeldCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [from, to] =
            [(&self.from, &self.caller), (&self.to, &self.callee)].map(|(party, host)| {
                if RESERVED.contains(&party.as_str()) {
                    host
                } else {
                    party
                }
            });
        let message = match self.stage {
            CallStage::Request => "the request",
            CallStage::Response => "the response to",
        };
        write!(f, "{message} `{}` from {from} to {to}", self.name)
    }
}
