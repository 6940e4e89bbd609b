//! The lines between paxosctl and the clients of a system under test, one JSON object each:
//! operations go to a client's standard input, and answers come from its standard output.
//!
//! ```text
//! → {"id":7,"f":"write","key":"x","value":3}
//! ← {"id":7,"type":"ok"}
//! ```
//!
//! Pure code over bytes. A client is a program under test, so its output may be anything.

mod pieces;
#[cfg(test)]
mod tests;

use std::io::Write;

use paxosctl_judge::values;
use paxosctl_node::text::{clip, message};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use pieces::{LONGEST_LINE, Lines, TooLong};

/// This variable is set for clients whose sessions are judged, so that they name them in their answers.
pub const NAME_SESSIONS: &str = "PAXOSCTL_SESSIONS";

/// How many characters of a malformed line are shown.
const SHOWN: usize = 120;

/// An operation that a client is asked to do. An absent value and `null` are the same.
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

/// What a client said in one line.
#[derive(Debug, Clone, PartialEq)]
pub enum Said {
    /// It takes operations now, so many at a time; at least one.
    Ready {
        concurrency: u32,
    },
    Answer(Answer),
    /// Nothing that can be understood. It answers no operation.
    Malformed {
        why: String,
        /// How the line begins, harmless to a terminal.
        line: String,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub struct Answer {
    /// Of the request. Whether there is one, and whether it was answered before, is not known here.
    pub id: u64,
    pub outcome: Outcome,
    /// The server that the client talks to from now on, if it says so.
    pub server: Option<String>,
    /// What the client calls the session in which this was done.
    pub session: Option<Value>,
}

/// What became of an operation. Errors are one line, harmless to a terminal, and not long.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    Ok {
        value: Option<Value>,
    },
    /// It did not happen, and never will.
    Fail {
        error: String,
    },
    /// It may have happened, or may happen yet.
    Info {
        error: String,
    },
}

impl Request {
    /// Appends the line to `out`, with its end.
    pub fn write(&self, out: &mut Vec<u8>) {
        write_request(
            out,
            self.id,
            &self.f,
            self.key.as_ref(),
            self.value.as_ref(),
        );
    }

    /// Reads a line.
    ///
    /// # Errors
    /// It is no request; the text says why.
    pub fn read(line: &[u8]) -> Result<Request, String> {
        values::parse(line).map_err(|error| reason(&error))
    }
}

/// Appends the line of a request whose parts are elsewhere, with its end, to `out`.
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

impl Answer {
    /// Appends the line to `out`, with its end.
    pub fn write(&self, out: &mut Vec<u8>) {
        let (kind, value, error) = match &self.outcome {
            Outcome::Ok { value } => (Kind::Ok, value.as_ref(), None),
            Outcome::Fail { error } => (Kind::Fail, None, Some(error.as_str())),
            Outcome::Info { error } => (Kind::Info, None, Some(error.as_str())),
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
            server: Option<&'a str>,
            #[serde(skip_serializing_if = "Option::is_none")]
            session: Option<&'a Value>,
        }
        let line = Line {
            id: self.id,
            kind,
            value,
            error,
            server: self.server.as_deref(),
            session: self.session.as_ref(),
        };
        write_line(out, &line);
    }
}

/// Appends the line with which a client says that it takes so many operations at a time.
pub fn write_ready(out: &mut Vec<u8>, concurrency: u32) {
    let _ = writeln!(out, r#"{{"type":"ready","concurrency":{concurrency}}}"#);
}

fn write_line(out: &mut Vec<u8>, line: &impl Serialize) {
    let from = out.len();
    serde_json::to_writer(&mut *out, line).expect("JSON with text keys, into memory");
    values::unwrap_numbers(out, from);
    out.push(b'\n');
}

/// Takes a client's standard output as it comes, in any pieces. It never holds more than
/// [`LONGEST_LINE`] of it.
#[derive(Debug, Default)]
pub struct Reader {
    lines: Lines,
}

impl Reader {
    pub fn new() -> Reader {
        Reader::default()
    }

    /// Appends to `said` what the lines say that end in `bytes`.
    pub fn feed(&mut self, bytes: &[u8], said: &mut Vec<Said>) {
        self.lines.feed(bytes, |line| said.extend(heard(line)));
    }

    /// The output has ended: what came last is a line even without a line's end.
    pub fn end(&mut self, said: &mut Vec<Said>) {
        self.lines.end(|line| said.extend(heard(line)));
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

/// All that a client's line may hold. It may hold more: many send the request back, with a `type`.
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
    server: Option<String>,
    #[serde(default)]
    concurrency: Option<u32>,
    #[serde(default)]
    session: Option<Value>,
}

fn heard(line: Result<&[u8], TooLong>) -> Option<Said> {
    match line {
        Ok(line) => understood(line),
        Err(long) => Some(malformed(long.to_string(), &long.begin)),
    }
}

/// What a line says; nothing if it is blank.
fn understood(line: &[u8]) -> Option<Said> {
    if line.iter().all(u8::is_ascii_whitespace) {
        return None;
    }
    // A list of the right length would be read as an object's values in their order.
    if line.trim_ascii_start().first() != Some(&b'{') {
        return Some(malformed("not a JSON object".into(), line));
    }
    Some(match values::parse(line) {
        Ok(read) => meant(read).unwrap_or_else(|why| malformed(why.into(), line)),
        Err(error) => malformed(reason(&error), line),
    })
}

fn meant(line: Line) -> Result<Said, &'static str> {
    let outcome = match line.kind {
        Kind::Ready => {
            return match line.concurrency {
                Some(0) => Err("a `concurrency` of 0: a client takes at least one operation"),
                concurrency => Ok(Said::Ready {
                    concurrency: concurrency.unwrap_or(1),
                }),
            };
        }
        Kind::Ok => Outcome::Ok { value: line.value },
        Kind::Fail => Outcome::Fail {
            error: told(line.error),
        },
        Kind::Info => Outcome::Info {
            error: told(line.error),
        },
    };
    Ok(Said::Answer(Answer {
        id: line.id.ok_or("an answer without the `id` of its request")?,
        outcome,
        server: line.server.map(|server| clip(&server, SHOWN)),
        session: line.session,
    }))
}

/// An error as a client gives it: mostly a text, but any JSON will do.
fn told(error: Option<Value>) -> String {
    match error {
        None => "no reason given".into(),
        Some(Value::String(text)) => message(&text),
        Some(other) => message(&other.to_string()),
    }
}

fn malformed(why: String, line: &[u8]) -> Said {
    // No character has more than four bytes.
    let begin = &line[..line.len().min(4 * (SHOWN + 1))];
    Said::Malformed {
        why,
        line: clip(&String::from_utf8_lossy(begin), SHOWN),
    }
}

/// What `serde_json` says, without the number of the line: there is one only.
fn reason(error: &serde_json::Error) -> String {
    message(
        &error
            .to_string()
            .replace(" at line 1 column ", " at column "),
    )
}
