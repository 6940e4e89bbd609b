//! Tests of the sweeps of calls, in whole searches of a modelled application.

use std::collections::BTreeSet;

use super::scheduler::explore_with;
use super::*;
use crate::explore::generate::call_sweep::CALLS;
use crate::explore::{Disruption, Ledger, observe};
use paxosctl_engine::fault::{CallPattern, CallStage, ParamValue};
use paxosctl_engine::plan::Fault;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{
    CallBatch, CallKind, CallLevel, CallLog, CallOrigin, CallOutcome,
};
use paxosctl_engine::under_test::Readiness;

/// The origin, the two hosts and the name of calls.
type Route = (CallOrigin, &'static str, &'static str, &'static str);

const STEADY: [Route; 5] = [
    (CallOrigin::Node, "s2", "s1", "SELECT orders"),
    (CallOrigin::Node, "s3", "s1", "INSERT orders"),
    (CallOrigin::Node, "s2", "pay", "POST /charge"),
    (CallOrigin::Load, "load1", "s2", "POST /orders"),
    (CallOrigin::Check, "load1", "s1", "SELECT audit"),
];
/// It follows a lost response to `POST /charge`.
const REFUND: Route = (CallOrigin::Node, "s2", "pay", "POST /refund");
/// A server makes it while it starts.
const MIGRATION: Route = (CallOrigin::Node, "s2", "s1", "CREATE orders");
/// A worker makes it once a second.
const POLL: Route = (CallOrigin::Node, "s3", "s1", "UPDATE jobs");
/// It is too rare for a series of losses.
const CLEANUP: Route = (CallOrigin::Node, "s3", "s1", "DELETE jobs");

fn application(survives: &str) -> Explorer {
    application_with("pay", survives)
}

fn application_with(sidecar: &str, survives: &str) -> Explorer {
    let plan = parse(&format!(
        "version: 1\nsystem: {{name: shop, load: ./order, checks: {{audit: ./check}}, survives: {survives}, \
         beside: {{{sidecar}: {{start: pay, ready: {{tcp: 3}}}}}}, roles: {{db: {{count: 1, start: db, ready: {{tcp: 1}}}}, \
         app: {{count: 2, tolerates: 1, after: db, start: app, ready: {{tcp: 2}}}}}}}}\n"
    ));
    Explorer::new(Subject::plan(plan), 1, None)
}

fn pattern(fault: &Fault) -> Option<&CallPattern> {
    Some(&fault.awaited_call()?.pattern)
}

fn awaits(fault: &Fault, name: &str) -> bool {
    pattern(fault).is_some_and(|pattern| pattern.name.as_deref() == Some(name))
}

fn armed_us(fault: &Fault) -> u64 {
    micros((fault.when.as_ref()).map_or(fault.at, |when| when.earliest_arming()))
}

/// The times at which the application refunds a charge.
fn refunds_us(plan: &Plan) -> Vec<u64> {
    let causes = plan.faults.iter().filter(|fault| {
        let stage = fault.awaited_call().map(|call| call.stage);
        fault.spec.kind.name == "lose"
            && awaits(fault, "POST /charge")
            && stage == Some(CallStage::Response)
    });
    causes.map(|fault| armed_us(fault) + 50_000).collect()
}

/// Each trigger fires at once, except that of a refund which no fault causes.
fn run(plan: &Plan) -> RunResult {
    let mut result = checked(plan, "audit", Outcome::Holds, "");
    let refunds_us = refunds_us(plan);
    for (row, fault) in result.faults.iter_mut().zip(&plan.faults) {
        (row.fired_at_us, row.resolved) = (armed_us(fault), vec!["s2".to_owned()]);
        row.healed_at_us = Some(row.fired_at_us + micros(fault.lasts.unwrap_or_default()));
        row.ready_us = (fault.spec.kind.name == "kill").then_some(500_000);
    }
    let fires = |fault: &Fault| {
        !awaits(fault, REFUND.3) || refunds_us.iter().any(|at_us| *at_us >= armed_us(fault))
    };
    let mut faults = plan.faults.iter();
    (result.faults).retain(|_| faults.next().is_some_and(fires));
    for fault in plan.faults.iter().filter(|fault| fault.times == 20) {
        let calls = if awaits(fault, POLL.3) {
            (micros(plan.traffic_end()) - armed_us(fault)) / 1_000_000
        } else if awaits(fault, CLEANUP.3) {
            1
        } else {
            20
        };
        let first = result
            .faults
            .iter()
            .find(|row| row.fault == fault.id)
            .cloned();
        (result.faults).extend((1..calls.min(20)).filter_map(|_| first.clone()));
    }
    result
}

/// A restart of s2, which is ready after half a second.
fn restart(at_us: u64) -> [Readiness; 2] {
    [(at_us, false), (at_us + 500_000, true)].map(|(at_us, is_ready)| Readiness {
        at_us,
        server: "s2".to_owned(),
        is_ready,
    })
}

fn vocabulary(steady: &[Route], trial: &Trial, plan: &Plan, result: &RunResult) -> Vocabulary {
    let restarts = result.faults.iter().filter(|row| row.ready_us.is_some());
    let mut restarts_us = Vec::from_iter(restarts.filter_map(|row| row.healed_at_us));
    restarts_us.sort_unstable();
    let starts_us = restarts_us.iter().copied().chain([0]);
    let times_us = || (0..micros(trial.length())).step_by(100_000);
    let calls = (steady.iter())
        .flat_map(|route| times_us().map(|at_us| (*route, at_us)))
        .chain(starts_us.map(|at_us| (MIGRATION, at_us + 100_000)))
        .chain(
            (refunds_us(plan).into_iter())
                .filter_map(|at_us| steady.contains(&STEADY[2]).then_some((REFUND, at_us))),
        );
    let mut readiness = Vec::from_iter(restarts_us.iter().copied().flat_map(restart));
    readiness.sort_by_key(|change| change.at_us);
    let mut vocabulary = observe(Path::new("no-nodes"), &[], trial, plan, result);
    vocabulary.add_calls(&call_log(calls), &plan.layout(), &readiness);
    vocabulary
}

fn call_log(calls: impl IntoIterator<Item = (Route, u64)>) -> CallLog {
    let mut log = CallLog::default();
    for ((origin, caller, callee, name), at_us) in calls {
        (log.batches).push(CallBatch::from((log.kinds.len() as u32, 1, at_us, 1, 0)));
        log.kinds.push(CallKind {
            origin,
            caller: caller.to_owned(),
            callee: callee.to_owned(),
            port: 1,
            level: CallLevel::Request,
            name: name.to_owned(),
            is_write: !name.starts_with("SELECT"),
            may_block: false,
            outcome: CallOutcome::Succeeded,
            code: None,
        });
    }
    log
}

/// Searches for ten minutes. Returns the trials with their plans.
fn search(explorer: &mut Explorer, steady: &[Route]) -> Vec<(Trial, Plan)> {
    let started = explore_with(explorer, [1, 2], 2, run, |trial, plan, result| {
        vocabulary(steady, trial, plan, result)
    });
    explorer.record_pairs();
    let with_plan = |(_, trial): (Duration, Trial)| (trial.clone(), plan_of(explorer, &trial));
    started.into_iter().map(with_plan).collect()
}

fn call_faults(runs: &[(Trial, Plan)]) -> impl Iterator<Item = (&Fault, &CallPattern)> {
    let faults = runs.iter().flat_map(|(_, plan)| &plan.faults);
    faults.filter_map(|fault| Some((fault, pattern(fault)?)))
}

#[test]
fn calls_are_swept_first_and_a_pass_has_tried_every_pair() {
    let mut explorer = application("[process, network, respond]");
    let runs = search(&mut explorer, &STEADY);
    let report = &explorer.report;
    assert_eq!(report.reasons(), [""; 0]);
    assert_eq!(runs[1].0.purpose, Purpose::Search(CALLS));
    let first = &runs[1].1.faults;
    assert!(awaits(&first[0], "INSERT orders") && awaits(&first[first.len() - 1], "SELECT orders"));
    let has_series = |(_, plan): &(Trial, Plan)| {
        (plan.faults.iter()).any(|fault| fault.times == 20 && awaits(fault, "SELECT orders"))
    };
    assert!(runs[..5].iter().any(has_series));
    let calls = report.calls.iter().map(|call| {
        assert!(call.faults.values().all(|tries| *tries > 0), "{call:?}");
        (&*call.from, &*call.to, &*call.name, call.faults.len())
    });
    assert_eq!(
        Vec::from_iter(calls),
        [
            ("app", "db", "INSERT orders", 8),
            ("app", "db", "SELECT orders", 8),
            ("app", "pay", "POST /charge", 11),
            ("app", "pay", "POST /refund", 11),
            ("clients", "app", "POST /orders", 6),
        ]
    );
    let strategies = &report.strategies;
    assert!(strategies.contains_key("long pauses") && !strategies.contains_key("lost responses"));
    for (fault, _) in call_faults(&runs) {
        if fault.spec.params.get("execute") == Some(&ParamValue::flag(true)) {
            let status = fault.spec.params.get("status");
            assert!(matches!(status, Some(ParamValue::Count(502 | 504))));
        }
    }
    let text = report.brief_text(TerminalStyle {
        width: None,
        colour: false,
    });
    for part in [
        "tried 44 of 44 known pairs of call",
        "app -> pay: POST /refund",
    ] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn an_unclaimed_kind_is_tried_once_and_alone() {
    let mut explorer = application("[pause, lose]");
    let runs = search(&mut explorer, &STEADY);
    assert_eq!(explorer.report.reasons(), [""; 0]);
    for kind in ["respond", "hold", "silence"] {
        let plans = runs
            .iter()
            .map(|(_, plan)| BTreeSet::from_iter(kinds_of(plan)));
        let with_kind = Vec::from_iter(plans.filter(|kinds| kinds.contains(kind)));
        assert_eq!(with_kind, [BTreeSet::from([kind])]);
        assert_eq!(explorer.report.kinds[kind].status, KindStatus::Unclaimed);
    }
    assert!(call_faults(&runs).all(|(fault, _)| fault.spec.kind.name != "kill"));
}

#[test]
fn a_search_that_ends_after_its_baseline_lists_the_calls_and_notes_the_untried_errors() {
    let mut explorer = application("[process, network]");
    let trial = explorer.baseline();
    let plan = plan_of(&explorer, &trial);
    explorer.learn(&trial, vocabulary(&STEADY, &trial, &plan, &run(&plan)));
    explorer.report.activity.runs = 1;
    explorer.note_missing_calls();
    assert_eq!(
        explorer.corpus.ledger.call_coverage().len(),
        4,
        "all but the check's"
    );
    assert!(
        explorer
            .report
            .notes
            .concat()
            .contains("no HTTP call was answered")
    );
}

#[test]
fn a_claim_of_respond_without_http_calls_of_servers_is_only_a_note() {
    let mut explorer = application("[process, respond]");
    let runs = search(&mut explorer, &[STEADY[1], STEADY[3]]);
    assert!(call_faults(&runs).all(|(fault, _)| fault.spec.kind.name != "respond"));
    assert_eq!(explorer.report.reasons(), [""; 0]);
    assert!(
        explorer
            .report
            .notes
            .concat()
            .contains("`respond` is claimed")
    );
}

#[test]
fn a_claimed_kind_that_took_effect_at_no_call_prevents_a_pass() {
    let mut explorer = application("[process, network]");
    search(&mut explorer, &STEADY);
    explorer.report.kind_mut("silence").effective = 0;
    assert!(explorer.report.reasons().concat().contains("`silence`"));
}

#[test]
fn with_a_spared_majority_all_faults_of_a_sweep_are_at_one_server() {
    let mut explorer = application("{faults: [process, network], spare: majority}");
    let runs = search(&mut explorer, &STEADY);
    assert!(call_faults(&runs).any(|(fault, _)| fault.spec.kind.name == "kill"));
    for run in runs.chunks(1) {
        let victims = BTreeSet::from_iter(call_faults(run).map(|(fault, pattern)| {
            let is_inbound = pattern.from.as_deref() == Some("clients");
            assert!(!is_inbound || fault.spec.nodes().is_none());
            if is_inbound {
                &pattern.to
            } else {
                &pattern.from
            }
            .as_deref()
        }));
        let victims = Vec::from_iter(victims.into_iter().flatten());
        assert!(matches!(victims[..], [] | ["s2"] | ["s3"]), "{victims:?}");
    }
}

#[test]
fn a_continued_search_begins_with_the_pairs_that_are_left() {
    let mut earlier = application("[kill, network]");
    search(&mut earlier, &STEADY[..2]);
    let ledger = Ledger::from_json(&earlier.ledger().json()).expect("a ledger");
    let mut explorer = application("[kill, pause, network]");
    explorer.inherit(vec![ledger]);
    let trial = explorer.baseline();
    let plan = plan_of(&explorer, &trial);
    explorer.learn(&trial, vocabulary(&STEADY[..2], &trial, &plan, &run(&plan)));
    let pairs = explorer.call_pairs();
    let repeated = pairs
        .iter()
        .filter(|pair| pair.is_due && pair.history.firings > 0);
    assert_eq!(repeated.count(), 3, "one pair for each kind on calls");
    for kind in ["lose", "hold", "silence"] {
        explorer.report.kind_mut(kind).effective = 1;
    }
    let pairs = explorer.call_pairs();
    let due = pairs.iter().filter(|pair| pair.is_due);
    assert_eq!(
        Vec::from_iter(due.map(|pair| (&*pair.call.name, pair.disruption))),
        ["INSERT orders", "SELECT orders"].map(|name| (name, Disruption::Pause))
    );
}

#[test]
fn a_mock_of_the_setup_is_a_callee_but_an_address_is_none() {
    let mut explorer = application("[process, network]");
    let routes = [
        (CallOrigin::Node, "s2", "load1", "POST /mail"),
        (CallOrigin::Node, "s2", "10.0.0.99", "GET /"),
        (CallOrigin::Node, "s2", "s1", CallKind::OTHER),
    ];
    search(&mut explorer, &routes);
    let [call] = &explorer.report.calls[..] else {
        panic!("{:?}", explorer.report.calls);
    };
    assert_eq!((&*call.from, &*call.to), ("app", "clients"));
    assert!(call.faults.values().all(|tries| *tries > 0), "{call:?}");
}

#[test]
fn a_continued_search_drops_the_calls_of_a_party_that_is_gone() {
    let mut earlier = application("[process, network]");
    search(&mut earlier, &STEADY);
    assert!(earlier.ledger().json().contains(r#""to":"pay""#));
    let mut explorer = application_with("billing", "[process, network]");
    explorer.inherit(vec![earlier.ledger().clone()]);
    let ledger = explorer.ledger().json();
    assert!(ledger.contains(r#""to":"db""#) && !ledger.contains(r#""to":"pay""#));
}

#[test]
fn a_named_kind_is_tested_or_noted_without_commands() {
    let explorer =
        |survives| Explorer::new(described(3, &format!("survives: {survives}")), 1, None);
    let network = explorer("[process, network]");
    assert!(!plan_of(&network, &network.baseline()).observes_calls());
    for survives in ["[process, lose, hold]", "[process, silence, respond]"] {
        let mut explorer = explorer(survives);
        let runs = search(&mut explorer, &[]);
        assert!(runs[0].1.observes_calls());
        let notes = explorer.report.notes.concat();
        assert!(notes.contains("no fault was aimed at a call"), "{notes}");
    }
}

#[test]
fn a_short_series_gets_more_time_and_prevents_no_pass() {
    let mut explorer = application("[process, network]");
    let runs = search(&mut explorer, &[POLL, CLEANUP]);
    let is_complete = |(_, plan): &(Trial, Plan)| run(plan).faults.len() >= plan.faults.len() + 19;
    assert!(runs.iter().any(is_complete));
    let tried = (explorer.report.calls.iter())
        .map(|call| (&*call.name, call.faults[&Disruption::RepeatedLoss] > 0));
    assert_eq!(Vec::from_iter(tried), [(CLEANUP.3, false), (POLL.3, true)]);
    assert!(!explorer.has_due_calls());
    assert_eq!(explorer.report.reasons(), [""; 0]);
}

#[test]
fn the_calls_of_a_start_are_not_swept_even_if_no_fault_caused_it() {
    let mut explorer = application("[process, network]");
    let (trial, mut vocabulary) = (explorer.baseline(), Vocabulary::default());
    let log = call_log([
        (MIGRATION, 600_000),
        (STEADY[3], 600_000),
        (STEADY[0], 1_100_000),
        (MIGRATION, 1_300_000),
        (MIGRATION, 2_000_000),
    ]);
    vocabulary.add_calls(
        &log,
        &plan_of(&explorer, &trial).layout(),
        &restart(1_200_000),
    );
    explorer.learn(&trial, vocabulary);
    let pairs = explorer.call_pairs();
    let names = BTreeSet::from_iter(pairs.iter().map(|pair| &*pair.call.name));
    assert_eq!(names, BTreeSet::from([STEADY[0].3]));
}
