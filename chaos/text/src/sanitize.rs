//! Sanitizes untrusted text from users and nodes for printing: escapes terminal control characters and CI log commands,
//! and limits the length.

use std::borrow::Cow;

/// Maximum length of a message, in characters.
const MAX_MESSAGE_CHARS: usize = 500;

/// Escapes control characters, invisible characters and bidirectional overrides. The result is a single line.
/// A tab that indents, as in a Java stack trace, becomes spaces.
pub fn sanitize(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut before = ' ';
    for c in text.chars() {
        // Emoji and some scripts are written with joiners.
        let is_joiner = matches!(c, '\u{200c}' | '\u{200d}') && !before.is_ascii();
        if c == '\t' && before.is_whitespace() {
            out.push_str("    ");
        } else if is_unsafe_char(c) && !is_joiner {
            out.extend(c.escape_default());
        } else {
            out.push(c);
        }
        before = c;
    }
    out
}

/// Whether the character is a control character, is invisible, or changes the text direction.
pub fn is_unsafe_char(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{61c}'
                | '\u{200b}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{2069}'
                | '\u{feff}'
        )
}

/// Truncates the text to at most `length` characters, ending in `…` if shortened, then applies [`sanitize`].
pub fn truncate(text: &str, length: usize) -> String {
    let mut short: String = text.chars().take(length).collect();
    if short.len() < text.len() {
        short.pop();
        short.push('…');
    }
    sanitize(&short)
}

/// Applies [`sanitize`] to a message that may quote user input. Elides the middle of a very long message, so that its
/// start and end are preserved.
pub fn message(text: &str) -> String {
    if text.len() <= MAX_MESSAGE_CHARS || text.chars().nth(MAX_MESSAGE_CHARS).is_none() {
        return sanitize(text);
    }
    let half = MAX_MESSAGE_CHARS / 2;
    let start: String = text.chars().take(half).collect();
    let end: Vec<char> = text.chars().rev().take(half).collect();
    let end: String = end.into_iter().rev().collect();
    format!("{} … {}", sanitize(&start), sanitize(&end))
}

/// Inserts a backslash into anything that a CI system would execute as a log command: a line that starts with `::`
/// after optional whitespace, and `##[` or `##word[` anywhere. Client messages and names in plans can contain these.
pub fn escape_ci_commands(text: &str) -> Cow<'_, str> {
    if !text.contains("::") && !text.contains("##") {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 8);
    for line in text.split_inclusive('\n') {
        let bare = line.trim_start();
        let (indent, mut rest) = line.split_at(line.len() - bare.len());
        out.push_str(indent);
        if rest.starts_with("::") {
            out.push('\\');
        }
        while let Some((before, after)) = rest.split_once("##") {
            out.push_str(before);
            out.push_str("##");
            let after_name = after.trim_start_matches(|c: char| c.is_ascii_alphanumeric());
            if after_name.starts_with('[') {
                out.push('\\');
            }
            rest = after;
        }
        out.push_str(rest);
    }
    Cow::Owned(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_tab_that_indents_becomes_spaces() {
        assert_eq!(message("\t\tat Kv.run"), "        at Kv.run");
        assert_eq!(sanitize("| \tat Kv.run"), "|     at Kv.run");
        assert_eq!(sanitize("a\tb"), "a\\tb");
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(sanitize("a\u{1b}[31m\nb"), "a\\u{1b}[31m\\nb");
        assert_eq!(sanitize("x\u{202e}y"), "x\\u{202e}y");
        assert_eq!(sanitize("grüße 🎉"), "grüße 🎉");
        assert_eq!(
            sanitize("👩\u{200d}🎨 a\u{200d}b"),
            "👩\u{200d}🎨 a\\u{200d}b"
        );
    }

    #[test]
    fn long_texts_are_clipped_by_characters() {
        assert_eq!(truncate("äöüß", 4), "äöüß");
        assert_eq!(truncate("äöüßx", 4), "äöü…");
    }

    #[test]
    fn a_message_keeps_its_beginning_and_its_end() {
        let input = "0".repeat(1 << 20);
        let rendered = message(&format!("`{input}\n` is not a time"));
        assert!(rendered.starts_with("`000") && rendered.ends_with("000\\n` is not a time"));
        assert_eq!(rendered.chars().count(), MAX_MESSAGE_CHARS + 4);
        assert_eq!(message("`x` is unknown"), "`x` is unknown");
    }

    #[test]
    fn ci_commands_are_escaped() {
        let same = "a::b\n a ## b ##\n#[x]";
        assert_eq!(escape_ci_commands(same), same);
        assert_eq!(
            escape_ci_commands("x\n  ::error::no\n::add-mask::a ##[error]b ##vso[c]\n"),
            "x\n  \\::error::no\n\\::add-mask::a ##\\[error]b ##\\vso[c]\n"
        );
    }
}
