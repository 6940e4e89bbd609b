//! Groups violations into findings.

use paxosctl_text::sanitize;

use super::Recorded;
use crate::explore::Explorer;
use crate::explore::generate::races::RACES;
use crate::explore::generate::sweep::REQUEST_PATH;
use crate::explore::summary::KindStatus;
use crate::explore::summary::finding::{Finding, Origin};
use crate::explore::trial::{Purpose, Trial};
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::{
    AssertionStatus, CheckId, CheckResult, FailureSignature, RunResult, Violation, ViolationKind,
};

/// Bounds on the saved runs.
const MAX_SAVED_PER_FINDING: usize = 5;
const MAX_SAVED_FINDINGS: usize = 20;
/// A kind is left out of the search once it has failed alone this many times in a row.
const MAX_FAILURES_ALONE: u32 = 3;

impl Explorer {
    pub(in crate::explore) fn record_violation(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        result: &RunResult,
    ) -> Recorded {
        let (origin, kind) = match trial.purpose {
            // A description may well be wrong for a size that its author never asked for.
            _ if self.tries_other_size(trial) => (Origin::Unclaimed, None),
            Purpose::Baseline | Purpose::Variant => (Origin::NoFaults, None),
            Purpose::Failover(kind) | Purpose::Alone(kind) => {
                match self.report.kind_mut(kind.name).status {
                    KindStatus::Unclaimed => (Origin::Unclaimed, Some(kind)),
                    _ => (Origin::SingleKind, Some(kind)),
                }
            }
            Purpose::Screening | Purpose::Search(_) | Purpose::Comparison(..) => {
                (Origin::Search, None)
            }
        };
        for violated in result.violated().filter(|_| origin != Origin::Unclaimed) {
            let coverage = self.report.checks.entry(violated.to_owned()).or_default();
            coverage.violated += 1;
        }
        if origin == Origin::NoFaults && !result.is_chat() {
            self.report.add_note(
                "a violation without faults may come from the system description; test it with `paxosctl system check --try`".to_owned(),
            );
        }
        let mut recorded = Recorded::default();
        for mut finding in findings(trial, result, origin) {
            finding.kinds.extend(kind.map(FaultKind::to_string));
            let added = self.add_finding(trial, plan, finding, kind);
            if let (Some(index), true) = (added.new_finding, added.keeps_run) {
                self.record_failing_plan(index, plan, Some(result));
            }
            recorded.new_finding = recorded.new_finding.or(added.new_finding);
            recorded.keeps_run |= added.keeps_run;
        }
        if let (Origin::SingleKind, Some(kind)) = (origin, kind) {
            recorded.retry = self.repeat_failed_kind(trial, kind);
        }
        recorded
    }

    /// Tries a kind alone again after a violation, or leaves it out. One failure may be a rare bug, which hides no other.
    fn repeat_failed_kind(&mut self, trial: &Trial, kind: &'static FaultKind) -> Option<Trial> {
        let failures = self.attempts.failures_alone.entry(kind).or_default();
        *failures += 1;
        if *failures >= MAX_FAILURES_ALONE {
            self.profile.kinds.remove(kind);
            self.report.kind_mut(kind.name).status = KindStatus::LeftOut;
            return None;
        }
        Some(trial.reseeded(Purpose::Alone(kind)))
    }

    /// The index of the finding that already covers `new`.
    fn known_finding(&self, trial: &Trial, plan: &Plan, new: &Finding) -> Option<usize> {
        let origin = new.origin;
        let is_planned = |kind: &String| plan.faults.iter().any(|it| it.spec.kind.name == kind);
        // A violation is attributed to its simplest known cause.
        let explains_new = |finding: &Finding| match finding.origin {
            Origin::NoFaults => finding.workload == trial.candidate.workload.as_str(),
            // The screening's kinds will be tried alone, and the culprit then joins the finding.
            Origin::SingleKind if trial.purpose == Purpose::Screening => true,
            Origin::SingleKind => origin == Origin::Search && finding.kinds.iter().any(is_planned),
            _ => false,
        };
        self.report.findings.iter().position(|finding| {
            finding.signature == new.signature
                && (finding.has_same_origin(new) || explains_new(finding))
        })
    }

    /// Adds a run to the finding that it shows. `kind` is the run's only fault kind.
    pub(super) fn add_finding(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        new: Finding,
        kind: Option<&FaultKind>,
    ) -> Recorded {
        let (origin, known) = (new.origin, self.known_finding(trial, plan, &new));
        let findings = &mut self.report.findings;
        // Calibration may find that cause only after a screening has failed.
        let explained = findings.iter().position(|finding| {
            known.is_none()
                && new.counts()
                && !matches!(origin, Origin::Upgrade | Origin::Search)
                && finding.origin == Origin::Search
                && finding.signature == new.signature
        });
        let known = known.or(explained);
        let index = known.unwrap_or(findings.len());
        let is_saved = index < MAX_SAVED_FINDINGS;
        let run = format!("runs/{}", trial.name);
        if known.is_none() {
            findings.push(new);
        } else if explained.is_some() {
            let earlier = std::mem::replace(&mut findings[index], new);
            findings[index].inherit(earlier);
        }
        let finding = &mut findings[index];
        finding.occurrences += 1;
        let keeps_run =
            is_saved && (explained.is_some() || finding.runs.len() < MAX_SAVED_PER_FINDING);
        if keeps_run {
            // The example is from the first run.
            finding
                .runs
                .insert(explained.map_or(finding.runs.len(), |_| 0), run);
        }
        if let Some(kind) = kind
            && finding.origin == origin
            && !finding.kinds.iter().any(|known| known == kind.name)
        {
            finding.kinds.push(kind.to_string());
        }
        Recorded {
            new_finding: known.is_none().then_some(index),
            keeps_run,
            retry: None,
        }
    }
}

/// The findings of a run. The most specific violation names one: a server that exits, for example, also fails to settle. A crash is
/// always a finding of its own.
pub(super) fn findings(trial: &Trial, result: &RunResult, origin: Origin) -> Vec<Finding> {
    let damages = result.damages();
    let named = |id: CheckId| damages.iter().find(|(check, _)| check.id() == id);
    let data = damages.iter().find(|(check, _)| check.spec().is_evidence());
    let (specific, crash) = (
        [named(CheckId::Assertions), data],
        named(CheckId::NodesAlive),
    );
    let other = if crash.is_none() && specific.iter().all(Option::is_none) {
        damages.first()
    } else {
        None
    };
    // In an upgrade, the previous release may explain one violation, but not another.
    let most = if trial.candidate.release.is_current() {
        1
    } else {
        specific.len()
    };
    let checks = specific
        .into_iter()
        .flatten()
        .take(most)
        .chain(crash)
        .chain(other);
    let mut findings = Vec::from_iter(
        checks.flat_map(|(check, damage)| findings_of(result, check, &damage.summary, origin)),
    );
    for finding in &mut findings {
        if !result.is_chat() {
            finding.workload = trial.candidate.workload.as_str().to_owned();
        }
        finding.servers = trial.candidate.servers;
        finding.by_failpoints = matches!(trial.purpose, Purpose::Search(REQUEST_PATH | RACES));
        finding.stacks = result.stacks().into_iter().cloned().collect();
    }
    findings
}

/// The findings that a violated check stands for: one for each failed assertion, or else one.
fn findings_of(
    result: &RunResult,
    check: &CheckResult,
    damage: &str,
    origin: Origin,
) -> Vec<Finding> {
    let listed = check
        .violations
        .iter()
        .map(|violation| violation.kind.clone());
    // A check lists only its first violations, but every assertion has a row.
    let rows = result.assertions.iter();
    let rows = rows
        .filter(|row| check.id() == CheckId::Assertions && row.status == AssertionStatus::Violated);
    let rows = rows.map(|row| ViolationKind::Assertion {
        id: sanitize(&row.id),
    });
    let mut kinds = Vec::new();
    for kind in listed.chain(rows) {
        let is_assertion = matches!(kind, ViolationKind::Assertion { .. });
        if kinds.is_empty() || (is_assertion && !kinds.contains(&kind)) {
            kinds.push(kind);
        }
    }
    if kinds.is_empty() {
        kinds.push(ViolationKind::Property);
    }
    let finding = |kind: &ViolationKind| {
        let signature = FailureSignature::new(&check.property, kind).to_string();
        let mut finding = Finding::new(&check.property, signature, origin);
        let example = check.violations.iter().find(|it| it.kind == *kind);
        finding.summary = match (kind, example.and_then(Violation::subject)) {
            (ViolationKind::Assertion { id }, _) => format!("\"{id}\" failed"),
            (_, Some(subject)) if !damage.contains(&subject) => format!("{damage} ({subject})"),
            _ => damage.to_owned(),
        };
        finding.example = example.map_or_else(|| finding.summary.clone(), |it| it.message.clone());
        finding
    };
    kinds.iter().map(finding).collect()
}
