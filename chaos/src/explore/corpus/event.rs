//! The events that a search observes, and that triggers can wait for.

use std::fmt;

use crate::explore::candidate::fault::{Cause, When};
use crate::plan::FileActivity;
use crate::system::EventSource;

/// A kind of output line, a kind of file operation, or an assertion.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::explore) struct Event {
    pub source: EventSource,
    /// The constant text of the line, the pattern of the files, or the assertion's message.
    pub text: String,
}

impl Event {
    pub fn new(source: EventSource, text: &str) -> Event {
        Event {
            source,
            text: text.to_owned(),
        }
    }

    pub fn line(text: &str) -> Event {
        Event::new(EventSource::Output, text)
    }

    pub fn is_line(&self) -> bool {
        self.source == EventSource::Output
    }

    /// Whether a trigger can also fire before the event takes effect.
    pub fn has_stages(&self) -> bool {
        FileActivity::EVENTS.contains(&self.source.key())
    }

    /// The trigger that waits for this event on `server`, which may be `any`.
    pub fn on(&self, server: &str) -> When {
        When::new(Cause::Event(self.clone(), server.to_owned()))
    }
}

/// ``renames `snap/*` ``
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} `{}`", self.source.key(), self.text)
    }
}

/// Lines with these words tend to report a step of a replication protocol, and are picked more often.
const PROTOCOL_WORDS: [&str; 15] = [
    "leader",
    "primary",
    "master",
    "elect",
    "vot",
    "candidate",
    "snap",
    "truncat",
    "conflict",
    "compact",
    "commit",
    "install",
    "restor",
    "recover",
    "fail",
];

pub(crate) fn mentions_protocol(text: &str) -> bool {
    let lower = text.to_lowercase();
    PROTOCOL_WORDS.iter().any(|word| lower.contains(word))
}
