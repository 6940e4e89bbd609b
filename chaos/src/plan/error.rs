//! Plan diagnostics with source locations, collected so that all errors are reported at once.

use std::fmt;
use std::path::{Path, PathBuf};

use paxosctl_judge::OrderBy;
use paxosctl_text::{DecodeError, is_unsafe_char, message, sanitize};

use super::synonyms::suggest;
use crate::passwords::mask_source_line;

/// Further errors are counted but not reported.
const MAX_REPORTED: usize = 50;

/// A hint up to this length is not shortened, so that a list of valid names stays complete.
const MAX_WHOLE_HINT_BYTES: usize = 1_000;

/// Maximum length of a source excerpt, in characters.
const EXCERPT_WIDTH: usize = 100;

/// All errors in a plan or a description, in line order. `Display` prints each with its message, location, source line
/// with carets, and hint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanErrors {
    /// Never empty; truncated if there are very many.
    pub errors: Vec<PlanError>,
    /// Number of errors omitted.
    pub more: usize,
}

/// One error in a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanError {
    /// The plan, or a file that it names.
    pub file: PathBuf,
    /// One-based; 0 if there is no line, as for an unreadable file.
    pub line: usize,
    /// One-based, in characters.
    pub column: usize,
    /// Length of the span in characters; at least 1.
    pub length: usize,
    /// Always a single line, whatever the plan contains.
    pub message: String,
    /// A hint on how to fix the error.
    pub help: Option<String>,
    /// The source line, sanitized for a terminal and truncated around the error if it is long.
    pub source_line: String,
    /// Offset of the error in `source_line`, in characters.
    indent: usize,
}

impl std::error::Error for PlanErrors {}
impl std::error::Error for PlanError {}

/// Precedes the message of each error.
const LABEL: &str = "error: ";

/// Formats the errors like `Display`, but without the first `error: `, for a caller that prints this label itself.
pub fn error_message(errors: &PlanErrors) -> String {
    let mut text = String::new();
    let _ = errors.write(&mut text, "");
    text
}

impl fmt::Display for PlanErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, LABEL)
    }
}

impl PlanErrors {
    fn write(&self, f: &mut dyn fmt::Write, first_label: &str) -> fmt::Result {
        for (index, error) in self.errors.iter().enumerate() {
            if index > 0 {
                writeln!(f)?;
            }
            error.write(f, if index == 0 { first_label } else { LABEL })?;
        }
        match self.more {
            0 => Ok(()),
            1 => writeln!(f, "\nand 1 more error"),
            more => writeln!(f, "\nand {more} more errors"),
        }
    }
}

impl fmt::Display for PlanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, LABEL)
    }
}

impl PlanError {
    fn write(&self, f: &mut dyn fmt::Write, label: &str) -> fmt::Result {
        writeln!(f, "{label}{}", self.message)?;
        let file = sanitize(&self.file.display().to_string());
        if self.line == 0 {
            writeln!(f, " --> {file}")?;
            if let Some(help) = &self.help {
                writeln!(f, "  = help: {help}")?;
            }
            return Ok(());
        }
        let number = self.line.to_string();
        let margin = " ".repeat(number.len());
        let remaining = self.source_line.chars().count().saturating_sub(self.indent);
        let carets = "^".repeat(self.length.clamp(1, remaining.max(1)));
        writeln!(f, "{margin}--> {file}:{}:{}", self.line, self.column)?;
        writeln!(f, "{margin} |")?;
        writeln!(f, "{number} | {}", self.source_line.trim_end())?;
        writeln!(f, "{margin} | {}{carets}", " ".repeat(self.indent))?;
        if let Some(help) = &self.help {
            writeln!(f, "{margin} = help: {help}")?;
        }
        Ok(())
    }
}

/// Returns the excerpt of a line with an error at `column`, and the error's offset in it. Tabs become one space, and
/// terminal control characters become `�`.
fn excerpt(line: &str, column: usize) -> (String, usize) {
    let length = line.chars().count();
    let start = column.saturating_sub(1).min(length);
    let first = match length <= EXCERPT_WIDTH {
        true => 0,
        false => start.saturating_sub(EXCERPT_WIDTH / 2),
    };
    let mut text = String::new();
    let mut indent = start - first;
    if first > 0 {
        text.push('…');
        indent += 1;
    }
    text.extend(line.chars().skip(first).take(EXCERPT_WIDTH).map(printable));
    if first + EXCERPT_WIDTH < length {
        text.push('…');
    }
    (text, indent)
}

fn printable(character: char) -> char {
    match character {
        '\t' => ' ',
        // Emoji sequences need the zero-width joiner.
        '\u{200d}' => character,
        other if is_unsafe_char(other) => '\u{fffd}',
        other => other,
    }
}

/// A span in one of the plan's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SourceSpan {
    pub file: FileId,
    /// One-based.
    pub line: usize,
    /// One-based, in characters.
    pub column: usize,
    /// In characters.
    pub length: usize,
}

impl SourceSpan {
    pub fn first_character(self) -> SourceSpan {
        SourceSpan { length: 1, ..self }
    }
}

/// Identifies one of the plan's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId(usize);

impl FileId {
    pub const PLAN: FileId = FileId(0);
}

/// The hint for an unknown name: the word of `known` that was probably intended, or else `help`.
pub(super) fn did_you_mean<'a>(
    input: &str,
    known: impl IntoIterator<Item = &'a str>,
    help: impl Into<String>,
) -> String {
    let known: Vec<&str> = known.into_iter().collect();
    match suggest(input, &known) {
        Some(near) => format!("did you mean `{near}`?"),
        None => help.into(),
    }
}

/// Like [`did_you_mean`], but falls back to listing all names after `prefix`.
pub(super) fn suggest_or_list(input: &str, known: &[&str], prefix: &str) -> String {
    let all = format!("{prefix} {}", known.join(", "));
    did_you_mean(input, known.iter().copied(), all)
}

/// The errors found so far, and the source texts that they point into.
pub(super) struct Diagnostics {
    files: Vec<(PathBuf, String)>,
    found: Vec<(SourceSpan, String, Option<String>)>,
    /// Number of errors found, including the unreported ones.
    count: usize,
    /// Remarks on valid input.
    notes: Vec<String>,
}

impl Diagnostics {
    /// Creates a collector for the plan at `path` with this text.
    pub fn new(path: &Path, text: &str) -> Diagnostics {
        Diagnostics {
            files: vec![(path.to_owned(), text.to_owned())],
            found: Vec::new(),
            count: 0,
            notes: Vec::new(),
        }
    }

    /// Registers another source file that errors can point into.
    pub fn add_file(&mut self, path: PathBuf, text: String) -> FileId {
        self.files.push((path, text));
        FileId(self.files.len() - 1)
    }

    /// Each file that was read, with its text.
    pub fn files(&self) -> impl Iterator<Item = (FileId, &Path, &str)> {
        let files = self.files.iter().enumerate();
        files.map(|(index, (path, text))| (FileId(index), path.as_path(), text.as_str()))
    }

    /// The text of one of the files.
    pub fn text(&self, file: FileId) -> &str {
        &self.files[file.0].1
    }

    /// Records an error and its hint. Both are sanitized, so they may quote the plan verbatim.
    pub fn error_with_help(
        &mut self,
        span: SourceSpan,
        text: impl Into<String>,
        help: impl Into<String>,
    ) {
        let help = help.into();
        let help = match help.len() <= MAX_WHOLE_HINT_BYTES {
            true => sanitize(&help),
            false => message(&help),
        };
        self.error_with_multiline_help(span, text.into(), help);
    }

    /// Like [`Diagnostics::error_with_help`], for a hint that may have several lines and is already sanitized.
    pub fn error_with_multiline_help(&mut self, span: SourceSpan, text: String, help: String) {
        self.count += 1;
        if self.found.len() < MAX_REPORTED {
            let help = Some(help).filter(|help| !help.is_empty());
            self.found.push((span, message(&text), help));
        }
    }

    /// Records that a file could not be decoded as text.
    pub fn decode_error(&mut self, file: FileId, decode_failure: &DecodeError) {
        let span = SourceSpan {
            file,
            line: decode_failure.line,
            column: decode_failure.column,
            length: 1,
        };
        self.error_with_help(span, &decode_failure.reason, decode_failure.help);
    }

    /// Records a remark that does not fail the input, unless it is recorded already.
    pub fn note(&mut self, text: String) {
        if !self.notes.contains(&text) {
            self.notes.push(text);
        }
    }

    /// The notes so far. They are not sanitized.
    pub fn take_notes(&mut self) -> Vec<String> {
        std::mem::take(&mut self.notes)
    }

    /// Number of errors found so far.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Returns `value` if there are no errors.
    pub fn finish<T>(mut self, value: Option<T>) -> Result<T, PlanErrors> {
        if let (Some(value), true) = (value, self.found.is_empty()) {
            return Ok(value);
        }
        let more = self.count - self.found.len();
        self.found
            .order_by(|(span, ..)| (span.file, span.line, span.column));
        self.found.dedup();
        let errors = self
            .found
            .iter()
            .map(|(span, message, help)| {
                let (file, text) = &self.files[span.file.0];
                let line = text.lines().nth(span.line.saturating_sub(1));
                let line = mask_source_line(line.unwrap_or_default());
                let (source_line, indent) = excerpt(&line, span.column);
                PlanError {
                    file: file.clone(),
                    line: span.line,
                    column: span.column,
                    length: span.length.max(1),
                    message: message.clone(),
                    help: help.clone(),
                    source_line,
                    indent,
                }
            })
            .collect();
        Err(PlanErrors { errors, more })
    }
}

impl PlanErrors {
    /// The error for an unreadable file. `subject` names its role: `the plan`.
    pub(super) fn unreadable(path: &Path, subject: &str, reason: &str, help: &str) -> PlanErrors {
        PlanErrors {
            errors: vec![PlanError {
                file: path.to_owned(),
                line: 0,
                column: 0,
                length: 1,
                message: message(&format!("cannot read {subject}: {reason}")),
                help: Some(message(help)),
                source_line: String::new(),
                indent: 0,
            }],
            more: 0,
        }
    }
}
