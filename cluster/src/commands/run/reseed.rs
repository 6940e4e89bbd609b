//! Replaces the seed of a regression run in which a fault had no effect.
//!
//! A minimized plan times its faults tightly, so with some seeds one of them finds its server down or no leader. The seeds of a kept
//! plan are fixed, and such a run would fail the CI job every time. A run is replaced only if no other check is in doubt.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use paxosctl_engine::result::{Outcome, Reason, RunResult, Verdict};
use paxosctl_text::{count, sanitize};

use super::matrix::PlannedRun;

const MAX_REPLACEMENTS: u32 = 4;
/// The distance to the next replacement, beyond the consecutive seeds of any series.
const SEED_STRIDE: u64 = 1_000_000_000;

#[derive(Debug, Default)]
pub(super) struct Reseeder(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The reason of each replaced run, by the plan's label and the seed.
    replaced: BTreeMap<Arc<str>, BTreeMap<u64, String>>,
    /// The plans with a run that no replacement decided. Their series cannot pass any more.
    exhausted: BTreeSet<Arc<str>>,
}

impl Reseeder {
    /// The run that replaces this one, if any. `earlier` is the number of runs that were replaced on the way to it.
    pub fn replacement(
        &self,
        run: &PlannedRun,
        result: &RunResult,
        earlier: u32,
    ) -> Option<PlannedRun> {
        let mut state = self.state();
        if !lacks_only_a_fault(result) || state.exhausted.contains(&run.label) {
            return None;
        }
        if earlier == MAX_REPLACEMENTS {
            state.exhausted.insert(run.label.clone());
            return None;
        }
        state
            .replaced
            .entry(run.label.clone())
            .or_default()
            .insert(run.seed, result.first_reason());
        Some(PlannedRun {
            seed: run.seed.wrapping_add(SEED_STRIDE),
            ..run.clone()
        })
    }

    /// A note for each plan that had runs replaced.
    pub fn summary(&self) -> String {
        let state = self.state();
        let notes = state.replaced.iter().filter_map(|(label, runs)| {
            let (seed, reason) = runs.first_key_value()?;
            Some(format!(
                "note: other seeds replaced {} of {}\n  seed {seed}: {}\n",
                count(runs.len() as u64, "inconclusive run"),
                sanitize(label),
                sanitize(reason)
            ))
        });
        notes.collect()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn lacks_only_a_fault(result: &RunResult) -> bool {
    let doubts = result
        .checks
        .iter()
        .filter(|it| matches!(it.outcome, Outcome::Inconclusive | Outcome::Violated));
    result.verdict == Verdict::Inconclusive
        && doubts.map(|it| &it.property).eq(["faults-bit"])
        && result
            .reasons
            .iter()
            .all(|it| matches!(it, Reason::Inconclusive { .. }))
}

#[cfg(test)]
mod tests {
    use paxosctl_engine::result::CheckResult;

    use super::*;

    #[test]
    fn any_other_doubt_keeps_a_run() {
        for (lost, reason, is_replaced) in [
            (Outcome::Holds, None, true),
            (Outcome::Inconclusive, None, false),
            (Outcome::Violated, None, false),
            (Outcome::Holds, Some(Reason::HistoryEndsEarly), false),
        ] {
            let mut result = RunResult::could_not_run("plan", 1, "", String::new());
            let checks = [("faults-bit", Outcome::Inconclusive), ("lost", lost)];
            result.checks = checks
                .map(|(name, outcome)| CheckResult::new(name, outcome, String::new()))
                .into();
            result.reasons = Vec::from_iter(reason);
            result.set_verdict(Verdict::Inconclusive);
            assert_eq!(lacks_only_a_fault(&result), is_replaced, "{lost:?}");
        }
    }
}
