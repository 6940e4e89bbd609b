//! The parts of Redis's protocol that both the decoder and the built-in client read.

use crate::reader::number;

/// The first line of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Header<'a> {
    /// A simple string, a number or a boolean.
    Simple(&'a [u8]),
    Error(&'a [u8]),
    Nil,
    /// A string of this length follows, and a line end.
    Bulk(usize),
    BulkError(usize),
    /// This many values follow, in an array, a set or a map.
    Aggregate(usize),
    /// This many values follow, which answer no command.
    Push(usize),
    /// This many values follow, and then the value that they describe.
    Attributes(usize),
}

impl<'a> Header<'a> {
    /// Parses a line without its end.
    pub fn parse(line: &'a [u8]) -> Option<Header<'a>> {
        let (kind, rest) = line.split_first()?;
        let count = || usize::try_from(number::<isize>(rest)?).ok();
        Some(match (kind, rest) {
            (b'+' | b':' | b',' | b'#' | b'(', _) => Header::Simple(rest),
            (b'-', _) => Header::Error(rest),
            (b'_', _) | (b'$' | b'*', b"-1") => Header::Nil,
            (b'$' | b'=', _) => Header::Bulk(count()?),
            (b'!', _) => Header::BulkError(count()?),
            (b'*' | b'~', _) => Header::Aggregate(count()?),
            (b'%', _) => Header::Aggregate(count()?.checked_mul(2)?),
            (b'>', _) => Header::Push(count()?),
            (b'|', _) => Header::Attributes(count()?.checked_mul(2)?),
            _ => return None,
        })
    }
}

/// The code that starts an error's text, or `ERR` if a script gave it none.
pub fn error_code(text: &[u8]) -> &str {
    let word = text.split(|byte| *byte == b' ').next().unwrap_or_default();
    let is_code = (1..=20).contains(&word.len()) && word.iter().all(u8::is_ascii_uppercase);
    str::from_utf8(if is_code { word } else { b"ERR" }).unwrap_or("ERR")
}

/// Whether an error says that the server cannot serve.
pub fn is_unavailable(text: &[u8]) -> bool {
    matches!(
        error_code(text),
        "LOADING"
            | "CLUSTERDOWN"
            | "MASTERDOWN"
            | "READONLY"
            | "MISCONF"
            | "BUSY"
            | "OOM"
            | "NOREPLICAS"
            | "DENIED"
    ) || text.starts_with(b"ERR max number of clients")
}
