//! Tests of the runs that look for races, of the order of their functions, and of traffic with a rhythm.

use std::collections::{BTreeMap, BTreeSet};

use super::claims::as_planned;
use super::sweeps::{explorer, pairs, surveyed, sweep};
use super::*;
use crate::explore::Ledger;
use crate::explore::candidate::fault::{Cause, Start};
use crate::explore::corpus::event::Event;
use crate::explore::corpus::ledger::{Aim, AimOutcome, Entry};
use crate::explore::corpus::order::Selection;
use crate::explore::corpus::stimulus::{Injection, Stimulus};
use crate::explore::generate::races::RACES;
use paxosctl_engine::fault::NodeSelector;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::plan::Failpoint;

const DEFRAG: &str = "do: {defrag: {run: a, safe: any}}";

fn function(name: &str) -> Event {
    Event::Failpoint(Failpoint::Entry(name.to_owned()))
}

/// Adds a run that first reached a place after `time` seconds. It ran `defrag` from 5 s to 6 s.
fn add_call(entry: &mut Entry, run: u64, time: f64) {
    let defrag = [Injection {
        at_call: None,
        kind: "do".to_owned(),
        action: Some("defrag".to_owned()),
        target: NodeSelector::node("s1"),
        at: 5.0,
        lasts: 0.0,
        ready: 1.0,
        armed: None,
    }];
    let stimulus = Stimulus {
        moment: (run, time),
        ..Stimulus::of_event(&defrag[..usize::from(time >= 5.0)], time, 1.0)
    };
    entry.usage.add(run, &stimulus, &defrag);
    entry.add_stimulus(stimulus);
}

/// Enters a place that ten runs reached alike.
fn add_place(explorer: &mut Explorer, place: Event, first_run: u64, time: f64) {
    let mut entry = Entry::default();
    (entry.runs, entry.interest) = (10, 0.01);
    entry.workloads.insert("set".to_owned());
    (first_run..first_run + 10).for_each(|run| add_call(&mut entry, run, time));
    explorer.corpus.ledger.events.insert(place, entry);
}

/// A simulated search that knows 40 functions of the workload, and 10 of `defrag`.
fn simulated(keys: &str) -> Explorer {
    let mut subject = described(3, keys);
    subject.is_simulated = true;
    let mut explorer = surveyed(Explorer::new(subject, 1, Some(FAILOVER)));
    (0..40).for_each(|number| add_place(&mut explorer, function(&format!("put{number}")), 0, 0.0));
    (0..10).for_each(|number| add_place(&mut explorer, function(&format!("copy{number}")), 0, 5.5));
    explorer
}

#[test]
fn a_function_has_three_pairs_whatever_else_is_claimed() {
    let mut explorer = simulated(&format!("survives: [process, network, power], {DEFRAG}"));
    let runs = sweep(&mut explorer, 60, true, as_planned);
    let tried = runs.iter().flat_map(|(trial, _)| pairs(trial));
    assert_eq!(
        BTreeSet::from_iter(
            tried
                .filter(|(event, _)| event.contains("put"))
                .map(|(_, kind)| kind)
        ),
        ["do", "kill", "pause"].into()
    );
    assert!(runs.iter().any(|(_, plan)| {
        plan.faults
            .iter()
            .any(|fault| fault.failpoint().is_some() && fault.spec.kind.name == "power_off")
    }));

    explorer
        .corpus
        .ledger
        .events
        .retain(|event, _| *event == function("put0"));
    add_place(
        &mut explorer,
        Event::Failpoint(Failpoint::Site("put0".to_owned(), Some(1))),
        0,
        0.0,
    );
    explorer.corpus.ledger.summarize_in(&mut explorer.report);
    assert_eq!(explorer.report.pairs.map(|counts| counts.known), Some(3));
}

#[test]
fn each_group_has_a_turn_before_the_other_functions_and_sites_come_last() {
    let mut explorer = Explorer::new(described(3, ""), 1, Some(FAILOVER));
    let site = Event::Failpoint(Failpoint::Site("rare".to_owned(), Some(1)));
    add_place(&mut explorer, site.clone(), 50, 4.0);
    for (name, first_run, time) in [
        ("a1", 0, 0.0),
        ("a2", 0, 0.0),
        ("b1", 20, 0.0),
        ("b2", 20, 0.0),
        ("rare", 40, 4.0),
    ] {
        add_place(&mut explorer, function(name), first_run, time);
    }
    let order = |explorer: &Explorer, seed: u32| {
        let selection = Selection {
            kinds: vec![&PAUSE],
            at_failpoints: true,
            is_repetition: false,
            is_by_rarity: true,
            shard: [1, 1],
            is_usable: &|_, _| true,
        };
        let queue = explorer
            .corpus
            .queue(&selection, &mut explorer.profile.rng(&seed.to_string()));
        String::from_iter(queue.iter().map(|pair| match pair.event {
            Event::Failpoint(Failpoint::Entry(name)) => &name[..1],
            _ => "s",
        }))
    };
    let orders = Vec::from_iter((0..50).map(|seed| order(&explorer, seed)));
    for order in &orders {
        assert!(
            order[..3].contains('a')
                && order[..3].contains('b')
                && order[..3].contains('r')
                && order.ends_with('s'),
            "{order}"
        );
    }
    assert!(
        orders.iter().filter(|order| order.starts_with('r')).count() > 45,
        "{orders:?}"
    );

    // A function that has fired stays in the queue, and its group gives way.
    let aim = Aim {
        disruption: None,
        event: function("a1"),
        kind: &PAUSE,
        stimulus: Stimulus::default(),
    };
    explorer
        .corpus
        .ledger
        .add_sweep(&[(&aim, AimOutcome::Effective)], false);
    let order = order(&explorer, 0);
    assert!(order.len() == 6 && !order[..2].contains('a'), "{order}");
}

#[test]
fn a_race_stalls_several_functions_many_times_and_has_no_other_fault_but_a_last_crash() {
    let mut explorer = simulated(&format!("survives: [process, network, power], {DEFRAG}"));
    let mut runs = sweep(&mut explorer, 80, true, as_planned);
    runs.retain(|(trial, _)| trial.purpose == Purpose::Search(RACES));
    let mut shapes = BTreeSet::new();
    for (trial, plan) in &runs {
        let (mut firings, mut others) = (BTreeMap::<_, u32>::new(), Vec::new());
        for (fault, planned) in plan.faults.iter().zip(&trial.candidate.faults) {
            match fault.failpoint() {
                Some(_) if planned.aim.is_none() => assert!(fault.is_stall()),
                Some(place) => *firings.entry(place.to_string()).or_default() += fault.times,
                None if fault.spec.kind.name != "do" => others.push(fault),
                None => {}
            }
        }
        assert!(
            firings.len() >= 5 && firings.values().all(|count| *count > 1),
            "{}",
            plan.source
        );
        assert!(
            others.len() <= 1
                && others
                    .iter()
                    .all(|fault| ["kill", "power_off"].contains(&fault.spec.kind.name))
        );
        let holds_action = plan
            .faults
            .iter()
            .any(|fault| fault.spec.kind.name == "do" && fault.when.is_none());
        let foreign = if holds_action { "put" } else { "copy" };
        assert!(
            !firings.keys().any(|place| place.contains(foreign)),
            "{}",
            plan.source
        );
        let has_action = !trial.candidate.actions().is_empty();
        shapes.insert((has_action, holds_action, plan.source.contains("burst")));
    }
    let expected = [
        (false, false, false),
        (true, false, false),
        (true, true, false),
        (true, true, true),
    ];
    assert_eq!(shapes, expected.into());
}

#[test]
fn without_the_claim_of_pauses_no_run_is_a_race() {
    let mut explorer = simulated(&format!("survives: [kill, network], {DEFRAG}"));
    let runs = sweep(&mut explorer, 20, true, as_planned);
    assert!(
        runs.len() == 20
            && runs
                .iter()
                .all(|(trial, _)| trial.purpose != Purpose::Search(RACES))
    );
}

#[test]
fn a_ledger_without_the_usage_of_its_functions_continues() {
    let keys = format!("survives: [process], {DEFRAG}");
    let mut old: serde_json::Value =
        serde_json::from_str(&simulated(&keys).ledger().json()).expect("JSON");
    for event in old["events"].as_array_mut().expect("a list") {
        event[1].as_object_mut().expect("an entry").remove("usage");
    }
    let mut explorer = simulated(&keys);
    explorer.corpus.ledger = Ledger::from_json(&old.to_string()).expect("a ledger");
    let runs = sweep(&mut explorer, 10, true, as_planned);
    assert!(runs.iter().any(
        |(trial, plan)| trial.purpose == Purpose::Search(RACES) && plan.source.contains("put")
    ));
}

#[test]
fn some_runs_have_a_rhythm_with_two_actions_in_each_gap() {
    let explorer = calibrated(described(1, &format!("survives: [process], {DEFRAG}")), 1);
    let plans = Vec::from_iter(
        (1..=100).map(|number| plan_of(&explorer, &explorer.ordinary(number).expect("a trial"))),
    );
    let rhythmic = Vec::from_iter(
        plans
            .iter()
            .filter(|plan| plan.source.contains("clients: 2, burst: {of: 1,")),
    );
    assert!((5..35).contains(&rhythmic.len()), "{}", rhythmic.len());
    for plan in &rhythmic {
        let steady = Vec::from_iter(plan.source.lines().filter(|line| line.contains("rate: ")));
        assert!(
            !steady.is_empty() && steady.iter().all(|line| line.contains("mix: {read: 1}")),
            "{}",
            plan.source
        );
    }
    let repeated_actions = |plan: &Plan| {
        plan.faults
            .iter()
            .filter(|fault| fault.spec.kind.name == "do" && fault.times > 1)
            .count()
    };
    assert!(rhythmic.iter().any(|plan| repeated_actions(plan) == 2));
}

#[test]
fn a_single_server_often_recovers_on_a_slow_disk_after_new_writes_while_clients_read() {
    let explorer = calibrated(described(1, "survives: [process]"), 1);
    let mut trials = Vec::from_iter((1..=100).filter_map(|number| explorer.ordinary(number)));
    trials.retain(|trial| trial.purpose == Purpose::Search("slow recoveries"));
    assert!((30..70).contains(&trials.len()), "{}", trials.len());
    for trial in &trials {
        let plan = plan_of(&explorer, trial);
        let of_kind = |name| (plan.faults.iter()).filter(move |fault| fault.spec.kind.name == name);
        let mut healed = Duration::ZERO;
        for (slow, kill) in of_kind("slow_disk").zip(of_kind("kill")) {
            assert!(
                slow.at == kill.at && slow.lasts > kill.lasts && slow.at > healed,
                "{}",
                plan.source
            );
            healed = slow.at + slow.lasts.expect("a duration");
        }
        let mut loads = trial.candidate.loads.iter();
        assert!(
            of_kind("slow_disk").count() == 3
                && loads.any(|load| load.operations.mix == [("read", 1)] && load.rate >= 20.0),
            "{}",
            plan.source
        );
    }
}

#[test]
fn a_few_sweeps_stall_hundreds_of_functions_without_using_up_their_turns() {
    let mut explorer = simulated("survives: [process]");
    let places = Vec::from_iter((0..600).map(|number| function(&format!("get{number}"))));
    for place in &places {
        add_place(&mut explorer, place.clone(), 0, 0.0);
    }
    let runs = sweep(&mut explorer, 3, false, as_planned);
    let events = &explorer.corpus.ledger.events;
    for place in &places {
        let pair = events[place].pairs["pause"];
        assert_eq!((pair.firings, pair.turn), (1, 0), "{place}");
    }
    // No run had the action that leads to these functions.
    assert_eq!(events[&function("copy0")].firings(), 0);
    for (trial, plan) in &runs {
        let stalls = plan.faults.iter().filter(|fault| fault.is_stall());
        let total: Duration = stalls.filter_map(|fault| fault.lasts).sum();
        assert!(total < Duration::from_secs(8), "{total:?}");
        let injections = Injection::of_run(&trial.candidate, plan, &as_planned(plan), &[]);
        assert!(injections.len() < 100, "side stalls count as causes");
    }
}

#[test]
fn side_stalls_need_the_claim_of_pauses_and_keep_to_one_server_if_a_majority_is_spared() {
    let stalled = |keys: &str| {
        let runs = sweep(&mut simulated(keys), 1, false, as_planned);
        let faults = runs[0].0.candidate.faults.iter();
        BTreeSet::from_iter(faults.filter_map(|fault| match &fault.start {
            Start::When(when, _) => match &when.cause {
                Cause::Event(Event::Failpoint(_), server) => Some(server.to_string()),
                _ => None,
            },
            _ => None,
        }))
    };
    assert_eq!(stalled("survives: [kill]").len(), 0);
    assert_eq!(stalled("survives: [process]"), ["any".to_owned()].into());
    let spared = stalled("survives: {faults: [process], spare: majority}");
    assert!(spared.len() == 1 && !spared.contains("any"), "{spared:?}");
}

#[test]
fn a_function_of_the_load_leaves_an_action_that_once_ran_without_calling_it() {
    for (is_steady, belongs) in [(true, false), (false, true)] {
        let mut entry = Entry::default();
        if is_steady {
            add_call(&mut entry, 0, 4.0);
        }
        add_call(&mut entry, 1, 5.5);
        assert!(entry.usage.actions.contains("defrag"));
        add_call(&mut entry, 2, 7.0);
        assert_eq!(entry.usage.actions.contains("defrag"), belongs);
    }
}

#[test]
fn a_search_in_real_time_keeps_the_functions_of_its_ledger() {
    let mut ledger = Ledger::from_json(&simulated("").ledger().json()).expect("a ledger");
    ledger.begin_search();
    ledger.runs += 100;
    ledger.forget();
    assert!(ledger.events.contains_key(&function("put0")));
    assert!(ledger.events.keys().all(Event::is_failpoint));
}

#[test]
fn a_search_in_real_time_does_not_count_the_pairs_of_failpoints() {
    let mut in_real_time = explorer("survives: [kill, pause]");
    in_real_time
        .corpus
        .ledger
        .summarize_in(&mut in_real_time.report);
    let pairs = in_real_time.report.pairs;
    add_place(&mut in_real_time, function("put"), 0, 0.0);
    in_real_time
        .corpus
        .ledger
        .summarize_in(&mut in_real_time.report);
    assert_eq!(in_real_time.report.pairs, pairs);
}

#[test]
fn most_held_actions_keep_to_the_functions_that_their_runs_usually_reach() {
    let mut explorer = simulated(&format!("survives: [pause], {DEFRAG}"));
    let events = &mut explorer.corpus.ledger.events;
    events
        .entry(Event::Action("defrag".to_owned()))
        .or_default()
        .runs = 20;
    events.entry(function("copy0")).or_default().runs = 2;
    let runs = sweep(&mut explorer, 120, true, as_planned);
    let held = runs.iter().map(|(trial, _)| pairs(trial));
    let has = |pairs: &BTreeSet<(String, &str)>, name| {
        pairs
            .iter()
            .any(|(event, kind)| event.contains(name) && *kind == "do")
    };
    let held = Vec::from_iter(held.filter(|pairs| has(pairs, "copy")));
    let with_rare = held.iter().filter(|pairs| has(pairs, "copy0")).count();
    assert!(
        with_rare > 0 && with_rare * 2 < held.len(),
        "{with_rare} of {}",
        held.len()
    );
}
