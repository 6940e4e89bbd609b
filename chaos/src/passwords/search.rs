//! Searches text for passwords, however they are escaped.
//!
//! Encoders differ in the characters that they escape, so the encoded forms of a password cannot be listed. Nor can
//! the text be decoded first, because a password may itself contain `%41` or `\n`. The search is therefore
//! nondeterministic: at each offset it follows every reading of the text that continues the password.

use std::collections::BTreeSet;
use std::ops::Range;

use memchr::memmem;

use super::escapes::{self, INTRODUCERS, MAX_ESCAPE_BYTES};

/// Shorter passwords match only as whole words: they occur inside too many other words.
pub(super) const MIN_SUBSTRING_BYTES: usize = 5;
/// Any part of a password matches if it has this length: a program may have cut or wrapped the line.
const FRAGMENT_BYTES: usize = 12;
/// The start of a password before an ellipsis, or its end after one, matches if it has this length.
const MIN_TRUNCATED_BYTES: usize = 4;
const ELLIPSES: [&str; 3] = ["…", " … ", "..."];
/// Bound on the bytes of text for each byte of a password, which keeps the search linear in the text.
const MAX_EXPANSION: usize = 64;

/// The text on each side of an anchor that holds a fragment, even if that is escaped.
const CONTEXT_BYTES: usize = 8 * FRAGMENT_BYTES;
/// The length of a gram: a sample of bulk data.
const GRAM_BYTES: usize = 4;

/// The result of a search.
#[derive(Debug)]
pub struct Matches {
    /// Unordered, and possibly overlapping.
    pub ranges: Vec<Range<usize>>,
    /// If the text is continued, the offset from which it must be searched again.
    pub resume_at: usize,
}

#[derive(Clone, Default)]
pub(super) struct Patterns {
    /// The patterns, indexed by their first byte. Empty if there are none.
    by_first_byte: Vec<Vec<Vec<u8>>>,
    fragments: BTreeSet<[u8; FRAGMENT_BYTES]>,
    /// Whether two bytes, indexed by [`pair_index`], may begin a match. This rejects most offsets at once.
    may_begin: Vec<bool>,
    /// The start of each pattern's longest run of letters and digits, which encoders leave as it is.
    anchors: BTreeSet<Vec<u8>>,
    /// Whether a gram, indexed by [`gram_index`], may be part of an anchor.
    has_gram: Vec<bool>,
}

fn gram_index(gram: &[u8; GRAM_BYTES]) -> usize {
    (u32::from_le_bytes(*gram).wrapping_mul(0x9e37_79b1) >> 16) as usize
}

fn pair_index(first: u8, second: u8) -> usize {
    (first as usize) << 8 | second as usize
}

impl Patterns {
    pub const fn new() -> Patterns {
        Patterns {
            by_first_byte: Vec::new(),
            fragments: BTreeSet::new(),
            may_begin: Vec::new(),
            anchors: BTreeSet::new(),
            has_gram: Vec::new(),
        }
    }

    /// Adds a pattern, which must not be empty.
    pub fn insert(&mut self, pattern: &[u8]) {
        self.by_first_byte.resize(1 << 8, Vec::new());
        self.may_begin.resize(1 << 16, false);
        let known = &mut self.by_first_byte[usize::from(pattern[0])];
        if known.iter().any(|it| it == pattern) {
            return;
        }
        known.push(pattern.to_vec());
        let runs = pattern
            .split(|byte| !byte.is_ascii_alphanumeric())
            .filter(|run| !run.is_empty());
        let run = runs.max_by_key(|run| run.len()).unwrap_or(pattern);
        let anchor = &run[..run.len().min(FRAGMENT_BYTES)];
        self.anchors.insert(anchor.to_vec());
        self.has_gram.resize(1 << 16, false);
        for gram in (0..anchor.len()).map_while(|at| anchor[at..].first_chunk()) {
            self.has_gram[gram_index(gram)] = true;
        }
        for second in 0..=u8::MAX {
            self.may_begin[pair_index(pattern[0], second)] |=
                !second.is_ascii_alphanumeric() || pattern.get(1) == Some(&second);
            for introducer in INTRODUCERS {
                self.may_begin[pair_index(introducer, second)] = true;
            }
        }
        for fragment in (0..pattern.len()).map_while(|at| pattern[at..].first_chunk()) {
            self.fragments.insert(*fragment);
            self.may_begin[pair_index(fragment[0], fragment[1])] = true;
        }
    }

    pub fn find(&self, text: &[u8]) -> Matches {
        let mut search = Search {
            text,
            ranges: Vec::new(),
            open_from: text.len(),
            states: BTreeSet::new(),
        };
        if !self.by_first_byte.is_empty() {
            for (at, byte) in text.iter().enumerate() {
                if self.may_begin[pair_index(*byte, *text.get(at + 1).unwrap_or(&0))] {
                    self.match_at(&mut search, at);
                }
            }
            self.match_after_ellipses(&mut search);
        }
        Matches {
            ranges: search.ranges,
            resume_at: search.open_from.saturating_sub(MAX_ESCAPE_BYTES),
        }
    }

    /// Whether there is a match of at least `min_bytes`. This is about as fast as reading the text, because it follows patterns
    /// only around their anchors. One pass finds all long anchors, by sampling so densely that it meets a gram of each.
    pub fn occurs_in(&self, text: &[u8], min_bytes: usize) -> bool {
        let (long, short): (Vec<_>, Vec<_>) = self
            .anchors
            .iter()
            .partition(|anchor| anchor.len() >= 2 * GRAM_BYTES);
        let around =
            |at: usize, bytes: usize| &text[at.saturating_sub(bytes)..text.len().min(at + bytes)];
        let is_match = |at| {
            self.find(around(at, CONTEXT_BYTES))
                .ranges
                .iter()
                .any(|range| range.len() >= min_bytes)
        };
        let has_anchor = |text: &[u8]| {
            long.iter().any(|anchor| {
                text.windows(anchor.len())
                    .any(|window| window[0] == anchor[0] && window == *anchor)
            })
        };
        if let Some(stride) = long
            .iter()
            .map(|anchor| anchor.len() + 1 - GRAM_BYTES)
            .min()
        {
            let (has_gram, mut at) = (&self.has_gram[..1 << 16], 0);
            while let Some(gram) = text.get(at..).and_then(<[u8]>::first_chunk) {
                if has_gram[gram_index(gram)]
                    && has_anchor(around(at, FRAGMENT_BYTES))
                    && is_match(at)
                {
                    return true;
                }
                at += stride;
            }
        }
        short
            .iter()
            .flat_map(|anchor| memmem::find_iter(text, anchor))
            .any(is_match)
    }

    fn match_at(&self, search: &mut Search, at: usize) {
        let fragment = search.text[at..].first_chunk::<FRAGMENT_BYTES>();
        if fragment.is_some_and(|it| self.fragments.contains(it)) {
            search.report(at..at + FRAGMENT_BYTES);
        }
        for (value, _) in escapes::readings(search.text, at) {
            let lead = char::from_u32(value).filter(|it| !it.is_ascii());
            let lead = lead.map(|it| it.encode_utf8(&mut [0; 4]).as_bytes()[0]);
            for first in u8::try_from(value).ok().into_iter().chain(lead) {
                for pattern in &self.by_first_byte[usize::from(first)] {
                    search.follow(pattern, at);
                }
            }
        }
    }

    fn match_after_ellipses(&self, search: &mut Search) {
        let text = search.text;
        for ellipsis in ELLIPSES {
            for at in memmem::find_iter(text, ellipsis).map(|at| at + ellipsis.len()) {
                for pattern in self.by_first_byte.iter().flatten() {
                    // A longer end is a fragment.
                    for length in MIN_TRUNCATED_BYTES..pattern.len().min(FRAGMENT_BYTES) {
                        if text[at..].starts_with(&pattern[pattern.len() - length..]) {
                            search.report(at..at + length);
                        }
                    }
                }
            }
        }
    }
}

struct Search<'a> {
    text: &'a [u8],
    ranges: Vec<Range<usize>>,
    /// The start of the first partial match that more text could complete.
    open_from: usize,
    /// The pending states of one match: an offset in the text, and the number of bytes matched.
    states: BTreeSet<(usize, usize)>,
}

impl Search<'_> {
    /// Reports the matches of a pattern that begin at `start`.
    fn follow(&mut self, pattern: &[u8], start: usize) {
        let text = self.text;
        self.states.insert((start, 0));
        // Every step advances in the text, so no state is visited twice.
        while let Some((at, matched)) = self.states.pop_first() {
            if matched == pattern.len() || at - start > (matched + 1) * MAX_EXPANSION {
                continue;
            }
            if at + MAX_ESCAPE_BYTES > text.len() {
                self.open_from = self.open_from.min(start);
            }
            for (value, end) in escapes::readings(text, at) {
                if let Some(length) = matched_length(value, &pattern[matched..]) {
                    self.states.insert((end, matched + length));
                    if self.is_match(pattern, matched + length, start..end) {
                        self.report(start..end);
                    }
                }
                if matched > 0
                    && let Some(end) = escapes::skip_insertion(text, (value, end))
                {
                    self.states.insert((end, matched));
                    // A line is often wrapped in place of a space.
                    if value == u32::from(b'\n') && pattern[matched].is_ascii_whitespace() {
                        self.states.insert((end, matched + 1));
                    }
                }
            }
        }
    }

    /// Whether to mask a range that holds the first `matched` bytes of a pattern.
    fn is_match(&self, pattern: &[u8], matched: usize, range: Range<usize>) -> bool {
        if matched == pattern.len() {
            return matched >= MIN_SUBSTRING_BYTES || is_word(self.text, range);
        }
        let rest = &self.text[range.end..];
        let is_truncated = || ELLIPSES.iter().any(|it| rest.starts_with(it.as_bytes()));
        matched >= FRAGMENT_BYTES || matched >= MIN_TRUNCATED_BYTES && is_truncated()
    }

    /// Records a match, extended to whole UTF-8 characters.
    fn report(&mut self, Range { start, end }: Range<usize>) {
        let is_inside = |at: &usize| self.text.get(*at).is_some_and(|byte| byte & 0xc0 == 0x80);
        let start = start - (1..=start).rev().take(3).take_while(is_inside).count();
        let end = end + (end..).take(3).take_while(is_inside).count();
        match self.ranges.last_mut() {
            Some(last) if last.contains(&start) => last.end = last.end.max(end),
            _ => self.ranges.push(start..end),
        }
    }
}

/// The length of `value` at the start of `pattern`, as a byte or else as a character.
fn matched_length(value: u32, pattern: &[u8]) -> Option<usize> {
    let mut buffer = [0; 4];
    let encoded = char::from_u32(value)?.encode_utf8(&mut buffer).as_bytes();
    match u32::from(pattern[0]) == value {
        true => Some(1),
        false => pattern.starts_with(encoded).then_some(encoded.len()),
    }
}

fn is_word(text: &[u8], range: Range<usize>) -> bool {
    let is_letter = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    !is_letter(text.get(range.end))
        && (!is_letter(text[..range.start].last()) || escapes::follows_separator(text, range.start))
}

/// The places at which a text contains a password verbatim; a short password only as a whole word.
pub fn occurrences(text: &[u8], password: &str) -> Vec<Range<usize>> {
    let all = memmem::find_iter(text, password).map(|at| at..at + password.len());
    let all = all.filter(|it| it.len() >= MIN_SUBSTRING_BYTES || is_word(text, it.clone()));
    all.filter(|it| !it.is_empty()).collect()
}
