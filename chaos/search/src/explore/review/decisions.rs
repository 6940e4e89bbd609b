//! Tracks whether each applicable check was decided under faults, and chooses the runs that decide the others.
//!
//! A check is applicable to a workload if some run of that workload decided it or left it inconclusive. It must then be
//! decided in a run in which a fault took effect. It must also be decided under each essential fault kind in the default
//! workload, and under any kind that left it inconclusive when injected alone: a system that is unreadable after every
//! restart still decides its checks in the runs that only pause it. Likewise, `converged` must be decided after each
//! operator action, and `settled` after growth from one member, where it needs evidence of a join. A kind that only its name claims must have taken effect, and deletions must have met a restart.

use std::collections::BTreeSet;

use crate::explore::Explorer;
use crate::explore::kinds::is_destructive;
use crate::explore::modes::Mode;
use crate::explore::summary::evidence::Decision;
use crate::explore::trial::{Purpose, Trial};
use paxosctl_engine::check::spec;
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::{FaultKind, FaultSpec};
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::{CheckId, CheckResult, Outcome, RunResult};

/// Whether a check is judged over the whole search by rules of its own, or only repetitions have it.
fn is_exempt(check: &CheckResult) -> bool {
    matches!(
        check.spec().subject,
        spec::Subject::Harness | spec::Subject::Assertions | spec::Subject::Expectation
    )
}

/// Whether the run left a check inconclusive that a pass needs.
pub(in crate::explore) fn has_open_check(result: &RunResult) -> bool {
    let mut checks = result.checks.iter();
    checks.any(|it| it.outcome == Outcome::Inconclusive && !is_exempt(it))
}

impl Explorer {
    /// Adds the outcomes of a run's checks to the report.
    pub(in crate::explore) fn count_decisions(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        result: &RunResult,
    ) {
        if !self.is_claimed(trial)
            || self.tries_other_size(trial)
            || !trial.candidate.release.is_current()
        {
            return;
        }
        let took_effect = |id: &str| result.faults.iter().any(|row| row.fault == id && row.bit);
        let faults = plan.faults.iter().filter(|fault| took_effect(&fault.id));
        let specs = faults.map(|fault| &fault.spec);
        let actions = BTreeSet::from_iter(specs.clone().filter_map(FaultSpec::action_name));
        let kinds = BTreeSet::from_iter(specs.map(|spec| spec.kind));
        let has_faults = !kinds.is_empty();

        let workload = self.workload_key(trial);
        let is_default = (trial.candidate.workload, trial.candidate.mode)
            == (self.profile.workloads[0], Mode::Plain);
        let explored = FaultKind::explored();
        let has_deletions = matches!(trial.candidate.mode, Mode::Deletes | Mode::Removals);
        let required = explored.iter().filter(|(kind, profile)| {
            self.profile.kinds.contains(kind)
                && ((is_default && profile.needs_claim) || (has_deletions && **kind == KILL))
        });
        let required = Vec::from_iter(required.map(|(kind, _)| kind.name));
        let has_digest = (plan.system.description()).is_some_and(|it| it.operator.digest.is_some());
        // Only an outage of the only initial member confirms a join otherwise.
        let deposes_founder =
            trial.candidate.members == Some(1) && plan.cluster.servers > 2 && kinds.contains(&KILL);
        if trial.candidate.members.is_some() && !has_digest && !deposes_founder {
            self.report.add_note("some joins were not confirmed: a server outside the cluster can be ready and forward requests; that needs `digest` in the description".to_owned());
        }
        let evidence = &mut self.report.evidence;
        for check in &result.checks {
            if check.outcome == Outcome::NotJudged || is_exempt(check) {
                continue;
            }
            let is_open = check.outcome == Outcome::Inconclusive;
            let decision = |kind: Option<&str>| Decision {
                workload: workload.clone(),
                kind: kind.map(str::to_owned),
                check: check.property.clone(),
                decided: u64::from(has_faults && !is_open),
                undecided: u64::from(has_faults && is_open),
                reason: is_open.then(|| check.evidence.clone()),
            };
            evidence.add_decision(decision(None));
            let judges_actions = check.id() == CheckId::Converged
                || (check.id() == CheckId::Settled && trial.candidate.members == Some(1));
            for action in actions.iter().filter(|_| judges_actions) {
                evidence.add_decision(Decision {
                    workload: None,
                    ..decision(Some(action))
                });
            }
            for kind in &required {
                evidence.add_decision(Decision {
                    decided: 0,
                    undecided: 0,
                    ..decision(Some(kind))
                });
            }
            for kind in &kinds {
                let is_tracked = evidence.decisions.iter().any(|known| {
                    (&known.workload, known.kind.as_deref(), &known.check)
                        == (&workload, Some(kind.name), &check.property)
                });
                let is_alone = matches!(trial.purpose, Purpose::Alone(_));
                let is_essential = kind.search.is_some_and(|profile| profile.is_essential);
                if is_tracked || (is_default && is_essential) || (is_alone && is_open) {
                    evidence.add_decision(decision(Some(kind.name)));
                }
            }
        }
    }

    /// Whether a check of the trial's workload is still undecided under this kind, or under any faults.
    pub(in crate::explore) fn has_undecided_check(
        &self,
        trial: &Trial,
        kind: Option<&str>,
    ) -> bool {
        let workload = self.workload_key(trial);
        let mut decisions = self.report.evidence.decisions.iter();
        decisions.any(|it| it.is_open() && it.workload == workload && it.kind.as_deref() == kind)
    }

    fn workload_key(&self, trial: &Trial) -> Option<String> {
        (self.profile.subject.base.system.description()).map(|_| trial.label())
    }

    /// A run with a single fault kind, once for each workload whose runs in the search leave a check undecided. Dense
    /// faults often leave a check too little to examine.
    pub(in crate::explore) fn simpler_trial(&mut self, trial: &Trial) -> Option<Trial> {
        if !self.has_undecided_check(trial, None) {
            return None;
        }
        let mut kinds = FaultKind::explored().into_iter().map(|(kind, _)| kind);
        let kind = kinds.find(|kind| self.profile.kinds.contains(kind) && !is_destructive(kind))?;
        let is_new = self.attempts.simplified.insert(trial.label());
        is_new
            .then(|| self.alone_with(kind, Some((trial.candidate.workload, trial.candidate.mode))))
    }
}
