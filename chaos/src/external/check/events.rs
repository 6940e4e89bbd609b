//! `events`: the required events occurred. A missing event changes only a pass.

use std::collections::BTreeMap;

use paxosctl_text::sanitize;

use super::context::Context;
use crate::plan::Requirement;
use crate::saved::record::{Fact, Record};
use crate::saved::result::{CheckId, CheckResult, Conclusion, ReasonCode, RunResult, Verdict};
use crate::system::EventSource;

/// The occurrences of each named event that the run could observe.
pub(super) fn counts(context: &Context) -> BTreeMap<String, u64> {
    let mut counts = context.circumstances.events.clone();
    for (name, event) in context.plan.named_events() {
        if event.source == EventSource::Assertion {
            let is_match = |record: &&Record| matches!(&record.fact, Fact::Assertion(it) if it.is_satisfied() && event.patterns.contains(&it.id));
            counts.insert(
                name.clone(),
                context.history.records.iter().filter(is_match).count() as u64,
            );
        }
    }
    counts
}

/// `result` has the verdict of all other checks.
pub(super) fn check(context: &Context, result: &RunResult) -> Option<CheckResult> {
    let required = context.plan.required_events();
    let missing = required
        .iter()
        .filter_map(|(name, event)| match result.events.get(*name) {
            Some(1..) => None,
            None if event.source == EventSource::Function => Some(format!(
                "`{name}` can be observed only with --sim, in an executable with symbols"
            )),
            None if event.source.is_file() => {
                Some(format!("`{name}` can be observed only on a breakable disk"))
            }
            _ => Some(format!(
                "`{name}` never occurred: no server {event} during the run"
            )),
        });
    let missing = Vec::from_iter(missing).join("; ");
    let (conclusion, evidence) = match (context.plan.events.requirement, result.verdict) {
        _ if required.is_empty() => return None,
        _ if missing.is_empty() => (
            Conclusion::Holds,
            Vec::from_iter(required.keys().map(|it| it.as_str())).join(", "),
        ),
        (Requirement::Run, Verdict::Pass) => {
            (Conclusion::Inconclusive(ReasonCode::EventMissing), missing)
        }
        (Requirement::Series, _) => (
            Conclusion::Skipped,
            format!("{missing}; one run of the series suffices"),
        ),
        _ => (Conclusion::Skipped, missing),
    };
    let comparisons = if conclusion == Conclusion::Holds {
        required.len() as u64
    } else {
        0
    };
    Some(CheckResult {
        comparisons: Some(comparisons),
        ..CheckResult::new(CheckId::Events, conclusion, sanitize(&evidence))
    })
}
