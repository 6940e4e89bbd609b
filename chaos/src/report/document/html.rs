//! Writes documents as HTML without scripts.

use std::path::{Path, PathBuf};

use super::{Block, Blocks, Document, Value};
use crate::report::html::{escaped, relative_url, static_page, table_markup};
use crate::report::table::{ReportTable, Tone};
use crate::report::text::sanitize;

/// The width of a drawing that has no figure, in columns.
const WIDTH: usize = 140;

/// Gives the path of a saved file relative to the page.
pub(in crate::report) type Linker<'a> = &'a dyn Fn(&Path) -> Option<PathBuf>;

impl Document {
    /// A page in the design of a run's page.
    pub fn html(&self, link: Linker) -> String {
        let (class, label, facts) = (
            self.headline.verdict.tone().class(),
            self.headline.label,
            &self.headline.facts,
        );
        let header = format!(
            "<div class=\"line\"><span class=\"verdict {class}\">{label}</span><h1>{}</h1><span class=\"faint\">{}</span></div>{}",
            text(&facts[0]),
            text(&facts[1..].join(" · ")),
            self.summary.html(link)
        );
        let (pointers, command) = (self.pointers.html(link), code(&self.command));
        let body = format!(
            "{}<section>{pointers}<p>run again: {command}</p></section>\n",
            self.body.sections(link)
        );
        static_page(&format!("{label}: {}", facts.join(" · ")), &header, &body)
    }
}

impl Blocks {
    pub(in crate::report) fn sections(&self, link: Linker) -> String {
        let sections = self
            .0
            .chunk_by(|_, next| !matches!(next, Block::Section(..)));
        let section = |blocks: &[Block]| {
            let class = match blocks[0] {
                Block::Section(_, Tone::Bad | Tone::Doubt) => " class=\"finding\"",
                _ => "",
            };
            format!("<section{class}>{}</section>\n", markup(blocks, link))
        };
        sections.map(section).collect()
    }

    pub(in crate::report) fn html(&self, link: Linker) -> String {
        markup(&self.0, link)
    }
}

fn markup(blocks: &[Block], link: Linker) -> String {
    let is_field = |block: &Block| matches!(block, Block::Field { .. });
    let groups = blocks.chunk_by(|one, next| is_field(one) && is_field(next));
    let group = |group: &[Block]| {
        let markup = String::from_iter(group.iter().map(|block| element(block, link)));
        if is_field(&group[0]) {
            format!("<table class=\"fields\">{markup}</table>")
        } else {
            markup
        }
    };
    groups.map(group).collect()
}

fn element(block: &Block, link: Linker) -> String {
    match block {
        Block::Section(title, Tone::Bad) => {
            format!("<div class=\"damage\"><h2>{}</h2></div>", text(title))
        }
        Block::Section(title, Tone::Doubt) => format!(
            "<div class=\"damage unclaimed\"><h2>{}</h2></div>",
            text(title)
        ),
        Block::Section(title, _) => format!("<h2>{}</h2>", text(title)),
        Block::Heading(title) => format!("<h3>{}</h3>", text(title)),
        Block::Text { level, text } => format!(
            "<p class=\"remark\" style=\"margin-left:{level}em\">{}</p>\n",
            prose(text)
        ),
        Block::Field { name, value, .. } => {
            let value = match value {
                Value::Text(value) => prose(value),
                Value::Command(command) => code(command),
                Value::Path(name, file) => link(file).map_or_else(
                    || text(name),
                    |path| format!("<a href=\"{}\">{}</a>", relative_url(&path), text(name)),
                ),
            };
            format!("<tr><th>{name}</th><td>{value}</td></tr>")
        }
        Block::Table { table, .. } => titled_table(table),
        Block::Drawing { draw, figure, .. } => figure.clone().unwrap_or_else(|| {
            let lines = Vec::from_iter(draw(WIDTH).into_iter().map(|(_, line)| line));
            String::from_iter(
                (!lines.is_empty()).then(|| format!("<pre>{}</pre>", text(&lines.join("\n")))),
            )
        }),
        Block::Listing {
            title,
            text: listing,
            is_collapsed,
        } => {
            let state = if *is_collapsed { "" } else { " open" };
            format!(
                "<details{state}><summary>{}</summary><pre>{}</pre></details>",
                text(title),
                text(listing)
            )
        }
    }
}

fn titled_table(table: &ReportTable) -> String {
    let rows = table
        .rows
        .iter()
        .map(|row| Vec::from_iter(row.iter().map(|cell| (cell.tone, text(&cell.text)))));
    let markup = table_markup(&table.header, &table.right, rows);
    format!(
        "<h3>{}</h3><div class=\"series\">{markup}</div>",
        table.title
    )
}

/// Escapes text, and keeps its line breaks.
pub(in crate::report) fn text(text: &str) -> String {
    Vec::from_iter(text.lines().map(|line| escaped(&sanitize(line)))).join("<br>")
}

fn code(command: &str) -> String {
    format!("<code>{}</code>", text(command))
}

/// Like [`text`], with the spans between backticks as code.
fn prose(mut rest: &str) -> String {
    let mut out = String::new();
    while let Some((before, after)) = rest.split_once('`')
        && let Some((span, after)) = after.split_once('`')
    {
        out += &(text(before) + &code(span));
        rest = after;
    }
    out + &text(rest)
}

impl Tone {
    pub(in crate::report) fn class(self) -> &'static str {
        match self {
            Tone::Plain | Tone::Accent => "",
            Tone::Good => "good",
            Tone::Doubt => "doubt",
            Tone::Bad => "bad",
            Tone::Faint => "faint",
        }
    }
}
