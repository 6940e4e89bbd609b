//! The result of a check together with the number of comparisons behind it.

use std::ops::Deref;

use super::amount::Amount;
use super::findings::{Findings, Verdict, Violation};

/// Default summary of a check that was skipped because it made no comparisons.
const NOTHING_COMPARED: &str = "nothing to compare";

/// [`Findings`], and the number of comparisons the check made that could have failed.
///
/// A comparison tests a response against another operation of the history: a read against the writes, a fencing token
/// against an earlier token. A read of a key that nobody writes is not a comparison.
///
/// The constructors keep two invariants: the verdict is never [`Verdict::Holds`] with zero comparisons, and every
/// violation counts as a comparison.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Checked<V = Violation> {
    findings: Findings<V>,
    comparisons: u64,
    impact: Option<Impact>,
    lacks_final_reads: bool,
}

/// What all violations of a check affect, including those that [`Findings`] only counts.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Impact {
    /// How much is wrong.
    pub amount: Amount,
    /// Indexes of the affected operations, ascending: the lost writes, the stale reads.
    pub affected: Vec<u32>,
    /// Pairs of an affected operation and another that shows the violation, such as the read that missed a lost write.
    pub related: Vec<(u32, u32)>,
}

impl<V> Checked<V> {
    /// Wraps findings. Findings that would pass with zero comparisons become [`Verdict::NotJudged`].
    pub fn new(findings: Findings<V>, comparisons: u64) -> Checked<V> {
        Checked::or_skipped(findings, comparisons, NOTHING_COMPARED)
    }

    /// Like [`Checked::new`], with `reason` as the summary if the check is skipped.
    pub fn or_skipped(findings: Findings<V>, comparisons: u64, reason: &str) -> Checked<V> {
        let violations = findings.violations.len() as u64 + findings.more;
        match (findings.verdict(), comparisons) {
            (Verdict::Holds, 0) => Checked::skipped(findings.property, reason),
            (Verdict::NotJudged, _) => Checked {
                findings,
                comparisons: 0,
                impact: None,
                lacks_final_reads: false,
            },
            _ => Checked {
                findings,
                comparisons: comparisons.max(violations),
                impact: None,
                lacks_final_reads: false,
            },
        }
    }

    /// Wraps the findings of a property that must be tested. Findings that would pass with zero comparisons become
    /// [`Verdict::Undecided`] for this `reason`.
    pub fn or_undecided(mut findings: Findings<V>, comparisons: u64, reason: &str) -> Checked<V> {
        if comparisons == 0 && findings.verdict() == Verdict::Holds {
            findings.undecided(reason.to_owned());
        }
        Checked::new(findings, comparisons)
    }

    /// A check that had nothing to examine.
    pub fn skipped(property: &'static str, reason: &str) -> Checked<V> {
        Checked {
            findings: Findings::new(property).skipped(reason),
            comparisons: 0,
            impact: None,
            lacks_final_reads: false,
        }
    }

    /// Number of comparisons that could have failed.
    pub fn comparisons(&self) -> u64 {
        self.comparisons
    }

    /// What the violations affect; `None` unless a checker of this crate found one.
    pub fn impact(&self) -> Option<&Impact> {
        self.impact.as_ref()
    }

    pub(super) fn with_impact(self, impact: Option<Impact>) -> Checked<V> {
        Checked { impact, ..self }
    }

    /// Whether the final reads are missing or incomplete, or leave nothing to compare. Only the checkers of this crate
    /// report that.
    pub fn lacks_final_reads(&self) -> bool {
        self.lacks_final_reads
    }

    pub(super) fn lacking_final_reads(mut self, is_lacking: bool) -> Checked<V> {
        self.lacks_final_reads |= is_lacking;
        self
    }

    /// The findings without the count.
    pub fn into_findings(self) -> Findings<V> {
        self.findings
    }
}

impl<V> Deref for Checked<V> {
    type Target = Findings<V>;

    fn deref(&self) -> &Findings<V> {
        &self.findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn no_findings() -> Findings<()> {
        Findings::new("lost").finish("3 keys".to_owned())
    }

    #[test]
    fn zero_comparisons_never_pass() {
        assert_eq!(Checked::new(no_findings(), 0).verdict(), Verdict::NotJudged);
        let required = Checked::or_undecided(no_findings(), 0, "no read");
        assert_eq!(required.verdict(), Verdict::Undecided);
        assert_eq!(required.undecided, ["no read"]);
        let tested = Checked::or_undecided(no_findings(), 3, "no read");
        assert_eq!(
            (tested.verdict(), tested.comparisons()),
            (Verdict::Holds, 3)
        );
    }

    #[test]
    fn a_violation_is_a_comparison_and_a_skipped_check_has_none() {
        let mut findings = no_findings();
        findings.violate(|| ());
        findings.and_more(2);
        let violated = Checked::new(findings, 0);
        assert_eq!(violated.verdict(), Verdict::Violated);
        assert_eq!(violated.comparisons(), 3);
        assert_eq!(
            Checked::new(no_findings().skipped("no read"), 7).comparisons(),
            0
        );
    }
}
