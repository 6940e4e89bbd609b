//! Pass counts and failed runs per plan.

use std::collections::BTreeSet;

use paxosctl_engine::report::{DelayedPasses, describe_repeats, wrap_text};
use paxosctl_engine::saved::result::{PanicTally, Reason, RunResult, Shortfall, Verdict};
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_engine::wilson;
use paxosctl_text::{count, sanitize};
use serde::{Deserialize, Serialize};
use unicode_width::UnicodeWidthStr;

use super::summary::{CheckDamage, FailureNote};

/// Maximum failed runs listed with the command that reproduces them.
const MAX_COMMANDS: usize = 10;

/// Results of one plan in one execution mode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassCounts {
    pub plan: String,
    pub world: ExecutionMode,
    pub passed: u64,
    /// In execution order.
    pub failed: Vec<FailedRun>,
    /// The [`RunResult::replaced_runs`] of all runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    replaced_runs: Vec<String>,
    #[serde(default, skip_serializing_if = "DelayedPasses::is_empty")]
    delayed_passes: DelayedPasses,
    #[serde(default, skip_serializing_if = "PanicTally::is_empty")]
    panics: PanicTally,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shortfall: Option<Shortfall>,
}

/// A run that did not pass.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedRun {
    pub seed: u64,
    pub verdict: Verdict,
    /// The checks that did not pass, or the reason that there is no verdict.
    pub why: String,
    /// Seed of an earlier run with the same failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<u64>,
    /// First line of the first reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The signatures of its failures. A shard of an earlier release has none.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub signatures: BTreeSet<String>,
    /// The damage of each violated check, the gravest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damage: Vec<CheckDamage>,
    /// Command that reproduces the run.
    pub command: String,
}

impl FailedRun {
    /// Whether the same checks failed in both runs, and `other` shows no further failure.
    fn fails_like(&self, other: &FailedRun) -> bool {
        // Without signatures, a run cannot be matched with one whose failure is more than a check's name.
        let has_no_subject = |run: &FailedRun| {
            let is_check = |key: &String| run.damage.iter().any(|it| it.check == *key);
            run.signatures.iter().all(is_check)
        };
        let is_same = match self.signatures.is_empty() || other.signatures.is_empty() {
            true => has_no_subject(self) && has_no_subject(other),
            false => other.signatures.is_subset(&self.signatures),
        };
        (self.verdict, &self.why) == (other.verdict, &other.why) && is_same
    }

    /// What went wrong, one sentence for each violated check. A shard of an earlier release has only a reason.
    pub fn findings(&self) -> Vec<String> {
        match &self.damage[..] {
            [] => vec![self.reason.as_ref().unwrap_or(&self.why).clone()],
            damage => damage.iter().map(CheckDamage::headline).collect(),
        }
    }
}

impl PassCounts {
    /// Groups results by plan and execution mode, in order of first run. `notes` has one entry per result.
    pub fn from_results(results: &[RunResult], notes: &[FailureNote]) -> Vec<PassCounts> {
        let mut all: Vec<PassCounts> = Vec::new();
        for (result, note) in results.iter().zip(notes) {
            // An interrupted run has no result to count.
            if result.verdict == Verdict::Interrupted {
                continue;
            }
            let counts = PassCounts::entry(&mut all, &result.plan, result.world);
            counts
                .replaced_runs
                .extend_from_slice(&result.replaced_runs);
            counts.delayed_passes.add(result);
            counts.panics.add(result);
            counts.shortfall = counts.shortfall.or(result.shortfall);
            match result.effective_verdict() {
                Verdict::Pass => counts.passed += 1,
                verdict => counts.failed.push(FailedRun {
                    seed: result.seed,
                    verdict,
                    why: note.reason.clone(),
                    earlier: note.earlier,
                    reason: result
                        .reasons
                        .first()
                        .filter(|_| note.earlier.is_none())
                        .map(Reason::first_line),
                    signatures: note.signatures.clone(),

                    damage: note.damage.clone(),
                    command: result.command.clone(),
                }),
            }
        }
        all
    }

    /// Merges the counts of another shard into `all`.
    pub fn merge(all: &mut Vec<PassCounts>, more: Vec<PassCounts>) {
        for counts in more {
            let known = PassCounts::entry(all, &counts.plan, counts.world);
            known.passed += counts.passed;
            known.replaced_runs.extend(counts.replaced_runs);
            known.delayed_passes.merge(counts.delayed_passes);
            known.panics.merge(counts.panics);
            known.shortfall = known.shortfall.or(counts.shortfall);
            for mut run in counts.failed {
                // A run that repeats an earlier one joins that run's group.
                let is_similar = |first: &&FailedRun| match run.earlier {
                    Some(seed) => first.seed == seed,
                    None => first.earlier.is_none() && first.fails_like(&run),
                };
                if let Some(first) = known.failed.iter().find(is_similar) {
                    run.earlier = first.earlier.or(Some(first.seed));
                }
                known.failed.push(run);
            }
        }
    }

    fn entry<'a>(
        all: &'a mut Vec<PassCounts>,
        plan: &str,
        world: ExecutionMode,
    ) -> &'a mut PassCounts {
        let known = |counts: &PassCounts| counts.plan == plan && counts.world == world;
        let index = all.iter().position(known).unwrap_or_else(|| {
            all.push(PassCounts {
                plan: plan.to_owned(),
                world,
                passed: 0,
                failed: Vec::new(),
                replaced_runs: Vec::new(),
                delayed_passes: DelayedPasses::default(),
                panics: PanicTally::default(),
                shortfall: None,
            });
            all.len() - 1
        });
        &mut all[index]
    }

    /// Display name, such as `quickstart (simulated)`.
    pub fn name(&self) -> String {
        let world = match self.world {
            ExecutionMode::Processes => "",
            ExecutionMode::Isolated => " (isolated)",
            ExecutionMode::Simulation | ExecutionMode::Deterministic => " (simulated)",
        };
        sanitize(&self.plan) + world
    }

    /// The share of violated runs, with its interval. A run without a verdict is neither a failure nor a pass.
    pub fn failure_rate(&self) -> Option<String> {
        let violated = (self.failed.iter()).filter(|run| run.verdict == Verdict::Violated);
        let violated = violated.count();
        let decided = self.passed as usize + violated;
        let rate = (decided > 0).then(|| wilson::rate(violated, decided))?;
        Some(match decided == self.runs() {
            true => rate,
            false => format!("{rate} in the {decided} decided"),
        })
    }

    /// The facts that qualify the number of passes.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        self.replacement_note()
            .into_iter()
            .chain(self.delayed_passes.note())
            .chain(self.panic_note())
            .chain(self.shortfall_warning())
    }

    fn shortfall_warning(&self) -> Option<String> {
        let is_violated = self
            .failed
            .iter()
            .any(|run| run.verdict == Verdict::Violated);
        Some(
            self.shortfall
                .filter(|_| !is_violated)?
                .warning(&self.name()),
        )
    }

    fn panic_note(&self) -> Option<String> {
        Some(format!(
            "note: {} had panics {}",
            self.name(),
            self.panics.summary()?
        ))
    }

    fn replacement_note(&self) -> Option<String> {
        let runs = count(self.replaced_runs.len() as u64, "inconclusive run");
        (!self.replaced_runs.is_empty())
            .then(|| format!("other seeds replaced {runs} of {}", self.name()))
    }

    pub fn runs(&self) -> usize {
        self.passed as usize + self.failed.len()
    }
}

/// Formats the pass counts, overall and per plan, with confidence intervals and the commands that reproduce failures.
pub fn format_rates(all: &[PassCounts], columns: usize) -> String {
    let mut text = String::new();
    if all.len() > 1 {
        text += &format!("\n{}\n", passed(all));
    }
    for counts in all {
        // The summary table already covers a plan that ran once and passed.
        if counts.runs() > 1 || !counts.failed.is_empty() {
            text += "\n";
            text += &rate(counts, columns);
        }
        text += &replacements(counts, columns);
        let notes = [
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

fn replacements(counts: &PassCounts, columns: usize) -> String {
    let listed = counts
        .replaced_runs
        .iter()
        .take(MAX_COMMANDS)
        .map(|run| wrap_text(&sanitize(run), 2, columns));
    counts
        .replacement_note()
        .map(|it| format!("note: {it}\n"))
        .into_iter()
        .chain(listed)
        .collect()
}

/// Formats the counts: `18 of 20 passed, 1 violated, 1 inconclusive`.
pub fn passed(all: &[PassCounts]) -> String {
    let passed: u64 = all.iter().map(|counts| counts.passed).sum();
    let runs: usize = all.iter().map(PassCounts::runs).sum();
    let mut text = format!("{passed} of {runs} passed");
    for (verdict, label) in [
        (Verdict::Violated, "violated"),
        (Verdict::Inconclusive, "inconclusive"),
        (Verdict::CouldNotRun, "could not run"),
    ] {
        let failed = all.iter().flat_map(|counts| &counts.failed);
        let count = failed.filter(|run| run.verdict == verdict).count();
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
        passed(std::slice::from_ref(counts))
    );
    if let Some(rate) = counts.failure_rate().filter(|_| counts.runs() > 1) {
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
    use paxosctl_engine::report::FailureGroups;

    use super::*;

    fn result(plan: &str, seed: u64, verdict: Verdict) -> RunResult {
        let command = format!("paxosctl run {plan}.yaml --seed {seed}");
        let mut result = RunResult::could_not_run(plan, seed, &command, "no port is free".into());
        result.set_verdict(verdict);
        result
    }

    fn counts_of(results: &[RunResult]) -> Vec<PassCounts> {
        let mut alike = FailureGroups::default();
        let notes = results.iter().map(|run| FailureNote::new(run, &mut alike));
        PassCounts::from_results(results, &notes.collect::<Vec<FailureNote>>())
    }

    #[test]
    fn a_rate_names_what_failed_and_how_to_repeat_it() {
        let mut results: Vec<RunResult> = (0..20)
            .map(|seed| result("small", seed, Verdict::Pass))
            .collect();
        results.push(result("small", 20, Verdict::Interrupted));
        assert_eq!(
            format_rates(&counts_of(&results), 80),
            "\nsmall: 20 of 20 passed; failure rate 0.0% (95% interval 0.0% to 16.1%)\n"
        );
        results[18].set_verdict(Verdict::Violated);
        results[19].set_verdict(Verdict::Inconclusive);
        results.push(result("once", 1, Verdict::Violated));
        results.push(result("well", 1, Verdict::Pass));
        assert_eq!(
            format_rates(&counts_of(&results), 80),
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
        let text = format_rates(&counts_of(&results), 80);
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
        let text = format_rates(&part(0..20), 80);
        let same = "    the same in 19 more runs: the seeds 1 to 19\n";
        assert!(text.ends_with(&format!("{command}{same}")), "{text}");
        let mut all = part(0..3);
        PassCounts::merge(&mut all, part(5..9));
        let text = format_rates(&all, 80);
        let same = "    the same in 6 more runs: the seeds 1, 2, 5 to 8\n";
        assert!(text.ends_with(&format!("{command}{same}")), "{text}");
    }

    #[test]
    fn shards_are_merged_by_signature() {
        let shard = |seed, signatures: &[&str]| {
            let mut counts = counts_of(&[result("small", seed, Verdict::Violated)]);
            counts[0].failed[0].signatures = signatures.iter().map(|&it| it.to_owned()).collect();
            counts
        };
        let mut all = shard(1, &["assertions: a"]);
        PassCounts::merge(&mut all, shard(2, &["assertions: b"]));
        PassCounts::merge(&mut all, shard(3, &["assertions: b"]));
        PassCounts::merge(&mut all, shard(4, &[]));
        let earlier: Vec<_> = all[0].failed.iter().map(|run| run.earlier).collect();
        assert_eq!(earlier, [None, None, Some(2), None]);
    }
}
