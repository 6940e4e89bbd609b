//! The names of people in a chat: who can be called what, and how a name is written among other
//! words. And those of plans and systems, which become names of directories.
//!
//! Any name that a person has is one: `José`, `Ann Lee`, `O'Brien`, `007`, `李雷`. Two spellings are
//! the same name if they look the same: letters with accents may be one character or two (Unicode's
//! NFC and NFD forms), a space is a space however wide, and characters that nobody sees do not count.
//!
//! In a target, a link or a chat script a name may stand in quotes, `server-of("Ann Lee")`, and must
//! where it holds what means something there: `"Smith, John" -> s1`. What is written by this program
//! has quotes around every name with anything but letters, digits, `-` and `_`.
//!
//! Nothing else decides about names.

use std::borrow::Cow;

use paxosctl_node::text::clip;
use paxosctl_node::value::Command;
use paxosctl_tables::name::directory;
pub use paxosctl_tables::name::of_directory;
use thiserror::Error;
use unicode_normalization::char::is_combining_mark;
use unicode_normalization::{UnicodeNormalization, is_nfc};
use unicode_width::UnicodeWidthStr;

/// How many characters of a refused name a message shows.
const LONGEST_SHOWN: usize = 40;

/// What the shapes of partitions are called.
pub(crate) const SHAPES: [&str; 5] = ["halves", "bridge", "chain", "majorities-ring", "isolate"];

/// Words that nobody can be called, because a target means something else by them.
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

/// Why nobody can be called so.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{message}: {help}")]
pub struct NameError {
    /// ``a client cannot be called `leader` ``
    pub message: String,
    /// What is wrong with it.
    pub help: String,
}

/// The name as it is kept: the same for all spellings of it.
///
/// # Errors
/// It is empty or too long, has control characters, or means something else in a plan.
pub fn of_person(typed: &str) -> Result<String, NameError> {
    let name = spelt(typed);
    let help = if name.width() == 0 {
        let message = "a client needs a name".to_owned();
        let help = "write one that can be seen, as ann or \"Ann Lee\"".to_owned();
        return Err(NameError { message, help });
    } else if typed.trim().chars().any(char::is_control) {
        "a name has no line breaks and no other control characters".to_owned()
    } else if name.len() > Command::MAX_NAME_BYTES {
        let (length, most) = (name.len(), Command::MAX_NAME_BYTES);
        format!("it takes {length} bytes, and a name may take {most}")
    } else if means_a_node(&name) {
        "that word means another node, or a set of nodes, in faults".to_owned()
    } else {
        return Ok(name.into_owned());
    };
    Err(NameError {
        message: format!(
            "a client cannot be called `{}`",
            clip(typed.trim(), LONGEST_SHOWN)
        ),
        help,
    })
}

/// The longest name of a plan or a system, in characters.
const LONGEST_TITLE: usize = 64;

/// The name of a plan or a system as it is kept: of letters in any script, digits, spaces, and some marks.
///
/// # Errors
/// What else is in it, or that it is empty or too long, with what to do about it.
pub(crate) fn of_title(typed: &str) -> Result<String, &'static str> {
    let fits = |letter: char| is_of_word(letter) || " -_.,'()+".contains(letter);
    let name: String = typed.trim_matches(' ').nfc().collect();
    if typed
        .chars()
        .any(|letter| letter.is_control() || is_unseen(letter))
    {
        Err("it holds a character that nobody sees; type it anew, with letters, digits and spaces")
    } else if !name.starts_with(char::is_alphanumeric) || !name.chars().all(fits) {
        Err("begin with a letter or a digit, and go on with these, spaces, and -_.,'()+")
    } else if name.chars().count() > LONGEST_TITLE {
        Err("it is too long: 64 characters are enough")
    } else {
        Ok(name)
    }
}

/// Whether words have it in any script: letters and digits, and the marks and joiners that belong to letters.
pub(crate) fn is_of_word(letter: char) -> bool {
    let is_joiner = matches!(letter, '\u{200c}' | '\u{200d}');
    letter.is_alphanumeric() || is_combining_mark(letter) || is_joiner
}

/// One spelling for all that look the same. Whether it can name anybody is not asked.
pub fn spelt(typed: &str) -> Cow<'_, str> {
    let trimmed = typed.trim();
    let is_plain = |letter: char| !is_unseen(letter) && (letter == ' ' || !letter.is_whitespace());
    if is_nfc(trimmed) && trimmed.chars().all(is_plain) && !trimmed.contains("  ") {
        return Cow::Borrowed(trimmed);
    }
    let seen = trimmed.nfc().filter(|letter| !is_unseen(*letter));
    let seen: String = seen.collect();
    let words: Vec<&str> = seen.split_whitespace().collect();
    Cow::Owned(words.join(" "))
}

/// Marks of the direction of writing, soft hyphens, byte-order marks and the like, which come along
/// when a name is copied. The joiners that some scripts are written with are none.
fn is_unseen(letter: char) -> bool {
    matches!(
        letter,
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

pub(crate) fn means_a_node(name: &str) -> bool {
    // In a link table `*` is any node.
    name == "*" || looks_like_server(name) || is_load(name) || RESERVED.contains(&name)
}

/// Whether a name has the form of a server's: `s` and a number, as large as one can be. What is
/// longer is a student's: `s1234567`.
pub(crate) fn looks_like_server(name: &str) -> bool {
    let longest = u16::MAX.to_string().len();
    name.strip_prefix('s')
        .is_some_and(|digits| digits.len() <= longest && is_number(digits))
}

/// `load1`, `load2`, …: the loads of a plan, by their order.
pub(crate) fn is_load(name: &str) -> bool {
    name.strip_prefix("load").is_some_and(is_number)
}

fn is_number(digits: &str) -> bool {
    !digits.is_empty() && digits.chars().all(|digit| digit.is_ascii_digit())
}

/// A name as a target has it, in quotes if it needs them.
pub fn in_target(name: &str) -> Cow<'_, str> {
    let plain = |letter: char| letter.is_alphanumeric() || matches!(letter, '-' | '_');
    let means_something = || {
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
    if name.starts_with(char::is_alphanumeric) && word.chars().all(plain) && !means_something() {
        return Cow::Borrowed(name);
    }
    let escaped = name.replace('\\', "\\\\").replace('"', "\\\"");
    Cow::Owned(format!("\"{escaped}\""))
}

/// The server of a node: `s1/redis` is a process of s1.
pub fn server_of(node: &str) -> &str {
    node.split('/').next().unwrap_or(node)
}

/// Names with commas between them.
pub fn list<T: AsRef<str>>(names: &[T]) -> String {
    let names: Vec<Cow<str>> = names.iter().map(|name| in_target(name.as_ref())).collect();
    names.join(",")
}

/// One direction between two nodes: `s1->s2`, `"Ann Lee"->s1`.
pub fn link(from: &str, to: &str) -> String {
    format!("{}->{}", in_target(from), in_target(to))
}

/// The two nodes of a text that [`link`] wrote.
pub fn ends_of_link(link: &str) -> Option<(String, String)> {
    let at = find(link, &["->"])?.0;
    let end = |text: &str| unquoted(text).unwrap_or_else(|| text.to_owned());
    Some((end(&link[..at]), end(&link[at + 2..])))
}

/// What a quote is closed by. Word processors make curly ones of straight ones.
fn closes(open: char, letter: char) -> bool {
    match open {
        '"' | '\'' => letter == open,
        _ => matches!(letter, '”' | '“'),
    }
}

/// The length in bytes of a name in quotes at the beginning of a text, with its quotes. A quote that
/// is a part of the name is none: `'t Hooft`, `"Weird Al" Yankovic`.
fn quoted_length(text: &str) -> Option<usize> {
    // No name is longer, with every byte of it escaped: a text full of quotes is read in no time.
    const MOST: usize = 2 * Command::MAX_NAME_BYTES + 2;
    let mut letters = text.char_indices().take(MOST);
    let (_, open) = letters.next()?;
    if !matches!(open, '"' | '\'' | '“' | '”' | '„') {
        return None;
    }
    let mut escaped = false;
    for (at, letter) in letters {
        if escaped || (letter == '\\' && open == '"') {
            escaped = !escaped;
        } else if closes(open, letter) {
            let end = at + letter.len_utf8();
            let behind = text[end..].trim_start();
            if behind.is_empty()
                || behind.starts_with([',', '|', ')', ':', '-', '<', '→', '←', '↔'])
            {
                return Some(end);
            }
        }
    }
    None
}

/// The name that stands in quotes, if the whole text is one.
pub(crate) fn unquoted(text: &str) -> Option<String> {
    if quoted_length(text)? != text.len() {
        return None;
    }
    let open = text.chars().next()?;
    let inside = text.strip_prefix(open)?;
    let inside = inside.strip_suffix(|letter| closes(open, letter))?;
    if open != '"' {
        return Some(inside.to_owned());
    }
    let mut escaped = false;
    let is_kept = |letter: &char| {
        escaped = !escaped && *letter == '\\';
        !escaped
    };
    Some(inside.chars().filter(is_kept).collect())
}

/// The first place outside quotes where one of these stands, and which.
pub(crate) fn find<'a>(text: &str, wanted: &[&'a str]) -> Option<(usize, &'a str)> {
    // Quotes open where a name may begin.
    let mut may_begin = true;
    let mut before = ' ';
    let mut at = 0;
    while let Some(letter) = text[at..].chars().next() {
        let rest = &text[at..];
        if may_begin && let Some(length) = quoted_length(rest) {
            at += length;
            may_begin = false;
            continue;
        }
        if let Some(found) = wanted.iter().find(|wanted| rest.starts_with(**wanted)) {
            return Some((at, found));
        }
        may_begin = match letter {
            ',' | '|' | '(' | '>' | '→' | '←' | '↔' => true,
            '-' => before == '<',
            letter => may_begin && letter.is_whitespace(),
        };
        before = letter;
        at += letter.len_utf8();
    }
    None
}

/// Who speaks in a line `name: text` of a chat script, and what.
pub(crate) fn speaker(line: &str) -> Option<(&str, &str)> {
    let begin = match line.starts_with('"') {
        true => quoted_length(line).unwrap_or(0),
        false => 0,
    };
    let colon = begin + line[begin..].find(':')?;
    Some((&line[..colon], &line[colon + 1..]))
}

/// A name for the directory of the runs of a plan, as [`of_directory`] makes it of a client's.
pub fn of_runs(plan: &str) -> String {
    directory(plan, "plan")
}

#[cfg(test)]
#[path = "name_tests.rs"]
mod tests;
