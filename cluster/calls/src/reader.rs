//! Cuts lines and fields out of a stream that arrives in pieces. It copies only what spans two pieces.

use std::borrow::Cow;

/// The bytes that are kept of a line.
pub(crate) const MAX_LINE_BYTES: usize = 2048;

/// Each read consumes from `input`, and returns `None` if that ran out. The same read must then be repeated on the next piece.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    partial: Vec<u8>,
    bytes_to_skip: u64,
}

impl Reader {
    /// Discards `count` bytes before the next read.
    pub fn skip(&mut self, count: u64) {
        self.bytes_to_skip = self.bytes_to_skip.saturating_add(count);
    }

    /// The position of the next read's first byte, relative to the end of `input`.
    pub fn position(&self, input: &[u8]) -> i64 {
        let skipped = i64::try_from(self.bytes_to_skip).unwrap_or(i64::MAX);
        skipped - (self.partial.len() + input.len()) as i64
    }

    fn finish_skip(&mut self, input: &mut &[u8]) {
        let count = self.bytes_to_skip.min(input.len() as u64);
        self.bytes_to_skip -= count;
        *input = &input[count as usize..];
    }

    /// Reads exactly `count` bytes.
    pub fn take<'a>(&mut self, input: &mut &'a [u8], count: usize) -> Option<Cow<'a, [u8]>> {
        self.finish_skip(input);
        let missing = count - self.partial.len();
        let (piece, rest) = input.split_at(missing.min(input.len()));
        *input = rest;
        self.join(piece, piece.len() == missing)
    }

    /// Reads the first `keep` bytes of a field of `length` bytes, and skips the others.
    pub fn prefix<'a>(
        &mut self,
        input: &mut &'a [u8],
        length: usize,
        keep: usize,
    ) -> Option<Cow<'a, [u8]>> {
        let prefix = self.take(input, length.min(keep))?;
        self.skip((length - prefix.len()) as u64);
        Some(prefix)
    }

    /// Reads a line, and returns its first [`MAX_LINE_BYTES`] without the line feed.
    pub fn line<'a>(&mut self, input: &mut &'a [u8]) -> Option<Cow<'a, [u8]>> {
        self.finish_skip(input);
        let end = memchr::memchr(b'\n', input);
        let room = MAX_LINE_BYTES - self.partial.len();
        let piece = &input[..end.unwrap_or(input.len()).min(room)];
        *input = &input[end.map_or(input.len(), |end| end + 1)..];
        self.join(piece, end.is_some())
    }

    fn join<'a>(&mut self, piece: &'a [u8], is_last: bool) -> Option<Cow<'a, [u8]>> {
        if is_last && self.partial.is_empty() {
            return Some(Cow::Borrowed(piece));
        }
        self.partial.extend_from_slice(piece);
        is_last.then(|| Cow::Owned(std::mem::take(&mut self.partial)))
    }
}

/// Splits off a string that ends with a NUL byte, or with `bytes`.
pub fn c_string<'a>(bytes: &mut &'a [u8]) -> &'a [u8] {
    let (text, rest) = bytes.split_at(memchr::memchr(0, bytes).unwrap_or(bytes.len()));
    *bytes = rest.get(1..).unwrap_or_default();
    text
}

/// Parses a decimal number.
pub(crate) fn number<T: std::str::FromStr>(digits: &[u8]) -> Option<T> {
    str::from_utf8(digits.trim_ascii()).ok()?.parse().ok()
}
