//! Tests of the plans that change the chat's members.

use std::collections::BTreeSet;

use super::*;
use paxosctl_engine::fault::{FaultEffect, MembersChange, NodeSelector};

#[test]
fn lost_disks_stay_a_minority_of_the_voters_from_one_to_five_founders() {
    let explorer = calibrated(built_in("chat"), 1);
    let trials = (1..400).filter_map(|number| explorer.search(number));
    let (mut founders, mut kinds) = (BTreeSet::new(), BTreeSet::new());
    let mut has_lost_all_founders = false;
    for trial in trials.filter(|trial| trial.purpose == Purpose::Search("membership")) {
        let plan = plan_of(&explorer, &trial);
        let first = (1..=plan.cluster.servers).map(|number| format!("s{number}"));
        let first = BTreeSet::from_iter(first);
        let (mut voters, mut lost) = (first.clone(), BTreeSet::new());
        founders.insert(plan.cluster.servers);
        for fault in &plan.faults {
            kinds.insert(fault.spec.kind.name);
            let Some(NodeSelector::Named(names)) = fault.spec.nodes() else {
                continue;
            };
            let effect = fault.spec.effect();
            if effect.is_permanent() || effect == FaultEffect::Members(MembersChange::Replace) {
                lost.extend(names.iter().cloned());
            }
            assert!(2 * lost.len() < voters.len(), "{}", plan.source);
            has_lost_all_founders |= lost.is_superset(&first);
            if let FaultEffect::Members(change) = effect {
                lost.remove(&names[0]);
                voters.insert(names[0].clone());
                voters.retain(|voter| change != MembersChange::Remove || *voter != names[0]);
            }
            assert!(2 * lost.len() < voters.len(), "{}", plan.source);
        }
    }
    assert_eq!(Vec::from_iter(founders), [1, 2, 3, 4, 5]);
    assert!(has_lost_all_founders);
    for kind in ["add", "remove", "replace", "wipe", "roll_back", "flip_byte"] {
        assert!(kinds.contains(kind), "{kind}");
    }
}
