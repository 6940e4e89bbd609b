//! Decides a run's verdict. No other code does.
//!
//! [`decide`] takes three kinds of input, and its result depends on the order of none of them:
//!
//! | input | states | can |
//! |---|---|---|
//! | a [`CheckReport`] | what a check found, with no regard to excuses | violate the run |
//! | a [`Disturbance`], or [`LostTime`] | what the test or the machine did to the system | withdraw a violation |
//! | an [`EvidenceGap`] | what the run has failed to test | prevent a pass |
//!
//! A check with withdrawn violations is inconclusive, so a disturbance never produces a pass. docs/design/exemptions.md lists
//! the sources of disturbances and gaps.

mod disturbance;
mod expectation;
mod gap;
mod lost_time;
#[cfg(test)]
mod tests;

pub(crate) use disturbance::Disturbance;
pub(crate) use gap::{EvidenceGap, Relevance};
pub(crate) use lost_time::{LostTime, SEVERELY_STARVED_SHARE, STARVED_SHARE, describe_overload};

use expectation::Expectation;

use super::CheckReport;
use crate::check::spec::Overload;
use crate::plan::Expect;
use crate::saved::result::{CheckId, CheckResult, Outcome, Reason, ReasonCode, RunResult, Verdict};

/// Everything that bears on the verdict of one run.
#[derive(Default)]
pub(crate) struct Case<'a> {
    pub reports: Vec<CheckReport<'a>>,
    pub lost_time: LostTime<'a>,
    pub disturbances: Vec<Disturbance<'a>>,
    pub gaps: Vec<EvidenceGap>,
    pub ending: Ending,
    /// The errors that ended the run or its history early.
    pub errors: Vec<String>,
}

/// The way in which a run ended.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Ending {
    /// The run did all that its plan asks for.
    #[default]
    Complete,
    /// A signal stopped the run. `progress` says how far it had come, if it left a history.
    Interrupted { progress: Option<String> },
    /// The history lacks its end, through no fault of the system.
    CutShort,
    /// The cluster could not be started or controlled.
    NotRun,
}

/// A verdict, with the final result of each check.
#[derive(Debug, PartialEq)]
pub(crate) struct Judgement {
    pub checks: Vec<CheckResult>,
    pub verdict: Verdict,
    /// Whether exactly the checks that the plan expects to fail are violated.
    is_expected: bool,
    reasons: Vec<Reason>,
}

/// An interruption takes precedence, then any violation that stands, and an inconclusive check never gives a pass. A plan
/// that reproduces a known bug requires exactly its expected violations.
pub(crate) fn decide(case: &Case, expect: &Expect) -> Judgement {
    let weigh = |report| case.lost_time.excuse_deadlines(report, expect);
    let mut checks = Vec::from_iter(case.reports.iter().map(weigh));
    disturbance::withdraw(&mut checks, &case.disturbances, expect);
    gap::block_passes(&mut checks, &case.gaps);
    note_storage(&mut checks);

    let expectation = Expectation::new(expect, &checks);
    let any = |outcome| checks.iter().any(|check| check.outcome == outcome);
    let verdict = match case.ending {
        Ending::Interrupted { .. } => Verdict::Interrupted,
        _ if any(Outcome::Violated) => Verdict::Violated,
        Ending::CutShort => Verdict::Inconclusive,
        Ending::NotRun => Verdict::CouldNotRun,
        Ending::Complete if any(Outcome::Inconclusive) => Verdict::Inconclusive,
        Ending::Complete if expectation.is_empty() => Verdict::Pass,
        // The expected violation did not occur.
        Ending::Complete => Verdict::Violated,
    };
    let mut reasons = Vec::from_iter(case.errors.iter().cloned().map(Reason::Aborted));
    reasons.extend(ending_reason(case, any(Outcome::Violated)));
    let mut is_expected = false;
    let mut is_open = false;
    if verdict == Verdict::Violated && !expectation.is_empty() {
        let mismatches = expectation.mismatches();
        is_open = expectation.is_open();
        is_expected = mismatches.is_empty() && !is_open;
        reasons.extend(mismatches);
    }
    reasons.extend(check_reasons(&checks, verdict));
    let verdict = if is_open {
        Verdict::Inconclusive
    } else {
        verdict
    };
    if verdict == Verdict::Inconclusive && overload_is_likely(&checks) {
        reasons.extend(case.lost_time.overload());
    }
    Judgement {
        checks,
        verdict,
        is_expected,
        reasons,
    }
}

impl Judgement {
    /// Completes the rows of a result.
    pub fn into_result(self, rows: RunResult) -> RunResult {
        let mut result = RunResult {
            checks: self.checks,
            verdict: self.verdict,
            expected: self.is_expected,
            reasons: self.reasons,
            ..rows
        };
        result.exit_code = result.effective_verdict().exit_code();
        result
    }
}

/// Data outside the breakable disks is the likely cause of any violation, so the first of each check names it.
fn note_storage(checks: &mut [CheckResult]) {
    let Some(storage) = checks.iter().find(|check| check.id() == CheckId::Storage) else {
        return;
    };
    let note = storage.evidence.clone();
    for check in checks {
        if let Some(first) = check.violations.first_mut() {
            first.add_storage_note(&note);
        }
    }
}

/// The reason that the ending gives, unless a violation or an error says more.
fn ending_reason(case: &Case, is_violated: bool) -> Option<Reason> {
    match &case.ending {
        Ending::Interrupted { progress } => {
            let note = if is_violated {
                "the violations were found before that"
            } else {
                "the run has no verdict"
            };
            let progress = progress.as_ref()?;
            Some(Reason::Aborted(format!("interrupted {progress}; {note}")))
        }
        _ if is_violated || !case.errors.is_empty() => None,
        Ending::CutShort => Some(Reason::HistoryEndsEarly),
        Ending::NotRun => Some(Reason::NeverReady),
        Ending::Complete => None,
    }
}

/// One reason for each violated check, and then for each that qualifies the verdict.
fn check_reasons(checks: &[CheckResult], verdict: Verdict) -> impl Iterator<Item = Reason> {
    let qualifying = checks.iter().filter(move |check| match check.outcome {
        Outcome::Inconclusive => true,
        Outcome::NotJudged => check.id() == CheckId::Storage && verdict == Verdict::Violated,
        Outcome::Holds | Outcome::Violated => false,
    });
    let damages = CheckResult::damages(checks).into_iter();
    let violated = damages.map(|(check, damage)| Reason::violated(check, damage));
    violated.chain(qualifying.map(Reason::inconclusive))
}

/// Whether the reasons of the inconclusive checks are those that an overloaded machine causes.
fn overload_is_likely(checks: &[CheckResult]) -> bool {
    let reasons = checks.iter().filter_map(CheckResult::reason);
    reasons.map(ReasonCode::overload).max() == Some(Overload::Likely)
}
