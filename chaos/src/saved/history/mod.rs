//! The history of a run: all its events, saved as JSON lines before any check runs.
//!
//! `paxosctl check` checks a saved run again, with the same code as `run`.

mod chunks;
mod connectivity;
mod cursor;
pub mod export;
mod fault_label;
mod injections;
mod interval_index;
pub mod message_text;
mod names;
pub mod operation_error;
pub mod output_index;
mod process_index;
#[cfg(test)]
mod process_scan;
mod process_states;
mod read;
mod run_record;
mod upgrade;
mod vec_growth;
mod write;

pub(crate) use connectivity::push_span;
pub use connectivity::{Connectivity, VoterSet};
#[cfg(test)]
pub(crate) use cursor::first_digits;
pub(crate) use cursor::{Cursor, is_plain};
pub use injections::{Injection, injections};
pub(crate) use interval_index::{IntervalIndex, in_range};
pub(crate) use names::NameInterner;
pub(crate) use paxosctl_judge::IntMap;
pub(crate) use process_index::ProcessIndex;
pub use process_states::{FaultSpan, ProcessState, ProcessStates};
pub use read::HistoryError;
#[cfg(test)]
pub(crate) use read::read_parallel;
pub(crate) use read::{HistorySink, ParsedLines, malformed_line, read};
pub use run_record::RunRecord;
pub(crate) use vec_growth::push;
pub use write::HistoryWriter;

use paxosctl_faults::ServerId;
use paxosctl_node::event::Event;
use paxosctl_node::ids::Slot;
use paxosctl_node::value::Value;
use serde::{Deserialize, Serialize};

use crate::saved::record::{Circumstances, HeldCall, Record};
use crate::under_test::{
    Action, ExecutionMode, LinkHits, LogSource, MessageCounts, NodeChange, Readiness,
};
pub use crate::units::micros;
use crate::workload::{Call, Return};

/// One line of `history.jsonl`. Times are microseconds since the cluster was ready.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Line {
    /// The first line.
    Run(RunHeader),
    /// An event that a node reported.
    Node {
        at_us: u64,
        node: String,
        what: Event,
    },
    /// A process exited unexpectedly.
    Died {
        at_us: u64,
        node: String,
        status: String,
        last_lines: Vec<String>,
    },
    /// A fault action and its observed effect.
    Action(ActionLine),
    /// A phase begins.
    Phase {
        at_us: u64,
        phase: Phase,
    },
    /// Header of one replica's log: its source and its chosen index.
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
    /// Slots `first` to `upto` of a replica's log equal those of another replica, whose log came earlier in the file.
    SameSlots {
        server: ServerId,
        log_of: ServerId,
        first: Slot,
        upto: Slot,
    },
    /// A client of an external system invoked an operation.
    Call(Call),
    Return(Return),
    /// The known leader of an external system changed, possibly to none.
    Leader {
        at_us: u64,
        server: Option<String>,
    },
    /// Whether a restarted server of an external system is ready. Absent from older histories.
    Readiness(Readiness),
    /// Packet counters of link faults in an external system.
    Hits(LinkHits),
    Record(Record),
    /// Messages sent in the network of Maelstrom nodes.
    Messages(MessageCounts),
    /// The last line; without it the history is truncated.
    End {
        at_us: u64,
        interrupted: bool,
        #[serde(default, skip_serializing_if = "Circumstances::is_empty")]
        circumstances: Box<Circumstances>,
    },
}

impl Line {
    /// Parses one line of a history of any version. The generated code is large, so it is instantiated only here.
    ///
    /// # Errors
    /// The line is malformed.
    #[inline(never)]
    pub fn read(line: &[u8]) -> serde_json::Result<Line> {
        paxosctl_judge::interner::parse(line).map(upgrade::upgrade)
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunHeader {
    /// Version of the history format.
    pub version: u32,
    pub plan: String,
    pub seed: u64,
    /// All servers, including those that faults add.
    pub servers: Vec<String>,
    /// Initial number of servers, if not all. They come first in `servers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub formed_with: Option<u16>,
    /// All clients that the plan names, including loads and those that join later, and the probe if it writes throughout.
    pub clients: Vec<String>,
    /// The command that repeats this run.
    pub command: String,
    #[serde(default)]
    pub world: ExecutionMode,
    /// The system under test, unless it is the chat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
    /// The bug that was planted in the cluster on purpose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planted: Option<String>,
}

/// An action executed to inject or heal a fault.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ActionLine {
    /// Times at which the action started and at which its effect was observed.
    pub at_us: u64,
    pub done_us: u64,
    /// Id of the fault, such as `f1`; `heal` for the final heal.
    pub fault: String,
    /// Number of the fault's injection, from 1.
    pub firing: u32,
    pub step: FaultStep,
    /// The fault as written in the plan: `kill leader`.
    pub planned: String,
    /// The nodes that the selector resolved to or, for a link fault, the links: `s1->s2`.
    pub resolved: Vec<String>,
    pub action: Action,
    pub changes: Vec<NodeChange>,
    /// Reason that the action could not be executed, if any.
    pub error: Option<String>,
    /// The call that triggered the injection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<Box<HeldCall>>,
}

/// Whether an action injects or heals a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultStep {
    Break,
    Heal,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Traffic and faults.
    Run,
    /// All faults are being healed.
    Heal,
    /// Waiting for pending requests.
    Drain,
    /// Waiting for the replicas to converge.
    Settle,
    /// All replicas were seen to have converged.
    Converged,
    /// The logs are read.
    FinalReads,
}

/// The way in which a history ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryEnding {
    Complete,
    /// The user interrupted the run.
    Interrupted,
    /// The `end` line is missing: the run was killed.
    CutShort,
}

/// A process that exited unexpectedly.
#[derive(Debug, Clone)]
pub struct Death {
    pub at_us: u64,
    pub node: String,
    pub status: String,
    pub last_lines: Vec<String>,
}

/// The version of the format that this program writes.
pub const VERSION: u32 = 6;

/// The oldest readable version, in which every log holds all its values.
const OLDEST_VERSION: u32 = 2;

impl RunHeader {
    /// # Errors
    /// This program cannot read the history's version.
    pub(crate) fn check_version(&self) -> Result<(), String> {
        if (OLDEST_VERSION..=VERSION).contains(&self.version) {
            return Ok(());
        }
        Err(format!(
            "the history has format version {}, but this paxosctl reads versions {OLDEST_VERSION} to {VERSION}",
            self.version
        ))
    }
}

/// The `fault` of the actions that heal everything at the end.
pub const HEAL: &str = "heal";
