//! Failpoints: the places in a server's code at which a trigger holds a thread.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Activity, Fault, Plan};
use crate::fault::stall::STALL;
use crate::system::EventSource;

/// A place in a simulated server at which a thread can be stopped.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Failpoint {
    ClockRead,
    /// The entry of a function.
    Entry(String),
    /// A call or an atomic instruction inside a function: the one with this number, or any.
    Site(String, Option<u32>),
}

impl Failpoint {
    /// The entries of `when` that wait for it on a server.
    pub(super) fn entries(&self, server: &str) -> Vec<(&'static str, String)> {
        let calls = |function| {
            (
                "calls",
                format!("{{{server}: {}}}", super::emit::quoted(function)),
            )
        };
        match self {
            Failpoint::ClockRead => vec![("reads_clock", server.to_owned())],
            Failpoint::Entry(function) => vec![calls(function)],
            Failpoint::Site(function, site) => vec![
                calls(function),
                ("site", site.map_or("any".to_owned(), |it| it.to_string())),
            ],
        }
    }
}

impl fmt::Display for Failpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failpoint::ClockRead => f.write_str("reads the clock"),
            Failpoint::Entry(function) => write!(f, "calls `{function}`"),
            Failpoint::Site(function, None) => write!(f, "reaches a site in `{function}`"),
            Failpoint::Site(function, Some(site)) => {
                write!(f, "reaches site {site} in `{function}`")
            }
        }
    }
}

impl Fault {
    /// Whether it only keeps the thread of its failpoint held.
    pub fn is_stall(&self) -> bool {
        *self.spec.kind == STALL
    }

    /// Whether the trigger holds a file operation, a call or a thread until the run loop injects the fault.
    pub(crate) fn holds_server(&self) -> bool {
        match self.when.as_ref().and_then(|it| it.activity()) {
            Some(Activity::File(_) | Activity::Call(_)) => true,
            Some(Activity::Failpoint(_)) => !self.is_stall(),
            _ => false,
        }
    }

    pub fn failpoint(&self) -> Option<&Failpoint> {
        match self.when.as_ref()?.activity()? {
            Activity::Failpoint(failpoint) => Some(failpoint),
            _ => None,
        }
    }
}

impl Plan {
    pub fn has_failpoints(&self) -> bool {
        self.faults.iter().any(|it| it.failpoint().is_some())
    }

    pub fn needs_breakpoints(&self) -> bool {
        self.has_failpoints()
            || self
                .named_events()
                .values()
                .any(|it| it.source == EventSource::Function)
    }
}
