//! The JSON-lines protocol between paxosctl and the clients of a system under test. Requests go to a client's stdin and
//! responses come from its stdout.
//!
//! ```text
//! → {"id":7,"f":"write","key":"x","value":3}
//! ← {"id":7,"type":"ok"}
//! ```
//!
//! This module does no I/O. A client is a program under test, so its output is untrusted.

mod line_splitter;
#[cfg(test)]
mod tests;

use std::io::Write;

use paxosctl_engine::workload::FailureClass;
use paxosctl_judge::interner;
use paxosctl_text::{message, truncate};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::answer_pointer::{PointerEvidence, PointerResult};
use super::login::mask_output;
pub use line_splitter::{LineSplitter, MAX_LINE_BYTES, TooLong};

/// Environment variable that asks a client to include session ids in its responses. Set when session guarantees are
/// checked.
pub const SESSIONS_ENV: &str = "PAXOSCTL_SESSIONS";

/// Environment variable that is set for the clients that perform the final reads, one for each server.
pub(crate) const FINAL_READS_ENV: &str = "PAXOSCTL_FINAL_READS";

/// Environment variable that is set for the final reads if the claim allows stale reads: a replica should serve them
/// itself.
pub(crate) const LOCAL_READS_ENV: &str = "PAXOSCTL_LOCAL_READS";

/// Environment variable that is set for clients if the addresses are dynamic. A name that does not resolve may then be the
/// effect of a fault, and is no mistake in the arguments.
pub(crate) const DYNAMIC_ADDRESSES_ENV: &str = "PAXOSCTL_DYNAMIC_ADDRESSES";

/// Environment variable with the key that a leader probe is asked about.
pub(crate) const LEADER_KEY_ENV: &str = "PAXOSCTL_KEY";

/// Number of characters shown of a malformed line.
const MAX_EXCERPT_CHARS: usize = 120;

/// An operation that a client is asked to execute. An absent value is equivalent to `null`.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub struct Request {
    pub id: u64,
    /// The function: `read`, `write`, `cas`, …
    pub f: String,
    #[serde(default)]
    pub key: Option<Value>,
    #[serde(default)]
    pub value: Option<Value>,
}

/// A parsed line of client output.
#[derive(Debug, Clone, PartialEq)]
pub enum ClientLine {
    /// The client is ready for up to `concurrency` concurrent operations (at least one).
    Ready {
        concurrency: u32,
    },
    Answer(ClientResponse),
    /// A line that could not be parsed. It completes no operation.
    Malformed {
        why: String,
        /// Start of the line, sanitized for terminals.
        line: String,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub struct ClientResponse {
    /// Id of the request. The parser does not check for unknown or duplicate ids.
    pub id: u64,
    pub outcome: Outcome,
    /// The server that the client is now connected to, if reported.
    pub server: Option<String>,
    /// The client's id for the session that executed the operation.
    pub session: Option<Value>,
}

/// Outcome of an operation. Error messages are single lines, sanitized and truncated.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    Ok {
        value: Option<Value>,
    },
    /// The operation did not take effect and never will.
    Fail {
        error: String,
        /// The field `failure`, if the client knows the class.
        class: Option<FailureClass>,
    },
    /// Indeterminate: the operation may have taken effect, or may do so later.
    Info {
        error: String,
    },
}

impl Request {
    /// Appends the request to `out` as a newline-terminated line.
    pub fn write(&self, out: &mut Vec<u8>) {
        write_request(
            out,
            self.id,
            &self.f,
            self.key.as_ref(),
            self.value.as_ref(),
        );
    }

    /// Parses a request line.
    ///
    /// # Errors
    /// The line is not a valid request.
    pub fn read(line: &[u8]) -> Result<Request, String> {
        interner::parse(line).map_err(|error| describe_json_error(&error))
    }
}

/// Appends a request built from borrowed parts to `out` as a newline-terminated line.
pub fn write_request(
    out: &mut Vec<u8>,
    id: u64,
    f: &str,
    key: Option<&Value>,
    value: Option<&Value>,
) {
    #[derive(Serialize)]
    struct Line<'a> {
        id: u64,
        f: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        key: Option<&'a Value>,
        #[serde(skip_serializing_if = "Option::is_none")]
        value: Option<&'a Value>,
    }
    write_line(out, &Line { id, f, key, value });
}

impl ClientResponse {
    /// Appends the response to `out` as a newline-terminated line.
    pub fn write(&self, out: &mut Vec<u8>) {
        self.write_with(None, out);
    }

    /// Like [`ClientResponse::write`], with the result of the client's JSON pointer, if it has one.
    pub(crate) fn write_with(&self, answer_pointer: Option<PointerResult>, out: &mut Vec<u8>) {
        let (kind, value, error, failure) = match &self.outcome {
            Outcome::Ok { value } => (Kind::Ok, value.as_ref(), None, None),
            Outcome::Fail { error, class } => (Kind::Fail, None, Some(error.as_str()), *class),
            Outcome::Info { error } => (Kind::Info, None, Some(error.as_str()), None),
        };
        #[derive(Serialize)]
        struct Line<'a> {
            id: u64,
            #[serde(rename = "type")]
            kind: Kind,
            #[serde(skip_serializing_if = "Option::is_none")]
            value: Option<&'a Value>,
            #[serde(skip_serializing_if = "Option::is_none")]
            error: Option<&'a str>,
            #[serde(skip_serializing_if = "Option::is_none")]
            failure: Option<FailureClass>,
            #[serde(skip_serializing_if = "Option::is_none")]
            server: Option<&'a str>,
            #[serde(skip_serializing_if = "Option::is_none")]
            session: Option<&'a Value>,
            #[serde(skip_serializing_if = "Option::is_none")]
            answer_pointer: Option<PointerResult>,
        }
        let line = Line {
            id: self.id,
            kind,
            value,
            error,
            failure,
            server: self.server.as_deref(),
            session: self.session.as_ref(),
            answer_pointer,
        };
        write_line(out, &line);
    }
}

/// Appends the `ready` line, which announces the client's concurrency.
pub fn write_ready(out: &mut Vec<u8>, concurrency: u32) {
    let _ = writeln!(out, r#"{{"type":"ready","concurrency":{concurrency}}}"#);
}

fn write_line(out: &mut Vec<u8>, line: &impl Serialize) {
    let from = out.len();
    serde_json::to_writer(&mut *out, line).expect("JSON with text keys, into memory");
    interner::unwrap_numbers(out, from);
    out.push(b'\n');
}

/// Incremental parser for a client's stdout. Buffers at most [`MAX_LINE_BYTES`] bytes.
#[derive(Debug, Default)]
pub struct Reader {
    lines: LineSplitter,
    /// Collects the field `answer_pointer` of the parsed lines.
    pointer_evidence: PointerEvidence,
}

impl Reader {
    pub fn new() -> Reader {
        Reader::default()
    }

    pub(crate) fn with_evidence(pointer_evidence: PointerEvidence) -> Reader {
        Reader {
            lines: LineSplitter::default(),
            pointer_evidence,
        }
    }

    /// Parses the lines that end in `bytes` and appends them to `parsed`.
    pub fn feed(&mut self, bytes: &[u8], parsed: &mut Vec<ClientLine>) {
        self.lines.feed(bytes, |line| {
            parsed.extend(parse_split_line(line, &self.pointer_evidence))
        });
    }

    /// Handles EOF: parses the last line even if it has no newline.
    pub fn end(&mut self, parsed: &mut Vec<ClientLine>) {
        self.lines
            .end(|line| parsed.extend(parse_split_line(line, &self.pointer_evidence)));
    }
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Ready,
    Ok,
    Fail,
    Info,
}

/// The known fields of a client's line. Other fields are ignored, since many clients echo the request with a `type`
/// added.
#[derive(Deserialize)]
struct Line {
    #[serde(rename = "type")]
    kind: Kind,
    #[serde(default)]
    id: Option<u64>,
    #[serde(default)]
    value: Option<Value>,
    #[serde(default)]
    error: Option<Value>,
    #[serde(default)]
    failure: Option<Value>,
    #[serde(default)]
    server: Option<String>,
    #[serde(default)]
    concurrency: Option<u32>,
    #[serde(default)]
    session: Option<Value>,
    #[serde(default)]
    answer_pointer: Option<Value>,
}

fn parse_split_line(
    line: Result<&[u8], TooLong>,
    evidence: &PointerEvidence,
) -> Option<ClientLine> {
    match line {
        Ok(line) => parse_line(line, evidence),
        Err(long) => Some(malformed(long.to_string(), &long.begin)),
    }
}

/// Parses a line. Returns `None` if it is blank.
fn parse_line(line: &[u8], evidence: &PointerEvidence) -> Option<ClientLine> {
    if line.iter().all(u8::is_ascii_whitespace) {
        return None;
    }
    // serde would also accept an array of the right length, as the fields in order.
    if line.trim_ascii_start().first() != Some(&b'{') {
        return Some(malformed("not a JSON object".into(), line));
    }
    Some(match interner::parse::<Line>(line) {
        Ok(mut read) => {
            evidence.add(read.answer_pointer.take().and_then(pointer_result));
            validate_line(read).unwrap_or_else(|reason| malformed(reason.into(), line))
        }
        Err(error) => malformed(describe_json_error(&error), line),
    })
}

fn validate_line(line: Line) -> Result<ClientLine, &'static str> {
    let outcome = match line.kind {
        Kind::Ready => {
            return match line.concurrency {
                Some(0) => Err("a `concurrency` of 0: a client takes at least one operation"),
                concurrency => Ok(ClientLine::Ready {
                    concurrency: concurrency.unwrap_or(1),
                }),
            };
        }
        Kind::Ok => Outcome::Ok { value: line.value },
        Kind::Fail => Outcome::Fail {
            error: error_text(line.error),
            class: line.failure.as_ref().map(failure_class).transpose()?,
        },
        Kind::Info => Outcome::Info {
            error: error_text(line.error),
        },
    };
    Ok(ClientLine::Answer(ClientResponse {
        id: line.id.ok_or("an answer without the `id` of its request")?,
        outcome,
        server: line
            .server
            .map(|server| truncate(&server, MAX_EXCERPT_CHARS)),
        session: line.session,
    }))
}

/// Parses the field `failure`.
fn failure_class(field: &Value) -> Result<FailureClass, &'static str> {
    let class = field.as_str().and_then(FailureClass::from_name);
    class.ok_or(r#"`failure` must be "refused", "aborted", "unreached" or "error", or be omitted"#)
}

/// Parses the field `answer_pointer`, and masks its texts. Any other JSON is ignored, like an unknown field.
fn pointer_result(field: Value) -> Option<PointerResult> {
    let mut result = serde_json::from_value(field).ok()?;
    if let PointerResult::Unmatched(unmatched) = &mut result {
        for text in [&mut unmatched.pointer, &mut unmatched.body] {
            *text = message(&mask_output(text));
        }
    }
    Some(result)
}

/// Formats a client's `error` field: usually a string, but any JSON is accepted.
fn error_text(error: Option<Value>) -> String {
    match error {
        None => "no reason given".into(),
        Some(Value::String(text)) => message(&mask_output(&text)),
        Some(other) => message(&mask_output(&other.to_string())),
    }
}

fn malformed(reason: String, line: &[u8]) -> ClientLine {
    // A UTF-8 character has at most four bytes.
    let begin = &line[..line.len().min(4 * (MAX_EXCERPT_CHARS + 1))];
    ClientLine::Malformed {
        why: mask_output(&reason),
        line: truncate(
            &mask_output(&String::from_utf8_lossy(begin)),
            MAX_EXCERPT_CHARS,
        ),
    }
}

/// Formats a `serde_json` error without its line number, which is always 1.
fn describe_json_error(error: &serde_json::Error) -> String {
    message(
        &error
            .to_string()
            .replace(" at line 1 column ", " at column "),
    )
}
