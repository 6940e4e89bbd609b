//! A report as a *document* of blocks, which the terminal, Markdown and HTML each write in their own way.
//!
//! A document holds plain text. Only its writers escape it.

pub(super) mod html;
pub(super) mod markdown;
pub mod terminal;

use std::path::PathBuf;

use super::table::{ReportTable, Tone};
use crate::saved::result::Verdict;

/// A document's level of detail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verbosity {
    /// The verdict, its evidence and the next command, on one screen.
    Brief,
    /// Everything, with long tables cut.
    Full,
    /// Everything, with the figures of a page.
    Page,
}

impl Verbosity {
    pub fn of(is_verbose: bool) -> Verbosity {
        if is_verbose {
            Verbosity::Full
        } else {
            Verbosity::Brief
        }
    }
}

/// A terminal shows the body first, so that the verdict stays on the screen. The other formats begin with the verdict.
pub struct Document {
    pub headline: Headline,
    /// The reasons for the verdict.
    pub summary: Blocks,
    pub body: Blocks,
    /// The saved files and the next commands.
    pub pointers: Blocks,
    /// The command that repeats what is reported.
    pub command: String,
}

pub struct Headline {
    pub verdict: Verdict,
    pub label: &'static str,
    /// The first names the subject.
    pub facts: Vec<String>,
    /// The indexes of the facts that a narrow terminal drops, in that order.
    pub expendable: Vec<usize>,
}

#[derive(Default)]
pub struct Blocks(Vec<Block>);

/// Monospace lines for a given width.
type Drawer = Box<dyn Fn(usize) -> Vec<(Tone, String)>>;

/// A `level` is the depth in an outline, from 0.
enum Block {
    /// The title of all blocks up to the next section.
    Section(String, Tone),
    /// A title within a section.
    Heading(String),
    Text {
        level: usize,
        text: String,
    },
    Field {
        level: usize,
        name: &'static str,
        value: Value,
    },
    Table {
        table: ReportTable,
        is_collapsed: bool,
    },
    /// `figure` is the markup that a page shows in place of the lines.
    Drawing {
        level: usize,
        draw: Drawer,
        figure: Option<String>,
    },
    /// The text of a file.
    Listing {
        title: String,
        text: String,
        is_collapsed: bool,
    },
}

pub enum Value {
    Text(String),
    /// Stays on one line, so that it can be copied.
    Command(String),
    /// Also stays on one line. A page links it to this file.
    Path(String, PathBuf),
}

impl Blocks {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn append(&mut self, other: Blocks) {
        self.0.extend(other.0);
    }

    pub fn section(&mut self, title: &str, tone: Tone) {
        self.0.push(Block::Section(title.to_owned(), tone));
    }

    pub fn heading(&mut self, title: &str) {
        self.0.push(Block::Heading(title.to_owned()));
    }

    pub fn text(&mut self, level: usize, text: impl Into<String>) {
        self.texts(level, [text.into()]);
    }

    pub fn texts(&mut self, level: usize, texts: impl IntoIterator<Item = String>) {
        self.0
            .extend(texts.into_iter().map(|text| Block::Text { level, text }));
    }

    /// Adds the first line at this level, and the others below it.
    pub fn outline(&mut self, level: usize, lines: impl IntoIterator<Item = String>) {
        let mut lines = lines.into_iter();
        self.texts(level, lines.next());
        self.texts(level + 1, lines);
    }

    pub fn field(&mut self, level: usize, name: &'static str, value: Value) {
        self.0.push(Block::Field { level, name, value });
    }

    pub fn fields(
        &mut self,
        level: usize,
        fields: impl IntoIterator<Item = (&'static str, String)>,
    ) {
        for (name, text) in fields {
            self.field(level, name, Value::Text(text));
        }
    }

    /// Adds a table, unless it is empty. Markdown can collapse it.
    pub fn table(&mut self, table: ReportTable, is_collapsed: bool) {
        self.0
            .extend((!table.rows.is_empty()).then_some(Block::Table {
                table,
                is_collapsed,
            }));
    }

    pub fn drawing(
        &mut self,
        level: usize,
        figure: Option<String>,
        draw: impl Fn(usize) -> Vec<(Tone, String)> + 'static,
    ) {
        self.0.push(Block::Drawing {
            level,
            draw: Box::new(draw),
            figure,
        });
    }

    pub fn listing(&mut self, title: &str, text: String, is_collapsed: bool) {
        let title = title.to_owned();
        self.0.push(Block::Listing {
            title,
            text,
            is_collapsed,
        });
    }
}

impl Verdict {
    pub(super) fn tone(self) -> Tone {
        match self {
            Verdict::Pass => Tone::Good,
            Verdict::Violated | Verdict::CouldNotRun => Tone::Bad,
            Verdict::Inconclusive | Verdict::Interrupted => Tone::Doubt,
        }
    }
}

/// The lines of a text, for a drawing without colours.
pub(super) fn plain_lines(text: &str) -> Vec<(Tone, String)> {
    text.lines()
        .map(|line| (Tone::Plain, line.to_owned()))
        .collect()
}
