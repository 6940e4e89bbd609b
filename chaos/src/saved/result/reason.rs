//! The reasons for a verdict.

use std::fmt;

use paxosctl_text::time;

use super::{
    CheckResult, Damage, FailureSignature, InconclusiveCause, Outcome, RunResult, Verdict,
};

/// Separates the damage from the first violation in the text of a [`Reason::Violated`].
pub(crate) const EXAMPLE: &str = "; example: ";

/// The time that a run waited for a processor, and the remedy.
pub(crate) fn describe_wait(waited_us: u64, period_us: u64) -> String {
    format!(
        "the run waited for a processor for {} of {}; repeat it with fewer jobs, or on an idle machine",
        time(waited_us),
        time(period_us)
    )
}

/// A reason for a verdict. Reports and `result.json` show its [`Display`](fmt::Display) form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// A check is violated.
    Violated {
        signature: FailureSignature,
        /// The [`Damage::headline`].
        damage: String,
        /// The first line of the first violation.
        example: Option<String>,
    },
    /// A check is inconclusive, or was skipped in a way that qualifies the verdict.
    Inconclusive {
        check: String,
        cause: Option<InconclusiveCause>,
        evidence: String,
    },
    /// The plan expects a violation that did not occur. `outcome` is `None` if the run has no such check.
    MissingViolation {
        check: String,
        outcome: Option<Outcome>,
    },
    /// A check is violated, but the plan expects only others to be.
    UnexpectedViolation {
        check: String,
        expected: Vec<String>,
    },
    /// The history has no last line.
    HistoryEndsEarly,
    /// The cluster did not become ready.
    NeverReady,
    /// An overloaded machine is the likely cause of the run's inconclusive checks.
    Overloaded { waited_us: u64, duration_us: u64 },
    /// A signal or an error stopped the run, or prevented its start.
    Aborted(String),
}

impl Reason {
    pub(crate) fn violated(check: &CheckResult, damage: &Damage) -> Reason {
        let example = check.violations.first();
        let example = example.and_then(|violation| violation.message.lines().next());
        Reason::Violated {
            signature: FailureSignature::of_check(check),
            damage: damage.headline(),
            example: example.map(str::to_owned),
        }
    }

    pub(crate) fn inconclusive(check: &CheckResult) -> Reason {
        Reason::Inconclusive {
            check: check.property.clone(),
            cause: check.cause,
            evidence: check.evidence.clone(),
        }
    }

    /// The check whose result this reason restates.
    pub fn check(&self) -> Option<&str> {
        match self {
            Reason::Violated { signature, .. } => Some(signature.check()),
            Reason::Inconclusive { check, .. } => Some(check),
            Reason::MissingViolation { .. }
            | Reason::UnexpectedViolation { .. }
            | Reason::HistoryEndsEarly
            | Reason::NeverReady
            | Reason::Overloaded { .. }
            | Reason::Aborted(_) => None,
        }
    }

    /// The signature, if the reason is a violated check.
    pub fn signature(&self) -> Option<&FailureSignature> {
        match self {
            Reason::Violated { signature, .. } => Some(signature),
            _ => None,
        }
    }

    pub fn first_line(&self) -> String {
        let text = self.to_string();
        text.lines().next().unwrap_or_default().to_owned()
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::Violated {
                signature,
                damage,
                example,
            } => {
                write!(f, "{}: {damage}", signature.check())?;
                (example.iter()).try_for_each(|example| write!(f, "{EXAMPLE}{example}"))
            }
            Reason::Inconclusive {
                check, evidence, ..
            } => write!(f, "{check}: {evidence}"),
            Reason::MissingViolation { check, outcome } => {
                let actual = match outcome {
                    Some(Outcome::Holds) => "it passed",
                    Some(Outcome::Inconclusive) => "it is inconclusive",
                    Some(Outcome::NotJudged) => "it had nothing to check",
                    Some(Outcome::Violated) | None => "this run has no such check",
                };
                write!(f, "the plan expects `{check}` to be violated, but {actual}")
            }
            Reason::UnexpectedViolation { check, expected } => {
                let names: Vec<String> = expected.iter().map(|name| format!("`{name}`")).collect();
                let names = names.join(" and ");
                write!(
                    f,
                    "`{check}` is violated, but the plan expects only {names}"
                )
            }
            Reason::HistoryEndsEarly => f.write_str(
                "history.jsonl ends early: the run was killed, or the file was truncated",
            ),
            Reason::NeverReady => f.write_str("the cluster was never ready: nothing was run"),
            Reason::Overloaded {
                waited_us,
                duration_us,
            } => {
                let wait = describe_wait(*waited_us, *duration_us);
                write!(
                    f,
                    "the machine was overloaded, which is the likely cause: {wait}"
                )
            }
            Reason::Aborted(error) => f.write_str(error),
        }
    }
}

impl RunResult {
    /// Whether the plan expects or tolerates the violation of this violated check.
    pub(crate) fn accepts_violation(&self, name: &str) -> bool {
        let mut has_expectations = false;
        for reason in &self.reasons {
            match reason {
                Reason::UnexpectedViolation { check, .. } if check == name => return false,
                Reason::UnexpectedViolation { .. } | Reason::MissingViolation { .. } => {
                    has_expectations = true
                }
                _ => {}
            }
        }
        // An unexpected violation would have decided an inconclusive run.
        has_expectations || self.expected || self.verdict == Verdict::Inconclusive
    }

    /// The reason that names the run's wait for a processor, whether or not the run has that reason.
    pub(crate) fn overload_reason(&self) -> Option<Reason> {
        Some(Reason::Overloaded {
            waited_us: self.machine?.cpu_wait_us,
            duration_us: self.duration_us,
        })
    }

    /// The [`Reason::Overloaded`] of the run, if it has one.
    pub(crate) fn overload(&self) -> Option<&Reason> {
        (self.reasons.iter()).find(|reason| matches!(reason, Reason::Overloaded { .. }))
    }

    /// The first line of the first reason, followed by the overload that is its likely cause.
    pub(crate) fn brief_reason(&self) -> Option<String> {
        let first = self.reasons.first()?.first_line();
        let cause = self.overload().map(|cause| format!("; {cause}"));
        Some(first + &cause.unwrap_or_default())
    }

    /// The text of each reason.
    pub fn reason_texts(&self) -> Vec<String> {
        self.reasons.iter().map(Reason::to_string).collect()
    }

    /// The text of the first reason; empty for a pass.
    pub fn first_reason(&self) -> String {
        (self.reasons.first()).map_or_else(String::new, Reason::to_string)
    }

    /// The reasons without those that restate the [`RunResult::damage`] of a check.
    pub(crate) fn reasons_without_damage(&self) -> impl Iterator<Item = &Reason> {
        let reasons = self.reasons.iter();
        reasons.filter(|reason| {
            reason
                .check()
                .is_none_or(|name| self.damage(name).is_none())
        })
    }
}
