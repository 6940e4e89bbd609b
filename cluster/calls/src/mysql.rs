//! The protocol of MySQL and MariaDB: <https://mariadb.com/kb/en/clientserver-protocol/>.

use std::borrow::Cow;
use std::collections::VecDeque;

use crate::event::{Direction, Name, Reply};
use crate::ledger::{Handover, Ledger, enqueue};
use crate::mysql_packet::{
    CLIENT_SSL, COM_QUERY, EOF, ERR, ErrorPacket, Greeting, Header, MAX_PAYLOAD, OK,
    PROTOCOL_VERSION, length_encoded,
};
use crate::reader::Reader;
use crate::sql::{self, Dialect, MAX_STATEMENT_BYTES, Prepared, Statement, Transaction};

/// Compression by zlib or by zstd.
const CLIENT_COMPRESSION: u32 = 1 << 5 | 1 << 26;
const CLIENT_DEPRECATE_EOF: u32 = 1 << 24;
const CLIENT_QUERY_ATTRIBUTES: u32 = 1 << 27;
const SERVER_MORE_RESULTS_EXIST: u16 = 0x08;
const SERVER_CURSOR_EXISTS: u16 = 0x40;
/// The first byte of the server's request for a local file.
const LOCAL_INFILE: u8 = 0xfb;
/// The code of the error packets in which MariaDB reports progress.
const PROGRESS_REPORT: u16 = 0xffff;
/// The id by which MariaDB's clients execute a statement before they know its own.
const LAST_STATEMENT: [u8; 4] = [0xff; 4];
/// The bytes that are read of a server's packet.
const MAX_RESPONSE_BYTES: usize = 256;

/// A short first packet: a greeting with the server's version, or an error with a server's code.
pub(crate) fn opens(opening: &[u8]) -> Option<bool> {
    Some(match *opening.first_chunk()? {
        [_, 0, 0, 0, PROTOCOL_VERSION, version, _] => version.is_ascii_digit(),
        [_, 0 | 1, 0, 0, ERR, low, high] => {
            (1000..10_000).contains(&u16::from_le_bytes([low, high]))
        }
        _ => false,
    })
}

/// Splits one direction into packets.
#[derive(Debug, Default)]
struct Packets {
    reader: Reader,
    header: Option<Header>,
    is_continuation: bool,
}

impl Packets {
    /// Returns the header and the first `keep` bytes of the next packet that continues no other.
    fn next<'a>(
        &mut self,
        direction: Direction,
        input: &mut &'a [u8],
        keep: usize,
        ledger: &mut Ledger,
    ) -> Option<(Header, Cow<'a, [u8]>)> {
        loop {
            if self.header.is_none() {
                ledger.start_message(direction, self.reader.position(input));
            }
            let header = match self.header {
                Some(header) => header,
                None => *self
                    .header
                    .insert(Header::parse(*self.reader.take(input, 4)?.first_chunk()?)),
            };
            let body = self.reader.prefix(input, header.length, keep)?;
            self.header = None;
            if !std::mem::replace(&mut self.is_continuation, header.length == MAX_PAYLOAD) {
                return Some((header, body));
            }
        }
    }
}

/// What the server still owes for a command.
#[derive(Debug)]
enum Expected {
    Login,
    OnePacket,
    /// An OK packet, or the start of a result set.
    Result,
    /// Column definitions, which an EOF packet ends.
    Columns,
    Rows,
    Prepared(Statement),
    /// The definitions after the response to a preparation, whose call has ended.
    Definitions(u32),
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Greeting,
    Handshake,
    Commands,
    /// The client sends a file, up to an empty packet.
    Upload,
}

#[derive(Debug, Default)]
pub(crate) struct Decoder {
    requests: Packets,
    responses: Packets,
    phase: Phase,
    /// Those of the server, and after the handshake those of both sides.
    capabilities: u32,
    expected: VecDeque<Expected>,
    statements: Prepared,
    transaction: Transaction,
}

impl Decoder {
    pub fn push(
        &mut self,
        direction: Direction,
        mut input: &[u8],
        ledger: &mut Ledger,
    ) -> Result<(), Handover> {
        match direction {
            Direction::Request => {
                while let Some((header, body)) =
                    self.requests
                        .next(direction, &mut input, MAX_STATEMENT_BYTES, ledger)
                {
                    self.read_request(header, &body, ledger)?;
                    if self.has(CLIENT_SSL) {
                        return Err(Handover::Tls {
                            unread: input.len(),
                        });
                    }
                }
            }
            Direction::Response => {
                while let Some((header, body)) =
                    self.responses
                        .next(direction, &mut input, MAX_RESPONSE_BYTES, ledger)
                {
                    self.read_response(header, &body, ledger)?;
                }
            }
        }
        Ok(())
    }

    fn has(&self, capability: u32) -> bool {
        self.capabilities & capability != 0
    }

    fn read_request(
        &mut self,
        header: Header,
        body: &[u8],
        ledger: &mut Ledger,
    ) -> Result<(), Handover> {
        match (&self.phase, body) {
            (Phase::Greeting, _) => return Err(Handover::Undecodable),
            (Phase::Handshake, _) => {
                self.capabilities &=
                    u32::from_le_bytes(*body.first_chunk().ok_or(Handover::Undecodable)?);
                self.phase = Phase::Commands;
            }
            (Phase::Upload, []) => self.phase = Phase::Commands,
            // Only a command has the sequence id 0. Other packets belong to a login.
            (Phase::Commands, [command, argument @ ..]) if header.sequence_id == 0 => {
                if let Some(expected) = self.read_command(*command, argument, ledger)? {
                    enqueue(&mut self.expected, expected)?;
                }
            }
            (Phase::Upload | Phase::Commands, _) => {}
        }
        Ok(())
    }

    /// Returns `None` for a command without a response.
    fn read_command(
        &mut self,
        command: u8,
        argument: &[u8],
        ledger: &mut Ledger,
    ) -> Result<Option<Expected>, Handover> {
        let id = argument.get(..4).unwrap_or_default();
        let (name, expected) = match command {
            // COM_QUIT, COM_STMT_SEND_LONG_DATA.
            0x01 | 0x18 => return Ok(None),
            // COM_STMT_CLOSE.
            0x19 => {
                self.statements.remove(id);
                return Ok(None);
            }
            // Also COM_STMT_EXECUTE and COM_STMT_BULK_EXECUTE.
            COM_QUERY | 0x17 | 0xfa => {
                let statement = if command == COM_QUERY {
                    self.parse_query(argument)
                } else {
                    self.statements.get(id)
                };
                self.transaction.execute(&statement, ledger);
                return Ok(Some(Expected::Result));
            }
            // COM_STMT_PREPARE.
            0x16 => {
                let statement = Statement::parse(argument, Dialect::MySql);
                sql::prepare(&statement, ledger);
                self.statements.insert(&LAST_STATEMENT, statement.clone());
                return Ok(Some(Expected::Prepared(statement)));
            }
            // COM_CHANGE_USER.
            0x11 => {
                ledger.request(Name::Login, false);
                return Ok(Some(Expected::Login));
            }
            // A replica asks for the binary log.
            0x12 | 0x1e => return Err(Handover::Upgrade),
            0x02 => ("USE", Expected::OnePacket),
            0x04 => ("SHOW", Expected::Rows),
            0x07 => ("FLUSH", Expected::OnePacket),
            0x08 => ("SHUTDOWN", Expected::OnePacket),
            0x09 => ("STATISTICS", Expected::OnePacket),
            0x0c => ("KILL", Expected::OnePacket),
            0x0e => ("PING", Expected::OnePacket),
            0x15 => ("REGISTER", Expected::OnePacket),
            0x1a | 0x1f => ("RESET", Expected::OnePacket),
            0x1b => ("SET", Expected::OnePacket),
            0x1c => ("FETCH", Expected::Rows),
            _ => return Err(Handover::Undecodable),
        };
        ledger.request(Name::Request(name.into()), false);
        Ok(Some(expected))
    }

    fn parse_query(&self, argument: &[u8]) -> Statement {
        match argument {
            text if !self.has(CLIENT_QUERY_ATTRIBUTES) => Statement::parse(text, Dialect::MySql),
            // No attributes, in one set.
            [0, 1, text @ ..] => Statement::parse(text, Dialect::MySql),
            _ => Statement::unknown(),
        }
    }

    fn read_response(
        &mut self,
        header: Header,
        body: &[u8],
        ledger: &mut Ledger,
    ) -> Result<(), Handover> {
        if self.phase == Phase::Greeting {
            self.phase = Phase::Handshake;
            ledger.request(Name::Login, false);
            self.expected.push_back(Expected::Login);
            if body.first() != Some(&ERR) {
                self.capabilities = Greeting::parse(body)
                    .ok_or(Handover::Undecodable)?
                    .capabilities;
                return Ok(());
            }
        }
        let error = ErrorPacket::parse(body);
        if error
            .as_ref()
            .is_some_and(|error| error.code == PROGRESS_REPORT)
        {
            return Ok(());
        }
        // A server that closes an idle connection sends an error without a command.
        let Some(expected) = self.expected.pop_front() else {
            return Ok(());
        };
        if let Expected::Definitions(count) = expected {
            if count > 1 {
                self.expected.push_front(Expected::Definitions(count - 1));
            }
        } else if let Some(error) = error {
            ledger.respond(error.reply(), Some(error.code.to_string()));
        } else if matches!(expected, Expected::Login) && body.first() != Some(&OK) {
            self.expected.push_front(expected);
        } else {
            match self
                .advance(expected, header, body)
                .ok_or(Handover::Undecodable)?
            {
                Some(next) => {
                    if matches!(next, Expected::Definitions(_)) {
                        ledger.respond(Reply::Success, None);
                    } else {
                        ledger.begin();
                    }
                    self.expected.push_front(next);
                }
                None => ledger.respond(Reply::Success, None),
            }
            // Compression starts after the login.
            if self.has(CLIENT_COMPRESSION) {
                return Err(Handover::Upgrade);
            }
        }
        Ok(())
    }

    /// Returns what is owed after this packet, or `None` if the packet is malformed.
    fn advance(
        &mut self,
        expected: Expected,
        header: Header,
        body: &[u8],
    ) -> Option<Option<Expected>> {
        let has_eof_packets = !self.has(CLIENT_DEPRECATE_EOF);
        let is_end = body.first() == Some(&EOF) && header.length < MAX_PAYLOAD;
        let status = || {
            if is_end && has_eof_packets {
                u16_at(body, 3)
            } else {
                ok_status(body)
            }
        };
        let next_result =
            |status: u16| (status & SERVER_MORE_RESULTS_EXIST != 0).then_some(Expected::Result);
        Some(match expected {
            Expected::Login | Expected::OnePacket | Expected::Definitions(_) => None,
            Expected::Result => match *body.first()? {
                OK | EOF => next_result(status()?),
                LOCAL_INFILE => {
                    self.phase = Phase::Upload;
                    Some(Expected::Result)
                }
                _ if has_eof_packets => Some(Expected::Columns),
                _ => Some(Expected::Rows),
            },
            // The rows of a cursor follow only when they are fetched.
            Expected::Columns if is_end => {
                (status()? & SERVER_CURSOR_EXISTS == 0).then_some(Expected::Rows)
            }
            Expected::Rows if is_end => next_result(status()?),
            Expected::Columns | Expected::Rows => Some(expected),
            Expected::Prepared(statement) => {
                self.statements.insert(body.get(1..5)?, statement);
                let packets =
                    |count: u16| u32::from(count) + u32::from(count > 0 && has_eof_packets);
                let count = packets(u16_at(body, 5)?) + packets(u16_at(body, 7)?);
                (count > 0).then_some(Expected::Definitions(count))
            }
        })
    }
}

fn u16_at(body: &[u8], offset: usize) -> Option<u16> {
    Some(u16::from_le_bytes(*body.get(offset..)?.first_chunk()?))
}

/// The status flags of an OK packet, which follow the count of rows and the last inserted id.
fn ok_status(body: &[u8]) -> Option<u16> {
    let mut rest = body.get(1..)?;
    length_encoded(&mut rest)?;
    length_encoded(&mut rest)?;
    u16_at(rest, 0)
}
