//! Parses one chunk of a history line by line, so that chunks can be parsed in parallel.

use serde_json::Value as Json;

use crate::saved::history::{self, Cursor, Line, NameInterner};
use crate::workload::interner::{ValueId, Values};
use crate::workload::{Call, FailureClass, OpKind, Outcome, Return};

/// List nesting limit of the fast path. Deeper lines fall back to the general parser, which has its own limit.
const MAX_DEPTH: u32 = 16;

/// The parsed lines of a chunk.
#[derive(Default)]
pub(super) struct ParsedChunk {
    /// One item per line.
    pub items: Vec<Item>,
    /// Client names.
    pub names: NameInterner,
    pub values: Values,
}

/// A parsed line. Client and value ids are local to its chunk.
pub(super) enum Item {
    Blank,
    Call {
        at_us: u64,
        id: u64,
        client: u32,
        process: u64,
        function: OpKind,
        key: ValueId,
        value: ValueId,
    },
    Return {
        at_us: u64,
        id: u64,
        outcome: Outcome,
        value: ValueId,
        error: ValueId,
        server: ValueId,
        session: Option<u64>,
        failure: Option<FailureClass>,
    },
    Other(Box<Line>),
    /// A malformed line. Parsing stops here.
    Damaged {
        error: serde_json::Error,
        /// Whether the line lacks its line feed, and so is the truncated end of the file.
        cut_off: bool,
    },
}

impl history::ParsedLines for ParsedChunk {
    fn clear(&mut self) {
        self.items.clear();
        self.names.clear();
        self.values = Values::default();
    }

    fn parse_fast<'a>(&mut self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let mut line = Cursor::new(bytes);
        let item = match bytes.starts_with(br#"{"type":"call""#) {
            true => self.fast_call(&mut line)?,
            false => self.fast_return(&mut line)?,
        };
        line.skip(b"}\n")?;
        self.items.push(item);
        Some(line.rest())
    }

    fn parse_serde(&mut self, line: &[u8]) -> bool {
        let item = match Line::read(line) {
            _ if line.iter().all(u8::is_ascii_whitespace) => Item::Blank,
            Ok(Line::Call(call)) => self.call_item(&call),
            Ok(Line::Return(response)) => self.return_item(&response),
            Ok(line) => Item::Other(Box::new(line)),
            Err(error) => Item::Damaged {
                error,
                cut_off: !line.ends_with(b"\n"),
            },
        };
        self.items.push(item);
        !matches!(self.items.last(), Some(Item::Damaged { .. }))
    }
}

impl ParsedChunk {
    fn fast_call(&mut self, line: &mut Cursor) -> Option<Item> {
        line.skip(br#"{"type":"call","at_us":"#)?;
        let at_us = line.number()?;
        line.skip(br#","id":"#)?;
        let id = line.number()?;
        line.skip(br#","client":""#)?;
        let client = self.names.read(line)?;
        line.skip(br#","process":"#)?;
        let process = line.number()?;
        line.skip(br#","f":""#)?;
        let function = OpKind::ALL
            .into_iter()
            .find(|function| line.try_skip_str(function.as_str()))?;
        line.skip(b"\"")?;
        let key = match line.try_skip(br#","key":"#) {
            true => self.value(line, 0)?,
            false => ValueId::NOTHING,
        };
        let value = match line.try_skip(br#","value":"#) {
            true => self.value(line, 0)?,
            false => ValueId::NOTHING,
        };
        Some(Item::Call {
            at_us,
            id,
            client,
            process,
            function,
            key,
            value,
        })
    }

    fn fast_return(&mut self, line: &mut Cursor) -> Option<Item> {
        line.skip(br#"{"type":"return","at_us":"#)?;
        let at_us = line.number()?;
        line.skip(br#","id":"#)?;
        let id = line.number()?;
        line.skip(br#","outcome":""#)?;
        let outcome = if line.try_skip(b"ok\"") {
            Outcome::Ok
        } else if line.try_skip(b"fail\"") {
            Outcome::Fail
        } else {
            line.skip(b"unknown\"")?;
            Outcome::Unknown
        };
        let value = match line.try_skip(br#","value":"#) {
            true => self.value(line, 0)?,
            false => ValueId::NOTHING,
        };
        let error = match line.try_skip(br#","error":""#) {
            true => {
                let text = line.text()?;
                self.values.text(&text)
            }
            false => ValueId::NOTHING,
        };
        let server = match line.try_skip(br#","server":""#) {
            true => {
                let text = line.text()?;
                self.values.text(&text)
            }
            false => ValueId::NOTHING,
        };
        let session = match line.try_skip(br#","session":"#) {
            true => Some(line.number()?),
            false => None,
        };
        let failure = match line.try_skip(br#","failure":""#) {
            true => Some(FailureClass::from_name(&line.text()?)?),
            false => None,
        };
        Some(Item::Return {
            failure,
            session,
            at_us,
            id,
            outcome,
            value,
            error,
            server,
        })
    }

    /// Fast path for a value. `None` for those that need canonicalizing, such as floats and objects.
    fn value(&mut self, line: &mut Cursor, depth: u32) -> Option<ValueId> {
        match line.rest().first()? {
            b'0'..=b'9' => {
                let number = i64::try_from(line.number()?).ok()?;
                self.integer(line, number)
            }
            b'-' => {
                line.advance(1);
                let number = i64::try_from(line.number()?).ok()?;
                self.integer(line, -number)
            }
            b'"' => {
                line.advance(1);
                let text = line.text()?;
                Some(self.values.text(&text))
            }
            b'[' if depth < MAX_DEPTH => {
                line.advance(1);
                let mut items = Vec::new();
                if !line.try_skip(b"]") {
                    loop {
                        items.push(self.value(line, depth + 1)?);
                        if !line.try_skip(b",") {
                            line.skip(b"]")?;
                            break;
                        }
                    }
                }
                Some(self.values.items(&items))
            }
            b'n' => line.skip(b"null").map(|()| ValueId::NOTHING),
            _ => None,
        }
    }

    /// Interns an integer, unless a fraction or an exponent follows.
    fn integer(&mut self, line: &Cursor, number: i64) -> Option<ValueId> {
        match line.rest().first()? {
            b'.' | b'e' | b'E' => None,
            _ => Some(self.values.number(number)),
        }
    }

    pub fn call_item(&mut self, call: &Call) -> Item {
        Item::Call {
            at_us: call.at_us,
            id: call.id,
            client: self.names.intern(&call.client),
            process: call.process,
            function: call.operation.function,
            key: self.intern(call.operation.key.as_ref()),
            value: self.intern(call.operation.value.as_ref()),
        }
    }

    pub fn return_item(&mut self, response: &Return) -> Item {
        let mut text = |text: &Option<String>| match text {
            Some(text) => self.values.text(text),
            None => ValueId::NOTHING,
        };
        let (error, server) = (text(&response.error), text(&response.server));
        Item::Return {
            failure: response.failure,
            session: response.session,
            at_us: response.at_us,
            id: response.id,
            outcome: response.outcome,
            value: self.intern(response.value.as_ref()),
            error,
            server,
        }
    }

    fn intern(&mut self, json: Option<&Json>) -> ValueId {
        json.map_or(ValueId::NOTHING, |json| self.values.intern(json))
    }
}
