//! Script-free HTML report of a checked history. All content from the history is escaped where it is inserted.
//!
//! The page's content security policy forbids scripts, so nothing in a history can become a script.

use std::fmt::Write;

use paxosctl_judge::OrderBy;
use paxosctl_judge::linearizability::{LinearizedOp, ViolationWindow, WindowOp};

use super::phrases;
use super::svg::{SvgTimeline, picture, row_anchor};
use crate::report::document::Document;
use crate::report::html::{escaped, fill};
use crate::report::text::sanitize;

const PAGE: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");

/// Maximum width at which a diagram is legible in print, in pixels.
const PRINT_WIDTH: u32 = 900;

pub(super) fn page(document: Document) -> String {
    let Document {
        headline,
        mut summary,
        body,
        command,
        ..
    } = document;
    summary.append(body);
    let (mut page, file) = (String::new(), &headline.facts[0]);
    fill(
        &mut page,
        PAGE,
        &[
            ("title", &text(&format!("{} {file}", headline.label))),
            ("style", STYLE),
            ("tone", headline.verdict.tone().class()),
            ("verdict", headline.label),
            ("file", &text(file)),
            ("facts", &text(&headline.facts[1..].join(" · "))),
            ("sections", &summary.sections(&|_| None)),
            ("command", &text(&command)),
        ],
    );
    page
}

pub(super) fn text(text: &str) -> String {
    escaped(&sanitize(text))
}

/// The diagram, its legend and the table of its operations. `number` tells it from the others of its page.
pub fn timeline(window: &ViolationWindow, number: usize) -> String {
    let mut markup = String::new();
    let out = &mut markup;
    let whole = picture(window, usize::MAX, number);
    let id = format!("v{number}");
    if width(&whole) <= PRINT_WIDTH {
        figure(out, window, &whole, &id, "");
    } else {
        figure(out, window, &whole, &id, "on-screen");
        let fewer = (1..whole.operations).rev();
        let mut fewer = fewer.map(|max_ops| picture(window, max_ops, number));
        if let Some(small) = fewer.find(|picture| width(picture) <= PRINT_WIDTH) {
            figure(out, window, &small, &format!("{id}p"), "on-paper");
        }
    }
    legend(out, window);
    rows(out, window, number);
    markup
}

/// Appends the legend for the colours that occur.
fn legend(out: &mut String, window: &ViolationWindow) {
    let others = |op: &&WindowOp| window.stuck.is_none() || op.rank > 0;
    let any = |is: fn(&LinearizedOp) -> bool| {
        let mut others = window.operations.iter().filter(others);
        others.any(|op| is(&op.placed))
    };
    let keys = [
        (
            any(|placed| placed.place.is_some()),
            "placed",
            "linearized, in the numbered order",
        ),
        (
            any(|placed| placed.place.is_none() && !placed.operation.failed),
            "loose",
            "not linearized",
        ),
        (
            any(|placed| placed.operation.unknown),
            "open",
            "indeterminate: may take effect at any later time, or never",
        ),
        (
            any(|placed| placed.operation.failed),
            "failed",
            "failed: no effect",
        ),
        (
            window.fitted.is_some(),
            "needed",
            "state that the operation requires",
        ),
    ];
    out.push_str("<p class=\"faint\">");
    for (_, class, caption) in keys.into_iter().filter(|(occurs, ..)| *occurs) {
        let _ = write!(out, "<span class=\"key {class}\"></span>{caption}");
    }
    out.push_str("</p>\n");
}

fn width(picture: &SvgTimeline) -> u32 {
    picture.widths.0 + picture.widths.1
}

fn figure(
    out: &mut String,
    window: &ViolationWindow,
    picture: &SvgTimeline,
    id: &str,
    class: &str,
) {
    // If the diagram is wider than the paper, both parts are scaled by the same factor.
    let (names, bars) = picture.widths;
    let whole = f64::from(width(picture));
    let _ = writeln!(
        out,
        "<style>@media print {{ #{id} {{ max-width: {whole}px; }} #{id} > svg {{ width: {:.3}%; }} \
         #{id} > div {{ width: {:.3}%; }} }}</style>",
        f64::from(names) * 100.0 / whole,
        f64::from(bars) * 100.0 / whole
    );
    let _ = write!(
        out,
        "<figure class=\"{class}\"><div class=\"picture\" id=\"{id}\">{}<div>{}</div></div>\n\
         <figcaption class=\"faint\">Invocations and completions in order from left to right, not to scale.",
        picture.names, picture.bars
    );
    if let Some(omitted) = phrases::omitted_note(window, picture.operations) {
        let _ = write!(out, " {}", text(&omitted));
    }
    out.push_str("</figcaption></figure>\n");
}

/// Appends a table of the drawn operations: the linearized operations in order, then the rest.
fn rows(out: &mut String, window: &ViolationWindow, number: usize) {
    let is_stuck = |op: &WindowOp| window.stuck.is_some() && op.rank == 0;
    let mut rows: Vec<&WindowOp> = window.operations.iter().collect();
    rows.order_by(|op| {
        let position = op.placed.place;
        (is_stuck(op), position.is_none(), position)
    });
    out.push_str(
        "<div class=\"scroll\"><table>\n<thead><tr><th>order</th><th>process</th><th>operation</th><th>invoked</th>\
         <th>completed</th><th>resulting state</th></tr></thead>\n<tbody>\n",
    );
    for row in rows {
        let placed = &row.placed;
        let operation = &placed.operation;
        let order = match placed.place {
            _ if is_stuck(row) => "✗".to_string(),
            Some(position) => position.to_string(),
            None => "–".to_string(),
        };
        let _ = writeln!(
            out,
            "<tr id=\"{}\"><td>{order}</td><td>{}</td><td title=\"{}\">{}</td><td>{}</td><td>{}</td>\
             <td>{}</td></tr>",
            row_anchor(number, row.rank),
            text(&operation.process),
            text(phrases::full_text(operation)),
            text(&operation.what),
            phrases::called(operation),
            phrases::returned(operation),
            text(placed.state.as_deref().unwrap_or_default())
        );
    }
    out.push_str("</tbody>\n</table></div>\n");
}
