//! The findings of a workload checker, with every operation that its violations affect.

use std::ops::{Deref, DerefMut};

use super::amount::Amount;
use super::checked::{Checked, Impact};
use super::findings::{Findings, Violation};

/// [`Findings`] that also record the [`Impact`] of all violations, including those that are only counted.
#[derive(Debug)]
pub(crate) struct OpFindings {
    findings: Findings,
    amount: Option<Amount>,
    affected: Vec<u32>,
    related: Vec<(u32, u32)>,
    lacks_final_reads: bool,
}

impl OpFindings {
    pub fn new(property: &'static str) -> OpFindings {
        OpFindings {
            findings: Findings::new(property),
            amount: None,
            affected: Vec::new(),
            related: Vec::new(),
            lacks_final_reads: false,
        }
    }

    /// Adds a violation of these operations, as for [`OpFindings::affect`]. `describe` is called only if the violation is
    /// kept in full.
    pub fn violate(&mut self, operations: &[u32], describe: impl FnOnce() -> Violation) {
        self.affect(operations);
        self.findings.violate(describe);
    }

    /// Records the first operation as affected, and the others as those that show it.
    pub fn affect(&mut self, operations: &[u32]) {
        if let Some((&first, others)) = operations.split_first() {
            self.affected.push(first);
            self.related
                .extend(others.iter().map(|&other| (first, other)));
        }
    }

    /// Replaces the operations that show the affected ones to be wrong, as (affected, showing).
    pub fn set_related(&mut self, related: Vec<(u32, u32)>) {
        self.related = related;
    }

    /// Makes the check inconclusive because the final reads are missing or incomplete.
    pub fn lack_final_reads(&mut self, reason: String) {
        self.findings.undecided(reason);
        self.lacks_final_reads = true;
    }

    /// Number of violations so far, kept or not.
    pub fn count(&self) -> u64 {
        self.violations.len() as u64 + self.more
    }

    /// States that each violation so far is one of `total` units.
    pub fn count_as(&mut self, total: u64, unit: &'static str, predicate: &str) {
        self.set_amount(Amount::new(self.count(), unit, predicate).of(total));
    }

    /// States that each distinct affected operation is one of `total` units.
    pub fn count_operations(&mut self, total: u64, unit: &'static str, predicate: &str) {
        self.affected.sort_unstable();
        self.affected.dedup();
        self.set_amount(Amount::new(self.affected.len() as u64, unit, predicate).of(total));
    }

    /// Sets the amount, unless it is zero: that leaves the description to an earlier call.
    pub fn set_amount(&mut self, amount: Amount) {
        if amount.count > 0 {
            self.amount = Some(amount);
        }
    }

    /// As [`Findings::finish`].
    pub fn finish(mut self, evidence: String) -> OpFindings {
        self.findings.evidence = evidence;
        self
    }

    /// As [`Checked::new`].
    pub fn checked(self, comparisons: u64) -> Checked {
        self.wrap(|findings| Checked::new(findings, comparisons))
    }

    /// As [`Checked::or_skipped`].
    pub fn or_skipped(self, comparisons: u64, reason: &str) -> Checked {
        self.wrap(|findings| Checked::or_skipped(findings, comparisons, reason))
    }

    /// As [`Checked::or_undecided`].
    pub fn or_undecided(self, comparisons: u64, reason: &str) -> Checked {
        self.wrap(|findings| Checked::or_undecided(findings, comparisons, reason))
    }

    fn wrap(mut self, wrap: impl FnOnce(Findings) -> Checked) -> Checked {
        let violations = self.count();
        self.affected.sort_unstable();
        self.affected.dedup();
        let impact = (violations > 0).then(|| Impact {
            amount: (self.amount).unwrap_or_else(|| Amount::new(violations, "violation", "")),
            affected: self.affected,
            related: self.related,
        });
        let checked = wrap(self.findings).with_impact(impact);
        checked.lacking_final_reads(self.lacks_final_reads)
    }
}

impl Deref for OpFindings {
    type Target = Findings;

    fn deref(&self) -> &Findings {
        &self.findings
    }
}

impl DerefMut for OpFindings {
    fn deref_mut(&mut self) -> &mut Findings {
        &mut self.findings
    }
}
