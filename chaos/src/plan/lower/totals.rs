//! Limits on sums over a whole plan. Each is checked before the items that it counts are expanded.

use std::collections::BTreeMap;

use paxosctl_judge::OrderBy;
use paxosctl_text::grouped;

use super::traffic::TrafficItem;
use crate::plan::TrafficAction;
use crate::plan::error::SourceSpan;
use crate::plan::reader::Reader;
use crate::units::MAX_RATE;

/// A limit on a sum: its maximum, what it counts, and how to stay below it.
pub(super) struct Total<'a>(u64, &'static str, &'a str);

const USE_A_LOAD: &str = "lower `times`, or use a load: load: {clients: 8, rate: 100/s}";
const FEWER_FAULTS: &str = "lower `times`, or make `every` longer";

pub(super) const ACTIONS: Total = Total(
    200_000,
    "traffic items, with their repetitions and scripts",
    USE_A_LOAD,
);
pub(super) const ACTION_BYTES: Total = Total(
    64_000_000,
    "bytes in its traffic items, with their repetitions",
    USE_A_LOAD,
);
pub(super) const CLIENTS: Total = Total(
    10_000,
    "named clients and loads",
    "use a few loads with many `clients`",
);
pub(super) const FIRINGS: Total = Total(100_000, "firings of faults", FEWER_FAULTS);
pub(super) const RULES: Total = Total(
    4_000_000,
    "link, disk and clock rules, summed over its firings",
    FEWER_FAULTS,
);
pub(super) const SCRIPTS: Total = Total(1_000, "scripts", "join them into fewer scripts");
const SESSIONS: Total = Total(100_000, "clients in its loads", "lower `clients`");
const KEYS: Total = Total(10_000_000, "keys in its loads", "lower `keys`");
const MAX_OPERATIONS: u64 = 100_000_000;

/// The sum so far of each [`Total`], by its subject.
#[derive(Default)]
pub(super) struct Totals(BTreeMap<&'static str, u64>);

impl Totals {
    /// Adds to a total, and returns whether it is still within its limit. Only the first excess is reported.
    pub fn add(
        &mut self,
        reader: &mut Reader,
        total: Total,
        amount: u64,
        span: SourceSpan,
    ) -> bool {
        let Total(max, subject, help) = total;
        let sum = self.0.entry(subject).or_default();
        let was_within = *sum <= max;
        *sum = sum.saturating_add(amount);
        if was_within && *sum > max {
            let message = format!("the plan has more than {} {subject}", grouped(max));
            reader.error(span, message, help);
        }
        *sum <= max
    }
}

/// Checks the totals of the loads, and the rate of those that run at the same time.
pub(super) fn check_loads(reader: &mut Reader, items: &[TrafficItem], totals: &mut Totals) {
    let mut changes = Vec::new();
    for TrafficItem {
        traffic,
        client: span,
        ..
    } in items
    {
        if let TrafficAction::Load { load, .. } = &traffic.what {
            let rate = load.mean_rate().unwrap_or_default();
            totals.add(reader, SESSIONS, load.clients.into(), *span);
            let keys = load.work.as_ref().map_or(0, |work| work.keys.into());
            totals.add(reader, KEYS, keys, *span);
            // An excessive rate is reported below.
            let operations = rate.min(MAX_RATE) * load.lasts.as_secs_f64();
            let help = load.advice(&["for"]);
            let total = Total(MAX_OPERATIONS, "operations in its loads", &help);
            totals.add(reader, total, operations as u64, *span);
            changes.extend([
                (traffic.at, rate, span, load),
                (traffic.ends(), -rate, span, load),
            ]);
        }
    }
    changes.order_by(|(at, change, ..)| (*at, *change > 0.0));
    let mut rate = 0.0;
    for (_, change, span, load) in changes {
        rate += change;
        if rate.round() > MAX_RATE {
            let message =
                format!("the loads reach {rate:.0} operations a second; the maximum is {MAX_RATE}");
            return reader.error(*span, message, load.advice(&[]));
        }
    }
}
