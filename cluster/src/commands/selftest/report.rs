//! Formats selftest results as a table or as JSON.

use std::collections::BTreeMap;

use paxosctl_engine::chat::selftest::Trial;
use paxosctl_engine::chat::sim::PlantedBug;
use paxosctl_node::planted;
use serde_json::json;

use super::{Baseline, BugResult};
use crate::output::wide_columns;

/// Maximum number of checks listed per bug.
const MAX_CHECKS: usize = 3;

/// One row per bug, then the result of the control runs.
pub(super) fn table(rows: &[BugResult], baseline: &Baseline) -> String {
    let header = ["BUG", "CAUGHT", "BY", "PLAN", "RUNS", "TIME"];
    let lines = rows.iter().map(|row| {
        vec![
            row.trial.plant.name().to_owned(),
            if row.is_caught() { "yes" } else { "NO" }.to_owned(),
            checks(row),
            row.trial.plan.to_owned(),
            median(row).to_string(),
            format!("{:.2} s", row.took_s / row.searches.len().max(1) as f64),
        ]
    });
    let caught = rows.iter().filter(|row| row.is_caught()).count();
    let mut text = wide_columns(&header, lines);
    text += &format!(
        "\n{caught} of {} bugs caught; without a bug: {} in {} runs of the same plans\n",
        rows.len(),
        alarms(baseline.false_alarms.len()),
        baseline.runs
    );
    text += "RUNS: runs until the bug was detected (median over searches with different seeds); TIME: \
         time per search; `--list` describes each bug\n";
    if !planted::AVAILABLE {
        let left_out = PlantedBug::all()
            .filter(|plant| !plant.is_available())
            .count();
        text += &format!(
            "{left_out} more bugs can be injected only into the nodes of a debug build: cargo run -- selftest\n"
        );
    }
    text + &baseline
        .false_alarms
        .iter()
        .map(|alarm| format!("  {alarm}\n"))
        .collect::<String>()
}

fn alarms(count: usize) -> String {
    match count {
        0 => "0 alarms".to_owned(),
        1 => "1 ALARM".to_owned(),
        count => format!("{count} ALARMS"),
    }
}

/// Message for a bug-free cluster that fails, which makes further searches pointless.
pub(super) fn baseline_failure(alarms: &[String]) -> String {
    let lines: String = alarms.iter().map(|alarm| format!("  {alarm}\n")).collect();
    format!(
        "the cluster fails even without an injected bug, so the self-test would prove nothing; fix \
         this first:\n{lines}"
    )
}

/// Table of all bugs, for `--list`.
pub(super) fn list(trials: &[Trial]) -> String {
    let header = ["BUG", "INJECTED", "PLAN", "DESCRIPTION"];
    let lines = trials.iter().map(|trial| {
        let planted = match (trial.plant, trial.plant.is_available()) {
            (PlantedBug::Outside(_), _) => "from outside",
            (PlantedBug::Inside(_), true) => "in the nodes",
            (PlantedBug::Inside(_), false) => "not in this build",
        };
        vec![
            trial.plant.name().to_owned(),
            planted.to_owned(),
            trial.plan.to_owned(),
            trial.plant.description().to_owned(),
        ]
    });
    wide_columns(&header, lines)
}

/// The checks that caught the bug, most frequent first.
fn checks(row: &BugResult) -> String {
    let mut catches: BTreeMap<&str, usize> = BTreeMap::new();
    let caught = row.searches.iter().filter_map(|hunt| hunt.caught.as_ref());
    for check in caught.flat_map(|caught| &caught.checks) {
        *catches.entry(check).or_default() += 1;
    }
    let mut catches: Vec<(&str, usize)> = catches.into_iter().collect();
    catches.sort_by_key(|(name, count)| (std::cmp::Reverse(*count), *name));
    let mut names: Vec<&str> = catches.iter().map(|(name, _)| *name).collect();
    let more = names.len().saturating_sub(MAX_CHECKS);
    names.truncate(MAX_CHECKS);
    match (names.is_empty(), more) {
        (true, _) => "-".to_owned(),
        (false, 0) => names.join(", "),
        (false, more) => format!("{} and {more} more", names.join(", ")),
    }
}

fn median(row: &BugResult) -> u32 {
    let mut runs: Vec<u32> = row.searches.iter().map(|hunt| hunt.runs).collect();
    runs.sort_unstable();
    runs.get(runs.len() / 2).copied().unwrap_or(0)
}

pub(super) fn json(rows: &[BugResult], baseline: &Baseline) -> String {
    let bugs: Vec<_> = rows
        .iter()
        .map(|row| {
            let hunts: Vec<_> = row
                .searches
                .iter()
                .map(|hunt| {
                    let caught = hunt.caught.as_ref();
                    json!({
                        "runs": hunt.runs,
                        "run_us": hunt.run_us,
                        "seed": caught.map(|caught| caught.seed),
                        "checks": caught.map(|caught| &caught.checks),
                        "message": caught.map(|caught| &caught.message),
                    })
                })
                .collect();
            json!({
                "bug": row.trial.plant.name(),
                "what": row.trial.plant.description(),
                "plan": row.trial.plan,
                "caught": row.is_caught(),
                "median_runs": median(row),
                "seconds": row.took_s,
                "hunts": hunts,
            })
        })
        .collect();
    let report = json!({
        "bugs": bugs,
        "unbroken": {"runs": baseline.runs, "alarms": baseline.false_alarms},
    });
    let mut text = serde_json::to_string_pretty(&report).expect("plain values are JSON");
    text.push('\n');
    text
}
