//! The number of comparisons that each check made, and the [`Damage`] that it found.
//!
//! A *comparison* is one test of an observation against what the property demands that could have failed. A check that
//! made none says nothing about the system, so it is never reported as holding.

use super::{CheckResult, Damage, InconclusiveCause, Outcome, RunResult, check_title};
use crate::check_spec::CheckSpec;

impl CheckResult {
    /// A result without violations, whose comparisons are not counted yet.
    pub fn new(property: &str, outcome: Outcome, evidence: String) -> CheckResult {
        CheckResult {
            property: property.to_owned(),
            outcome,
            evidence,
            violations: Vec::new(),
            more_violations: 0,
            comparisons: None,
            title: None,
            damage: None,
            loss: None,
            cause: None,
            plan_line: None,
        }
    }

    pub(crate) fn spec(&self) -> &'static CheckSpec {
        CheckSpec::named(&self.property)
    }

    /// Attaches the count. A check that passes without a comparison becomes [`Outcome::NotJudged`].
    #[must_use]
    pub fn with_comparisons(mut self, comparisons: u64) -> CheckResult {
        if self.outcome == Outcome::Holds && comparisons == 0 {
            self.outcome = Outcome::NotJudged;
            self.evidence = match self.evidence.as_str() {
                "" => "nothing to compare".to_owned(),
                evidence => format!("nothing to compare: {evidence}"),
            };
        }
        self.comparisons = Some(match self.outcome {
            Outcome::NotJudged => 0,
            // Every violation is a comparison that failed.
            _ => comparisons.max(self.violations.len() as u64 + self.more_violations),
        });
        self.title = check_title(&self.property).map(str::to_owned);
        self.damage = None;
        self.loss = None;
        self
    }

    /// Attaches the damage, if the check is violated.
    #[must_use]
    pub fn with_damage(self, damage: Damage) -> CheckResult {
        CheckResult {
            damage: (self.outcome == Outcome::Violated).then_some(damage),
            ..self
        }
    }

    /// The time at which the first violation was observed, or an upper bound.
    pub(crate) fn observed_us(&self) -> u64 {
        let observed_us = self.damage.as_ref().and_then(|it| it.observed_us);
        observed_us.unwrap_or(u64::MAX)
    }

    /// Withdraws the outcome: the check is skipped or inconclusive for this reason.
    pub(crate) fn downgrade(&mut self, outcome: Outcome, reason: String) {
        assert!(matches!(
            outcome,
            Outcome::NotJudged | Outcome::Inconclusive
        ));
        self.outcome = outcome;
        self.evidence = reason;
        self.damage = None;
        self.loss = None;
        if outcome == Outcome::NotJudged {
            self.comparisons = Some(0);
        }
    }

    /// Gives a violated check that measured no damage the number of its violations as its damage.
    pub fn fill_damage(&mut self) {
        if self.outcome == Outcome::Violated && self.damage.is_none() {
            self.damage = Some(Damage::of_violations(self));
        }
    }
}

impl RunResult {
    /// Reads a `result.json` of this release or an earlier one.
    ///
    /// # Errors
    /// The text is not a result.
    pub fn from_json(text: &str) -> Result<RunResult, serde_json::Error> {
        serde_json::from_slice(text.as_bytes())
    }

    /// The check with this name, which is unique within a run.
    pub fn check(&self, property: &str) -> Option<&CheckResult> {
        self.checks.iter().find(|check| check.property == property)
    }

    /// Whether starvation kept the run from its verdict: a violation was withdrawn, and none stands.
    pub fn is_undecided_by_starvation(&self) -> bool {
        let is_withdrawn = |check: &CheckResult| check.cause == Some(InconclusiveCause::Starved);
        self.checks.iter().any(is_withdrawn) && self.violated().next().is_none()
    }

    /// The share of the run that was lost to other work on the machine, from 0 to 1.
    pub fn lost_share(&self) -> f64 {
        let lost_us = self.machine.map_or(0, |machine| machine.cpu_wait_us);
        (lost_us as f64 / self.duration_us.max(1) as f64).min(1.0)
    }

    /// Number of comparisons that the named check made; `None` if there is no such check or it was not counted.
    pub fn comparisons(&self, property: &str) -> Option<u64> {
        self.check(property)?.comparisons
    }

    /// The damage that the named check found; `None` unless it is violated.
    pub fn damage(&self, property: &str) -> Option<&Damage> {
        let check = self.check(property)?;
        (check.damage.as_ref()).filter(|_| check.outcome == Outcome::Violated)
    }

    pub(crate) fn damages_mut(&mut self) -> impl Iterator<Item = &mut Damage> {
        (self.checks.iter_mut()).filter_map(|check| check.damage.as_mut())
    }

    /// Inserts a check at this index. The verdict stays as it is.
    pub(crate) fn insert(&mut self, index: usize, mut check: CheckResult) {
        check.fill_damage();
        self.checks.insert(index, check);
    }

    /// Appends checks. The verdict stays as it is.
    pub(crate) fn extend(&mut self, checks: impl IntoIterator<Item = CheckResult>) {
        for check in checks {
            self.insert(self.checks.len(), check);
        }
    }
}
