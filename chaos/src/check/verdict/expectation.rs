//! Compares the violations of a run with those that its plan expects.

use crate::check::spec::Tag;
use crate::plan::Expect;
use crate::saved::result::{CheckId, CheckResult, Outcome, Reason};

pub(super) struct Expectation<'a> {
    /// The checks that this run is to violate. Of alternatives, those that are violated count, or else the first.
    names: Vec<&'a str>,
    checks: &'a [CheckResult],
}

impl<'a> Expectation<'a> {
    pub fn new(expect: &'a Expect, checks: &'a [CheckResult]) -> Expectation<'a> {
        let mut expectation = Expectation {
            names: Vec::new(),
            checks,
        };
        for entry in &expect.violated {
            let mut alternatives = entry.split(Expect::OR);
            let is_violated = |name: &&str| expectation.is_violated(name);
            let mut names = Vec::from_iter(alternatives.clone().filter(is_violated));
            if names.is_empty() {
                names.extend(alternatives.next());
            }
            for name in names {
                if !expectation.names.contains(&name) {
                    expectation.names.push(name);
                }
            }
        }
        expectation
    }

    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// The differences between the actual and the expected violations.
    pub fn mismatches(&self) -> Vec<Reason> {
        let missing = self.names.iter().filter(|name| !self.is_violated(name));
        let missing = missing.map(|&name| Reason::MissingViolation {
            check: name.to_owned(),
            outcome: self.outcome(name),
        });
        let unexpected = self.unexpected().map(|check| Reason::UnexpectedViolation {
            check: check.property.clone(),
            expected: self.names.iter().map(|&name| name.to_owned()).collect(),
        });
        missing.chain(unexpected).collect()
    }

    /// Whether only expected checks failed, but another is inconclusive. That may explain a missing violation, and the rest
    /// cannot be said to pass.
    ///
    /// A system that, as its plan expects, never recovers cannot be queried for its data. But the faults must have taken effect,
    /// and every expected violation must be seen.
    pub fn is_open(&self) -> bool {
        let settled = CheckId::Settled.name();
        let never_recovers = self.names.contains(&settled) && self.is_violated(settled);
        let is_needed = |check: &CheckResult| {
            !never_recovers || self.expects(check) || check.spec().has(Tag::Precondition)
        };
        let mut checks = self.checks.iter();
        self.unexpected().next().is_none()
            && checks.any(|check| check.outcome == Outcome::Inconclusive && is_needed(check))
    }

    fn expects(&self, check: &CheckResult) -> bool {
        self.names.contains(&check.property.as_str())
    }

    fn unexpected(&self) -> impl Iterator<Item = &CheckResult> {
        let checks = self.checks.iter();
        checks.filter(|check| check.is_violated() && !self.expects(check))
    }

    fn outcome(&self, name: &str) -> Option<Outcome> {
        let check = self.checks.iter().find(|check| check.property == name)?;
        Some(check.outcome)
    }

    fn is_violated(&self, name: &str) -> bool {
        self.outcome(name) == Some(Outcome::Violated)
    }
}
