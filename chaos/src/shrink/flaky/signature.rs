//! Decides whether another run shows the same violation.

use super::trace::Trace;
use crate::history::output_index::starts_stack_trace;
use crate::result::{RunResult, Violation};

const NODES_ALIVE: &str = "nodes-alive";

/// Prefixes of the checks of `expect` and `sees`. Any system violates them under enough faults or without the right
/// traffic, so a plan that does must not be made harsher.
const EXPECTATIONS: [&str; 14] = [
    "unavailable",
    "ack-latency",
    "stable-latency",
    "recovered",
    "no-ack-during",
    "nothing-chosen-during",
    "messages-per-op",
    "sees",
    "seen-by",
    "learned",
    "told-no-majority",
    "rerouted",
    "convergence",
    "anomalies",
];

/// Words of an output line that gives the cause of a crash.
const CAUSES: [&str; 5] = ["panic", "fatal", "assert", "exception", "guru meditation"];

/// The identity of a violation across runs: its check and, for a crash or an isolation anomaly, its kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signature {
    check: String,
    kind: String,
    /// Whether a process exited unexpectedly. If none did, a run in which one does shows something else.
    has_crash: bool,
}

impl Signature {
    /// The signature of the first violation of `check`, or of the first violated check. `None` if it is not violated.
    pub fn new(result: &RunResult, check: Option<&str>) -> Option<Signature> {
        let check = (result.violated()).find(|name| check.is_none_or(|check| check == *name))?;
        let first = violations(result, check).next();
        Some(Signature {
            check: check.to_owned(),
            kind: first.map_or_else(String::new, |first| kind(check, &first.message)),
            has_crash: result.violated().any(|name| name == NODES_ALIVE),
        })
    }

    pub fn check(&self) -> &str {
        &self.check
    }

    /// The trace of a run, if it shows this violation.
    pub fn trace(&self, result: &RunResult) -> Option<Trace> {
        let is_violated = |check: &str| result.violated().any(|name| name == check);
        if !is_violated(&self.check) || (is_violated(NODES_ALIVE) && !self.has_crash) {
            return None;
        }
        let same = violations(result, &self.check);
        let same: Vec<&Violation> = same
            .filter(|it| kind(&self.check, &it.message) == self.kind)
            .collect();
        let is_expectation =
            self.check == "acked" || EXPECTATIONS.iter().any(|it| self.check.starts_with(it));
        (self.kind.is_empty() || !same.is_empty())
            .then(|| Trace::new(result, &same, is_expectation))
    }
}

fn violations<'a>(result: &'a RunResult, check: &str) -> impl Iterator<Item = &'a Violation> {
    let checks = result.checks.iter().filter(move |it| it.property == check);
    checks.flat_map(|check| &check.violations)
}

/// The part of a violation's message that is the same in every run, for the checks that cover unrelated bugs.
fn kind(check: &str, message: &str) -> String {
    match check {
        NODES_ALIVE => {
            let mut lines = message.lines().map(str::trim);
            let first = lines.next().unwrap_or_default();
            let status = first.split_once(": ").map_or("", |(_, status)| status);
            let has_cause = |line: &&str| CAUSES.iter().any(|it| line.to_lowercase().contains(it));
            let cause = lines.clone().find(|line| starts_stack_trace(line));
            let cause = cause.or_else(|| lines.find(has_cause)).unwrap_or_default();
            // A Rust panic is identified by its source position, and any other cause by its words.
            match cause.split_once(" panicked at ") {
                Some((_, position)) => format!("{status}: {position}"),
                None => format!("{status}: {}", constant_words(cause)),
            }
        }
        "isolation" => (message.split([',', ':']).next().unwrap_or_default()).to_owned(),
        _ => String::new(),
    }
}

/// The words of a line without those that have a digit, such as times, ids and addresses.
fn constant_words(line: &str) -> String {
    let words = line.split(|ch: char| !ch.is_alphanumeric());
    let words = words.filter(|word| !word.is_empty() && !word.contains(char::is_numeric));
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::{CheckResult, Outcome};

    fn result(violated: &[(&str, &str)]) -> RunResult {
        let check = |(check, message): &(&str, &str)| CheckResult {
            property: (*check).to_owned(),
            outcome: Outcome::Violated,
            evidence: String::new(),
            violations: vec![Violation {
                message: (*message).to_owned(),
                ..Violation::default()
            }],
            more_violations: 0,
            comparisons: None,
            title: None,
            damage: None,
        };
        RunResult {
            checks: violated.iter().map(check).collect(),
            ..RunResult::could_not_run("plan", 1, "", String::new())
        }
    }

    #[test]
    fn another_violation_is_not_a_reproduction() {
        let crash = |text| (NODES_ALIVE, text);
        let gap = crash("s1 exited unexpectedly: exit 2\n  applied 7\n  panic: gap at index 7");
        let same = crash("s3 exited unexpectedly: exit 2\n  voted\n  panic: gap at index 91");
        let other = crash("s1 exited unexpectedly: exit 2\n  panic: bad checksum");
        let signal = crash("s1 exited unexpectedly: signal 11");
        let lost = ("lost", "3 is missing");
        for (first, second, is_same) in [
            (vec![gap], vec![same], true),
            (vec![gap], vec![lost, same], true),
            (vec![gap], vec![other], false),
            (vec![gap], vec![signal], false),
            (vec![lost], vec![("lost", "4, 5 are missing")], true),
            (vec![lost], vec![("invented", "3 was never added")], false),
            (vec![lost], vec![lost, gap], false),
            (
                vec![("isolation", "G1c: …")],
                vec![("isolation", "G0: …")],
                false,
            ),
        ] {
            let signature = Signature::new(&result(&first), None).expect("violated");
            let trace = signature.trace(&result(&second));
            assert_eq!(trace.is_some(), is_same, "{first:?} {second:?}");
        }
    }
}
