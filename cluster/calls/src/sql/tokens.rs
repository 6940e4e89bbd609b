//! Splits SQL into tokens, so that no literal or comment is taken for a name.

use memchr::{memchr, memmem};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    Postgres,
    MySql,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Token<'a> {
    Word(&'a [u8]),
    /// An identifier in quotes, without them.
    Quoted(&'a [u8]),
    Literal,
    Symbol(u8),
}

impl Token<'_> {
    pub fn is(&self, keyword: &str) -> bool {
        matches!(self, Token::Word(word) if word.eq_ignore_ascii_case(keyword.as_bytes()))
    }

    pub fn is_any(&self, keywords: &[&str]) -> bool {
        keywords.iter().any(|keyword| self.is(keyword))
    }
}

/// The text may end anywhere, since only the start of a long statement is read.
pub(super) fn tokens(mut text: &[u8], dialect: Dialect) -> Vec<Token<'_>> {
    let is_mysql = dialect == Dialect::MySql;
    let mut tokens = Vec::with_capacity(32);
    loop {
        text = text.trim_ascii_start();
        let line = || memchr(b'\n', text).unwrap_or(text.len());
        let (token, length) = match text {
            [] => return tokens,
            [b'#', ..] | [b'-', b'-', 0..=b' ', ..] if is_mysql => (None, line()),
            [b'-', b'-', ..] if !is_mysql => (None, line()),
            [b'/', b'*', ..] => (None, comment_length(text, !is_mysql)),
            [b'\'', ..] => (Some(Token::Literal), quoted_length(text, is_mysql)),
            [b'E' | b'e', b'\'', ..] => (Some(Token::Literal), 1 + quoted_length(&text[1..], true)),
            [quote @ (b'"' | b'`'), ..] => {
                let length = quoted_length(text, is_mysql && *quote == b'"');
                (Some(Token::Quoted(&text[1..(length - 1).max(1)])), length)
            }
            [b'$', ..] if !is_mysql => (Some(Token::Literal), dollar_length(text)),
            [b'0'..=b'9', ..] => (Some(Token::Literal), word_length(text)),
            [symbol, ..] => match word_length(text) {
                0 => (Some(Token::Symbol(*symbol)), 1),
                length => (Some(Token::Word(&text[..length])), length),
            },
        };
        tokens.extend(token);
        text = &text[length..];
    }
}

fn word_length(text: &[u8]) -> usize {
    let is_part = |byte: &&u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | 0x80..);
    text.iter().take_while(is_part).count()
}

/// The length of the text in quotes at the start. A doubled quote stands for itself.
fn quoted_length(text: &[u8], has_escapes: bool) -> usize {
    let quote = text[0];
    let mut offset = 1;
    while let Some(found) = text
        .get(offset..)
        .and_then(|rest| memchr::memchr2(quote, b'\\', rest))
    {
        offset += found + 1;
        match text[offset - 1] {
            b'\\' => offset += usize::from(has_escapes),
            _ if text.get(offset) == Some(&quote) => offset += 1,
            _ => return offset,
        }
    }
    text.len()
}

/// The length of a parameter, such as `$1`, or of a string between two tags, such as `$body$`.
fn dollar_length(text: &[u8]) -> usize {
    let name_end = 1 + word_length(&text[1..]);
    if text.get(name_end) != Some(&b'$') {
        return name_end;
    }
    let (tag, rest) = text.split_at(name_end + 1);
    memmem::find(rest, tag).map_or(text.len(), |end| end + 2 * tag.len())
}

fn comment_length(text: &[u8], can_nest: bool) -> usize {
    let (mut depth, mut offset) = (1, 2);
    while depth > 0 && offset < text.len() {
        (depth, offset) = match text[offset..] {
            [b'*', b'/', ..] => (depth - 1, offset + 2),
            [b'/', b'*', ..] if can_nest => (depth + 1, offset + 2),
            _ => (depth, offset + 1),
        };
    }
    offset
}
