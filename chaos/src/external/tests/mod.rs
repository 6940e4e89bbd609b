//! Tests of the checks on synthetic runs of external systems.

mod attribution;
mod calibration;
mod checks;
mod counts;
mod damage;
mod data_spans_fault;
mod deviations;
mod doubts;
mod export;
mod faults;
mod forbidden_events;
mod growth;
mod imported;
mod invariance;
mod joins;
mod keys;
mod limits;
mod link_faults;
mod load_calls;
mod omitted_faults;
mod outages;
mod overload;
mod reading;
mod recoveries;
mod reference;
mod removals;
mod reports;
mod restores;
mod roles;
mod script;
mod shards;
mod simulation;
mod starvation;
mod store;
mod transactions;
mod unmatched_answer;
mod watch;
mod watch_reference;
mod workloads;

pub(crate) use script::{SyntheticRun, check_script, synthetic_run};
pub(crate) use store::StoreBug;

use crate::saved::result::{Outcome, RunResult};

/// The names of the checks that are violated, in their order.
pub(crate) fn violated(result: &RunResult) -> Vec<&str> {
    result.violated().collect()
}

/// The outcome of one check.
pub(crate) fn outcome(result: &RunResult, property: &str) -> Option<Outcome> {
    let mut checks = result.checks.iter();
    let check = checks.find(|check| check.property == property);
    check.map(|check| check.outcome)
}
