//! Tests of rolling upgrades, and of the comparison with the previous release.

use std::cell::Cell;

use super::scheduler::explore;
use super::*;
use paxosctl_engine::fault::FaultEffect;
use paxosctl_engine::system::Release;

fn starts(plan: &Plan, release: Release) -> bool {
    plan.faults
        .iter()
        .any(|it| it.spec.effect() == FaultEffect::Upgrade(release.upgrade()))
}

fn search(previous: &str, is_violated: impl Fn(&Plan) -> bool) -> (Verdict, Vec<Origin>) {
    let subject = described(3, &format!("survives: [kill, stop], previous: {previous}"));
    let (report, _) = explore(subject, [1, 3], 4, |plan| {
        result(
            plan,
            if is_violated(plan) {
                Outcome::Violated
            } else {
                Outcome::Holds
            },
        )
    });
    (
        report.verdict(),
        report.findings.iter().map(|it| it.origin).collect(),
    )
}

#[test]
fn a_violation_counts_only_if_it_needs_the_upgrade() {
    let is_old_bug = |plan: &Plan| !plan.release.is_current() && kinds_of(plan).contains(&"kill");
    assert_eq!(search("old", |_| false), (Verdict::Pass, vec![]));
    assert_eq!(
        search("old", |plan| starts(plan, Release::Current)),
        (Verdict::Violated, vec![Origin::Upgrade])
    );
    assert_eq!(
        search("old", is_old_bug),
        (Verdict::Pass, vec![Origin::PreviousRelease])
    );
    assert_eq!(
        search("old", |plan| !plan.release.is_current()),
        (Verdict::Inconclusive, vec![Origin::PreviousRelease])
    );
    assert_eq!(
        search("old", |plan| is_old_bug(plan)
            || starts(plan, Release::Current))
        .0,
        Verdict::Violated
    );
}

#[test]
fn a_violation_that_hardly_repeats_is_neither_a_finding_nor_a_pass() {
    for (failures, expected) in [
        (1, Verdict::Inconclusive),
        (3, Verdict::Inconclusive),
        (4, Verdict::Violated),
    ] {
        let seen = Cell::new(0);
        let is_violated = |plan: &Plan| {
            starts(plan, Release::Current)
                && (seen.get() == 0 || plan.name.starts_with("comparison"))
                && seen.replace(seen.get() + 1) < failures
        };
        assert_eq!(search("old", is_violated).0, expected, "{failures}");
    }
}

#[test]
fn a_search_downgrades_only_if_that_is_allowed() {
    let downgrades =
        |plan: &Plan| starts(plan, Release::Current) && starts(plan, Release::Previous);
    assert_eq!(search("old", downgrades).0, Verdict::Pass);
    assert_eq!(
        search("{program: old, downgrade: true}", downgrades).0,
        Verdict::Violated
    );
}

#[test]
fn a_previous_release_that_does_not_start_prevents_a_pass() {
    let (report, _) = explore(
        described(3, "survives: [kill], previous: old"),
        [1, 3],
        2,
        |plan| match plan.release {
            Release::Current => holds(plan),
            Release::Previous => {
                RunResult::could_not_run(&plan.name, 1, "", "unknown flag".to_owned())
            }
        },
    );
    assert!(
        report.reasons().concat().starts_with("no rolling upgrade")
            && report.notes.concat().contains("unknown flag")
    );
}

#[test]
fn an_upgrade_after_which_writes_stop_is_repeated_until_its_limit() {
    let (report, _) = explore(
        described(3, "survives: [kill], previous: old"),
        [1, 3],
        8,
        |plan| {
            let mut result = holds(plan);
            match (
                starts(plan, Release::Current) && kinds_of(plan) == ["restart"; 3],
                plan.expect.recovered_within,
            ) {
                (true, Some(_)) => return checked(plan, "recovered", Outcome::Violated, "never"),
                (true, None) => result.faults[2].recovery_us = None,
                (false, _) => result
                    .faults
                    .iter_mut()
                    .for_each(|row| row.ready_us = Some(1000)),
            }
            result
        },
    );
    assert_eq!(
        (report.verdict(), report.evidence.upgrades),
        (Verdict::Violated, Some(0)),
        "{:?}",
        report.reasons()
    );
}

#[test]
fn a_pass_needs_a_rollback_if_downgrades_are_allowed() {
    for (is_decided, verdict) in [(true, Verdict::Pass), (false, Verdict::Inconclusive)] {
        let subject = described(
            3,
            "survives: [kill], previous: {program: old, downgrade: true}",
        );
        let (report, _) = explore(subject, [1, 3], 4, |plan| {
            let mut result = holds(plan);
            if starts(plan, Release::Previous) && !is_decided {
                result.faults.clear();
            }
            result
        });
        assert_eq!(report.verdict(), verdict);
        assert_eq!(
            report.reasons().concat().contains("no rollback"),
            !is_decided
        );
    }
}

#[test]
fn an_upgrade_that_outlasts_its_traffic_gets_more_time() {
    let (report, _) = explore(
        described(3, "survives: [kill], previous: old"),
        [1, 3],
        4,
        |plan| {
            let mut result = holds(plan);
            if !plan.release.is_current() && plan.traffic[0].ends() < Duration::from_secs(45) {
                result.faults.truncate(2);
            }
            result
        },
    );
    assert_eq!(report.evidence.upgrades, Some(1));
}
