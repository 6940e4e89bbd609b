//! Repairs the JSON that other languages' encoders write and `serde_json` rejects.

use serde_json::Value as Json;

/// Values below this depth are replaced, since the parser's recursion is limited.
const MAX_DEPTH: usize = 32;

/// Parses the object at the start of `text`. Lone surrogates become U+FFFD; `NaN`, infinities and deeply nested values
/// become `null`. `None` if the object is incomplete.
pub(super) fn parse_object(text: &str) -> Option<Json> {
    let (mut repaired, mut depth, mut rest) = (String::new(), 0_usize, text);
    loop {
        let first = rest.chars().next()?;
        let length = match first {
            '"' => string_length(rest)?,
            _ if is_delimiter(first) => first.len_utf8(),
            _ => rest.find(is_delimiter)?,
        };
        let token;
        (token, rest) = rest.split_at(length);
        depth += usize::from(matches!(first, '{' | '['));
        if depth <= MAX_DEPTH {
            match first {
                _ if is_delimiter(first)
                    || serde_json::from_slice::<Json>(token.as_bytes()).is_ok() =>
                {
                    repaired += token;
                }
                '"' => repaired += &without_surrogates(token),
                _ => repaired += "null",
            }
        }
        if matches!(first, '}' | ']') {
            if depth == MAX_DEPTH + 1 {
                repaired += "null";
            }
            depth = depth.checked_sub(1)?;
            if depth == 0 {
                return serde_json::from_slice(repaired.as_bytes()).ok();
            }
        }
    }
}

fn is_delimiter(ch: char) -> bool {
    ch.is_whitespace() || "{}[],:".contains(ch)
}

/// The bytes of the string literal at the start of `text`, with its quotes.
fn string_length(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    let end = text.bytes().skip(1).position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    Some(end? + 2)
}

fn without_surrogates(literal: &str) -> String {
    let (mut result, mut rest) = (String::new(), literal);
    while let Some((before, escape)) = rest.split_once('\\') {
        let code = escape.strip_prefix('u').and_then(|hex| hex.get(..4));
        let code = code.and_then(|hex| u32::from_str_radix(hex, 16).ok());
        result += before;
        if code.is_some_and(|code| char::from_u32(code).is_none()) {
            result.push(char::REPLACEMENT_CHARACTER);
            rest = &escape[5..];
        } else {
            let length = escape.chars().next().map_or(0, char::len_utf8);
            result += "\\";
            result += &escape[..length];
            rest = &escape[length..];
        }
    }
    result + rest
}
