//! Writes documents as Markdown, within a size limit.

use super::{Block, Blocks, Document, Value};
use crate::report::table::{ReportTable, TableCell, Tone};
use crate::report::text::{count, escape_ci_commands, sanitize};
use crate::saved::result::Verdict;

/// The width of a code block on most repository hosts, in columns.
const WIDTH: usize = 100;
/// The bytes that are reserved for the notice of omissions.
const NOTICE_BYTES: usize = 120;

impl Document {
    /// A well-formed document that omits the blocks which do not fit, with a notice. Empty if not even the verdict fits.
    pub fn markdown(&self, max_bytes: usize) -> String {
        let command = code_block("sh", &sanitize(&self.command));
        let mut page = MarkdownWriter::new(max_bytes.saturating_sub(command.len()));
        let (mark, label) = (mark(self.headline.verdict), self.headline.label);
        let facts = escaped(&self.headline.facts.join(" · "));
        if !page.add(&format!("### {mark} {label} · {facts}\n\n")) {
            return String::new();
        }
        for blocks in [&self.summary, &self.body, &self.pointers] {
            page.write(blocks);
        }
        page.finish() + &command
    }
}

/// Markdown from parts that are included whole or not at all. Only a table is cut.
pub(in crate::report) struct MarkdownWriter {
    text: String,
    max_bytes: usize,
    omitted: usize,
    /// The levels of the open lists, from the outermost.
    levels: Vec<usize>,
}

impl MarkdownWriter {
    pub fn new(max_bytes: usize) -> MarkdownWriter {
        MarkdownWriter {
            text: String::new(),
            max_bytes: max_bytes.saturating_sub(NOTICE_BYTES),
            omitted: 0,
            levels: Vec::new(),
        }
    }

    pub fn remaining(&self) -> usize {
        self.max_bytes.saturating_sub(self.text.len())
    }

    /// Adds markup if it fits, and returns whether it did. An empty part counts as omitted.
    pub fn add(&mut self, part: &str) -> bool {
        let fits = (1..=self.remaining()).contains(&part.len());
        self.text.extend(fits.then_some(part));
        self.omitted += usize::from(!fits);
        fits
    }

    pub fn write(&mut self, blocks: &Blocks) {
        for block in &blocks.0 {
            if !matches!(block, Block::Text { .. } | Block::Field { .. }) {
                self.end_list();
            }
            match block {
                Block::Section(title, _) => _ = self.add(&format!("#### {}\n\n", escaped(title))),
                Block::Heading(title) => _ = self.add(&format!("**{}**\n\n", escaped(title))),
                Block::Text { level, text } => self.item(*level, text),
                Block::Field { level, name, value } => {
                    let (Value::Text(text) | Value::Command(text) | Value::Path(text, _)) = value;
                    self.item(*level, &format!("{name}: {text}"));
                }
                Block::Table {
                    table,
                    is_collapsed,
                } => self.table(table, *is_collapsed, usize::MAX),
                Block::Drawing { draw, .. } => {
                    let lines = Vec::from_iter(draw(WIDTH).into_iter().map(|(_, line)| line));
                    if !lines.is_empty() {
                        self.add(&code_block("text", &lines.join("\n")));
                    }
                }
                Block::Listing { title, text, .. } => {
                    let text = Vec::from_iter(text.lines().map(sanitize)).join("\n");
                    self.add(&format!(
                        "{}{}</details>\n\n",
                        details(title),
                        code_block("text", &text)
                    ));
                }
            }
        }
        self.end_list();
    }

    fn item(&mut self, level: usize, text: &str) {
        // An item that is indented beyond its list would be code.
        let depth = self.levels.partition_point(|&open| open < level);
        let (indent, mut item) = ("  ".repeat(depth), String::new());
        // A further line that is indented, or has a bar as its margin, quotes a program's output.
        let lines = Vec::from_iter(text.lines().enumerate());
        let is_quote =
            |&(index, line): &(usize, &str)| index > 0 && line.starts_with([' ', '\t', '|']);
        for chunk in lines.chunk_by(|one, next| is_quote(one) == is_quote(next)) {
            let lines = chunk.iter().map(|(_, line)| *line);
            let block = if is_quote(&chunk[0]) {
                code_block("text", &Vec::from_iter(lines.map(sanitize)).join("\n"))
            } else {
                Vec::from_iter(lines.map(escaped)).join("<br>")
            };
            for line in block.trim_end_matches('\n').split('\n') {
                let marker = if item.is_empty() { '-' } else { ' ' };
                item += &format!("{indent}{marker} {line}\n");
            }
        }
        if item.is_empty() {
            return;
        }
        if self.add(&escape_ci_commands(&item)) {
            self.levels.truncate(depth);
            self.levels.push(level);
        }
    }

    fn end_list(&mut self) {
        let is_open = !std::mem::take(&mut self.levels).is_empty();
        self.text.extend(is_open.then_some('\n'));
    }

    /// Adds a table's rows until the text has `until` bytes.
    pub fn table(&mut self, table: &ReportTable, is_collapsed: bool, until: usize) {
        let (start, end) = match table.title {
            title if is_collapsed => (details(title), "\n</details>\n\n"),
            "" => (String::new(), "\n"),
            title => (format!("**{title}**\n\n"), "\n"),
        };
        let rules = (0..table.header.len()).map(|column| {
            if table.right.contains(&column) {
                "|---:"
            } else {
                "|---"
            }
        });
        let header = format!(
            "{start}| {} |\n{}|\n",
            table.header.join(" | "),
            String::from_iter(rules)
        );
        let until = until.min(self.max_bytes.saturating_sub(end.len()));
        if self.text.len() + header.len() > until {
            self.omitted += table.rows.len();
            return;
        }
        self.text.push_str(&header);
        for row in &table.rows {
            let row = String::from_iter(row.iter().map(cell)) + "|\n";
            if self.text.len() + row.len() <= until {
                self.text.push_str(&row);
            } else {
                self.omitted += 1;
            }
        }
        self.text.push_str(end);
    }

    pub fn finish(mut self) -> String {
        if self.omitted > 0 {
            let items = count(self.omitted as u64, "item");
            self.text +=
                &format!("Omitted for size: {items}. Each run's report.html has everything.\n\n");
        }
        self.text
    }
}

fn details(title: &str) -> String {
    format!("<details><summary>{}</summary>\n\n", escaped(title))
}

fn cell(cell: &TableCell) -> String {
    let mark = match cell.tone {
        Tone::Bad => "❌ ",
        Tone::Doubt => "⚠️ ",
        Tone::Plain | Tone::Good | Tone::Faint | Tone::Accent => "",
    };
    format!("| {mark}{} ", escaped(&cell.text))
}

pub(in crate::report) fn mark(verdict: Verdict) -> &'static str {
    match verdict.tone() {
        Tone::Good => "✅",
        Tone::Bad => "❌",
        _ => "⚠️",
    }
}

/// A code block whose fence is longer than any run of backticks in the text.
fn code_block(language: &str, text: &str) -> String {
    let longest = text
        .split(|c| c != '`')
        .map(str::len)
        .max()
        .unwrap_or_default();
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}{language}\n{text}\n{fence}\n\n")
}

/// Escapes text so that nothing in it is markup or ends a table cell.
fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in sanitize(text).chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '~' | '#' | '!' | '$' => {
                out.push('\\');
                out.push(c);
            }
            _ => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_of_one_level_are_siblings() {
        let (mut blocks, mut page) = (Blocks::default(), MarkdownWriter::new(1000));
        for (level, text) in [(1, "a"), (2, "b"), (1, "c")] {
            blocks.text(level, text);
        }
        page.write(&blocks);
        assert_eq!(page.finish(), "- a\n  - b\n- c\n\n");
    }
}
