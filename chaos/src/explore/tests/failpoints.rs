//! Tests of the runs with failpoints.

use std::collections::BTreeSet;

use super::*;
use crate::result::{
    CodeHit, CodeOrigin, FunctionCoverage, ProgramCoverage, ProgramRun, Reached, SourceLocation,
};

/// The plans of a search whose runs call `apply` before their first fault, and `restore` after it.
fn plans(survives: &str) -> Vec<Plan> {
    let mut subject = described(3, &format!("survives: {survives}"));
    subject.is_simulated = true;
    let mut explorer = calibrated(subject, 1);
    let function = |name: &str| FunctionCoverage {
        definition: SourceLocation {
            function: name.to_owned(),
            ..SourceLocation::default()
        },
        unit: String::new(),
        origin: CodeOrigin::Own,
        reached: Reached::Never,
    };
    let program = ProgramCoverage {
        path: "kv".to_owned(),
        checksum: 1,
        functions: vec![function("apply"), function("restore")],
    };
    let hits = Vec::from([(0, 1), (1, 2_000_000)].map(|(function, at_us)| CodeHit {
        function,
        site: None,
        synchronizes: false,
        at_us: Some(at_us),
    }));
    let plan = |explorer: &Explorer, trial: &Trial| {
        explorer
            .plan(trial, Path::new("plan.yaml"))
            .unwrap_or_else(|errors| panic!("{errors}"))
    };
    for number in 1..=12 {
        let trial = explorer.search(number).expect("a trial");
        let mut result = holds(&plan(&explorer, &trial));
        result
            .faults
            .iter_mut()
            .for_each(|it| it.fired_at_us = 1_000_000);
        explorer.learn_code(
            &trial,
            &result,
            vec![ProgramRun {
                program: program.clone(),
                hits: hits.clone(),
            }],
        );
    }
    let trials = (1..=20).filter_map(|number| {
        explorer.places.trial(
            &explorer.profile,
            format!("run-{number}"),
            &Limits::default(),
        )
    });
    trials.map(|it| plan(&explorer, &it)).collect()
}

#[test]
fn failpoints_stay_within_the_claim() {
    let cases: [(&str, &[&str], bool); 4] = [
        ("[pause]", &["stall"], false),
        ("[kill]", &["kill"], false),
        ("[kill, pause]", &["kill", "stall"], true),
        ("[network]", &[], false),
    ];
    for (survives, kinds, has_delays) in cases {
        let faults = Vec::from_iter(
            plans(survives)
                .into_iter()
                .flat_map(|it| it.faults)
                .filter(|it| it.failpoint().is_some()),
        );
        assert_eq!(
            Vec::from_iter(BTreeSet::from_iter(
                faults.iter().map(|it| it.spec.kind.name)
            )),
            kinds
        );
        assert_eq!(
            faults.iter().any(|it| !it.at.is_zero()),
            has_delays,
            "{survives}"
        );
    }
    for plan in plans("{faults: [process], spare: majority}") {
        let (_, faults) = plan.source.split_once("\nfaults:").expect("faults");
        assert_eq!(
            ["s1", "s2", "s3", "any", "servers"]
                .iter()
                .filter(|it| faults.contains(**it))
                .count(),
            1,
            "{faults}"
        );
        assert!(!faults.contains("any"), "{faults}");
    }
}

#[test]
fn a_function_of_the_recovery_keeps_the_faults_that_led_to_it() {
    let (recovery, others): (Vec<_>, Vec<_>) = plans("[process]")
        .into_iter()
        .partition(|it| it.source.contains("\"restore\""));
    assert!(!recovery.is_empty() && recovery.iter().all(|it| it.faults[0].failpoint().is_none()));
    assert!(!others.is_empty() && others.iter().all(|it| it.source.contains("\"apply\"")));
}
