//! Script-free HTML pages of tables, which fit a phone: on a narrow screen each row becomes a block.

use std::fmt::Write;
use std::path::Path;

use super::{STYLE, escaped, fill};
use crate::report::table::Tone;
use crate::report::text::sanitize;
use crate::saved::result::Verdict;

const PAGE: &str = include_str!("page/index.html");

/// The content of a table cell: text and links.
#[derive(Debug, Clone, Default)]
pub struct HtmlCell {
    markup: String,
}

impl HtmlCell {
    /// A cell that shows this text literally.
    pub fn text(text: impl AsRef<str>) -> HtmlCell {
        let markup = escaped(&sanitize(text.as_ref()));
        HtmlCell { markup }
    }

    /// A link to a file, whose path is relative to the page.
    pub fn link(text: impl AsRef<str>, file: &Path) -> HtmlCell {
        let (url, text) = (relative_url(file), HtmlCell::text(text).markup);
        let markup = format!("<a href=\"{url}\">{text}</a>");
        HtmlCell { markup }
    }

    /// A comma-separated list.
    pub fn list(items: impl IntoIterator<Item = HtmlCell>) -> HtmlCell {
        let items: Vec<String> = items.into_iter().map(|item| item.markup).collect();
        let markup = items.join(", ");
        HtmlCell { markup }
    }
}

/// A page of tables whose cells may be links.
#[derive(Debug, Default)]
pub struct HtmlTables {
    sections: String,
}

impl HtmlTables {
    /// Appends a table, or the text `if_empty` if it has no rows. A row's verdict colours its first cell.
    pub fn add(
        &mut self,
        title: &str,
        header: &[&str],
        rows: Vec<(Verdict, Vec<HtmlCell>)>,
        if_empty: &str,
    ) {
        let out = &mut self.sections;
        let _ = write!(out, "<section class=\"series\"><h2>{}</h2>", escaped(title));
        if rows.is_empty() {
            let _ = writeln!(out, "<p>{}</p></section>", escaped(if_empty));
            return;
        }
        let rows = rows.into_iter().map(|(verdict, cells)| {
            let tones = std::iter::once(verdict.tone()).chain(std::iter::repeat(Tone::Plain));
            Vec::from_iter(tones.zip(cells.into_iter().map(|cell| cell.markup)))
        });
        let _ = writeln!(out, "{}</section>", table_markup(header, &[], rows));
    }

    /// Renders the page under this title.
    pub fn render(&self, title: &str) -> String {
        static_page(
            title,
            &format!("<h1>{}</h1>", escaped(title)),
            &self.sections,
        )
    }
}

/// A table whose cells are markup. `right` are its numeric columns.
pub(in crate::report) fn table_markup(
    header: &[&str],
    right: &[usize],
    rows: impl Iterator<Item = Vec<(Tone, String)>>,
) -> String {
    let cell =
        |element: &str, column: usize, tone: Tone, markup: &str| match if right.contains(&column) {
            "right"
        } else {
            tone.class()
        } {
            "" => format!("<{element}>{markup}</{element}>"),
            class => format!("<{element} class=\"{class}\">{markup}</{element}>"),
        };
    // On a phone, the style sheet puts these labels before the cells.
    let labels = (1..).zip(header).map(|(column, name)| {
        let label = String::from_iter(name.chars().filter(|c| c.is_alphanumeric() || *c == ' '));
        format!("--c{column}:'{label}: ';")
    });
    let names = header
        .iter()
        .enumerate()
        .map(|(column, name)| cell("th", column, Tone::Plain, &escaped(name)));
    let rows = rows.map(|row| {
        let cells = row
            .iter()
            .enumerate()
            .map(|(column, (tone, markup))| cell("td", column, *tone, markup));
        format!("<tr>{}</tr>\n", String::from_iter(cells))
    });
    let (labels, names, rows) = (
        String::from_iter(labels),
        String::from_iter(names),
        String::from_iter(rows),
    );
    format!(
        "<table style=\"{labels}\"><thead><tr>{names}</tr></thead><tbody>\n{rows}</tbody></table>"
    )
}

/// A page without a script. The title is text; the header and the sections are markup.
pub(in crate::report) fn static_page(title: &str, header: &str, sections: &str) -> String {
    let (mut page, title) = (String::new(), escaped(title));
    let values = [
        ("title", &*title),
        ("style", STYLE),
        ("header", header),
        ("sections", sections),
    ];
    fill(&mut page, PAGE, &values);
    page
}

/// Percent-encodes a path as a relative URL, so that nothing in it is read as a scheme, query or escape.
pub(in crate::report) fn relative_url(path: &Path) -> String {
    let mut url = String::from("./");
    for &byte in path.as_os_str().as_encoded_bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'/' => {
                url.push(char::from(byte));
            }
            _ => {
                let _ = write!(url, "%{byte:02X}");
            }
        }
    }
    url
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_only_ever_a_path() {
        let url = |path: &str| relative_url(Path::new(path));
        assert_eq!(url("../a b/r-a-s7.html"), "./../a%20b/r-a-s7.html");
        assert_eq!(
            url("javascript:x?#%\"ü"),
            "./javascript%3Ax%3F%23%25%22%C3%BC"
        );
    }
}
