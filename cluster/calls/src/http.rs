//! HTTP/1.0 and 1.1 (RFC 9112).

use std::borrow::Cow;
use std::collections::VecDeque;

use crate::event::{Direction, Name, Reply};
use crate::ledger::{Handover, Ledger, enqueue};
use crate::reader::{MAX_LINE_BYTES, Reader, number};
use crate::template::push_path;

const MAX_METHOD_BYTES: usize = 16;

/// The first line of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatusLine {
    pub status: u16,
    /// Whether the connection stays open by default, as it does since HTTP/1.1.
    pub is_persistent: bool,
}

impl StatusLine {
    pub fn parse(line: &[u8]) -> Option<StatusLine> {
        let rest = line.strip_prefix(b"HTTP/1.")?;
        let status = number(rest.get(2..5)?)?;
        Some(StatusLine {
            status,
            is_persistent: rest[0] != b'0',
        })
    }

    /// Whether another response to the same request follows.
    pub fn is_interim(self) -> bool {
        self.status < 200
    }

    /// Whether a body follows, unless the request was `HEAD`.
    pub fn has_body(self) -> bool {
        !self.is_interim() && !matches!(self.status, 204 | 304)
    }
}

/// The reply and the code of a final status.
pub(crate) fn outcome(status: u16) -> (Reply, Option<String>) {
    match status {
        // 307 and 308 ask to repeat the request elsewhere. Other redirects are its result.
        307 | 308 | 400..500 => (Reply::Refusal, Some(status.to_string())),
        500.. => (Reply::Failure, Some(status.to_string())),
        _ => (Reply::Success, None),
    }
}

/// The way in which a message's body ends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Framing {
    /// A request has no body, and a response's body ends with the connection.
    #[default]
    Undeclared,
    Length(u64),
    Chunked,
}

impl Framing {
    /// Applies a header line, and returns its name and value. Returns `None` if it is malformed.
    pub fn read_header<'a>(&mut self, line: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
        let colon = memchr::memchr(b':', line)?;
        let (name, value) = (&line[..colon], line[colon + 1..].trim_ascii());
        if name.eq_ignore_ascii_case(b"content-length") && *self != Framing::Chunked {
            *self = Framing::Length(number(value)?);
        } else if name.eq_ignore_ascii_case(b"transfer-encoding") {
            let last_coding = value.rsplit(|byte| *byte == b',').next()?;
            if last_coding.trim_ascii().eq_ignore_ascii_case(b"chunked") {
                *self = Framing::Chunked;
            }
        }
        Some((name, value))
    }
}

/// Parses the line before a chunk.
pub fn chunk_size(line: &[u8]) -> Option<u64> {
    let digits = line.split(|byte| *byte == b';').next()?.trim_ascii();
    u64::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
}

fn method_length(line: &[u8]) -> usize {
    let is_method = |byte: &&u8| byte.is_ascii_uppercase() || **byte == b'-';
    line.iter()
        .take(MAX_METHOD_BYTES)
        .take_while(is_method)
        .count()
}

/// A method, and the start of a target. `PRI *` opens HTTP/2, and `CONNECT {` opens NATS.
pub(crate) fn opens(opening: &[u8]) -> Option<bool> {
    let (method, rest) = opening.split_at(method_length(opening));
    if *rest.first()? != b' ' || method.len() < 3 {
        return Some(false);
    }
    Some(match (method, *rest.get(1)?) {
        (_, b'/') | (b"OPTIONS", b'*') => true,
        (b"CONNECT", first) => first != b'{',
        _ if b" http:/".starts_with(rest) => return None,
        _ => rest.starts_with(b" http://"),
    })
}

/// The property of a request that decides how its response is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Method {
    Head,
    Connect,
    Other,
}

#[derive(Debug, Clone, Copy, Default)]
enum Part {
    #[default]
    StartLine,
    Headers(Framing),
    /// Trailers, or the headers of a response without a body.
    LastFields,
    ChunkSize,
    ChunkEnd,
}

#[derive(Debug, Default)]
struct Messages {
    reader: Reader,
    part: Part,
}

impl Messages {
    fn next_line<'a>(
        &mut self,
        direction: Direction,
        input: &mut &'a [u8],
        ledger: &mut Ledger,
    ) -> Option<Cow<'a, [u8]>> {
        if matches!(self.part, Part::StartLine) {
            ledger.start_message(direction, self.reader.position(input));
        }
        self.reader.line(input)
    }

    /// Reads a line of any part but the start line.
    fn advance(&mut self, line: &[u8], direction: Direction) -> Option<()> {
        self.part = match (self.part, line) {
            (Part::Headers(Framing::Length(length)), []) => {
                self.reader.skip(length);
                Part::StartLine
            }
            (Part::Headers(Framing::Chunked) | Part::ChunkEnd, []) => Part::ChunkSize,
            (Part::Headers(_), []) if direction == Direction::Response => {
                self.reader.skip(u64::MAX);
                Part::StartLine
            }
            (Part::Headers(_) | Part::LastFields | Part::StartLine, []) => Part::StartLine,
            // A folded header continues.
            (Part::Headers(_), [b' ' | b'\t', ..]) | (Part::LastFields, _) => self.part,
            (Part::Headers(mut framing), _) => {
                framing.read_header(line)?;
                Part::Headers(framing)
            }
            (Part::ChunkSize, _) => match chunk_size(line)? {
                0 => Part::LastFields,
                size => {
                    self.reader.skip(size);
                    Part::ChunkEnd
                }
            },
            (Part::ChunkEnd | Part::StartLine, _) => return None,
        };
        Some(())
    }
}

#[derive(Debug, Default)]
pub(crate) struct Decoder {
    /// By [`Direction`].
    messages: [Messages; 2],
    methods: VecDeque<Method>,
}

impl Decoder {
    pub fn is_between_responses(&self) -> bool {
        let responses = &self.messages[Direction::Response as usize];
        matches!(responses.part, Part::StartLine) && responses.reader.position(&[]) == 0
    }

    pub fn push(
        &mut self,
        direction: Direction,
        mut input: &[u8],
        ledger: &mut Ledger,
    ) -> Result<(), Handover> {
        let messages = &mut self.messages[direction as usize];
        while let Some(line) = messages.next_line(direction, &mut input, ledger) {
            let is_cut = line.len() == MAX_LINE_BYTES;
            let line = line.trim_ascii_end();
            match (messages.part, direction) {
                (Part::StartLine, Direction::Request) if !line.is_empty() => {
                    let (method, name, is_write) =
                        parse_request(line, is_cut).ok_or(Handover::Undecodable)?;
                    enqueue(&mut self.methods, method)?;
                    ledger.request(Name::Request(name), is_write);
                    messages.part = Part::Headers(Framing::Undeclared);
                }
                (Part::StartLine, Direction::Response) if !line.is_empty() => {
                    messages.part = read_status(line, &mut self.methods, ledger)?;
                }
                _ => messages
                    .advance(line, direction)
                    .ok_or(Handover::Undecodable)?,
            }
        }
        Ok(())
    }
}

/// Returns the method, the name, and whether the request is a write.
fn parse_request(line: &[u8], is_cut: bool) -> Option<(Method, String, bool)> {
    let (method, rest) = line.split_at(method_length(line));
    let rest = rest.strip_prefix(b" ")?;
    let target = match memchr::memrchr(b' ', rest) {
        _ if method.is_empty() => return None,
        Some(end) if rest[end..].starts_with(b" HTTP/1.") => &rest[..end],
        _ if is_cut => rest,
        _ => return None,
    };
    let mut name = String::with_capacity(48);
    name.push_str(str::from_utf8(method).ok()?);
    // A request to a proxy names the host before the path.
    let path = match target.strip_prefix(b"http://") {
        Some(url) => memchr::memchr2(b'/', b'?', url).map_or(&[][..], |start| &url[start..]),
        None => target,
    };
    if path.starts_with(b"/") {
        name.push(' ');
        push_path(&mut name, path);
    }
    Some(match method {
        b"HEAD" => (Method::Head, name, false),
        b"CONNECT" => (Method::Connect, name, false),
        b"GET" | b"OPTIONS" | b"TRACE" | b"QUERY" => (Method::Other, name, false),
        _ => (Method::Other, name, true),
    })
}

/// Returns the part that follows the status line.
fn read_status(
    line: &[u8],
    methods: &mut VecDeque<Method>,
    ledger: &mut Ledger,
) -> Result<Part, Handover> {
    let line = StatusLine::parse(line).ok_or(Handover::Undecodable)?;
    let is_upgrade = line.status == 101;
    if line.is_interim() && !is_upgrade {
        return Ok(Part::LastFields);
    }
    let (method, (reply, code)) = (methods.pop_front(), outcome(line.status));
    ledger.respond(reply, code);
    if is_upgrade || (method == Some(Method::Connect) && reply == Reply::Success) {
        Err(Handover::Upgrade)
    } else if line.has_body() && method != Some(Method::Head) {
        Ok(Part::Headers(Framing::Undeclared))
    } else {
        Ok(Part::LastFields)
    }
}
