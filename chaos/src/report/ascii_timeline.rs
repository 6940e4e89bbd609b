//! ASCII timeline of the operations involved in a violation, with one lane per client.

use paxosctl_judge::linearizability::{LinearizedOp, OpSummary, ViolationWindow, WindowOp};

use super::document::{Blocks, plain_lines};
use super::imported::ascii::render_ascii;
use super::text::{count, timestamp};
use crate::saved::result::{OperationRow, Violation};
use crate::workload::Outcome;

/// Indeterminate operations beyond this rank are only counted. After an outage, each client has one.
const NEAREST: u32 = 6;

/// Renders lines of at most `width` columns where possible. Empty for a single operation, which the message fully
/// describes.
pub(crate) fn render_timeline(violation: &Violation, width: usize) -> Vec<String> {
    if violation.operations.len() < 2 {
        return Vec::new();
    }
    let is_linearization = violation.operations.iter().any(|row| row.stuck);
    let (mut rows, mut omitted) = (Vec::new(), 0);
    for row in &violation.operations {
        match is_linearization
            && row.nearness >= NEAREST
            && row.typed_outcome() == Some(Outcome::Unknown)
        {
            true => omitted += 1,
            false => rows.push(row.clone()),
        }
    }
    let text = render_ascii(&to_window(&rows), "client", width);
    let remark = (omitted > 0).then(|| {
        format!(
            "Not shown: {} without a response.",
            count(omitted, "operation")
        )
    });
    text.lines().map(str::to_owned).chain(remark).collect()
}

pub(super) fn add_timeline(out: &mut Blocks, level: usize, violation: &Violation) {
    let violation = violation.clone();
    out.drawing(level, None, move |width| {
        plain_lines(&render_timeline(&violation, width).join("\n"))
    });
}

fn to_window(rows: &[OperationRow]) -> ViolationWindow {
    ViolationWindow {
        key: None,
        operations: rows.iter().map(window_op).collect(),
        stuck: rows.iter().position(|row| row.stuck),
        fitted: None,
        left_out: 0,
        state: String::new(),
    }
}

fn window_op(row: &OperationRow) -> WindowOp {
    let is_unknown = row.typed_outcome() == Some(Outcome::Unknown);
    let has_failed = row.typed_outcome() == Some(Outcome::Fail);
    // An indeterminate operation may take effect after its timeout too.
    let returned_at_us = row.returned_us.filter(|_| !is_unknown);
    let operation = OpSummary {
        process: row.client.clone(),
        what: match has_failed {
            true => format!("{} (failed)", row.what),
            false => row.what.clone(),
        },
        called_line: 0,
        returned_line: None,
        unknown: is_unknown,
        whole: None,
        failed: has_failed,
        // At the same time, calls come before returns.
        called: row.called_us.saturating_mul(2),
        returned: returned_at_us.map(|at_us| at_us.saturating_mul(2).saturating_add(1)),
        called_time: Some(timestamp(row.called_us)),
        returned_time: returned_at_us.map(timestamp),
    };
    WindowOp {
        placed: LinearizedOp {
            place: row
                .place
                .and_then(|position| usize::try_from(position).ok()),
            operation,
            state: None,
        },
        state_before: None,
        rank: row.nearness as usize,
    }
}
