//! The events that a search observes, and at which it injects faults.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::calls::Call;
use crate::explore::candidate::fault::{Cause, When};
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::power_off::POWER_OFF;
use paxosctl_engine::fault::{FaultKind, FilePattern, SearchProfile};
use paxosctl_engine::plan::{Failpoint, WatchedServer};
use paxosctl_engine::system::EventSource;

/// The kinds that form pairs with a function: a stall alone, and a stall that ends in a crash. Operator actions form a third pair.
pub(in crate::explore) static KINDS_AT_FUNCTIONS: [&FaultKind; 3] = [&PAUSE, &KILL, &POWER_OFF];

/// Something that a trigger can wait for, or an operator action in progress.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::explore) enum Event {
    /// The constant text of a line.
    Output(String),
    /// The key of a file operation in `when`, and the pattern of its files.
    File(String, String),
    /// The message of an assertion.
    Assertion(String),
    Failpoint(Failpoint),
    LeaderChange,
    /// The end of a restart.
    Ready,
    Action(String),
    /// The start or the end of the command with this name.
    Command(CommandEdge, String),
    /// It forms pairs with disruptions instead of fault kinds.
    Call(Call),
}

/// The order of the variants is that of a ledger's events, on which the plans of a seed depend.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::explore) enum CommandEdge {
    Ends,
    Starts,
}

impl Event {
    pub fn line(text: &str) -> Event {
        Event::Output(text.to_owned())
    }

    /// Whether a plan can name it. The corpus admits no other event.
    pub fn is_valid(&self) -> bool {
        match self {
            Event::File(_, files) => files.parse::<FilePattern>().is_ok(),
            _ => true,
        }
    }

    pub fn call(&self) -> Option<&Call> {
        match self {
            Event::Call(call) => Some(call),
            _ => None,
        }
    }

    pub fn is_failpoint(&self) -> bool {
        matches!(self, Event::Failpoint(_))
    }

    /// Whether it is the entry of a function, or a site inside one.
    pub fn is_function(&self) -> bool {
        matches!(self, Event::Failpoint(place) if *place != Failpoint::ClockRead)
    }

    /// The kind under which the ledger counts its pair with `kind`. At a function, all crashes share one pair.
    pub fn pair_kind(&self, kind: &'static FaultKind) -> &'static FaultKind {
        if self.is_function() && *kind == POWER_OFF {
            &KILL
        } else {
            kind
        }
    }

    /// Whether a description's named event, with this source and pattern, covers this event.
    pub fn is_named(&self, source: &EventSource, pattern: &str) -> bool {
        match (self, source) {
            (Event::Output(text), EventSource::Output) => text.contains(pattern),
            (Event::File(key, files), EventSource::File(named)) => {
                key == named && files.contains(pattern)
            }
            _ => false,
        }
    }

    /// The prior weight of an event that is no failpoint.
    pub fn interest(&self) -> f64 {
        match self {
            Event::Output(text) if mentions_protocol(text) => 4.0,
            Event::Output(_) => 1.0,
            // A change to a file is one step of several, which must be atomic together.
            Event::File(_, files) if mentions_protocol(files) => 6.0,
            Event::File(..) => 3.0,
            _ => 8.0,
        }
    }

    /// The weight that a fault kind declares for events like this one.
    pub fn weight_of(&self, profile: &SearchProfile) -> u32 {
        match self {
            Event::File(..) => profile.at_events.file,
            Event::Failpoint(_) => profile.at_events.failpoint,
            Event::Call(_) => 0,
            _ => profile.at_events.other,
        }
    }

    /// The trigger that waits for this event on `server`.
    pub fn on(&self, server: WatchedServer) -> When {
        When::new(Cause::Event(self.clone(), server))
    }
}

/// ``renames `snap/*` ``
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::Output(text) => write!(f, "prints `{text}`"),
            Event::File(key, files) => write!(f, "{key} `{files}`"),
            Event::Command(CommandEdge::Starts, name) => write!(f, "starts `{name}`"),
            Event::Command(CommandEdge::Ends, name) => write!(f, "ends `{name}`"),
            Event::Assertion(id) => write!(f, "reaches `{id}`"),
            Event::Failpoint(failpoint) => write!(f, "{failpoint}"),
            Event::LeaderChange => f.write_str("becomes the leader"),
            Event::Ready => f.write_str("becomes ready again"),
            Event::Action(name) => write!(f, "runs `{name}`"),
            Event::Call(call) => write!(f, "calls {call}"),
        }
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
