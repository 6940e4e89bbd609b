//! Upgrades `result.json`.
//!
//! Earlier releases stored only text: the message of a violation, the evidence of a check, and the reasons. Reading a
//! result derives the missing typed fields from that text; a typed field that is present is never replaced. Reasons are
//! stored as text by every release, and get their signature and cause from their check.
//!
//! A check without `comparisons` is from a release that did not count, and is written as it was read.
//!
//! Typed fields are derived from stored text only here, so that no decision elsewhere depends on the wording of a message.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::violation::excerpt_in;
use crate::check::spec::{CheckId, CheckSpec, Tag};
use crate::saved::history::operation_error::transaction_mismatch;
use crate::saved::result::{
    CheckResult, EXAMPLE, FailureSignature, InconclusiveCause, Outcome, Reason, RunResult,
    Violation, ViolationKind, check_title,
};

/// Completes a result that has only the fields of an earlier release: its checks, their damage, and its reasons.
pub fn restore(result: &mut RunResult) {
    for check in &mut result.checks {
        restore_check(check);
        check.fill_damage();
    }
    let texts = result.reason_texts();
    let reasons = texts.iter().map(|text| reason_of(result, text));
    result.reasons = reasons.collect();
}

/// Completes a check and its violations. It does not add damage: see [`CheckResult::fill_damage`].
pub fn restore_check(check: &mut CheckResult) {
    let title = check.comparisons.and(check_title(&check.property));
    check.title = title.map(str::to_owned);
    for violation in &mut check.violations {
        restore_violation_of(&check.property, violation);
    }
    if check.outcome == Outcome::Inconclusive {
        check.cause = check.cause.or_else(|| cause(&check.evidence));
        check.plan_line = (check.plan_line).or_else(|| plan_line(&check.property, &check.evidence));
    }
}

fn restore_violation_of(check: &str, violation: &mut Violation) {
    let message = violation.message.as_str();
    if violation.kind == ViolationKind::Property {
        violation.kind = violation_kind(check, message);
    }
    violation.plan_line = (violation.plan_line).or_else(|| plan_line(check, message));
    if violation.storage_note.is_none() {
        violation.storage_note = split_storage_note(message).1.map(str::to_owned);
    }
}

fn split_storage_note(message: &str) -> (&str, Option<&str>) {
    let parts = message.rsplit_once("\nnote: ");
    parts.map_or((message, None), |(message, note)| (message, Some(note)))
}

/// The kind of a violation, from its message.
pub fn violation_kind(check: &str, message: &str) -> ViolationKind {
    let message = split_storage_note(message).0;
    let kind = match CheckId::named(check) {
        CheckId::Assertions => assertion(message),
        CheckId::Isolation => anomaly(message),
        CheckId::NodesAlive => exit(message),
        _ => None,
    };
    kind.unwrap_or_default()
}

/// `Always "one leader per term" was false on s2`
fn assertion(message: &str) -> Option<ViolationKind> {
    let (_, rest) = message.split_once('"')?;
    let ends = ["\" was false on ", "\" was reached on "];
    let end = ends.iter().filter_map(|end| rest.find(end)).min()?;
    let id = rest[..end].to_owned();
    Some(ViolationKind::Assertion { id })
}

/// `G1c, a cycle of …`
fn anomaly(message: &str) -> Option<ViolationKind> {
    let line = message.lines().next()?;
    if line.starts_with("a response is not a valid") || transaction_mismatch(line).is_some() {
        return Some(ViolationKind::InvalidResponse);
    }
    let name = line.split([',', ':']).next()?.to_owned();
    Some(ViolationKind::Anomaly { name })
}

/// `s1 exited unexpectedly: exit 2`, and then the output.
fn exit(message: &str) -> Option<ViolationKind> {
    let (_, status) = message.lines().next()?.split_once(": ")?;
    Some(ViolationKind::exit(status, &excerpt_in(message)))
}

/// `… (line 5 of the plan)`. The last citation counts, since a quoted text may look like one.
fn plan_line(check: &str, text: &str) -> Option<usize> {
    let (before, _) = text.rsplit_once(" of the plan)")?;
    let line = before.rsplit_once("(line ")?.1.parse().ok();
    line.filter(|_| CheckSpec::named(check).has(Tag::CitesPlanLine))
}

fn cause(evidence: &str) -> Option<InconclusiveCause> {
    (evidence.contains("final reads")).then_some(InconclusiveCause::FinalReads)
}

/// Parses a reason on its own. Its `to_string()` is `text` again. [`restore`] is more exact, since it has the checks.
pub fn parse_reason(text: &str) -> Reason {
    let of_check = || {
        let (check, rest) = text.split_once(": ")?;
        if let Some((_, example)) = rest.split_once(EXAMPLE) {
            let signature = FailureSignature::new(check, &violation_kind(check, example));
            return Some(violated(signature, rest));
        }
        check_title(check).map(|_| Reason::Inconclusive {
            check: check.to_owned(),
            cause: cause(rest),
            evidence: rest.to_owned(),
        })
    };
    let mut candidates = vec![Reason::HistoryEndsEarly, Reason::NeverReady];
    candidates.extend(expectation_mismatches(text));
    (candidates.into_iter())
        .find(|reason| reason.to_string() == text)
        .or_else(of_check)
        .unwrap_or_else(|| Reason::Aborted(text.to_owned()))
}

/// The mismatches that name the same checks as `text`.
fn expectation_mismatches(text: &str) -> Vec<Reason> {
    let mut names = text.split('`').skip(1).step_by(2).map(str::to_owned);
    let Some(check) = names.next() else {
        return Vec::new();
    };
    let outcomes = [Outcome::Holds, Outcome::Inconclusive, Outcome::NotJudged];
    let outcomes = outcomes.map(Some).into_iter().chain([None]);
    let missing = outcomes.map(|outcome| Reason::MissingViolation {
        check: check.clone(),
        outcome,
    });
    let unexpected = Reason::UnexpectedViolation {
        check: check.clone(),
        expected: names.collect(),
    };
    missing.chain([unexpected]).collect()
}

fn reason_of(result: &RunResult, text: &str) -> Reason {
    let parts = text.split_once(": ");
    match parts.and_then(|(name, rest)| Some((result.check(name)?, rest))) {
        Some((check, rest)) if check.outcome == Outcome::Violated => {
            violated(FailureSignature::of_check(check), rest)
        }
        Some((check, rest)) => Reason::Inconclusive {
            check: check.property.clone(),
            cause: check.cause,
            evidence: rest.to_owned(),
        },
        None => (result.overload_reason())
            .filter(|reason| reason.to_string() == text)
            .unwrap_or_else(|| parse_reason(text)),
    }
}

/// `text` is what follows the check's name.
fn violated(signature: FailureSignature, text: &str) -> Reason {
    let parts = text.split_once(EXAMPLE);
    Reason::Violated {
        signature,
        damage: parts.map_or(text, |(damage, _)| damage).to_owned(),
        example: parts.map(|(_, example)| example.to_owned()),
    }
}

/// A check with only the fields of a release that did not count, and with its reason if it has one.
fn uncounted(check: &CheckResult) -> CheckResult {
    let violations = check.violations.iter().map(|violation| Violation {
        kind: ViolationKind::Property,
        plan_line: None,
        storage_note: None,
        ..violation.clone()
    });
    CheckResult {
        violations: violations.collect(),
        more_violations: check.more_violations,
        reason_code: check.reason_code.clone(),
        withdrawn: check.withdrawn.clone(),
        ..CheckResult::stored(&check.property, check.outcome, check.evidence.clone())
    }
}

// `#[serde(remote)]` turns the derived code of the next two types into the inherent functions that are called here.

impl Serialize for RunResult {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        RunResult::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for RunResult {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RunResult, D::Error> {
        let mut result = RunResult::deserialize(deserializer)?;
        restore(&mut result);
        Ok(result)
    }
}

impl Serialize for CheckResult {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.comparisons {
            Some(_) => CheckResult::serialize(self, serializer),
            None => CheckResult::serialize(&uncounted(self), serializer),
        }
    }
}

impl<'de> Deserialize<'de> for CheckResult {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<CheckResult, D::Error> {
        let mut check = CheckResult::deserialize(deserializer)?;
        restore_check(&mut check);
        Ok(check)
    }
}

impl Serialize for Reason {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Reason {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Reason, D::Error> {
        String::deserialize(deserializer).map(|text| parse_reason(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn violated_check(property: &str, message: &str) -> CheckResult {
        CheckResult {
            violations: vec![Violation {
                message: message.to_owned(),
                ..Violation::default()
            }],
            ..CheckResult::stored(property, Outcome::Violated, String::new())
        }
    }

    fn json_of(checks: Vec<CheckResult>, reason: &str) -> String {
        let result = RunResult::could_not_run("plan", 1, "", reason.to_owned());
        RunResult { checks, ..result }.json()
    }

    #[test]
    fn an_uncounted_result_gets_typed_data_and_is_written_as_it_was_read() {
        let exit = "s1 exited unexpectedly: exit 2\n  panic: gap at 7\nnote: s1 wrote to /tmp";
        let unread = "the final reads got no answer".to_owned();
        let checks = vec![
            violated_check("nodes-alive", exit),
            violated_check("assertions", r#"Always "a "b" c" was false on s2: {"d":1}"#),
            violated_check("isolation", "G1c, a cycle:\nT1"),
            violated_check("sees", "read x; the plan expects 2 (line 5 of the plan)"),
            CheckResult::stored("lost", Outcome::Inconclusive, unread),
        ];
        let old = json_of(checks, "nodes-alive: s1 exited unexpectedly: exit 2");
        let read = RunResult::from_json(&old).expect("a result");

        let signatures = read.checks.iter().map(FailureSignature::of_check);
        assert_eq!(
            signatures.map(|it| it.to_string()).collect::<Vec<_>>(),
            [
                "nodes-alive: panic gap at",
                r#"assertions: a "b" c"#,
                "isolation: G1c",
                "sees",
                "lost"
            ]
        );
        let first = |index: usize| &read.checks[index].violations[0];
        assert_eq!(first(0).storage_note.as_deref(), Some("s1 wrote to /tmp"));
        assert_eq!(first(3).plan_line, Some(5));
        assert_eq!(read.checks[4].cause, Some(InconclusiveCause::FinalReads));
        let signature = FailureSignature::of_check(&read.checks[0]);
        assert_eq!(read.reasons[0].signature(), Some(&signature));
        assert_eq!(read.damage("sees").map(|damage| damage.count), Some(1));

        assert!(!old.contains("\"damage\"") && !old.contains("\"kind\""));
        assert_eq!(read.json(), old);
    }

    #[test]
    fn stored_typed_data_does_not_depend_on_the_message() {
        let mut check = violated_check("assertions", "any other wording").with_comparisons(1);
        let kind = ViolationKind::Assertion { id: "a".to_owned() };
        check.violations[0].kind = kind.clone();
        let read = RunResult::from_json(&json_of(vec![check], "assertions: 1 failed"));
        let read = read.expect("a result");
        assert_eq!(read.checks[0].violations[0].kind, kind);
        let signature = FailureSignature::new("assertions", &kind);
        assert_eq!(read.reasons[0].signature(), Some(&signature));
    }

    #[test]
    fn every_reason_survives_its_text() {
        let lost = || "lost".to_owned();
        let missing = |outcome| Reason::MissingViolation {
            check: lost(),
            outcome,
        };
        for reason in [
            Reason::Violated {
                signature: FailureSignature::new("lost", &ViolationKind::Property),
                damage: "1 write, under f1 (kill leader: s2)".to_owned(),
                example: Some("7 is missing".to_owned()),
            },
            Reason::Inconclusive {
                check: lost(),
                cause: Some(InconclusiveCause::FinalReads),
                evidence: "the final reads got no answer".to_owned(),
            },
            missing(None),
            missing(Some(Outcome::NotJudged)),
            Reason::UnexpectedViolation {
                check: lost(),
                expected: vec!["stale".to_owned(), "settled".to_owned()],
            },
            Reason::HistoryEndsEarly,
            Reason::NeverReady,
            Reason::Aborted("cannot start `etcd`: no such file\n  | bye".to_owned()),
        ] {
            assert_eq!(parse_reason(&reason.to_string()), reason);
        }
    }
}
