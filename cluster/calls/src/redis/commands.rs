//! Names the commands that a client sends.

use std::collections::VecDeque;

use sha1_smol::Sha1;

use super::{Expected, MAX_STRING_BYTES};
use crate::event::{Direction, Name};
use crate::ledger::{Handover, Ledger, enqueue};
use crate::reader::Reader;
use crate::resp::Header;
use crate::template::{keyword, push_identifier};

/// The hexadecimal digits that a name shows of a script's digest.
const DIGEST_DIGITS: usize = 8;

#[derive(Default)]
pub(super) struct Commands {
    reader: Reader,
    /// The strings of the current command that have not begun.
    strings_left: usize,
    /// The unread length of the string that is needed for the name.
    needed_length: Option<usize>,
    /// The command whose name needs its first argument.
    command: Option<String>,
    is_named: bool,
    script: Sha1,
    /// The name of the last write since `MULTI`, which is empty before the first. `None` outside a transaction.
    last_write: Option<String>,
}

impl std::fmt::Debug for Commands {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Commands").finish_non_exhaustive()
    }
}

impl Commands {
    pub fn push(
        &mut self,
        mut input: &[u8],
        expected: &mut VecDeque<Expected>,
        ledger: &mut Ledger,
    ) -> Result<(), Handover> {
        loop {
            if let Some(length) = self.needed_length {
                if self
                    .read_string(length, &mut input, expected, ledger)?
                    .is_none()
                {
                    return Ok(());
                }
                self.needed_length = None;
                self.reader.skip(2);
            }
            if self.strings_left == 0 {
                ledger.start_message(Direction::Request, self.reader.position(input));
            }
            let Some(line) = self.reader.line(&mut input) else {
                return Ok(());
            };
            let line = line.trim_ascii_end();
            match (self.strings_left, Header::parse(line)) {
                (0, Some(Header::Aggregate(count))) => {
                    (self.strings_left, self.is_named) = (count, false)
                }
                (0, None) if line.is_empty() => {}
                (0, None) if line[0].is_ascii_alphabetic() => {
                    let mut words = line.split(|byte| *byte == b' ');
                    let command = keyword(words.next().unwrap_or_default());
                    // An inline script is quoted, so its digest is unknown.
                    let argument = if is_script(&command) {
                        None
                    } else {
                        words.next()
                    };
                    self.request(command, argument.unwrap_or_default(), expected, ledger)?;
                }
                (1.., Some(Header::Bulk(length))) => {
                    self.strings_left -= 1;
                    if self.is_named {
                        self.reader.skip(length as u64 + 2);
                    } else {
                        self.needed_length = Some(length);
                    }
                }
                _ => return Err(Handover::Undecodable),
            }
        }
    }

    /// Reads the command or its first argument. Returns `None` if the input ran out.
    fn read_string(
        &mut self,
        length: usize,
        input: &mut &[u8],
        expected: &mut VecDeque<Expected>,
        ledger: &mut Ledger,
    ) -> Result<Option<()>, Handover> {
        let string = if self.command.as_deref().is_some_and(is_script) {
            let piece = input
                .split_off(..length.min(input.len()))
                .unwrap_or_default();
            self.script.update(piece);
            self.needed_length = Some(length - piece.len());
            (piece.len() == length).then(|| {
                std::mem::take(&mut self.script)
                    .digest()
                    .to_string()
                    .into_bytes()
                    .into()
            })
        } else {
            self.reader.prefix(input, length, MAX_STRING_BYTES)
        };
        let Some(string) = string else {
            return Ok(None);
        };
        match self.command.take() {
            Some(command) => self.request(command, &string, expected, ledger)?,
            None => {
                let command = keyword(&string);
                let needs_argument = command.starts_with("EVAL")
                    || command.starts_with("FCALL")
                    || command == "CLIENT";
                if needs_argument && self.strings_left > 0 {
                    self.command = Some(command);
                } else {
                    self.request(command, &[], expected, ledger)?;
                }
            }
        }
        Ok(Some(()))
    }

    fn request(
        &mut self,
        mut name: String,
        argument: &[u8],
        queue: &mut VecDeque<Expected>,
        ledger: &mut Ledger,
    ) -> Result<(), Handover> {
        self.is_named = true;
        let mut is_write = !is_read(&name);
        let mut expected = Expected::Value;
        match name.as_str() {
            "QUIT" => return enqueue(queue, Expected::Farewell),
            "AUTH" => {
                ledger.request(Name::Login, false);
                return enqueue(queue, expected);
            }
            // After these, responses no longer match commands.
            "SYNC" | "PSYNC" | "MONITOR" => return Err(Handover::Upgrade),
            "CLIENT" if argument.eq_ignore_ascii_case(b"REPLY") => return Err(Handover::Upgrade),
            // Clients send a script itself only if the server does not know its digest, so both forms have one name.
            "EVAL" | "EVALSHA" | "EVAL_RO" | "EVALSHA_RO" => {
                let digest = argument
                    .get(..DIGEST_DIGITS)
                    .filter(|digits| digits.iter().all(u8::is_ascii_hexdigit));
                name = format!(
                    "EVAL {}",
                    String::from_utf8_lossy(digest.unwrap_or(b"?")).to_ascii_lowercase()
                );
            }
            "FCALL" | "FCALL_RO" => {
                name.push(' ');
                push_identifier(&mut name, argument);
            }
            "MULTI" => self.last_write = Some(String::new()),
            "DISCARD" => self.last_write = None,
            "EXEC" => {
                expected = Expected::Results;
                if let Some(write) = self.last_write.take().filter(|write| !write.is_empty()) {
                    (name, is_write) = (format!("EXEC after {write}"), true);
                }
            }
            command if command.ends_with("SUBSCRIBE") => expected = Expected::Confirmation,
            _ => {}
        }
        if is_write && let Some(last_write) = &mut self.last_write {
            last_write.clone_from(&name);
        }
        ledger.request(Name::Request(name), is_write);
        enqueue(queue, expected)
    }
}

fn is_script(command: &str) -> bool {
    matches!(command, "EVAL" | "EVAL_RO")
}

/// The common commands that change no data. Any other command may.
fn is_read(command: &str) -> bool {
    const READS: &[&str] = &[
        "AUTH",
        "BITCOUNT",
        "CLIENT",
        "CLUSTER",
        "COMMAND",
        "CONFIG",
        "DBSIZE",
        "DISCARD",
        "DUMP",
        "ECHO",
        "EXEC",
        "EXISTS",
        "GEOSEARCH",
        "GET",
        "GETBIT",
        "GETRANGE",
        "HELLO",
        "HEXISTS",
        "HGET",
        "HGETALL",
        "HKEYS",
        "HLEN",
        "HMGET",
        "HSCAN",
        "HVALS",
        "INFO",
        "KEYS",
        "LINDEX",
        "LLEN",
        "LPOS",
        "LRANGE",
        "MGET",
        "MULTI",
        "PFCOUNT",
        "PING",
        "PTTL",
        "READONLY",
        "REPLCONF",
        "RESET",
        "ROLE",
        "SCAN",
        "SCARD",
        "SCRIPT",
        "SELECT",
        "SENTINEL",
        "SINTER",
        "SISMEMBER",
        "SMEMBERS",
        "SRANDMEMBER",
        "SSCAN",
        "STRLEN",
        "SUNION",
        "TIME",
        "TTL",
        "TYPE",
        "UNWATCH",
        "WAIT",
        "WAITAOF",
        "WATCH",
        "XINFO",
        "XLEN",
        "XPENDING",
        "XRANGE",
        "XREAD",
        "XREVRANGE",
        "ZCARD",
        "ZCOUNT",
        "ZRANGE",
        "ZRANGEBYSCORE",
        "ZRANK",
        "ZREVRANGE",
        "ZREVRANGEBYSCORE",
        "ZREVRANK",
        "ZSCAN",
        "ZSCORE",
    ];
    READS.binary_search(&command).is_ok()
        || command.ends_with("_RO")
        || command.ends_with("SUBSCRIBE")
}
