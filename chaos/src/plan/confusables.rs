//! Unicode characters that editors, web pages and phones substitute for ASCII: non-breaking spaces, curly quotes and
//! long dashes.
//!
//! Keys, numbers, units and arrows are normalized after parsing. A confusable in place of YAML syntax is an error.

use std::borrow::Cow;

use super::error::Diagnostics;
use super::yaml::{Content, YamlNode};

/// Replaces the confusables in a word, number or unit with their ASCII equivalents.
pub(super) fn to_ascii(text: &str) -> Cow<'_, str> {
    if text.is_ascii() {
        return Cow::Borrowed(text);
    }
    let visible = text.chars().filter(|c| !is_invisible(*c));
    Cow::Owned(visible.map(plain).collect())
}

/// Replaces the many arrow variants, as in `s1 ⇄ s2` and `s1 –> s2`, with those that selectors accept.
pub(super) fn normalize_arrows(link: &str) -> Cow<'_, str> {
    if link.is_ascii() {
        return Cow::Borrowed(link);
    }
    let chars: Vec<char> = link.chars().collect();
    let known = |(at, ch): (usize, &char)| match ch {
        '⇄' | '⇆' | '⇌' | '⇔' | '⟷' | '⟺' => '↔',
        '⇒' | '⟶' | '⟹' | '➔' | '➜' | '➝' | '➞' | '➡' => '→',
        '⇐' | '⟵' | '⟸' | '⬅' => '←',
        // The variation selector that turns an arrow into an emoji.
        '\u{fe0f}' => ' ',
        '‐'..='―' | '−' if at > 0 && chars[at - 1] == '<' => '-',
        '‐'..='―' | '−' if chars.get(at + 1) == Some(&'>') => '-',
        other => *other,
    };
    Cow::Owned(chars.iter().enumerate().map(known).collect())
}

fn plain(c: char) -> char {
    match c {
        '‐'..='―' | '−' | '﹣' => '-',
        'µ' | 'μ' => 'u',
        // Fullwidth forms, from Chinese and Japanese keyboards.
        '！'..='～' => char::from_u32(u32::from(c) - 0xfee0).unwrap_or(c),
        space if space.is_whitespace() => ' ',
        other => other,
    }
}

fn is_invisible(c: char) -> bool {
    matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}')
}

/// The straight equivalent of a curly quote.
fn straight_quote(c: char) -> Option<char> {
    match c {
        '“' | '”' | '„' | '‟' | '＂' => Some('"'),
        '‘' | '’' | '‚' | '‛' | '＇' => Some('\''),
        _ => None,
    }
}

/// Finds the first character that resembles a YAML syntax character, and returns both.
pub(super) fn first_confusable(line: &str) -> Option<(char, char)> {
    let intended = |c: char| straight_quote(c).unwrap_or_else(|| plain(c));
    let used = |c: &char| !c.is_ascii() && "\"' -:,[]{}#|>".contains(intended(*c));
    line.chars().find(used).map(|c| (c, intended(c)))
}

/// Reports the unquoted scalars in which a confusable character stands for YAML syntax.
pub(super) fn report(root: &YamlNode, errors: &mut Diagnostics) {
    let mut pending = vec![root];
    while let Some(node) = pending.pop() {
        match &node.content {
            // A file is one scalar if no ASCII space follows its keys. The root does not record whether it is quoted.
            Content::Text(text) if text.is_plain || std::ptr::eq(node, root) => {
                if let Some((message, help)) = plain_scalar_error(text.original()) {
                    errors.error_with_help(node.span, message, help);
                }
            }
            Content::List(nodes) => pending.extend(nodes.iter().rev()),
            Content::Map(entries) => {
                pending.extend(entries.iter().rev().flat_map(|(key, value)| [value, key]));
            }
            Content::Empty | Content::Text(_) => {}
        }
    }
}

/// The error and hint for an unquoted scalar that begins with a curly quote, or has a non-ASCII space or an invisible
/// character at either end or after a key. YAML takes these for content, so a trigger would wait for text that includes
/// the quotes, and a key that is indented with such spaces would belong to another map.
fn plain_scalar_error(text: &str) -> Option<(String, String)> {
    let (first, last) = (text.chars().next()?, text.chars().next_back()?);
    if let Some(straight) = straight_quote(first) {
        return Some((
            format!("`{first}` is a typographic quote"),
            format!(
                "type `{straight}` instead; if it is part of the text, put ASCII quotes around the text"
            ),
        ));
    }
    let is_hidden = |ch: &char| !ch.is_ascii() && (ch.is_whitespace() || is_invisible(*ch));
    let edges = [Some(first), after_key(text), Some(last)];
    let code = u32::from(edges.into_iter().flatten().find(is_hidden)?);
    Some((
        format!("a non-ASCII space or an invisible character (U+{code:04X})"),
        "retype the spaces here; if the character is part of the text, quote the text".to_owned(),
    ))
}

/// The character after the colon, if the text begins like a key or a list item with a key.
pub(super) fn after_key(text: &str) -> Option<char> {
    let (key, rest) = text.trim_start_matches([' ', '-']).split_once(':')?;
    let is_key_char = |ch: char| ch.is_ascii_alphanumeric() || matches!(ch, '_' | '-');
    key.chars().all(is_key_char).then_some(rest.chars().next()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrows_are_normalized() {
        for (input, known) in [
            ("s1 ⇄ s2", "s1 ↔ s2"),
            ("s1 <–> s2", "s1 <-> s2"),
            ("Anne–Marie ➡\u{fe0f} s2", "Anne–Marie →  s2"),
            ("s1 -> s2", "s1 -> s2"),
        ] {
            assert_eq!(normalize_arrows(input), known);
        }
    }
}
