//! Test-case reduction: shrinks a failing plan until nothing more can be removed without losing the failure.

pub mod flaky;

use paxosctl_engine as engine;

use crate::convert_struct;
use crate::internal::{Convert, released};
use crate::plan::Plan;

pub use paxosctl_engine::shrink::{Budget, FailureRate, StopReason};

#[doc(hidden)]
pub use crate::aliases::shrink::*;

/// An oracle that reports a failure if any of several runs fails.
pub struct RetryOracle<'a> {
    oracle: &'a mut dyn Oracle,
    tries: u32,
    runs: u32,
}

impl<'a> RetryOracle<'a> {
    pub fn new(oracle: &'a mut dyn Oracle, tries: u32) -> RetryOracle<'a> {
        RetryOracle {
            oracle,
            tries,
            runs: 0,
        }
    }
}

impl Oracle for RetryOracle<'_> {
    fn fails(&mut self, plan: &Plan, seed: u64) -> bool {
        self.runs = 0;
        for _ in 0..self.tries {
            let fails = self.oracle.fails(plan, seed);
            self.runs += self.oracle.runs();
            if fails {
                return true;
            }
        }
        false
    }

    fn runs(&self) -> u32 {
        self.runs
    }

    fn hit(&self, fault: &str) -> Vec<String> {
        self.oracle.hit(fault)
    }
}

/// Decides whether a plan fails in the required way. Implemented by any closure of plan and seed.
pub trait Oracle {
    /// Whether this fully expanded plan fails in the required way. False if it passes or fails differently.
    fn fails(&mut self, plan: &Plan, seed: u64) -> bool;

    /// Number of runs that the last call to `fails` took.
    fn runs(&self) -> u32 {
        1
    }

    /// The nodes that a fault's first injection affected in the last failing run; empty if unknown. They are tried
    /// first as replacements for selectors such as `leader`.
    fn hit(&self, _fault: &str) -> Vec<String> {
        Vec::new()
    }
}

impl<F: FnMut(&Plan, u64) -> bool> Oracle for F {
    fn fails(&mut self, plan: &Plan, seed: u64) -> bool {
        self(plan, seed)
    }
}

/// A caller's oracle, with the engine's interface.
struct UserOracle<'a>(&'a mut dyn Oracle);

impl engine::shrink::Oracle for UserOracle<'_> {
    fn fails(&mut self, plan: &engine::plan::Plan, seed: u64) -> bool {
        self.0.fails(&released(plan.clone()), seed)
    }

    fn runs(&self) -> u32 {
        self.0.runs()
    }

    fn hit(&self, fault: &str) -> Vec<String> {
        self.0.hit(fault)
    }
}

/// Progress report for one candidate plan.
pub struct ShrinkAttempt<'a> {
    /// Description of the candidate, such as `without fault f3`.
    pub what: &'a str,
    pub fails: bool,
    /// Runs so far.
    pub tried: u32,
    /// Successful reductions so far.
    pub kept: u32,
    /// The smallest plan so far.
    pub plan: &'a Plan,
}

/// Result of shrinking.
#[derive(Debug, Clone)]
pub struct ShrinkResult {
    /// The shrunk plan, parsed from its own `source`. If the failure was not reproduced, the expanded original.
    pub plan: Plan,
    /// The seed with which the plan fails, which is also set in the plan.
    pub seed: u64,
    /// Number of runs.
    pub tried: u32,
    /// Number of successful reductions.
    pub kept: u32,
    /// One line per reduction: `without fault f3: still fails`.
    pub log: Vec<String>,
    pub ending: StopReason,
}

convert_struct!(ShrinkResult = engine::shrink::ShrinkResult {
    seed, tried, kept, log, ending; plan
});

/// Runs a plan `runs` times, or until `stop` returns true, and counts the failures.
pub fn measure_failure_rate(
    plan: &Plan,
    seed: u64,
    runs: u32,
    oracle: &mut dyn Oracle,
    stop: &dyn Fn() -> bool,
) -> FailureRate {
    let mut rate = FailureRate { failed: 0, runs: 0 };
    while rate.runs < runs && !stop() {
        rate.failed += u32::from(oracle.fails(plan, seed));
        rate.runs += 1;
    }
    rate
}

/// Shrinks a plan that fails with `seed`. The result depends only on the arguments and the oracle's results.
pub fn shrink(
    plan: &Plan,
    seed: u64,
    budget: &Budget,
    oracle: &mut dyn Oracle,
    progress: &mut dyn FnMut(&ShrinkAttempt),
) -> ShrinkResult {
    let progress = &mut |attempt: &engine::shrink::ShrinkAttempt| {
        let engine::shrink::ShrinkAttempt {
            what,
            fails,
            tried,
            kept,
            plan,
        } = *attempt;
        let plan = &released(plan.clone());
        progress(&ShrinkAttempt {
            what,
            fails,
            tried,
            kept,
            plan,
        });
    };
    let oracle = &mut UserOracle(oracle);
    released(engine::shrink::shrink(
        &plan.to_engine(),
        seed,
        budget,
        oracle,
        progress,
    ))
}
