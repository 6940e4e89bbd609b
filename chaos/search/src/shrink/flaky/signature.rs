//! Decides whether another run shows the same violation.
//!
//! | case | rule |
//! |---|---|
//! | `nodes-alive` | the fatal message must also match, apart from dates and words with digits, and so must a Rust panic's location; without one, the exit status. A fatal message starts a stack trace, or mentions a panic, an assertion, an exception or `fatal`, or is a last line that mentions an error |
//! | `assertions` | the assertion with the same id must fail |
//! | `forbidden-events` | the same event must occur; a panic's message must match as for `nodes-alive` |
//! | `isolation` | the anomaly must also match |
//! | `linearizable`, for a set or a log | `stale` and `lost` also count: the check is skipped when they report its violation |
//! | a process crashes, but none did in the saved run | the run does not count as a reproduction |
//! | its faults exceed `survives`, `spare` or `tolerates` in a way that the saved run's did not | the run does not count. A server is faulty until it is ready again. `settle` is never shortened |
//! | the check is an expectation | faults are never repeated or lengthened, and no traffic is removed |
//! | `wipe`, `roll_back`, `flip_byte`, membership changes, operator actions | never repeated, because that could exceed what the system tolerates |

use super::trace::Trace;
use paxosctl_engine::saved::result::{CheckId, FailureSignature, Outcome, RunResult};

/// The failure that a minimization preserves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signature {
    failure: FailureSignature,
    /// Whether a process exited unexpectedly. If none did, a run in which one does shows something else.
    has_crash: bool,
}

impl Signature {
    /// The signature of the first violation of `check`, or of the first violated check. `None` if it is not violated.
    pub fn new(result: &RunResult, check: Option<&str>) -> Option<Signature> {
        Some(Signature {
            failure: FailureSignature::of_run(result, check)?,
            has_crash: has_crash(result),
        })
    }

    /// The signature of the failure with this key, if the run shows it.
    pub fn with_key(result: &RunResult, key: &str) -> Option<Signature> {
        Some(Signature {
            failure: (FailureSignature::all(result).into_iter())
                .find(|it| it.to_string() == key)?,
            has_crash: has_crash(result),
        })
    }

    /// Another violation of the run that its failpoints repeat more often. A write that one replica lost violates linearizability only
    /// if that replica is read before the next write, but always shows in the digests.
    pub fn likelier_symptom(&self, result: &RunResult) -> Option<Signature> {
        if !self.is_linearizability() || result.stacks().is_empty() {
            return None;
        }
        Signature::new(result, Some(CheckId::Converged.name()))
    }

    pub fn check(&self) -> &str {
        self.failure.check()
    }

    fn is_linearizability(&self) -> bool {
        CheckId::named(self.check()) == CheckId::Linearizable
    }

    /// The failure by which a run shows this violation.
    pub fn failure_in(&self, result: &RunResult) -> Option<FailureSignature> {
        let is_delegated = self.is_linearizability()
            && result
                .check(self.check())
                .is_some_and(|it| it.outcome == Outcome::NotJudged);
        match is_delegated {
            true => [CheckId::Stale, CheckId::Lost]
                .into_iter()
                .find_map(|check| FailureSignature::of_run(result, Some(check.name()))),
            false => self.failure.occurs_in(result).then(|| self.failure.clone()),
        }
    }

    /// The trace of a run, if it shows this violation.
    pub fn trace(&self, result: &RunResult) -> Option<Trace> {
        let failure = self
            .failure_in(result)
            .filter(|_| self.has_crash || !has_crash(result))?;
        Some(Trace::new(
            result,
            &failure.violations(result),
            self.check(),
        ))
    }
}

fn has_crash(result: &RunResult) -> bool {
    result
        .violated()
        .any(|name| CheckId::named(name) == CheckId::NodesAlive)
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxosctl_engine::saved::result::{CheckResult, Stack, Violation};

    fn result(violated: &[(&str, &str)]) -> RunResult {
        let check = |(check, message): &(&str, &str)| CheckResult {
            violations: vec![Violation {
                message: (*message).to_owned(),
                ..Violation::default()
            }],
            ..CheckResult::stored(check, Outcome::Violated, String::new())
        };
        let mut result = RunResult::could_not_run("plan", 1, "", String::new());
        result.checks = violated.iter().map(check).collect();
        paxosctl_engine::saved::result::upgrade::restore(&mut result);
        result
    }

    #[test]
    fn another_violation_is_not_a_reproduction() {
        let crash = |text| ("nodes-alive", text);
        let gap = crash("s1 exited unexpectedly: exit 2\n  applied 7\n  panic: gap at index 7");
        let same = crash("s3 exited unexpectedly: exit 2\n  voted\n  panic: gap at index 91");
        let other = crash("s1 exited unexpectedly: exit 2\n  panic: bad checksum");
        let signal = crash("s1 exited unexpectedly: signal 11");
        let lost = ("lost", "3 is missing");
        for (first, second, is_same) in [
            (vec![gap], vec![same], true),
            (vec![gap], vec![lost, same], true),
            (vec![gap], vec![other], false),
            (
                vec![gap],
                vec![crash(
                    "s1 exited unexpectedly: exit 2\n  panic: gap at index 7: no file",
                )],
                false,
            ),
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

    #[test]
    fn a_failpoint_is_minimized_for_the_divergence_that_it_causes() {
        let mut both = result(&[("linearizable", "stale"), ("converged", "differ")]);
        let signature = Signature::new(&both, Some("linearizable")).expect("violated");
        assert_eq!(signature.likelier_symptom(&both), None);
        let stack = |at_us: u64| Stack {
            fault: String::new(),
            server: String::new(),
            thread: at_us.to_string(),
            at_us,
            frames: Vec::new(),
        };
        both.simulation.get_or_insert_default().failpoints = [10, 80, 101, 105].map(stack).into();
        assert_eq!(
            signature
                .likelier_symptom(&both)
                .as_ref()
                .map(Signature::check),
            Some("converged")
        );
        both.checks[0].violations[0].at_us = Some(100);
        assert_eq!(
            Vec::from_iter(both.stacks().iter().map(|it| it.at_us)),
            [101, 80, 105, 10]
        );
    }

    #[test]
    fn a_stale_read_of_a_set_reproduces_a_violation_of_linearizability() {
        let signature =
            Signature::new(&result(&[("linearizable", "no order")]), None).expect("violated");
        for (check, outcome, counts) in [
            ("stale", Outcome::NotJudged, true),
            ("stale", Outcome::Holds, false),
            ("doubled", Outcome::NotJudged, false),
        ] {
            let mut other = result(&[(check, "element 3")]);
            other
                .checks
                .push(CheckResult::stored("linearizable", outcome, String::new()));
            assert_eq!(signature.trace(&other).is_some(), counts, "{check}");
        }
    }

    #[test]
    fn a_key_selects_among_the_failures_of_one_check() {
        let [first, second] = ["a", "b"].map(|id| format!("Always \"{id}\" was false on s1"));
        let [first, second] = [first, second].map(|text| result(&[("assertions", &text)]));
        let mut both = first.clone();
        (both.checks[0].violations).extend(second.violations().cloned());
        let signature = Signature::with_key(&both, "assertions: b").expect("violated");
        assert!(signature.trace(&second).is_some() && signature.trace(&first).is_none());
    }

    #[test]
    fn another_assertion_is_not_a_reproduction() {
        let failed = |message| result(&[("assertions", message)]);
        let original = failed(r#"Always "one leader per term" was false on s1"#);
        let same = failed(r#"Always "one leader per term" was false on s3: {"term":4}"#);
        let other = failed(r#"Always "the log has no gap" was false on s1"#);
        let signature = Signature::new(&original, None).expect("violated");
        assert!(signature.trace(&same).is_some());
        assert!(signature.trace(&other).is_none());
    }
}
