//! The earlier operation that a wrong response contradicts, such as the write that a stale read missed.
//!
//! A single write is often lost in its own processing, long before a fault exposes that. The lines that were logged meanwhile may be
//! routine, such as that of a compaction, so the ranking would not pick them.

use super::{event, log_event};
use crate::name::server_of;
use crate::report::logs::Logs;
use crate::report::phrases::response_time;
use crate::saved::result::{KeyEvent, KeyEventKind, OperationRow, Violation};
use crate::workload::Outcome;

/// The operation's response, and the last line that its server logged while it was pending.
pub(super) fn events(violation: &Violation, logs: &Logs) -> Vec<KeyEvent> {
    let Some((row, returned_us)) = contradicted(&violation.operations) else {
        return Vec::new();
    };
    let server = row.server.as_deref().map(server_of);
    let pending = super::signed(row.called_us, returned_us + 1);
    let line = logs
        .lines
        .iter()
        .rfind(|it| pending.contains(&it.at_us) && server == Some(&logs.sources[it.source].node));
    let text = format!(
        "earlier response{}, {}: {}",
        server.map_or_else(String::new, |it| format!(", from {it}")),
        response_time(row.called_us, returned_us),
        row.what
    );
    let response = event(
        returned_us,
        KeyEventKind::Violation,
        &violation.property,
        &text,
    );
    line.map(|it| log_event(logs, it))
        .into_iter()
        .chain([response])
        .collect()
}

/// The most relevant operation that succeeded before the wrong one began, with the time of its response.
fn contradicted(rows: &[OperationRow]) -> Option<(&OperationRow, u64)> {
    let wrong = rows
        .iter()
        .max_by_key(|it| (it.stuck, it.nearness == 0, it.called_us))?;
    let succeeded = rows
        .iter()
        .filter(|it| it.typed_outcome() == Some(Outcome::Ok));
    succeeded
        .filter_map(|it| Some((it, it.returned_us.filter(|us| *us < wrong.called_us)?)))
        .min_by_key(|it| it.0.nearness)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_concurrent_or_failed_operation_is_not_contradicted() {
        let rows = [
            (50, "ok"),
            (45, "ok"),
            (30, "fail"),
            (20, "ok"),
            (5, "ok"),
            (70, "ok"),
        ];
        let rows = Vec::from_iter(
            rows.iter()
                .zip(0..)
                .map(|(&(called_us, outcome), nearness)| OperationRow {
                    called_us,
                    returned_us: Some(called_us + 9),
                    outcome: outcome.to_owned(),
                    stuck: nearness == 0,
                    nearness,
                    ..OperationRow::default()
                }),
        );
        assert_eq!(contradicted(&rows), Some((&rows[3], 29)));
    }

    #[test]
    fn a_second_grant_contradicts_the_first_although_a_release_follows() {
        let rows = [(10, 1), (50, 0), (60, 2)].map(|(called_us, nearness)| OperationRow {
            called_us,
            returned_us: Some(called_us + 1),
            outcome: "ok".to_owned(),
            nearness,
            ..OperationRow::default()
        });
        assert_eq!(contradicted(&rows), Some((&rows[0], 11)));
    }
}
