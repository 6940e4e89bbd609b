//! Generates the plans that have one item less.

use std::path::Path;

use paxosctl_engine::plan::{self, Plan, emit};

/// The valid plans without one fault or one traffic entry. So a fault that an expectation names stays, and so does the
/// join of a client that sends.
pub fn smaller(plan: &Plan) -> Vec<(String, Plan)> {
    let mut all = Vec::new();
    let mut add = |label: String, smaller: &Plan| {
        let text = emit::yaml(smaller);
        if let Ok(smaller) = plan::parse(Path::new("smaller.yaml"), &text) {
            all.push((label, smaller));
        }
    };
    for index in 0..plan.faults.len() {
        let mut smaller = plan.clone();
        let gone = smaller.faults.remove(index);
        add(format!("without {}", gone.id), &smaller);
    }
    for index in 0..plan.traffic.len() {
        let mut smaller = plan.clone();
        let gone = smaller.traffic.remove(index);
        add(format!("without {gone:?}"), &smaller);
    }
    all
}
