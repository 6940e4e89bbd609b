//! Converts a chat history into invocations and completions in time order.

use std::collections::HashMap;
use std::io;

use crate::chat::history::{ChatHistory, Read};
use crate::saved::history::export::{
    Function, Kind, Line, LineNumberer, Process, TimedEvent, Value, action, blank, died,
    merge_by_time,
};

/// A client operation: the index of a message, or of a session and one of its reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum OpRef {
    Append(u32),
    Read(u32, u32),
}

/// An invocation, a completion or an unexplained acknowledgement.
#[derive(Debug, Clone, Copy)]
enum OpEvent {
    Call(OpRef),
    Return(OpRef),
    Stray(u32),
    Conflicting(u32),
}

/// Passes every line to `emit` in time order, stopping at its first error.
pub fn lines(
    history: &ChatHistory,
    emit: &mut dyn FnMut(&Line) -> io::Result<()>,
) -> io::Result<()> {
    let mut processes = ProcessAllocator::new(history);
    let mut lines = LineNumberer::new(emit);
    for (at_us, moment) in merge_by_time(history, calls(history), returns(history)) {
        let line = match moment {
            TimedEvent::Operation(event) => line(history, event, &mut processes),
            TimedEvent::Action(line, done) => action(line, done),
            TimedEvent::Death(death) => died(death),
        };
        lines.emit(at_us, line)?;
    }
    for (process, operation) in processes.open() {
        let line = call(history, operation, process, Kind::Info);
        lines.emit(history.end_us, line)?;
    }
    Ok(())
}

fn calls(history: &ChatHistory) -> impl Iterator<Item = (u64, OpEvent)> {
    let messages = (0..).zip(&history.messages);
    let appends = messages.map(|(index, message)| (message.said_us, OpRef::Append(index)));
    let reads = reads(history).map(|(operation, read)| (read.asked_us, operation));
    let calls = appends.chain(reads);
    calls.map(|(at_us, operation)| (at_us, OpEvent::Call(operation)))
}

fn returns(history: &ChatHistory) -> impl Iterator<Item = (u64, OpEvent)> {
    let messages = (0..).zip(&history.messages);
    let appends = messages
        .filter_map(|(index, message)| Some((message.ack.as_ref()?.at_us, OpRef::Append(index))));
    let reads = reads(history).filter_map(|(operation, read)| Some((read.done?.0, operation)));
    let returns = appends.chain(reads);
    let returns = returns.map(|(at_us, operation)| (at_us, OpEvent::Return(operation)));
    let stray = (0..).zip(&history.stray_acks);
    let conflicting = (0..).zip(&history.conflicting_acks);
    returns
        .chain(stray.map(|(index, stray)| (stray.ack.at_us, OpEvent::Stray(index))))
        .chain(conflicting.map(|(index, (_, ack))| (ack.at_us, OpEvent::Conflicting(index))))
}

fn reads(history: &ChatHistory) -> impl Iterator<Item = (OpRef, &Read)> {
    let sessions = (0..).zip(&history.sessions);
    sessions.flat_map(|(index, session)| {
        let reads = (0..).zip(&session.reads);
        reads.map(move |(read, found)| (OpRef::Read(index, read), found))
    })
}

fn line<'a>(
    history: &'a ChatHistory,
    event: OpEvent,
    processes: &mut ProcessAllocator,
) -> Line<'a> {
    let unexplained = |name| blank(Process::Unexplained, Function::Other(name));
    match event {
        OpEvent::Call(operation) => {
            call(history, operation, processes.begin(operation), Kind::Invoke)
        }
        OpEvent::Return(operation) => completion(history, operation, processes.end(operation)),
        OpEvent::Stray(index) => {
            let stray = &history.stray_acks[index as usize];
            Line {
                session: Some(stray.client.to_string()),
                position: Some(stray.ack.index),
                server: Some(stray.ack.server.to_string().into()),
                ..unexplained("stray-ack")
            }
        }
        OpEvent::Conflicting(index) => {
            let (message, ack) = &history.conflicting_acks[index as usize];
            let message = &history.messages[*message as usize];
            let session = &history.sessions[message.session as usize];
            Line {
                value: Value::Text(message.text()),
                session: Some(session.client.to_string()),
                position: Some(ack.index),
                server: Some(ack.server.to_string().into()),
                ..unexplained("conflicting-ack")
            }
        }
    }
}

/// Assigns process numbers: a process has one operation in flight, whereas a session may have many.
struct ProcessAllocator {
    sessions_of_messages: Vec<u32>,
    /// Free process numbers of each session.
    free: Vec<Vec<u32>>,
    /// Operation in flight for each process number.
    current_op: Vec<Option<OpRef>>,
    number_of: HashMap<OpRef, u32>,
}

impl ProcessAllocator {
    fn new(history: &ChatHistory) -> ProcessAllocator {
        let messages = history.messages.iter();
        ProcessAllocator {
            sessions_of_messages: messages.map(|message| message.session).collect(),
            free: vec![Vec::new(); history.sessions.len()],
            current_op: Vec::new(),
            number_of: HashMap::new(),
        }
    }

    fn session(&self, operation: OpRef) -> usize {
        match operation {
            OpRef::Append(message) => self.sessions_of_messages[message as usize] as usize,
            OpRef::Read(session, _) => session as usize,
        }
    }

    fn begin(&mut self, operation: OpRef) -> u32 {
        let session = self.session(operation);
        let number = self.free[session].pop().unwrap_or_else(|| {
            self.current_op.push(None);
            self.current_op.len() as u32 - 1
        });
        self.current_op[number as usize] = Some(operation);
        self.number_of.insert(operation, number);
        number
    }

    fn end(&mut self, operation: OpRef) -> u32 {
        // A completion whose timestamp precedes its invocation still gets the invocation's process number.
        let number = match self.number_of.remove(&operation) {
            Some(number) => number,
            None => self.begin(operation),
        };
        self.current_op[number as usize] = None;
        let session = self.session(operation);
        self.free[session].push(number);
        number
    }

    fn open(self) -> impl Iterator<Item = (u32, OpRef)> {
        (0..)
            .zip(self.current_op)
            .filter_map(|(number, current_op)| Some((number, current_op?)))
    }
}

fn call(history: &ChatHistory, operation: OpRef, process: u32, kind: Kind) -> Line<'_> {
    let (session, function, value) = match operation {
        OpRef::Append(message) => {
            let message = &history.messages[message as usize];
            (
                message.session,
                Function::Append,
                Value::Text(message.text()),
            )
        }
        OpRef::Read(session, _) => (session, Function::Read, Value::Nothing),
    };
    let session = &history.sessions[session as usize];
    Line {
        kind,
        value,
        client: Some(&history.nodes[session.node as usize].name),
        session: Some(session.client.to_string()),
        ..blank(Process::Client(process), function)
    }
}

fn completion(history: &ChatHistory, operation: OpRef, process: u32) -> Line<'_> {
    let mut line = call(history, operation, process, Kind::Ok);
    match operation {
        OpRef::Append(message) => {
            if let Some(ack) = &history.messages[message as usize].ack {
                line.position = ack.has_position().then_some(ack.index);
                line.server = Some(ack.server.to_string().into());
            }
        }
        OpRef::Read(session, read) => {
            let read = &history.sessions[session as usize].reads[read as usize];
            if let Some((_, length, server)) = read.done {
                line.value = Value::Length(length);
                line.server = Some(server.to_string().into());
            }
        }
    }
    line
}
