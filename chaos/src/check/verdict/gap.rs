//! Gaps in the evidence: what a run has failed to test, although its checks pass.

use crate::saved::result::{CheckId, CheckResult, ReasonCode};

/// Makes one check inconclusive, if the run has that check and it holds or was skipped. The text becomes its evidence.
#[derive(Debug, Clone)]
pub(crate) struct EvidenceGap {
    pub check: CheckId,
    pub reason: ReasonCode,
    pub text: String,
    pub relevance: Relevance,
}

/// The runs in which a gap is reported. It is left out only where something else prevents a pass, and is the better reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Relevance {
    Always,
    /// Every check passes or had nothing to compare, which the gap may explain.
    IfChecksAreVacuous,
    IfChecksPass,
    /// Every check passes, and no other gap is reported.
    IfNothingElse,
}

/// Reports the relevant gaps, unless a violation stands. Such a run needs no further evidence, and a plan that expects the
/// violation must keep its verdict.
pub(super) fn block_passes(checks: &mut [CheckResult], gaps: &[EvidenceGap]) {
    if checks.iter().any(CheckResult::is_violated) {
        return;
    }
    let all_pass = checks.iter().all(CheckResult::passes);
    let are_vacuous = (checks.iter()).all(|check| check.passes() || check.is_vacuous());
    report(checks, gaps, |relevance| match relevance {
        Relevance::Always => true,
        Relevance::IfChecksAreVacuous => are_vacuous,
        Relevance::IfChecksPass => all_pass,
        Relevance::IfNothingElse => false,
    });
    if checks.iter().all(CheckResult::passes) {
        report(checks, gaps, |relevance| {
            relevance == Relevance::IfNothingElse
        });
    }
}

/// Of several gaps in one check, the first in the table of reasons is reported.
fn report(
    checks: &mut [CheckResult],
    gaps: &[EvidenceGap],
    is_relevant: impl Fn(Relevance) -> bool,
) {
    for check in checks.iter_mut().filter(|check| check.passes()) {
        let own = (gaps.iter()).filter(|gap| gap.check == check.id() && is_relevant(gap.relevance));
        if let Some(gap) = own.min_by_key(|gap| (gap.reason, &gap.text)) {
            check.make_inconclusive(gap.reason, gap.text.clone());
        }
    }
}
