//! Test-case reduction: shrinks a failing plan until nothing more can be removed without losing the failure.
//!
//! Random faults are expanded first. Then the passes run in turn: fewer faults, injections and messages, fewer
//! expectations, clients and servers, less time, simpler selectors (Zeller and Hildebrandt, "Simplifying and Isolating
//! Failure-Inducing Input", IEEE TSE 2002, for everything that is a list). A candidate that still fails is kept, and
//! the passes repeat until a whole round changes nothing. The result is 1-minimal: removing any single fault or piece
//! of traffic makes the run pass, if it leaves a valid plan.
//!
//! Every candidate is serialized to YAML and parsed again, so the output is exactly what was tested, and plans that
//! validation rejects are not run. Every change decreases some measure that no other change increases, so shrinking
//! terminates whatever the oracle returns.
//!
//! This needs an oracle that is deterministic, or nearly so. [`flaky`] minimizes plans that fail only sometimes.

mod complexity;
mod expectations;
mod failure_rate;
pub mod flaky;
mod lists;
mod loads;
mod names;
mod nodes;
mod servers;
mod simplify_faults;
mod targets;
mod times;

use std::collections::BTreeSet;

pub use failure_rate::FailureRate;

use paxosctl_judge::OrderBy;

use paxosctl_engine::fnv::fnv1a;
use paxosctl_engine::plan::{self, Plan, emit};
use paxosctl_engine::schedule;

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

/// Limits on the shrinking effort.
pub struct Budget<'a> {
    /// Maximum number of runs.
    pub runs: u32,
    /// Number of seeds to try for a reduced plan, starting with the current one. Removing an item changes the timing,
    /// so the failure may need another seed. 1 tries only the current seed.
    pub seeds: u32,
    /// Polled before each run.
    pub stop: &'a dyn Fn() -> bool,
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

/// Reason that shrinking stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopReason {
    /// Nothing more can be removed.
    Minimal,
    /// The run budget is exhausted.
    OutOfRuns,
    Stopped,
    /// The original plan did not fail again.
    NotReproduced,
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

/// Shrinks a plan that fails with `seed`. The result depends only on the arguments and the oracle's results.
pub fn shrink(
    plan: &Plan,
    seed: u64,
    budget: &Budget,
    oracle: &mut dyn Oracle,
    progress: &mut dyn FnMut(&ShrinkAttempt),
) -> ShrinkResult {
    let expanded = schedule::expand_random(plan, seed);
    let mut search = Shrinker {
        best: Plan {
            // Clear the source, so that the first candidate is not skipped as unchanged.
            source: String::new(),
            ..expanded.clone()
        },
        seed,
        budget,
        oracle,
        progress,
        other_seeds: false,
        passed: BTreeSet::new(),
        tried: 0,
        kept: 0,
        log: Vec::new(),
    };
    let reproduced = search.attempt("with random choices made explicit", expanded.clone());
    if reproduced {
        search.kept = 0;
        search.log.clear();
        search.run_passes();
    }
    let ending = match (reproduced, search.stop_reason()) {
        (false, _) if search.tried > 0 => StopReason::NotReproduced,
        (_, Some(ending)) => ending,
        (true, None) => StopReason::Minimal,
        // The plan has no valid YAML form, for example because its times are too long.
        (false, None) => StopReason::NotReproduced,
    };
    ShrinkResult {
        plan: if reproduced { search.best } else { expanded },
        seed: search.seed,
        tried: search.tried,
        kept: search.kept,
        log: search.log,
        ending,
    }
}

/// Description of a candidate, such as `without fault f3`, and its plan.
type Candidate = (String, Plan);

struct Shrinker<'a> {
    /// The smallest plan so far, and the seed with which it fails.
    best: Plan,
    seed: u64,
    budget: &'a Budget<'a>,
    oracle: &'a mut dyn Oracle,
    progress: &'a mut dyn FnMut(&ShrinkAttempt),
    /// Whether a plan is tried with other seeds, too.
    other_seeds: bool,
    /// Digests of the plan texts, including seeds, that did not fail.
    passed: BTreeSet<u64>,
    tried: u32,
    kept: u32,
    log: Vec<String>,
}

impl Shrinker<'_> {
    fn run_passes(&mut self) {
        loop {
            let before = self.kept;
            self.other_seeds = true;
            self.remove_faults();
            self.reduce_injections();
            self.remove_expectations();
            self.remove_traffic();
            self.remove_clients();
            self.remove_servers();
            self.other_seeds = false;
            self.shrink_loads();
            self.shrink_times();
            self.simplify_selectors();
            self.round_times();
            self.simplify_names();
            if self.kept == before || self.stop_reason().is_some() {
                return;
            }
        }
    }

    fn stop_reason(&self) -> Option<StopReason> {
        if self.tried >= self.budget.runs {
            Some(StopReason::OutOfRuns)
        } else if (self.budget.stop)() {
            Some(StopReason::Stopped)
        } else {
            None
        }
    }

    /// Keeps `candidate` as the best plan if it is valid, differs from the best and fails. Returns whether it was kept.
    fn attempt(&mut self, description: &str, mut candidate: Plan) -> bool {
        candidate.traffic.order_by(|traffic| traffic.at);
        let others = match self.other_seeds {
            true => self.budget.seeds.saturating_sub(1),
            false => 0,
        };
        let others = (1..)
            .filter(|other| *other != self.seed)
            .take(others as usize);
        let seeds: Vec<u64> = [self.seed].into_iter().chain(others).collect();
        for seed in seeds {
            let seeded = Plan {
                seed: Some(seed),
                ..candidate.clone()
            };
            let text = emit::yaml(&seeded);
            if text == self.best.source {
                return false;
            }
            let digest = fnv1a(text.bytes());
            if self.passed.contains(&digest) {
                continue;
            }
            let Ok(plan) = plan::parse(&candidate.path, &text) else {
                return false;
            };
            if self.stop_reason().is_some() {
                return false;
            }
            let fails = self.oracle.fails(&plan, seed);
            self.tried += self.oracle.runs();
            if fails {
                self.best = plan;
                self.seed = seed;
                self.kept += 1;
                self.log.push(format!("{description}: still fails"));
            } else {
                self.passed.insert(digest);
            }
            (self.progress)(&ShrinkAttempt {
                what: description,
                fails,
                tried: self.tried,
                kept: self.kept,
                plan: &self.best,
            });
            if fails {
                return true;
            }
        }
        false
    }

    /// Minimizes a number by bisection, in multiples of `step`. `build` builds the candidate for a given value.
    fn minimize(
        &mut self,
        current: u64,
        min: u64,
        step: u64,
        build: &dyn Fn(&Plan, u64) -> Candidate,
    ) {
        if current <= min {
            return;
        }
        let before = self.best.clone();
        let (mut passes, mut fails) = (min, current);
        let (description, plan) = build(&before, min);
        if self.attempt(&description, plan) {
            return;
        }
        while fails - passes > step {
            let middle = passes + (fails - passes) / 2 / step * step;
            if middle == passes {
                return;
            }
            let (description, plan) = build(&before, middle);
            match self.attempt(&description, plan) {
                true => fails = middle,
                false => passes = middle,
            }
        }
    }
}
