//! State shared by the workload checkers, computed once per history.

use std::time::Instant;

use paxosctl_text::{self as text, sanitize, timestamp};

use super::element_counts::{ElementTally, tallies};
use super::findings::Violation;
use super::history::{History, NEVER, Operation, Process};
use super::workload::{Model, OpKind, Outcome};
use crate::int_map::IntMap;
use crate::interner::ValueId;

/// Length limit in characters for a value in a message.
const MAX_VALUE_CHARS: usize = 40;

/// The final phase of a history, in which all faults are healed, writes have stopped, and everything is read once more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FinalReads {
    /// Start time of the final reads; [`NEVER`] if the run did not reach them.
    pub last_reads_us: u64,
    /// Whether the run completed, rather than being interrupted.
    pub is_complete: bool,
    /// Number of servers in the system.
    pub servers: usize,
    /// Number of servers that were running during the final reads.
    pub running: usize,
}

/// A history with its model and derived data.
pub struct Context<'a> {
    /// The clients' operations.
    pub history: &'a History,
    /// The data type that the operations act on.
    pub model: Model,
    /// The final phase of the history.
    pub end: FinalReads,
    is_linearizable: bool,
    /// Call time of each key's last read, if [`Context::shows_final_state`] needs it.
    last_read_us: IntMap<ValueId, u64>,
    /// Element counts per key, for sets, logs and queues.
    pub(super) tallies: Vec<ElementTally>,
    /// Each process's 1-based number within its client, and each client's number of processes.
    process_numbers: Vec<u32>,
    process_counts: Vec<u32>,
    deadline: Option<Instant>,
    is_exported_run: bool,
    allows_dirty_reads: bool,
    /// Whether some operation is an `add`. Jepsen's `comments` workload adds elements with `write`.
    has_adds: bool,
}

impl<'a> Context<'a> {
    /// Computes the derived data. Unless `is_linearizable`, reads may be stale.
    pub fn new(
        history: &'a History,
        model: Model,
        is_linearizable: bool,
        end: FinalReads,
    ) -> Context<'a> {
        let mut operations = history.operations.iter();
        assert!(
            !operations.any(|operation| operation.function.is_deletion()),
            "a history holds kinds as `OpKind::recorded_as` returns them"
        );
        let model = model.checked_as();
        let mut process_counts = vec![0; history.clients.len()];
        let number = |process: &Process| {
            let process_counts = &mut process_counts[process.client as usize];
            *process_counts += 1;
            *process_counts
        };
        let process_numbers = history.processes.iter().map(number).collect();
        let mut context = Context {
            history,
            model,
            end,
            is_linearizable,
            last_read_us: IntMap::default(),
            tallies: Vec::new(),
            process_numbers,
            process_counts,
            deadline: None,
            is_exported_run: false,
            allows_dirty_reads: false,
            has_adds: model == Model::Set
                && history
                    .operations
                    .iter()
                    .any(|op| op.function == OpKind::Add),
        };
        if context.final_reads_may_be_stale() {
            context.last_read_us = last_read_us(history);
        }
        if matches!(model, Model::Set | Model::Log | Model::Queue) {
            context.tallies = tallies(&context);
        }
        context
    }

    /// Replaces the default limits of all searches with a deadline. Searches that miss it are inconclusive.
    pub fn set_deadline(&mut self, deadline: Instant) {
        self.deadline = Some(deadline);
    }

    /// Allows transactions to read uncommitted writes. A write that was read need then not be in the final reads.
    pub fn allow_dirty_reads(&mut self) {
        self.allows_dirty_reads = true;
    }

    pub(super) fn allows_dirty_reads(&self) -> bool {
        self.allows_dirty_reads
    }

    /// Marks the imported history as an exported run with this final phase, as returned by
    /// [`import_with_end`](super::import_with_end).
    ///
    /// # Panics
    /// If the final reads begin at a different time than was passed to [`Context::new`].
    pub fn set_exported_end(&mut self, end: FinalReads) {
        assert_eq!(end.last_reads_us, self.end.last_reads_us);
        self.end = end;
        self.is_exported_run = true;
    }

    /// Whether the history is that of a run, saved or exported, so that its servers and its end are known.
    pub fn is_run(&self) -> bool {
        self.history.origin.is_none() || self.is_exported_run
    }

    /// The same history and limits under another model, whose reads may be stale.
    pub(super) fn with_model(&self, model: Model) -> Context<'a> {
        Context {
            deadline: self.deadline,
            is_exported_run: self.is_exported_run,
            allows_dirty_reads: self.allows_dirty_reads,
            ..Context::new(self.history, model, false, self.end)
        }
    }

    /// Another history under the same model, claim and limits.
    pub(super) fn with_history<'b>(&self, history: &'b History) -> Context<'b> {
        Context {
            deadline: self.deadline,
            is_exported_run: self.is_exported_run,
            ..Context::new(history, self.model, self.is_linearizable, self.end)
        }
    }

    /// Whether the operation removes an element from a set.
    pub(super) fn is_removal(&self, operation: &Operation) -> bool {
        (self.model, operation.function) == (Model::Set, OpKind::Write)
            && (self.has_adds || self.is_run())
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Whether the system claims linearizability.
    pub fn is_linearizable(&self) -> bool {
        self.is_linearizable
    }

    /// Whether the operation belongs to the final reads.
    pub fn is_final(&self, operation: &Operation) -> bool {
        operation.called_us >= self.end.last_reads_us
    }

    /// Whether reads may be stale and the imported history does not mark its final reads.
    pub(super) fn final_reads_may_be_stale(&self) -> bool {
        !self.is_linearizable() && !self.has_final_marks()
    }

    /// Whether the history marks its final reads. A run's history always does.
    pub(super) fn has_final_marks(&self) -> bool {
        let origin = self.history.origin.as_ref();
        origin.is_none_or(|origin| origin.marks_last_reads)
    }

    /// Whether a read shows the final state. A read that [may be stale](Context::final_reads_may_be_stale) does so only if no
    /// other read of its key was called after it.
    pub(super) fn shows_final_state(&self, read: &Operation) -> bool {
        let is_followed = |&last_us: &u64| read.returned_us < last_us;
        self.is_final(read) && !self.last_read_us.get(&read.key).is_some_and(is_followed)
    }

    /// Whether a run attempted final reads. Runs of earlier versions did not for register transactions.
    pub(super) fn has_final_reads(&self) -> bool {
        let mut operations = self.history.operations.iter();
        self.is_run() && operations.any(|operation| self.is_final(operation))
    }

    /// The operation at this index.
    pub fn operation(&self, index: u32) -> &'a Operation {
        &self.history.operations[index as usize]
    }

    /// Explains why the final state is unknown.
    pub(super) fn no_final_reads_reason(&self) -> &'static str {
        match (self.end.is_complete, self.end.last_reads_us) {
            _ if !self.is_run() => "the history has no final read",
            (true, NEVER) => "the run never reached the final reads",
            (true, _) => "the final reads got no answer",
            _ => "the run ended before the final reads",
        }
    }

    /// Formats an operation: `write x 3`, `read x → 4`, `append 7`.
    pub fn format_op(&self, operation: &Operation) -> String {
        let is_delete =
            operation.function == OpKind::Write && operation.value.is_null() && self.is_run();
        let name = match operation.function {
            _ if self.is_removal(operation) => "remove",
            _ if is_delete => "delete",
            OpKind::Run => "command",
            function => function.as_str(),
        };
        let mut text = name.to_owned();
        if !operation.key.is_null() {
            text.push(' ');
            text.push_str(&self.format_value(operation.key));
        }
        let reads = operation.function.returns_value();
        let value = || self.format_value(operation.value);
        match (reads, operation.outcome) {
            _ if operation.function == OpKind::Run => {}
            _ if is_delete || (self.model == Model::Mutex && operation.value.is_null()) => {}
            (true, Outcome::Ok) if operation.value.is_null() => text.push_str(" → nothing"),
            (true, Outcome::Ok) => text.push_str(&format!(" → {}", value())),
            (true, _) => {}
            (false, _) => text.push_str(&format!(" {}", value())),
        }
        sanitize(&text)
    }

    /// Formats a key or a value for a message.
    pub(super) fn format_value(&self, datum: ValueId) -> String {
        self.history.values.display(datum, MAX_VALUE_CHARS)
    }

    /// Formats ` at 3.204 s`; empty if the history has no timestamps.
    pub(super) fn format_time(&self, at_us: u64) -> String {
        match self.history.is_timed() {
            true => format!(" at {}", timestamp(at_us)),
            false => String::new(),
        }
    }

    /// Describes an operation with its client, times and outcome: `append 7 by ann at 3.204 s, answered by s2 at 3.210
    /// s`, or for an imported history `append 7 by process 0, lines 3 to 4`.
    pub fn describe_op(&self, operation: &Operation) -> String {
        let server = self.history.server(operation);
        let by = server.map_or_else(String::new, |server| format!(" by {}", sanitize(server)));
        let returned = self.format_time(operation.returned_us);
        let completion = match operation.outcome {
            Outcome::Ok if !self.history.is_timed() => String::new(),
            Outcome::Ok => format!(", answered{by}{returned}"),
            Outcome::Fail => format!(", failed{returned}"),
            Outcome::Unknown => ", never answered".to_owned(),
        };
        let lines = self.history.lines(operation);
        let lines = lines.map_or(String::new(), |(called, last)| {
            format!(", {}", text::lines(called.into(), last.into()))
        });
        format!(
            "{} by {}{}{completion}{lines}",
            self.format_op(operation),
            sanitize(self.history.client(operation)),
            self.format_time(operation.called_us)
        )
    }

    /// Like [`Context::describe_op`], by index.
    pub(super) fn describe_op_at(&self, index: u32) -> String {
        self.describe_op(self.operation(index))
    }

    /// Builds a violation. The most relevant operation comes first.
    pub(super) fn violation(&self, message: String, operations: &[u32]) -> Violation {
        Violation {
            message,
            operations: operations.to_vec(),
            around: None,
        }
    }

    /// The name of a process: `ann`, or `load1/3` for a client with several processes.
    pub fn process_name(&self, process: u32) -> String {
        let client = self.history.processes[process as usize].client as usize;
        let name = sanitize(&self.history.clients[client]);
        match self.process_counts[client] {
            1 => name,
            _ => format!("{name}/{}", self.process_numbers[process as usize]),
        }
    }
}

/// Call time of each key's last successful read; for a queue, of its last non-empty dequeue.
fn last_read_us(history: &History) -> IntMap<ValueId, u64> {
    let mut last_read_us: IntMap<ValueId, u64> = IntMap::default();
    for read in history.operations.iter().filter(|op| op.is_ok()) {
        let observes = match read.function {
            OpKind::Read => true,
            OpKind::Dequeue => !read.value.is_null(),
            _ => false,
        };
        if observes {
            let last_read_us = last_read_us.entry(read.key).or_default();
            *last_read_us = read.called_us.max(*last_read_us);
        }
    }
    last_read_us
}
