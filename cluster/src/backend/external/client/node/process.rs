//! One client process: sends it requests as JSON lines and turns its responses into completions.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::time::Duration;

use paxosctl_engine::workload::{OpKind, Operation, Outcome};
use paxosctl_sim::guest;

use super::OP_TIMEOUT;
use super::session::SessionTracker;
use crate::backend::common::load::CompletedOp;
use crate::backend::common::output_capture::{OutputCapture, OutputLog};
use crate::backend::external::client::malformed_log;
use crate::backend::external::host::CommandHandle;
use crate::backend::external::node_map::NodeMap;
use crate::clients::jsonl::{self, ClientLine, Reader};
use crate::redact;

/// Bytes per read from a client.
const CHUNK_BYTES: usize = 64 << 10;
/// Number of reads before other processes get their turn.
const MAX_CHUNKS: u32 = 16;
/// Maximum number of malformed lines logged per process.
const MAX_MALFORMED: u32 = 20;

/// A process that uses the JSON-lines client protocol.
#[derive(Debug)]
pub struct ClientProcess {
    pub command: CommandHandle,
    /// Its number among the client's processes.
    pub number: usize,
    /// The only session that the process serves, if each session has its own process.
    pub own_session: Option<u32>,
    /// Set if session guarantees are checked.
    pub session: Option<SessionTracker>,
    pub errors: OutputCapture,
    pub input: File,
    pub unsent: Vec<u8>,
    pub output: File,
    pub reader: Reader,
    /// Number of concurrent operations that the process accepts. 0 until it is ready.
    pub concurrency: u32,
    pub open: BTreeMap<u64, PendingOp>,
    /// The server that the process uses: its assigned one, until a response names another.
    pub server: Option<String>,
    /// The server to which it sends every operation, unless it can fail over.
    pub assigned: Option<String>,
    /// Whether it has dequeued an element. Any other consumer may be a standby.
    pub has_received: bool,
    /// Number of malformed lines, and the last one with its parse error.
    pub malformed: u32,
    pub last_malformed: Option<String>,
    /// Time at which the process's stdout closed. It accepts no more operations.
    pub closed: Option<Duration>,
}

#[derive(Debug)]
pub struct PendingOp {
    pub session: u32,
    pub operation: Operation,
    pub deadline: Duration,
    /// Whether the operation was reported as indeterminate, so that a late response is ignored.
    pub timed_out: bool,
}

impl ClientProcess {
    pub fn is_free(&self) -> bool {
        self.free_slots() > 0
    }

    /// The number of further operations that the process accepts now.
    pub fn free_slots(&self) -> usize {
        if self.closed.is_some() {
            return 0;
        }
        (self.concurrency as usize).saturating_sub(self.open.len())
    }

    /// Whether the process accepts an operation of this session now.
    pub fn accepts(&self, session: u32) -> bool {
        self.is_free() && self.own_session.is_none_or(|own| own == session)
    }

    pub fn is_stuck(&self) -> bool {
        self.concurrency > 0 && !self.is_free() && self.open.values().all(|open| open.timed_out)
    }

    /// Reads as much as possible without blocking. Returns whether stdout is still open.
    pub fn read(&mut self, lines: &mut Vec<ClientLine>) -> bool {
        let mut chunk = [0; CHUNK_BYTES];
        // Bounded, so that a program that never stops printing cannot stall the run.
        for _ in 0..MAX_CHUNKS {
            match guest::try_read(&self.output, &mut chunk) {
                Ok(0) => {
                    self.reader.end(lines);
                    return false;
                }
                Ok(count) => {
                    self.reader.feed(&chunk[..count], lines);
                    if count < chunk.len() {
                        return true;
                    }
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return error.kind() == ErrorKind::WouldBlock,
            }
        }
        true
    }

    pub fn write(&mut self) {
        while !self.unsent.is_empty() {
            match self.input.write(&self.unsent) {
                Ok(count) => drop(self.unsent.drain(..count)),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // The pipe is full, or the process is gone, which its stdout will show.
                Err(_) => return,
            }
        }
    }

    pub fn handle_line(
        &mut self,
        parsed: ClientLine,
        map: &NodeMap,
        log: &OutputLog,
    ) -> Option<CompletedOp> {
        let response = match parsed {
            ClientLine::Ready { concurrency } => {
                self.concurrency = self.own_session.map_or(concurrency, |_| 1);
                return None;
            }
            ClientLine::Malformed { why, line } => {
                self.malformed += 1;
                self.last_malformed = Some(format!("{line} instead: {why}"));
                if self.malformed > MAX_MALFORMED {
                    return None;
                }
                log.write(malformed_log::entry(&line, &why).as_bytes());
                return None;
            }
            ClientLine::Answer(response) => response,
        };
        let named = |text: String| {
            map.resolve_server(&text)
                .unwrap_or_else(|| redact::mask(&text))
        };
        self.server = response.server.map(named).or(self.server.take());
        let open = self.open.remove(&response.id)?;
        if open.timed_out {
            return None;
        }
        let (outcome, value, error, failure) = match response.outcome {
            jsonl::Outcome::Ok { value } => (Outcome::Ok, value, None, None),
            jsonl::Outcome::Fail { error, class } => (Outcome::Fail, None, Some(error), class),
            jsonl::Outcome::Info { error } => (Outcome::Unknown, None, Some(error), None),
        };
        self.has_received |= open.operation.function == OpKind::Dequeue
            && value.as_ref().is_some_and(|value| !value.is_null());
        let mut began_with = None;
        match (&mut self.session, outcome) {
            (Some(session), Outcome::Ok) => {
                began_with =
                    Some(session.record_ok(response.id, response.session, self.server.clone()))
            }
            (Some(session), _) => session.record_error(),
            (None, _) => {}
        }
        Some(CompletedOp {
            began_with,
            id: response.id,
            session: open.session,
            process: self.number,
            operation: open.operation,
            outcome,
            value,
            error,
            failure,
            server: if outcome == Outcome::Ok {
                self.server.clone()
            } else {
                self.target()
            },
        })
    }

    /// The server to which an operation without success was sent.
    pub fn target(&self) -> Option<String> {
        self.assigned.as_ref().or(self.server.as_ref()).cloned()
    }

    /// Completes the operations that timed out as indeterminate.
    pub fn expire_ops(&mut self, now: Duration, returned: &mut Vec<CompletedOp>) {
        let detail = self.last_malformed.as_ref();
        let detail = detail.map_or(String::new(), |detail| format!("; it printed {detail}"));
        let target = self.target();
        for (&id, open) in &mut self.open {
            if open.timed_out || now < open.deadline {
                continue;
            }
            open.timed_out = true;
            self.session
                .iter_mut()
                .for_each(SessionTracker::record_error);
            let limit = OP_TIMEOUT.as_secs();
            returned.push(open.indeterminate(
                (id, self.number),
                format!("no answer within {limit} s{detail}"),
                target.clone(),
            ));
        }
    }

    pub fn abandon_ops(&mut self, reason: &str, returned: &mut Vec<CompletedOp>) {
        let open = std::mem::take(&mut self.open).into_iter();
        let open = open.filter(|(_, open)| !open.timed_out);
        returned.extend(open.map(|(id, open)| {
            open.indeterminate((id, self.number), reason.to_owned(), self.target())
        }));
    }
}

impl PendingOp {
    /// Completes the operation with an indeterminate outcome.
    fn indeterminate(
        &self,
        (id, process): (u64, usize),
        reason: String,
        server: Option<String>,
    ) -> CompletedOp {
        CompletedOp {
            id,
            session: self.session,
            process,
            operation: self.operation.clone(),
            outcome: Outcome::Unknown,
            value: None,
            error: Some(reason),
            server,
            began_with: None,
            failure: None,
        }
    }
}
