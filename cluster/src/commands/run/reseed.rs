//! Replaces the seed of a regression run that tested nothing: a fault had no effect, or a check had nothing to compare.
//!
//! A minimized plan times its faults tightly, so with some seeds one of them finds its server down or no leader. The seeds of a kept
//! plan are fixed, and such a run would fail the CI job every time. A run is replaced only if no other check is in doubt.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use paxosctl_engine::fault::FaultEffect;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::{CheckId, Outcome, Reason, RunResult, Shortfall, Verdict};

use super::matrix::PlannedRun;
use crate::commands::check_run::CheckedRun;
use crate::exit::Failure;
use crate::state::RunDir;

const MAX_REPLACEMENTS: usize = 4;
/// The distance to the next replacement, beyond the consecutive seeds of any series.
const SEED_STRIDE: u64 = 1_000_000_000;

#[derive(Debug, Default)]
pub(super) struct Reseeder {
    /// The labels of the plans with a run that no replacement decided. Their series cannot pass any more.
    exhausted: Mutex<BTreeSet<Arc<str>>>,
}

impl Reseeder {
    /// The run that replaces this one, if any. `earlier` is the number of runs that were replaced on the way to it.
    pub fn replacement(
        &self,
        run: &PlannedRun,
        plan: &Plan,
        result: &RunResult,
        earlier: usize,
    ) -> Option<PlannedRun> {
        if !tested_nothing(result) || has_failed_operation(plan, result) {
            return None;
        }
        let mut exhausted = self
            .exhausted
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if earlier == MAX_REPLACEMENTS {
            exhausted.insert(run.label.clone());
        }
        (!exhausted.contains(&run.label)).then(|| PlannedRun {
            seed: run.seed.wrapping_add(SEED_STRIDE),
            ..run.clone()
        })
    }
}

/// Enters the runs that a run replaced, and the shortfall of its test, into its result, and into the saved copy.
///
/// # Errors
/// The result cannot be saved.
pub(super) fn record(
    mut checked: CheckedRun,
    replaced: Vec<String>,
    shortfall: Option<Shortfall>,
) -> Result<CheckedRun, Failure> {
    let result = &mut checked.result;
    (result.replaced_runs, result.shortfall) = (replaced, shortfall);
    if let Some(dir) = result
        .run_dir
        .as_ref()
        .filter(|_| !result.replaced_runs.is_empty() || shortfall.is_some())
    {
        let dir = RunDir::open_with_result(dir.as_ref())?;
        dir.save(&dir.result(), &result.json())?;
    }
    Ok(checked)
}

/// Whether the system failed to carry out an operator action, a membership change or an upgrade. A bug may be the cause.
fn has_failed_operation(plan: &Plan, result: &RunResult) -> bool {
    let mut operations = plan.faults.iter().filter(|it| {
        matches!(
            it.spec.effect(),
            FaultEffect::Step(_) | FaultEffect::Members(_) | FaultEffect::Upgrade(_)
        )
    });
    operations.any(|fault| {
        result
            .faults
            .iter()
            .any(|row| row.fault == fault.id && !row.bit && !row.resolved.is_empty())
    })
}

fn tested_nothing(result: &RunResult) -> bool {
    let mut doubts = result
        .checks
        .iter()
        .filter(|it| matches!(it.outcome, Outcome::Inconclusive | Outcome::Violated));
    result.verdict == Verdict::Inconclusive
        && doubts.clone().next().is_some()
        && doubts.all(|check| check.id() == CheckId::FaultsBit || check.is_vacuous())
        && result.reasons.iter().all(|reason| {
            matches!(
                reason,
                Reason::Inconclusive { .. } | Reason::Overloaded { .. }
            )
        })
}

#[cfg(test)]
mod tests {
    use paxosctl_engine::saved::result::CheckResult;

    use super::*;

    #[test]
    fn a_run_that_compared_nothing_is_replaced() {
        for (code, is_replaced) in [("nothing-compared", true), ("final-reads", false)] {
            let mut result = RunResult::could_not_run("plan", 1, "", String::new());
            result.checks = vec![CheckResult::stored(
                "lost",
                Outcome::Inconclusive,
                String::new(),
            )];
            result.checks[0].reason_code = Some(code.to_owned());
            result.reasons.clear();
            result.set_verdict(Verdict::Inconclusive);
            assert_eq!(tested_nothing(&result), is_replaced, "{code}");
        }
    }

    #[test]
    fn any_other_doubt_keeps_a_run() {
        for (lost, reason, is_replaced) in [
            (Outcome::Holds, None, true),
            (Outcome::Inconclusive, None, false),
            (Outcome::Violated, None, false),
            (Outcome::Holds, Some(Reason::HistoryEndsEarly), false),
            (
                Outcome::Holds,
                Some(Reason::Overloaded {
                    waited_us: 1,
                    duration_us: 2,
                }),
                true,
            ),
        ] {
            let mut result = RunResult::could_not_run("plan", 1, "", String::new());
            let checks = [("faults-bit", Outcome::Inconclusive), ("lost", lost)];
            result.checks = checks
                .map(|(name, outcome)| CheckResult::stored(name, outcome, String::new()))
                .into();
            result.reasons = Vec::from_iter(reason);
            result.set_verdict(Verdict::Inconclusive);
            assert_eq!(tested_nothing(&result), is_replaced, "{lost:?}");
        }
    }
}
