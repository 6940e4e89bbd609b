//! Requires that some data written before a fault is read unchanged after it. Otherwise later writes may hide a loss,
//! and the run proves nothing about that fault (P6).
//!
//! Loads for `claims: durable` leave some keys untouched for this purpose, so there data must span every fault.
//! Otherwise it must only span faults that leave no majority of the servers unharmed: the others are covered by the
//! ordering of reads and writes.

use paxosctl_judge::workloads::WitnessedSpans;

use super::context::Context;
use crate::check::Findings;
use crate::saved::history::Injection;
use crate::saved::result::{CheckResult, Outcome, ReasonCode};
use crate::under_test::NodeChange;
use crate::workload::{ModelExt, Readback};

/// Returns `found`, downgraded to inconclusive if it passed although no data spanned some fault.
pub(super) fn require_spanning_data(context: &Context, mut found: CheckResult) -> CheckResult {
    if found.outcome != Outcome::Holds {
        return found;
    }
    let mut findings = Findings::new(context, found.id());
    let witnessed = WitnessedSpans::new(&context.workload);
    // The faults between a backup and its restore are covered by the evidence that the restore needs.
    let restores = context.restores();
    let injections = context.injections.iter().filter(|injection| {
        let mut periods = restores.iter().map(|it| it.backup_us..=it.ended_us);
        !periods.any(|period| period.contains(&injection.begun_us()))
    });
    for injection in injections.filter(|injection| must_be_spanned(context, injection)) {
        if !is_spanned(context, &witnessed, injection) {
            let fault = format!("{}, firing {}", injection.describe(), injection.number);
            findings.undecided(ReasonCode::NoDataAcrossFault, match context.plan.workload.spec().readback {
                Readback::Drain => format!(
                    "no element that was enqueued before {fault}, was dequeued after it, so a loss would not show: leave some elements in the queue"
                ),
                _ => format!(
                    "no key that was written before {fault}, stayed unchanged and was read after it, so a loss would \
                     not show: write a key before the fault, and do not change it"
                ),
            });
        }
    }
    if !findings.is_silent() {
        let reasons = findings.finish(0, String::new()).evidence;
        found.make_inconclusive(ReasonCode::NoDataAcrossFault, reasons);
    }
    found
}

/// Whether data must span every fault, and not only those that harm most servers.
fn is_durable(context: &Context) -> bool {
    context.claim.allows_stale_reads() && context.plan.workload.spec().readback == Readback::Key
}

fn must_be_spanned(context: &Context, injection: &Injection) -> bool {
    let changes = injection.breaks.iter().flat_map(|line| &line.changes);
    let mut harmed: Vec<&str> = changes
        .filter_map(|change| match change {
            NodeChange::Exited { node, .. }
            | NodeChange::Flipped { node, .. }
            | NodeChange::Wiped { node, .. }
            | NodeChange::FilesRemoved { node, .. }
            | NodeChange::FilesRestored { node, .. }
            | NodeChange::PowerLost { node, .. }
            | NodeChange::RolledBack { node } => Some(crate::name::server_of(node)),
            _ => None,
        })
        .collect();
    harmed.sort_unstable();
    harmed.dedup();
    let servers = &context.history.header.servers;
    let unharmed = servers
        .iter()
        .filter(|server| !harmed.contains(&server.as_str()));
    let layout = &context.connectivity.layout;
    let loses_quorum = match layout.is_structured {
        true => !layout.has_quorums(|server| !harmed.contains(&server)),
        false => 2 * unharmed.count() <= servers.len(),
    };
    is_durable(context) || loses_quorum
}

/// Whether some value was present when the fault began and observed after it. If nothing had been acknowledged by then,
/// `traffic` reports that.
fn is_spanned(context: &Context, witnessed: &WitnessedSpans, injection: &Injection) -> bool {
    // If reads may be stale, a partitioned server can show data that it loses after healing.
    let over_us = match is_durable(context) {
        true => injection
            .healed_us()
            .unwrap_or(0)
            .max(injection.in_force_us()),
        false => injection.in_force_us(),
    };
    witnessed.crosses(injection.begun_us(), over_us)
}
