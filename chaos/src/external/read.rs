//! Reads the saved history of an external system's run.

use std::collections::HashMap;
use std::io::Read;

use paxosctl_judge::workloads::{History, NEVER, NO_SERVER, Operation, Process};

use super::failure::classify_history;
use super::history::OpHistory;
use super::parse::{Item, ParsedChunk};
use crate::saved::history::{
    self, HistoryError, HistorySink, IntMap, Line, RunHeader, RunRecord, malformed_line, push,
};
use crate::saved::record::{Fact, Record, RoleLeader};
use crate::workload::Outcome;
use crate::workload::interner::{ValueId, ValueRemapper};

/// Reads a whole history.
///
/// A killed run leaves a truncated last line and no `end` line; both are tolerated and recorded. Any other malformed
/// input is an error, because a verdict on a partly read history is worthless.
///
/// # Errors
/// The history cannot be read or is corrupt. The error names the line.
pub fn read(mut reader: impl Read + Send) -> Result<OpHistory, HistoryError> {
    read_any(&mut reader)
}

/// Not generic, so that it is compiled once, and with this crate's optimisation whatever the caller's is.
fn read_any(reader: &mut (dyn Read + Send)) -> Result<OpHistory, HistoryError> {
    history::read::<HistoryBuilder>(reader)
}

/// Longer server names have their middle elided.
const MAX_SERVER_NAME_CHARS: usize = 80;

/// Merges parsed chunks into a history.
#[derive(Default)]
pub(super) struct HistoryBuilder {
    history: Option<OpHistory>,
    /// Index of each open operation, by its id in the file.
    open: IntMap<u64, u32>,
    process_of: HashMap<(u32, u64), u32>,
    remapper: ValueRemapper,
    /// Maps the chunk's client ids to global indexes, filled lazily.
    clients: Vec<Option<u32>>,
    /// Server indexes by name. A client may report any name.
    servers: IntMap<ValueId, u16>,
}

impl HistorySink for HistoryBuilder {
    type Piece = ParsedChunk;
    type Evidence = OpHistory;

    fn add_chunk(&mut self, chunk: &mut ParsedChunk, lines: &mut u64) -> Result<(), String> {
        self.remapper.begin(&chunk.values);
        self.clients.clear();
        self.clients.resize(chunk.names.len(), None);
        let mut items = std::mem::take(&mut chunk.items);
        for item in items.drain(..) {
            *lines += 1;
            self.item(chunk, item)?;
        }
        chunk.items = items;
        Ok(())
    }

    fn finish(self) -> Option<OpHistory> {
        let mut history = self.history?;
        split_by_session(&mut history.asked);
        classify_history(&mut history.asked);
        Some(history)
    }
}

/// Starts a new process whenever a process begins a new session, because timelines and other tools treat a process as a
/// session.
fn split_by_session(history: &mut History) {
    // For each original process: its last session, and its current process.
    let mut now: Vec<(Option<u64>, u32)> = (0..history.processes.len() as u32)
        .map(|process| (None, process))
        .collect();
    let sessions = history.sessions.iter().chain(std::iter::repeat(&None));
    for (operation, session) in history.operations.iter_mut().zip(sessions) {
        let (last, process) = &mut now[operation.process as usize];
        if session.is_some_and(|session| last.replace(session).is_some_and(|last| last != session))
        {
            history.processes.push(history.processes[*process as usize]);
            *process = history.processes.len() as u32 - 1;
        }
        operation.process = *process;
    }
}

impl HistoryBuilder {
    fn item(&mut self, chunk: &ParsedChunk, item: Item) -> Result<(), String> {
        match item {
            Item::Blank => Ok(()),
            Item::Call {
                at_us,
                id,
                client,
                process,
                function,
                key,
                value,
            } => {
                let history = open(&mut self.history)?;
                history.course.extend_to(at_us);
                let known = &mut self.clients[client as usize];
                let client = *known.get_or_insert_with(|| {
                    intern_name(&mut history.asked.clients, chunk.names.name(client))
                });
                let processes = &mut history.asked.processes;
                let process = *self.process_of.entry((client, process)).or_insert_with(|| {
                    processes.push(Process {
                        client,
                        number: process,
                    });
                    processes.len() as u32 - 1
                });
                let mut remap = |datum| {
                    self.remapper
                        .remap(&chunk.values, &mut history.asked.values, datum)
                };
                let operation = Operation {
                    called_us: at_us,
                    returned_us: NEVER,
                    key: remap(key),
                    value: remap(value),
                    error: ValueId::NOTHING,
                    process,
                    server: NO_SERVER,
                    function: function.recorded_as(),
                    outcome: Outcome::Unknown,
                    failure: None,
                };
                let index = history.asked.operations.len() as u32;
                push(&mut history.asked.operations, operation);
                // Only scripted operations have ids that fit into 32 bits.
                if let Ok(planned) = u32::try_from(id) {
                    history.planned.insert(planned, index);
                }
                match self.open.insert(id, index) {
                    None => Ok(()),
                    Some(_) => Err(format!(
                        "operation {id} is invoked again before it completed"
                    )),
                }
            }
            Item::Return {
                at_us,
                id,
                outcome,
                value,
                error,
                server,
                session,
                failure,
            } => {
                let history = open(&mut self.history)?;
                history.course.extend_to(at_us);
                let op_index = self.open.remove(&id);
                let op_index = op_index
                    .ok_or_else(|| format!("operation {id} completes, but was not invoked"))?;
                let values = &mut history.asked.values;
                let mut remap = |datum| self.remapper.remap(&chunk.values, values, datum);
                let (value, error, server) = (remap(value), remap(error), remap(server));
                history
                    .asked
                    .complete(op_index, at_us, outcome, value, error);
                history.asked.operations[op_index as usize].failure = failure;
                if session.is_some() {
                    let asked = &mut history.asked;
                    asked.sessions.resize(asked.operations.len(), None);
                    asked.sessions[op_index as usize] = session;
                }
                if !server.is_null() {
                    let next = history.asked.servers.len();
                    history.asked.operations[op_index as usize].server =
                        *self.servers.entry(server).or_insert_with(|| {
                            let index = u16::try_from(next).unwrap_or(NO_SERVER);
                            if index != NO_SERVER {
                                history.asked.servers.push(
                                    history
                                        .asked
                                        .values
                                        .display_plain(server, MAX_SERVER_NAME_CHARS),
                                );
                            }
                            index
                        });
                }
                Ok(())
            }
            Item::Other(line) => self.other_line(*line),
            Item::Damaged { error, cut_off } => {
                malformed_line(&error, cut_off, self.history.is_some())
            }
        }
    }

    fn other_line(&mut self, line: Line) -> Result<(), String> {
        if let Line::Run(header) = line {
            return self.header(header);
        }
        let history = open(&mut self.history)?;
        match history.course.absorb(line) {
            None => {}
            Some(Line::Leader { at_us, server }) => {
                history.course.extend_to(at_us);
                history.leaders.push((at_us, server));
            }
            Some(Line::Hits(hits)) => {
                history.course.extend_to(hits.at_us);
                history.hits.push(hits);
            }
            Some(Line::Record(Record {
                at_us,
                fact: Fact::RoleLeader { group, server },
            })) => {
                let change = RoleLeader {
                    at_us,
                    group,
                    server,
                };
                history.circumstances.role_leaders.push(change);
            }
            Some(Line::Record(record)) => {
                history.course.extend_to(record.at_us);
                history.records.push(record);
            }
            Some(Line::End { circumstances, .. }) => {
                let recorded = std::mem::replace(&mut history.circumstances, *circumstances);
                history
                    .circumstances
                    .role_leaders
                    .extend(recorded.role_leaders);
            }
            Some(Line::Messages(messages)) => {
                history.course.extend_to(messages.at_us);
                history.messages = Some(messages);
            }
            Some(_) => return Err("a line that only histories of the chat have".to_string()),
        }
        Ok(())
    }

    fn header(&mut self, header: RunHeader) -> Result<(), String> {
        if self.history.is_some() {
            return Err("a second `run` line: two histories in one file".to_string());
        }
        header.check_version()?;
        if header.servers.is_empty() {
            return Err("the `run` line names no servers".to_string());
        }
        self.history = Some(OpHistory::new(RunRecord::new(header)));
        Ok(())
    }
}

fn open(history: &mut Option<OpHistory>) -> Result<&mut OpHistory, String> {
    match history {
        Some(history) if history.has_ended() => Err("a line after the `end` line".to_string()),
        Some(history) => Ok(history),
        None => Err("not a history: the first line must be the `run` line".to_string()),
    }
}

fn intern_name(names: &mut Vec<String>, name: &str) -> u32 {
    let known = names.iter().position(|known| known == name);
    let index = known.unwrap_or_else(|| {
        names.push(name.to_string());
        names.len() - 1
    });
    index as u32
}
