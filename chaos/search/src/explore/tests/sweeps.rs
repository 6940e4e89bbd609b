//! Tests of sweeps, and of the order in which they try the pairs of an event and a fault.

use std::collections::BTreeSet;

use super::claims::{as_planned, learn_from};
use super::*;
use crate::explore::corpus::event::Event;
use crate::explore::corpus::ledger::Pair;
use crate::explore::corpus::{NAMED_INTEREST, Progress};
use paxosctl_engine::fault::NodeSelector;
use paxosctl_engine::plan::{Arming, Failpoint, TriggerEvent};

pub(super) const LEADER: &str = "leader: {run: probe}";

/// An explorer whose survey has run. Its events are those of [`learn_from`].
pub(super) fn surveyed(mut explorer: Explorer) -> Explorer {
    explorer.profile.has_disks = Some(true);
    for name in ["survey-1", "survey-2"] {
        let trial = explorer
            .profile
            .survey(name.to_owned(), &Limits::default())
            .expect("a survey");
        let plan = plan_of(&explorer, &trial);
        learn_from(&mut explorer, &trial, &plan, &as_planned(&plan));
    }
    explorer
}

pub(super) fn explorer(keys: &str) -> Explorer {
    surveyed(Explorer::new(described(3, keys), 1, Some(FAILOVER)))
}

/// Runs sweeps with the results that `make` gives them, without learning further events.
pub(super) fn sweep(
    explorer: &mut Explorer,
    runs: u64,
    at_failpoints: bool,
    make: impl Fn(&Plan) -> RunResult,
) -> Vec<(Trial, Plan)> {
    let run = |number| {
        let trial = explorer.sweep(format!("run-{number}"), at_failpoints, &Limits::default())?;
        let plan = plan_of(explorer, &trial);
        explorer.corpus.note_start(&trial);
        explorer.record(&trial, &plan, &make(&plan), trial.length(), false);
        explorer.corpus.note_end(&trial);
        Some((trial, plan))
    };
    (1..=runs).filter_map(run).collect()
}

pub(super) fn pairs(trial: &Trial) -> BTreeSet<(String, &'static str)> {
    trial
        .candidate
        .aims()
        .map(|(_, aim)| (aim.event.to_string(), aim.kind.name))
        .collect()
}

fn simulated(survives: &str) -> Explorer {
    let mut subject = described(3, &format!("survives: {survives}"));
    subject.is_simulated = true;
    surveyed(Explorer::new(subject, 1, Some(FAILOVER)))
}

#[test]
fn every_claimed_kind_meets_every_event_and_the_crashes_pauses_partitions_and_resets_come_first() {
    let keys = format!(
        "{LEADER}, survives: [process, network, power], do: {{defrag: {{run: a, safe: any}}}}"
    );
    let mut explorer = explorer(&keys);
    let runs = sweep(&mut explorer, 90, false, as_planned);
    let first = BTreeSet::from_iter(
        runs[..6]
            .iter()
            .flat_map(|(trial, _)| pairs(trial))
            .map(|(_, kind)| kind),
    );
    assert!(
        first.len() >= 4
            && first.is_subset(&["kill", "partition", "pause", "power_off", "reset"].into()),
        "{first:?}"
    );
    let all = BTreeSet::from_iter(runs.iter().flat_map(|(trial, _)| pairs(trial)));
    for event in [
        "syncs `wal`",
        "writes `after-kill`",
        "writes `after-partition`",
        "runs `defrag`",
        "becomes ready again",
    ] {
        for kind in &explorer.profile.kinds {
            assert!(
                all.contains(&(event.to_owned(), kind.name)),
                "{kind} at {event}"
            );
        }
    }
    explorer.record_pairs();
    let counts = explorer.report.pairs.expect("pairs");
    assert_eq!(
        (counts.tried, counts.known),
        (all.len() as u64, all.len() as u64)
    );
}

#[test]
fn a_kind_joins_the_sweeps_by_its_declaration_alone() {
    let kinds = [
        "fail_read",
        "fail_write",
        "hang_disk",
        "new_address",
        "fail_lookup",
        "stale_lookup",
        "clock",
        "wipe",
    ];
    let mut explorer = explorer(&format!("survives: [kill, {}]", kinds.join(", ")));
    let runs = sweep(&mut explorer, 30, false, as_planned);
    let triggered = runs
        .iter()
        .flat_map(|(_, plan)| &plan.faults)
        .filter(|fault| fault.spec.on.uses_trigger());
    let triggered = BTreeSet::from_iter(triggered.map(|fault| fault.spec.kind.name));
    assert!(
        kinds.iter().all(|kind| triggered.contains(kind)),
        "{triggered:?}"
    );
}

#[test]
fn an_aim_is_armed_from_the_start_of_its_stimulus_until_the_end_of_its_episode() {
    let mut explorer = explorer("survives: [kill, partition, reset]");
    let mut checked = 0;
    for (trial, plan) in sweep(&mut explorer, 12, false, as_planned) {
        for (position, aim) in trial.candidate.aims() {
            let Event::File(_, file) = &aim.event else {
                continue;
            };
            let Some(cause) = file.strip_prefix("after-") else {
                continue;
            };
            let trigger = plan.faults[position].when.as_ref().expect("a trigger");
            let (Some(Arming::Time(from)), Some(until)) = (&trigger.from, trigger.until) else {
                panic!("{trigger}")
            };
            let timed = plan
                .faults
                .iter()
                .filter(|fault| fault.when.is_none() && (*from..until).contains(&fault.at));
            let stimulus = Vec::from_iter(timed.map(|fault| {
                (
                    fault.spec.kind.name,
                    fault.at,
                    fault.at + fault.lasts.expect("healed") < until,
                )
            }));
            assert_eq!(stimulus, [(cause, *from, true)], "{}", plan.source);
            checked += 1;
        }
    }
    assert!(checked >= 6, "{checked}");
}

#[test]
fn a_pair_that_was_violated_or_in_vain_waits_for_all_others() {
    let never_fired = |plan: &Plan| {
        let mut result = as_planned(plan);
        result
            .faults
            .iter_mut()
            .for_each(|row| (row.bit, row.resolved) = (false, Vec::new()));
        result
    };
    let without_effect = |plan: &Plan| {
        let mut result = as_planned(plan);
        result.faults.iter_mut().for_each(|row| row.bit = false);
        result
    };
    let violated = |plan: &Plan| RunResult {
        faults: as_planned(plan).faults,
        ..result(plan, Outcome::Violated)
    };
    let outcomes: [&dyn Fn(&Plan) -> RunResult; 3] = [&never_fired, &without_effect, &violated];
    for outcome in outcomes {
        let mut explorer = explorer("survives: [kill, pause, partition, reset]");
        let deferred = pairs(&sweep(&mut explorer, 1, false, outcome)[0].0);
        let mut others = BTreeSet::new();
        for (trial, _) in sweep(&mut explorer, 40, false, as_planned) {
            if !pairs(&trial).is_disjoint(&deferred) {
                break;
            }
            others.extend(pairs(&trial));
        }
        // Four events, and four kinds.
        assert_eq!(
            others.len() + deferred.len(),
            16,
            "{deferred:?} before some of the others: {others:?}"
        );
        assert!(explorer.profile.kinds.len() == 4);
    }
}

#[test]
fn a_fault_meets_the_server_that_becomes_ready_again() {
    let mut explorer = explorer(&format!("{LEADER}, survives: [kill, pause]"));
    let mut checked = 0;
    for (trial, plan) in sweep(&mut explorer, 8, false, as_planned) {
        for (position, _) in trial
            .candidate
            .aims()
            .filter(|(_, aim)| aim.event == Event::Ready)
        {
            let trigger = plan.faults[position].when.as_ref().expect("a trigger");
            let TriggerEvent::Ready(Some(server)) = trigger.event else {
                panic!("{trigger}")
            };
            let mut timed = plan.faults.iter().filter(|fault| fault.when.is_none());
            let restart = timed.find(|fault| fault.at == trigger.earliest_arming());
            assert_eq!(
                restart.expect("a stimulus").spec.to_string(),
                format!("kill {server}")
            );
            checked += 1;
        }
    }
    assert!(checked >= 2, "{checked}");
}

#[test]
fn each_episode_repeats_a_named_event_unless_that_was_violated() {
    let file = |name: &str| Event::File("writes".to_owned(), name.to_owned());
    for (interest, was_violated, is_repeated) in [
        (NAMED_INTEREST, false, true),
        (NAMED_INTEREST, true, false),
        (NAMED_INTEREST / 2.0, false, false),
    ] {
        let mut explorer = explorer("survives: [kill, reset]");
        let events = &mut explorer.corpus.ledger.events;
        let mut entry = events[&file("after-kill")].clone();
        // Simultaneous events need an episode each.
        *events = (0..9)
            .map(|number| (file(&format!("f{number}")), entry.clone()))
            .collect();
        entry.stimuli.iter_mut().for_each(|it| it.moment.1 += 1.0);
        entry.interest = interest;
        let pair = Pair {
            turn: 1,
            firings: 0,
            misses: 0,
            is_deferred: true,
            was_violated,
        };
        entry.pairs.insert("reset".to_owned(), pair);
        events.insert(file("named"), entry);
        explorer
            .corpus
            .ledger
            .sweeps
            .insert("kill".to_owned(), [99, 0]);
        let (trial, _) = sweep(&mut explorer, 1, false, as_planned).remove(0);
        let (named, others): (Vec<_>, Vec<_>) =
            (trial.candidate.aims()).partition(|(_, aim)| aim.event == file("named"));
        assert!(others.len() > 2, "{}", trial.body());
        assert_eq!(named.len(), if is_repeated { others.len() } else { 0 });
    }
}

#[test]
fn a_sweep_that_restarts_nothing_at_its_events_ends_with_a_named_event() {
    let mut explorer = explorer("survives: [kill, partition, reset]");
    let named = Event::File("writes".to_owned(), "after-partition".to_owned());
    let entry = explorer.corpus.ledger.events.get_mut(&named);
    entry.expect("surveyed").interest = NAMED_INTEREST;
    let mut checked = 0;
    for (trial, _) in sweep(&mut explorer, 20, false, as_planned) {
        let aims = Vec::from_iter(trial.candidate.aims().map(|(_, aim)| aim));
        if aims[0].kind.name != "kill" && !aims[0].stimulus.faults.is_empty() {
            let last_episode = aims.iter().rev().take_while(|aim| {
                let stimulus = aim.stimulus.faults.first();
                stimulus.is_some_and(|fault| fault.kind == "partition")
            });
            let events = Vec::from_iter(last_episode.map(|aim| &aim.event));
            assert!(events.contains(&&named), "{}", trial.body());
            checked += 1;
        }
    }
    assert!(checked >= 6, "{checked}");
}

#[test]
fn concurrent_sweeps_begin_with_different_events() {
    let mut explorer = explorer("survives: [kill, pause, partition, reset]");
    let events = &mut explorer.corpus.ledger.events;
    let entry = events[&Event::File("writes".to_owned(), "after-kill".to_owned())].clone();
    *events = (0..300)
        .map(|number| {
            let mut entry = entry.clone();
            entry.interest = if number < 3 { 8.0 } else { 1.0 };
            let event = Event::File("writes".to_owned(), format!("f{number}"));
            (event, entry)
        })
        .collect();
    let mut aimed = BTreeSet::new();
    for number in 1..=4 {
        let trial = explorer.sweep(format!("run-{number}"), false, &Limits::default());
        let trial = trial.expect("a sweep");
        explorer.corpus.note_start(&trial);
        for (event, _) in pairs(&trial) {
            assert!(aimed.insert(event.clone()), "{event} in run {number}");
        }
    }
    assert!(aimed.len() >= 8, "{aimed:?}");
}

#[test]
fn an_event_of_the_load_is_also_tried_on_a_server_that_recovers() {
    let mut explorer = explorer(&format!("{LEADER}, survives: [kill]"));
    let events = &mut explorer.corpus.ledger.events;
    let recovery = events[&Event::File("writes".to_owned(), "after-kill".to_owned())].clone();
    let wal = Event::File("syncs".to_owned(), "wal".to_owned());
    events.retain(|event, _| *event == wal);
    let stimuli = &mut events.get_mut(&wal).expect("surveyed").stimuli;
    stimuli.truncate(1);
    stimuli.extend(recovery.stimuli);
    let runs = sweep(&mut explorer, 2, false, as_planned);
    let triggers = Vec::from_iter(runs.iter().map(|(trial, plan)| {
        let (position, _) = trial.candidate.aims().next().expect("an aim");
        let trigger = plan.faults[position].when.as_ref().expect("a trigger");
        trigger.to_string()
    }));
    let restart = runs[1]
        .1
        .faults
        .iter()
        .find(|fault| fault.spec.kind.name == "kill");
    let restarted = restart.expect("a stimulus").spec.on.to_string();
    assert!(triggers[0].contains("any"), "{triggers:?}");
    assert!(
        restarted.starts_with('s') && triggers[1].contains(&restarted),
        "{triggers:?}"
    );
}

#[test]
fn an_action_meets_one_crash_each_time_it_runs() {
    let mut explorer = explorer("survives: [kill], do: {defrag: {run: a, safe: any}}");
    let mut checked = 0;
    for (trial, plan) in sweep(&mut explorer, 12, false, as_planned) {
        let aims = trial.candidate.aims();
        let crashes = aims
            .filter(|(_, aim)| aim.stimulus.action().is_some())
            .count();
        let actions = plan
            .faults
            .iter()
            .filter(|fault| fault.spec.kind.name == "do");
        assert!(crashes <= actions.count(), "{}", plan.source);
        checked += crashes;
    }
    assert!(checked >= 4, "{checked}");
}

#[test]
fn any_claim_has_a_survey() {
    for (claim, pairs) in [("pause", 2), ("stop", 3), ("delay", 1)] {
        let mut explorer = explorer(&format!("survives: [{claim}]"));
        explorer.record_pairs();
        let known = explorer.report.pairs.map(|counts| counts.known);
        assert_eq!(known, Some(pairs), "{claim}");
    }
}

#[test]
fn aims_without_an_effect_do_not_prevent_a_pass() {
    let mut explorer = explorer("survives: [kill, pause, partition, reset]");
    sweep(&mut explorer, 4, false, as_planned);
    explorer.report.ending = Ending::Complete;
    assert_eq!(explorer.report.reasons(), [""; 0]);
    sweep(&mut explorer, 80, false, |plan| {
        let mut result = as_planned(plan);
        let is_aimed = |row: &&mut FaultRow| {
            plan.faults.iter().any(|fault| {
                fault.id == row.fault && fault.when.as_ref().is_some_and(|when| when.from.is_some())
            })
        };
        result
            .faults
            .iter_mut()
            .filter(is_aimed)
            .for_each(|row| row.bit = false);
        result
    });
    assert!(explorer.report.reach.idle_faults > 80 && explorer.report.reach.idle_sweeps > 0);
    assert_eq!(explorer.report.reasons(), [""; 0]);
}

#[test]
fn a_pass_says_how_far_it_got() {
    let mut explorer = explorer("survives: [kill, pause, partition, reset]");
    let tried = BTreeSet::from_iter(
        sweep(&mut explorer, 3, false, as_planned)
            .iter()
            .flat_map(|(trial, _)| pairs(trial)),
    )
    .len() as u64;
    explorer.record_pairs();
    (explorer.report.ending, explorer.report.duration_us) = (Ending::Complete, tried * 60_000_000);
    let text = explorer.report.text(TerminalStyle {
        width: Some(200),
        colour: false,
    });
    let (_, verdict) = text.split_once("\nPASS").expect(&text);
    let expected = format!(
        "tried {tried} of 16 known pairs of event and fault; the rest would take about {} minutes",
        16 - tried
    );
    assert!(
        verdict.contains(&expected) && explorer.report.markdown().contains(&expected),
        "{verdict}"
    );
}

#[test]
fn the_sweeps_reach_each_event_before_they_exhaust_the_pairs() {
    let mut explorer = explorer("survives: [kill, pause, partition, reset]");
    let mut stages = Vec::new();
    for _ in 0..12 {
        stages.push(explorer.corpus.progress(&explorer.profile.kinds));
        sweep(&mut explorer, 1, false, as_planned);
    }
    stages.dedup();
    assert_eq!(
        stages,
        [
            Progress::UnmetEvents,
            Progress::UntriedPairs,
            Progress::Covered
        ]
    );
}

#[test]
fn shards_divide_the_pairs() {
    let shards = [1, 2].map(|number| {
        let mut explorer = explorer("");
        explorer.report.shard = Some([number, 2]);
        BTreeSet::from_iter(
            sweep(&mut explorer, 8, false, as_planned)
                .iter()
                .flat_map(|(trial, _)| pairs(trial)),
        )
    });
    assert!(
        shards.iter().all(|pairs| pairs.len() >= 5) && shards[0].is_disjoint(&shards[1]),
        "{shards:?}"
    );
}

#[test]
fn a_failpoint_stalls_its_thread_only_if_pauses_are_claimed() {
    let cases: [(&str, &[&str], bool); 4] = [
        ("[pause, partition]", &["stall"], false),
        ("[partition]", &["partition"], false),
        ("[kill]", &["kill"], false),
        ("[kill, pause]", &["kill", "stall"], true),
    ];
    for (survives, kinds, has_delays) in cases {
        let runs = sweep(&mut simulated(survives), 60, true, as_planned);
        let faults = Vec::from_iter(
            runs.iter()
                .flat_map(|(_, plan)| &plan.faults)
                .filter(|fault| fault.failpoint().is_some()),
        );
        assert_eq!(
            Vec::from_iter(BTreeSet::from_iter(
                faults.iter().map(|fault| fault.spec.kind.name)
            )),
            kinds
        );
        assert_eq!(
            faults.iter().any(|fault| !fault.at.is_zero()),
            has_delays,
            "{survives}"
        );
        assert!(
            faults
                .iter()
                .any(|fault| fault.failpoint() == Some(&Failpoint::ClockRead))
        );
    }
}

#[test]
fn a_function_of_the_recovery_gets_the_fault_that_led_to_it() {
    let runs = sweep(&mut simulated("[kill]"), 30, true, as_planned);
    let (recovery, others): (Vec<_>, Vec<_>) = runs
        .iter()
        .map(|(_, plan)| plan)
        .partition(|plan| plan.source.contains("calls: {any: \"kill\"}"));
    assert!(
        !recovery.is_empty()
            && recovery.iter().all(
                |plan| plan.faults[0].when.is_none() && plan.faults[0].spec.kind.name == "kill"
            )
    );
    assert!(others.iter().any(|plan| plan.source.contains("\"apply\"")));
}

#[test]
fn a_partition_without_sides_is_not_repeated() {
    let mut explorer = explorer("survives: [partition]");
    let entries = explorer.corpus.ledger.events.values_mut();
    let faults = entries
        .flat_map(|entry| &mut entry.stimuli)
        .flat_map(|stimulus| &mut stimulus.faults);
    assert!(
        faults
            .map(|fault| fault.target = NodeSelector::Servers)
            .count()
            > 0
    );
    for (trial, _) in sweep(&mut explorer, 5, false, as_planned) {
        assert!(
            trial
                .candidate
                .aims()
                .all(|(_, aim)| aim.stimulus.faults.is_empty())
        );
    }
}

#[test]
fn the_pairs_of_a_sweep_that_cannot_start_move_to_the_back() {
    let mut explorer = explorer(LEADER);
    let trial = explorer.sweep("run-1".to_owned(), false, &Limits::default());
    let trial = trial.expect("a sweep");
    explorer.record_failure(&trial, "invalid");
    let (_, aim) = trial.candidate.aims().next().expect("an aim");
    assert!(explorer.ledger().events[&aim.event].pairs[aim.kind.name].is_deferred);
}
