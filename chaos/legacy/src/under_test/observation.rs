//! The operations that a backend takes, and what it reports.

use std::time::Duration;

use paxosctl_engine as engine;
use paxosctl_engine::stored;
use paxosctl_node::event::NodeEvent;
use paxosctl_tables::ServerId;
use serde::{Deserialize, Serialize};

use crate::internal::Convert;
use crate::plan::Load;
use crate::under_test::{LinkHits, MessageCounts, NodeChange, Readiness, ReplicaLog};
use crate::workload::{Call, Operation, Return};
use crate::{convert_enum, convert_struct};

/// The changes observed after an action.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effect {
    pub changes: Vec<NodeChange>,
}

impl Convert for Effect {
    type Engine = engine::under_test::Effect;

    fn into_engine(self) -> Self::Engine {
        engine::under_test::Effect::new(self.changes)
    }

    fn from_engine(value: Self::Engine) -> Effect {
        Effect {
            changes: stored::history::encode_effect(value),
        }
    }
}

/// A client operation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Op {
    /// A new client process joins the chat.
    Join {
        client: String,
    },
    /// The client's process exits gracefully.
    Leave {
        client: String,
    },
    Say {
        client: String,
        text: String,
    },
    /// A linearizable read of the chat's length.
    Read {
        client: String,
    },
    /// Starts a load; `name` is its node name.
    Load {
        name: String,
        load: Load,
    },
    /// Stops the load early.
    EndLoad {
        name: String,
    },
    /// Reads every replica's log, from disk if the replica is down; each arrives as `Observation::Log`. For an
    /// external system, clients perform the final reads, which end with `Observation::AllRead`.
    ReadLogs,
    /// A client of an external system performs one operation.
    Do {
        /// Id of the call, unique within the run.
        id: u64,
        client: String,
        operation: Operation,
    },
    /// Sent after all faults are healed: waits until the system is as ready as at the start, then yields
    /// `Observation::Settled`. The chat's nodes report their progress on their own.
    Settle,
}

convert_enum!(Op = engine::under_test::Op {
    Join { client }, Leave { client }, Say { client, text }, Read { client },
    Load { name; load }, EndLoad { name }, ReadLogs, Do { id, client; operation }, Settle
});

/// An operation with its scheduled time.
#[derive(Debug)]
pub struct ScheduledOp {
    /// Index in the plan's traffic.
    pub index: usize,
    pub at: Duration,
    /// Id of an operation whose response must also arrive first.
    pub after: Option<u64>,
    pub op: Op,
}

convert_struct!(ScheduledOp = engine::under_test::ScheduledOp { index, at, after; op });

/// An event that the backend observed.
#[derive(Debug, Clone, PartialEq)]
pub enum Observation {
    /// An event that a node logged. `event.at_us` is already relative to the start of the run, and saturates at 0 for
    /// earlier events.
    Node {
        node: String,
        event: NodeEvent,
    },
    /// A process exited unexpectedly.
    Died {
        node: String,
        status: String,
        last_lines: Vec<String>,
    },
    /// A server crashed after it reported a hit of the disk or clock rule with the id `rule`.
    Fell {
        node: String,
        status: String,
        rule: String,
    },
    /// A pending `Action::Add`, `Action::Remove` or `Action::Replace` completed. The changes end with
    /// `NodeChange::Joined`, or with `NodeChange::Left` and, if the process ran, its exit.
    MembersChanged {
        server: String,
        changes: Vec<NodeChange>,
    },
    /// One server's response to `Op::ReadLogs`.
    Log {
        server: ServerId,
        log: ReplicaLog,
    },
    /// A client invoked an operation. Times are relative to the start of the run.
    Call(Call),
    Return(Return),
    /// The operation could not be submitted because its client is down.
    Refused {
        id: u64,
    },
    /// The leader changed, or is now unknown.
    Leader {
        at_us: u64,
        server: Option<String>,
    },
    /// A server of an external system was restarted, or is ready again.
    Readiness(Readiness),
    /// Packets affected by link rules since the last report.
    Hits(LinkHits),
    /// Message counts of the Maelstrom network, reported once before the final reads.
    Messages(MessageCounts),
    /// A line to display during the run: node output or a message.
    Logged(String),
    /// A load starts no more operations.
    LoadDone {
        name: String,
    },
    Settled,
    AllRead,
}

convert_enum!(Observation = engine::under_test::Observation {
    Node { node, event }, Died { node, status, last_lines }, Fell { node, status, rule },
    MembersChanged { server, changes }, Log { server, log }, Call(; call), Return(value),
    Refused { id }, Leader { at_us, server }, Readiness(value), Messages(value), Logged(value),
    LoadDone { name }, Settled, AllRead
} into_engine {
    Observation::Hits(hits) => stored::history::decode_record(&hits).map_or(Engine::Hits(hits), Engine::Record),
} from_engine {
    Engine::Hits(hits) => Observation::Hits(hits),
    Engine::Record(record) => Observation::Hits(stored::history::encode_record(record)),
});
