//! Byte cursor for the fast-path parsers, which accept lines only in the exact form that the writer produces.
//!
//! The fast path either gives the same result as `serde_json` or leaves the line to it; property tests keep the two
//! consistent.

use std::borrow::Cow;

/// SWAR masks: the lowest and the highest bit of every byte.
const ONES: u64 = u64::from_ne_bytes([1; 8]);
const HIGH_BITS: u64 = ONES * 0x80;

/// A position in the bytes of a history. A method that matches advances past the match; after `None` the position is
/// unspecified.
pub(crate) struct Cursor<'a> {
    rest: &'a [u8],
}

impl<'a> Cursor<'a> {
    pub fn new(bytes: &'a [u8]) -> Cursor<'a> {
        Cursor { rest: bytes }
    }

    /// The remaining bytes.
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    #[inline(always)]
    pub fn skip<const N: usize>(&mut self, literal: &[u8; N]) -> Option<()> {
        let (begin, rest) = self.rest.split_first_chunk()?;
        if begin != literal {
            return None;
        }
        self.rest = rest;
        Some(())
    }

    /// Like [`Cursor::skip`], but guaranteed not to move if the literal does not match.
    #[inline(always)]
    pub fn try_skip<const N: usize>(&mut self, literal: &[u8; N]) -> bool {
        self.skip(literal).is_some()
    }

    /// Like [`Cursor::try_skip`], for a word known only at run time.
    #[inline(always)]
    pub fn try_skip_str(&mut self, literal: &str) -> bool {
        let rest = self.rest.strip_prefix(literal.as_bytes());
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// Parses a JSON integer without sign or leading zero.
    #[inline(always)]
    pub fn number(&mut self) -> Option<u64> {
        let (mut number, mut length) = match self.rest.first_chunk::<8>() {
            Some(chunk) => first_digits(*chunk),
            None => (0, 0),
        };
        if length == 8 || self.rest.len() < 8 {
            while let Some(digit) = self.rest.get(length).map(|byte| byte.wrapping_sub(b'0'))
                && digit <= 9
            {
                number = number.checked_mul(10)?.checked_add(u64::from(digit))?;
                length += 1;
            }
        }
        if length == 0 || (length > 1 && self.rest[0] == b'0') {
            return None;
        }
        self.rest = &self.rest[length..];
        Some(number)
    }

    #[inline(always)]
    pub fn narrow_number<T: TryFrom<u64>>(&mut self) -> Option<T> {
        self.number()?.try_into().ok()
    }

    /// Advances by `length` bytes, which must exist.
    #[inline(always)]
    pub fn advance(&mut self, length: usize) {
        self.rest = &self.rest[length..];
    }

    /// If a quote is among the next eight bytes, returns the bytes up to it packed in a word, and the number of bytes
    /// before it. Does not advance.
    #[inline(always)]
    pub fn peek_short_string(&self) -> Option<(u64, usize)> {
        let word = u64::from_le_bytes(*self.rest.first_chunk()?);
        let quotes = word ^ (ONES * u64::from(b'"'));
        let quotes = quotes.wrapping_sub(ONES) & !quotes & HIGH_BITS;
        if quotes == 0 {
            return None;
        }
        let end = quotes.trailing_zeros();
        Some((word & (u64::MAX >> (63 - end)), end as usize / 8))
    }

    /// Parses a string after its opening quote, including the closing quote.
    pub fn text(&mut self) -> Option<Cow<'a, str>> {
        let length = plain_length(self.rest);
        let plain = &self.rest[..length];
        match self.rest.get(length)? {
            b'"' => {
                self.rest = &self.rest[length + 1..];
                std::str::from_utf8(plain).ok().map(Cow::Borrowed)
            }
            b'\\' => self.escaped(length).map(Cow::Owned),
            _ => None,
        }
    }

    /// [`Cursor::text`] for a string with escapes, the first of them at `first`.
    #[cold]
    fn escaped(&mut self, first: usize) -> Option<String> {
        let mut length = first;
        while *self.rest.get(length)? != b'"' {
            let escape = self.rest[length] == b'\\';
            length += if escape { 2 } else { 1 };
        }
        let mut quoted = Vec::with_capacity(length + 2);
        quoted.push(b'"');
        quoted.extend_from_slice(&self.rest[..=length]);
        self.rest = &self.rest[length + 1..];
        serde_json::from_slice(&quoted).ok()
    }
}

/// Parses the leading digits of eight bytes, and returns the number and its length. Uses SWAR, since a loop with an
/// unpredictable exit is several times slower.
#[inline(always)]
pub(crate) fn first_digits(chunk: [u8; 8]) -> (u64, usize) {
    let digits = u64::from_le_bytes(chunk) ^ (ONES * u64::from(b'0'));
    // Sets the high bit of every byte above 9. A carry affects only the bytes after such a byte.
    let others = (digits.wrapping_add(ONES * 0x76) | digits) & HIGH_BITS;
    let length = others.trailing_zeros() as usize / 8;
    if length == 0 {
        return (0, 0);
    }
    // Pad to eight digits with leading zeros, then combine pairs of digits, and pairs of pairs.
    let digits = digits << (64 - 8 * length);
    let pairs = (digits.wrapping_mul(10) + (digits >> 8)) & 0x00ff_00ff_00ff_00ff;
    let fours = (pairs.wrapping_mul(100) + (pairs >> 16)) & 0x0000_ffff_0000_ffff;
    let number = (fours.wrapping_mul(10_000) + (fours >> 32)) & 0xffff_ffff;
    (number, length)
}

/// Whether the text needs no escaping in a JSON string.
pub(crate) fn is_plain(text: &str) -> bool {
    plain_length(text.as_bytes()) == text.len()
}

/// Number of bytes before the first that needs escaping in a JSON string: a quote, a backslash or a control character.
fn plain_length(bytes: &[u8]) -> usize {
    let mut length = 0;
    // Eight bytes at a time. A borrow can only make a byte above the first special one look
    // special, and that is not reached.
    while let Some(chunk) = bytes[length..].first_chunk::<8>() {
        let word = u64::from_le_bytes(*chunk);
        let is = |byte: u8| {
            let differs = word ^ (ONES * u64::from(byte));
            differs.wrapping_sub(ONES) & !differs
        };
        let control = word.wrapping_sub(ONES * 0x20) & !word;
        let special = (is(b'"') | is(b'\\') | control) & HIGH_BITS;
        if special != 0 {
            return length + special.trailing_zeros() as usize / 8;
        }
        length += 8;
    }
    let special = |&byte: &u8| byte == b'"' || byte == b'\\' || byte < 0x20;
    let rest = &bytes[length..];
    length + rest.iter().position(special).unwrap_or(rest.len())
}
