//! Renders a sequence diagram: one lane per node and one arrow per message, with time running downwards. Plain SVG
//! without scripts; all text is escaped.

use std::fmt::Write;

use paxosctl_judge::OrderBy;
use paxosctl_text::{count, sanitize};

use super::text::{describe_event, format_step};
use super::{MessageOutcome, Sequence, TraceEvent};
use crate::report::escaped;
use crate::system::ServerNames;

/// Sizes in pixels: between two lanes, between two steps, and above the first step.
const LANE_WIDTH: usize = 150;
const ROW_HEIGHT: usize = 22;
const HEADER_HEIGHT: usize = 40;
/// Width of the timestamp column.
const LEFT_MARGIN: usize = 120;
/// Number of characters that fit next to an arrow.
const MAX_LABEL_CHARS: usize = 60;

/// Renders the HTML section that contains the diagram.
pub fn section(sequence: &Sequence) -> String {
    let left_out = match sequence.left_out {
        0 => String::new(),
        steps => format!("; {} left out", count(steps as u64, "step")),
    };
    format!(
        "<section id=\"sequence\"><div class=\"line bar\"><h2>Sequence</h2>\
         <span class=\"faint\">what led to the first violation{left_out}</span></div>\
         <div class=\"scroll\">{}</div></section>",
        diagram(sequence)
    )
}

/// Renders the diagram as an `svg` element.
pub fn diagram(sequence: &Sequence) -> String {
    let lanes = lanes(sequence);
    let marked = sequence
        .steps
        .partition_point(|step| step.at_us <= sequence.at_us);
    let (width, height) = (
        LEFT_MARGIN + lanes.len() * LANE_WIDTH + 300,
        HEADER_HEIGHT + (sequence.steps.len() + 2) * ROW_HEIGHT,
    );
    let mut out = format!(
        "<svg class=\"sequence\" role=\"img\" aria-label=\"sequence of messages\" width=\"{width}\" \
         height=\"{height}\" viewBox=\"0 0 {width} {height}\" font-size=\"11\" \
         font-family=\"ui-monospace, monospace\" fill=\"currentColor\" stroke=\"none\">"
    );
    for (number, name) in lanes.iter().enumerate() {
        let x = lane_x(number);
        let _ = write!(
            out,
            "<text x=\"{x}\" y=\"16\" text-anchor=\"middle\" font-weight=\"bold\">{}</text>\
             <line x1=\"{x}\" y1=\"24\" x2=\"{x}\" y2=\"{}\" stroke=\"currentColor\" \
             stroke-opacity=\"0.25\"/>",
            escaped(&sanitize(name)),
            height - ROW_HEIGHT
        );
    }
    for (number, step) in sequence.steps.iter().enumerate() {
        if number == marked {
            violation(&mut out, sequence, row_y(number), width);
        }
        let y = row_y(number + usize::from(number >= marked));
        let label = escaped(&sanitize(&format_step(step)));
        let _ = write!(
            out,
            "<g><title>{:.6} s: {label}</title><text x=\"4\" y=\"{}\" fill-opacity=\"0.6\">{:.6}</text>",
            step.at_us as f64 / 1e6,
            y + 4,
            step.at_us as f64 / 1e6
        );
        match &step.what {
            TraceEvent::Sent {
                from,
                to,
                message,
                fate,
                ..
            } => arrow(
                &mut out,
                node_x(&lanes, from),
                node_x(&lanes, to),
                y,
                message,
                *fate,
            ),
            TraceEvent::Event { node, event } => {
                let text = describe_event(event);
                dot(&mut out, (node_x(&lanes, node), y), "currentColor", &text);
            }
            TraceEvent::Ended { node, status } => {
                dot(&mut out, (node_x(&lanes, node), y), "#d33", status)
            }
            TraceEvent::Action { words } => {
                let _ = write!(
                    out,
                    "<rect class=\"action\" x=\"{LEFT_MARGIN}\" y=\"{}\" width=\"{}\" height=\"16\" \
                     fill=\"#fa3\" fill-opacity=\"0.2\"/><text x=\"{}\" y=\"{}\">{}</text>",
                    y - 8,
                    lanes.len() * LANE_WIDTH,
                    LEFT_MARGIN + 6,
                    y + 4,
                    cut(&escaped(&sanitize(words)))
                );
            }
        }
        out.push_str("</g>");
    }
    if marked == sequence.steps.len() {
        violation(&mut out, sequence, row_y(marked), width);
    }
    out.push_str("</svg>");
    out
}

fn violation(out: &mut String, sequence: &Sequence, y: usize, width: usize) {
    let _ = write!(
        out,
        "<g class=\"violation\"><line x1=\"0\" y1=\"{y}\" x2=\"{width}\" y2=\"{y}\" stroke=\"#d33\" \
         stroke-width=\"2\"/><text x=\"4\" y=\"{}\" fill=\"#d33\" font-weight=\"bold\">{}</text></g>",
        y - 4,
        escaped(&sanitize(&sequence.violation))
    );
}

fn dot(out: &mut String, (x, y): (usize, usize), colour: &str, text: &str) {
    let _ = write!(
        out,
        "<circle class=\"event\" cx=\"{x}\" cy=\"{y}\" r=\"3\" fill=\"{colour}\"/>\
         <text x=\"{}\" y=\"{}\" fill=\"{colour}\">{}</text>",
        x + 7,
        y + 4,
        cut(&escaped(&sanitize(text)))
    );
}

fn arrow(
    out: &mut String,
    from: usize,
    to: usize,
    y: usize,
    message: &str,
    outcome: MessageOutcome,
) {
    let arrives = matches!(outcome, MessageOutcome::Arrives { .. });
    // The arrow of a lost message stops halfway.
    let end = if arrives { to } else { (from + to) / 2 };
    let colour = if arrives { "currentColor" } else { "#d33" };
    let _ = write!(
        out,
        "<line class=\"message\" x1=\"{from}\" y1=\"{y}\" x2=\"{end}\" y2=\"{y}\" stroke=\"{colour}\"/>"
    );
    let tip = if to > from {
        end.saturating_sub(6)
    } else {
        end + 6
    };
    let head = match arrives {
        true => format!("M{tip} {} L{end} {y} L{tip} {}", y - 3, y + 3),
        false => format!(
            "M{} {} L{} {} M{} {} L{} {}",
            end - 4,
            y - 4,
            end + 4,
            y + 4,
            end - 4,
            y + 4,
            end + 4,
            y - 4
        ),
    };
    let class = if arrives { "head" } else { "lost" };
    let _ = write!(
        out,
        "<path class=\"{class}\" d=\"{head}\" fill=\"none\" stroke=\"{colour}\"/>\
         <text x=\"{}\" y=\"{}\" fill=\"{colour}\">{}</text>",
        from.min(to) + 8,
        y - 3,
        cut(&escaped(&sanitize(message)))
    );
}

/// Lane names in order: the balancer, the servers (s1, or n1 for Maelstrom), then any other nodes.
fn lanes(sequence: &Sequence) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    let mut add = |name: &String| {
        if !names.contains(name) {
            names.push(name.clone());
        }
    };
    for step in &sequence.steps {
        match &step.what {
            TraceEvent::Sent { from, to, .. } => {
                add(from);
                add(to);
            }
            TraceEvent::Event { node, .. } | TraceEvent::Ended { node, .. } => add(node),
            TraceEvent::Action { .. } => {}
        }
    }
    let server = |name: &str| {
        let number = ServerNames::FromS1.number(name);
        number.or_else(|| ServerNames::FromN0.number(name))
    };
    let rank = |name: &String| match (name.as_str(), server(name)) {
        ("balancer", _) => (0, 0),
        (_, Some(number)) => (1, number),
        (_, None) => (2, 0),
    };
    names.order_by(|name| (rank(name), name.clone()));
    names
}

fn lane_x(number: usize) -> usize {
    LEFT_MARGIN + LANE_WIDTH / 2 + number * LANE_WIDTH
}

fn node_x(lanes: &[String], name: &str) -> usize {
    lane_x(lanes.iter().position(|lane| lane == name).unwrap_or(0))
}

fn row_y(number: usize) -> usize {
    HEADER_HEIGHT + (number + 1) * ROW_HEIGHT
}

/// Truncates escaped text to the label width without splitting an entity.
fn cut(text: &str) -> String {
    if text.chars().count() <= MAX_LABEL_CHARS {
        return text.to_owned();
    }
    let cut: String = text.chars().take(MAX_LABEL_CHARS - 1).collect();
    match cut.rfind('&') {
        Some(at) if !cut[at..].contains(';') => format!("{}…", &cut[..at]),
        _ => format!("{cut}…"),
    }
}
