//! Finds the text that surrounds each variable once a Compose file is interpolated.

use super::variables::{Lookup, interpolate};

/// A place at which a project's file takes a variable.
#[derive(Default)]
pub(super) struct Use {
    pub name: String,
    /// The word before it.
    pub after: String,
    /// The letters and digits that touch it, as in `-p${A}` and `${A}mb`.
    pub affixes: (String, String),
}

/// Bound on the text examined on each side of a variable, so that many adjacent variables take linear time.
const MAX_CONTEXT_CHARS: usize = 256;

/// The uses of variables that are not empty.
pub(super) fn interpolations(file: &str, lookup: Lookup) -> Vec<Use> {
    let marked = |name: &str| match lookup(name)? {
        value if value.is_empty() => Some(value),
        value => Some(format!("\0{name}\0{value}\0")),
    };
    let (mut text, mut places) = (String::new(), Vec::new());
    for line in file.lines() {
        // A default or a message may continue on the next line.
        let line = interpolate(line, &marked)
            .or_else(|_| interpolate(&format!("{line}}}"), &marked))
            .unwrap_or_default();
        let mut pieces = line.split('\0');
        text.extend(pieces.next());
        while let Some((name, value)) = pieces.next().zip(pieces.next()) {
            places.push((name.to_owned(), text.len()..text.len() + value.len()));
            text.extend([value].into_iter().chain(pieces.next()));
        }
        text.push('\n');
    }
    let uses = places.into_iter().map(|(name, place)| {
        let (before, after) = (&text[..place.start], &text[place.end..]);
        let start = before.char_indices().nth_back(MAX_CONTEXT_CHARS);
        let before = &before[start.map_or(0, |(at, _)| at)..];
        let end = after.char_indices().nth(MAX_CONTEXT_CHARS);
        let after = &after[..end.map_or(after.len(), |(at, _)| at)];
        let is_other = |ch: char| !ch.is_ascii_alphanumeric();
        let prefix = before.rsplit(is_other).next().unwrap_or_default();
        let suffix = after.split(is_other).next().unwrap_or_default();
        Use {
            name,
            after: last_word(before).to_owned(),
            affixes: (prefix.to_owned(), suffix.to_owned()),
        }
    });
    uses.collect()
}

pub(super) fn is_separator(ch: char) -> bool {
    !ch.is_ascii_alphanumeric() && ch != '_'
}

pub(super) fn last_word(text: &str) -> &str {
    text.rsplit(is_separator)
        .find(|word| !word.is_empty())
        .unwrap_or_default()
}
