//! The report of a series whose results are all known: a row for each run, and the failures in full.

use paxosctl_judge::OrderBy;

use super::DelayedPasses;
use super::document::markdown::{MarkdownWriter, mark};
use super::document::{Blocks, Verbosity};
use super::group_failures::{FailureGroups, describe_repeats};
use super::notes::changed_timing;
use super::real_vs_sim::{COMPARISON_HEADER, compare_modes};
use super::table::ReportTable;
use super::text::count;
use crate::saved::result::{Reason, RunResult};

/// Maximum number of passed runs that get a row when the size is limited.
const MAX_PASS_ROWS: usize = 100;

impl RunResult {
    /// Renders several results: a row for each, and the failures in full as far as `max_bytes` allows, since GitHub drops
    /// an oversized summary entirely. Of runs that failed in the same way, only the first is shown in full.
    pub fn markdown_of_all(results: &[RunResult], max_bytes: usize) -> String {
        if let [result] = results {
            return result.document(Verbosity::Full, None).markdown(max_bytes);
        }
        let passed = results.iter().filter(|result| result.passed()).count();
        let mut page = MarkdownWriter::new(max_bytes);
        let runs = count(results.len() as u64, "run");
        if !page.add(&format!("## {passed} of {runs} passed\n\n")) {
            return String::new();
        }
        page.write(&remarks(results));
        let mut groups = FailureGroups::default();
        let mut rows = Vec::from_iter(
            results
                .iter()
                .map(|result| (result, groups.earlier_seed(result))),
        );
        rows.order_by(|(result, _)| result.passed());
        let failed = &rows[..results.len() - passed];
        let max_rows = if max_bytes == usize::MAX {
            rows.len()
        } else {
            failed.len() + MAX_PASS_ROWS
        };
        let listed = rows
            .iter()
            .take(max_rows)
            .map(|(result, earlier)| row(result, *earlier));
        // Leave half of the space for the full reports.
        page.table(
            &ReportTable::plain(["", "plan", "seed", "verdict", "why"], &[2], listed),
            false,
            max_bytes / 2,
        );
        let mut rest = Blocks::default();
        if rows.len() > max_rows {
            let more = count((rows.len() - max_rows) as u64, "more run");
            rest.text(0, format!("{more} passed."));
        }
        let modes = compare_modes(results);
        rest.table(
            ReportTable::plain(COMPARISON_HEADER, &[], modes.iter().map(|row| row.cells())),
            false,
        );
        page.write(&rest);
        for (result, _) in failed.iter().filter(|(_, earlier)| earlier.is_none()) {
            // One long report must not crowd out the others.
            page.add(
                &result
                    .document(Verbosity::Full, None)
                    .markdown(page.remaining() / 2),
            );
            let others = failed.iter().filter(|(other, earlier)| {
                *earlier == Some(result.seed)
                    && (&other.plan, other.world) == (&result.plan, result.world)
            });
            let others = Vec::from_iter(others.map(|(other, _)| other.seed));
            if !others.is_empty() {
                let mut repeats = Blocks::default();
                repeats.text(0, about_run(result, &describe_repeats(&others)));
                page.write(&repeats);
            }
        }
        page.finish()
    }
}

/// The gravest damage, which the table's header would push out of the first lines, and what qualifies the passes.
fn remarks(results: &[RunResult]) -> Blocks {
    let mut out = Blocks::default();
    let mut gravest_first = results
        .iter()
        .filter(|result| !result.passed())
        .chain(results);
    let gravest =
        gravest_first.find_map(|result| Some(about_run(result, result.headlines().first()?)));
    out.texts(0, gravest);
    let replaced: usize = results
        .iter()
        .map(|result| result.replaced_runs.len())
        .sum();
    if replaced > 0 {
        let runs = count(replaced as u64, "run");
        out.text(0, format!("Other seeds replaced {runs} in which a fault had no effect, or a check had nothing to compare."));
    }
    let mut delayed = DelayedPasses::default();
    results.iter().for_each(|result| delayed.add(result));
    out.texts(0, RunResult::shortfall_warnings(results));
    out.texts(0, delayed.note());
    out
}

fn about_run(result: &RunResult, text: &str) -> String {
    format!("{}, seed {}: {text}", result.plan, result.seed)
}

/// `earlier` is the seed of an earlier run with the same failure.
fn row(result: &RunResult, earlier: Option<u64>) -> [String; 5] {
    // A result without details still has its damage in its reasons.
    let damage = result.reasons.iter().find_map(|reason| match reason {
        Reason::Violated {
            signature,
            damage,
            example: Some(_),
        } => Some((signature.check(), damage)),
        _ => None,
    });
    let reason = match (earlier, damage) {
        (Some(seed), Some((check, damage))) => format!("as seed {seed}: {check}: {damage}"),
        (Some(seed), None) => format!("as seed {seed}"),
        (None, _) if result.reasons.is_empty() => changed_timing(result).unwrap_or_default(),
        (None, _) => result.brief_reason().unwrap_or_default(),
    };
    let (mark, seed) = (mark(result.effective_verdict()), result.seed.to_string());
    [
        mark,
        &result.plan,
        &seed,
        result.verdict_label(),
        reason.lines().next().unwrap_or_default(),
    ]
    .map(str::to_owned)
}
