//! Collects a check's violations and annotates them with context from the run and its plan.

use std::ops::Deref;

use paxosctl_judge::workloads::{self, Amount};

use super::CheckBase;
use super::extent::{Extent, faults_between};
use crate::saved::result::{CheckId, CheckResult, Conclusion, Outcome, ReasonCode, Violation};

/// Number of reasons that the evidence of an inconclusive check lists.
const MAX_UNDECIDED: usize = 3;

/// The findings of one check while it runs.
#[derive(Clone)]
pub(crate) struct Findings<'c> {
    base: &'c CheckBase<'c>,
    inner: workloads::Findings<Violation>,
    /// The times, servers and faults of all violations, including those that are only counted.
    pub extent: Extent<'c>,
    amount: Option<Amount>,
    /// The first reason that the check cannot decide. It is dropped if the check is violated.
    reason: Option<ReasonCode>,
    /// The plan line of the last undecided expectation that the evidence lists.
    plan_line: Option<usize>,
}

impl<'c> Findings<'c> {
    pub fn new(base: &'c CheckBase<'c>, check: CheckId) -> Findings<'c> {
        Findings {
            base,
            inner: workloads::Findings::new(check.name()),
            extent: Extent::new(&base.injections),
            amount: None,
            reason: None,
            plan_line: None,
        }
    }

    pub fn id(&self) -> CheckId {
        CheckId::named(self.inner.property)
    }

    /// Adds a violation. `describe` is called even if the violation is only counted, for its time and servers.
    pub fn violate(&mut self, describe: impl FnOnce() -> Violation) {
        let mut violation = describe();
        violation.property = self.inner.property.to_owned();
        self.extent.add(violation.at_us, violation.interval_us());
        for server in &violation.servers {
            self.extent.add_server(server);
        }
        self.list(None, || violation);
    }

    /// Counts further violations without details.
    pub fn and_more(&mut self, number: u64) {
        self.inner.and_more(number);
    }

    /// Adds a violation that affects what happened at `at_us` on `server`, and whose relevant operations span
    /// `interval_us`. `describe` is called only if the violation is kept in full.
    pub fn violate_during(
        &mut self,
        (at_us, server): (u64, Option<&str>),
        interval_us: (u64, u64),
        describe: impl FnOnce() -> Violation,
    ) {
        self.extent.add(Some(at_us), Some(interval_us));
        if let Some(server) = server {
            self.extent.add_server(server);
        }
        self.list(Some(interval_us), describe);
    }

    /// Adds a violation that has only a message and a time.
    pub fn violate_with(&mut self, at_us: Option<u64>, message: impl FnOnce() -> String) {
        self.extent.add(at_us, at_us.zip(at_us));
        self.list(None, || Violation {
            message: message(),
            at_us,
            ..Violation::default()
        });
    }

    /// Adds a violation by one server that has only a message and a time.
    pub fn violate_by(&mut self, server: &str, at_us: u64, message: String) {
        self.violate(|| Violation {
            message,
            servers: vec![server.to_owned()],
            at_us: Some(at_us),
            ..Violation::default()
        });
    }

    /// Adds a violation whose extent is already recorded, calling `describe` only if it is kept. Fills in the property,
    /// the command, and the faults of `interval_us`, or else of the violation's own interval.
    pub fn list(&mut self, interval_us: Option<(u64, u64)>, describe: impl FnOnce() -> Violation) {
        let (base, property) = (self.base, self.inner.property);
        self.inner.violate(|| {
            let mut violation = describe();
            violation.property = property.to_owned();
            violation.command = base.record.header.command.clone();
            if let Some(interval_us) = interval_us.or(violation.interval_us()) {
                violation.active_faults = faults_between(&base.injections, interval_us);
            }
            violation
        });
    }

    /// Makes the check inconclusive, unless it is violated.
    pub fn undecided(&mut self, code: ReasonCode, evidence: String) {
        self.reason.get_or_insert(code);
        self.inner.undecided(evidence);
    }

    /// Like [`Findings::undecided`], for a reason that outranks the others and is stated only once.
    pub(super) fn undecided_above_all(&mut self, code: ReasonCode, evidence: String) {
        if self.reason.replace(code) != Some(code) {
            self.inner.undecided(evidence);
        }
    }

    /// Makes the check inconclusive because the expectation in this line of the plan cannot be decided.
    pub fn undecided_at(&mut self, code: ReasonCode, plan_line: usize, evidence: String) {
        if self.inner.undecided.len() < MAX_UNDECIDED {
            self.plan_line = Some(plan_line);
        }
        self.undecided(code, evidence);
    }

    /// Appends later findings of the same check. Amounts of one kind add up; otherwise the later one describes the damage.
    pub(super) fn absorb(&mut self, later: &Findings) {
        for violation in &later.violations {
            self.inner.violate(|| violation.clone());
        }
        self.inner.and_more(later.more);
        self.inner.undecided.extend_from_slice(&later.undecided);
        self.reason = self.reason.or(later.reason);
        self.extent.absorb(&later.extent);
        match (&mut self.amount, &later.amount) {
            (Some(own), Some(amount)) if own.predicate == amount.predicate => {
                own.count += amount.count
            }
            (own, Some(amount)) => *own = Some(amount.clone()),
            (_, None) => {}
        }
    }

    /// Number of violations so far, kept or not.
    pub fn count(&self) -> u64 {
        self.inner.violations.len() as u64 + self.inner.more
    }

    /// States that each violation so far is one of `total` units. See [`Amount`].
    pub fn count_as(&mut self, total: impl Into<Option<u64>>, unit: &'static str, predicate: &str) {
        let amount = Amount::new(self.count(), unit, predicate);
        self.set_amount(match total.into() {
            Some(total) => amount.of(total),
            None => amount,
        });
    }

    /// Sets the amount, unless it is zero: that leaves the description to an earlier call.
    pub fn set_amount(&mut self, amount: Amount) {
        if amount.count > 0 {
            self.amount = Some(amount);
        }
    }

    /// Returns the result. `comparisons` is the number of comparisons that could have failed: with none, the check is
    /// skipped rather than passed. `summary` summarizes what was checked.
    pub fn finish(self, comparisons: u64, summary: String) -> CheckResult {
        let violations = self.count();
        let mut check =
            to_check_result(self.inner.finish(summary), self.reason).with_comparisons(comparisons);
        if check.outcome == Outcome::Inconclusive {
            check.plan_line = self.plan_line;
        }
        if violations == 0 {
            return check;
        }
        let amount = self.amount;
        let amount = amount.unwrap_or_else(|| Amount::new(violations, "violation", ""));
        check.with_damage(self.extent.into_damage(&amount))
    }

    /// Returns the result of a check that had nothing to check.
    pub fn skipped(self, reason: &str) -> CheckResult {
        CheckResult::new(self.property, Conclusion::Skipped, reason.to_owned()).with_comparisons(0)
    }
}

impl Deref for Findings<'_> {
    type Target = workloads::Findings<Violation>;

    fn deref(&self) -> &Self::Target {
        &self.inner
    }
}

fn to_check_result(
    inner: workloads::Findings<Violation>,
    reason: Option<ReasonCode>,
) -> CheckResult {
    let (conclusion, evidence) = match reason {
        _ if !inner.violations.is_empty() => (Conclusion::Violated, inner.evidence),
        None => (Conclusion::Holds, inner.evidence),
        Some(code) => {
            let mut reasons = inner.undecided;
            let all = reasons.len();
            reasons.truncate(MAX_UNDECIDED);
            if all > MAX_UNDECIDED {
                reasons.push(format!("and {} more", all - MAX_UNDECIDED));
            }
            (Conclusion::Inconclusive(code), reasons.join("; "))
        }
    };
    CheckResult {
        violations: inner.violations,
        more_violations: inner.more,
        ..CheckResult::new(inner.property, conclusion, evidence)
    }
}
