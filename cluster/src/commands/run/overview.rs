//! Overview of a series: failure rates and failure modes per plan, and the changes from a baseline series.

mod run_pages;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use paxosctl_engine::report::{FailedRun, HtmlCell, HtmlTables, PassCounts, describe_passes};
use paxosctl_engine::saved::result::Verdict;
use paxosctl_engine::wilson;
use paxosctl_judge::OrderBy;
use paxosctl_text::sanitize;
use serde::Serialize;

use run_pages::RunPages;

/// Maximum seeds without a report that are listed per group of similar failures.
const MAX_SEEDS: usize = 20;
const NO_CHANGE: &str = "no statistically significant change";

/// A plan's rate of one failure mode, in this series and in the baseline.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct RateChange {
    how: &'static str,
    plan: String,
    /// The verdict and its checks; empty if the change concerns the whole plan.
    failure: String,
    /// Failed runs and total runs.
    now: (usize, usize),
    before: (usize, usize),
}

impl RateChange {
    pub(super) fn sentence(&self) -> String {
        let [how, plan, failure, now, before] = self.cells();
        format!("{how}: {plan}, {failure}: {now}, before {before}")
    }

    fn cells(&self) -> [String; 5] {
        let [now, before] =
            [self.now, self.before].map(|(failed, runs)| format!("{failed} of {runs}"));
        [
            self.how.to_owned(),
            self.plan.clone(),
            self.failure.clone(),
            now,
            before,
        ]
    }
}

fn failure(run: &FailedRun) -> String {
    format!("{}: {}", run.verdict.label(), sanitize(&run.why))
}

/// Failure modes that appeared or disappeared, and rates whose 95 % confidence intervals do not overlap.
pub fn changes(now: &[PassCounts], before: &[PassCounts]) -> Vec<RateChange> {
    let mut plans: BTreeMap<String, [Option<&PassCounts>; 2]> = BTreeMap::new();
    for (side, all) in [now, before].into_iter().enumerate() {
        all.iter()
            .for_each(|tally| plans.entry(tally.name()).or_default()[side] = Some(tally));
    }
    let mut changes = Vec::new();
    for (plan, both) in plans {
        let runs = both.map(|tally| tally.map_or(0, PassCounts::runs));
        let mut failures: BTreeMap<String, [usize; 2]> = BTreeMap::new();
        for (side, tally) in both.iter().enumerate() {
            for run in tally.iter().flat_map(|tally| &tally.failed) {
                failures.entry(failure(run)).or_default()[side] += 1;
            }
        }
        if failures.is_empty() && runs.contains(&0) {
            failures.insert(String::new(), [0, 0]);
        }
        for (failure, failed) in failures {
            let (now, before) = ((failed[0], runs[0]), (failed[1], runs[1]));
            changes.extend(classify_change(now, before).map(|how| RateChange {
                how,
                plan: plan.clone(),
                failure,
                now,
                before,
            }));
        }
    }
    changes
}

fn classify_change(now: (usize, usize), before: (usize, usize)) -> Option<&'static str> {
    let is_below = |one: (usize, usize), other: (usize, usize)| {
        wilson::wilson(one.0, one.1).1 < wilson::wilson(other.0, other.1).0
    };
    Some(match (now, before) {
        (_, (_, 0)) => "new plan",
        ((_, 0), _) => "not run",
        (_, (0, _)) => "new",
        ((0, _), _) if is_below(now, before) => "gone",
        ((0, _), _) => "not seen",
        _ if is_below(before, now) => "more often",
        _ if is_below(now, before) => "less often",
        _ => return None,
    })
}

pub fn changes_text(changes: &[RateChange]) -> String {
    if changes.is_empty() {
        return format!("\n{NO_CHANGE} from the baseline series\n");
    }
    let rows = changes.iter().map(|change| change.cells().to_vec());
    format!(
        "\n{}",
        crate::output::columns(&["CHANGE", "PLAN", "FAILURE", "NOW", "BEFORE"], rows)
    )
}

/// Renders the overview as HTML, to be saved as `page`. It links to the reports of the runs saved below `dirs`.
/// `missing` lists the reasons that the series is incomplete.
pub fn html_overview(
    all: &[PassCounts],
    missing: &[String],
    changes: Option<&[RateChange]>,
    dirs: &[PathBuf],
    page: &Path,
) -> String {
    let pages = RunPages::find(dirs, page);
    let mut tables = HtmlTables::default();
    let mut title = describe_passes(all);
    if !missing.is_empty() {
        title += "; the series is incomplete";
        let row = |reason| (Verdict::Inconclusive, vec![HtmlCell::text(reason)]);
        tables.add(
            "Missing results",
            &[],
            missing.iter().map(row).collect(),
            "",
        );
    }
    let mut all: Vec<&PassCounts> = all.iter().collect();
    all.order_by(|tally| Reverse((tally.failed.len() << 32) / tally.runs().max(1)));
    let failures = all.iter().flat_map(|tally| failure_rows(tally, &pages));
    let header = [
        "failure",
        "plan",
        "runs",
        "first occurrence",
        "seeds",
        "reproduce",
    ];
    tables.add("Failures", &header, failures.collect(), "no run failed");
    if let Some(changes) = changes {
        let header = ["change", "plan", "failure", "now", "before"];
        let rows = changes.iter().map(change_row).collect();
        tables.add("Changes from the baseline series", &header, rows, NO_CHANGE);
    }
    let rates = all.iter().map(|tally| plan_row(tally)).collect();
    let header = ["plan", "runs", "failure rate"];
    tables.add("Failure rate by plan", &header, rates, "no runs");
    let notes = all.iter().flat_map(|tally| tally.notes());
    let notes = Vec::from_iter(notes.map(|it| (Verdict::Pass, vec![HtmlCell::text(it)])));
    if !notes.is_empty() {
        tables.add("Notes", &[], notes, "");
    }
    let passes: Vec<Row> = all
        .iter()
        .filter_map(|tally| pass_row(tally, &pages))
        .collect();
    if !passes.is_empty() {
        tables.add("Reports of passing runs", &["plan", "seeds"], passes, "");
    }
    tables.render(&title)
}

/// A table row, with the verdict that colours it.
type Row = (Verdict, Vec<HtmlCell>);

fn change_row(change: &RateChange) -> Row {
    let is_worse = change.now.0 * change.before.1.max(1) > change.before.0 * change.now.1;
    let tone = match is_worse {
        true => Verdict::Violated,
        false if change.now.1 == 0 => Verdict::Inconclusive,
        false => Verdict::Pass,
    };
    (tone, change.cells().iter().map(HtmlCell::text).collect())
}

fn plan_row(tally: &PassCounts) -> Row {
    let verdicts = tally.failed.iter().map(|run| run.verdict);
    let worst = verdicts.max_by_key(|verdict| *verdict != Verdict::Inconclusive);
    let rate = (tally.failure_rate()).unwrap_or_else(|| "no run was decided".to_owned());
    let cells = [
        tally.name(),
        describe_passes(std::slice::from_ref(tally)),
        rate,
    ];
    (
        worst.unwrap_or(Verdict::Pass),
        cells.map(HtmlCell::text).to_vec(),
    )
}

/// Links to a plan's passing runs; `None` if none was saved.
fn pass_row(tally: &PassCounts, pages: &RunPages) -> Option<Row> {
    let failed: BTreeSet<u64> = tally.failed.iter().map(|run| run.seed).collect();
    let passes = pages
        .of(tally)
        .iter()
        .filter(|(seed, _)| !failed.contains(seed));
    let links: Vec<HtmlCell> = passes
        .map(|(seed, page)| HtmlCell::link(seed.to_string(), page))
        .collect();
    let name = HtmlCell::text(tally.name());
    (!links.is_empty()).then(|| (Verdict::Pass, vec![name, HtmlCell::list(links)]))
}

/// One row for each group of similar failures.
fn failure_rows(tally: &PassCounts, pages: &RunPages) -> Vec<Row> {
    let mut groups: BTreeMap<u64, Vec<&FailedRun>> = BTreeMap::new();
    for run in &tally.failed {
        groups
            .entry(run.earlier.unwrap_or(run.seed))
            .or_default()
            .push(run);
    }
    let row = |runs: &Vec<&FailedRun>| {
        let first = runs[0];
        let cells = vec![
            HtmlCell::text(failure(first)),
            HtmlCell::text(tally.name()),
            HtmlCell::text(runs.len().to_string()),
            HtmlCell::text(first.reason.as_deref().unwrap_or_default()),
            seeds_cell(runs, pages.of(tally)),
            HtmlCell::text(&first.command),
        ];
        (first.verdict, cells)
    };
    groups.values().map(row).collect()
}

/// The seeds of these runs: first a link for each saved run, then some of the others.
fn seeds_cell(runs: &[&FailedRun], pages: &BTreeMap<u64, PathBuf>) -> HtmlCell {
    let seeds: BTreeSet<u64> = runs.iter().map(|run| run.seed).collect();
    let (saved, unsaved): (Vec<u64>, Vec<u64>) =
        seeds.into_iter().partition(|seed| pages.contains_key(seed));
    let links = saved
        .iter()
        .map(|seed| HtmlCell::link(seed.to_string(), &pages[seed]));
    let others = unsaved
        .iter()
        .take(MAX_SEEDS)
        .map(|seed| HtmlCell::text(seed.to_string()));
    let more = (unsaved.len() > MAX_SEEDS).then(|| HtmlCell::text("…"));
    HtmlCell::list(links.chain(others).chain(more))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_significant_rate_changes_are_reported() {
        for (now, before, expected) in [
            (1, 0, Some("new")),
            (0, 1, Some("not seen")),
            (0, 30, Some("gone")),
            (12, 10, None),
            (40, 10, Some("more often")),
            (10, 40, Some("less often")),
        ] {
            assert_eq!(classify_change((now, 100), (before, 100)), expected);
        }
        assert_eq!(classify_change((0, 0), (30, 100)), Some("not run"));
    }
}
