//! A run is inconclusive if the `answer` pointer of the HTTP client never matched.
//!
//! A response without a match is a read of nothing. A wrong pointer and a server that has lost everything thus give the same
//! history, so the rule also covers a violation that the plan expects. One match in the run shows that the pointer is right.

use super::context::Context;
use crate::check::spec::{Subject, Timing};
use crate::check::{CheckReport, Disturbance, EvidenceGap, Relevance};
use crate::saved::result::ReasonCode::AnswerUnmatched;
use crate::saved::result::{CheckId, CheckResult};

/// Explains the violations that rest on the values of reads.
pub(super) fn disturbance<'a>(context: &'a Context) -> Option<Disturbance<'a>> {
    let unmatched = context.circumstances.unmatched_answer.as_ref()?;
    let explain = |check: &CheckResult| uses_read_values(check).then(|| unmatched.to_string());
    Some(Disturbance::new(AnswerUnmatched, explain))
}

/// The gap in one check, if no violation rests on the values of reads.
pub(super) fn gap(context: &Context, reports: &[CheckReport]) -> Option<EvidenceGap> {
    let unmatched = context.circumstances.unmatched_answer.as_ref()?;
    let mut readers = reports.iter().filter(|report| uses_read_values(report));
    if readers.clone().any(|report| report.is_violated()) {
        return None;
    }
    let passing = readers.find(|report| report.passes());
    Some(EvidenceGap {
        check: passing.map_or(CheckId::Traffic, |report| report.id()),
        reason: AnswerUnmatched,
        text: unmatched.to_string(),
        relevance: Relevance::Always,
    })
}

fn uses_read_values(check: &CheckResult) -> bool {
    let spec = check.spec();
    let is_of_data = matches!(spec.subject, Subject::Data | Subject::Sessions);
    check.is_of_history() && (is_of_data || spec.timing == Timing::ScriptedRead)
}
