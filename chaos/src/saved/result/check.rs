//! The number of comparisons that each check made, and the [`Damage`] that it found.
//!
//! A *comparison* is one test of an observation against what the property demands that could have failed. A check that
//! made none says nothing about the system, so it is never reported as holding.
//!
//! Every inconclusive check has a reason: a [`Conclusion`] cannot be inconclusive without a [`ReasonCode`], which has a
//! stable code and a remedy. Only a result from an earlier release may lack the reason.

use paxosctl_judge::OrderBy;

use super::{
    CheckResult, Damage, InconclusiveCause, Outcome, ReasonCode, RunResult, Withdrawn, check_title,
};
use crate::check::spec::{CheckId, CheckSpec, Tag};

/// The [`Outcome`] of a new check, which cannot be inconclusive without a reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conclusion {
    Holds,
    Violated,
    Skipped,
    Inconclusive(ReasonCode),
}

impl CheckResult {
    /// A result without violations, whose comparisons are not counted yet.
    pub fn new(name: impl AsRef<str>, conclusion: Conclusion, evidence: String) -> CheckResult {
        let mut check = CheckResult::stored(name.as_ref(), Outcome::Holds, evidence);
        check.conclude(conclusion);
        check
    }

    /// A result as an earlier release stored it, without a reason. A check that runs now uses [`CheckResult::new`].
    pub fn stored(property: &str, outcome: Outcome, evidence: String) -> CheckResult {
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
            reason_code: None,
            withdrawn: None,
            outage: None,
        }
    }

    fn conclude(&mut self, conclusion: Conclusion) {
        let reason;
        (self.outcome, reason) = match conclusion {
            Conclusion::Holds => (Outcome::Holds, None),
            Conclusion::Violated => (Outcome::Violated, None),
            Conclusion::Skipped => (Outcome::NotJudged, None),
            Conclusion::Inconclusive(reason) => (Outcome::Inconclusive, Some(reason)),
        };
        self.reason_code = reason.map(|reason| reason.code().to_owned());
        self.cause = match reason {
            Some(ReasonCode::FinalReads) => Some(InconclusiveCause::FinalReads),
            Some(ReasonCode::Starved) => Some(InconclusiveCause::Starved),
            Some(ReasonCode::SimulationLimit) => Some(InconclusiveCause::Unmodelled),
            Some(ReasonCode::FailedFast) => Some(InconclusiveCause::FailedFast),
            _ => None,
        };
    }

    /// Why the check is inconclusive, if this release knows its code.
    pub fn reason(&self) -> Option<ReasonCode> {
        ReasonCode::parse(self.reason_code.as_deref()?)
    }

    /// Whether the check holds or was skipped.
    pub(crate) fn passes(&self) -> bool {
        matches!(self.outcome, Outcome::Holds | Outcome::NotJudged)
    }

    pub fn is_violated(&self) -> bool {
        self.outcome == Outcome::Violated
    }

    /// Whether the check examines the history, and not the disks after the run.
    pub(crate) fn is_of_history(&self) -> bool {
        !self.spec().has(Tag::AfterRun)
    }

    pub fn id(&self) -> CheckId {
        CheckId::named(&self.property)
    }

    pub fn spec(&self) -> &'static CheckSpec {
        self.id().spec()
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
        let damage = self.damage.as_ref();
        let observed_us = damage.and_then(|damage| damage.first_observed_us.or(damage.observed_us));
        observed_us.unwrap_or(u64::MAX)
    }

    /// Makes a check inconclusive that has no violations.
    pub fn make_inconclusive(&mut self, code: ReasonCode, evidence: String) {
        assert_ne!(
            self.outcome,
            Outcome::Violated,
            "a violation must be withdrawn"
        );
        self.conclude(Conclusion::Inconclusive(code));
        self.evidence = evidence;
    }

    /// Makes a violated check inconclusive, because `excuse` may explain its violations.
    pub(crate) fn withdraw(&mut self, code: ReasonCode, excuse: &str) {
        let damage = (self.damage.take()).unwrap_or_else(|| Damage::of_violations(self));
        self.conclude(Conclusion::Inconclusive(code));
        self.evidence = format!("{}, but {excuse}", damage.summary);
        self.loss = None;
        self.withdrawn = Some(Box::new(Withdrawn {
            violations: std::mem::take(&mut self.violations),
            more_violations: std::mem::take(&mut self.more_violations),
            damage,
        }));
    }

    /// Discards the result, because the check does not apply to the run.
    pub(crate) fn skip(&mut self, reason: String) {
        *self = CheckResult::new(&self.property, Conclusion::Skipped, reason).with_comparisons(0);
    }

    /// The violated ones among `checks`, with their damage. Lost data comes first; otherwise the order is that of the checks, in
    /// which safety precedes liveness.
    pub(crate) fn damages(checks: &[CheckResult]) -> Vec<(&CheckResult, &Damage)> {
        let violated = checks.iter().filter(|check| check.is_violated());
        let mut damages =
            Vec::from_iter(violated.filter_map(|check| Some((check, check.damage.as_ref()?))));
        damages.order_by(|(check, damage)| {
            !check.spec().has(Tag::Loss) && !damage.counts_lost_enqueues()
        });
        damages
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

    /// The check with this [`CheckId`], or with a name from a plan. Names are unique within a run.
    pub fn check(&self, name: impl AsRef<str>) -> Option<&CheckResult> {
        let name = name.as_ref();
        self.checks.iter().find(|check| check.property == name)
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
}
