//! Named events: steps of the servers that reports count, and that a pass may require or forbid.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The event that `forbid` may name without a definition: a panic or an uncaught exception in a living server.
pub const PANIC_EVENT: &str = "panic";

/// The keys `events`, `require` and `forbid` of a description or a plan.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Events {
    pub named: BTreeMap<String, NamedEvent>,
    pub required: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub forbidden: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedEvent {
    pub source: EventSource,
    /// Alternative texts, file patterns, assertions or functions.
    pub patterns: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventSource {
    Output,
    /// A file operation, by its key in a plan.
    File(String),
    Assertion,
    Function,
}

impl EventSource {
    pub fn from_key(key: &str) -> EventSource {
        match key {
            "prints" => EventSource::Output,
            "reaches" => EventSource::Assertion,
            "calls" => EventSource::Function,
            key => EventSource::File(key.to_owned()),
        }
    }

    /// The key in `when` and in `events`.
    pub fn key(&self) -> &str {
        match self {
            EventSource::Output => "prints",
            EventSource::File(key) => key,
            EventSource::Assertion => "reaches",
            EventSource::Function => "calls",
        }
    }

    pub fn is_file(&self) -> bool {
        matches!(self, EventSource::File(_))
    }
}

/// ``prints `installed a snapshot` ``
impl fmt::Display for NamedEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} `{}`",
            self.source.key(),
            self.patterns.join("` or `")
        )
    }
}
