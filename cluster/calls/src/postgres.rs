//! PostgreSQL's protocol 3: <https://www.postgresql.org/docs/current/protocol-flow.html>.
//!
//! A call is a simple query, an `Execute`, or a `Parse` whose response the client awaits before it executes anything.

use std::borrow::Cow;
use std::collections::VecDeque;

use crate::event::{Direction, Name, Reply};
use crate::ledger::{Handover, Ledger, enqueue};
use crate::reader::{Reader, c_string};
use crate::sql::{self, Dialect, Effect, MAX_STATEMENT_BYTES, Prepared, Statement, Transaction};

/// The codes that stand in place of the version in a connection's first message.
const CANCEL_REQUEST: [u8; 4] = 80_877_102_u32.to_be_bytes();
const SSL_REQUEST: [u8; 4] = 80_877_103_u32.to_be_bytes();
const GSS_REQUEST: [u8; 4] = 80_877_104_u32.to_be_bytes();
/// The bytes that hold the names at the start of a message, or the code of an error.
const MAX_FIELDS_BYTES: usize = 512;
/// The type given to the first messages, which have none.
const UNTYPED: u8 = 0;

/// A short length, and a special request or a version with a parameter's name. Without the name, Kafka's `Metadata` would match.
pub(crate) fn opens(opening: &[u8]) -> Option<bool> {
    if *opening.first()? != 0
        || !(8..=10_000).contains(&u32::from_be_bytes(*opening.first_chunk()?))
    {
        return Some(false);
    }
    Some(match *opening.get(4..)?.first_chunk()? {
        CANCEL_REQUEST | SSL_REQUEST | GSS_REQUEST => true,
        [0, 3, _, _] => matches!(opening.get(8)?, b'A'..=b'z'),
        _ => false,
    })
}

/// Splits one direction into messages.
#[derive(Debug, Default)]
struct Messages {
    reader: Reader,
    /// The type and the length of the message whose body is next.
    header: Option<(u8, usize)>,
}

type Message<'a> = (u8, Cow<'a, [u8]>);

impl Messages {
    /// Tells the ledger where the next message starts, unless its header has been read.
    fn mark_start(&self, direction: Direction, input: &[u8], ledger: &mut Ledger) {
        if self.header.is_none() {
            ledger.start_message(direction, self.reader.position(input));
        }
    }

    /// Returns the type and the start of the next message. `keep` gives the bytes to read of each valid type.
    fn next<'a>(
        &mut self,
        input: &mut &'a [u8],
        is_typed: bool,
        keep: fn(u8) -> Option<usize>,
    ) -> Result<Option<Message<'a>>, Handover> {
        if self.header.is_none() {
            let Some(header) = self.reader.take(input, 4 + usize::from(is_typed)) else {
                return Ok(None);
            };
            let length = header
                .last_chunk()
                .and_then(|length| u32::from_be_bytes(*length).checked_sub(4));
            let kind = if is_typed { header[0] } else { UNTYPED };
            self.header = length.map(|length| (kind, length as usize));
        }
        let (kind, length) = self.header.ok_or(Handover::Undecodable)?;
        let keep = if is_typed { keep(kind) } else { Some(4) };
        let body = self
            .reader
            .prefix(input, length, keep.ok_or(Handover::Undecodable)?);
        if body.is_some() {
            self.header = None;
        }
        Ok(body.map(|body| (kind, body)))
    }
}

fn request_bytes(kind: u8) -> Option<usize> {
    match kind {
        b'Q' | b'P' => Some(MAX_STATEMENT_BYTES),
        b'B' | b'E' | b'C' => Some(MAX_FIELDS_BYTES),
        b'D' | b'S' | b'H' | b'F' | b'X' | b'p' | b'd' | b'c' | b'f' => Some(0),
        _ => None,
    }
}

fn response_bytes(kind: u8) -> Option<usize> {
    match kind {
        b'E' | b'C' => Some(MAX_FIELDS_BYTES),
        _ => b"123ADGHIKNRSTVWZcdnstv".contains(&kind).then_some(0),
    }
}

/// The message that ends a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    ParseComplete,
    /// `CommandComplete`, `EmptyQueryResponse` or `PortalSuspended`.
    Completion,
    /// `ReadyForQuery`, after a login or a simple query.
    Ready,
    /// `ReadyForQuery`, after a `Sync`.
    Sync,
}

/// A request for which the server owes a response.
#[derive(Debug, Clone, Copy)]
struct Step {
    end: End,
    /// Whether a call waits for it.
    is_call: bool,
    is_commit: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Decoder {
    requests: Messages,
    responses: Messages,
    has_started: bool,
    /// Whether the next response is the single byte that accepts or declines encryption.
    is_negotiating: bool,
    /// Whether the last message was a `Parse`, a `Bind` or a `Describe`, with which the request of the next call has begun.
    is_within_request: bool,
    steps: VecDeque<Step>,
    /// The class of the error after which the server skips to the next `Sync`.
    error: Option<Reply>,
    statements: Prepared,
    portals: Prepared,
    /// The last statement that was parsed, if nothing was executed since.
    unexecuted: Option<Statement>,
    transaction: Transaction,
}

impl Decoder {
    pub fn push(
        &mut self,
        direction: Direction,
        mut input: &[u8],
        ledger: &mut Ledger,
    ) -> Result<(), Handover> {
        if direction == Direction::Request {
            loop {
                if !self.is_within_request {
                    self.requests.mark_start(direction, input, ledger);
                }
                let Some((kind, body)) =
                    self.requests
                        .next(&mut input, self.has_started, request_bytes)?
                else {
                    return Ok(());
                };
                self.is_within_request = matches!(kind, b'P' | b'B' | b'D');
                self.read_request(kind, &body, ledger)?;
            }
        }
        if std::mem::take(&mut self.is_negotiating) {
            match input {
                [b'N', rest @ ..] => {
                    ledger.respond(Reply::Success, None);
                    input = rest;
                }
                [b'S' | b'G', rest @ ..] => {
                    ledger.respond(Reply::Success, None);
                    return Err(Handover::Tls { unread: rest.len() });
                }
                // A server that cannot fork sends an error at once, in the format of protocol 2.
                [b'E', ..] => {
                    ledger.respond(Reply::Failure, None);
                    self.responses.reader.skip(u64::MAX);
                }
                _ => return Err(Handover::Undecodable),
            }
        }
        loop {
            self.responses.mark_start(direction, input, ledger);
            let Some((kind, body)) = self.responses.next(&mut input, true, response_bytes)? else {
                return Ok(());
            };
            self.read_response(kind, &body, ledger);
        }
    }

    fn read_request(
        &mut self,
        kind: u8,
        mut body: &[u8],
        ledger: &mut Ledger,
    ) -> Result<(), Handover> {
        let body = &mut body;
        match kind {
            // The server responds to a cancellation only by closing the connection.
            UNTYPED if *body == CANCEL_REQUEST => {}
            UNTYPED => {
                ledger.request(Name::Login, false);
                self.is_negotiating = *body == SSL_REQUEST || *body == GSS_REQUEST;
                if !self.is_negotiating {
                    self.has_started = true;
                    self.expect(End::Ready, true)?;
                }
            }
            b'Q' => self.execute(
                &Statement::parse(c_string(body), Dialect::Postgres),
                End::Ready,
                ledger,
            )?,
            b'F' => self.execute(&Statement::unknown(), End::Ready, ledger)?,
            b'E' => self.execute(&self.portals.get(c_string(body)), End::Completion, ledger)?,
            b'P' => {
                let name = c_string(body);
                let statement = Statement::parse(c_string(body), Dialect::Postgres);
                self.unexecuted = Some(statement.clone());
                self.statements.insert(name, statement);
            }
            b'B' => self
                .portals
                .insert(c_string(body), self.statements.get(c_string(body))),
            b'C' => match c_string(body) {
                [b'S', name @ ..] => self.statements.remove(name),
                [b'P', name @ ..] => self.portals.remove(name),
                _ => return Err(Handover::Undecodable),
            },
            b'S' | b'H' => {
                let prepared = self.unexecuted.take();
                if let Some(statement) = &prepared {
                    sql::prepare(statement, ledger);
                }
                if kind == b'S' {
                    self.expect(End::Sync, prepared.is_some())?;
                } else if prepared.is_some() {
                    self.expect(End::ParseComplete, true)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn expect(&mut self, end: End, is_call: bool) -> Result<(), Handover> {
        enqueue(
            &mut self.steps,
            Step {
                end,
                is_call,
                is_commit: false,
            },
        )
    }

    fn execute(
        &mut self,
        statement: &Statement,
        end: End,
        ledger: &mut Ledger,
    ) -> Result<(), Handover> {
        self.unexecuted = None;
        self.transaction.execute(statement, ledger);
        let is_commit = statement.effect == Effect::Commit;
        enqueue(
            &mut self.steps,
            Step {
                end,
                is_call: true,
                is_commit,
            },
        )
    }

    fn read_response(&mut self, kind: u8, body: &[u8], ledger: &mut Ledger) {
        let Some(&step) = self.steps.front() else {
            return;
        };
        match kind {
            // Notifications, notices and changed parameters arrive at any time. A login's challenges do not end its wait.
            b'A' | b'N' | b'S' | b'R' => return,
            b'E' => {
                let sqlstate = sqlstate(body);
                let reply = sqlstate.map_or(Reply::Failure, |code| sql::reply(code.as_bytes()));
                self.error = Some(reply);
                return self.answer(reply, sqlstate, ledger);
            }
            b'Z' => return self.finish_batch(ledger),
            // The commit of an aborted transaction completes with this tag.
            b'C' if step.is_commit && body == b"ROLLBACK\0" => {
                self.answer(Reply::Refusal, Some("ROLLBACK"), ledger)
            }
            // Replication streams until the connection ends.
            b'W' => self.answer(Reply::Success, None, ledger),
            _ if step.is_call => ledger.begin(),
            _ => {}
        }
        let is_sync_next = self
            .steps
            .get(1)
            .is_some_and(|next| next.end == End::Sync && !next.is_call);
        match (kind, step.end) {
            // The server ignores a `Sync` while it receives a copy.
            (b'G', End::Completion) if is_sync_next => drop(self.steps.remove(1)),
            // The `Sync` commits an implicit transaction, which can still fail.
            (b'C' | b'I' | b's', End::Completion) if is_sync_next => {
                let is_call = self.steps.pop_front().is_some_and(|step| step.is_call);
                self.steps[0].is_call = is_call;
            }
            (b'C' | b'I' | b's', End::Completion) | (b'1', End::ParseComplete) => {
                self.answer(Reply::Success, None, ledger);
                self.steps.pop_front();
            }
            _ => {}
        }
    }

    /// Ends the call of the oldest step, if it still waits.
    fn answer(&mut self, reply: Reply, code: Option<&str>, ledger: &mut Ledger) {
        if self
            .steps
            .front_mut()
            .is_some_and(|step| std::mem::take(&mut step.is_call))
        {
            ledger.respond(reply, code.map(str::to_owned));
        }
    }

    /// Ends the steps that a `ReadyForQuery` covers. Those after an error were skipped, and share its class.
    fn finish_batch(&mut self, ledger: &mut Ledger) {
        let error = self.error.take();
        loop {
            self.answer(
                error.unwrap_or(Reply::Success),
                error.map(|_| "skipped"),
                ledger,
            );
            if self
                .steps
                .pop_front()
                .is_none_or(|step| matches!(step.end, End::Ready | End::Sync))
            {
                return;
            }
        }
    }
}

/// The code among the fields of an `ErrorResponse`.
fn sqlstate(fields: &[u8]) -> Option<&str> {
    let code = fields
        .split(|byte| *byte == 0)
        .find_map(|field| field.strip_prefix(b"C"))?;
    str::from_utf8(code)
        .ok()
        .filter(|code| code.len() == 5 && code.bytes().all(|byte| byte.is_ascii_alphanumeric()))
}
