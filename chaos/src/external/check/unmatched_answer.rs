//! A run is inconclusive if the `answer` pointer of the HTTP client never matched.
//!
//! A response without a match is a read of nothing. A wrong pointer and a server that has lost everything thus give the same
//! history, so the rule also covers a violation that the plan expects. One match in the run shows that the pointer is right.

use super::context::Context;
use crate::check::Doubt;
use crate::check::spec::{Subject, Timing};
use crate::saved::result::ReasonCode::AnswerUnmatched;
use crate::saved::result::{CheckResult, Outcome};

/// Withdraws the violations that rest on the values of reads. Without any, blocks the pass of one check.
pub(super) fn doubts(context: &Context, checks: &[CheckResult]) -> Vec<Doubt> {
    let Some(unmatched) = &context.circumstances.unmatched_answer else {
        return Vec::new();
    };
    let mut doubts: Vec<Doubt> = checks
        .iter()
        .filter(|check| uses_read_values(check) && check.outcome == Outcome::Violated)
        .map(|check| Doubt::withdrawing(AnswerUnmatched, &check.property, unmatched.to_string()))
        .collect();
    if doubts.is_empty() {
        let passing = checks
            .iter()
            .find(|check| uses_read_values(check) && check.passes());
        let name = passing.map_or("traffic", |check| &check.property);
        doubts.push(Doubt::blocking(
            AnswerUnmatched,
            name,
            unmatched.to_string(),
        ));
    }
    doubts
}

fn uses_read_values(check: &CheckResult) -> bool {
    let spec = check.spec();
    matches!(spec.subject, Subject::Data | Subject::Sessions) || spec.timing == Timing::ScriptedRead
}
