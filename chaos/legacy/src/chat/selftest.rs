//! Self-test of the harness by mutation testing.

use paxosctl_engine as engine;

use crate::internal::{Convert, released};
use crate::plan::Plan;
use crate::report::RunResult;

pub use paxosctl_engine::chat::selftest::{
    Detection, PLANS, SeedSearch, Trial, false_alarms, hunt, trials,
};

#[doc(hidden)]
pub use crate::aliases::chat_selftest::*;

/// Parses the plan with this name.
pub fn plan(name: &str) -> Plan {
    released(engine::chat::selftest::plan(name))
}

/// Like `hunt`, but calls `run` to execute each seed.
pub fn search_seeds_with<E>(
    first_seed: u64,
    max_runs: u32,
    mut run: impl FnMut(u64) -> Result<RunResult, E>,
) -> Result<SeedSearch, E> {
    engine::chat::selftest::search_seeds_with(first_seed, max_runs, |seed| {
        run(seed).map(RunResult::into_engine)
    })
}

/// The failures that a run reports. An inconclusive run has none.
pub fn failure_reasons(result: &RunResult) -> Vec<String> {
    engine::chat::selftest::failure_reasons(&result.to_engine())
}
