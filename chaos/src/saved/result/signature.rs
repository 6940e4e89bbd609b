//! The definition of "the same failure", by which explorations and series group runs and minimization accepts them.

use std::collections::BTreeSet;
use std::fmt;

use paxosctl_text::sanitize;

use super::{AssertionStatus, CheckId, CheckResult, Outcome, RunResult, Violation, ViolationKind};

/// The identity of a violation across runs: its check and its subject. Servers, clients, times and counts are ignored.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct FailureSignature {
    check: String,
    subject: Option<Subject>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Assertion(String),
    Anomaly(String),
    InvalidResponse,
    ExitCause(String),
    /// An exit whose cause is unknown.
    ExitStatus(String),
    Event(String),
    Panic(String),
}

impl FailureSignature {
    pub fn new(check: &str, kind: &ViolationKind) -> FailureSignature {
        let subject = match kind {
            ViolationKind::Property => None,
            ViolationKind::Assertion { id } => Some(Subject::Assertion(id.clone())),
            ViolationKind::Anomaly { name } => Some(Subject::Anomaly(name.clone())),
            ViolationKind::InvalidResponse => Some(Subject::InvalidResponse),
            ViolationKind::Event { name } => Some(Subject::Event(name.clone())),
            ViolationKind::Panic { cause } => Some(Subject::Panic(cause.clone())),
            ViolationKind::Exit { status, cause } => Some(match cause {
                Some(cause) => Subject::ExitCause(cause.clone()),
                None => Subject::ExitStatus(status.clone()),
            }),
        };
        FailureSignature {
            check: check.to_owned(),
            subject,
        }
    }

    /// The signature of a violated check: that of its first violation.
    pub fn of_check(check: &CheckResult) -> FailureSignature {
        match check.violations.first() {
            Some(first) => FailureSignature::new(&check.property, &first.kind),
            None => FailureSignature::new(&check.property, &ViolationKind::Property),
        }
    }

    /// The signature of the named check, or of the first violated check. `None` if it is not violated.
    pub fn of_run(result: &RunResult, check: Option<&str>) -> Option<FailureSignature> {
        let name = (result.violated()).find(|name| check.is_none_or(|check| check == *name))?;
        result.check(name).map(FailureSignature::of_check)
    }

    /// The failures of a run. A check may show several.
    pub fn all(result: &RunResult) -> BTreeSet<FailureSignature> {
        let checks = result.checks.iter();
        let mut all = BTreeSet::new();
        for check in checks.filter(|check| check.outcome == Outcome::Violated) {
            let of = |kind: &ViolationKind| FailureSignature::new(&check.property, kind);
            all.insert(FailureSignature::of_check(check));
            all.extend(check.violations.iter().map(|violation| of(&violation.kind)));
            // A check lists only its first violations, but every assertion has a row.
            let rows = result
                .assertions
                .iter()
                .filter(|_| check.id() == CheckId::Assertions);
            let failed = rows.filter(|row| row.status == AssertionStatus::Violated);
            all.extend(failed.map(|row| {
                of(&ViolationKind::Assertion {
                    id: sanitize(&row.id),
                })
            }));
        }
        all
    }

    pub fn check(&self) -> &str {
        &self.check
    }

    /// Whether a run shows this failure, possibly among others.
    pub fn occurs_in(&self, result: &RunResult) -> bool {
        let check = result.check(&self.check);
        let is_violated = check.is_some_and(|check| check.outcome == Outcome::Violated);
        is_violated
            && match &self.subject {
                None => true,
                // A check lists only its first violations, but every assertion has a row.
                Some(Subject::Assertion(id)) if has_failed(result, id) => true,
                Some(_) => !self.violations(result).is_empty(),
            }
    }

    /// The listed violations of a run that have this signature.
    pub fn violations<'a>(&self, result: &'a RunResult) -> Vec<&'a Violation> {
        let listed = result.check(&self.check).into_iter();
        listed
            .flat_map(|check| &check.violations)
            .filter(|violation| FailureSignature::new(&self.check, &violation.kind) == *self)
            .collect()
    }
}

fn has_failed(result: &RunResult, assertion: &str) -> bool {
    let mut rows = result.assertions.iter();
    rows.any(|row| row.status == AssertionStatus::Violated && sanitize(&row.id) == assertion)
}

/// The key in `exploration.json` and `series.json`: `lost`, `isolation: G1c`. Shards are merged by comparing keys.
impl fmt::Display for FailureSignature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.subject {
            None => f.write_str(&self.check),
            Some(Subject::InvalidResponse) => write!(f, "{}: invalid response", self.check),
            Some(Subject::Panic(cause)) => write!(f, "{}: panic: {cause}", self.check),
            Some(
                Subject::Assertion(subject)
                | Subject::Anomaly(subject)
                | Subject::Event(subject)
                | Subject::ExitCause(subject)
                | Subject::ExitStatus(subject),
            ) => write!(f, "{}: {subject}", self.check),
        }
    }
}
