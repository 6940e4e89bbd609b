//! Sums up the observed calls before, during and after the faults.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use paxosctl_judge::OrderBy;

use super::CheckBase;
use crate::saved::record::{CallBatch, CallKind, CallLog, CallOutcome};
use crate::saved::result::{CallCount, CallPeriod, CallRow};

pub(super) fn call_rows(base: &CheckBase) -> Vec<CallRow> {
    let Some(log) = &base.circumstances.calls else {
        return Vec::new();
    };
    let injections = || {
        base.injections
            .iter()
            .filter(|injection| injection.was_attempted())
    };
    let from_us = injections().map(|injection| injection.begun_us()).min();
    let to_us = injections()
        .map(|injection| injection.healed_us().unwrap_or(u64::MAX))
        .max();
    rows(log, from_us.unwrap_or(u64::MAX)..to_us.unwrap_or(u64::MAX))
}

/// The rows with lasting failures come first, then those with any, then those with refusals.
fn rows(log: &CallLog, faults_us: Range<u64>) -> Vec<CallRow> {
    let mut tallies: BTreeMap<_, [Tally; 3]> = BTreeMap::new();
    for (kind, batch) in log.iter() {
        let period = if batch.first_end_us < faults_us.start {
            0
        } else if batch.started_us < faults_us.end {
            1
        } else {
            2
        };
        let key = (
            kind.origin,
            &kind.caller,
            &kind.callee,
            kind.port,
            kind.level,
            &kind.name,
        );
        tallies.entry(key).or_default()[period].add(kind, batch);
    }
    let rows = tallies
        .into_iter()
        .map(|((origin, caller, callee, port, level, name), periods)| {
            let [before, during, after] = periods.map(Tally::into_period);
            CallRow {
                origin,
                caller: caller.clone(),
                callee: callee.clone(),
                port,
                level,
                name: name.clone(),
                before,
                during,
                after,
            }
        });
    let mut rows = Vec::from_iter(rows);
    rows.order_by(|row| {
        let problems = [
            row.after.count(CallOutcome::Failed),
            row.unserved(),
            row.count(CallOutcome::Refused),
        ];
        (
            problems.map(|count| count == 0),
            row.origin,
            Reverse(row.total()),
        )
    });
    rows
}

#[derive(Default)]
struct Tally<'a> {
    counts: BTreeMap<(CallOutcome, &'a Option<String>), u64>,
    served_by_latency_us: BTreeMap<u64, u64>,
}

impl<'a> Tally<'a> {
    fn add(&mut self, kind: &'a CallKind, batch: &CallBatch) {
        *self.counts.entry((kind.outcome, &kind.code)).or_default() += u64::from(batch.count);
        if kind.outcome.is_served() {
            *self
                .served_by_latency_us
                .entry(batch.latency_us())
                .or_default() += u64::from(batch.count);
        }
    }

    /// The nearest-rank percentile.
    fn latency_us(&self, percent: u64) -> Option<u64> {
        let rank = (self.served_by_latency_us.values().sum::<u64>() * percent).div_ceil(100);
        let mut seen = 0;
        self.served_by_latency_us
            .iter()
            .find_map(|(latency_us, count)| {
                seen += count;
                (seen >= rank).then_some(*latency_us)
            })
    }

    fn into_period(self) -> CallPeriod {
        let counts = self
            .counts
            .iter()
            .map(|(&(outcome, code), &count)| CallCount {
                outcome,
                code: code.clone(),
                count,
            });
        let mut counts = Vec::from_iter(counts);
        counts.order_by(|calls| (calls.outcome, Reverse(calls.count)));
        CallPeriod {
            counts,
            p50_us: self.latency_us(50),
            p99_us: self.latency_us(99),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::saved::record::{CallLevel, CallOrigin};

    #[test]
    fn calls_are_summed_by_period_with_failures_first() {
        use CallOutcome::{Failed, Succeeded};
        let kind = |(name, outcome): (&str, _)| CallKind {
            may_block: false,
            origin: CallOrigin::Load,
            caller: "load".into(),
            callee: "app".into(),
            port: 80,
            level: CallLevel::Request,
            name: name.into(),
            is_write: false,
            outcome,
            code: None,
        };
        let log = CallLog {
            kinds: [
                ("GET /a", Succeeded),
                ("GET /b", Succeeded),
                ("GET /b", Succeeded),
                ("GET /b", Failed),
            ]
            .map(kind)
            .into(),
            // The kind, the count, the start, the latency and the spread.
            batches: [
                (0, 900, 0, 1, 0),
                (1, 98, 10, 2, 0),
                (2, 2, 20, 50, 0),
                (3, 4, 90, 20, 0),
                (1, 5, 190, 30, 0),
                (1, 6, 200, 3, 0),
            ]
            .map(CallBatch::from)
            .into(),
        };
        let rows = rows(&log, 100..200);
        assert_eq!(
            Vec::from_iter(rows.iter().map(|row| &*row.name)),
            ["GET /b", "GET /a"]
        );
        let summary = |period: &CallPeriod| {
            (
                period.count(Succeeded),
                period.count(Failed),
                period.p50_us,
                period.p99_us,
            )
        };
        assert_eq!(
            rows[0].periods().map(summary),
            [
                (100, 0, Some(2), Some(50)),
                (5, 4, Some(30), Some(30)),
                (6, 0, Some(3), Some(3))
            ]
        );
    }
}
