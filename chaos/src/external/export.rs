//! Exports the run of an external system as a Jepsen-style history.

use std::cell::Cell;
use std::io::{self, Write};

use paxosctl_judge::linearizability::json_value;
use paxosctl_judge::workloads::{NEVER, OpKind, Operation, kafka};
use serde_json::{Value as Json, json};

use super::history::OpHistory;
use crate::saved::history::IntMap;
use crate::saved::history::export::{
    Format, Function as Name, Kind, Line, LineNumberer, Process, TimedEvent, Value, action, blank,
    died, merge_by_time,
};
use crate::system::Layout;
use crate::workload::Outcome;

/// Writes the whole history line by line. The last line also records how the run ended.
pub fn write(history: &OpHistory, format: Format, out: &mut impl Write) -> io::Result<()> {
    write_in(history, &Layout::default(), format, out)
}

/// Like [`write`], for a system that may have roles.
pub(crate) fn write_in(
    history: &OpHistory,
    layout: &Layout,
    format: Format,
    out: &mut impl Write,
) -> io::Result<()> {
    // Each line is held back until the next one comes, because the last one gets another field.
    let mut pending = Vec::new();
    let for_process = Cell::new(None);
    lines(history, &for_process, &mut |line| {
        out.write_all(&pending)?;
        pending.clear();
        format.write(line, &mut pending)?;
        match for_process.take() {
            Some(process) => add_field(&mut pending, format, "for_process", &process.into()),
            None => Ok(()),
        }
    })?;
    if !pending.is_empty() {
        let end = history.end(&history.reach(layout.clone()));
        let ns = |us: u64| (us != NEVER).then(|| us.saturating_mul(1000));
        let faults = history.fault_intervals_us().into_iter();
        let faults: Vec<_> = faults.map(|(start, end)| [ns(start), ns(end)]).collect();
        let run = json!({
            "faults_ns": faults,
            "servers": end.servers,
            "running": end.running,
            "complete": end.is_complete,
            "final_reads_ns": ns(end.last_reads_us),
        });
        add_field(&mut pending, format, "run", &run)?;
    }
    out.write_all(&pending)
}

/// Adds a field that [`Line`] does not have to a line that was written.
fn add_field(line: &mut Vec<u8>, format: Format, name: &str, value: &Json) -> io::Result<()> {
    assert!(line.ends_with(b"}\n"), "a line is one map");
    line.truncate(line.len() - 2);
    match format {
        Format::Edn => writeln!(
            line,
            ", :{} {}}}",
            name.replace('_', "-"),
            json_value(value)
        ),
        Format::JsonLines => writeln!(line, ",\"{name}\":{value}}}"),
    }
}

/// Passes every line to `on_line` in time order, stopping at its first error. Before a call under a spare number,
/// `for_process` is set to the process that made the call.
fn lines(
    history: &OpHistory,
    for_process: &Cell<Option<u32>>,
    on_line: &mut dyn FnMut(&Line) -> io::Result<()>,
) -> io::Result<()> {
    let mut processes = ProcessNumbers::new(history);
    let mut lines = LineNumberer::new(on_line);
    // In a set, a write is a removal. A deleted register is exported as a write of nil, which Jepsen's models know.
    let is_set = history
        .asked
        .operations
        .iter()
        .any(|it| it.function == OpKind::Add);
    let mut emit = |at_us, mut line: Line| {
        if is_set && matches!(line.function, Name::Other(name) if name == OpKind::Write.as_str()) {
            line.function = Name::Other("remove");
        }
        lines.emit(at_us, line)
    };
    let operations = || (0..).zip(&history.asked.operations);
    let calls = operations().map(|(index, operation)| (operation.called_us, (index, false)));
    let returns = operations().map(|(index, operation)| (operation.returned_us, (index, true)));
    let returns = returns.filter(|&(at_us, _)| at_us != NEVER);
    for (at_us, moment) in merge_by_time(history, calls, returns) {
        let line = match moment {
            TimedEvent::Operation((index, false)) => {
                let own = history.asked.operations[index as usize].process;
                let process = processes.begin(history, index);
                for_process.set((process != own).then_some(own));
                invoke_line(history, index, process)
            }
            TimedEvent::Operation((index, true)) => {
                completion_line(history, index, processes.end(history, index))
            }
            TimedEvent::Action(line, done) => action(line, done),
            TimedEvent::Death(death) => died(death),
        };
        emit(at_us, line)?;
    }
    for (index, operation) in operations() {
        if operation.returned_us == NEVER {
            let line = completion_line(history, index, processes.end(history, index));
            emit(history.end_us, line)?;
        }
    }
    Ok(())
}

/// Assigns process numbers so that each has one operation at a time. A call in the same microsecond as its process's
/// last response sorts before that response, so it gets a spare number.
struct ProcessNumbers {
    is_busy: Vec<bool>,
    spare: Vec<u32>,
    spare_of: IntMap<u32, u32>,
}

impl ProcessNumbers {
    fn new(history: &OpHistory) -> ProcessNumbers {
        ProcessNumbers {
            is_busy: vec![false; history.asked.processes.len()],
            spare: Vec::new(),
            spare_of: IntMap::default(),
        }
    }

    fn begin(&mut self, history: &OpHistory, index: u32) -> u32 {
        let own = history.asked.operations[index as usize].process;
        if !self.is_busy[own as usize] {
            self.is_busy[own as usize] = true;
            return own;
        }
        let number = self.spare.pop().unwrap_or_else(|| {
            self.is_busy.push(true);
            self.is_busy.len() as u32 - 1
        });
        self.spare_of.insert(index, number);
        number
    }

    fn end(&mut self, history: &OpHistory, index: u32) -> u32 {
        let operation = &history.asked.operations[index as usize];
        // A number is never reused after an indeterminate operation.
        let is_retired = operation.outcome == Outcome::Unknown;
        match self.spare_of.remove(&index) {
            Some(number) => {
                // Other tools would treat operations under one number as a session.
                let is_free = !is_retired && history.asked.sessions.is_empty();
                self.spare.extend(is_free.then_some(number));
                number
            }
            None => {
                self.is_busy[operation.process as usize] = is_retired;
                operation.process
            }
        }
    }
}

fn invoke_line(history: &OpHistory, index: u32, process: u32) -> Line<'_> {
    let operation = &history.asked.operations[index as usize];
    let reads = operation.function.returns_value();
    Line {
        kind: Kind::Invoke,
        value: match reads {
            true if operation.function == OpKind::Txn => request_micro_ops(history, operation),
            true if matches!(operation.function, OpKind::Send | OpKind::Poll) => {
                match request(history, operation) {
                    Json::Null => Value::Nothing,
                    request => Value::Any(request),
                }
            }
            true => Value::Nothing,
            false => value(history, operation),
        },
        ..line(history, operation, process)
    }
}

/// An operation's value without the offsets and records of the `kafka` workload.
fn request(history: &OpHistory, operation: &Operation) -> Json {
    let value = history.asked.values.json(operation.value);
    match operation.is_ok() {
        true => kafka::request(operation.function, &value),
        false => value,
    }
}

/// A transaction's micro-operations without their read results. If it gets no response, only its call shows what it
/// wrote.
fn request_micro_ops(history: &OpHistory, operation: &Operation) -> Value<'static> {
    let mut steps = request(history, operation);
    let reads = steps
        .as_array_mut()
        .into_iter()
        .flatten()
        .filter(|step| step[0] == "r");
    reads
        .filter_map(|step| step.get_mut(2))
        .for_each(|read| drop(read.take()));
    Value::Any(steps)
}

fn completion_line(history: &OpHistory, index: u32, process: u32) -> Line<'_> {
    let operation = &history.asked.operations[index as usize];
    let error = match operation.error.is_null() {
        true => None,
        false => Some(
            history
                .asked
                .values
                .display_plain(operation.error, 1_000)
                .into(),
        ),
    };
    let session = history.asked.sessions.get(index as usize).copied();
    Line {
        session: session.flatten().map(|session| format!("{session:016x}")),
        kind: match operation.outcome {
            Outcome::Ok => Kind::Ok,
            Outcome::Fail => Kind::Fail,
            Outcome::Unknown => Kind::Info,
        },
        value: value(history, operation),
        server: history.asked.server(operation).map(Into::into),
        error,
        failure: operation
            .failure
            .filter(|_| operation.outcome == Outcome::Fail),
        ..line(history, operation, process)
    }
}

fn line<'a>(history: &'a OpHistory, operation: &Operation, process: u32) -> Line<'a> {
    let key = (!operation.key.is_null()).then(|| history.asked.values.json(operation.key));
    Line {
        key,
        is_final: operation.called_us >= history.final_reads_us(),
        client: Some(history.asked.client(operation)),
        ..blank(
            Process::Client(process),
            Name::Other(operation.function.as_str()),
        )
    }
}

fn value(history: &OpHistory, operation: &Operation) -> Value<'static> {
    match operation.value.is_null() {
        true => Value::Nothing,
        false => Value::Any(history.asked.values.json(operation.value)),
    }
}
