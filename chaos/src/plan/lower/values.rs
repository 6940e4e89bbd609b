//! Helpers that lower single values: numbers, durations, names and lists.

use std::time::Duration;

use super::Lowering;
use crate::plan::confusables::to_ascii;
use crate::plan::error::{Diagnostics, SourceSpan, did_you_mean};
use crate::plan::raw::RawEntry;
use crate::plan::yaml::{Content, YamlNode};
use crate::units::{self, ParseError};

impl Lowering {
    /// Records the parse errors of a scalar, each at its own span.
    pub(super) fn add_parse_errors(&mut self, node: &YamlNode, parse_errors: Vec<ParseError>) {
        for error in parse_errors {
            let span = match node.is_on_one_line() {
                true => node.subspan(error.start, error.length),
                false => {
                    let file = self.errors.text(node.span.file);
                    multiline_span(file, node, &error).unwrap_or(node.span)
                }
            };
            self.errors.error_with_help(span, error.message, error.help);
        }
    }

    /// The text of a scalar.
    pub(in crate::plan) fn text<'a>(&mut self, entry: RawEntry<'a>) -> Option<&'a str> {
        let text = entry.value.text().filter(|text| !text.trim().is_empty());
        if text.is_none() {
            let key = entry.key.text().unwrap_or_default();
            let (message, help) = match &entry.value.content {
                Content::Empty | Content::Text(_) => (
                    format!("`{key}` has no value"),
                    "add a value after the colon (quoted if it starts with `#`), or remove the key",
                ),
                _ => (
                    format!("`{key}` takes one value, not {}", entry.value.describe()),
                    "write a single word or a quoted string",
                ),
            };
            self.errors.error_with_help(entry.value.span, message, help);
        }
        text
    }

    /// Parses a scalar with `read`, after replacing confusable characters.
    pub(super) fn parse_scalar<T>(
        &mut self,
        entry: RawEntry,
        read: impl FnOnce(&str) -> Result<T, ParseError>,
    ) -> Option<T> {
        let text = self.text(entry)?;
        match read(&to_ascii(text)) {
            Ok(value) => Some(value),
            Err(error) => {
                self.add_parse_errors(entry.value, vec![error]);
                None
            }
        }
    }

    /// Looks a value up in `names`. For an unknown name, the error says that it is `problem`.
    pub(super) fn one_of<T: Copy>(
        &mut self,
        entry: RawEntry,
        names: &[(&str, T)],
        problem: &str,
        help: &str,
    ) -> Option<T> {
        let text = self.text(entry)?;
        let found = names.iter().find(|(name, _)| *name == text);
        if found.is_none() {
            let help = did_you_mean(text, names.iter().map(|(name, _)| *name), help);
            let message = format!("`{text}` is {problem}");
            self.errors.error_with_help(entry.value.span, message, help);
        }
        found.map(|(_, value)| *value)
    }

    /// Parses a list of `known` names, each normalized by `normalize`. The error for any other name begins with `unknown`.
    pub(super) fn known_names(
        &mut self,
        entry: RawEntry,
        normalize: fn(&str) -> String,
        known: &[&str],
        unknown: &str,
        help: &str,
    ) -> Vec<String> {
        let mut names = Vec::new();
        for node in self.texts(entry) {
            let name = normalize(node.text().unwrap_or_default());
            if known.contains(&name.as_str()) {
                names.push(name);
                continue;
            }
            let help = did_you_mean(&name, known.iter().copied(), help);
            self.errors
                .error_with_help(node.span, format!("{unknown} `{name}`"), help);
        }
        names
    }

    pub(in crate::plan) fn whole_number(
        &mut self,
        entry: RawEntry,
        min: u64,
        max: u64,
    ) -> Option<u64> {
        self.parse_scalar(entry, |text| units::whole_number(text, min, max))
    }

    pub(super) fn duration(&mut self, entry: RawEntry) -> Option<Duration> {
        self.parse_scalar(entry, units::duration)
    }

    /// Parses a duration that must not be 0.
    pub(super) fn positive_duration(&mut self, entry: RawEntry) -> Option<Duration> {
        let duration = self.duration(entry)?;
        if duration.is_zero() {
            let key = entry.key.text().unwrap_or_default();
            self.errors.error_with_help(
                entry.value.span,
                format!("`{key}` cannot be 0"),
                "write a duration, such as 500ms or 2s",
            );
            return None;
        }
        Some(duration)
    }

    /// Returns the scalars of a list; a single scalar counts as a list of one.
    pub(in crate::plan) fn texts<'a>(&mut self, entry: RawEntry<'a>) -> Vec<&'a YamlNode> {
        let Content::List(nodes) = &entry.value.content else {
            return self.text(entry).map(|_| entry.value).into_iter().collect();
        };
        let key = entry.key.text().unwrap_or_default();
        let (texts, others): (Vec<&YamlNode>, Vec<&YamlNode>) =
            nodes.iter().partition(|node| node.text().is_some());
        for other in others {
            self.errors.error_with_help(
                other.span,
                format!(
                    "each item of `{key}` must be a string, not {}",
                    other.describe()
                ),
                format!("write {key}: [one, two]"),
            );
        }
        texts
    }

    /// Reads a list of maps with `read`, each with its span.
    pub(super) fn items<'a, T>(
        &mut self,
        entry: Option<RawEntry<'a>>,
        read: impl Fn(&'a YamlNode, &mut Diagnostics) -> Option<T>,
    ) -> Vec<(SourceSpan, T)> {
        let Some(entry) = entry else {
            return Vec::new();
        };
        match &entry.value.content {
            Content::Empty => Vec::new(),
            Content::List(nodes) => nodes
                .iter()
                .filter_map(|node| Some((node.span, read(node, &mut self.errors)?)))
                .collect(),
            _ => {
                let key = entry.key.text().unwrap_or_default();
                self.errors.error_with_help(
                    entry.value.span,
                    format!("`{key}` must be a list, not {}", entry.value.describe()),
                    "start each item on its own line with `- `, or use brackets: [{…}]",
                );
                Vec::new()
            }
        }
    }
}

/// Finds the span of an error in a multi-line scalar. YAML folding changes only whitespace, so this counts the other
/// characters. `None` if escapes make them differ.
fn multiline_span(file: &str, node: &YamlNode, error: &ParseError) -> Option<SourceSpan> {
    let text = node.text()?;
    let is_visible = |ch: &char| !ch.is_whitespace();
    let before = text.chars().take(error.start).filter(is_visible).count();
    let wanted = text.chars().skip(error.start).find(is_visible)?;
    let lines = file
        .lines()
        .enumerate()
        .skip(node.span.line.checked_sub(1)?);
    let chars = lines.flat_map(|(line, text)| {
        let chars = text.chars().enumerate();
        chars.map(move |(column, ch)| (line + 1, column + 1, ch))
    });
    let at = |line: usize, column: usize| (line, column) >= (node.span.line, node.span.column);
    let mut chars = chars
        .filter(|(line, column, _)| at(*line, *column))
        .peekable();
    match chars.peek()?.2 {
        // Skip the block scalar header after `|` or `>`.
        '|' | '>' => {
            while chars
                .next_if(|(line, ..)| *line == node.span.line)
                .is_some()
            {}
        }
        '"' | '\'' => {
            chars.next();
        }
        _ => {}
    }
    let (line, column, ch) = chars.filter(|(.., ch)| is_visible(ch)).nth(before)?;
    (ch == wanted).then_some(SourceSpan {
        line,
        column,
        length: error.length,
        ..node.span
    })
}
