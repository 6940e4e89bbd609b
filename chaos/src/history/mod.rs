//! All that happened in a run, saved as JSON lines before anything is judged.
//!
//! `paxosctl check` judges a saved run again, with the same code as `run`.

mod chunks;
mod course;
mod cursor;
pub mod export;
mod firings;
mod grow;
mod lifetimes;
mod names;
pub mod printed;
mod reach;
mod read;
mod write;

pub use course::Course;
#[cfg(test)]
pub(crate) use cursor::first_digits;
pub(crate) use cursor::{Cursor, is_plain};
pub use firings::{Firing, firings};
pub(crate) use grow::push;
pub use lifetimes::{Lifetimes, Span, State};
pub(crate) use names::Names;
pub(crate) use paxosctl_judge::ByNumber;
pub(crate) use reach::join;
pub use reach::{Electorate, Reach};
pub use read::HistoryError;
#[cfg(test)]
pub(crate) use read::read_in;
pub(crate) use read::{Gather, Piece, damaged, read};
pub use write::Writer;

use paxosctl_node::event::Event;
use paxosctl_node::ids::{ServerId, Slot};
use paxosctl_node::value::Value;
use serde::{Deserialize, Serialize};

pub use crate::notation::micros;
use crate::under_test::{Action, Change, Hits, LogSource, Messages, Readiness, World};
use crate::workload::{Call, Return};

/// One line of `history.jsonl`. Times are microseconds since the cluster was ready.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Line {
    /// The first line.
    Run(RunHeader),
    /// A node's own report.
    Node {
        at_us: u64,
        node: String,
        what: Event,
    },
    /// A process that ended unasked.
    Died {
        at_us: u64,
        node: String,
        status: String,
        last_lines: Vec<String>,
    },
    /// A step of a fault, and what it was observed to do.
    Action(ActionLine),
    /// A phase begins.
    Phase {
        at_us: u64,
        phase: Phase,
    },
    /// One replica's log: how it was read, and how far it goes.
    Log {
        server: ServerId,
        source: LogSource,
        chosen: Slot,
    },
    /// One chosen slot of one replica's log, in order after its Log line.
    Slot {
        server: ServerId,
        slot: Slot,
        value: Value,
    },
    /// Slots `first` to `upto` of a replica's log hold the same as in the log of another, which came
    /// before in the file.
    SameSlots {
        server: ServerId,
        log_of: ServerId,
        first: Slot,
        upto: Slot,
    },
    /// A client of a described system began an operation.
    Call(Call),
    Return(Return),
    /// Another server of a described system leads, or none that is known.
    Leader {
        at_us: u64,
        server: Option<String>,
    },
    /// Whether a server of a described system that was started again is ready. Older histories do not tell.
    Readiness(Readiness),
    /// What link faults did to the packets of a described system.
    Hits(Hits),
    /// What was sent in the network of Maelstrom's nodes.
    Messages(Messages),
    /// The last line; without it the history is cut short.
    End {
        at_us: u64,
        interrupted: bool,
    },
}

impl Line {
    /// Reads one line of a history. The code for that is large, and so is compiled here alone.
    ///
    /// # Errors
    /// It is none.
    #[inline(never)]
    pub fn read(line: &[u8]) -> serde_json::Result<Line> {
        paxosctl_judge::values::parse(line)
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunHeader {
    /// Of this format.
    pub version: u32,
    pub plan: String,
    pub seed: u64,
    /// Every server, those that faults add too.
    pub servers: Vec<String>,
    /// How many of them, from the first on, the cluster was formed with, where that is not all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub formed_with: Option<u16>,
    /// Every client that the plan names, those that join later and loads too.
    pub clients: Vec<String>,
    /// The command that repeats this run.
    pub command: String,
    #[serde(default)]
    pub world: World,
    /// What was under test, where that is not the chat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
    /// The bug that was planted in the cluster on purpose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planted: Option<String>,
}

/// What was done for a fault.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ActionLine {
    /// When it was begun, and when its effect was observed.
    pub at_us: u64,
    pub done_us: u64,
    /// The fault that it serves: `f1`; `heal` for the healing at the end.
    pub fault: String,
    /// Which firing of the fault, from 1.
    pub firing: u32,
    pub step: Step,
    /// As the plan says it: `kill leader`.
    pub planned: String,
    /// The nodes that the target resolved to, or for a link fault the links: `s1->s2`.
    pub resolved: Vec<String>,
    pub action: Action,
    pub changes: Vec<Change>,
    /// Why it could not be carried out, when it could not.
    pub error: Option<String>,
}

/// Whether a step breaks or heals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    Break,
    Heal,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Traffic and faults.
    Run,
    /// Everything is being healed.
    Heal,
    /// Open messages are waited for.
    Drain,
    /// Replicas come level.
    Settle,
    /// All replicas were seen level.
    Converged,
    /// The logs are read.
    FinalReads,
}

/// How a history ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Complete,
    /// Somebody stopped the run.
    Interrupted,
    /// The `end` line is missing: the run was killed.
    CutShort,
}

/// A process that ended unasked.
#[derive(Debug, Clone)]
pub struct Death {
    pub at_us: u64,
    pub node: String,
    pub status: String,
    pub last_lines: Vec<String>,
}

/// The version of the format that this program writes for the chat.
pub const VERSION: u32 = 3;

/// The same for systems that are described: their histories hold operations.
pub const OPERATIONS_VERSION: u32 = 4;

/// The oldest version that it still reads: there, every log holds all its values.
pub(crate) const OLDEST_VERSION: u32 = 2;

/// The `fault` of the actions that heal everything at the end.
pub const HEAL: &str = "heal";
