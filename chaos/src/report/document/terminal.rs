//! Writes documents to fit a terminal's width.

use comfy_table::{
    Attribute, Cell, CellAlignment, Color, ColumnConstraint, ContentArrangement, LineStyle, Table,
    TableStyle, Width,
};
use textwrap::{Options, WordSplitter};
use unicode_width::UnicodeWidthStr;

use super::{Block, Blocks, Document, Headline, Value};
use crate::report::table::{ReportTable, TableCell, Tone};
use crate::report::text::{escape_ci_commands, sanitize};

/// Width and colour settings for terminal output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TerminalStyle {
    /// Maximum line width in columns; `None` for no limit.
    pub width: Option<u16>,
    /// Whether to use colour and bold. If false, the text has no escape sequences.
    pub colour: bool,
}

/// One rule under the header and nothing else: rows stay together.
const RULED: TableStyle =
    TableStyle::new().header_separator(LineStyle::none().fill('─').junction('─'));

/// A wrappable column is at least this wide, and as wide as its longest word up to the second limit.
const MIN_COLUMN_WIDTH: u16 = 12;
const MAX_UNBROKEN_WORD: u16 = 20;

/// Even without a limit on the width, a drawing must stay readable.
const MAX_DRAWING_WIDTH: usize = 160;

/// Sanitizes text and wraps it to `columns`, indented by `indent`, and by two more after the first line.
pub fn wrap_text(text: &str, indent: usize, columns: usize) -> String {
    let mut out = TerminalWriter::new(TerminalStyle {
        width: u16::try_from(columns).ok(),
        colour: false,
    });
    out.wrapped(text, indent, 2);
    out.finish()
}

impl Document {
    /// The body, and then the [`Document::ending`].
    pub fn terminal(&self, style: TerminalStyle) -> String {
        let gap = if self.body.is_empty() { "" } else { "\n" };
        self.body.terminal(style) + gap + &self.ending(style)
    }

    /// The verdict with its reasons, the saved files and the commands.
    pub(in crate::report) fn ending(&self, style: TerminalStyle) -> String {
        let mut out = TerminalWriter::new(style);
        out.write(&self.summary, 1);
        out.write(&self.pointers, 0);
        out.field(0, "run again", &self.command);
        self.headline.terminal(style) + &out.finish()
    }
}

impl Headline {
    /// One line, with as many facts as fit.
    pub(in crate::report) fn terminal(&self, style: TerminalStyle) -> String {
        let mut out = TerminalWriter::new(style);
        let label = out.style(
            self.label,
            &format!("1;{}", colour_code(self.verdict.tone())),
        );
        let columns = out.available_width(self.label.len() + 2);
        let line = |dropped: usize| {
            let facts = self.facts.iter().enumerate();
            let facts = facts.filter(|(index, _)| !self.expendable[..dropped].contains(index));
            Vec::from_iter(facts.map(|(_, fact)| sanitize(fact))).join(" · ")
        };
        match (0..=self.expendable.len())
            .map(line)
            .find(|line| line.width() <= columns)
        {
            Some(facts) => out.line(&format!("{label}  {facts}")),
            None => {
                out.line(&label);
                out.wrapped(&line(self.expendable.len()), 2, 0);
            }
        }
        out.finish()
    }
}

impl Blocks {
    pub(in crate::report) fn terminal(&self, style: TerminalStyle) -> String {
        let mut out = TerminalWriter::new(style);
        out.write(self, 0);
        out.finish()
    }

    /// The text that another format quotes.
    pub fn plain_text(&self) -> String {
        self.terminal(TerminalStyle {
            width: None,
            colour: false,
        })
    }
}

/// The parameter of the SGR sequence.
fn colour_code(tone: Tone) -> &'static str {
    match tone {
        Tone::Plain | Tone::Faint => "",
        Tone::Good => "32",
        Tone::Doubt => "33",
        Tone::Bad => "31",
        Tone::Accent => "36",
    }
}

/// A buffer of terminal output.
pub(in crate::report) struct TerminalWriter {
    text: String,
    look: TerminalStyle,
}

impl TerminalWriter {
    pub fn new(look: TerminalStyle) -> TerminalWriter {
        TerminalWriter {
            text: String::new(),
            look,
        }
    }

    /// Returns the text, with anything that a CI system would take for a command escaped.
    pub fn finish(self) -> String {
        escape_ci_commands(&self.text).into_owned()
    }

    /// Adds the blocks, `base` levels deeper than they say.
    fn write(&mut self, blocks: &Blocks, base: usize) {
        for block in &blocks.0 {
            match block {
                Block::Section(title, _) | Block::Heading(title) => self.title(title),
                Block::Text { level, text } => self.wrapped(text, 2 * (base + level), 2),
                Block::Field { level, name, value } => match value {
                    Value::Text(text) => {
                        self.wrapped(&format!("{name}: {text}"), 2 * (base + level), 2)
                    }
                    Value::Command(text) | Value::Path(text, _) => {
                        self.field(2 * (base + level), name, text)
                    }
                },
                Block::Table { table, .. } => self.sheet(table),
                Block::Drawing { level, draw, .. } => {
                    let indent = 2 * (base + level);
                    for (tone, line) in draw(self.available_width(indent).min(MAX_DRAWING_WIDTH)) {
                        let line = self.style(line.trim_end(), colour_code(tone));
                        self.line(format!("{:indent$}{line}", "").trim_end());
                    }
                }
                Block::Listing { title, text, .. } => {
                    self.title(title);
                    text.lines()
                        .for_each(|line| self.line(&format!("  {}", sanitize(line))));
                }
            }
        }
    }

    /// Adds an empty line, except at the start.
    fn gap(&mut self) {
        if !self.text.is_empty() {
            self.text.push('\n');
        }
    }

    /// Adds one line without wrapping.
    pub fn line(&mut self, line: &str) {
        self.text.push_str(line);
        self.text.push('\n');
    }

    pub fn title(&mut self, title: &str) {
        self.gap();
        for (line, indent) in wrap(&sanitize(title), self.available_width(2))
            .iter()
            .zip(std::iter::once("").chain(std::iter::repeat("  ")))
        {
            self.line(&format!("{indent}{}", self.style(line, "1")));
        }
    }

    /// Wraps at spaces to the width, every line after the first indented by `hang` more.
    pub fn wrapped(&mut self, text: &str, indent: usize, hang: usize) {
        for (number, line) in text.lines().enumerate() {
            let line = sanitize(line);
            let extra = if number == 0 { 0 } else { hang };
            for (part, wrapped) in wrap(&line, self.available_width(indent + hang))
                .iter()
                .enumerate()
            {
                let spaces = indent + if part == 0 { extra } else { hang };
                self.text.extend(std::iter::repeat_n(' ', spaces));
                self.text.push_str(wrapped);
                self.text.push('\n');
            }
        }
    }

    /// Adds `name: value` without wrapping, so that a path or command can be copied.
    fn field(&mut self, indent: usize, name: &str, value: &str) {
        self.line(&sanitize(&format!("{:indent$}{name}: {value}", "")));
    }

    /// The number of columns left after an indentation.
    fn available_width(&self, indent: usize) -> usize {
        self.look.width.map_or(usize::MAX, |width| {
            usize::from(width).saturating_sub(indent).max(8)
        })
    }

    /// Wraps the text in this SGR code, if colour is enabled.
    fn style(&self, text: &str, code: &str) -> String {
        if self.look.colour && !code.is_empty() {
            format!("\u{1b}[{code}m{text}\u{1b}[0m")
        } else {
            text.to_string()
        }
    }

    fn table(&self, header: &[&str]) -> Table {
        let mut table = Table::new();
        table.load_style(RULED);
        table.set_content_arrangement(ContentArrangement::Dynamic);
        if self.look.colour {
            table.enforce_styling();
        } else {
            table.force_no_tty();
        }
        if let Some(width) = self.look.width {
            table.set_width(width);
        }
        table.set_header(header.iter().map(|name| {
            let cell = Cell::new(name);
            if self.look.colour {
                cell.add_attribute(Attribute::Bold)
            } else {
                cell
            }
        }));
        table
    }

    /// Adds a table under its title, unless it is empty.
    pub fn sheet(&mut self, sheet: &ReportTable) {
        if sheet.rows.is_empty() {
            return;
        }
        if !sheet.title.is_empty() {
            self.title(sheet.title);
        }
        let mut table = self.table(&sheet.header);
        for row in &sheet.rows {
            table.add_row(row.iter().map(|entry| self.cell(entry)));
        }
        for &column in &sheet.right {
            if let Some(column) = table.column_mut(column) {
                column.set_cell_alignment(CellAlignment::Right);
            }
        }
        self.append_table(table, &sheet.wraps);
    }

    fn cell(&self, entry: &TableCell) -> Cell {
        let cell = Cell::new(&entry.text);
        let colour = match entry.tone {
            Tone::Plain => None,
            Tone::Good => Some(Color::Green),
            Tone::Doubt => Some(Color::Yellow),
            Tone::Bad => Some(Color::Red),
            Tone::Faint => Some(Color::DarkGrey),
            Tone::Accent => Some(Color::Cyan),
        };
        match colour.filter(|_| self.look.colour) {
            Some(colour) => cell.fg(colour),
            None => cell,
        }
    }

    /// Appends the table, with the columns `wraps` as narrow as they must be. If even that is too wide, each row
    /// becomes a sentence: `f1: planned kill s1 · fired at 2.5 s`.
    fn append_table(&mut self, mut table: Table, wraps: &[usize]) {
        let contents = table.column_max_content_widths();
        let word_widths: Vec<u16> = (0..contents.len())
            .map(|index| longest_word(&table, index).min(MAX_UNBROKEN_WORD))
            .collect();
        for (index, column) in table.column_iter_mut().enumerate() {
            let constraint = if wraps.contains(&index) {
                let min_width = contents[index].min(MIN_COLUMN_WIDTH.max(word_widths[index]));
                // The boundary includes the column's padding.
                ColumnConstraint::LowerBoundary(Width::Fixed(min_width + 2))
            } else {
                ColumnConstraint::ContentWidth
            };
            column.set_constraint(constraint);
        }
        let lines: Vec<String> = table.lines().collect();
        let widest = lines
            .iter()
            .map(|line| display_width(line))
            .max()
            .unwrap_or(0);
        if widest <= self.available_width(0) {
            for line in lines {
                self.text.push_str(line.trim_end());
                self.text.push('\n');
            }
            return;
        }
        let header: Vec<String> = table
            .header()
            .map(|row| row.cell_iter().map(Cell::content).collect())
            .unwrap_or_default();
        for row in table.row_iter() {
            let mut cells = header.iter().zip(row.cell_iter());
            let first = cells.next().map(|(_, cell)| cell.content());
            let others: Vec<String> = cells
                .map(|(name, cell)| (name, cell.content()))
                .filter(|(_, content)| !content.is_empty())
                .map(|(name, content)| format!("{name} {content}"))
                .collect();
            let first = first.unwrap_or_default();
            self.wrapped(&format!("{first}: {}", others.join(" · ")), 0, 2);
        }
    }
}

/// The width of the longest word in a column.
fn longest_word(table: &Table, column: usize) -> u16 {
    let cells = table
        .row_iter()
        .filter_map(|row| row.cell_iter().nth(column));
    let words = cells.flat_map(|cell| {
        let text = cell.content();
        text.split(' ').map(|word| word.width()).max()
    });
    words
        .max()
        .map_or(0, |width| u16::try_from(width).unwrap_or(u16::MAX))
}

/// The display width of a line, without escape sequences and trailing space.
fn display_width(line: &str) -> usize {
    let mut bare = String::with_capacity(line.len());
    let mut escaped = false;
    for c in line.chars() {
        match c {
            '\u{1b}' => escaped = true,
            'm' if escaped => escaped = false,
            _ if escaped => {}
            _ => bare.push(c),
        }
    }
    bare.trim_end().width()
}

/// Splits at spaces into lines of at most `width` columns; a longer word is cut.
pub(in crate::report) fn wrap(text: &str, width: usize) -> Vec<String> {
    let options = Options::new(width).word_splitter(WordSplitter::NoHyphenation);
    let lines = textwrap::wrap(text, options);
    lines.into_iter().map(String::from).collect()
}
