//! The results of a series as text for the terminal.

use unicode_width::UnicodeWidthStr;

use super::{FailedRun, PassCounts, Series};
use crate::report::{describe_repeats, sanitize, wrap_text};
use crate::saved::result::Verdict;

/// Maximum failed runs listed with the command that reproduces them.
const MAX_COMMANDS: usize = 10;
const MAX_DAMAGE_LINES: usize = 40;

impl Series {
    /// The gravest damage of the first run of each kind of failure.
    pub fn damage_text(&self, columns: usize) -> String {
        let lines = self.plans.iter().flat_map(|counts| {
            let firsts = counts.failed.iter().filter(|run| run.earlier.is_none());
            firsts.filter_map(|run| {
                let headline = run.damage.first()?.headline();
                let line = format!("{}, seed {}: {headline}", counts.name(), run.seed);
                Some(wrap_text(&line, 0, columns))
            })
        });
        lines.take(MAX_DAMAGE_LINES).collect()
    }

    /// Formats the pass counts, overall and per plan, with confidence intervals and the commands that reproduce failures.
    pub fn rates_text(&self, columns: usize) -> String {
        let mut text = String::new();
        if self.plans.len() > 1 {
            text += &format!("\n{}\n", describe_passes(&self.plans));
        }
        for counts in &self.plans {
            // The summary table already covers a plan that ran once and passed.
            if counts.runs() > 1 || !counts.failed.is_empty() {
                text += "\n";
                text += &rate(counts, columns);
            }
            text += &replacements(counts, columns);
            let notes = [
                counts.overload_note(),
                counts.panic_note(),
                counts.delayed_passes.note(),
                counts.shortfall_warning(),
            ];
            text.extend(
                notes
                    .iter()
                    .flatten()
                    .map(|note| wrap_text(note, 0, columns)),
            );
        }
        text
    }
}

fn replacements(counts: &PassCounts, columns: usize) -> String {
    let listed = counts
        .replaced_runs
        .iter()
        .take(MAX_COMMANDS)
        .map(|run| wrap_text(&sanitize(run), 2, columns));
    counts
        .replacement_note()
        .map(|note| format!("note: {note}\n"))
        .into_iter()
        .chain(listed)
        .collect()
}

/// Formats the counts: `18 of 20 passed, 1 violated, 1 inconclusive`.
pub fn describe_passes(all: &[PassCounts]) -> String {
    let passed: u64 = all.iter().map(|counts| counts.passed).sum();
    let runs: usize = all.iter().map(PassCounts::runs).sum();
    let mut text = format!("{passed} of {runs} passed");
    for (verdict, label) in [
        (Verdict::Violated, "violated"),
        (Verdict::Inconclusive, "inconclusive"),
        (Verdict::CouldNotRun, "could not run"),
    ] {
        let count: usize = all.iter().map(|counts| counts.count_of(verdict)).sum();
        if count > 0 {
            text += &format!(", {count} {label}");
        }
    }
    text
}

fn rate(counts: &PassCounts, columns: usize) -> String {
    let mut text = format!(
        "{}: {}",
        counts.name(),
        describe_passes(std::slice::from_ref(counts))
    );
    if counts.runs() > 1
        && let Some(rate) = counts.failure_rate()
    {
        let rate = format!("failure rate {rate}");
        let fits = text.width() + rate.width() + 2 <= columns;
        text += if fits { "; " } else { "\n  " };
        text += &rate;
    }
    text += "\n";
    let firsts = counts.failed.iter().filter(|run| run.earlier.is_none());
    let listed: Vec<&FailedRun> = firsts.take(MAX_COMMANDS).collect();
    let seeds = |is_wanted: &dyn Fn(&FailedRun) -> bool| -> Vec<u64> {
        let runs = counts.failed.iter().filter(|run| is_wanted(run));
        runs.map(|run| run.seed).collect()
    };
    for first in &listed {
        text += &format!(
            "  {}  {}\n",
            first.verdict.label(),
            sanitize(&first.command)
        );
        let others = seeds(&|run| run.earlier == Some(first.seed));
        if !others.is_empty() {
            text += &format!("    {}\n", describe_repeats(&others));
        }
    }
    let is_listed = |seed: u64| listed.iter().any(|first| first.seed == seed);
    let left_out = seeds(&|run| !is_listed(run.earlier.unwrap_or(run.seed)));
    if !left_out.is_empty() {
        let left_out: Vec<String> = left_out.iter().map(u64::to_string).collect();
        text += &format!("  other failures have the seeds {}\n", left_out.join(", "));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::FailureGroups;
    use crate::saved::result::{Reason, RunResult};

    fn result(plan: &str, seed: u64, verdict: Verdict) -> RunResult {
        let command = format!("paxosctl run {plan}.yaml --seed {seed}");
        let mut result = RunResult::could_not_run(plan, seed, &command, "no port is free".into());
        result.set_verdict(verdict);
        result
    }

    fn counts_of(results: &[RunResult]) -> Series {
        let (mut series, mut groups) = (Series::default(), FailureGroups::default());
        for result in results {
            series.add(result, FailedRun::new(result, &mut groups).as_ref());
        }
        series
    }

    #[test]
    fn a_rate_names_what_failed_and_how_to_repeat_it() {
        let mut results: Vec<RunResult> = (0..20)
            .map(|seed| result("small", seed, Verdict::Pass))
            .collect();
        results.push(result("small", 20, Verdict::Interrupted));
        assert_eq!(
            counts_of(&results).rates_text(80),
            "\nsmall: 20 of 20 passed; failure rate 0.0% (95% interval 0.0% to 16.1%)\n"
        );
        results[18].set_verdict(Verdict::Violated);
        results[19].set_verdict(Verdict::Inconclusive);
        results.push(result("once", 1, Verdict::Violated));
        results.push(result("well", 1, Verdict::Pass));
        assert_eq!(
            counts_of(&results).rates_text(80),
            "
19 of 22 passed, 2 violated, 1 inconclusive

small: 18 of 20 passed, 1 violated, 1 inconclusive
  failure rate 5.3% (95% interval 0.9% to 24.6%) in the 19 decided
  VIOLATED  paxosctl run small.yaml --seed 18
  INCONCLUSIVE  paxosctl run small.yaml --seed 19

once: 0 of 1 passed, 1 violated
  VIOLATED  paxosctl run once.yaml --seed 1
"
        );
    }

    #[test]
    fn many_failures_are_named_by_their_seeds() {
        let failed = |seed: u64| {
            let mut failed = result("small", seed, Verdict::Violated);
            failed.reasons = vec![Reason::Aborted("x".repeat(seed as usize + 1))];
            failed
        };
        let results: Vec<RunResult> = (0..12).map(failed).collect();
        let text = counts_of(&results).rates_text(80);
        assert_eq!(text.matches("--seed").count(), 10);
        assert!(
            text.ends_with("  other failures have the seeds 10, 11\n"),
            "{text}"
        );
    }

    #[test]
    fn similar_failures_share_one_command_across_shards() {
        let part = |seeds: std::ops::Range<u64>| {
            let failed = seeds.map(|seed| result("small", seed, Verdict::Violated));
            counts_of(&failed.collect::<Vec<RunResult>>())
        };
        let command = "  VIOLATED  paxosctl run small.yaml --seed 0\n";
        let text = part(0..20).rates_text(80);
        let same = "    the same in 19 more runs: the seeds 1 to 19\n";
        assert!(text.ends_with(&format!("{command}{same}")), "{text}");
        let mut all = part(0..3);
        all.merge(part(5..9));
        let text = all.rates_text(80);
        let same = "    the same in 6 more runs: the seeds 1, 2, 5 to 8\n";
        assert!(text.ends_with(&format!("{command}{same}")), "{text}");
    }

    #[test]
    fn shards_are_merged_by_signature() {
        let shard = |seed, signatures: &[&str]| {
            let mut counts = counts_of(&[result("small", seed, Verdict::Violated)]);
            counts.plans[0].failed[0].signatures =
                signatures.iter().map(|&key| key.to_owned()).collect();
            counts
        };
        let mut all = shard(1, &["assertions: a"]);
        all.merge(shard(2, &["assertions: b"]));
        all.merge(shard(3, &["assertions: b"]));
        all.merge(shard(4, &[]));
        let earlier: Vec<_> = all.plans[0].failed.iter().map(|run| run.earlier).collect();
        assert_eq!(earlier, [None, None, Some(2), None]);
    }
}
