//! The history of a run: all its events, saved as JSON lines before any check runs.

pub mod export;
pub mod output_index;

use std::io;
use std::io::Write;

use paxosctl_engine as engine;
use paxosctl_engine::stored;
use paxosctl_node::event::Event;
use paxosctl_node::ids::Slot;
use paxosctl_node::value::Value;
use paxosctl_tables::ServerId;
use serde::{Deserialize, Serialize};

use crate::convert_enum;
use crate::internal::{Convert, released};
use crate::under_test::{LinkHits, LogSource, MessageCounts, Readiness};
use crate::workload::{Call, Return};

pub use paxosctl_engine::history::{
    ActionLine, Connectivity, Death, FaultSpan, FaultStep, HEAL, HistoryEnding, HistoryError,
    Injection, OPERATIONS_VERSION, Phase, ProcessState, ProcessStates, RunHeader, RunRecord,
    VERSION, VoterSet, injections, micros,
};

#[doc(hidden)]
pub use crate::aliases::history::*;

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
    /// Messages sent in the network of Maelstrom nodes.
    Messages(MessageCounts),
    /// The last line; without it the history is truncated.
    End {
        at_us: u64,
        interrupted: bool,
    },
}

convert_enum!(Line = engine::history::Line {
    Run(value), Node { at_us, node, what }, Died { at_us, node, status, last_lines },
    Action(value), Phase { at_us, phase }, Log { server, source, chosen },
    Slot { server, slot, value }, SameSlots { server, log_of, first, upto }, Call(; call),
    Return(value), Leader { at_us, server }, Readiness(value), Messages(value)
} into_engine {
    Line::End { at_us, interrupted } => Engine::End { at_us, interrupted, circumstances: Default::default() },
    Line::Hits(hits) => stored::history::decode_record(&hits).map_or(Engine::Hits(hits), Engine::Record),
} from_engine {
    Engine::End { at_us, interrupted, .. } => Line::End { at_us, interrupted },
    Engine::Hits(hits) => Line::Hits(hits),
    Engine::Record(record) => Line::Hits(stored::history::encode_record(record)),
});

impl Line {
    /// Parses one line of a history. The generated code is large, so it is instantiated only here.
    pub fn read(line: &[u8]) -> serde_json::Result<Line> {
        engine::history::Line::read(line).map(released)
    }
}

/// Writes a history as JSON lines.
pub struct HistoryWriter<W: Write>(engine::history::HistoryWriter<W>);

impl<W: Write> HistoryWriter<W> {
    pub fn new(out: W) -> HistoryWriter<W> {
        HistoryWriter(engine::history::HistoryWriter::new(out))
    }

    /// Appends one line.
    pub fn write(&mut self, line: &Line) -> io::Result<()> {
        self.0.write(&line.to_engine())
    }

    /// Flushes to the underlying writer.
    pub fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }

    /// Flushes and returns the underlying writer, for an fsync of a file.
    pub fn finish(self) -> io::Result<W> {
        self.0.finish()
    }
}
