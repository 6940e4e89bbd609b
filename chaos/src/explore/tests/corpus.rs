//! Tests of mutations, which aim faults at events.

use std::collections::BTreeSet;

use super::*;
use crate::explore::candidate::Room;
use crate::explore::candidate::fault::Cause;
use crate::explore::{FileOperationCount, observe};

/// Learns from 60 runs. All sync a WAL, and those with a graceful stop also write a snapshot. Returns them with 60 mutations.
fn mutations(explorer: &mut Explorer) -> [Vec<Trial>; 2] {
    let parents = Vec::from_iter((1..=60).filter_map(|number| explorer.ordinary(number)));
    for parent in &parents {
        let mut events = Vocabulary::default();
        events.add_file_operations("syncs", "./wal", 500);
        if parent.candidate.kinds().contains("stop") {
            events.add_file_operations("creates", "./snap.tmp", 1);
        }
        explorer.learn(parent, events);
    }
    let mutate = |number| {
        let trial = explorer
            .search_with(number, Source::Events, Limits::default(), &|_| true)
            .expect("a trial");
        explorer.corpus.note_start(&trial);
        trial
    };
    let mutations = (61..=120).map(mutate).collect();
    [parents, mutations]
}

#[test]
fn a_mutation_repeats_the_plan_that_caused_its_event_and_tries_each_fault_there() {
    let mut explorer = Explorer::new(described(3, ""), 1, Some(FAILOVER));
    let [parents, mutations] = mutations(&mut explorer);
    let mut tried = BTreeSet::new();
    for trial in mutations {
        let parent = parents
            .iter()
            .find(|it| it.candidate.seed == trial.candidate.seed)
            .expect("a parent");
        let inherited = parent.candidate.faults.len();
        assert_eq!(trial.candidate.faults[..inherited], parent.candidate.faults);
        assert_eq!(trial.candidate.loads, parent.candidate.loads);
        for (position, _) in trial
            .candidate
            .triggers()
            .filter(|it| it.1.text == "./snap.tmp")
        {
            assert!(parent.candidate.kinds().contains("stop"));
            tried.insert(trial.candidate.faults[position].action.kind.name);
        }
        record(&mut explorer, &trial, holds);
    }
    assert_eq!(tried, ["kill", "partition", "pause", "power_off"].into());
    let report = explorer.report.markdown();
    assert!(
        report.contains("2 only in runs with faults, of which 2 met a further fault")
            && report.contains("none in the last quarter"),
        "{report}"
    );
}

#[test]
fn a_mutation_spares_a_majority_and_never_joins_a_destructive_fault() {
    let mut explorer = Explorer::new(
        described(3, "survives: {faults: [process, wipe], spare: majority}"),
        1,
        Some(FAILOVER),
    );
    let [_, mutations] = mutations(&mut explorer);
    for trial in mutations {
        let Room::On(victim) = &trial.candidate.room else {
            panic!("{}", trial.body())
        };
        assert!(!kinds_of(&plan_of(&explorer, &trial)).contains(&"wipe"));
        for fault in &trial.candidate.faults {
            let target = match &fault.start {
                Start::When(when, _) if fault.action.target == "trigger()" => match &when.cause {
                    Cause::Event(_, server) => server,
                    other => panic!("{other:?}"),
                },
                _ => &fault.action.target,
            };
            assert_eq!(target, victim);
        }
    }
}

#[test]
fn a_branch_keeps_the_faults_before_its_event_and_ends_soon_after_it() {
    let mut subject = described(3, "");
    subject.is_simulated = true;
    let mut explorer = Explorer::new(subject, 1, Some(FAILOVER));
    let parent = (1..)
        .filter_map(|number| explorer.ordinary(number))
        .find(|it| it.purpose == Purpose::Search("dense") && it.length().as_secs() > 5)
        .expect("a trial");
    let plan = plan_of(&explorer, &parent);
    let mut result = holds(&plan);
    result
        .faults
        .iter_mut()
        .zip(&plan.faults)
        .for_each(|(row, fault)| row.fired_at_us = crate::history::micros(fault.at));
    let renames = FileOperationCount {
        event: "renames".to_owned(),
        file: "./group-*/snap.*".to_owned(),
        count: 1,
        times_us: vec![1_000_000],
    };
    explorer.learn(
        &parent,
        observe(Path::new("no-nodes"), &[renames], &plan, &result),
    );

    let early = |plan: &Plan| {
        Vec::from_iter(
            plan.faults
                .iter()
                .filter(|it| it.when.is_none() && it.at.as_secs() == 0)
                .map(|it| (it.id.clone(), it.at, it.spec.clone())),
        )
    };
    let trials = (1..=30).filter_map(|number| {
        explorer.search_with(number, Source::Events, Limits::default(), &|_| true)
    });
    let branches = Vec::from_iter(trials.filter(|it| it.length() < parent.length()));
    assert!(branches.len() >= 5 && !early(&plan).is_empty());
    for branch in branches {
        assert!(
            branch
                .body()
                .contains(r#"renames: {any: "snap.*"}, from: 980ms"#),
            "{}",
            branch.body()
        );
        let own = plan_of(&explorer, &branch);
        assert_eq!((early(&own), own.seed), (early(&plan), plan.seed));
        assert!(
            own.faults
                .iter()
                .all(|it| Some(&it.id) != plan.faults.last().map(|last| &last.id))
        );
    }
}
