//! `events`: the required events occurred. A missing event changes only a pass.

use std::collections::BTreeMap;

use paxosctl_text::sanitize;

use super::context::Context;
use super::{Condition, is_complete};
use crate::check::{EvidenceGap, Relevance};
use crate::plan::Requirement;
use crate::saved::record::{Fact, Record};
use crate::saved::result::{CheckId, CheckResult, Conclusion, ReasonCode};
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

pub(super) fn check(context: &Context, counts: &BTreeMap<String, u64>) -> Option<Condition> {
    let required = context.plan.required_events();
    if required.is_empty() {
        return None;
    }
    let missing = required
        .iter()
        .filter_map(|(name, event)| match counts.get(*name) {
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
    let missing = sanitize(&Vec::from_iter(missing).join("; "));
    let mut gaps = Vec::new();
    let (conclusion, evidence, comparisons) = match context.plan.events.requirement {
        _ if missing.is_empty() => {
            let names = Vec::from_iter(required.keys().map(|name| sanitize(name)));
            (Conclusion::Holds, names.join(", "), names.len() as u64)
        }
        Requirement::Series => (
            Conclusion::Skipped,
            format!("{missing}; one run of the series suffices"),
            0,
        ),
        Requirement::Run if is_complete(context) && context.plan.expect.violated.is_empty() => {
            gaps.push(EvidenceGap {
                check: CheckId::Events,
                reason: ReasonCode::EventMissing,
                text: missing.clone(),
                relevance: Relevance::IfNothingElse,
            });
            (Conclusion::Skipped, missing, 0)
        }
        _ => (Conclusion::Skipped, missing, 0),
    };
    let check = CheckResult {
        comparisons: Some(comparisons),
        ..CheckResult::new(CheckId::Events, conclusion, evidence)
    };
    Some(Condition { check, gaps })
}
