//! Parses YAML into a tree in which every scalar has its source span. Only this module uses the YAML crate.
//!
//! serde_yaml reports positions only in errors. So the visitor stores each scalar and then rejects it; serde_yaml turns
//! the rejection into an error with line and column; the enclosing list or map reads that position and continues,
//! because a rejected scalar counts as consumed. One pass gives the exact span of every key and value, so all errors in
//! a plan can be reported at once.

use std::cell::Cell;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};

use super::confusables;
use super::delimiters::{self, MAX_DEPTH};
use super::error::{Diagnostics, FileId, SourceSpan};
use super::kubernetes;
use super::syntax_hints::{self, TAGGED, TOO_LARGE};

/// Approximate size of a node in memory, without its text.
pub(super) const NODE_BYTES: usize = 128;
/// Limit on the size of a Compose project in memory, and on what aliases add to any other file. The parser limits only
/// the number of aliases that it follows, whatever their size.
pub(super) const MAX_EXPANDED_BYTES: usize = 32 << 20;

/// A node of the tree.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct YamlNode {
    /// A scalar's own span; for a list or map, the span of its first scalar.
    pub span: SourceSpan,
    pub content: Content,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Content {
    /// Nothing was written, or `~`.
    Empty,
    Text(Text),
    List(Vec<YamlNode>),
    /// Keys are scalars; duplicate keys are preserved.
    Map(Vec<(YamlNode, YamlNode)>),
}

/// A scalar as written: numbers are not interpreted here.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Text {
    pub text: String,
    /// The original spelling, if `text` is a normalized key.
    original: Option<String>,
    /// Whether the scalar is unquoted, so that it may be a number, boolean or null.
    pub is_plain: bool,
    /// Offset of the text from the node's column, if its characters map one to one to the source: 0 for a plain scalar,
    /// 1 for a quoted scalar without escapes.
    offset: Option<usize>,
}

impl Text {
    /// Replaces the text, which then no longer maps to the source.
    pub fn replace(&mut self, text: String) {
        if text != self.text {
            (self.text, self.offset) = (text, None);
        }
    }

    pub fn original(&self) -> &str {
        self.original.as_deref().unwrap_or(&self.text)
    }
}

impl YamlNode {
    /// The value of a map's key.
    pub fn value_of(&self, key: &str) -> Option<&YamlNode> {
        let Content::Map(entries) = &self.content else {
            return None;
        };
        let entry = entries.iter().find(|(name, _)| name.text() == Some(key));
        entry.map(|(_, value)| value)
    }

    /// A string that is not in the source. Errors about it point to `span`.
    pub fn string(text: impl Into<String>, span: SourceSpan) -> YamlNode {
        Visited::Scalar(Scalar::String(text.into())).into_node(span)
    }

    /// Whether it is a map of keys.
    pub fn is_map(&self) -> bool {
        matches!(self.content, Content::Map(_))
    }

    /// The text of a scalar.
    pub fn text(&self) -> Option<&str> {
        match &self.content {
            Content::Text(text) => Some(&text.text),
            _ => None,
        }
    }

    /// Whether spans within the text can be computed without consulting the file.
    pub fn is_on_one_line(&self) -> bool {
        matches!(&self.content, Content::Text(text) if text.offset.is_some())
    }

    /// The span of `length` characters from `start` in a scalar's text, or of the whole scalar if it has escapes or
    /// several lines.
    pub fn subspan(&self, start: usize, length: usize) -> SourceSpan {
        match &self.content {
            Content::Text(Text {
                offset: Some(offset),
                ..
            }) => SourceSpan {
                column: self.span.column + offset + start,
                length: length.max(1),
                ..self.span
            },
            _ => self.span,
        }
    }

    /// Normalizes confusable and invisible characters in a key, since keys are ASCII.
    fn normalize_key(&mut self) {
        if let Content::Text(text) = &mut self.content
            && !text.text.is_ascii()
        {
            let plain = confusables::to_ascii(&text.text).trim().to_owned();
            text.original = Some(std::mem::replace(&mut text.text, plain));
            text.offset = None;
        }
    }

    /// Describes the node for an error message.
    pub fn describe(&self) -> String {
        match &self.content {
            Content::Empty => "nothing".to_owned(),
            Content::Text(text) => format!("`{}`", text.text),
            Content::List(_) => "a list".to_owned(),
            Content::Map(_) => "a map".to_owned(),
        }
    }
}

/// Parses the plan's text. Reports a syntax error to `errors` and returns `None`.
pub(super) fn read(text: &str, errors: &mut Diagnostics) -> Option<YamlNode> {
    read_file(text, FileId::PLAN, errors)
}

/// Reads a plan's source again, for what its lowered form does not keep.
pub(super) fn source_of(plan: &super::Plan) -> Option<YamlNode> {
    read(
        &plan.source,
        &mut Diagnostics::new(&plan.path, &plan.source),
    )
}

/// Like [`read`], for another file.
pub(super) fn read_file(text: &str, file: FileId, errors: &mut Diagnostics) -> Option<YamlNode> {
    // A node takes about two characters of the source, or more.
    let max_bytes = MAX_EXPANDED_BYTES + text.len() * NODE_BYTES / 2;
    read_with_tags(text, file, &[], max_bytes, errors)
}

/// Like [`read_file`], but accepts Compose's tags. `!reset VALUE` becomes the map `{"!reset": VALUE}`.
pub(super) fn read_tagged(text: &str, file: FileId, errors: &mut Diagnostics) -> Option<YamlNode> {
    read_with_tags(
        text,
        file,
        &["reset", "override"],
        MAX_EXPANDED_BYTES,
        errors,
    )
}

fn read_with_tags(
    text: &str,
    file: FileId,
    tags: &'static [&'static str],
    max_bytes: usize,
    errors: &mut Diagnostics,
) -> Option<YamlNode> {
    let lines = Lines {
        tags,
        bytes_left: Cell::new(max_bytes),
        ..Lines::new(text)
    };
    if kubernetes::reject_manifest(&lines.lines, file, errors) {
        return None;
    }
    if let Some((line, column)) = delimiters::too_deep(&lines.lines) {
        let message = format!("nesting is deeper than {MAX_DEPTH} levels");
        let help = "is a closing bracket missing on a line above?";
        errors.error_with_help(span(file, line, column), message, help);
        return None;
    }
    if let Some((line, column, separator)) = delimiters::unicode_line_separator(&lines.lines) {
        let code = u32::from(separator);
        let message = format!("a Unicode line separator (U+{code:04X})");
        let help = format!("delete it, or write `\\u{code:04X}` in a double-quoted string");
        errors.error_with_help(span(file, line, column), message, help);
        return None;
    }
    let mut slot = None;
    let seed = NodeSeed {
        lines: &lines,
        slot: &mut slot,
    };
    match seed.deserialize(serde_yaml::Deserializer::from_str(text)) {
        Ok(()) => {}
        // The root itself is a scalar.
        Err(_) if matches!(slot, Some(Visited::Scalar(_))) => {}
        Err(error) => {
            let lines = &lines.lines;
            let (line, column) = error
                .location()
                .map_or((1, 1), |at| (at.line(), at.column()));
            // Past the end of the text: point at its end.
            let span = match lines.last() {
                Some(last) if line > lines.len() => {
                    span(file, lines.len(), last.chars().count() + 1)
                }
                _ => span(file, line, column),
            };
            syntax_hints::add_error(&error.to_string(), span, lines, errors);
            return None;
        }
    }
    let start = span(file, 1, 1);
    let mut root = slot?.into_node(start);
    fill_spans(&mut root, start);
    // The tree is sound despite these errors, and `source_of` needs it for plans that earlier releases accepted.
    confusables::report(&root, errors);
    Some(root)
}

/// A span of one character.
fn span(file: FileId, line: usize, column: usize) -> SourceSpan {
    SourceSpan {
        file,
        line,
        column,
        length: 1,
    }
}

/// The lines of a text, with the last lookup cached, since one line may hold the whole plan.
struct Lines<'a> {
    lines: Vec<&'a str>,
    /// One-based line and column of the last lookup, and that column's byte offset.
    last: Cell<(usize, usize, usize)>,
    /// The tags that the text may use.
    tags: &'static [&'static str],
    /// The size by which the tree may still grow.
    bytes_left: Cell<usize>,
}

impl<'a> Lines<'a> {
    fn new(text: &'a str) -> Lines<'a> {
        Lines {
            lines: text.lines().collect(),
            last: Cell::new((0, 0, 0)),
            tags: &[],
            bytes_left: Cell::new(usize::MAX),
        }
    }

    fn charge<E: serde::de::Error>(&self, bytes: usize) -> Result<(), E> {
        let left = self.bytes_left.get().checked_sub(bytes);
        let limit = MAX_EXPANDED_BYTES >> 20;
        self.bytes_left
            .set(left.ok_or_else(|| E::custom(format!("{TOO_LARGE} {limit} MiB")))?);
        Ok(())
    }

    /// The rest of a line from `column` on.
    fn tail(&self, line: usize, column: usize) -> &'a str {
        let source = self.lines.get(line - 1).copied().unwrap_or_default();
        let (known, first, byte) = match self.last.get() {
            (last_line, last, byte) if last_line == line && last <= column => (line, last, byte),
            _ => (line, 1, 0),
        };
        let rest = source.get(byte..).unwrap_or_default();
        let Some((more, _)) = rest.char_indices().nth(column - first) else {
            return "";
        };
        self.last.set((known, column, byte + more));
        &rest[more..]
    }
}

/// Maximum span length of a scalar with escapes or several lines, in characters.
const MAX_SPAN_CHARS: usize = 200;

const REFUSED: &str = "scalar";

/// A visited value, possibly still without its span.
enum Visited {
    Scalar(Scalar),
    Located(YamlNode),
    List(Vec<YamlNode>),
    Map(Vec<(YamlNode, YamlNode)>),
}

enum Scalar {
    Nothing,
    String(String),
    /// A number or boolean, in the parser's spelling.
    Other(String),
}

impl Visited {
    fn into_node(self, span: SourceSpan) -> YamlNode {
        let content = match self {
            Visited::Located(node) => return node,
            Visited::Scalar(Scalar::Nothing) => Content::Empty,
            Visited::Scalar(Scalar::String(text) | Scalar::Other(text)) => Content::Text(Text {
                text,
                original: None,
                is_plain: false,
                offset: None,
            }),
            Visited::List(nodes) => Content::List(nodes),
            Visited::Map(entries) => Content::Map(entries),
        };
        YamlNode { span, content }
    }
}

/// Stores the value that it reads in `slot`. Succeeds for lists and maps; fails for scalars, so that the error gives
/// their position.
struct NodeSeed<'a> {
    lines: &'a Lines<'a>,
    slot: &'a mut Option<Visited>,
}

impl<'de> DeserializeSeed<'de> for NodeSeed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        self.lines.charge::<D::Error>(NODE_BYTES)?;
        deserializer.deserialize_any(self)
    }
}

impl NodeSeed<'_> {
    fn reject<E: serde::de::Error>(self, scalar: Scalar) -> Result<(), E> {
        *self.slot = Some(Visited::Scalar(scalar));
        Err(E::custom(REFUSED))
    }
}

impl<'de> Visitor<'de> for NodeSeed<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<(), E> {
        self.lines.charge::<E>(text.len())?;
        self.reject(Scalar::String(text.to_owned()))
    }

    fn visit_bool<E: serde::de::Error>(self, value: bool) -> Result<(), E> {
        self.reject(Scalar::Other(value.to_string()))
    }

    fn visit_i64<E: serde::de::Error>(self, value: i64) -> Result<(), E> {
        self.reject(Scalar::Other(value.to_string()))
    }

    fn visit_u64<E: serde::de::Error>(self, value: u64) -> Result<(), E> {
        self.reject(Scalar::Other(value.to_string()))
    }

    fn visit_i128<E: serde::de::Error>(self, value: i128) -> Result<(), E> {
        self.reject(Scalar::Other(value.to_string()))
    }

    fn visit_u128<E: serde::de::Error>(self, value: u128) -> Result<(), E> {
        self.reject(Scalar::Other(value.to_string()))
    }

    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<(), E> {
        self.reject(Scalar::Other(value.to_string()))
    }

    fn visit_unit<E: serde::de::Error>(self) -> Result<(), E> {
        self.reject(Scalar::Nothing)
    }

    fn visit_none<E: serde::de::Error>(self) -> Result<(), E> {
        self.reject(Scalar::Nothing)
    }

    fn visit_enum<A: serde::de::EnumAccess<'de>>(self, tagged: A) -> Result<(), A::Error> {
        let (tag, content): (String, _) = tagged.variant()?;
        if !self.lines.tags.contains(&tag.as_str()) {
            return Err(A::Error::custom(TAGGED));
        }
        let mut slot = None;
        let seed = NodeSeed {
            lines: self.lines,
            slot: &mut slot,
        };
        if let Err(error) = serde::de::VariantAccess::newtype_variant_seed(content, seed) {
            locate_scalar(self.lines, &mut slot, error)?;
        }
        let key = Visited::Scalar(Scalar::String(format!("!{tag}")));
        let pair = slot.map(|value| (key.into_node(UNKNOWN_SPAN), value.into_node(UNKNOWN_SPAN)));
        *self.slot = Some(Visited::Map(pair.into_iter().collect()));
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let mut nodes = Vec::new();
        loop {
            let mut slot = None;
            let seed = NodeSeed {
                lines: self.lines,
                slot: &mut slot,
            };
            match items.next_element_seed(seed) {
                Ok(None) => break,
                Ok(Some(())) => {}
                Err(error) => locate_scalar(self.lines, &mut slot, error)?,
            }
            nodes.extend(slot.map(|visited| visited.into_node(UNKNOWN_SPAN)));
        }
        *self.slot = Some(Visited::List(nodes));
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let mut pairs = Vec::new();
        loop {
            let (mut key, mut value) = (None, None);
            let seed = NodeSeed {
                lines: self.lines,
                slot: &mut key,
            };
            match entries.next_key_seed(seed) {
                Ok(None) => break,
                Ok(Some(())) => {}
                Err(error) => locate_scalar(self.lines, &mut key, error)?,
            }
            let seed = NodeSeed {
                lines: self.lines,
                slot: &mut value,
            };
            if let Err(error) = entries.next_value_seed(seed) {
                locate_scalar(self.lines, &mut value, error)?;
            }
            if let (Some(key), Some(value)) = (key, value) {
                pairs.push((key.into_node(UNKNOWN_SPAN), value.into_node(UNKNOWN_SPAN)));
            }
        }
        *self.slot = Some(Visited::Map(pairs));
        Ok(())
    }
}

/// Placeholder until [`fill_spans`] has run.
const UNKNOWN_SPAN: SourceSpan = SourceSpan {
    file: FileId::PLAN,
    line: 0,
    column: 0,
    length: 1,
};

/// Gives the rejected scalar in `slot` the position in `error`. Returns any error that is not such a rejection.
fn locate_scalar<E: fmt::Display>(
    lines: &Lines,
    slot: &mut Option<Visited>,
    error: E,
) -> Result<(), E> {
    let scalar = match slot.take() {
        Some(Visited::Scalar(scalar)) => scalar,
        other => {
            *slot = other;
            return Err(error);
        }
    };
    let (line, column) = position(&error.to_string());
    *slot = Some(Visited::Located(located_node(lines, line, column, scalar)));
    Ok(())
}

/// Parses the line and column at the end of a serde_yaml message, which omits them for the very first position.
fn position(message: &str) -> (usize, usize) {
    message
        .rsplit_once(" at line ")
        .and_then(|(_, position)| position.split_once(" column "))
        .and_then(|(line, column)| Some((line.parse().ok()?, column.parse().ok()?)))
        .unwrap_or((1, 1))
}

/// Builds the node for the scalar at this position, with its length and its offset in the source.
fn located_node(lines: &Lines, line: usize, column: usize, scalar: Scalar) -> YamlNode {
    let mut column = column;
    let mut rest = lines.tail(line, column);
    let mut is_tagged_string = false;
    // Skip an anchor and a tag, which the parser counts as part of the scalar.
    while rest.starts_with(['&', '!']) {
        is_tagged_string |= rest.starts_with("!!str");
        let anchor = rest.find(' ').map_or(rest.len(), |space| {
            space + rest[space..].len() - rest[space..].trim_start().len()
        });
        column += rest[..anchor].chars().count();
        rest = &rest[anchor..];
    }
    let content = match scalar {
        Scalar::Nothing => Content::Empty,
        Scalar::String(text) => {
            let offset = text_offset(rest, &text);
            Content::Text(Text {
                text,
                original: None,
                is_plain: !is_tagged_string && !rest.starts_with(['"', '\'', '|', '>']),
                offset,
            })
        }
        // Keep the source spelling: `007` or `1e3` may be meant as a string.
        Scalar::Other(parsed) => {
            let end = rest.find([' ', '\t', ',', ']', '}', ':', '#']);
            let original = &rest[..end.unwrap_or(rest.len())];
            let text = if original.is_empty() {
                &parsed
            } else {
                original
            };
            Content::Text(Text {
                text: text.to_owned(),
                original: None,
                is_plain: true,
                offset: Some(0),
            })
        }
    };
    let length = match &content {
        Content::Empty => usize::from(rest.starts_with('~')),
        Content::Text(Text {
            text,
            offset: Some(offset),
            ..
        }) => text.chars().count() + 2 * offset,
        // With escapes or several lines, span the rest of the first line.
        _ => rest.trim_end().chars().take(MAX_SPAN_CHARS).count(),
    };
    let span = SourceSpan {
        file: FileId::PLAN,
        // An empty scalar has no span of its own and inherits that of its key.
        line: if length == 0 { 0 } else { line },
        column,
        length,
    };
    YamlNode { span, content }
}

fn text_offset(rest: &str, text: &str) -> Option<usize> {
    let Some(quote) = rest.chars().next().filter(|c| matches!(c, '"' | '\'')) else {
        return rest.starts_with(text).then_some(0);
    };
    let inside = rest[1..].strip_prefix(text)?;
    (inside.starts_with(quote) && !text.contains([quote, '\\'])).then_some(1)
}

/// Gives lists and maps the span of their first scalar, and nodes without a span that of their key. Sets the file of
/// every span to that of `fallback`.
fn fill_spans(node: &mut YamlNode, fallback: SourceSpan) {
    node.span.file = fallback.file;
    match &mut node.content {
        Content::List(nodes) => {
            for child in nodes.iter_mut() {
                fill_spans(child, fallback);
            }
            if let Some(first) = nodes.first() {
                node.span = first.span;
            }
        }
        Content::Map(entries) => {
            for (key, value) in entries.iter_mut() {
                fill_spans(key, fallback);
                key.normalize_key();
                fill_spans(value, key.span);
            }
            if let Some((key, _)) = entries.first() {
                node.span = key.span;
            }
        }
        Content::Empty | Content::Text(_) => {}
    }
    if node.span.line == 0 {
        node.span = fallback;
    }
}

#[cfg(test)]
#[path = "yaml_tests.rs"]
mod tests;
