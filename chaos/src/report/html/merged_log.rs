//! The merged log of a run's page, within a size limit.

use std::collections::HashMap;

use serde::Serialize;

use crate::report::logs::{LogLine, Logs, Severity, Source, fair_share};
use crate::report::text::grouped;
use crate::saved::result::KeyEvent;

/// Limit on the lines that a page embeds.
const MAX_BYTES: u64 = 2 << 20;
/// The approximate size of a line's time, source and severity as JSON.
const LINE_OVERHEAD_BYTES: u64 = 24;
/// The amount by which key events may overdraw the limit.
const KEY_EVENT_BYTES: f64 = 32_768.0;

#[derive(Debug, Serialize)]
pub(super) struct MergedLog {
    sources: Vec<Source>,
    /// Time, index of the source, severity and text.
    lines: Vec<(i64, usize, Severity, String)>,
    /// Present if lines are missing.
    note: Option<String>,
}

impl MergedLog {
    /// Gives each template a fair share of the limit, so that frequent lines are thinned out and rare lines stay. Key
    /// events always stay.
    pub fn new(logs: Logs, key_events: &[KeyEvent]) -> MergedLog {
        let size = |line: &LogLine| line.message.text.len() as u64 + LINE_OVERHEAD_BYTES;
        let mut demands: HashMap<u64, u64> = HashMap::new();
        for line in &logs.lines {
            *demands.entry(line.message.template).or_default() += size(line);
        }
        let share = fair_share(&Vec::from_iter(demands.values().copied()), MAX_BYTES);
        let (read, mut credit) = (logs.lines.len(), 0.0);
        let kept = logs.lines.into_iter().filter(|line| {
            let demand = demands[&line.message.template];
            let is_key =
                |it: &KeyEvent| it.at_us as i64 == line.at_us && it.text == line.message.text;
            if demand <= share {
                return true;
            }
            credit += (size(line) * share) as f64 / demand as f64;
            let is_kept =
                credit > 0.0 || (credit > -KEY_EVENT_BYTES && key_events.iter().any(is_key));
            if is_kept {
                credit -= size(line) as f64;
            }
            is_kept
        });
        let lines: Vec<_> = kept
            .map(|it| (it.at_us, it.source, it.message.severity, it.message.text))
            .collect();
        let thinned = (lines.len() < read).then(|| {
            let (limit, omitted) = (MAX_BYTES >> 20, grouped((read - lines.len()) as u64));
            format!("The page holds {limit} MiB of logs: {omitted} lines of the most frequent kinds are left out. ")
        });
        let skipped = logs
            .is_partial
            .then_some("Long logs were read only near their ends, the faults and the violations. ");
        let note = thinned.unwrap_or_default() + skipped.unwrap_or_default();
        MergedLog {
            sources: logs.sources,
            lines,
            note: (!note.is_empty()).then(|| note + "The log files have the rest."),
        }
    }
}
