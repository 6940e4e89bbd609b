//! The history of client operations that the workload checkers consume.
//!
//! There may be millions of operations, so their fields are numbers and values are interned.

use super::workload::{OpKind, Outcome};
use crate::failure_class::FailureClass;
use crate::interner::{ValueId, Values};
use crate::txn;

/// In [`Operation::returned_us`]: the operation never completed.
pub const NEVER: u64 = u64::MAX;

/// In [`Operation::server`]: the client did not report which server responded.
pub const NO_SERVER: u16 = u16::MAX;

/// The clients' operations and their outcomes. Times are microseconds since an arbitrary earlier instant.
#[derive(Debug, Clone, Default)]
pub struct History {
    /// In call order.
    pub operations: Vec<Operation>,
    /// The processes, each of which performs one operation at a time.
    pub processes: Vec<Process>,
    /// The session in which each operation completed; may cover only a prefix of the operations. If empty, each process
    /// is a session.
    pub sessions: Vec<Option<u64>>,
    /// Client names, in the order of their first calls.
    pub clients: Vec<String>,
    /// Names of the servers that responded.
    pub servers: Vec<String>,
    /// All keys, values and errors of the operations.
    pub values: Values,
    /// Source information for an imported history; `None` for a recorded run.
    pub origin: Option<Origin>,
}

/// The location of an imported history's operations in its file.
#[derive(Debug, Clone, Default)]
pub struct Origin {
    /// For each operation, the lines of its call and of its last event.
    pub lines: Vec<(u32, u32)>,
    /// Whether the file has timestamps.
    pub is_timed: bool,
    /// Whether the file marks its final reads.
    pub marks_last_reads: bool,
}

/// An operation, from its call to its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Operation {
    /// Call time in microseconds.
    pub called_us: u64,
    /// Completion time; [`NEVER`] if the operation never completed.
    pub returned_us: u64,
    /// The key; [`ValueId::NOTHING`] if operations have no key.
    pub key: ValueId,
    /// The value written, or the value read.
    pub value: ValueId,
    /// The error, if the operation failed or is indeterminate.
    pub error: ValueId,
    /// Index into [`History::processes`].
    pub process: u32,
    /// Index into [`History::servers`], or [`NO_SERVER`].
    pub server: u16,
    /// The kind of operation.
    pub function: OpKind,
    /// Indeterminate until the operation completes.
    pub outcome: Outcome,
    /// The class of the error, if it is known.
    pub failure: Option<FailureClass>,
}

/// A logical thread of a client, which performs one operation at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Process {
    /// Index into [`History::clients`].
    pub client: u32,
    /// The process's number within its client.
    pub number: u64,
}

impl Operation {
    /// Whether the operation definitely took effect.
    pub fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    /// The latest time at which the operation can have taken effect; [`NEVER`] if it is indeterminate.
    pub fn latest_us(&self) -> u64 {
        match self.outcome {
            Outcome::Unknown => NEVER,
            Outcome::Ok | Outcome::Fail => self.returned_us,
        }
    }
}

impl History {
    /// Records the completion of an open operation. `value` is the result of a read, and `error` the reason for a
    /// failed or indeterminate outcome.
    pub fn complete(
        &mut self,
        index: u32,
        at_us: u64,
        outcome: Outcome,
        value: ValueId,
        error: ValueId,
    ) {
        let operation = &mut self.operations[index as usize];
        operation.returned_us = at_us.max(operation.called_us);
        operation.outcome = outcome;
        operation.error = error;
        if !operation.is_ok() || !operation.function.returns_value() {
            return;
        }
        // A response without micro-operations confirms a transaction's writes, but not its reads.
        let has_no_micro_ops = operation.function == OpKind::Txn && value.is_null();
        if !has_no_micro_ops {
            operation.value = value;
        } else if txn::answer(&self.values.json(operation.value), None).is_err() {
            operation.outcome = Outcome::Unknown;
        }
    }

    /// The session of the operation at this index, if known.
    pub(super) fn session(&self, index: u32) -> Option<u64> {
        match self.sessions.is_empty() {
            true => Some(self.operations[index as usize].process.into()),
            false => *self.sessions.get(index as usize)?,
        }
    }

    /// Whether the times are real timestamps.
    pub fn is_timed(&self) -> bool {
        self.origin.as_ref().is_none_or(|origin| origin.is_timed)
    }

    /// The lines of an imported operation's call and last event.
    pub fn lines(&self, operation: &Operation) -> Option<(u32, u32)> {
        let lines = &self.origin.as_ref()?.lines;
        let calls = &self.operations;
        // A process never makes two calls at the same time.
        let first = calls.partition_point(|op| op.called_us < operation.called_us);
        let mut after = calls[first..].iter();
        let index = after.position(|op| op.process == operation.process)?;
        lines.get(first + index).copied()
    }

    /// Index in `clients` of the operation's client.
    pub fn client_index(&self, operation: &Operation) -> u32 {
        self.processes[operation.process as usize].client
    }

    /// The name of the operation's client.
    pub fn client(&self, operation: &Operation) -> &str {
        &self.clients[self.client_index(operation) as usize]
    }

    /// The server that responded, if the client reported it.
    pub fn server(&self, operation: &Operation) -> Option<&str> {
        let server = self.servers.get(usize::from(operation.server));
        server.map(String::as_str)
    }
}
