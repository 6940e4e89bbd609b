//! The observed calls in reports: their table, who calls whom, and notes on what could not be decoded.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::document::{Blocks, Verbosity};
use super::table::{ReportTable, TableCell, Tone, toned_cell};
use super::text::{count, grouped, sanitize, time};
use crate::saved::record::{CallLevel, CallOrigin, CallOutcome};
use crate::saved::result::{CallPeriod, CallRow, RunResult};

/// The rows of a brief report.
const MAX_BRIEF_ROWS: usize = 4;
/// The rows of a verbose report, and of Markdown.
const MAX_ROWS: usize = 200;
/// The codes of one outcome in a cell, and the streams in a note.
const MAX_EXAMPLES: usize = 3;

/// Adds the table. `is_terse` leaves out the rows whose calls were all served.
pub(super) fn add_to(out: &mut Blocks, result: &RunResult, verbosity: Verbosity, is_terse: bool) {
    let (limit, remedy) = match verbosity {
        Verbosity::Brief => (MAX_BRIEF_ROWS, "`--verbose`"),
        Verbosity::Full | Verbosity::Page => (MAX_ROWS, "`--report json`"),
    };
    let rows = result
        .calls
        .iter()
        .filter(|row| !is_terse || row.unserved() > 0);
    let table = table_of(result, rows.take(limit));
    let omitted = result.calls.len() - table.rows.len();
    let is_cut = omitted > 0 && !table.rows.is_empty();
    out.table(table, true);
    if is_cut {
        out.text(
            0,
            format!(
                "{remedy} shows {} of calls",
                count(omitted as u64, "more kind")
            ),
        );
    }
}

/// The table of a page.
pub(super) fn table(result: &RunResult) -> ReportTable {
    table_of(result, result.calls.iter())
}

fn table_of<'a>(result: &RunResult, rows: impl Iterator<Item = &'a CallRow>) -> ReportTable {
    let has_faults = result
        .calls
        .iter()
        .any(|row| !row.during.counts.is_empty() || !row.after.counts.is_empty());
    let periods: &[&str] = if has_faults {
        &["before the faults", "during", "after"]
    } else {
        &["calls"]
    };
    let cells = |row: &CallRow| {
        let labels = [caller(row), address(row), row.name.clone()];
        let labels = labels.iter().map(|text| toned_cell(text, Tone::Plain));
        labels
            .chain(
                row.periods()
                    .into_iter()
                    .take(periods.len())
                    .map(period_cell),
            )
            .collect()
    };
    ReportTable {
        title: "Calls and their median latency",
        header: [&["caller", "callee", "name"], periods].concat(),
        right: Vec::new(),
        wraps: (2..3 + periods.len()).collect(),
        rows: rows.map(cells).collect(),
    }
}

/// Checks run on the same host as the load.
fn caller(row: &CallRow) -> String {
    match row.origin {
        CallOrigin::Check => format!("{} (check)", row.caller),
        CallOrigin::Load | CallOrigin::Client | CallOrigin::Node => row.caller.clone(),
    }
}

fn address(row: &CallRow) -> String {
    format!("{}:{}", row.callee, row.port)
}

/// `1,200 ok, 30 failed (503, reset); 2.1 ms`.
fn period_cell(period: &CallPeriod) -> TableCell {
    if period.counts.is_empty() {
        return toned_cell("–", Tone::Faint);
    }
    let outcomes = period
        .counts
        .chunk_by(|left, right| left.outcome == right.outcome)
        .map(|counts| {
            let word = match counts[0].outcome {
                CallOutcome::Succeeded => "ok",
                CallOutcome::Answered => "answered",
                CallOutcome::Refused => "refused",
                CallOutcome::Failed => "failed",
                CallOutcome::Unanswered => "unanswered",
            };
            let number = grouped(period.count(counts[0].outcome));
            match examples(counts.iter().filter_map(|calls| calls.code.clone())) {
                Some(codes) => format!("{number} {word} ({codes})"),
                None => format!("{number} {word}"),
            }
        });
    let latency = period.p50_us.map(|p50_us| format!("; {}", time(p50_us)));
    let text = Vec::from_iter(outcomes).join(", ") + &latency.unwrap_or_default();
    let tone = if period.count(CallOutcome::Failed) > 0 {
        Tone::Doubt
    } else {
        Tone::Plain
    };
    toned_cell(&text, tone)
}

/// The first few items, unless there are none.
fn examples(items: impl IntoIterator<Item = String>) -> Option<String> {
    let mut items = Vec::from_iter(items);
    if items.len() > MAX_EXAMPLES {
        items.truncate(MAX_EXAMPLES);
        items.push("…".to_owned());
    }
    (!items.is_empty()).then(|| items.join(", "))
}

/// The notes on streams that a decoder could not follow, and for a pass, on a load whose responses have no known meaning.
pub(super) fn notes(result: &RunResult) -> impl Iterator<Item = String> {
    let undecoded = result.calls.iter().filter(|row| is_undecoded(row));
    let streams = BTreeSet::from_iter(
        undecoded.map(|row| format!("from {} to {}", row.caller, address(row))),
    );
    let undecoded = examples(streams).map(|streams| {
        format!("note: some streams {streams} could not be decoded, so their calls are only answered or not, and errors do not show")
    });
    let opaque = result.calls.iter().filter(|row| {
        row.count(CallOutcome::Answered) > 0
            && result.passed()
            && row.origin == CallOrigin::Load
            && row.level == CallLevel::Turn
    });
    let opaque = examples(BTreeSet::from_iter(opaque.map(address))).map(|addresses| {
        format!(
            "note: the load calls {addresses} in TLS or in a protocol without a decoder, so its calls are only answered or not, and an error response counts as a success, as does any reply of the protocol itself to a request that hangs"
        )
    });
    undecoded.into_iter().chain(opaque)
}

/// Whether a decoder gave up before these calls, or in a response. A response that its caller abandoned is also only answered, but has no code.
fn is_undecoded(row: &CallRow) -> bool {
    let mut counts = row.periods().into_iter().flat_map(|period| &period.counts);
    row.level == CallLevel::Undecoded
        || counts.any(|calls| calls.outcome == CallOutcome::Answered && calls.code.is_some())
}

/// An arrow of the diagram that shows who calls whom.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct CallEdge {
    caller: String,
    callee: String,
    /// Whether the caller is a program of the test, at which the diagram starts.
    is_entry: bool,
    total: u64,
    unserved: u64,
}

/// Leaves out the calls of checks and probes, which reach every server and would hide the system's layers.
pub(super) fn edges(result: &RunResult) -> Vec<CallEdge> {
    let mut edges = BTreeMap::new();
    for row in result
        .calls
        .iter()
        .filter(|row| row.origin != CallOrigin::Check)
    {
        let edge = edges
            .entry((&row.caller, &row.callee))
            .or_insert_with(|| CallEdge {
                caller: sanitize(&row.caller),
                callee: sanitize(&row.callee),
                ..CallEdge::default()
            });
        edge.is_entry |= row.origin != CallOrigin::Node;
        edge.total += row.total();
        edge.unserved += row.unserved();
    }
    edges.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::saved::result::{CallCount, Verdict};

    fn period(counts: &[(CallOutcome, Option<&str>, u64)]) -> CallPeriod {
        let counts = counts.iter().map(|&(outcome, code, count)| CallCount {
            outcome,
            code: code.map(str::to_owned),
            count,
        });
        CallPeriod {
            counts: counts.collect(),
            p50_us: Some(2100),
            p99_us: Some(9000),
        }
    }

    fn row(name: &str, level: CallLevel, outcome: CallOutcome) -> CallRow {
        CallRow {
            origin: CallOrigin::Load,
            caller: "load".into(),
            callee: "app".into(),
            port: 80,
            level,
            name: name.into(),
            before: period(&[(outcome, None, 1200)]),
            during: CallPeriod::default(),
            after: CallPeriod::default(),
        }
    }

    fn passed(calls: Vec<CallRow>) -> RunResult {
        RunResult {
            verdict: Verdict::Pass,
            calls,
            ..RunResult::could_not_run("plan", 1, "", String::new())
        }
    }

    #[test]
    fn a_row_shows_each_period() {
        use CallOutcome::{Failed, Succeeded};
        let mut row = row("GET /a", CallLevel::Request, Succeeded);
        row.after = period(&[
            (Succeeded, None, 5),
            (Failed, Some("503"), 20),
            (Failed, Some("reset"), 10),
        ]);
        let result = passed(vec![row]);
        let texts = Vec::from_iter(
            table(&result)
                .rows
                .remove(0)
                .into_iter()
                .map(|cell| cell.text),
        );
        assert_eq!(
            texts,
            [
                "load",
                "app:80",
                "GET /a",
                "1,200 ok; 2.1 ms",
                "–",
                "5 ok, 30 failed (503, reset); 2.1 ms"
            ]
        );
        let edge = &edges(&result)[0];
        assert_eq!((edge.total, edge.unserved), (1235, 30));
    }

    #[test]
    fn names_are_never_markup() {
        let result = passed(vec![row(
            "GET /</script><img src=x>|\u{1b}",
            CallLevel::Request,
            CallOutcome::Succeeded,
        )]);
        for report in [result.markdown(), result.html(None, None)] {
            assert!(report.contains("img src") && !report.contains('\u{1b}'));
            assert!(!report.replace("\\<", "").contains("<img"));
        }
    }

    #[test]
    fn notes_name_what_was_not_decoded() {
        let notes = |level, outcome, verdict| {
            let result = RunResult {
                verdict,
                ..passed(vec![row("turn :80", level, outcome)])
            };
            String::from_iter(super::notes(&result))
        };
        assert!(
            notes(CallLevel::Turn, CallOutcome::Answered, Verdict::Pass)
                .contains("the load calls app:80 in TLS")
        );
        assert_eq!(
            notes(CallLevel::Turn, CallOutcome::Answered, Verdict::Violated),
            ""
        );
        assert_eq!(
            notes(CallLevel::Request, CallOutcome::Succeeded, Verdict::Pass),
            ""
        );
        assert_eq!(
            notes(CallLevel::Request, CallOutcome::Answered, Verdict::Pass),
            ""
        );
        let mut garbled = row("GET /", CallLevel::Request, CallOutcome::Succeeded);
        garbled.after = period(&[(CallOutcome::Answered, Some("undecoded"), 1)]);
        for row in [
            garbled,
            row("turn :80", CallLevel::Undecoded, CallOutcome::Failed),
        ] {
            assert!(
                String::from_iter(super::notes(&passed(vec![row])))
                    .contains("from load to app:80 could not be decoded")
            );
        }
    }
}
