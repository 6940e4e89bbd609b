//! `assertions`: the invariants that the system asserts through Antithesis's SDKs hold. Only runs in which a program
//! reported an assertion have this check.
//!
//! An assertion that was not reached changes no verdict: one run is too short to demand coverage.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_text::{count, sanitize};

use super::context::Context;
use crate::check::Findings;
use crate::saved::record::{AssertionRecord, Fact, UnreadAssertions};
use crate::saved::result::{
    AssertionKind, AssertionRow, AssertionStatus, CheckId, CheckResult, ReasonCode, Violation,
    ViolationKind,
};

/// Each record with the time at which it was read.
fn records<'a>(context: &'a Context) -> impl Iterator<Item = (u64, AssertionRecord)> + 'a {
    (context.history.records.iter()).filter_map(|record| match &record.fact {
        Fact::Assertion(assertion) => Some((record.at_us, assertion.clone())),
        _ => None,
    })
}

/// One row per assertion, sorted by kind and id.
pub(super) fn rows(context: &Context) -> Vec<AssertionRow> {
    let mut rows: BTreeMap<(AssertionKind, String), AssertionRow> = BTreeMap::new();
    for (_, record) in records(context) {
        let status = record.status();
        let row = rows.entry((record.kind, record.id.clone()));
        let row = row.or_insert(AssertionRow {
            id: sanitize(&record.id),
            kind: record.kind,
            status,
            location: None,
        });
        row.status = row.status.max(status);
        row.location = row
            .location
            .take()
            .or(record.location.as_deref().map(sanitize));
    }
    rows.into_values().collect()
}

/// `rows` are those of [`rows`].
pub(super) fn check(context: &Context, rows: &[AssertionRow]) -> Option<CheckResult> {
    let unread = (context.history.records.iter()).filter_map(|record| match &record.fact {
        Fact::UnreadAssertions(unread) => Some(unread),
        _ => None,
    });
    let unread: Vec<_> = unread.collect();
    if rows.is_empty() && unread.is_empty() {
        return None;
    }
    let mut findings = Findings::new(context, CheckId::Assertions);
    for UnreadAssertions { node, reason } in unread {
        findings.undecided(
            ReasonCode::AssertionsUnread,
            sanitize(&format!(
                "some assertions of {node} could not be read: {reason}"
            )),
        );
    }
    let mut evaluated = BTreeSet::new();
    for (at_us, record) in records(context) {
        if record.status() == AssertionStatus::Violated {
            findings.violate(|| Violation {
                message: record.describe_violation(),
                kind: ViolationKind::Assertion {
                    id: sanitize(&record.id),
                },
                servers: vec![sanitize(&record.node)],
                at_us: Some(at_us),
                ..Violation::default()
            });
        }
        if record.kind.is_invariant() && record.condition.is_some() {
            evaluated.insert((record.kind, record.id));
        }
    }
    let evaluated = evaluated.len() as u64;
    let violated = rows
        .iter()
        .filter(|row| row.status == AssertionStatus::Violated);
    let amount =
        paxosctl_judge::workloads::Amount::new(violated.count() as u64, "assertion", "failed");
    findings.set_amount(amount.of(evaluated));
    let mut summary = format!("{} evaluated", count(evaluated, "invariant"));
    let coverage = || rows.iter().filter(|row| !row.kind.is_invariant());
    if let all @ 1.. = coverage().count() {
        let reached = coverage().filter(|row| row.status == AssertionStatus::Holds);
        summary += &format!(
            "; {} of {all} Sometimes and Reachable reached",
            reached.count()
        );
    }
    Some(findings.finish(evaluated, summary))
}
