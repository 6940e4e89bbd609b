//! Summary table and overall exit status of a series.

use std::path::Path;

use paxosctl_engine::report::{self, FailedRun, fit, wrap_text};
use paxosctl_engine::saved::result::{RunResult, Verdict, mode_name};
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_text::sanitize;
use unicode_width::UnicodeWidthStr;

use super::super::event_format::count;
use crate::exit::{Exit, Failure};
use crate::output::{columns, wide_columns};

/// A larger series lists only its non-passing runs, and at most this many.
const MAX_LISTED_RUNS: usize = 40;

/// Plan names are truncated down to this width if the table is too wide.
const MIN_PLAN_WIDTH: usize = 12;
/// Minimum width of the column with the failure reason.
const MIN_REASON_WIDTH: usize = 10;

/// Formats one line per run, at most `columns` wide. `failures` has one entry per result.
pub(super) fn table(
    results: &[RunResult],
    failures: &[Option<FailedRun>],
    columns: usize,
) -> String {
    let is_listed = |(result, failure): &(&RunResult, &Option<FailedRun>)| {
        let is_first = failure.as_ref().is_some_and(|run| run.earlier.is_none());
        results.len() <= MAX_LISTED_RUNS || !result.passed() && is_first
    };
    let mut listed = Vec::from_iter(results.iter().zip(failures).filter(is_listed));
    let more = listed.len().saturating_sub(MAX_LISTED_RUNS);
    listed.truncate(MAX_LISTED_RUNS);
    if listed.is_empty() {
        return String::new();
    }
    // Omit columns that would be the same on every line.
    let has_modes = results.iter().any(|run| run.world != results[0].world);
    let has_reasons = listed.iter().any(|(run, _)| !run.passed());
    let mut header = vec!["PLAN", "SEED"];
    header.extend(has_modes.then_some("MODE"));
    header.extend(["VERDICT", "TIME", "ACKED"]);
    let mut rows: Vec<Vec<String>> = listed
        .iter()
        .map(|(result, _)| {
            let mut row = vec![sanitize(&result.plan), result.seed.to_string()];
            row.extend(has_modes.then(|| mode_name(result.world).to_owned()));
            row.push(result.verdict_label().to_owned());
            row.push(format!("{:.1} s", result.duration_us as f64 / 1e6));
            row.push(format!("{}/{}", result.traffic.acked, result.traffic.sent));
            row
        })
        .collect();
    let wanted = if has_reasons { MIN_REASON_WIDTH } else { 0 };
    let too_wide = (table_width(&header, &rows) + wanted).saturating_sub(columns);
    if too_wide > 0 {
        let names = rows.iter().map(|row| row[0].width());
        let available = names.max().unwrap_or(0).saturating_sub(too_wide);
        for row in &mut rows {
            row[0] = fit(&row[0], available.max(MIN_PLAN_WIDTH));
        }
    }
    if has_reasons {
        let available = columns.saturating_sub(table_width(&header, &rows));
        for (row, (_, failure)) in rows.iter_mut().zip(&listed) {
            let reason = match failure {
                Some(run) => run
                    .earlier
                    .map_or(run.why.clone(), |seed| format!("as seed {seed}")),
                None => "-".to_owned(),
            };
            row.push(fit(&reason, available.max(MIN_REASON_WIDTH)));
        }
        header.push("WHY");
    }
    let mut text = format!("\n{}", wide_columns(&header, rows));
    if more > 0 {
        text += &format!("and {more} more that did not pass\n");
    }
    text
}

/// Lists the gravest damage of each violated run. A large series lists only the first run of each kind of failure.
pub(super) fn damage(
    results: &[RunResult],
    failures: &[Option<FailedRun>],
    columns: usize,
) -> String {
    let lines = results
        .iter()
        .zip(failures)
        .filter_map(|(result, failure)| {
            let is_listed =
                |run: &&FailedRun| results.len() <= MAX_LISTED_RUNS || run.earlier.is_none();
            let headline = failure
                .as_ref()
                .filter(is_listed)?
                .damage
                .first()?
                .headline();
            let line = format!("{}, seed {}: {headline}", result.plan, result.seed);
            Some(wrap_text(&line, 2, columns))
        });
    match lines.take(MAX_LISTED_RUNS).collect::<String>() {
        lines if lines.is_empty() => lines,
        lines => format!("\nDamage\n{lines}"),
    }
}

/// Width of a table, including the gap after its last column.
fn table_width(header: &[&str], rows: &[Vec<String>]) -> usize {
    let widest = |column: usize| {
        let cells = rows.iter().map(|row| row[column].width());
        cells.max().unwrap_or(0).max(header[column].width())
    };
    (0..header.len()).map(|column| widest(column) + 2).sum()
}

/// A line that names the common ancestor of the run directories.
pub(super) fn saved_location(results: &[RunResult]) -> String {
    let dirs: Vec<&Path> = results
        .iter()
        .filter_map(|result| result.run_dir.as_deref().map(Path::new))
        .collect();
    let Some(mut common) = dirs.first().and_then(|dir| dir.parent()) else {
        return String::new();
    };
    while !dirs.iter().all(|dir| dir.starts_with(common)) {
        let Some(parent) = common.parent() else { break };
        common = parent;
    }
    let runs = count(dirs.len(), "run");
    format!(
        "\n{runs} saved below {}\n",
        sanitize(&common.display().to_string())
    )
}

/// Compares the plans that ran both as processes and in simulation, if any did.
pub(super) fn real_vs_sim(results: &[RunResult]) -> String {
    let rows = report::compare_modes(results);
    if rows.is_empty() {
        return String::new();
    }
    let rows = rows.iter().map(|row| row.cells().to_vec());
    let header = report::COMPARISON_HEADER.map(str::to_uppercase);
    let header: Vec<&str> = header.iter().map(String::as_str).collect();
    format!(
        "\nProcesses and simulation compared\n{}",
        columns(&header, rows)
    )
}

/// A line that relates simulated time to the CPU time spent simulating and checking.
pub(super) fn simulation_speed(results: &[RunResult], took_us: u64) -> String {
    let simulated = results
        .iter()
        .filter(|result| result.world == ExecutionMode::Simulation);
    let virtual_s = simulated
        .map(|result| result.duration_us as f64 / 1e6)
        .sum::<f64>();
    let took_s = (took_us as f64 / 1e6).max(1e-3);
    format!(
        "\nsimulated {virtual_s:.1} s in {took_s:.1} s of one core: {:.0} s per second\n",
        virtual_s / took_s
    )
}

/// Exit status of a series. Precedence: interrupted, violated, could not run, inconclusive. Runs that were not started
/// count only if a signal prevented them.
pub(super) fn series_exit(
    results: &[RunResult],
    not_run: usize,
    signal: Option<i32>,
) -> Result<Exit, Failure> {
    let having = |verdict| {
        results
            .iter()
            .filter(move |run| run.effective_verdict() == verdict)
    };
    let was_interrupted = not_run > 0 || having(Verdict::Interrupted).next().is_some();
    if let Some(signal) = signal.filter(|_| was_interrupted) {
        return Err(Failure::Interrupted { signal });
    }
    worst_exit(results.iter().map(RunResult::effective_verdict), || {
        let mut failed = having(Verdict::CouldNotRun);
        let first = failed.next().expect("one of them is");
        format!(
            "{} of {} runs could not be run; the first, {} with seed {}: {}",
            failed.count() + 1,
            results.len(),
            first.plan,
            first.seed,
            first.reason_texts().join("; ")
        )
    })
}

/// Exit status from the worst verdict: violated, then could not run (`could_not_run` gives the message), then
/// inconclusive.
pub(super) fn worst_exit(
    verdicts: impl Iterator<Item = Verdict> + Clone,
    could_not_run: impl FnOnce() -> String,
) -> Result<Exit, Failure> {
    let has = |wanted| verdicts.clone().any(|verdict| verdict == wanted);
    if has(Verdict::Violated) {
        Ok(Exit::Violated)
    } else if has(Verdict::CouldNotRun) {
        Err(Failure::Cluster(could_not_run()))
    } else if has(Verdict::Inconclusive) {
        Ok(Exit::Inconclusive)
    } else {
        Ok(Exit::Success)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(plan: &str, seed: u64, verdict: Verdict) -> RunResult {
        let command = format!("paxosctl run {plan}.yaml --seed {seed}");
        let mut result =
            RunResult::could_not_run(plan, seed, &command, "no port is free\nat all".into());
        result.set_verdict(verdict);
        result.duration_us = 2_340_000;
        result
    }

    fn table(results: &[RunResult], columns: usize) -> String {
        let mut groups = report::FailureGroups::default();
        let failures = results.iter().map(|run| FailedRun::new(run, &mut groups));
        super::table(results, &Vec::from_iter(failures), columns)
    }

    #[test]
    fn repeated_failure_is_described_once() {
        let failed = |seed| result("small", seed, Verdict::CouldNotRun);
        let text = table(&[failed(7), failed(8)], 80);
        assert!(
            text.ends_with(
                "0/0    no port is free\nsmall  8     COULD NOT RUN  2.3 s  0/0    as seed 7\n"
            ),
            "{text}"
        );
        let many: Vec<RunResult> = (0..50).map(failed).collect();
        assert_eq!(table(&many, 80).lines().count(), 3);
    }

    #[test]
    fn a_series_fits_80_columns() {
        let mut passed = result("small", 7, Verdict::Pass);
        (passed.traffic.sent, passed.traffic.acked) = (6, 6);
        assert_eq!(
            table(std::slice::from_ref(&passed), 80),
            "\nPLAN   SEED  VERDICT  TIME   ACKED\nsmall  7     PASS     2.3 s  6/6\n"
        );
        let mut failed = result(&"long-name-".repeat(8), 1_000_000, Verdict::CouldNotRun);
        failed.world = ExecutionMode::Simulation;
        (failed.traffic.sent, failed.traffic.acked) = (120_000, 119_000);
        assert_eq!(
            table(&[passed, failed], 80),
            "
PLAN          SEED     MODE        VERDICT        TIME   ACKED          WHY
small         7        processes   PASS           2.3 s  6/6            -
long-name-l…  1000000  simulation  COULD NOT RUN  2.3 s  119000/120000  no port i…
"
        );
    }

    #[test]
    fn saved_location_is_the_common_ancestor() {
        let at = |dir: &str| {
            let mut result = result("small", 7, Verdict::Pass);
            result.run_dir = Some(dir.into());
            result
        };
        assert_eq!(saved_location(&[]), "");
        assert_eq!(
            saved_location(&[at("runs/a/1"), at("runs/a/2")]),
            "\n2 runs saved below runs/a\n"
        );
        assert_eq!(
            saved_location(&[at("runs/a/1"), at("runs/b/2")]),
            "\n2 runs saved below runs\n"
        );
    }

    #[test]
    fn the_worst_run_decides() {
        use Verdict::{CouldNotRun, Inconclusive, Interrupted, Pass, Violated};
        let code = |verdicts: &[Verdict], not_run, signal| {
            let results: Vec<RunResult> = verdicts
                .iter()
                .map(|verdict| result("small", 1, *verdict))
                .collect();
            match series_exit(&results, not_run, signal) {
                Ok(outcome) => outcome.code(),
                Err(failure) => failure.code(),
            }
        };
        assert_eq!(code(&[Pass, Pass], 0, None), 0);
        assert_eq!(code(&[Pass, Inconclusive], 3, None), 4);
        assert_eq!(code(&[Inconclusive, CouldNotRun, Pass], 0, None), 3);
        assert_eq!(code(&[CouldNotRun, Violated, Inconclusive], 0, None), 1);
        assert_eq!(code(&[Violated, Interrupted], 0, Some(15)), 143);
        assert_eq!(code(&[Violated], 1, Some(2)), 130);
        // The signal arrived after all runs had finished.
        assert_eq!(code(&[Violated], 0, Some(2)), 1);
    }
}
