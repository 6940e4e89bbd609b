//! Tests of which runs count as deciding a check under faults.

use super::*;

#[test]
fn only_a_run_with_an_effective_fault_decides_a_check() {
    for (took_effect, outcome, expected) in [
        (true, Outcome::Holds, Verdict::Pass),
        (false, Outcome::Holds, Verdict::Inconclusive),
        (true, Outcome::Inconclusive, Verdict::Inconclusive),
        (true, Outcome::NotJudged, Verdict::Inconclusive),
    ] {
        let mut explorer = calibrated(described(3, "survives: [kill]"), 1);
        record_search(&mut explorer, 5, |plan| result(plan, Outcome::Holds));
        assert_eq!(explorer.report.verdict(), Verdict::Pass);

        // The run without faults shows that `stale` applies.
        let baseline = explorer.baseline();
        record(&mut explorer, &baseline, |plan| {
            checked(plan, "stale", Outcome::Holds, "")
        });
        assert_eq!(explorer.report.verdict(), Verdict::Inconclusive);

        record_search(&mut explorer, 1, |plan| {
            let mut result = checked(plan, "stale", outcome, "");
            for row in &mut result.faults {
                row.bit = took_effect;
            }
            result
        });
        assert_eq!(
            explorer.report.verdict(),
            expected,
            "{took_effect} {outcome:?}"
        );
    }
}

#[test]
fn the_reason_for_an_undecided_check_says_whether_it_met_faults() {
    let mut explorer = calibrated(described(3, "survives: [kill]"), 1);
    record_search(&mut explorer, 5, |plan| result(plan, Outcome::Holds));
    for (trial, expected) in [
        (explorer.baseline(), "`stale`; inconclusive without faults"),
        (alone(&explorer, "kill"), "`stale`; inconclusive in 1 run"),
    ] {
        record(&mut explorer, &trial, |plan| {
            checked(plan, "stale", Outcome::Inconclusive, "")
        });
        let reasons = explorer.report.reasons().concat();
        assert!(reasons.contains(expected), "{reasons}");
    }
}

#[test]
fn growth_from_one_member_needs_a_run_with_evidence_of_a_join() {
    let keys = "survives: [kill], do: {add: {run: join, membership: add, safe: any}}";
    let mut explorer = calibrated(described(3, keys), 1);
    let trials = Vec::from_iter((1..60).filter_map(|number| explorer.search(number)));
    let (growths, others): (Vec<_>, Vec<_>) =
        (trials.iter()).partition(|trial| trial.candidate.members == Some(1));
    let settled = |outcome| {
        move |plan: &Plan| {
            let mut result = holds(plan);
            (result.checks).extend(checked(plan, "settled", outcome, "").checks);
            result
        }
    };
    for trial in others {
        record(&mut explorer, trial, settled(Outcome::Holds));
    }
    record(&mut explorer, growths[0], settled(Outcome::Inconclusive));
    let reasons = explorer.report.reasons().concat();
    assert!(reasons.contains("`add` decided `settled`"), "{reasons}");

    let next = explorer.search(100).expect("a proposal");
    assert_eq!(next.candidate.members, Some(1));
    let last = next.candidate.faults.last().expect("faults");
    assert_eq!(last.spec.to_string(), "kill s1");
    record(&mut explorer, &next, settled(Outcome::Holds));
    assert_eq!(explorer.report.verdict(), Verdict::Pass);
}
