//! Derives a run's verdict from its check results.

use paxosctl_text::{count, time};

use super::CheckBase;
use super::doubt::{self, Doubt};
use super::extent::faults_between;
use crate::check::spec::{Overload, Tag};
use crate::plan::{Expect, Plan};
use crate::saved::history::{HistoryEnding, Phase, RunRecord};
use crate::saved::result::{
    CheckId, CheckResult, Conclusion, InconclusiveCause, Outcome, Reason, ReasonCode, RunResult,
    Verdict,
};

/// The check that reports data outside the breakable disks.
pub(crate) const STORAGE: &str = "storage";
/// The check that `paxosctl crash` adds.
const POWER_CUTS: &str = "power-cuts";

/// A result without checks or rows. [`decide_verdict`] sets its verdict and reasons.
pub(crate) fn empty_result(base: &CheckBase) -> RunResult {
    let header = &base.record.header;
    RunResult {
        system: header.system.clone(),
        duration_us: base.record.end_us,
        servers: header.servers.len(),
        windows: super::windows(base),
        world: header.world,
        planted: header.planted.clone(),
        ..RunResult::could_not_run(&header.plan, header.seed, &header.command, String::new())
    }
}

impl RunResult {
    /// Adds a check, and recomputes the verdict.
    pub fn add(&mut self, mut check: CheckResult, record: &RunRecord, plan: &Plan) {
        // What is checked after the run, such as the disks, may have been damaged by any of its faults.
        if let Some(damage) = check
            .damage
            .as_mut()
            .filter(|damage| damage.faults.is_empty())
        {
            damage.faults = faults_between(&record.injections(), (0, u64::MAX));
        }
        self.extend([check]);
        decide_verdict(self, record, plan);
    }

    /// Prepends a check that reports that the history differs from the one that the run saved.
    pub fn add_changed(&mut self, record: &RunRecord, plan: &Plan) {
        self.insert(0, changed_history());
        decide_verdict(self, record, plan);
    }
}

/// The check result for a history whose checksum does not match the saved one.
fn changed_history() -> CheckResult {
    let evidence = "history.jsonl was modified after the run: the other results may be due to that";
    let conclusion = Conclusion::Inconclusive(ReasonCode::HistoryModified);
    CheckResult::new(CheckId::History, conclusion, evidence.to_owned()).with_comparisons(1)
}

/// Sets the verdict. An interruption takes precedence, then any violation, and an inconclusive check never gives a
/// pass. A plan that reproduces a known bug requires exactly its expected violations.
pub(crate) fn decide_verdict(result: &mut RunResult, record: &RunRecord, plan: &Plan) {
    apply_storage(&mut result.checks);
    let mut reasons = Vec::new();
    let any = |wanted: Outcome| result.checks.iter().any(|check| check.outcome == wanted);
    let expected_violations = &expected(result, &plan.expect);
    let has_failed_fast = result
        .checks
        .iter()
        .any(|it| it.cause == Some(InconclusiveCause::FailedFast));
    let verdict = if record.ending == HistoryEnding::Interrupted && !has_failed_fast {
        let note = match any(Outcome::Violated) {
            true => "the violations were found before that",
            false => "the run has no verdict",
        };
        let noun = match &result.system {
            None => "message",
            Some(_) => "operation",
        };
        reasons.push(Reason::Aborted(format!(
            "interrupted after {}, with {} acknowledged; {note}",
            time(result.duration_us),
            count(result.traffic.acked, noun),
        )));
        Verdict::Interrupted
    } else if !expected_violations.is_empty() && any(Outcome::Violated) {
        reasons.extend(expectation_mismatches(result, expected_violations));
        Verdict::Violated
    } else if any(Outcome::Violated) {
        Verdict::Violated
    } else if record.ending == HistoryEnding::CutShort {
        reasons.push(Reason::HistoryEndsEarly);
        Verdict::Inconclusive
    } else if record.phase(Phase::Run).is_none() {
        reasons.push(Reason::NeverReady);
        Verdict::CouldNotRun
    } else if any(Outcome::Inconclusive) {
        Verdict::Inconclusive
    } else if !expected_violations.is_empty() {
        reasons.extend(expectation_mismatches(result, expected_violations));
        Verdict::Violated
    } else {
        Verdict::Pass
    };
    let reproduces_bug = verdict == Verdict::Violated && !expected_violations.is_empty();
    // Only expected checks failed, but another is inconclusive: that may explain a missing violation, and the rest
    // cannot be said to pass.
    let is_incomplete = reproduces_bug
        && result
            .checks
            .iter()
            .any(|check| leaves_result_open(check, result, expected_violations))
        && result
            .violated()
            .all(|name| expected_violations.iter().any(|known| known == name));
    result.expected = reproduces_bug && reasons.is_empty() && !is_incomplete;
    let damages = result.damages().into_iter();
    reasons.extend(damages.map(|(check, damage)| Reason::violated(check, damage)));
    let qualifies_verdict = |check: &&CheckResult| match check.outcome {
        Outcome::Inconclusive => true,
        Outcome::NotJudged => check.property == STORAGE && verdict == Verdict::Violated,
        Outcome::Holds | Outcome::Violated => false,
    };
    let qualifying = result.checks.iter().filter(qualifies_verdict);
    reasons.extend(qualifying.map(Reason::inconclusive));
    let codes = result.checks.iter().filter_map(CheckResult::reason);
    if (verdict == Verdict::Inconclusive || is_incomplete)
        && codes.map(ReasonCode::overload).max() == Some(Overload::Likely)
    {
        reasons.extend(result.overload().cloned());
    }
    result.reasons = reasons;
    result.set_verdict(match is_incomplete {
        true => Verdict::Inconclusive,
        false => verdict,
    });
    if result.expected {
        result.exit_code = Verdict::Pass.exit_code();
    }
}

/// The checks that this run is to violate. Of alternatives, those that are violated count, or else the first.
fn expected(result: &RunResult, expect: &Expect) -> Vec<String> {
    let mut expected = Vec::new();
    for entry in &expect.violated {
        let mut names = entry.split(Expect::OR);
        let is_violated = |name: &&str| result.violated().any(|violated| violated == *name);
        let violated: Vec<&str> = names.clone().filter(is_violated).collect();
        match violated.is_empty() {
            true => expected.extend(names.next()),
            false => expected.extend(violated),
        }
    }
    let mut seen = std::collections::BTreeSet::new();
    expected.retain(|name| seen.insert(*name));
    expected.into_iter().map(str::to_owned).collect()
}

/// Lets data outside the breakable disks qualify the violations. Idempotent, since a verdict may be drawn again.
///
/// Crash states hold only the disks. If data survives elsewhere, no power loss leaves such a state, and a server that
/// fails on it is not at fault. Any other violation stands, and names the directory.
fn apply_storage(checks: &mut [CheckResult]) {
    let Some(storage) = checks.iter().find(|check| check.property == STORAGE) else {
        return;
    };
    let note = storage.evidence.clone();
    if storage.outcome == Outcome::Inconclusive {
        let text = "the crash states lack the data outside the breakable disk";
        let doubts = [Doubt::withdrawing, Doubt::blocking]
            .map(|doubt| doubt(ReasonCode::DataOutsideDisk, POWER_CUTS, text.to_owned()));
        doubt::apply(checks, &doubts);
    }
    for first in checks
        .iter_mut()
        .filter_map(|check| check.violations.first_mut())
    {
        first.add_storage_note(&note);
    }
}

/// Whether an inconclusive check leaves open something that the run could have shown. A system that, as its plan
/// expects, never recovers cannot be queried for its data; but the faults must have taken effect, and every expected
/// violation must be seen.
fn leaves_result_open(
    check: &CheckResult,
    result: &RunResult,
    expected_violations: &[String],
) -> bool {
    let is_expected = |name: &str| expected_violations.iter().any(|known| known == name);
    let never_recovers = is_expected("settled") && result.violated().any(|name| name == "settled");
    let name = check.property.as_str();
    let is_needed = is_expected(name) || check.spec().has(Tag::Precondition);
    check.outcome == Outcome::Inconclusive && (is_needed || !never_recovers)
}

/// The differences between the actual and the expected violations.
fn expectation_mismatches(result: &RunResult, expected: &[String]) -> Vec<Reason> {
    let missing = expected.iter();
    let missing = missing
        .filter(|name| !result.violated().any(|violated| violated == *name))
        .map(|name| Reason::MissingViolation {
            check: name.clone(),
            outcome: result.check(name).map(|check| check.outcome),
        });
    let unexpected = result
        .violated()
        .filter(|name| !expected.iter().any(|known| known == name))
        .map(|name| Reason::UnexpectedViolation {
            check: name.to_owned(),
            expected: expected.to_vec(),
        });
    missing.chain(unexpected).collect()
}
