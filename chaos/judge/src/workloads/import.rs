//! Imports a workload's history from a file.

use std::fmt::Display;
use std::io::BufRead;

use super::context::FinalReads;
use super::history::{History, NEVER, NO_SERVER, Operation, Origin, Process};
use super::kafka;
use super::workload::{Model, OpKind, Outcome, Workload};
use crate::clip::elide_middle;
use crate::format::{Completion, ImportError, PairedOp, Value, intern};
use crate::interner::{ValueId, Values};
use crate::linearizability::{RawEvent, import_raw};

/// Length limit for a value quoted in a message.
const MAX_QUOTED_CHARS: usize = 80;

/// An imported history, with the times of its final phase.
#[derive(Debug)]
pub struct Imported {
    /// The operations.
    pub history: History,
    /// Start time of the final reads; [`NEVER`] if no read shows the final state.
    pub last_reads_us: u64,
    /// The time of the last call or return.
    pub end_us: u64,
}

/// The `:run` field of a file that `paxosctl export` wrote.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ExportedEnd {
    /// The final phase of the run.
    pub end: FinalReads,
    /// The start and the end of each fault, in microseconds; `None` if the file does not list them.
    pub faults_us: Option<Vec<(u64, u64)>>,
}

/// Imports a history in one of the formats of [`linearizability::import`](crate::linearizability::import()), using at most about
/// `memory_limit` bytes. `keys_in_values`: whether every value is `[key value]`; `None` infers it.
///
/// The final reads are those marked `:final? true`, or else those called after the last write completed. If reads may
/// be stale, only the last of these shows the final state.
///
/// # Errors
/// The input is not a valid history for this workload.
pub fn import(
    mut input: impl BufRead,
    workload: &Workload,
    keys_in_values: Option<bool>,
    memory_limit: usize,
) -> Result<Imported, ImportError> {
    let imported = import_with_end(&mut input, workload, keys_in_values, memory_limit)?;
    Ok(imported.0)
}

/// [`import`], and for a file that `paxosctl export` wrote also the [`FinalReads`] of its run. With that end passed to
/// [`Context::set_exported_end`](super::Context::set_exported_end), the history is checked exactly as the run was.
///
/// # Errors
/// The input is not a valid history for this workload.
pub fn import_with_end(
    input: &mut dyn BufRead,
    workload: &Workload,
    keys_in_values: Option<bool>,
    memory_limit: usize,
) -> Result<(Imported, Option<ExportedEnd>), ImportError> {
    let functions = workload
        .functions()
        .iter()
        .map(|function| function.as_str());
    let mut functions: Vec<&str> = functions.collect();
    functions
        .extend((*workload == Workload::Planned(Model::Set)).then_some(OpKind::Remove.as_str()));
    let known = (workload.as_str(), functions.as_slice());
    let keys_in_values = keys_in_values.or(workload.keys_in_values());
    let mut recorded = import_raw(input, known, keys_in_values, memory_limit)?;
    let mut history = History {
        values: std::mem::take(&mut recorded.values),
        ..History::default()
    };
    let export = recorded.export.as_ref();
    let mut origin = Origin {
        lines: Vec::new(),
        is_timed: recorded.is_timed(),
        marks_last_reads: export.is_some() || (recorded.operations.iter()).any(|op| op.is_final),
    };
    history.servers = export.map_or(Vec::new(), |(export, _)| export.servers());
    let mut process_of: Vec<Option<u32>> = vec![None; recorded.processes.len()];
    let mut index_of = vec![0; recorded.operations.len()];
    let mut last = FinalReadTracker::default();
    for event in recorded.events() {
        let op = &recorded.operations[event.operation];
        last.record(event, op);
        if event.is_return {
            let index = index_of[event.operation];
            record_response(
                &mut history,
                workload.model().checked_as(),
                index,
                event.at_us,
                op,
            );
            continue;
        }
        let lines = [op.called_line, op.last_line()];
        let [called, last] = lines.map(|line| u32::try_from(line).unwrap_or(u32::MAX));
        origin.lines.push((called, last));
        let attribution = export.map(|_| op.attribution).unwrap_or_default();
        let caller = attribution.process.unwrap_or(op.process) as usize;
        let process = *process_of[caller].get_or_insert_with(|| {
            let name = &recorded.processes[caller];
            add_process(&mut history, format!("process {name}"))
        });
        index_of[event.operation] = history.operations.len() as u32;
        let server = attribution.server.and_then(|server| server.try_into().ok());
        history.operations.push(Operation {
            server: server.unwrap_or(NO_SERVER),
            failure: attribution.failure,
            ..new_operation(&mut history.values, process, event.at_us, op)
        });
        if export.is_some_and(|(export, _)| export.has_sessions()) {
            history.sessions.push(attribution.session.map(u64::from));
        }
    }
    history.origin = Some(origin);
    let end = export.map(|(_, run)| FinalReads {
        last_reads_us: run.final_reads_ns.map_or(NEVER, |ns| ns / 1000),
        is_complete: run.is_complete,
        servers: run.servers,
        running: run.running,
    });
    let imported = Imported {
        history,
        last_reads_us: end.map_or(last.reads_us().unwrap_or(NEVER), |end| end.last_reads_us),
        end_us: last.end_us,
    };
    let exported = end.zip(export).map(|(end, (_, run))| ExportedEnd {
        end,
        faults_us: run.faults_us.clone(),
    });
    Ok((imported, exported))
}

/// Adds a client with a single process, and returns that process.
fn add_process(history: &mut History, name: String) -> u32 {
    let client = history.clients.len() as u32;
    history.clients.push(name);
    history.processes.push(Process { client, number: 0 });
    client
}

fn new_operation(values: &mut Values, process: u32, called_us: u64, op: &PairedOp) -> Operation {
    let function = OpKind::from_name(&op.function)
        .expect("the model has it")
        .recorded_as();
    let mut keep = |value: &Value| intern(values, value);
    Operation {
        called_us,
        returned_us: NEVER,
        key: op.key.as_ref().map_or(ValueId::NOTHING, &mut keep),
        value: match function {
            // Even without a response, what was written, who wants a lock and what is polled are known.
            OpKind::Txn | OpKind::Acquire | OpKind::Send | OpKind::Poll => keep(&op.request),
            _ if function.returns_value() => ValueId::NOTHING,
            _ => keep(&op.request),
        },
        error: ValueId::NOTHING,
        process,
        server: NO_SERVER,
        function,
        outcome: Outcome::Unknown,
        failure: None,
    }
}

fn record_response(history: &mut History, model: Model, index: u32, at_us: u64, op: &PairedOp) {
    let function = history.operations[index as usize].function;
    let value = match function.returns_value() {
        true => (op.interned).unwrap_or_else(|| intern(&mut history.values, &op.response)),
        false => ValueId::NOTHING,
    };
    let mismatch = match function {
        _ if op.outcome != Completion::Ok => None,
        OpKind::Send | OpKind::Poll | OpKind::Txn if model == Model::Stream => {
            let response = history.values.json(value);
            kafka::contradicts(function, &op.request.json(), &response)
                .then(|| mismatch_error(op, &response))
        }
        _ if function.returns_value() || [&Value::Nil, &op.request].contains(&&op.response) => None,
        _ => Some(mismatch_error(op, &op.response)),
    };
    let outcome = match op.outcome {
        Completion::Ok if mismatch.is_some() => Outcome::Unknown,
        Completion::Ok => Outcome::Ok,
        Completion::Fail => Outcome::Fail,
        Completion::Unknown => Outcome::Unknown,
    };
    let error = mismatch.or_else(|| Some(op.error.as_ref()?.to_string()));
    let error = error.map_or(ValueId::NOTHING, |error| history.values.text(&error));
    history.complete(index, at_us, outcome, value, error);
}

/// The error of an operation whose response names other values than its request.
fn mismatch_error(op: &PairedOp, response: &dyn Display) -> String {
    let quoted = |value: &dyn Display| elide_middle(&value.to_string(), MAX_QUOTED_CHARS);
    let (request, response) = (quoted(&op.request), quoted(response));
    format!("no answer to {} {request}: {response}", op.function)
}

/// Determines when the final reads began.
#[derive(Debug, Default)]
struct FinalReadTracker {
    end_us: u64,
    marked_us: Option<u64>,
    /// Call time of the first read since the last write completed.
    since_changes_us: Option<u64>,
}

impl FinalReadTracker {
    fn record(&mut self, event: RawEvent, op: &PairedOp) {
        self.end_us = event.at_us;
        let is_read = matches!(&*op.function, "read" | "dequeue");
        match event.is_return {
            false if is_read => {
                self.since_changes_us.get_or_insert(event.at_us);
            }
            true if !is_read => self.since_changes_us = None,
            _ => {}
        }
        if op.is_final && !event.is_return {
            self.marked_us.get_or_insert(event.at_us);
        }
    }

    fn reads_us(&self) -> Option<u64> {
        self.marked_us.or(self.since_changes_us)
    }
}
