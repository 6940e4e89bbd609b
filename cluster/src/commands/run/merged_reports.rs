//! The damage of a merged series as text, and its JUnit and Markdown reports.

use paxosctl_engine::report::{SeriesReport, wrap_text};

use super::overview::RateChange;
use super::pass_counts::PassCounts;

/// Failures whose damage is listed in the text.
const MAX_LISTED: usize = 40;

/// The gravest damage of the first run of each kind of failure.
pub(super) fn damage_text(all: &[PassCounts], columns: usize) -> String {
    let lines = all.iter().flat_map(|counts| {
        let firsts = counts.failed.iter().filter(|run| run.earlier.is_none());
        firsts.filter_map(|run| {
            let headline = run.damage.first()?.headline();
            let line = format!("{}, seed {}: {headline}", counts.name(), run.seed);
            Some(wrap_text(&line, 0, columns))
        })
    });
    lines.take(MAX_LISTED).collect()
}

/// `omissions` are the reasons that the series is incomplete, and `changes` its differences from a baseline.
pub(super) fn report(
    all: &[PassCounts],
    omissions: &[String],
    changes: &[RateChange],
) -> SeriesReport {
    let mut report = SeriesReport::default();
    for counts in all {
        report.add_plan(&counts.name(), counts.passed);
        for note in counts.notes() {
            report.add_plan_note(&note);
        }
        for run in &counts.failed {
            report.add_failure(run.seed, run.verdict, &run.findings(), &run.command);
        }
    }
    for omission in omissions {
        report.add_omission(omission);
    }
    for change in changes {
        if let [change, plan, failure, now, before] = &change.cells()[..] {
            report.add_note(&format!(
                "{change}: {plan}, {failure}: {now}, before {before}"
            ));
        }
    }
    report
}
