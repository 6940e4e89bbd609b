//! Tests of the checks on synthetic runs of external systems.

mod attribution;
mod blocked_clients;
mod calibration;
mod cas_errors;
mod checks;
mod counts;
mod damage;
mod data_spans_fault;
mod deviations;
mod doubts;
mod export;
mod failure_series;
mod faults;
mod imported;
mod invariance;
mod key_outages;
mod keys;
mod limits;
mod omitted_faults;
mod reading;
mod recoveries;
mod reference;
mod reports;
mod roles;
mod script;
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

use crate::result::{Outcome, RunResult};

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
