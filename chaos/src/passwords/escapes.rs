//! Reads single escapes of JSON, YAML, C, shells, URLs, HTML, XML and terminals.

pub(super) const ESC: u8 = 0x1b;
/// The bytes that begin an escape.
pub(super) const INTRODUCERS: [u8; 3] = *b"\\%&";
/// Bound on the length of one escape.
pub(super) const MAX_ESCAPE_BYTES: usize = 48;
/// Bound on repeated escaping, as in `%2540` or `&amp;lt;`.
const MAX_NESTING: usize = 4;

const ENTITIES: [(&str, u8); 5] = [
    ("amp;", b'&'),
    ("lt;", b'<'),
    ("gt;", b'>'),
    ("quot;", b'"'),
    ("apos;", b'\''),
];

/// The possible meanings of the text at `at`: a byte or a code point, each with the offset at which it ends. The first
/// is the byte itself.
pub(super) fn readings(text: &[u8], at: usize) -> impl Iterator<Item = (u32, usize)> {
    let literal = text.get(at).map(|byte| (u32::from(*byte), at + 1));
    let all = std::iter::successors(literal, move |&(introducer, end)| {
        let body = &text[end..];
        let (value, length) = match u8::try_from(introducer).ok()? {
            b'\\' => backslash(body)?,
            b'%' => (number(body.get(..2)?, 16)?, 2),
            b'&' => entity(body)?,
            b'+' => (u32::from(b' '), 0),
            _ => return None,
        };
        Some((value, end + length))
    });
    all.take(1 + MAX_NESTING)
}

fn number(digits: &[u8], radix: u32) -> Option<u32> {
    u32::from_str_radix(str::from_utf8(digits).ok()?, radix).ok()
}

/// The number between `start` and the next `terminator`, and the offset after the terminator.
fn delimited(body: &[u8], start: usize, terminator: u8, radix: u32) -> Option<(u32, usize)> {
    let end = body.iter().take(12).position(|byte| *byte == terminator)?;
    Some((number(body.get(start..end)?, radix)?, end + 1))
}

fn backslash(body: &[u8]) -> Option<(u32, usize)> {
    let hex = |digits: usize| Some((number(body.get(1..=digits)?, 16)?, digits + 1));
    let byte = match body {
        [b'u' | b'x', b'{', ..] => return delimited(body, 2, b'}', 16),
        [b'u', ..] => return surrogate_pair(body).or_else(|| hex(4)),
        [b'U', ..] => return hex(8),
        [b'x', ..] => return hex(2),
        [b'0'..=b'3', ..] => return Some((number(body.get(..3)?, 8)?, 3)),
        [b'n', ..] => b'\n',
        [b'r', ..] => b'\r',
        [b't', ..] => b'\t',
        [b'e' | b'E', ..] => ESC,
        [other, ..] if other.is_ascii_punctuation() => *other,
        _ => return None,
    };
    Some((byte.into(), 1))
}

/// `ud83d\ude00`, in which the second backslash may be escaped.
fn surrogate_pair(body: &[u8]) -> Option<(u32, usize)> {
    let unit = |at: usize| u16::try_from(number(body.get(at + 1..at + 5)?, 16)?).ok();
    let backslashes = body.get(5..)?.iter().take(MAX_NESTING);
    let second = 5 + backslashes.take_while(|byte| **byte == b'\\').count();
    let decoded = char::decode_utf16([unit(0)?, unit(second)?]).next()?.ok()?;
    (decoded.len_utf16() == 2).then_some((decoded.into(), second + 5))
}

fn entity(body: &[u8]) -> Option<(u32, usize)> {
    match body {
        [b'#', b'x' | b'X', ..] => delimited(body, 2, b';', 16),
        [b'#', ..] => delimited(body, 1, b';', 10),
        _ => (ENTITIES.iter())
            .find(|(name, _)| body.starts_with(name.as_bytes()))
            .map(|(name, byte)| (u32::from(*byte), name.len())),
    }
}

/// The length of the control sequence or character set selection (ECMA-48) that follows an ESC.
pub(super) fn terminal_sequence(body: &[u8]) -> Option<usize> {
    let [b'[' | b'(', rest @ ..] = body else {
        return None;
    };
    let mut bytes = rest.iter().take(MAX_ESCAPE_BYTES - 8);
    let last = bytes.position(|byte| !(0x20..=0x3f).contains(byte))?;
    rest[last].is_ascii_graphic().then_some(last + 2)
}

/// If a reading may have been inserted into a text by quoting, colouring or line wrapping, the end of the insertion.
pub(super) fn skip_insertion(text: &[u8], (value, end): (u32, usize)) -> Option<usize> {
    let rest = &text[end..];
    let length = match u8::try_from(value).ok()? {
        b'\\' | b'\'' | b'"' | b'\r' => 0,
        b'\n' => rest.iter().take_while(|it| b" \t".contains(it)).count(),
        ESC => terminal_sequence(rest)?,
        _ => return None,
    };
    Some(end + length)
}

/// Whether the bytes before `at` are a colour code, or an escape of something other than a letter or a digit.
pub(super) fn follows_separator(text: &[u8], at: usize) -> bool {
    let starts = at.saturating_sub(MAX_ESCAPE_BYTES)..at;
    let starts = starts.filter(|start| text[*start] == ESC || INTRODUCERS.contains(&text[*start]));
    let mut all = starts.flat_map(|start| readings(text, start));
    all.any(|(value, end)| {
        let is_letter = char::from_u32(value).is_some_and(char::is_alphanumeric);
        end == at && !is_letter || skip_insertion(text, (value, end)) == Some(at)
    })
}
