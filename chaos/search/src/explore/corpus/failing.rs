//! The plans of findings, which a search that continues this one repeats.

use std::path::Path;
use std::sync::Arc;

use paxosctl_text::count;
use serde::{Deserialize, Serialize};

use super::ledger::Ledger;
use crate::explore::Explorer;
use crate::explore::candidate::{Candidate, Probe};
use crate::explore::review::coverage::injections;
use crate::explore::summary::{Ending, Origin};
use crate::explore::trial::{Purpose, Trial};
use paxosctl_engine::plan::{self, Plan, emit};
use paxosctl_engine::saved::result::RunResult;
use paxosctl_engine::workload::Model;

/// The strategy under which reports count these repetitions.
const INHERITED: &str = "inherited";
/// A plan is dropped after this many repetitions in a row without a violation.
const MAX_PASSES: u32 = 3;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::explore) struct FailingPlan {
    workload: String,
    /// The checksum of the claim within which it stays.
    claim: u32,
    /// The plan without its system. Only its cluster, traffic and faults are repeated, since the rest may have changed.
    text: String,
    /// The number of the shard that repeats it.
    shard: u32,
    passes: u32,
    /// The positions of the faults that took effect in the failing run, but in no repetition since.
    missed_faults: Vec<usize>,
    /// Whether this search has repeated or found it.
    #[serde(skip)]
    has_run: bool,
}

impl Explorer {
    /// Continues an earlier search, from its ledger or those of its shards. They decide only the order and the pace of this one's runs.
    pub fn inherit(&mut self, mut ledgers: Vec<Ledger>) {
        let is_foreign = |ledger: &mut Ledger| ledger.system != self.report.system;
        let foreign = ledgers.extract_if(.., is_foreign).last();
        let Some(mut ledger) = Ledger::union(ledgers) else {
            if let Some(foreign) = foreign {
                self.report.add_note(format!(
                    "the search starts afresh, because the earlier one was of `{}`",
                    paxosctl_text::sanitize(&foreign.system)
                ));
            }
            return;
        };
        ledger.begin_search();
        ledger.retain_calls_in(&self.profile.subject.base.layout());
        let [shard, shards] = self.report.shard.unwrap_or([1, 1]);
        ledger.failing.retain(|_, saved| {
            let owner = std::mem::replace(&mut saved.shard, shard);
            owner.saturating_sub(1) % shards == shard - 1
        });
        self.corpus.ledger = ledger;
        self.inherit_times();
    }

    /// The repetitions of the inherited plans. Their limits depend on the calibration.
    pub(in crate::explore) fn inherited_trials(&mut self) -> Vec<Trial> {
        let mut trials = Vec::new();
        for (signature, saved) in self.corpus.ledger.failing.clone() {
            if saved.has_run {
                continue;
            }
            if let Some(candidate) = self.inherited_candidate(&signature, &saved) {
                let name = format!("inherited-{}", trials.len() + 1);
                trials.push(Trial::new(name, Purpose::Search(INHERITED), candidate));
            } else {
                self.corpus.ledger.failing.remove(&signature);
                self.report.add_note("a failing plan of the earlier search is not repeated, because the description or the options no longer allow it".to_owned());
            }
        }
        trials
    }

    /// Says so if a search without a finding has left an inherited plan out.
    pub(super) fn note_unrepeated_plans(&mut self) {
        let mut plans = self.corpus.ledger.failing.values();
        let is_clean =
            self.report.ending != Ending::CouldNotRun && self.report.violations().next().is_none();
        if is_clean && plans.any(|saved| !saved.has_run) {
            self.report.add_note("no time was left to repeat a failing plan of the earlier search; the ledger keeps it for the next".to_owned());
        }
    }

    fn inherited_candidate(&self, signature: &str, saved: &FailingPlan) -> Option<Candidate> {
        let subject = &self.profile.subject;
        let workload: Model = *subject
            .workloads
            .iter()
            .find(|model| model.as_str() == saved.workload)?;
        let candidate = Candidate {
            workload,
            servers: subject.sizes[0],
            ..Candidate::default()
        };
        let text = saved.text.clone() + &subject.parts(&candidate).system;
        let plan = plan::parse(Path::new("inherited.yaml"), &text).ok()?;
        let is_allowed =
            saved.claim == self.claim_checksum() && subject.sizes.contains(&plan.cluster.servers);
        // The user may have allowed more time for a recovery since.
        let more_time = self.profile.timing.settle().saturating_sub(plan.settle);
        is_allowed.then(|| Candidate {
            servers: plan.cluster.servers,
            seed: plan.seed.unwrap_or_default(),
            length: plan.traffic_end(),
            probe: plan.expect.recovered_within.map(|limit| Probe {
                length: more_time,
                limit: limit + more_time,
            }),
            stalls: plan.stalls.map(|longest| longest.as_secs_f64()),
            settle: plan.settle + more_time,
            inherited: Some((signature.to_owned(), Arc::new(plan))),
            ..candidate
        })
    }

    /// A checksum of everything that decides whether a plan's faults and operations are within the claim, and can be injected.
    fn claim_checksum(&self) -> u32 {
        let subject = &self.profile.subject;
        let claim = subject.base.system.description().map(|known| {
            let actions = known
                .operator
                .actions
                .iter()
                .map(|(name, action)| (name, action.safe, &action.role));
            (
                &known.survives,
                known.crash.may_lose,
                Vec::from_iter(actions),
            )
        });
        let modes = subject.modes().into_iter();
        let modes = Vec::from_iter(modes.map(|(workload, mode)| mode.label(workload)));
        // The cluster and the loads of a user's plan.
        let parts = emit::Parts::of(&subject.base);
        let text = serde_json::to_vec(&(
            claim,
            modes,
            (parts.cluster, parts.traffic),
            subject.is_simulated,
            subject.spared(subject.sizes[0]),
        ));
        crc32c::crc32c(&text.expect("it has no map"))
    }

    /// Keeps a plan that shows the finding with this index, in place of any earlier plan. Calibration repeats a failure without
    /// faults anyway, and a violated upgrade needs a candidate for its comparison. Without its `run`, the plan needs all its faults.
    pub fn record_failing_plan(&mut self, finding: usize, plan: &Plan, run: Option<&RunResult>) {
        let finding = &self.report.findings[finding];
        if matches!(finding.origin, Origin::Search | Origin::SingleKind)
            && plan.release.is_current()
            && self.profile.subject.sizes.contains(&plan.cluster.servers)
        {
            let saved = FailingPlan {
                workload: plan.workload.as_str().to_owned(),
                claim: self.claim_checksum(),
                text: emit::yaml(plan).replacen(&emit::Parts::of(plan).system, "", 1),
                shard: self.report.shard.map_or(1, |[number, _]| number),
                passes: 0,
                missed_faults: (0..plan.faults.len())
                    .filter(|position| run.is_none_or(|run| has_effect(plan, *position, run)))
                    .collect(),
                has_run: true,
            };
            self.corpus
                .ledger
                .failing
                .insert(finding.signature.clone(), saved);
        }
    }

    /// Notes that an inherited plan has run to its end, and which of its faults took effect.
    pub(in crate::explore) fn note_inherited_run(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        result: &RunResult,
    ) {
        let inherited = trial.candidate.inherited.as_ref();
        let failing = &mut self.corpus.ledger.failing;
        let Some(saved) = inherited.and_then(|(signature, _)| failing.get_mut(signature)) else {
            return;
        };
        saved.has_run = true;
        (saved.missed_faults).retain(|position| !has_effect(plan, *position, result));
    }

    /// The next attempt at an inherited plan that has passed, with another seed.
    pub(in crate::explore) fn repeat_inherited(&mut self, trial: &Trial) -> Option<Trial> {
        let (signature, _) = trial.candidate.inherited.as_ref()?;
        if self
            .report
            .violations()
            .any(|finding| finding.signature == *signature)
        {
            return None;
        }
        let failing = &mut self.corpus.ledger.failing;
        let saved = failing.get_mut(signature)?;
        saved.passes = saved.passes.saturating_add(1);
        if saved.passes >= MAX_PASSES {
            if !saved.missed_faults.is_empty() {
                self.report.add_note(format!(
                    "a failing plan of the earlier search no longer fails, but {} of it no longer took effect either; if events were renamed, the bug may remain",
                    count(saved.missed_faults.len() as u64, "fault")
                ));
            }
            failing.remove(signature);
            return None;
        }
        Some(trial.reseeded(trial.purpose))
    }
}

/// Whether the plan's fault at this position took effect in the run.
fn has_effect(plan: &Plan, position: usize, run: &RunResult) -> bool {
    (plan.faults.get(position)).is_some_and(|fault| injections(fault, run).any(|row| row.bit))
}
