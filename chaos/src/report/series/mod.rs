//! The results of a series: for each plan, the pass count and the failed runs. A shard saves them in `series.json`.

mod document;
mod text;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::text::{count, sanitize};
use super::{DelayedPasses, FailureGroups};
use crate::saved::result::{
    Damage, FailureSignature, Outcome, PanicTally, Reason, RunResult, Shortfall, Verdict,
};
use crate::under_test::ExecutionMode;
use crate::wilson;
pub use text::describe_passes;

/// The results of a local series, of one shard, or of several merged shards.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Series {
    /// In order of first run.
    pub plans: Vec<PassCounts>,
}

/// Results of one plan in one execution mode.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct PassCounts {
    pub plan: String,
    pub world: ExecutionMode,
    pub passed: u64,
    /// In execution order.
    pub failed: Vec<FailedRun>,
    /// The [`RunResult::replaced_runs`] of all runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    replaced_runs: Vec<String>,
    #[serde(default, skip_serializing_if = "DelayedPasses::is_empty")]
    delayed_passes: DelayedPasses,
    #[serde(default, skip_serializing_if = "PanicTally::is_empty")]
    panics: PanicTally,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shortfall: Option<Shortfall>,
}

/// A run that did not pass, or that shows the damage which its plan expects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedRun {
    pub seed: u64,
    pub verdict: Verdict,
    /// The checks that did not pass, or the reason that there is no verdict.
    pub why: String,
    /// Seed of an earlier run with the same failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<u64>,
    /// First line of the first reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The signatures of its failures. A shard of an earlier release has none.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    signatures: BTreeSet<String>,
    /// The damage of each violated check, the gravest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damage: Vec<CheckDamage>,
    /// The percentage of its time that the run waited for a processor, if that is the likely cause of its verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    overload_percent: Option<u8>,
    /// Command that reproduces the run.
    pub command: String,
}

/// The damage that one check found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckDamage {
    pub check: String,
    #[serde(flatten)]
    pub damage: Damage,
}

impl CheckDamage {
    /// `lost: 40 of 79 acknowledged writes are missing from the final read, under f1 (wipe s1)`
    pub fn headline(&self) -> String {
        format!("{}: {}", sanitize(&self.check), self.damage.headline())
    }
}

impl FailedRun {
    /// `None` for a pass without damage. `groups` has the earlier runs of the series.
    pub fn new(result: &RunResult, groups: &mut FailureGroups) -> Option<FailedRun> {
        let damages = result.damages();
        if result.passed() && damages.is_empty() {
            return None;
        }
        let damages = damages.into_iter().map(|(check, damage)| CheckDamage {
            check: check.property.clone(),
            damage: damage.clone(),
        });
        let signatures = FailureSignature::all(result);
        let earlier = groups.earlier_seed(result);
        let reason = result.reasons.first().map(Reason::first_line);
        let is_overloaded = result.overload().is_some() || result.is_undecided_by_starvation();
        Some(FailedRun {
            seed: result.seed,
            verdict: result.effective_verdict(),
            why: why(result, reason.as_deref()),
            earlier,
            reason: if earlier.is_none() { reason } else { None },
            signatures: signatures.iter().map(ToString::to_string).collect(),
            damage: damages.collect(),
            overload_percent: is_overloaded.then(|| (100.0 * result.lost_share()).round() as u8),
            command: result.command.clone(),
        })
    }

    /// Whether the same checks failed in both runs, and `other` shows no further failure.
    fn fails_like(&self, other: &FailedRun) -> bool {
        // Without signatures, a run cannot be matched with one whose failure is more than a check's name.
        let has_no_subject = |run: &FailedRun| {
            let is_check = |key: &String| run.damage.iter().any(|found| found.check == *key);
            run.signatures.iter().all(is_check)
        };
        let is_same = if self.signatures.is_empty() || other.signatures.is_empty() {
            has_no_subject(self) && has_no_subject(other)
        } else {
            other.signatures.is_subset(&self.signatures)
        };
        (self.verdict, &self.why) == (other.verdict, &other.why) && is_same
    }

    /// A one-sentence summary of each violated check. A shard of an earlier release has only a reason.
    fn findings(&self) -> Vec<String> {
        match &self.damage[..] {
            [] => vec![sanitize(self.reason.as_ref().unwrap_or(&self.why))],
            damage => damage
                .iter()
                .map(|found| sanitize(&found.headline()))
                .collect(),
        }
    }
}

/// The checks that did not pass, or else the first line of the first `reason`.
fn why(result: &RunResult, reason: Option<&str>) -> String {
    let named = |outcome| {
        let checks = result.checks.iter();
        let checks = checks.filter(|check| check.outcome == outcome);
        let names: Vec<&str> = checks.map(|check| check.property.as_str()).collect();
        names.join(", ")
    };
    let checks = match result.effective_verdict() {
        // An interrupted run has no reason to show.
        Verdict::Pass | Verdict::Interrupted => return "-".to_owned(),
        Verdict::Violated => named(Outcome::Violated),
        Verdict::Inconclusive => named(Outcome::Inconclusive),
        Verdict::CouldNotRun => String::new(),
    };
    if !checks.is_empty() {
        return checks;
    }
    reason
        .filter(|line| !line.is_empty())
        .unwrap_or("-")
        .to_owned()
}

impl Series {
    /// Counts a run. `failure` is the [`FailedRun`] of its result.
    pub fn add(&mut self, result: &RunResult, failure: Option<&FailedRun>) {
        // An interrupted run has no result to count.
        if result.verdict == Verdict::Interrupted {
            return;
        }
        let counts = self.entry(&result.plan, result.world);
        counts
            .replaced_runs
            .extend_from_slice(&result.replaced_runs);
        counts.delayed_passes.add(result);
        counts.panics.add(result);
        counts.shortfall = counts.shortfall.or(result.shortfall);
        if result.passed() {
            counts.passed += 1;
        } else {
            counts.failed.extend(failure.cloned());
        }
    }

    /// Merges the counts of another shard.
    pub fn merge(&mut self, shard: Series) {
        for counts in shard.plans {
            let known = self.entry(&counts.plan, counts.world);
            known.passed += counts.passed;
            known.replaced_runs.extend(counts.replaced_runs);
            known.delayed_passes.merge(counts.delayed_passes);
            known.panics.merge(counts.panics);
            known.shortfall = known.shortfall.or(counts.shortfall);
            for mut run in counts.failed {
                // A run that repeats an earlier one joins that run's group.
                let is_similar = |first: &&FailedRun| match run.earlier {
                    Some(seed) => first.seed == seed,
                    None => first.earlier.is_none() && first.fails_like(&run),
                };
                if let Some(first) = known.failed.iter().find(is_similar) {
                    run.earlier = first.earlier.or(Some(first.seed));
                }
                known.failed.push(run);
            }
        }
    }

    fn entry(&mut self, plan: &str, world: ExecutionMode) -> &mut PassCounts {
        let known = |counts: &PassCounts| counts.plan == plan && counts.world == world;
        let index = self.plans.iter().position(known).unwrap_or_else(|| {
            self.plans.push(PassCounts {
                plan: plan.to_owned(),
                world,
                ..PassCounts::default()
            });
            self.plans.len() - 1
        });
        &mut self.plans[index]
    }

    pub fn runs(&self) -> usize {
        self.plans.iter().map(PassCounts::runs).sum()
    }
}

impl PassCounts {
    /// Display name, such as `quickstart (simulated)`.
    pub fn name(&self) -> String {
        let world = match self.world {
            ExecutionMode::Processes => "",
            ExecutionMode::Isolated => " (isolated)",
            ExecutionMode::Simulation | ExecutionMode::Deterministic => " (simulated)",
        };
        sanitize(&self.plan) + world
    }

    /// The share of violated runs, with its interval. A run without a verdict is neither a failure nor a pass.
    pub fn failure_rate(&self) -> Option<String> {
        let violated = self.count_of(Verdict::Violated);
        let decided = self.passed as usize + violated;
        let rate = (decided > 0).then(|| wilson::rate(violated, decided))?;
        Some(if decided == self.runs() {
            rate
        } else {
            format!("{rate} in the {decided} decided")
        })
    }

    /// The facts that qualify the number of passes.
    pub fn notes(&self) -> impl Iterator<Item = String> {
        self.replacement_note()
            .into_iter()
            .chain(self.delayed_passes.note())
            .chain(self.overload_note())
            .chain(self.panic_note())
            .chain(self.shortfall_warning())
    }

    fn shortfall_warning(&self) -> Option<String> {
        let shortfall = self.shortfall?;
        (self.count_of(Verdict::Violated) == 0).then(|| shortfall.warning(&self.name()))
    }

    fn overload_note(&self) -> Option<String> {
        let percents = self.failed.iter().filter_map(|run| run.overload_percent);
        let runs = count(percents.clone().count() as u64, "inconclusive run");
        Some(format!(
            "note: the machine was overloaded, which is the likely cause of {runs} of {}: waiting for a processor \
             took up to {} % of a run; lower `--jobs`, or use an idle machine",
            self.name(),
            percents.max()?
        ))
    }

    fn panic_note(&self) -> Option<String> {
        Some(format!(
            "note: {} had panics {}",
            self.name(),
            self.panics.summary()?
        ))
    }

    fn replacement_note(&self) -> Option<String> {
        let runs = count(self.replaced_runs.len() as u64, "inconclusive run");
        (!self.replaced_runs.is_empty())
            .then(|| format!("other seeds replaced {runs} of {}", self.name()))
    }

    /// The number of failed runs with this verdict.
    fn count_of(&self, verdict: Verdict) -> usize {
        self.failed
            .iter()
            .filter(|run| run.verdict == verdict)
            .count()
    }

    pub fn runs(&self) -> usize {
        self.passed as usize + self.failed.len()
    }
}
