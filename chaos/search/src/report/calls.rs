//! Describes the pairs of a call and a fault that a search has tried.

use paxosctl_judge::OrderBy;

use super::Exploration;
use crate::explore::Disruption;
use paxosctl_engine::report::table::{ReportTable, TableCell, Tone};
use paxosctl_engine::report::text::{count, grouped, sanitize};

fn cell(tone: Tone, text: &str) -> TableCell {
    let text = sanitize(text);
    TableCell { text, tone }
}

impl Exploration {
    pub(super) fn call_depth(&self) -> Option<String> {
        let pairs = || self.calls.iter().flat_map(|call| call.faults.values());
        let tried = pairs().filter(|runs| **runs > 0).count() as u64;
        let (known, calls) = (pairs().count() as u64, self.calls.len() as u64);
        (known > 0).then(|| {
            format!(
                "tried {} of {} known pairs of call and fault, at {}",
                grouped(tried),
                grouped(known),
                count(calls, "call")
            )
        })
    }

    /// At most `limit` calls, with the runs in which each fault met them. Calls with untried pairs come first.
    pub(super) fn call_table(&self, limit: usize) -> ReportTable {
        let mut columns = Disruption::ALL.to_vec();
        columns.retain(|fault| (self.calls.iter()).any(|call| call.faults.contains_key(fault)));
        let mut calls = Vec::from_iter(&self.calls);
        calls.order_by(|call| call.faults.values().all(|runs| *runs > 0));
        let rows = Vec::from_iter(calls.iter().take(limit).map(|call| {
            let name = format!("{} -> {}: {}", call.from, call.to, call.name);
            let runs = columns.iter().map(|fault| match call.faults.get(fault) {
                None => cell(Tone::Faint, "–"),
                Some(0) => cell(Tone::Doubt, "0"),
                Some(runs) => cell(Tone::Plain, &runs.to_string()),
            });
            Vec::from_iter([cell(Tone::Plain, &name)].into_iter().chain(runs))
        }));
        let names = columns.iter().map(|fault| fault.spec().name);
        ReportTable {
            title: "Tries of each fault at each call",
            header: ["call"].into_iter().chain(names).collect(),
            right: (1..=columns.len()).collect(),
            wraps: vec![0],
            rows,
        }
    }
}
