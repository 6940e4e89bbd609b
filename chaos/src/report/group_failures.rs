//! Groups runs that failed in the same way, so that only the first is shown in full and the others by their seeds.

use std::collections::{BTreeMap, BTreeSet};

use super::text::count;
use crate::result::{EXAMPLE, RunResult, Verdict, mode_name};

/// The distinct failures seen so far in a series of runs.
#[derive(Debug, Default)]
pub struct FailureGroups {
    /// Seed of the first run with each combination of plan, execution mode, verdict and failure signature.
    first_seeds: BTreeMap<(String, &'static str, &'static str, String), u64>,
}

impl FailureGroups {
    /// Records a run and returns the seed of an earlier run with the same failure. `None` if the run passed, was
    /// interrupted, or shows anything new: a check that passed until then, or that fails in another way.
    ///
    /// Incidental differences are ignored: numbers, names of clients and servers, and quoted texts.
    pub fn earlier_seed(&mut self, result: &RunResult) -> Option<u64> {
        if matches!(
            result.effective_verdict(),
            Verdict::Pass | Verdict::Interrupted
        ) {
            return None;
        }
        let clients: BTreeSet<&str> = result.clients.iter().map(|row| &*row.client).collect();
        let key = |reason: &String| {
            let world = mode_name(result.world);
            let signature = signature(reason, &clients);
            (
                result.plan.clone(),
                world,
                result.verdict_label(),
                signature,
            )
        };
        let keys: Vec<_> = result.reasons.iter().map(key).collect();
        let seeds: Option<Vec<u64>> = keys
            .iter()
            .map(|key| self.first_seeds.get(key).copied())
            .collect();
        for key in keys {
            self.first_seeds.entry(key).or_insert(result.seed);
        }
        seeds?.first().copied()
    }
}

/// `the same in 19 more runs: the seeds 2 to 20`.
pub fn describe_repeats(seeds: &[u64]) -> String {
    let runs = count(seeds.len() as u64, "more run");
    format!("the same in {runs}: {}", format_seeds(seeds))
}

/// The failure signature of a reason: the words of its first clause, without those that vary from run to run.
fn signature(reason: &str, names: &BTreeSet<&str>) -> String {
    // User text is in quotation marks, and circumstances are in parentheses.
    let line = reason.lines().next().unwrap_or_default();
    // A violated check is identified by its name and its example. Its counts and faults vary from run to run.
    let line = match line.split_once(EXAMPLE) {
        Some((damage, example)) => format!(
            "{}: {example}",
            damage.split(':').next().unwrap_or_default()
        ),
        None => line.to_owned(),
    };
    let own: String = line.split('"').step_by(2).collect();
    let mut depth = 0_u32;
    let outside = own.chars().filter(|ch| {
        match ch {
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            _ => return depth == 0,
        }
        false
    });
    let outside: String = outside.collect();
    let clause = outside.split([',', ';']).next().unwrap_or_default();
    let is_separator = |ch: char| !(ch.is_alphanumeric() || "-_".contains(ch));
    let words = clause.split(is_separator).filter(|word| {
        let has_digit = word.contains(|ch: char| ch.is_ascii_digit());
        !word.is_empty() && !has_digit && !names.contains(word)
    });
    // Treat `1 message was` and `2 messages were` as equal.
    let words = words.map(|word| match word {
        "were" => "was",
        "are" => "is",
        word => word.strip_suffix('s').unwrap_or(word),
    });
    words.collect::<Vec<&str>>().join(" ")
}

/// `seed 8`, or `the seeds 8 to 26, 30`.
pub fn format_seeds(all: &[u64]) -> String {
    let mut sorted = all.to_vec();
    sorted.sort_unstable();
    sorted.dedup();
    let mut ranges: Vec<(u64, u64)> = Vec::new();
    for seed in sorted {
        match ranges.last_mut() {
            Some((_, last)) if last.checked_add(1) == Some(seed) => *last = seed,
            _ => ranges.push((seed, seed)),
        }
    }
    let ranges = ranges.iter().map(|(first, last)| match last - first {
        0 => first.to_string(),
        1 => format!("{first}, {last}"),
        _ => format!("{first} to {last}"),
    });
    let ranges = ranges.collect::<Vec<String>>().join(", ");
    match all {
        [_] => format!("seed {ranges}"),
        _ => format!("the seeds {ranges}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::under_test::ExecutionMode;

    fn run(plan: &str, seed: u64, verdict: Verdict, reasons: &[&str]) -> RunResult {
        let mut result = RunResult::could_not_run(plan, seed, "paxosctl run x", String::new());
        result.set_verdict(verdict);
        result.reasons = reasons.iter().map(|reason| (*reason).to_owned()).collect();
        let client = |name: &str| crate::result::ClientRow {
            client: name.to_owned(),
            ..Default::default()
        };
        result.clients = ["ann", "bob"].map(client).into();
        result
    }

    const LOST: &str = "acked-present: bob's message 2 \"we are two\" was acknowledged by s2 at index 3 (slot 3), \
                        and is missing from the log on s1";
    const SPLIT: &str = "agreement: slot 3 holds different values on s1, s2, s3";

    #[test]
    fn grouping_ignores_numbers_names_and_texts() {
        use Verdict::Violated;
        let mut groups = FailureGroups::default();
        assert_eq!(
            groups.earlier_seed(&run("a", 1, Violated, &[SPLIT, LOST])),
            None
        );
        let other = LOST
            .replace("bob", "ann")
            .replace("we are two", "no")
            .replace('3', "17");
        let fewer = SPLIT.replace(", s3", "");
        assert_eq!(
            groups.earlier_seed(&run("a", 2, Violated, &[&fewer, &other])),
            Some(1)
        );
        assert_eq!(
            groups.earlier_seed(&run("a", 3, Violated, &[&other])),
            Some(1)
        );
    }

    #[test]
    fn another_check_kind_plan_world_or_verdict_is_new() {
        use Verdict::{Inconclusive, Violated};
        let mut groups = FailureGroups::default();
        let unanswered = "traffic: nothing was acknowledged before f1";
        let behind = "linearizable: read x → 3 cannot be linearized";
        let gone = "linearizable: read x → nothing cannot be linearized";
        let mut simulated = run("a", 9, Violated, &[SPLIT]);
        simulated.world = ExecutionMode::Simulation;
        for new in [
            run("a", 1, Violated, &[SPLIT]),
            run("a", 2, Violated, &[SPLIT, LOST]),
            run("b", 1, Violated, &[SPLIT]),
            simulated,
            run("a", 3, Violated, &[behind]),
            run("a", 4, Violated, &[gone]),
            run("a", 5, Violated, &[SPLIT, unanswered]),
            run("a", 6, Inconclusive, &[unanswered]),
        ] {
            assert_eq!(groups.earlier_seed(&new), None, "{new:?}");
        }
        assert_eq!(
            groups.earlier_seed(&run("a", 7, Inconclusive, &[unanswered])),
            Some(6)
        );
        // These runs did not fail.
        for verdict in [Verdict::Pass, Verdict::Interrupted] {
            assert_eq!(groups.earlier_seed(&run("a", 8, verdict, &[])), None);
        }
    }

    #[test]
    fn seeds_in_a_row_are_a_range() {
        assert_eq!(describe_repeats(&[8]), "the same in 1 more run: seed 8");
        assert_eq!(
            format_seeds(&[8, 9, 11, 12, 13, 2]),
            "the seeds 2, 8, 9, 11 to 13"
        );
    }
}
