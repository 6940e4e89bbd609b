//! Reads the values that plans, descriptions and Compose files have in common: scalars, lists and maps.
//!
//! A function that takes a [`Reader`] reads one element. On an error it records a diagnostic and returns `None`, and
//! its caller continues with the next element, so that one pass reports all errors. Whatever else the function depends
//! on is an argument.

use std::path::Path;
use std::time::Duration;

use super::confusables::to_ascii;
use super::error::{Diagnostics, PlanErrors, SourceSpan, did_you_mean};
use super::raw::{KeyMap, RawEntry};
use super::yaml::{self, Content, YamlNode};
use crate::units::{self, ParseError};

/// A `RawEntry`, or an `Option` of one. An absent key reads as `None` or as empty, without an error.
pub(super) trait OptionalEntry<'a>: Into<Option<RawEntry<'a>>> {}

impl<'a, T: Into<Option<RawEntry<'a>>>> OptionalEntry<'a> for T {}

/// Reads YAML values, and collects the errors in them.
pub(super) struct Reader {
    pub errors: Diagnostics,
}

impl Reader {
    /// A reader for the file at `path`, which has this text.
    pub fn new(path: &Path, text: &str) -> Reader {
        let errors = Diagnostics::new(path, text);
        Reader { errors }
    }

    /// Parses `text`, the YAML of the file at `path`, and reads its root with `read`. Fails if any error is recorded.
    pub fn parse<T>(
        path: &Path,
        text: &str,
        read: impl FnOnce(&mut Reader, &YamlNode) -> Option<T>,
    ) -> Result<T, PlanErrors> {
        let mut reader = Reader::new(path, text);
        let root = yaml::read(text, &mut reader.errors);
        let value = root.and_then(|root| read(&mut reader, &root));
        reader.errors.finish(value)
    }

    /// Records an error and its hint. Both may quote the input verbatim.
    pub fn error(&mut self, span: SourceSpan, message: impl Into<String>, help: impl Into<String>) {
        self.errors.error_with_help(span, message, help);
    }

    /// Records the parse errors of a scalar, each at its own span.
    pub fn add_parse_errors(&mut self, node: &YamlNode, parse_errors: Vec<ParseError>) {
        for error in parse_errors {
            let span = match node.is_on_one_line() {
                true => node.subspan(error.start, error.length),
                false => {
                    let file = self.errors.text(node.span.file);
                    multiline_span(file, node, &error).unwrap_or(node.span)
                }
            };
            self.error(span, error.message, error.help);
        }
    }

    /// The text of a scalar.
    pub fn text<'a>(&mut self, entry: impl OptionalEntry<'a>) -> Option<&'a str> {
        let entry = entry.into()?;
        let text = entry.value.text().filter(|text| !text.trim().is_empty());
        if text.is_none() {
            let key = entry.name();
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
            self.error(entry.value.span, message, help);
        }
        text
    }

    /// Parses a scalar with `read`, after replacing confusable characters.
    pub fn parse_scalar<'a, T>(
        &mut self,
        entry: impl OptionalEntry<'a>,
        read: impl FnOnce(&str) -> Result<T, ParseError>,
    ) -> Option<T> {
        let entry = entry.into()?;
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
    pub fn one_of<'a, T: Copy>(
        &mut self,
        entry: impl OptionalEntry<'a>,
        names: &[(&str, T)],
        problem: &str,
        help: &str,
    ) -> Option<T> {
        let entry = entry.into()?;
        let text = self.text(entry)?;
        let found = names.iter().find(|(name, _)| *name == text);
        if found.is_none() {
            let help = did_you_mean(text, names.iter().map(|(name, _)| *name), help);
            let message = format!("`{text}` is {problem}");
            self.error(entry.value.span, message, help);
        }
        found.map(|(_, value)| *value)
    }

    /// Parses a list of `known` names, each normalized by `normalize`. The error for any other name begins with `unknown`.
    pub fn known_names(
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
            self.error(node.span, format!("{unknown} `{name}`"), help);
        }
        names
    }

    pub fn whole_number<'a>(
        &mut self,
        entry: impl OptionalEntry<'a>,
        min: u64,
        max: u64,
    ) -> Option<u64> {
        self.parse_scalar(entry, |text| units::whole_number(text, min, max))
    }

    pub fn duration<'a>(&mut self, entry: impl OptionalEntry<'a>) -> Option<Duration> {
        self.parse_scalar(entry, units::duration)
    }

    /// Parses a duration that must not be 0.
    pub fn positive_duration<'a>(&mut self, entry: impl OptionalEntry<'a>) -> Option<Duration> {
        let entry = entry.into()?;
        let duration = self.duration(entry)?;
        if duration.is_zero() {
            let key = entry.name();
            let help = "write a duration, such as 500ms or 2s";
            self.error(entry.value.span, format!("`{key}` cannot be 0"), help);
            return None;
        }
        Some(duration)
    }

    /// Returns the scalars of a list; a single scalar counts as a list of one.
    pub fn texts<'a>(&mut self, entry: impl OptionalEntry<'a>) -> Vec<&'a YamlNode> {
        let Some(entry) = entry.into() else {
            return Vec::new();
        };
        let Content::List(nodes) = &entry.value.content else {
            return self.text(entry).map(|_| entry.value).into_iter().collect();
        };
        let key = entry.name();
        let (texts, others): (Vec<&YamlNode>, Vec<&YamlNode>) =
            nodes.iter().partition(|node| node.text().is_some());
        for other in others {
            let message = format!(
                "each item of `{key}` must be a string, not {}",
                other.describe()
            );
            let help = format!("write {key}: [one, two]");
            self.error(other.span, message, help);
        }
        texts
    }

    /// Reads a list of maps with `read`, each with its span.
    pub fn items<'a, T>(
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
                let key = entry.name();
                let message = format!("`{key}` must be a list, not {}", entry.value.describe());
                let help = "start each item on its own line with `- `, or use brackets: [{…}]";
                self.error(entry.value.span, message, help);
                Vec::new()
            }
        }
    }

    /// The text of a scalar, which may be empty.
    pub fn any_text<'a>(&mut self, entry: RawEntry<'a>) -> Option<&'a str> {
        match &entry.value.content {
            Content::Empty => Some(""),
            Content::Text(_) => entry.value.text(),
            _ => self.text(entry),
        }
    }

    /// The entries of a map whose keys are unique names. Errors are reported with `example` as the hint.
    pub fn pairs<'a>(
        &mut self,
        entry: impl OptionalEntry<'a>,
        example: &str,
    ) -> Vec<(&'a str, RawEntry<'a>)> {
        let Some(entry) = entry.into() else {
            return Vec::new();
        };
        let Content::Map(entries) = &entry.value.content else {
            let name = entry.name();
            let message = format!("`{name}` must be a map, not {}", entry.value.describe());
            let help = format!("write {example}");
            self.error(entry.value.span, message, help);
            return Vec::new();
        };
        let mut pairs: Vec<(&str, RawEntry)> = Vec::new();
        for (key, value) in entries {
            let Some(name) = key.text() else {
                let message = format!("a name must be a string, not {}", key.describe());
                let help = format!("write {example}");
                self.error(key.span, message, help);
                continue;
            };
            if let Some((_, first)) = pairs.iter().find(|(known, _)| *known == name) {
                let line = first.key.span.line;
                let message = format!("`{name}` is given twice");
                let help = format!("the first is in line {line}");
                self.error(key.span, message, help);
                continue;
            }
            pairs.push((name, RawEntry { key, value }));
        }
        pairs
    }

    /// Reads a map that may have these `keys`. `section` names the map in errors.
    pub fn key_map<'a>(
        &mut self,
        node: &'a YamlNode,
        section: &str,
        keys: &[&'static str],
    ) -> Option<KeyMap<'a>> {
        KeyMap::read(node, section, keys, false, &mut self.errors)
    }

    pub fn is_set(&mut self, entry: Option<RawEntry>) -> bool {
        self.parse_scalar(entry, units::boolean) == Some(true)
    }

    /// Parses one scalar or a list of scalars with `parse`, which reports its own errors.
    pub fn each_scalar<T, C: FromIterator<T>>(
        &mut self,
        entry: Option<RawEntry>,
        parse: impl Fn(&mut Reader, RawEntry) -> Option<T>,
    ) -> C {
        let Some(entry) = entry else {
            return std::iter::empty().collect();
        };
        let values = self.texts(entry).into_iter();
        values
            .filter_map(|value| parse(self, RawEntry { value, ..entry }))
            .collect()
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
