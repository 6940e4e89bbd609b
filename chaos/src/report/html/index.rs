//! The HTML index of several runs, which links to each run's page.

use std::path::PathBuf;

use paxosctl_judge::OrderBy;

use super::tables::{HtmlCell, HtmlTables};
use crate::report::notes::changed_timing;
use crate::report::phrases;
use crate::report::real_vs_sim::{COMPARISON_HEADER, compare_modes};
use crate::report::text::count;
use crate::saved::result::{RunResult, Verdict};

/// Renders one row per run, failures first, each with a link to its own page. A pass without a page is only counted.
pub fn html_index<'a>(runs: impl IntoIterator<Item = (&'a RunResult, Option<PathBuf>)>) -> String {
    let mut runs = Vec::from_iter(runs);
    runs.order_by(|(result, _)| (result.passed(), result.verdict == Verdict::Pass));
    let listed = runs
        .iter()
        .filter(|(result, file)| file.is_some() || !result.passed());
    let rows = listed.map(|(result, file)| {
        let reason = result.brief_reason();
        let cells = vec![
            HtmlCell::text(result.verdict_label()),
            match file {
                Some(file) => HtmlCell::link(&result.plan, file),
                None => HtmlCell::text(&result.plan),
            },
            HtmlCell::text(result.seed.to_string()),
            HtmlCell::text(
                reason
                    .or_else(|| result.shortfall_warning())
                    .or_else(|| changed_timing(result))
                    .unwrap_or_default(),
            ),
            HtmlCell::text(phrases::facts(result)[2..].join(" · ")),
        ];
        // An expected violation is red too.
        (result.verdict, cells)
    });
    let mut page = HtmlTables::default();
    let header = ["verdict", "plan", "seed", "reason", "run"];
    page.add("Runs", &header, rows.collect(), "no run was saved");

    let results: Vec<RunResult> = runs.iter().map(|(result, _)| (*result).clone()).collect();
    let modes = compare_modes(&results);
    if !modes.is_empty() {
        let rows = modes.iter().map(|row| {
            let verdict = if row.same {
                Verdict::Pass
            } else {
                Verdict::Inconclusive
            };
            (verdict, row.cells().iter().map(HtmlCell::text).collect())
        });
        let title = "Real processes compared with simulation";
        page.add(title, &COMPARISON_HEADER, rows.collect(), "");
    }
    let passed = runs.iter().filter(|(result, _)| result.passed()).count();
    page.render(&format!(
        "{passed} of {} passed",
        count(runs.len() as u64, "run")
    ))
}
