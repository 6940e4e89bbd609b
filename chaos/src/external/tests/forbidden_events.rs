//! Tests of the check `forbidden-events`, and of panics that are not forbidden.

use std::path::Path;

use super::{SyntheticRun, outcome, synthetic_run};
use crate::plan::{Plan, emit, parse};
use crate::saved::record::Occurrence;
use crate::saved::result::{FailureSignature, Outcome, PanicTally, Verdict};
use crate::system::Claim;
use crate::workload::Model;

const CHECK: &str = "forbidden-events";
const PANIC: &str = "thread 'flush' (5) panicked at src/log.rs:7:27: gap at 12 <b>\u{1b}[2J";

fn plan(keys: &str) -> Result<Plan, String> {
    let text = format!("version: 1\ncluster: {{servers: 3}}\n{keys}");
    parse(Path::new("plan.yaml"), &text).map_err(|errors| errors.to_string())
}

fn run(keys: &str) -> SyntheticRun {
    let script = "ann 10..20 add 1\nbob 30..40 read [1]\nbob 1010..1020 read [1]";
    let mut run = synthetic_run(Model::Set, Claim::Linearizable, script);
    run.plan.events = plan(&format!("system: etcd\n{keys}"))
        .expect("a plan")
        .events;
    run
}

fn occurrence(event: &str, text: &str) -> Occurrence {
    Occurrence {
        event: event.to_owned(),
        server: "s2".to_owned(),
        at_us: 500_000,
        count: 2,
        text: text.to_owned(),
    }
}

#[test]
fn a_panic_that_is_not_forbidden_is_shown_as_text() {
    let mut run = run("");
    run.circumstances.panics.push(occurrence("panic", PANIC));
    let result = run.check();
    assert_eq!(
        (result.verdict, outcome(&result, CHECK)),
        (Verdict::Pass, None)
    );
    let mut tally = PanicTally::default();
    tally.add(&result);
    assert!(
        tally
            .summary()
            .expect("a panic")
            .starts_with("in 1 passing run; with seed 7, s2")
    );
    for report in [result.markdown(), result.html(None, None)] {
        assert!(
            report.contains("s2 panicked 2 times") && report.contains("gap at 12"),
            "{report}"
        );
        assert!(
            !report.contains("12 <b>") && !report.contains('\u{1b}'),
            "{report}"
        );
    }
}

#[test]
fn panics_are_one_failure_unless_their_places_or_words_differ() {
    let signature = |text: &str| {
        let mut run = run("forbid: panic");
        run.circumstances.panics.push(occurrence("panic", text));
        FailureSignature::of_run(&run.check(), Some(CHECK)).expect("a violation")
    };
    assert_eq!(
        signature(PANIC),
        signature(&PANIC.replace("12", "9").replace("flush", "main"))
    );
    assert_ne!(signature(PANIC), signature(&PANIC.replace(":7:", ":8:")));
    assert_ne!(signature(PANIC), signature(&PANIC.replace("gap", "loop")));
}

#[test]
fn only_a_forbidden_event_violates_the_check() {
    let mut run = run("events: {reset: wiped}\nforbid: [reset]");
    run.circumstances.panics.push(occurrence("panic", PANIC));
    assert_eq!(outcome(&run.check(), CHECK), Some(Outcome::Holds));
    run.circumstances
        .forbidden
        .push(occurrence("reset", "log wiped"));
    let signature = FailureSignature::of_run(&run.check(), None).expect("a violation");
    assert_eq!(signature.to_string(), "forbidden-events: reset");
}

#[test]
fn an_event_that_could_not_be_observed_is_not_absent() {
    for definition in ["{calls: reset}", "{removes: wal}", "wiped"] {
        let mut run = run(&format!("events: {{reset: {definition}}}\nforbid: [reset]"));
        if definition == "wiped" {
            run.circumstances.truncated_logs.push("s1".to_owned());
        }
        assert_eq!(
            outcome(&run.check(), CHECK),
            Some(Outcome::Inconclusive),
            "{definition}"
        );
        run.circumstances.truncated_logs.clear();
        run.circumstances.events.insert("reset".to_owned(), 0);
        assert_eq!(
            outcome(&run.check(), CHECK),
            Some(Outcome::Holds),
            "{definition}"
        );
    }
}

#[test]
fn a_plan_adds_to_the_description_s_list_or_waives_it() {
    let system = "system: {version: 1, name: kv, servers: {start: kv, ready: {tcp: 1}}, clients: {speaks: redis}, \
                  workloads: [set], events: {reset: wiped}, forbid: [panic]}";
    for (keys, expected) in [
        ("", "panic"),
        ("forbid: reset", "panic reset"),
        ("forbid: []", ""),
    ] {
        let written = plan(&format!("{system}\n{keys}")).expect("a plan");
        let emitted = parse(Path::new("plan.yaml"), &emit::yaml(&written)).expect("a plan");
        let stored = serde_json::to_string(&written).expect("JSON");
        for plan in [
            written,
            emitted,
            serde_json::from_str(&stored).expect("a plan"),
        ] {
            let names = Vec::from_iter(plan.forbidden_events().into_keys().cloned());
            assert_eq!(names.join(" "), expected);
        }
    }
}

#[test]
fn invalid_lists_are_refused() {
    for (keys, error) in [
        ("system: etcd\nforbid: [panik]", "no event is named `panik`"),
        (
            "system: etcd\nforbid: snapshot-saved\nrequire: snapshot-saved",
            "both required and forbidden",
        ),
        ("forbid: panic", "the chat does not support `forbid`"),
    ] {
        assert!(plan(keys).expect_err(keys).contains(error), "{keys}");
    }
}
