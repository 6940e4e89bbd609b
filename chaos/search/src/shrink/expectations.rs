//! Shrinking pass that removes expectations. The oracle protects the one that is violated, since the run does not fail
//! in the required way without it. Safety is checked in every plan.

use super::Shrinker;
use paxosctl_engine::plan::expect::{EXPECTATIONS, ExpectationType};
use paxosctl_engine::plan::{AckLatency, Expect, Growth, MinTraffic, Plan, TrafficAction};

impl Shrinker<'_> {
    pub(super) fn remove_expectations(&mut self) {
        let mut plan = self.best.clone();
        plan.expect = Expect::default();
        if !self.attempt("without `expect`", plan) {
            for (key, takes) in &EXPECTATIONS {
                let mut plan = self.best.clone();
                clear_expectation(takes, &mut plan.expect);
                self.attempt(&format!("without `{key}`"), plan);
            }
        }
        let mut plan = self.best.clone();
        for index in 0..plan.traffic.len() {
            clear_delivery_expectations(&mut plan, index);
        }
        if !self.attempt("without any per-message expectations", plan) {
            for index in 0..self.best.traffic.len() {
                let mut plan = self.best.clone();
                clear_delivery_expectations(&mut plan, index);
                self.attempt("without one message's expectations", plan);
            }
        }
    }
}

/// Clears one expectation. Expected violations stay: they describe what a plan demonstrates, and are not requirements.
fn clear_expectation(takes: &ExpectationType, expect: &mut Expect) {
    match takes {
        ExpectationType::True | ExpectationType::Checks(_) | ExpectationType::Anomalies(_) => {}
        ExpectationType::Time(of) | ExpectationType::Max(of) => *of(expect) = None,
        ExpectationType::Share(of) | ExpectationType::Messages(of) => *of(expect) = None,
        ExpectationType::Latency(of) => *of(expect) = AckLatency::default(),
        ExpectationType::Traffic(of) => *of(expect) = MinTraffic::default(),
        ExpectationType::Resources(of) => *of(expect) = Growth::default(),
        ExpectationType::Faults(of) | ExpectationType::Clients(of) => of(expect).clear(),
    }
}

/// Removes the requirements that a message be seen or learned.
fn clear_delivery_expectations(plan: &mut Plan, index: usize) {
    if let TrafficAction::Say {
        seen_by,
        within,
        learned,
        ..
    } = &mut plan.traffic[index].what
    {
        seen_by.clear();
        *within = None;
        learned.clear();
    }
}
