//! Writes lines and tables to fit a terminal's width.

use comfy_table::{
    Attribute, Cell, CellAlignment, Color, ColumnConstraint, ContentArrangement, LineStyle, Table,
    TableStyle, Width,
};
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use super::ascii_timeline::render_timeline;
use super::table::{ReportTable, TableCell, Tone};
use super::text::{escape_ci_commands, sanitize};
use crate::result::Violation;

/// Width and colour settings for terminal output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TerminalStyle {
    /// Maximum line width in columns; `None` for no limit.
    pub width: Option<u16>,
    /// Whether to use colour and bold. If false, the text has no escape sequences.
    pub colour: bool,
}

/// The style of terminal output that another format quotes.
pub(super) const PLAIN: TerminalStyle = TerminalStyle {
    width: Some(120),
    colour: false,
};

/// One rule under the header and nothing else: rows stay together.
const RULED: TableStyle =
    TableStyle::new().header_separator(LineStyle::none().fill('─').junction('─'));

/// A wrappable column is at least this wide, and as wide as its longest word up to the second limit.
const MIN_COLUMN_WIDTH: u16 = 12;
const MAX_UNBROKEN_WORD: u16 = 20;

/// Maximum width of ASCII timelines, in columns.
const MAX_TIMELINE_WIDTH: usize = 160;

/// Sanitizes text and wraps it to `columns`, indented by `indent`, and by two more after the first line.
pub fn wrap_text(text: &str, indent: usize, columns: usize) -> String {
    let mut out = TerminalWriter::new(TerminalStyle {
        width: u16::try_from(columns).ok(),
        colour: false,
    });
    out.wrapped(text, indent, 2);
    out.finish()
}

/// A buffer of terminal output.
pub(super) struct TerminalWriter {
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

    /// Adds an empty line, except at the start.
    pub fn gap(&mut self) {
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
        let styled = self.style(title, "1");
        self.text.push_str(&styled);
        self.text.push('\n');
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

    /// Adds the ASCII timeline of a violation, fitted to the available width.
    pub fn timeline(&mut self, violation: &Violation, indent: usize) {
        // Even without a width limit, the timeline must stay readable.
        let width = self.available_width(indent).min(MAX_TIMELINE_WIDTH);
        for line in render_timeline(violation, width) {
            let line = format!("{}{line}", " ".repeat(indent));
            self.line(line.trim_end());
        }
    }

    /// Adds `name: value` without wrapping, so that a path or command can be copied.
    pub fn field(&mut self, name: &str, value: &str) {
        self.text.push_str(&sanitize(&format!("{name}: {value}")));
        self.text.push('\n');
    }

    /// The number of columns left after an indentation.
    pub fn available_width(&self, indent: usize) -> usize {
        self.look.width.map_or(usize::MAX, |width| {
            usize::from(width).saturating_sub(indent).max(8)
        })
    }

    /// Wraps the text in this SGR code, if colour is enabled.
    pub fn style(&self, text: &str, code: &str) -> String {
        if self.look.colour {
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
        if !sheet.rows.is_empty() {
            self.title(sheet.title);
            self.rows(sheet);
        }
    }

    /// Adds a table without its title.
    pub fn rows(&mut self, sheet: &ReportTable) {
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
pub(super) fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    let mut used = 0;
    for word in text.split_inclusive(' ') {
        if used > 0 && used + word.trim_end().width() > width {
            lines.push(line.trim_end().to_string());
            line.clear();
            used = 0;
        }
        for c in word.chars() {
            let wide = c.width().unwrap_or(0);
            if used + wide > width && c != ' ' {
                lines.push(std::mem::take(&mut line));
                used = 0;
            }
            line.push(c);
            used += wide;
        }
    }
    lines.push(line.trim_end().to_string());
    lines
}
