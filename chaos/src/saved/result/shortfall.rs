//! A regression test that gets fewer runs than it needs, or whose runs test nothing.

use serde::{Deserialize, Serialize};

use super::{CheckResult, Outcome, RunResult, Verdict};
use crate::check::spec::ReasonCode;

/// The runs that a kept plan got from a command, and the number that its `regression` asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Shortfall {
    pub runs: u64,
    pub needed: u64,
}

impl Shortfall {
    pub fn warning(self, plan: &str) -> String {
        let Shortfall { runs, needed } = self;
        format!(
            "warning: {plan} got {runs} of the {needed} runs that it needs, and may have missed its bug"
        )
    }
}

impl CheckResult {
    /// Whether it is inconclusive because the run's operations gave it nothing to compare. Another seed may.
    pub fn is_vacuous(&self) -> bool {
        let reason = self.reason_code.as_deref().and_then(ReasonCode::parse);
        self.outcome == Outcome::Inconclusive
            && matches!(
                reason,
                Some(ReasonCode::NothingCompared | ReasonCode::NoDataAcrossFault)
            )
    }
}

impl RunResult {
    /// The warning about a shortfall, unless the run has shown a bug anyway.
    pub fn shortfall_warning(&self) -> Option<String> {
        let shortfall = self
            .shortfall
            .filter(|_| self.verdict != Verdict::Violated)?;
        Some(shortfall.warning(&self.plan))
    }

    /// One warning for each plan with a shortfall, unless one of its runs was violated.
    pub fn shortfall_warnings(results: &[RunResult]) -> Vec<String> {
        let plans = results.chunk_by(|one, next| one.plan == next.plan);
        let clean = plans.filter(|runs| runs.iter().all(|run| run.verdict != Verdict::Violated));
        clean
            .filter_map(|runs| runs[0].shortfall_warning())
            .collect()
    }
}
