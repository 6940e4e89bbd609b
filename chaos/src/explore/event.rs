//! The events that a search observes, and that triggers can wait for.

use super::candidate::fault::{Cause, When};
use crate::plan::FileActivity;

/// A kind of output line or file operation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Event {
    /// Its `when` key.
    pub key: String,
    /// The constant text of the line, or the pattern of the files.
    pub text: String,
}

impl Event {
    pub fn new(key: &str, text: &str) -> Event {
        Event {
            key: key.to_owned(),
            text: text.to_owned(),
        }
    }

    pub fn line(text: &str) -> Event {
        Event::new("prints", text)
    }

    pub fn is_line(&self) -> bool {
        self.key == "prints"
    }

    /// Whether a trigger can also fire before the event takes effect.
    pub fn has_stages(&self) -> bool {
        FileActivity::EVENTS.contains(&self.key.as_str())
    }

    /// The trigger that waits for this event on `server`, which may be `any`.
    pub fn on(&self, server: &str) -> When {
        When::new(Cause::Event(self.clone(), server.to_owned()))
    }
}
