//! Validation, normalization and quoting of client names, and of plan and system names, which become directory names.
//!
//! Any personal name is valid: `José`, `Ann Lee`, `O'Brien`, `007`, `李雷`. Two spellings are the same name if they look
//! the same: Unicode NFC and NFD forms are equal, all kinds of space are equal, and invisible characters are ignored.
//!
//! In a selector, a link or a chat script a name may be quoted, `server-of("Ann Lee")`, and must be if it contains
//! syntax characters: `"Smith, John" -> s1`. Output quotes every name that has anything but letters, digits, `-` and
//! `_`.
//!
//! All rules for names are in this module.

use std::borrow::Cow;

pub use paxosctl_faults::name::client_dir_name;
use paxosctl_faults::name::dir_name;
use paxosctl_node::value::Command;
use paxosctl_text::truncate;
use thiserror::Error;
use unicode_normalization::char::is_combining_mark;
use unicode_normalization::{UnicodeNormalization, is_nfc};
use unicode_width::UnicodeWidthStr;

/// Number of characters of a rejected name that an error message shows.
const MAX_DISPLAYED_CHARS: usize = 40;

/// Names of the partition shapes.
pub(crate) const SHAPES: [&str; 5] = ["halves", "bridge", "chain", "majorities-ring", "isolate"];

/// Selector keywords, which cannot be client names.
pub(crate) const RESERVED: [&str; 11] = [
    "balancer",
    "leader",
    "follower",
    "followers",
    "servers",
    "clients",
    "random",
    "server-of",
    "all",
    "rest",
    "heal",
];

/// Reason that a client name is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{message}: {help}")]
pub struct NameError {
    /// ``a client cannot be called `leader` ``
    pub message: String,
    /// Explanation of the problem.
    pub help: String,
}

/// Validates a client name and returns its normalized form.
///
/// # Errors
/// The name is empty or too long, has control characters, or is reserved in plans.
pub fn parse_client_name(input: &str) -> Result<String, NameError> {
    let name = normalize(input);
    let help = if name.width() == 0 {
        let message = "a client needs a name".to_owned();
        let help = "use visible characters, such as ann or \"Ann Lee\"".to_owned();
        return Err(NameError { message, help });
    } else if input.trim().chars().any(char::is_control) {
        "a name cannot contain line breaks or other control characters".to_owned()
    } else if name.len() > Command::MAX_NAME_BYTES {
        let (length, max) = (name.len(), Command::MAX_NAME_BYTES);
        format!("it is {length} bytes long; the maximum is {max}")
    } else if is_reserved(&name) {
        "that word is reserved for a node or a set of nodes in faults".to_owned()
    } else {
        return Ok(name.into_owned());
    };
    Err(NameError {
        message: format!(
            "a client cannot be called `{}`",
            truncate(input.trim(), MAX_DISPLAYED_CHARS)
        ),
        help,
    })
}

/// The longest name of a plan or a system, in characters.
const MAX_TITLE_CHARS: usize = 64;

/// Validates and normalizes the name of a system: letters in any script, digits, spaces and some punctuation.
///
/// # Errors
/// A hint, if the name is empty, too long or has other characters.
pub(crate) fn parse_title(input: &str) -> Result<String, &'static str> {
    let hint = "start with a letter or digit, then use letters, digits, spaces and -_.,'()+";
    parse_title_with(input, "", hint)
}

/// Like [`parse_title`], but also allows `:` and `/`. Use [`runs_dir_name`] to put a plan's name into a path.
///
/// # Errors
/// Those of [`parse_title`].
pub(crate) fn parse_plan_title(input: &str) -> Result<String, &'static str> {
    let hint = "start with a letter or digit, then use letters, digits, spaces and -_.,'()+:/";
    parse_title_with(input, ":/", hint)
}

fn parse_title_with(input: &str, extra: &str, hint: &'static str) -> Result<String, &'static str> {
    let fits = |ch: char| is_word_char(ch) || " -_.,'()+".contains(ch) || extra.contains(ch);
    let name: String = input.trim_matches(' ').nfc().collect();
    if input.chars().any(|ch| ch.is_control() || is_invisible(ch)) {
        Err("it contains an invisible character; retype it with letters, digits and spaces")
    } else if !name.starts_with(char::is_alphanumeric) || !name.chars().all(fits) {
        Err(hint)
    } else if name.chars().count() > MAX_TITLE_CHARS {
        Err("it is too long: the maximum is 64 characters")
    } else {
        Ok(name)
    }
}

/// Whether the character can be part of a word in any script: letters, digits, combining marks and joiners.
pub(crate) fn is_word_char(ch: char) -> bool {
    let is_joiner = matches!(ch, '\u{200c}' | '\u{200d}');
    ch.is_alphanumeric() || is_combining_mark(ch) || is_joiner
}

/// Maps all spellings that look the same to one canonical form. Does not validate the name.
pub fn normalize(input: &str) -> Cow<'_, str> {
    let trimmed = input.trim();
    let is_plain = |ch: char| !is_invisible(ch) && (ch == ' ' || !ch.is_whitespace());
    if is_nfc(trimmed) && trimmed.chars().all(is_plain) && !trimmed.contains("  ") {
        return Cow::Borrowed(trimmed);
    }
    let visible = trimmed.nfc().filter(|ch| !is_invisible(*ch));
    let visible: String = visible.collect();
    let words: Vec<&str> = visible.split_whitespace().collect();
    Cow::Owned(words.join(" "))
}

/// Whether this is a bidi mark, soft hyphen, byte-order mark or similar, as picked up by copy and paste. Excludes the
/// joiners that some scripts need.
fn is_invisible(ch: char) -> bool {
    matches!(
        ch,
        '\u{ad}'
            | '\u{61c}'
            | '\u{200b}'
            | '\u{200e}'
            | '\u{200f}'
            | '\u{202a}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            | '\u{feff}'
    )
}

pub(crate) fn is_reserved(name: &str) -> bool {
    // In link rules `*` matches any node.
    name == "*" || looks_like_server(name) || is_load(name) || RESERVED.contains(&name)
}

/// Sorts node names alphabetically, but servers by their number: s2 comes before s10.
pub fn sort(names: &mut [String]) {
    let key = |name: &String| match server_of(name).strip_prefix('s') {
        Some(digits) if looks_like_server(server_of(name)) => {
            format!("s{digits:0>5}{}", &name[1 + digits.len()..])
        }
        _ => name.clone(),
    };
    names.sort_by_cached_key(key);
}

/// Whether a name has the form of a server name: `s` and at most as many digits as a `u16` has. A longer number is
/// taken as a student ID: `s1234567`.
pub fn looks_like_server(name: &str) -> bool {
    let longest = u16::MAX.to_string().len();
    name.strip_prefix('s')
        .is_some_and(|digits| digits.len() <= longest && is_number(digits))
}

/// Whether this is the name of a load. Loads are numbered in plan order: `load1`, `load2`, …
pub(crate) fn is_load(name: &str) -> bool {
    name.strip_prefix("load").is_some_and(is_number)
}

fn is_number(digits: &str) -> bool {
    !digits.is_empty() && digits.chars().all(|digit| digit.is_ascii_digit())
}

/// Formats a name for a selector, quoting it if necessary.
pub fn quote_if_needed(name: &str) -> Cow<'_, str> {
    let plain = |ch: char| ch.is_alphanumeric() || matches!(ch, '-' | '_');
    let is_shape = || {
        let word = name.replace('_', "-");
        let shapes = SHAPES.iter();
        shapes
            .copied()
            .any(|shape| shape.eq_ignore_ascii_case(&word))
    };
    // `s1/redis` is a process of a server.
    let (server, process) = name.split_once('/').unwrap_or((name, ""));
    let word = match looks_like_server(server) {
        true => process,
        false => name,
    };
    if name.starts_with(char::is_alphanumeric) && word.chars().all(plain) && !is_shape() {
        return Cow::Borrowed(name);
    }
    let escaped = name.replace('\\', "\\\\").replace('"', "\\\"");
    Cow::Owned(format!("\"{escaped}\""))
}

/// The server of a node: `s1/redis` is a process of s1.
pub fn server_of(node: &str) -> &str {
    node.split('/').next().unwrap_or(node)
}

/// Joins names with commas, quoting them if necessary.
pub fn list<T: AsRef<str>>(names: &[T]) -> String {
    let names: Vec<Cow<str>> = names
        .iter()
        .map(|name| quote_if_needed(name.as_ref()))
        .collect();
    names.join(",")
}

/// Formats a directed link: `s1->s2`, `"Ann Lee"->s1`.
pub fn link(from: &str, to: &str) -> String {
    format!("{}->{}", quote_if_needed(from), quote_if_needed(to))
}

/// Parses the output of [`link`] into its two nodes.
pub fn parse_link(link: &str) -> Option<(String, String)> {
    let at = find_unquoted(link, &["->"])?.0;
    let end = |text: &str| unquoted(text).unwrap_or_else(|| text.to_owned());
    Some((end(&link[..at]), end(&link[at + 2..])))
}

/// Whether the character closes the quote `open`. Accepts curly quotes, which word processors substitute.
fn is_closing_quote(open: char, ch: char) -> bool {
    match open {
        '"' | '\'' => ch == open,
        _ => matches!(ch, '”' | '“'),
    }
}

/// Length in bytes, including quotes, of a quoted name at the start of `text`. Ignores quotes that are part of the
/// name: `'t Hooft`, `"Weird Al" Yankovic`.
fn quoted_length(text: &str) -> Option<usize> {
    // The longest name with every byte escaped. The bound keeps parsing fast on input full of quotes.
    const MAX_CHARS: usize = 2 * Command::MAX_NAME_BYTES + 2;
    let mut chars = text.char_indices().take(MAX_CHARS);
    let (_, open) = chars.next()?;
    if !matches!(open, '"' | '\'' | '“' | '”' | '„') {
        return None;
    }
    let mut escaped = false;
    for (at, ch) in chars {
        if escaped || (ch == '\\' && open == '"') {
            escaped = !escaped;
        } else if is_closing_quote(open, ch) {
            let end = at + ch.len_utf8();
            let after = text[end..].trim_start();
            if after.is_empty() || after.starts_with([',', '|', ')', ':', '-', '<', '→', '←', '↔'])
            {
                return Some(end);
            }
        }
    }
    None
}

/// Unquotes `text` if all of it is one quoted name.
pub(crate) fn unquoted(text: &str) -> Option<String> {
    if quoted_length(text)? != text.len() {
        return None;
    }
    let open = text.chars().next()?;
    let inside = text.strip_prefix(open)?;
    let inside = inside.strip_suffix(|ch| is_closing_quote(open, ch))?;
    if open != '"' {
        return Some(inside.to_owned());
    }
    let mut escaped = false;
    let is_kept = |ch: &char| {
        escaped = !escaped && *ch == '\\';
        !escaped
    };
    Some(inside.chars().filter(is_kept).collect())
}

/// Finds the first of `wanted` that occurs outside quotes. Returns its byte offset and the match.
pub(crate) fn find_unquoted<'a>(text: &str, wanted: &[&'a str]) -> Option<(usize, &'a str)> {
    // A quote opens only where a name may begin.
    let mut may_begin = true;
    let mut before = ' ';
    let mut at = 0;
    while let Some(ch) = text[at..].chars().next() {
        let rest = &text[at..];
        if may_begin && let Some(length) = quoted_length(rest) {
            at += length;
            may_begin = false;
            continue;
        }
        if let Some(found) = wanted.iter().find(|wanted| rest.starts_with(**wanted)) {
            return Some((at, found));
        }
        may_begin = match ch {
            ',' | '|' | '(' | '>' | '→' | '←' | '↔' => true,
            '-' => before == '<',
            ch => may_begin && ch.is_whitespace(),
        };
        before = ch;
        at += ch.len_utf8();
    }
    None
}

/// Splits a `name: text` line of a chat script into sender and message.
pub(crate) fn split_script_line(line: &str) -> Option<(&str, &str)> {
    let begin = match line.starts_with('"') {
        true => quoted_length(line).unwrap_or(0),
        false => 0,
    };
    let colon = begin + line[begin..].find(':')?;
    Some((&line[..colon], &line[colon + 1..]))
}

/// Name of the directory for a plan's runs, derived as [`client_dir_name`] does for a client.
pub fn runs_dir_name(plan: &str) -> String {
    // The dash keeps the words apart once the slash is dropped: `etcd-leader-kill.HASH`.
    dir_name(&plan.replace('/', "-/"), "plan")
}

/// `6 links of s3`, if exactly one node is an end of all these links, in both directions.
pub(crate) fn links_of_one_node(links: &[impl AsRef<str>]) -> Option<String> {
    let links: Vec<_> = links
        .iter()
        .map(|it| parse_link(it.as_ref()))
        .collect::<Option<_>>()?;
    let (from, to) = links.first()?;
    let mut hubs = [from, to].into_iter().filter(|node| {
        links.iter().any(|it| it.0 == **node)
            && links.iter().any(|it| it.1 == **node)
            && links.iter().all(|it| it.0 == **node || it.1 == **node)
    });
    hubs.next()
        .filter(|_| hubs.next().is_none())
        .map(|hub| format!("{} links of {hub}", links.len()))
}

#[cfg(test)]
#[path = "name_tests.rs"]
mod tests;
