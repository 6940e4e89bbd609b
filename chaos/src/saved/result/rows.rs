//! Typed views of the fields that the rows of `result.json` store as text.

use crate::saved::result::{Damage, OperationRow, ReplicaRow, WindowRow};
use crate::workload::Outcome;

impl OperationRow {
    pub(crate) fn typed_outcome(&self) -> Option<Outcome> {
        match self.outcome.as_str() {
            "ok" => Some(Outcome::Ok),
            "fail" => Some(Outcome::Fail),
            "unknown" => Some(Outcome::Unknown),
            _ => None,
        }
    }
}

impl ReplicaRow {
    pub(crate) fn is_up(&self) -> bool {
        self.state == "up"
    }
}

impl WindowRow {
    /// The ids of the active faults: `f1` for `f1 (kill leader: s2)`.
    pub(crate) fn fault_ids(&self) -> Vec<&str> {
        let faults = self.faults.iter();
        faults
            .filter_map(|fault| fault.split(" (").next())
            .collect()
    }
}

impl Damage {
    /// The numbers with their unit: `40 of 79 acknowledged writes`.
    pub(crate) fn counts(&self) -> &str {
        let singular = self.unit.strip_suffix('s').unwrap_or(&self.unit);
        let mut units = [self.unit.as_str(), singular].into_iter();
        let end = units.find_map(|unit| Some(self.summary.find(unit)? + unit.len()));
        &self.summary[..end.unwrap_or(self.summary.len())]
    }

    /// Whether the check measured nothing but the number of its violations.
    pub(crate) fn counts_violations(&self) -> bool {
        self.unit == "violations"
    }

    /// Whether the `fifo` check found elements lost, which is the only case in which it counts enqueues.
    pub(crate) fn counts_lost_enqueues(&self) -> bool {
        self.unit == "acknowledged enqueues"
    }
}
