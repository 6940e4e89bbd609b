//! The plans of findings, which a search that continues this one repeats.

use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::ledger::Ledger;
use crate::explore::Explorer;
use crate::explore::candidate::{Candidate, Probe};
use crate::explore::queue::Rank;
use crate::explore::summary::Origin;
use crate::explore::trial::{Purpose, Trial};
use crate::plan::{self, Plan, emit};
use crate::shrink::flaky::traffic_end;
use crate::workload::Model;

/// The strategy under which reports count these repetitions.
const INHERITED: &str = "inherited";
/// A plan is dropped once it has passed this many times in a row.
const MAX_PASSES: u32 = 3;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::explore) struct FailingPlan {
    workload: String,
    /// The checksum of the claim within which it stays.
    claim: u32,
    /// The plan without its system, which may have changed since.
    text: String,
    passes: u32,
}

impl Explorer {
    /// Continues an earlier search. Its ledger decides only the order of this one's runs.
    pub fn inherit(&mut self, mut ledger: Ledger) {
        if ledger.system != self.report.system {
            let note = format!(
                "the search starts afresh, because the earlier one was of `{}`",
                paxosctl_text::sanitize(&ledger.system)
            );
            return self.report.add_note(note);
        }
        ledger.begin_search();
        let failing = std::mem::take(&mut ledger.failing);
        self.corpus.ledger = ledger;
        let [shard, shards] = self.report.shard.unwrap_or([1, 1]);
        for (number, (signature, saved)) in (1..)
            .zip(failing)
            .skip(shard as usize - 1)
            .step_by(shards as usize)
        {
            let Some(candidate) = self.inherited_candidate(&signature, &saved) else {
                self.report.add_note("a failing plan of the earlier search is not repeated, because the description or the options no longer allow it".to_owned());
                continue;
            };
            self.corpus.ledger.failing.insert(signature, saved);
            let trial = Trial::new(
                format!("inherited-{number}"),
                Purpose::Search(INHERITED),
                candidate,
            );
            self.queue.add(Rank::Deferred, [trial]);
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
        is_allowed.then(|| Candidate {
            servers: plan.cluster.servers,
            seed: plan.seed.unwrap_or_default(),
            length: traffic_end(&plan),
            probe: plan.expect.recovered_within.map(|limit| Probe {
                length: Default::default(),
                limit,
            }),
            stalls: plan.stalls.map(|longest| longest.as_secs_f64()),
            settle: plan.settle,
            inherited: Some((signature.to_owned(), Arc::new(plan))),
            ..candidate
        })
    }

    /// A checksum of everything that decides whether a plan's faults are within the claim, and can be injected.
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
        let text = serde_json::to_vec(&(
            claim,
            subject.is_simulated,
            subject.spared(subject.sizes[0]),
        ));
        crc32c::crc32c(&text.expect("it has no map"))
    }

    /// Keeps a plan that shows the finding with this index, in place of any earlier plan. Calibration repeats a failure without
    /// faults anyway, and a violated upgrade needs a candidate for its comparison.
    pub fn record_failing_plan(&mut self, finding: usize, plan: &Plan) {
        let finding = &self.report.findings[finding];
        if matches!(finding.origin, Origin::Search | Origin::SingleKind)
            && plan.release.is_current()
            && self.profile.subject.sizes.contains(&plan.cluster.servers)
        {
            let saved = FailingPlan {
                workload: plan.workload.as_str().to_owned(),
                claim: self.claim_checksum(),
                text: emit::yaml(plan).replacen(&emit::Parts::of(plan).system, "", 1),
                passes: 0,
            };
            self.corpus
                .ledger
                .failing
                .insert(finding.signature.clone(), saved);
        }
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
        saved.passes += 1;
        if saved.passes >= MAX_PASSES {
            failing.remove(signature);
            return None;
        }
        Some(trial.reseeded(trial.purpose))
    }
}
