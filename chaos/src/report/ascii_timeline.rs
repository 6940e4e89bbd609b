//! ASCII timeline of the operations involved in a violation, with one lane per client.

use paxosctl_judge::linearizability::{LinearizedOp, OpSummary, ViolationWindow, WindowOp};

use super::imported::ascii::render_ascii;
use super::text::timestamp;
use crate::result::{OperationRow, Violation};
use crate::workload::Outcome;

/// Renders lines of at most `width` columns where possible. Empty for a single operation, which the message fully
/// describes.
pub(crate) fn render_timeline(violation: &Violation, width: usize) -> Vec<String> {
    if violation.operations.len() < 2 {
        return Vec::new();
    }
    let text = render_ascii(&to_window(&violation.operations), "client", width);
    text.lines().map(str::to_owned).collect()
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
