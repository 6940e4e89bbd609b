//! Decides whether a violation in a rolling upgrade is due to the upgrade, or to the previous release alone.
//!
//! The run is repeated in rounds: as it was, and as a *control* in which every restart keeps the previous release. One violated
//! control makes the violation a note. It is a finding once it has repeated, and more controls have had their chance to show it.
//! Until then it is unattributed, and the search cannot pass.

use super::coverage::injections;
use super::decisions::has_open_check;
use super::findings::findings;
use super::{Recorded, has_traffic};
use crate::explore::Explorer;
use crate::explore::queue::Rank;
use crate::explore::summary::finding::{Finding, Origin};
use crate::explore::trial::{Purpose, Trial};
use paxosctl_engine::check::spec::{self, CheckSpec};
use paxosctl_engine::fault::FaultEffect;
use paxosctl_engine::fault::restart::RESTART;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::{FailureSignature, RunResult, Verdict};
use paxosctl_engine::system::Release;

/// The runs of a round. A flaky bug of the previous release fails all repetitions and no control in at most 0.5 % of the cases.
const REPETITIONS: u32 = 3;
const CONTROLS: u32 = 5;
/// The rounds for the first violated run, and for all runs with that violation.
const FIRST_ROUNDS: u32 = 3;
const MAX_ROUNDS: u32 = 6;
/// The violated repetitions that make a finding: all of the first round, or else this many.
const MIN_REPETITIONS: u32 = 5;

#[derive(Debug)]
pub(in crate::explore) struct Comparison {
    signature: String,
    /// The latest violated run.
    trial: Trial,
    /// `Unattributed` while it is undecided.
    origin: Origin,
    rounds: u32,
    /// The unfinished runs of the round.
    pending: u32,
    /// The violated repetitions, and the controls that ran to their end without the violation.
    repetitions: u32,
    controls: u32,
}

/// The release that all servers of an upgrade ran in the end; `None` if one of its restarts did not take place.
fn final_release(plan: &Plan, result: &RunResult) -> Option<Release> {
    let mut last = None;
    for fault in &plan.faults {
        if let FaultEffect::Upgrade(upgrade) = fault.spec.effect() {
            injections(fault, result).find(|row| row.bit)?;
            last = upgrade.release();
        }
    }
    last
}

/// Whether all servers ended on this release, and then acknowledged writes until the end.
pub(super) fn serves_on(release: Release, plan: &Plan, result: &RunResult) -> bool {
    let last = plan
        .faults
        .iter()
        .rfind(|it| *it.spec.kind == RESTART)
        .and_then(|it| injections(it, result).next());
    final_release(plan, result) == Some(release)
        && last.is_some_and(|row| row.recovery_us.is_some())
        && result.write_stall.is_none()
}

/// Whether the violation was observed before the first server was upgraded.
fn precedes_upgrade(finding: &Finding, plan: &Plan, result: &RunResult) -> bool {
    let steps = plan
        .faults
        .iter()
        .filter(|it| *it.spec.kind == RESTART)
        .flat_map(|it| injections(it, result));
    let observed_us = result
        .check(&finding.check)
        .and_then(|it| it.damage.as_ref()?.observed_us);
    steps
        .map(|row| row.fired_at_us)
        .min()
        .is_none_or(|first_us| observed_us.is_some_and(|it| it < first_us))
}

impl Explorer {
    pub(super) fn record_violated_upgrade(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        result: &RunResult,
    ) -> Recorded {
        let mut recorded = Recorded::default();
        for mut finding in findings(trial, result, Origin::Unattributed) {
            // The digests of two releases need not be comparable.
            if CheckSpec::named(&finding.check).timing == spec::Timing::Digests
                && final_release(plan, result).is_none()
            {
                continue;
            }
            let known = || {
                self.report
                    .findings
                    .iter()
                    .filter(|it| it.signature == finding.signature)
            };
            // An old bug that needs faults does not explain the failure of an upgrade without any.
            let is_explained = match trial.is_plain_upgrade() {
                true => self.comparisons.iter().any(|it| {
                    it.signature == finding.signature
                        && it.origin == Origin::PreviousRelease
                        && it.trial.need == trial.need
                }),
                false => known().any(|it| it.origin == Origin::PreviousRelease),
            };
            finding.origin = match known().find(|it| it.counts()) {
                Some(counted) => counted.origin,
                None if is_explained || precedes_upgrade(&finding, plan, result) => {
                    Origin::PreviousRelease
                }
                None => {
                    self.compare(trial, &finding.signature);
                    Origin::Unattributed
                }
            };
            self.report
                .checks
                .entry(finding.check.clone())
                .or_default()
                .violated += u64::from(finding.counts());
            let added = self.add_finding(trial, plan, finding, None);
            recorded.new_finding = recorded.new_finding.or(added.new_finding);
            recorded.keeps_run |= added.keeps_run;
        }
        recorded
    }

    fn compare(&mut self, trial: &Trial, signature: &str) {
        let open = self
            .comparisons
            .iter()
            .position(|it| it.signature == signature && it.origin == Origin::Unattributed);
        let index = open.unwrap_or_else(|| {
            self.comparisons.push(Comparison {
                signature: signature.to_owned(),
                trial: trial.clone(),
                origin: Origin::Unattributed,
                rounds: 0,
                pending: 0,
                repetitions: 0,
                controls: 0,
            });
            self.comparisons.len() - 1
        });
        let comparison = &mut self.comparisons[index];
        if comparison.pending == 0 && comparison.rounds < MAX_ROUNDS {
            comparison.trial = trial.clone();
            self.begin_round(index);
        }
    }

    /// Whether an upgrade without other faults would only join a comparison in progress.
    pub(in crate::explore) fn is_comparing(&self) -> bool {
        self.comparisons
            .iter()
            .any(|it| it.origin == Origin::Unattributed && it.pending > 0)
    }

    fn begin_round(&mut self, index: usize) {
        let comparison = &mut self.comparisons[index];
        let size = REPETITIONS + CONTROLS;
        for turn in 0..size {
            let number = u64::from(comparison.rounds * size + turn);
            let release = if turn % 2 == 1 && turn / 2 < REPETITIONS {
                Release::Current
            } else {
                Release::Previous
            };
            let mut candidate = comparison.trial.candidate.clone();
            // A simulation would repeat its violation with the same seed, whatever the cause.
            candidate.seed += if self.profile.subject.is_simulated {
                number
            } else {
                0
            };
            if !release.is_current() {
                candidate.restart_with(release);
            }
            let name = format!("comparison-{}-{}", index + 1, number + 1);
            self.queue.add(
                Rank::Urgent,
                [Trial::new(
                    name,
                    Purpose::Comparison(index, release),
                    candidate,
                )],
            );
        }
        comparison.rounds += 1;
        comparison.pending = size;
    }

    pub(super) fn record_comparison(
        &mut self,
        trial: &Trial,
        index: usize,
        release: Release,
        result: &RunResult,
    ) -> Recorded {
        let comparison = &mut self.comparisons[index];
        if comparison.origin != Origin::Unattributed || result.verdict == Verdict::Interrupted {
            return Recorded::default();
        }
        self.report.runs.calibration += 1;
        comparison.pending -= 1;
        let shows = FailureSignature::all(result)
            .iter()
            .any(|it| it.to_string() == comparison.signature);
        match release {
            Release::Previous if shows => return self.attribute(index, Origin::PreviousRelease),
            Release::Previous => {
                comparison.controls +=
                    u32::from(has_traffic(trial, result) && !has_open_check(result))
            }
            Release::Current => comparison.repetitions += u32::from(shows),
        }
        if comparison.pending == 0 {
            let has_repeated =
                comparison.repetitions >= MIN_REPETITIONS.min(comparison.rounds * REPETITIONS);
            if has_repeated && comparison.controls > comparison.rounds * REPETITIONS {
                return self.attribute(index, Origin::Upgrade);
            }
            if comparison.rounds < FIRST_ROUNDS {
                self.begin_round(index);
            }
        }
        Recorded::default()
    }

    fn attribute(&mut self, index: usize, origin: Origin) -> Recorded {
        let (comparison, report) = (&mut self.comparisons[index], &mut self.report);
        comparison.origin = origin;
        self.queue
            .withdraw(|it| matches!(it.purpose, Purpose::Comparison(own, _) if own == index));
        if origin == Origin::PreviousRelease && comparison.trial.is_plain_upgrade() {
            report.add_note("the previous release fails in a mere rolling restart, so an upgrade cannot be checked; leave out `previous`, or choose another --workload".to_owned());
        }
        let is_same =
            |it: &Finding, origin| it.signature == comparison.signature && it.origin == origin;
        let Some(finding) = report
            .findings
            .extract_if(.., |it| is_same(it, Origin::Unattributed))
            .next()
        else {
            return Recorded::default();
        };
        if let Some(known) = report.findings.iter_mut().find(|it| is_same(it, origin)) {
            known.occurrences += finding.occurrences;
            known.runs.extend(finding.runs);
            return Recorded::default();
        }
        if origin == Origin::Upgrade {
            report
                .checks
                .entry(finding.check.clone())
                .or_default()
                .violated += finding.occurrences;
        }
        report.findings.push(Finding { origin, ..finding });
        Recorded {
            new_finding: Some(report.findings.len() - 1),
            ..Recorded::default()
        }
    }
}
