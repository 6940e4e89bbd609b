//! Tests of searches that require an event.

use super::scheduler::explore;
use super::*;
use paxosctl_engine::report::TerminalStyle;

#[test]
fn a_required_event_must_occur_in_a_decided_run_of_the_current_release_under_claimed_faults() {
    type Occurs = fn(&Plan) -> bool;
    let cases: [(Occurs, Outcome, Verdict); 6] = [
        (|plan| plan.name == "run-1", Outcome::Holds, Verdict::Pass),
        (
            |plan| plan.name == "run-1",
            Outcome::Inconclusive,
            Verdict::Inconclusive,
        ),
        (
            |plan| plan.name == "run-1",
            Outcome::Violated,
            Verdict::Violated,
        ),
        (
            |plan| kinds_of(plan).contains(&"pause"),
            Outcome::Holds,
            Verdict::Inconclusive,
        ),
        (
            |plan| !plan.release.is_current(),
            Outcome::Holds,
            Verdict::Inconclusive,
        ),
        (|_| false, Outcome::Holds, Verdict::Inconclusive),
    ];
    for (occurs, outcome, verdict) in cases {
        let subject = described(
            3,
            "survives: [kill], previous: old, events: {restored: restored, other: other}, require: [restored]",
        );
        let (report, started) = explore(subject, [1, 3], 2, |plan| {
            assert!(plan.required_events().is_empty());
            match occurs(plan) {
                true => RunResult {
                    events: [("restored".to_owned(), 1)].into(),
                    ..result(plan, outcome)
                },
                false => holds(plan),
            }
        });
        let report = Exploration::from_json(&report.json()).expect("a report");
        assert_eq!(report.verdict(), verdict, "{:?}", report.reasons());
        assert_eq!(
            report.reasons().concat().contains("`restored`"),
            verdict == Verdict::Inconclusive
        );
        let searches = started.iter().filter(|it| it.1.is_search());
        let first = Vec::from_iter(searches.take(2).map(|it| it.1.purpose));
        assert_eq!(first, ["survey", "outage"].map(Purpose::Search));
    }
}

#[test]
fn another_run_replaces_a_proposal_that_does_not_fit() {
    let explorer = Explorer::new(
        described(3, "events: {restored: restored}, require: [restored]"),
        1,
        None,
    );
    for fits in [true, false] {
        let trial = explorer
            .search_with(1, Source::Generator, Limits::default(), &|_| fits)
            .expect("a trial");
        assert_eq!(trial.need.is_some(), fits);
    }
}

#[test]
fn a_named_event_has_no_row_beside_the_line_that_it_begins() {
    let mut report = calibrated(described(3, "events: {restored: restored}"), 1).report;
    let named = report.activity.named["restored"].definition.clone();
    let line = named.replace("restored", "restored a snapshot");
    let rows = |report: &Exploration| {
        let text = report.text(TerminalStyle {
            width: Some(120),
            colour: false,
        });
        text.matches("`restored").count()
    };
    let before = rows(&report);
    for event in [named, line] {
        report.activity.add_run([(event, false)].into());
        assert_eq!(rows(&report), before + 1);
    }
}
