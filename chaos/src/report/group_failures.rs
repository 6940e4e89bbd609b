//! Groups runs that failed in the same way, so that only the first is shown in full and the others by their seeds.

use std::collections::{BTreeMap, BTreeSet};

use super::text::count;
use crate::saved::result::{
    FailureSignature, InconclusiveCause, Reason, RunResult, Verdict, mode_name,
};

/// The distinct failures seen so far in a series of runs.
#[derive(Debug, Default)]
pub struct FailureGroups {
    /// Position and seed of the first run with each combination of plan, execution mode, verdict and reason.
    first_seeds: BTreeMap<(String, &'static str, &'static str, ReasonKey), (usize, u64)>,
}

/// The part of a [`Reason`] that is the same in every run with that failure.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ReasonKey {
    Violated(FailureSignature),
    Inconclusive(String, Option<InconclusiveCause>),
    MissingViolation(String),
    UnexpectedViolation(String),
    HistoryEndsEarly,
    NeverReady,
    Overloaded,
    /// An error can come from any program, so only its words tell it from another.
    Aborted(Vec<String>),
}

impl ReasonKey {
    fn new(reason: &Reason) -> ReasonKey {
        match reason {
            Reason::Violated { signature, .. } => ReasonKey::Violated(signature.clone()),
            Reason::Inconclusive { check, cause, .. } => {
                ReasonKey::Inconclusive(check.clone(), *cause)
            }
            Reason::MissingViolation { check, .. } => ReasonKey::MissingViolation(check.clone()),
            Reason::UnexpectedViolation { check, .. } => {
                ReasonKey::UnexpectedViolation(check.clone())
            }
            Reason::HistoryEndsEarly => ReasonKey::HistoryEndsEarly,
            Reason::NeverReady => ReasonKey::NeverReady,
            Reason::Overloaded { .. } => ReasonKey::Overloaded,
            Reason::Aborted(_) => ReasonKey::Aborted(constant_words(&reason.first_line())),
        }
    }
}

/// The words of a line without those that have a digit, such as times, ports, servers and run directories.
fn constant_words(line: &str) -> Vec<String> {
    let words = line.split_whitespace();
    let words = words.filter(|word| !word.contains(|ch: char| ch.is_ascii_digit()));
    words.map(str::to_owned).collect()
}

impl FailureGroups {
    /// Records a run and returns the seed of an earlier run with the same failure. `None` if the run passed, was
    /// interrupted, or shows anything new: a check that passed until then, or a new [`FailureSignature`].
    pub fn earlier_seed(&mut self, result: &RunResult) -> Option<u64> {
        if matches!(
            result.effective_verdict(),
            Verdict::Pass | Verdict::Interrupted
        ) {
            return None;
        }
        let (mode, verdict) = (mode_name(result.world), result.verdict_label());
        let failures = FailureSignature::all(result)
            .into_iter()
            .map(ReasonKey::Violated);
        let reasons: BTreeSet<_> = result
            .reasons
            .iter()
            .map(ReasonKey::new)
            .chain(failures)
            .collect();
        let key = |reason| (result.plan.clone(), mode, verdict, reason);
        let keys: Vec<_> = reasons.into_iter().map(key).collect();
        let firsts: Option<Vec<(usize, u64)>> = keys
            .iter()
            .map(|key| self.first_seeds.get(key).copied())
            .collect();
        let position = self.first_seeds.len();
        for key in keys {
            self.first_seeds
                .entry(key)
                .or_insert((position, result.seed));
        }
        // The run is grouped with the one that introduced the newest of its reasons.
        firsts?.into_iter().max().map(|(_, seed)| seed)
    }
}

/// `the same in 19 more runs: the seeds 2 to 20`.
pub fn describe_repeats(seeds: &[u64]) -> String {
    let runs = count(seeds.len() as u64, "more run");
    format!("the same in {runs}: {}", format_seeds(seeds))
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
    use crate::saved::result::upgrade::parse_reason;
    use crate::saved::result::{CheckResult, Outcome, Violation, ViolationKind};
    use crate::under_test::ExecutionMode;

    fn run(plan: &str, seed: u64, verdict: Verdict, reasons: &[&str]) -> RunResult {
        let mut result = RunResult::could_not_run(plan, seed, "paxosctl run x", String::new());
        result.set_verdict(verdict);
        result.reasons = reasons.iter().map(|text| parse_reason(text)).collect();
        result
    }

    const LOST: &str = "acked-present: 1 violation; example: bob's message 2 \"we are two\" was acknowledged by s2 \
                        at index 3 (slot 3), and is missing from the log on s1";
    const SPLIT: &str =
        "agreement: 1 violation; example: slot 3 holds different values on s1, s2, s3";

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
    fn every_failure_of_a_check_counts_in_any_order() {
        let mut groups = FailureGroups::default();
        let mut earlier = |seed, ids: &[&str]| {
            let violations = ids.iter().map(|id| Violation {
                kind: ViolationKind::Assertion {
                    id: (*id).to_owned(),
                },
                ..Violation::default()
            });
            let mut result = run("a", seed, Verdict::Violated, &[]);
            result.checks.push(CheckResult {
                violations: violations.collect(),
                ..CheckResult::stored("assertions", Outcome::Violated, String::new())
            });
            groups.earlier_seed(&result)
        };
        assert_eq!(earlier(1, &["a"]), None);
        assert_eq!(earlier(2, &["a", "b"]), None);
        assert_eq!(earlier(3, &["b", "a"]), Some(2));
        assert_eq!(earlier(4, &["b"]), Some(2));
        assert_eq!(earlier(5, &["a"]), Some(1));
    }

    #[test]
    fn another_check_kind_plan_world_or_verdict_is_new() {
        use Verdict::{Inconclusive, Violated};
        let mut groups = FailureGroups::default();
        let unanswered = "traffic: nothing was acknowledged before f1";
        let cycle = "isolation: 1 violation; example: G1c, a cycle:";
        let dirty = "isolation: 1 violation; example: G1a, an aborted read:";
        let mut simulated = run("a", 9, Violated, &[SPLIT]);
        simulated.world = ExecutionMode::Simulation;
        for new in [
            run("a", 1, Violated, &[SPLIT]),
            run("a", 2, Violated, &[SPLIT, LOST]),
            run("b", 1, Violated, &[SPLIT]),
            simulated,
            run("a", 3, Violated, &[cycle]),
            run("a", 4, Violated, &[dirty]),
            run("a", 5, Violated, &[SPLIT, unanswered]),
            run("a", 6, Inconclusive, &[unanswered]),
            run("a", 10, Verdict::CouldNotRun, &["port 7001 is in use"]),
            run("a", 11, Verdict::CouldNotRun, &["s1 exited"]),
        ] {
            assert_eq!(groups.earlier_seed(&new), None, "{new:?}");
        }
        assert_eq!(
            groups.earlier_seed(&run("a", 7, Inconclusive, &[unanswered])),
            Some(6)
        );
        let in_use = run("a", 12, Verdict::CouldNotRun, &["port 7002 is in use"]);
        assert_eq!(groups.earlier_seed(&in_use), Some(10));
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
