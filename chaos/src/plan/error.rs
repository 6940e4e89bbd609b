//! What is wrong with a plan, and where: collected, so that all of it is told at once.

use std::fmt;
use std::path::{Path, PathBuf};

use paxosctl_judge::OrderBy;
use paxosctl_node::text::{NoText, disturbs, message, plain};

use crate::notation::closest;

/// More mistakes are counted, not told.
const MOST_TOLD: usize = 50;

/// How much of a line is shown, in characters.
const WIDTH: usize = 100;

/// Everything that is wrong with a plan or a description, in the order of its lines. Its `Display` is for people:
/// for each mistake the message, the place, the line with carets under it, and what to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanErrors {
    /// Never empty; the first ones if there are very many.
    pub errors: Vec<PlanError>,
    /// How many more there are.
    pub more: usize,
}

/// One mistake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanError {
    /// The plan, or a file that it names.
    pub file: PathBuf,
    /// From 1; 0 when no line can be named, as for a file that cannot be read.
    pub line: usize,
    /// From 1, in characters.
    pub column: usize,
    /// How many characters are meant; at least 1.
    pub length: usize,
    /// One line, whatever the plan says.
    pub message: String,
    /// What to do about it.
    pub help: Option<String>,
    /// The line of the file as a terminal may show it, cut around the mistake if it is long.
    pub source_line: String,
    /// Where the mistake begins in `source_line`, in characters.
    indent: usize,
}

impl std::error::Error for PlanErrors {}
impl std::error::Error for PlanError {}

impl fmt::Display for PlanErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, error) in self.errors.iter().enumerate() {
            if index > 0 {
                writeln!(f)?;
            }
            write!(f, "{error}")?;
        }
        match self.more {
            0 => Ok(()),
            1 => writeln!(f, "\nand one more mistake"),
            more => writeln!(f, "\nand {more} more mistakes"),
        }
    }
}

impl fmt::Display for PlanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "error: {}", self.message)?;
        let file = plain(&self.file.display().to_string());
        if self.line == 0 {
            writeln!(f, " --> {file}")?;
            if let Some(help) = &self.help {
                writeln!(f, "  = help: {help}")?;
            }
            return Ok(());
        }
        let number = self.line.to_string();
        let margin = " ".repeat(number.len());
        let room = self.source_line.chars().count().saturating_sub(self.indent);
        let carets = "^".repeat(self.length.clamp(1, room.max(1)));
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

/// What is shown of a line with a mistake at `column`, and how far in the mistake begins there. A tab
/// is shown as one space, and what a terminal would act on as `�`.
fn excerpt(line: &str, column: usize) -> (String, usize) {
    let length = line.chars().count();
    let start = column.saturating_sub(1).min(length);
    let first = match length <= WIDTH {
        true => 0,
        false => start.saturating_sub(WIDTH / 2),
    };
    let mut shown = String::new();
    let mut indent = start - first;
    if first > 0 {
        shown.push('…');
        indent += 1;
    }
    shown.extend(line.chars().skip(first).take(WIDTH).map(printable));
    if first + WIDTH < length {
        shown.push('…');
    }
    (shown, indent)
}

fn printable(character: char) -> char {
    match character {
        '\t' => ' ',
        // Emoji are written with it.
        '\u{200d}' => character,
        other if disturbs(other) => '\u{fffd}',
        other => other,
    }
}

/// A stretch of one of the plan's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place {
    pub file: FileId,
    /// From 1.
    pub line: usize,
    /// From 1, in characters.
    pub column: usize,
    /// In characters.
    pub length: usize,
}

/// Which of the plan's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId(usize);

impl FileId {
    pub const PLAN: FileId = FileId(0);
}

/// What helps where `typed` is none of the names that are `known`: the one that was probably meant, or else `help`.
pub(super) fn did_you_mean<'a>(
    typed: &str,
    known: impl IntoIterator<Item = &'a str>,
    help: impl Into<String>,
) -> String {
    match closest(typed, known.into_iter()) {
        Some(near) => format!("did you mean `{near}`?"),
        None => help.into(),
    }
}

/// The same, where all names are told behind `there_are`.
pub(super) fn near_or_all(typed: &str, known: &[&str], there_are: &str) -> String {
    let all = format!("{there_are} {}", known.join(", "));
    did_you_mean(typed, known.iter().copied(), all)
}

/// The mistakes found so far, and the texts that they point into.
pub(super) struct Errors {
    files: Vec<(PathBuf, String)>,
    found: Vec<(Place, String, Option<String>)>,
    /// How many were found, told or not.
    count: usize,
}

impl Errors {
    /// For the plan at `path` with this text.
    pub fn new(path: &Path, text: &str) -> Errors {
        Errors {
            files: vec![(path.to_owned(), text.to_owned())],
            found: Vec::new(),
            count: 0,
        }
    }

    /// One more file that mistakes can be in.
    pub fn add_file(&mut self, path: PathBuf, text: String) -> FileId {
        self.files.push((path, text));
        FileId(self.files.len() - 1)
    }

    /// The text of one of the files.
    pub fn text(&self, file: FileId) -> &str {
        &self.files[file.0].1
    }

    /// Records a mistake and what to do about it. Both may quote the plan as it is.
    pub fn add_help(&mut self, place: Place, text: impl Into<String>, help: impl Into<String>) {
        self.add_lines(place, text.into(), message(&help.into()));
    }

    /// The same with a help that may have several lines, and is harmless to a terminal.
    pub fn add_lines(&mut self, place: Place, text: String, help: String) {
        self.count += 1;
        if self.found.len() < MOST_TOLD {
            self.found.push((place, message(&text), Some(help)));
        }
    }

    /// Records that a file is no text.
    pub fn add_no_text(&mut self, file: FileId, no_text: &NoText) {
        let place = Place {
            file,
            line: no_text.line,
            column: no_text.column,
            length: 1,
        };
        let help = no_text.help(&self.files[file.0].0);
        self.add_help(place, &no_text.reason, help);
    }

    /// How many were found so far.
    pub fn count(&self) -> usize {
        self.count
    }

    /// `value` if nothing is wrong.
    pub fn finish<T>(mut self, value: Option<T>) -> Result<T, PlanErrors> {
        if let (Some(value), true) = (value, self.found.is_empty()) {
            return Ok(value);
        }
        let more = self.count - self.found.len();
        self.found
            .order_by(|(place, ..)| (place.file, place.line, place.column));
        self.found.dedup();
        let errors = self
            .found
            .iter()
            .map(|(place, message, help)| {
                let (file, text) = &self.files[place.file.0];
                let line = text.lines().nth(place.line.saturating_sub(1));
                let (source_line, indent) = excerpt(line.unwrap_or_default(), place.column);
                PlanError {
                    file: file.clone(),
                    line: place.line,
                    column: place.column,
                    length: place.length.max(1),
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
    /// A file that could not be read at all. `what` it was to be: `the plan`.
    pub(super) fn unreadable(path: &Path, what: &str, reason: &str, help: &str) -> PlanErrors {
        PlanErrors {
            errors: vec![PlanError {
                file: path.to_owned(),
                line: 0,
                column: 0,
                length: 1,
                message: message(&format!("cannot read {what}: {reason}")),
                help: Some(message(help)),
                source_line: String::new(),
                indent: 0,
            }],
            more: 0,
        }
    }
}
