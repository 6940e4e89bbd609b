//! The reasons for a run's verdict, and the remarks on it.

use std::collections::BTreeSet;

use super::ascii_timeline::add_timeline;
use super::document::{Blocks, Verbosity};
use super::notes::notes;
use super::phrases;
use super::text::grouped;
use crate::saved::history::operation_error::{self, ErrorKind};
use crate::saved::result::{
    CheckId, CheckResult, Loss, Outcome, Reason, RunResult, Verdict, Violation,
};

/// Number of violated checks that are explained; the rest are only named, with their counts.
const MAX_EXPLAINED: usize = 3;

pub(super) fn summary(result: &RunResult, verbosity: Verbosity) -> Blocks {
    let mut out = Blocks::default();
    let inconclusive = result
        .checks
        .iter()
        .filter(|check| check.outcome == Outcome::Inconclusive);
    let (history, others): (Vec<_>, Vec<_>) =
        inconclusive.partition(|check| check.id() == CheckId::History);
    let evidence = |check: &CheckResult| {
        format!(
            "{}: {}",
            check.property,
            check.evidence.lines().next().unwrap_or_default()
        )
    };
    // A modified history comes first, because all else may follow from it.
    out.texts(0, history.into_iter().map(evidence));
    violated_checks(&mut out, result, verbosity);
    let is_general = |reason: &&Reason| {
        reason
            .check()
            .is_none_or(|name| result.check(name).is_none())
    };
    out.texts(
        0,
        result
            .reasons
            .iter()
            .filter(is_general)
            .map(Reason::first_line),
    );
    out.texts(0, others.into_iter().map(evidence));
    let malformed = malformed_responses(result);
    out.texts(0, malformed.iter().map(|error| (*error).to_owned()));
    // The programs that clock skew did not reach change no verdict, but qualify a pass and may explain a violation.
    let clock_gaps = result
        .check(CheckId::ClockSkew)
        .filter(|check| check.outcome == Outcome::NotJudged);
    out.texts(
        0,
        clock_gaps.map(|check| format!("clock-skew: {}", check.evidence)),
    );
    out.texts(
        0,
        phrases::overrides(result).filter(|_| verbosity > Verbosity::Brief),
    );
    out.texts(0, notes(result, &malformed));
    out
}

/// Adds the damage of each violated check, and an example for the first few.
fn violated_checks(out: &mut Blocks, result: &RunResult, verbosity: Verbosity) {
    let mut previous_faults = None;
    let damages = result.damages();
    for (rank, (check, damage)) in damages.iter().take(MAX_EXPLAINED).enumerate() {
        let faults = result.fault_line(damage);
        // Checks often share their faults.
        let is_same = faults.is_some() && faults == previous_faults;
        let shown = if is_same {
            Some("faults: as above".to_owned())
        } else {
            faults.clone()
        };
        out.outline(0, damage.lines(&check.property, shown));
        previous_faults = faults;
        example(out, result, check, rank == 0, verbosity);
    }
    let others = damages.iter().skip(MAX_EXPLAINED);
    let others = Vec::from_iter(
        others.map(|(check, damage)| format!("{} ({})", check.property, damage.counts())),
    );
    if !others.is_empty() {
        out.text(0, format!("also violated: {}", others.join(", ")));
    }
}

/// Malformed responses are printed whatever the verdict, since they are the first bugs of a program under development. The
/// program's own errors may be harmless, and are printed only if the run did not pass.
fn malformed_responses(result: &RunResult) -> Vec<&str> {
    let errors = result.errors.iter().map(|row| row.error.as_str());
    let malformed: BTreeSet<&str> = errors
        .filter(|error| match operation_error::kind(error) {
            ErrorKind::MalformedResponse => true,
            ErrorKind::InternalError => result.effective_verdict() != Verdict::Pass,
            ErrorKind::Other => false,
        })
        .collect();
    malformed.into_iter().take(MAX_EXPLAINED).collect()
}

/// Adds a check's first violation. Its time and faults are left to the lines about the whole damage.
fn example(
    out: &mut Blocks,
    result: &RunResult,
    check: &CheckResult,
    is_gravest: bool,
    verbosity: Verbosity,
) {
    let Some(violation) = check.violations.first() else {
        return;
    };
    out.text(1, format!("example: {}", violation.message));
    out.texts(
        2,
        phrases::explain_violation(&Violation {
            at_us: None,
            ..violation.clone()
        }),
    );
    // A fuller report draws every violation below.
    let is_brief = verbosity == Verbosity::Brief;
    if is_brief && is_gravest {
        add_timeline(out, 1, violation);
        out.texts(1, phrases::renumbering(result, violation));
    }
    out.texts(1, check.loss.as_ref().and_then(Loss::elements_line));
    if is_brief && check.violations.len() > 1 {
        out.text(
            1,
            format!(
                "`--verbose` shows {} examples",
                grouped(check.violations.len() as u64)
            ),
        );
    }
}
