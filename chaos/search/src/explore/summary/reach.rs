//! The extent of a search: its use of time, its orders of faults, its loads and its operator actions.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_text::{count, grouped};
use serde::{Deserialize, Serialize};

/// Bound on the orders that a report lists.
const MAX_ORDERS: usize = 10_000;
/// An action with a single attempt may fail because of a concurrent fault, but hardly this often in a row.
const MIN_FAILURES: u64 = 3;

/// Of these measures, only the actions can prevent a pass. Reports of earlier releases have none.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Reach {
    /// The summed durations of the runs of the calibration, and of the search.
    pub calibration_us: u64,
    pub search_us: u64,
    /// The faults at events that had no effect, and the sweeps in which none had one. Neither counts against a pass.
    #[serde(skip_serializing_if = "is_zero")]
    pub idle_faults: u64,
    #[serde(skip_serializing_if = "is_zero")]
    pub idle_sweeps: u64,
    pub saturated_runs: u64,
    /// The most acknowledged writes in one saturated run.
    pub most_writes: u64,
    pub actions: BTreeMap<String, ActionCoverage>,
    /// The distinct orders in which servers left and returned, each after its cluster size.
    pub orders: BTreeSet<String>,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// The use of one operator action.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ActionCoverage {
    /// Whether the description allows the search to run it.
    pub safe: bool,
    /// Whether its command is repeated until it succeeds, also after healing.
    pub retried: bool,
    pub injected: u64,
    pub effective: u64,
    /// The effective ones whose server crashed meanwhile. They do not show that the command works.
    pub interrupted: u64,
}

impl ActionCoverage {
    pub fn has_completed(&self) -> bool {
        self.effective > self.interrupted
    }

    /// Whether the action never completed, and failed too often to blame the other faults.
    pub fn has_only_failed(&self) -> bool {
        let needed = if self.retried { 1 } else { MIN_FAILURES };
        !self.has_completed() && self.injected >= self.effective + needed
    }
}

impl Reach {
    pub fn is_empty(&self) -> bool {
        *self == Reach::default()
    }

    pub fn add_orders(&mut self, orders: BTreeSet<String>) {
        for order in orders {
            if self.orders.len() < MAX_ORDERS {
                self.orders.insert(order);
            }
        }
    }

    pub fn merge(&mut self, other: Reach) {
        self.calibration_us += other.calibration_us;
        self.search_us += other.search_us;
        self.idle_faults += other.idle_faults;
        self.idle_sweeps += other.idle_sweeps;
        self.saturated_runs += other.saturated_runs;
        self.most_writes = self.most_writes.max(other.most_writes);
        self.add_orders(other.orders);
        for (name, action) in other.actions {
            let sum = self.actions.entry(name).or_default();
            sum.safe |= action.safe;
            sum.retried |= action.retried;
            sum.injected += action.injected;
            sum.effective += action.effective;
            sum.interrupted += action.interrupted;
        }
    }

    /// The measures with their names.
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = Vec::new();
        if self.search_us > 0 {
            let calibration = self.calibration_us as f64;
            let percent = 100.0 * calibration / (calibration + self.search_us as f64);
            lines.push(("calibration", format!("{percent:.0}% of the runs' time")));
        }
        if !self.orders.is_empty() {
            let bound = if self.orders.len() < MAX_ORDERS {
                ""
            } else {
                "at least "
            };
            let orders = grouped(self.orders.len() as u64);
            lines.push(("orders of faults", format!("{bound}{orders} distinct")));
        }
        if self.saturated_runs > 0 {
            let (runs, writes) = (count(self.saturated_runs, "run"), grouped(self.most_writes));
            lines.push((
                "saturating loads",
                format!("{runs}, with up to {writes} writes"),
            ));
        }
        let (mut run, mut never) = (Vec::new(), Vec::new());
        for (name, action) in &self.actions {
            match (action.safe, action.effective, action.injected) {
                (false, ..) => never.push(format!("{name} (not declared `safe`)")),
                (_, _, 0) => never.push(format!("{name} (in no finished run)")),
                (_, 0, all) => never.push(format!("{name} (failed in {})", count(all, "attempt"))),
                (_, _, all) if !action.has_completed() => never.push(format!(
                    "{name} (failed or met a crash in {})",
                    count(all, "attempt")
                )),
                (_, effective, all) if action.interrupted > 0 => run.push(format!(
                    "{name} ({} of {all}; {} more met a crash)",
                    effective.saturating_sub(action.interrupted),
                    action.interrupted
                )),
                (_, effective, all) => run.push(format!("{name} ({effective} of {all})")),
            }
        }
        for (label, names) in [
            ("actions that took effect", run),
            ("actions never completed", never),
        ] {
            lines.extend((!names.is_empty()).then(|| (label, names.join(", "))));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_action_that_only_fails_prevents_a_pass() {
        for (retried, injected, effective, interrupted, fails) in [
            (true, 0, 0, 0, false),
            (true, 1, 0, 0, true),
            (true, 9, 1, 0, false),
            (false, 2, 0, 0, false),
            (false, 3, 0, 0, true),
            (false, 4, 1, 1, true),
        ] {
            let mut report = crate::explore::summary::Exploration::new("kv", 1);
            let action = ActionCoverage {
                safe: true,
                retried,
                injected,
                effective,
                interrupted,
            };
            report.reach.actions.insert("remove".to_owned(), action);
            assert_eq!(
                report
                    .reasons()
                    .concat()
                    .contains("`remove` never completed"),
                fails,
                "{action:?}"
            );
        }
    }
}
