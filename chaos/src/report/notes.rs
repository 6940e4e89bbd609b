//! Remarks beside a verdict, and the command to run next.

use std::collections::BTreeSet;

use super::text::{count, sanitize, time, timestamp};
use crate::plan::shell_path;
use crate::saved::result::{
    CheckId, CheckResult, ErrorRow, ReasonCode, RunResult, Verdict, ViolationKind,
};
use crate::under_test::ExecutionMode;

/// A pass mentions an outage of this length. Ordinary failovers are shorter.
const NOTABLE_OUTAGE_US: u64 = 5_000_000;
/// The number of panics that get a note each. JSON has all.
const MAX_PANICS: usize = 3;
/// An error that fewer operations met is not called dominant.
const MIN_DOMINANT_ERRORS: u64 = 3;

/// The facts that qualify or explain the verdict, without having decided it. `shown` are the client errors that the
/// report prints in any case.
pub(super) fn notes(result: &RunResult, shown: &[&str]) -> Vec<String> {
    let outage = unchecked_outage(result);
    let error = dominant_error(result, shown)
        .filter(|_| result.verdict != Verdict::Pass || outage.is_some());
    let notes = [
        outage,
        error,
        events(result),
        uncompared_replicas(result),
        changed_timing(result),
        result.shortfall_warning(),
    ];
    let simulation = result
        .simulation
        .iter()
        .flat_map(|simulation| simulation.notes());
    let withdrawn = result.checks.iter().filter_map(withdrawn_violation);
    withdrawn
        .chain(remedies(result).into_iter().map(ReasonCode::remedy_line))
        .chain(panics(result))
        .chain(result.notes.iter().map(|note| format!("note: {note}")))
        .chain(super::calls::notes(result))
        .chain(notes.into_iter().flatten())
        .chain(simulation)
        .chain(
            result
                .replaced_runs
                .iter()
                .map(|run| format!("replaces {run}")),
        )
        .chain(
            result
                .code_summary()
                .and_then(|it| it.gaps())
                .map(|(label, names)| format!("{label}: {names}")),
        )
        .map(|note| sanitize(&note))
        .collect()
}

/// The panics that are not reported as violations.
fn panics(result: &RunResult) -> Vec<String> {
    let is_forbidden = result
        .violations()
        .any(|violation| matches!(violation.kind, ViolationKind::Panic { .. }));
    if is_forbidden || result.panics.is_empty() {
        return Vec::new();
    }
    let (shown, others) = result.panics.split_at(result.panics.len().min(MAX_PANICS));
    let mut notes = Vec::from_iter(shown.iter().map(|panic| format!("note: {panic}")));
    if !others.is_empty() {
        let more = others
            .iter()
            .map(|panic| panic.count)
            .fold(0, u64::saturating_add);
        notes.push(format!(
            "note: the servers' logs have {}",
            count(more, "further panic")
        ));
    }
    if result.check(CheckId::ForbiddenEvents).is_none() {
        notes.push(
            "note: `forbid: [panic]` makes a panic or an uncaught exception a violation".to_owned(),
        );
    }
    notes
}

/// The first withdrawn violation of a check, which lets the reader judge the excuse.
fn withdrawn_violation(check: &CheckResult) -> Option<String> {
    let first = check.withdrawn.as_ref()?.violations.first()?;
    let message = first.message.lines().next()?;
    Some(format!(
        "withdrawn violation of {}: {message}",
        check.property
    ))
}

/// The distinct reasons of the inconclusive checks. A run that violated only what its plan expects needs no remedy. Nor does a
/// check that is undecided because the system did not come back: advice on the test would point away from that violation.
pub(super) fn remedies(result: &RunResult) -> BTreeSet<ReasonCode> {
    if result.expected {
        return BTreeSet::new();
    }
    let mut violated = result.violated().map(CheckId::named);
    let has_lost_service = result.verdict == Verdict::Violated
        && violated.any(|id| matches!(id, CheckId::Settled | CheckId::NodesAlive));
    let reasons = result.checks.iter().filter_map(CheckResult::reason);
    reasons
        .filter(|reason| !(has_lost_service && reason.follows_from_lost_service()))
        .collect()
}

/// Servers that forward reads to their leader hide a corrupt follower.
fn uncompared_replicas(result: &RunResult) -> Option<String> {
    let is_replicated =
        result.system.is_some() && result.servers > 1 && result.traffic.messages.is_none();
    (result.verdict == Verdict::Pass
        && is_replicated
        && !result.traffic.counts_commands
        && !result.faults.is_empty()
        && result.check(CheckId::Converged).is_none())
    .then(|| {
        "note: the replicas' states were not compared; that needs `digest` in the description"
            .to_owned()
    })
}

/// An inconclusive run gives a delay that matters as its reason.
pub(super) fn changed_timing(result: &RunResult) -> Option<String> {
    let delay = result.longest_delay.as_ref()?;
    (result.verdict != Verdict::Inconclusive)
        .then(|| format!("note: the planned timing was not tested: {delay}"))
}

/// The named events that a passing run reached, if there are any.
fn events(result: &RunResult) -> Option<String> {
    let reached = result.events.iter().filter(|(_, count)| **count > 0);
    let reached = Vec::from_iter(reached.map(|(name, count)| format!("{name} ({count})")));
    (result.verdict == Verdict::Pass && !reached.is_empty())
        .then(|| format!("events: {}", reached.join(", ")))
}

/// The note on long outages that no limit covers.
fn unchecked_outage(result: &RunResult) -> Option<String> {
    let (length_us, at_us) = (
        result.traffic.longest_gap_us?,
        result.traffic.longest_gap_at_us?,
    );
    let last = result.windows.iter().rfind(|it| {
        it.owed && it.from_us > at_us && it.to_us.saturating_sub(it.from_us) >= NOTABLE_OUTAGE_US
    });
    let last = last.map_or_else(String::new, |it| {
        format!(
            ", nor from {} to {}",
            timestamp(it.from_us),
            timestamp(it.to_us)
        )
    });
    let is_unchecked = result.servers > 0 && result.check(CheckId::Unavailable).is_none();
    (result.verdict == Verdict::Pass && is_unchecked && length_us >= NOTABLE_OUTAGE_US).then(|| {
        format!(
            "note: nothing was acknowledged for {} from {} on{last}, and no fault excuses that; \
             `expect: {{unavailable: {{max: 3s}}}}` sets a limit",
            time(length_us),
            timestamp(at_us)
        )
    })
}

/// The error that makes up at least half of the listed ones. Errors that differ only in digits, as in an address, count as one.
fn dominant_error(result: &RunResult, shown: &[&str]) -> Option<String> {
    let shape = |row: &ErrorRow| row.error.replace(|c: char| c.is_ascii_digit(), "");
    let rows = || result.errors.iter();
    let totals = rows().rev().map(|row| {
        let alike = rows().filter(|other| shape(other) == shape(row));
        (alike.map(|other| other.times).sum::<u64>(), &row.error)
    });
    let (times, error) = totals.max_by_key(|(times, _)| *times)?;
    let is_dominant = times >= MIN_DOMINANT_ERRORS && 2 * times >= rows().map(|it| it.times).sum();
    let operations = count(times, "operation");
    (is_dominant && !shown.contains(&error.as_str()))
        .then(|| format!("most common client error ({operations}): {error}"))
}

/// The command that minimizes a violated run. Simulations and crash states are minimized as they are found.
pub(super) fn shrink_command(result: &RunResult) -> Option<String> {
    let is_shrinkable = result.verdict == Verdict::Violated
        && result.violated().next().is_some()
        && result.world != ExecutionMode::Simulation
        && result.explanation.is_none()
        && result.check(CheckId::PowerCuts).is_none();
    let dir = result.run_dir.as_ref().filter(|_| is_shrinkable)?;
    Some(format!("paxosctl shrink {}", shell_path(dir)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(verdict: Verdict) -> RunResult {
        RunResult {
            verdict,
            servers: 3,
            ..RunResult::could_not_run("plan", 1, "", String::new())
        }
    }

    #[test]
    fn a_pass_mentions_a_long_outage() {
        let mut result = result(Verdict::Pass);
        result.traffic.longest_gap_at_us = Some(0);
        result.traffic.longest_gap_us = Some(2_000_000);
        assert!(notes(&result, &[]).is_empty());
        result.traffic.longest_gap_us = Some(8_000_000);
        assert!(
            result
                .markdown()
                .contains("nothing was acknowledged for 8.00 s")
        );
    }

    #[test]
    fn a_failure_names_its_dominant_error() {
        let mut result = result(Verdict::Inconclusive);
        let row = |(times, error): (u64, &str)| ErrorRow {
            client: "load1".to_owned(),
            times,
            error: error.to_owned(),
        };
        result.errors = [(5, "timed out"), (4, "s1 is full"), (3, "s2 is full")]
            .map(row)
            .into();
        assert_eq!(
            notes(&result, &[]),
            ["most common client error (7 operations): s1 is full"]
        );
        result.errors.push(row((3, "refused")));
        assert!(notes(&result, &[]).is_empty());
    }
}
