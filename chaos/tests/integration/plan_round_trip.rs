//! Round-trip tests: a serialized plan parses to the same plan.

use paxosctl_engine::plan::emit::{PlanComments, yaml, yaml_with};
use paxosctl_engine::plan::{self, Plan};
use paxosctl_engine::schedule::{dry_run, expand_random};
use proptest::prelude::*;

use crate::support::plans::{difference, files};
use crate::support::random_plans::plans;
use crate::support::read::read;

fn assert_round_trips(plan: &Plan) {
    let text = yaml(plan);
    let again = read(&text);
    assert_eq!(difference(&again, plan), None, "{text}");
    assert_eq!(yaml(&again), text);
}

#[test]
fn every_plan_round_trips() {
    for folder in [
        "plans",
        "plans/seed",
        "plans/etcd",
        "chaos/src/chat/selftest/plans",
    ] {
        for path in files(folder) {
            let plan = plan::load(&path).unwrap_or_else(|errors| panic!("{errors}"));
            assert_round_trips(&plan);
            for seed in 0..8 {
                assert_round_trips(&expand_random(&plan, seed));
            }
        }
    }
}

/// Generated faults hit the same nodes at the same times, even without their `random` item.
#[test]
fn generated_faults_behave_the_same_when_serialized() {
    for path in files("plans") {
        let plan = plan::load(&path).unwrap_or_else(|errors| panic!("{errors}"));
        for seed in 0..4 {
            let plan = expand_random(&plan, seed);
            let again = read(&yaml(&plan));
            assert!(again.faults.iter().all(|fault| fault.drawn_by.is_none()));
            let rows = |plan: &Plan| -> Vec<String> {
                let rows = dry_run(plan, seed).into_iter();
                rows.map(|row| format!("{:?} {} {} {}", row.at, row.subject, row.action, row.on))
                    .collect()
            };
            assert_eq!(rows(&again), rows(&plan));
        }
    }
}

#[test]
fn a_plan_is_written_as_people_write_it() {
    let text = "\
# A storm, and what it left.
version: 1
name: storm
seed: 7
cluster:
  servers: 3
  first_leader: s2
  clients: [ann, bob, cy]
traffic:
  - {at: 500ms, for: 8s, load: {clients: 4, rate: 50/s, bytes: 16..128}}
  - {at: 1s, every: 2s, times: 3, as: ann, say: \"is it \\\"on\\\"?\", seen_by: all, within: 2s}
  - {at: 2s, as: bob, say: \"yes\", learned: [{by: \"s1,s2\", within: 1s}]}
  - {at: 9s, read: cy}
faults:
  - {at: 1s, every: 3s, times: 2, kill: leader, restart_after: 1.5s}
  - {at: 2s, for: 4s, name: cut, partition: \"leader | rest\"}   # the one that hurts
  - {at: 2.25s, for: 100ms, name: storm.3, pause: random(1)}
  - at: 3s
    for: 2s
    delay: {link: \"s1<->s2\", by: 20ms, jitter: 5ms, distribution: normal, kinds: [accept, commit], probability: 50%}
  - {at: 6s, for: 2s, random: {every: 1s..2s, lasts: 1s, spare: none}}
settle: 5s
expect:
  acked: 100%
  unavailable: {max: 3s}
  no_ack_during: [cut]
";
    let notes = PlanComments {
        head: vec!["A storm,\nand what it left.".into()],
        faults: [("cut".to_owned(), "the one that\nhurts".to_owned())].into(),
    };
    assert_eq!(yaml_with(&read(text), &notes), text);
}

proptest! {
    #![proptest_config(test_settings::seeded(400))]

    #[test]
    #[ignore = "slow: full tier"]
    fn random_plans_round_trip(plan in plans(), seed in 0u64..1000) {
        let text = yaml(&plan);
        let again = read(&text);
        prop_assert_eq!(difference(&again, &plan), None, "{}", text);
        let drawn = expand_random(&plan, seed);
        let text = yaml(&drawn);
        prop_assert_eq!(difference(&read(&text), &drawn), None, "{}", text);
    }
}
