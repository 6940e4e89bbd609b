//! Follows a rare id from a violation into the logs, and from there to the failed calls and the faults at those times.
//!
//! A final check fails long after its cause, so its time says nothing. Its output often names a record, though, and the system has
//! logged that record's id when it retried or gave up.

use std::collections::{HashMap, HashSet};

use crate::name::{parse_link, server_of};
use crate::report::logs::{LogLine, Logs};
use crate::saved::record::{CallBatch, CallKind};
use crate::saved::result::FaultRow;

/// A token in more lines than this identifies no single record.
const MAX_LINES_PER_ID: usize = 30;
/// The characters from which a token is an id without the word before it.
const MIN_ID_CHARS: usize = 6;
const MAX_TRAIL_LINES: usize = 4;
const MAX_FAULTS_PER_LINE: usize = 3;
/// A line may report a call that ended within this time of it.
const CALL_DISTANCE_US: u64 = 500_000;
/// A line may report the effect of a fault that was healed this long before it.
const FAULT_DISTANCE_US: u64 = 1_000_000;
/// An injection may be recorded this long after the end of the call that it broke.
const RECORDING_DELAY_US: u64 = 100_000;

pub(super) type FailedCall = (CallKind, CallBatch);

/// A log line that shares an id with the violation.
pub(super) struct Clue<'a> {
    pub line: &'a LogLine,
    /// A call from or to the line's host that failed at that time.
    pub call: Option<&'a FailedCall>,
    /// The faults at that time, the latest first.
    pub faults: Vec<&'a FaultRow>,
    /// Whether those faults hit the two hosts of the call while it was pending.
    pub is_explained: bool,
}

/// The clues for the first of the `subjects` whose ids occur in the logs.
pub(super) fn follow<'a>(
    subjects: &[&str],
    logs: &'a Logs,
    calls: &'a [FailedCall],
    faults: &[&'a FaultRow],
) -> Vec<Clue<'a>> {
    let lines = lines_about(subjects, logs).into_iter();
    let mut clues = Vec::from_iter(lines.map(|line| {
        let host = &logs.sources[line.source].node;
        Clue::new(line, host, calls, faults)
    }));
    clues.sort_by_key(|clue| {
        (
            !clue.is_explained,
            std::cmp::Reverse(clue.line.message.severity),
        )
    });
    clues.truncate(MAX_TRAIL_LINES);
    clues
}

fn lines_about<'a>(subjects: &[&str], logs: &'a Logs) -> Vec<&'a LogLine> {
    let wanted = subjects.iter().flat_map(|subject| ids(subject));
    let mut mentions: HashMap<_, _> = wanted.map(|id| (id, Vec::new())).collect();
    if mentions.is_empty() {
        return Vec::new();
    }
    for (index, line) in logs.lines.iter().enumerate() {
        for id in ids(&line.message.text) {
            if let Some(lines) = mentions.get_mut(&id)
                && !is_quoted(line, subjects)
            {
                lines.push(index);
            }
        }
    }
    // What is printed at start-up is a path, an address or a version.
    mentions.retain(|_, lines| {
        lines.len() <= MAX_LINES_PER_ID && lines.iter().all(|index| logs.lines[*index].at_us >= 0)
    });
    let trails = subjects.iter().map(|subject| {
        let lines = ids(subject).into_iter().filter_map(|id| mentions.get(&id));
        let lines = std::collections::BTreeSet::from_iter(lines.flatten());
        Vec::from_iter(lines.into_iter().map(|index| &logs.lines[*index]))
    });
    trails
        .into_iter()
        .find(|lines| !lines.is_empty())
        .unwrap_or_default()
}

/// Whether the violation quotes this line, as it does with a check's own output.
pub(super) fn is_quoted(line: &LogLine, subjects: &[&str]) -> bool {
    let text = line.message.text.trim();
    subjects.iter().any(|subject| subject.ends_with(text))
}

/// The tokens with a digit, without hyphens and in lower case, since a UUID has several spellings. A short token counts only together
/// with the noun before it, as in `order 17` or `order_id=17`.
fn ids(text: &str) -> HashSet<String> {
    let (mut ids, mut previous) = (HashSet::new(), "");
    let tokens = text.split(|c: char| !c.is_alphanumeric() && c != '-');
    for token in tokens.filter(|token| !token.is_empty()) {
        if !token.contains(|c: char| c.is_ascii_digit()) {
            if !token.eq_ignore_ascii_case("id") {
                previous = token;
            }
            continue;
        }
        let noun = std::mem::take(&mut previous);
        let id = match token.len() {
            MIN_ID_CHARS.. => token.to_owned(),
            2.. if noun.len() > 2 && token.parse::<u32>().is_ok() => format!("{noun}{token}"),
            _ => continue,
        };
        ids.insert(id.replace('-', "").to_lowercase());
    }
    ids
}

impl<'a> Clue<'a> {
    fn new(
        line: &'a LogLine,
        host: &str,
        calls: &'a [FailedCall],
        faults: &[&'a FaultRow],
    ) -> Self {
        let at_us = line.at_us as u64;
        let distance_us =
            |batch: &CallBatch| at_us.abs_diff(at_us.clamp(batch.first_end_us, batch.last_end_us));
        let near = calls.iter().filter(|(kind, batch)| {
            (kind.caller == host || kind.callee == host) && distance_us(batch) <= CALL_DISTANCE_US
        });
        // A failed call often makes its caller fail in turn, so the host's own calls come first.
        let best = near
            .map(|call| (call, faults_of_call(call, faults)))
            .min_by_key(|((kind, batch), faults)| {
                (faults.is_empty(), kind.caller != host, distance_us(batch))
            });
        let (call, hits) = best.unzip();
        let mut hits = hits.unwrap_or_default();
        let is_explained = !hits.is_empty();
        if !is_explained {
            hits = active(faults, at_us.saturating_sub(FAULT_DISTANCE_US), at_us);
        }
        hits.truncate(MAX_FAULTS_PER_LINE);
        Clue {
            line,
            call,
            faults: hits,
            is_explained,
        }
    }
}

/// The effective faults that overlap a period, the latest first.
fn active<'a>(faults: &[&'a FaultRow], from_us: u64, to_us: u64) -> Vec<&'a FaultRow> {
    let overlapping = faults.iter().rev().filter(|row| {
        row.bit && row.fired_at_us <= to_us && row.healed_at_us.is_none_or(|us| us >= from_us)
    });
    overlapping.copied().collect()
}

/// The faults on a call's link or on one of its hosts while it was pending.
fn faults_of_call<'a>((kind, batch): &FailedCall, faults: &[&'a FaultRow]) -> Vec<&'a FaultRow> {
    let is_party = |node: &str| [&*kind.caller, &*kind.callee].contains(&server_of(node));
    let mut hits = active(
        faults,
        batch.started_us,
        batch.last_end_us + RECORDING_DELAY_US,
    );
    hits.retain(|row| {
        row.resolved.iter().any(|target| match parse_link(target) {
            Some((from, to)) => is_party(&from) && is_party(&to),
            None => is_party(target),
        })
    });
    // If this call fired a trigger, the faults that other calls fired are beside the point.
    let is_own = |row: &FaultRow| {
        row.fired_at_us >= batch.started_us
            && row.call.as_ref().is_some_and(|held| held.name == kind.name)
    };
    if hits.iter().any(|row| is_own(row)) {
        hits.retain(|row| is_own(row) || row.call.is_none());
    }
    hits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_recognized_in_its_usual_spellings() {
        for (one, other, is_shared) in [
            (
                "order 0F52210B-484F was lost",
                "PUT /orders/0f52210b484f",
                true,
            ),
            ("order 17 is stuck", "retry order_id=17", true),
            ("order-17 is stuck", "order #17: timeout", true),
            ("order 17 is stuck", "worker 17 started", false),
            ("1 failed in 12 s", "done in 12 s", false),
            ("failed with exit 1", "ended: exit 1", false),
        ] {
            assert_eq!(!ids(one).is_disjoint(&ids(other)), is_shared, "{one}");
        }
    }
}
