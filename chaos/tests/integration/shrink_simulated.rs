//! Tests of shrinking on simulated servers with a planted bug.

use paxosctl_engine::chat::sim::{PlantedBug, SimOptions, Tamper, run_and_check};
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::Outcome;
use paxosctl_engine::schedule::expand_random;
use paxosctl_search::shrink::{Budget, StopReason, shrink};

use crate::support::read::read;

const PLAN: &str = "
version: 1
name: storm
cluster: {servers: 3, clients: [ann]}
traffic:
  - {at: 200ms, for: 5s, load: {clients: 4, rate: 40/s, bytes: 16..64}}
  - {at: 1s, every: 1s, times: 4, as: ann, say: still there?}
faults:
  - {at: 500ms, for: 4s, name: storm, random: {every: 100ms..500ms, lasts: 200ms..800ms, spare: none}}
settle: 10s
";

/// Whether the run violates this property.
fn violates(plan: &Plan, seed: u64, tamper: Tamper, property: &str) -> bool {
    let setting = SimOptions {
        plant: Some(PlantedBug::Outside(tamper)),
        ..SimOptions::default()
    };
    let result = run_and_check(plan, seed, setting);
    result
        .checks
        .iter()
        .any(|check| check.property == property && check.outcome == Outcome::Violated)
}

#[test]
#[ignore = "slow: full tier"]
fn costly_planted_bug_shrinks_to_very_few_faults() {
    let plan = read(PLAN);
    for (tamper, property) in [
        (Tamper::PromiseForgotten, "ballots"),
        (Tamper::AcceptancesForgotten, "acceptances-kept"),
    ] {
        let fails = |plan: &Plan, seed: u64| violates(plan, seed, tamper, property);
        let seed = (1..20)
            .find(|seed| fails(&expand_random(&plan, *seed), *seed))
            .unwrap();
        let budget = Budget {
            runs: 500,
            seeds: 3,
            stop: &|| false,
        };
        let shrunk = shrink(&plan, seed, &budget, &mut { fails }, &mut |_| {});
        assert_eq!(shrunk.ending, StopReason::Minimal);
        assert!(shrunk.plan.faults.len() <= 2, "{}", shrunk.plan.source);
        // The serialized plan alone reproduces the failure.
        let written = read(&shrunk.plan.source);
        assert!(fails(&written, written.seed.unwrap()));
    }
}
