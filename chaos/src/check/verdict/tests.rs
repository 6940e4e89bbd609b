//! Properties of the verdict, on generated checks, disturbances and gaps.

use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use super::*;
use crate::saved::result::Conclusion;

const CHECKS: [CheckId; 4] = [
    CheckId::Lost,
    CheckId::Settled,
    CheckId::Acked,
    CheckId::FaultsBit,
];
const REASONS: [ReasonCode; 3] = [
    ReasonCode::Deviation,
    ReasonCode::Starved,
    ReasonCode::NothingCompared,
];

/// A disturbance of one check, and whether it spares an expected violation.
type Excuse = (CheckId, ReasonCode, bool);

#[derive(Debug, Clone)]
struct Inputs {
    conclusions: Vec<(CheckId, Conclusion)>,
    excuses: Vec<Excuse>,
    gaps: Vec<EvidenceGap>,
    ending: Ending,
    expected: Vec<CheckId>,
}

impl Inputs {
    fn of(conclusions: &[(CheckId, Conclusion)]) -> Inputs {
        Inputs {
            conclusions: conclusions.to_vec(),
            excuses: Vec::new(),
            gaps: Vec::new(),
            ending: Ending::Complete,
            expected: Vec::new(),
        }
    }

    fn decide(&self) -> RunResult {
        let report = |&(check, conclusion): &(CheckId, Conclusion)| {
            CheckResult::new(check, conclusion, String::new()).into()
        };
        let disturbance = |&(covered, reason, spares_expected): &Excuse| {
            let explain = move |check: &CheckResult| {
                (check.id() == covered).then(|| format!("{spares_expected}"))
            };
            let disturbance = Disturbance::new(reason, explain);
            if spares_expected {
                disturbance.sparing_expected()
            } else {
                disturbance
            }
        };
        let case = Case {
            reports: self.conclusions.iter().map(report).collect(),
            disturbances: self.excuses.iter().map(disturbance).collect(),
            gaps: self.gaps.clone(),
            ending: self.ending.clone(),
            ..Case::default()
        };
        let expect = Expect {
            violated: self
                .expected
                .iter()
                .map(|check| check.name().to_owned())
                .collect(),
            ..Expect::default()
        };
        decide(&case, &expect).into_result(RunResult::could_not_run("plan", 1, "", String::new()))
    }
}

fn gap(check: CheckId, reason: ReasonCode, relevance: Relevance) -> EvidenceGap {
    EvidenceGap {
        check,
        reason,
        text: format!("{relevance:?}"),
        relevance,
    }
}

fn inputs() -> impl Strategy<Value = Inputs> {
    use Relevance::{Always, IfChecksAreVacuous, IfChecksPass, IfNothingElse};
    let (check, reason) = (|| select(&CHECKS[..]), || select(&REASONS[..]));
    let conclusion = prop_oneof![
        4 => Just(Conclusion::Holds),
        1 => Just(Conclusion::Skipped),
        2 => Just(Conclusion::Violated),
        1 => reason().prop_map(Conclusion::Inconclusive),
    ];
    let relevance = select(vec![
        Always,
        IfChecksAreVacuous,
        IfChecksPass,
        IfNothingElse,
    ]);
    let gaps = (check(), reason(), relevance)
        .prop_map(|(check, reason, relevance)| gap(check, reason, relevance));
    let ending = prop_oneof![
        6 => Just(Ending::Complete),
        1 => select(vec![Ending::CutShort, Ending::NotRun, Ending::Interrupted { progress: None }]),
    ];
    let parts = (
        prop::collection::vec(conclusion, CHECKS.len()),
        prop::collection::vec((check(), reason(), any::<bool>()), 0..5),
        prop::collection::vec(gaps, 0..3),
        ending,
        subsequence(CHECKS.to_vec(), 0..3),
    );
    parts.prop_map(|(conclusions, excuses, gaps, ending, expected)| Inputs {
        conclusions: CHECKS.into_iter().zip(conclusions).collect(),
        excuses,
        gaps,
        ending,
        expected,
    })
}

proptest! {
    #![proptest_config(test_settings::seeded(2_000))]

    #[test]
    fn the_order_of_the_inputs_does_not_matter(inputs in inputs()) {
        let (result, mut reversed) = (inputs.decide(), inputs);
        reversed.excuses.reverse();
        reversed.gaps.reverse();
        prop_assert_eq!(&reversed.decide(), &result);
        reversed.conclusions.reverse();
        let mut other = reversed.decide();
        other.checks.reverse();
        prop_assert_eq!((other.verdict, other.expected, other.checks), (result.verdict, result.expected, result.checks));
    }

    #[test]
    fn neither_a_disturbance_nor_a_gap_produces_a_pass(inputs in inputs()) {
        let plain = Inputs { excuses: Vec::new(), gaps: Vec::new(), ..inputs.clone() };
        prop_assert!(inputs.decide().verdict != Verdict::Pass || plain.decide().verdict == Verdict::Pass);
    }

    #[test]
    fn a_run_passes_exactly_if_it_is_complete_and_lacks_nothing(inputs in inputs()) {
        let mut conclusions = inputs.conclusions.iter();
        let is_clean = conclusions.all(|(_, it)| matches!(it, Conclusion::Holds | Conclusion::Skipped))
            && inputs.gaps.is_empty()
            && inputs.expected.is_empty()
            && inputs.ending == Ending::Complete;
        prop_assert_eq!(inputs.decide().verdict == Verdict::Pass, is_clean);
    }

    #[test]
    fn a_violation_stands_unless_a_disturbance_explains_it(inputs in inputs()) {
        let result = inputs.decide();
        for &(check, conclusion) in &inputs.conclusions {
            let applies = |excuse: &&Excuse| excuse.0 == check && !(excuse.2 && inputs.expected.contains(&check));
            let first_reason = inputs.excuses.iter().filter(applies).map(|excuse| excuse.1).min();
            let decided = result.check(check).unwrap();
            prop_assert_eq!(decided.is_violated(), conclusion == Conclusion::Violated && first_reason.is_none());
            if conclusion == Conclusion::Violated {
                prop_assert_eq!(decided.reason(), first_reason);
                prop_assert_eq!(decided.withdrawn.is_some(), first_reason.is_some());
            }
        }
    }
}

#[test]
fn a_gap_is_left_out_only_for_a_better_reason() {
    use Conclusion::{Holds, Inconclusive, Violated};
    use Relevance::{Always, IfChecksAreVacuous, IfChecksPass, IfNothingElse};
    let relevances = [Always, IfChecksAreVacuous, IfChecksPass, IfNothingElse];
    for (other, has_other_gap, reported) in [
        (Holds, false, [true, true, true, true]),
        (Holds, true, [true, true, true, false]),
        (
            Inconclusive(ReasonCode::NothingCompared),
            false,
            [true, true, false, false],
        ),
        (
            Inconclusive(ReasonCode::Starved),
            false,
            [true, false, false, false],
        ),
        (Violated, false, [false; 4]),
    ] {
        let actual = relevances.map(|relevance| {
            let mut inputs = Inputs::of(&[(CheckId::Lost, other), (CheckId::Traffic, Holds)]);
            inputs
                .gaps
                .push(gap(CheckId::Traffic, ReasonCode::KeysUnread, relevance));
            inputs
                .gaps
                .extend(has_other_gap.then(|| gap(CheckId::Lost, ReasonCode::FinalReads, Always)));
            inputs
                .decide()
                .check(CheckId::Traffic)
                .unwrap()
                .reason()
                .is_some()
        });
        assert_eq!(actual, reported, "{other:?}, {has_other_gap}");
    }
}
