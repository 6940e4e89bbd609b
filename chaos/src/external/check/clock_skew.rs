//! `clock-skew`: what kept the true time on servers whose clocks were skewed (P6). Only runs in which something did have
//! this check.
//!
//! A skew that missed the server's own program makes a run inconclusive unless something is violated. Lesser gaps change no
//! verdict, but they can explain a violation: a correct program may compare two times of which only one was skewed.

use std::collections::BTreeSet;

use paxosctl_text::sanitize;

use super::Condition;
use super::context::Context;
use crate::check::{EvidenceGap, Relevance};
use crate::saved::history::{Injection, IntervalIndex};
use crate::saved::record::{ClockGaps, Fact};
use crate::saved::result::{CheckId, CheckResult, Conclusion, FaultRow, ReasonCode};
use crate::under_test::NodeChange;

const PLAIN_DISK: &str = "file timestamps keep the true time on a plain disk; with `disk: breakable` they follow the \
                          server's clock";

/// Each record with its time.
fn records<'a>(context: &'a Context) -> impl Iterator<Item = (u64, ClockGaps)> + 'a {
    (context.history.records.iter()).filter_map(|record| match &record.fact {
        Fact::ClockGaps(gaps) => Some((record.at_us, gaps.clone())),
        _ => None,
    })
}

/// Whether a firing set the clock of a server that `is_wanted`.
fn sets_clock(injection: &Injection, is_wanted: impl Fn(&str) -> bool) -> bool {
    let mut changes = injection.breaks.iter().flat_map(|line| &line.changes);
    changes.any(|change| matches!(change, NodeChange::Clock { node, .. } if is_wanted(node)))
}

fn sentence(server: &str, gap: &str) -> String {
    format!("{}: {}", sanitize(server), sanitize(gap))
}

pub(super) fn check(context: &Context) -> Option<Condition> {
    let (mut gaps, mut missed) = (BTreeSet::new(), BTreeSet::new());
    for (_, record) in records(context) {
        gaps.extend(record.gaps.iter().map(|gap| sentence(&record.server, gap)));
        missed.extend(record.misses_server.then(|| sanitize(&record.server)));
    }
    let mut sentences = Vec::from_iter(gaps);
    if !missed.is_empty() {
        let servers = Vec::from_iter(missed.iter().map(String::as_str)).join(", ");
        sentences.insert(
            0,
            format!("the skew did not reach the server program of {servers}"),
        );
    }
    let was_skewed = context
        .plan
        .cluster
        .clocks
        .iter()
        .flatten()
        .next()
        .is_some()
        || (context.injections.iter()).any(|injection| sets_clock(injection, |_| true));
    if was_skewed && !context.plan.needs_disks() {
        sentences.push(PLAIN_DISK.to_owned());
    }
    if sentences.is_empty() {
        return None;
    }
    let evidence = sentences.join("; ");
    let gap = (!missed.is_empty()).then(|| EvidenceGap {
        check: CheckId::ClockSkew,
        reason: ReasonCode::SkewMissed,
        text: evidence.clone(),
        relevance: Relevance::Always,
    });
    Some(Condition {
        check: CheckResult::new(CheckId::ClockSkew, Conclusion::Skipped, evidence)
            .with_comparisons(0),
        gaps: Vec::from_iter(gap),
    })
}

/// Adds the gaps that were seen during each firing to its row.
pub(super) fn annotate(context: &Context, rows: &mut [FaultRow]) {
    let records = IntervalIndex::new(records(context).collect(), |&(at_us, _)| (at_us, at_us));
    for (injection, row) in context.injections.iter().zip(rows) {
        let end_us = injection.heals.iter().map(|line| line.done_us).max();
        for (_, record) in records.candidates(injection.begun_us(), end_us.unwrap_or(u64::MAX)) {
            if !sets_clock(injection, |node| node == record.server) {
                continue;
            }
            for sentence in record.gaps.iter().map(|gap| sentence(&record.server, gap)) {
                if !row.effect.contains(&sentence) {
                    row.effect += &format!(", {sentence}");
                }
            }
            if record.misses_server && row.problem.is_none() {
                let server = sanitize(&record.server);
                row.bit = false;
                row.problem = Some(format!("the server program of {server} kept the true time"));
            }
        }
    }
}
