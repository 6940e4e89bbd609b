//! Tests that an exported history keeps its meaning.

use paxosctl_judge::linearizability::{self, Budget, History, ModelKind, Verdict};
use proptest::prelude::*;

use super::store::{MODELS, run};
use super::{StoreBug, SyntheticRun, outcome, synthetic_run, violated};
use crate::external::check::{Context, judge_operations};
use crate::external::export::write;
use crate::external::import;
use crate::plan::Plan;
use crate::saved::history::export::Format;
use crate::system::Claim;
use crate::workload::Model;
use crate::workload::Workload;

fn exported(synthetic: &SyntheticRun, format: Format) -> String {
    let mut out = Vec::new();
    write(&synthetic.parsed_history(), format, &mut out).expect("memory");
    String::from_utf8(out).expect("text")
}

/// The run, exported and imported again as `check --model` does.
pub(super) fn as_history(synthetic: &SyntheticRun, model: &str) -> History {
    let model = match model {
        "log" => ModelKind::Log,
        _ => ModelKind::CasRegister,
    };
    let text = exported(synthetic, Format::Edn);
    linearizability::import(text.as_bytes(), model, 1 << 28)
        .unwrap_or_else(|error| panic!("{error}\n{text}"))
}

#[test]
fn export_uses_jepsen_format() {
    let script = "ann 10..20 write x 1\nbob 30..40? cas x [1,\"b\"]\nbob 50..60! write x 2\nann 70.. read x\nann 80..90 read x 1";
    let synthetic = synthetic_run(Model::Register, Claim::Linearizable, script);
    let edn = exported(&synthetic, Format::Edn);
    let lines: Vec<&str> = edn.lines().collect();
    assert_eq!(
        lines[..5],
        [
            r#"{:index 0, :time 10000000, :process 0, :type :invoke, :f :write, :key "x", :value 1, :client "ann"}"#,
            r#"{:index 1, :time 20000000, :process 0, :type :ok, :f :write, :key "x", :value 1, :client "ann", :server "s2"}"#,
            r#"{:index 2, :time 30000000, :process 1, :type :invoke, :f :cas, :key "x", :value [1 "b"], :client "bob"}"#,
            r#"{:index 3, :time 40000000, :process 1, :type :info, :f :cas, :key "x", :value [1 "b"], :client "bob", :server "s3", :error "no"}"#,
            r#"{:index 4, :time 50000000, :process 2, :type :invoke, :f :write, :key "x", :value 2, :client "bob"}"#,
        ]
    );
    assert!(lines[5].contains(":type :fail"), "{edn}");
    assert_eq!(lines.len(), 10);
    assert!(
        lines[9].contains(":process 3, :type :info, :f :read"),
        "{edn}"
    );
    let json = exported(&synthetic, Format::JsonLines);
    assert_eq!(
        json.lines().next(),
        Some(
            r#"{"index":0,"time_ns":10000000,"process":0,"type":"invoke","f":"write","key":"x","value":1,"client":"ann"}"#
        )
    );
}

/// The outcome of each check when `check --model` is run on the export.
pub(super) fn recheck_export(
    synthetic: &SyntheticRun,
    format: Format,
) -> Vec<(String, crate::saved::result::Outcome)> {
    let Plan {
        workload, claims, ..
    } = synthetic.plan;
    let claims = claims.or(synthetic.plan.system.description().map(|it| it.claims));
    let planned = Workload::Planned(workload);
    let text = exported(synthetic, format);
    let read = import::import(text.as_bytes(), &planned, None, 1 << 28, ("run.edn", ""));
    let history = read.unwrap_or_else(|error| panic!("{error}\n{text}"));
    let plan = import::plan("run.edn".as_ref(), &planned, claims.unwrap_or_default());
    let result = judge_operations(&Context::new(&history, &plan), &planned);
    let checks = result.checks.into_iter();
    checks
        .map(|check| (check.property, check.outcome))
        .collect()
}

#[test]
#[ignore = "slow: full tier"]
fn an_exported_run_gets_the_verdict_of_the_run() {
    let flaws = [
        StoreBug::None,
        StoreBug::Loses,
        StoreBug::Duplicates,
        StoreBug::Reorders,
        StoreBug::Stale,
        StoreBug::AppliesFailed,
    ];
    for model in MODELS {
        let (mut passed, mut failed) = (0, 0);
        for claim in [Claim::Linearizable, Claim::Durable] {
            for (flaw, seed) in flaws
                .iter()
                .flat_map(|flaw| (0..10).map(move |n| (flaw, n)))
            {
                let synthetic = run(model, claim, seed, 40, *flaw);
                let result = synthetic.check();
                for format in [Format::Edn, Format::JsonLines] {
                    for (property, again) in recheck_export(&synthetic, format) {
                        let first = outcome(&result, &property);
                        assert_eq!(
                            first,
                            Some(again),
                            "{property}: {model:?} {claim:?} {flaw:?} {seed}"
                        );
                    }
                }
                match violated(&result).is_empty() {
                    true => passed += 1,
                    false => failed += 1,
                }
            }
        }
        assert!(passed > 20 && failed > 5, "{model:?}: {passed}, {failed}");
    }
}

#[test]
fn without_a_mark_the_reads_after_the_last_change_are_final() {
    let synthetic = synthetic_run(
        Model::Set,
        Claim::Linearizable,
        "ann 10..20 add 1\nbob 30..40 read [1]\nann 50..60 add 2\nfinal 70\nbob 80..90 read [2]",
    );
    let marked = exported(&synthetic, Format::JsonLines);
    assert_eq!(marked.matches(r#""final":true"#).count(), 2, "{marked}");
    let text = marked.replace(r#","final":true"#, "");
    let file = ("a.jsonl", "");
    let planned = Workload::Planned(Model::Set);
    let read = |text: &str| import::import(text.as_bytes(), &planned, None, 1 << 28, file);
    let history = read(&text).expect("a history");
    let plan = import::plan("a.jsonl".as_ref(), &planned, Claim::Linearizable);
    let result = judge_operations(&Context::new(&history, &plan), &planned);
    assert_eq!(violated(&result), ["lost"]);
    let error = read(&text.replace("add", "enqueue")).expect_err("no function of sets");
    assert!(error.to_string().contains("the model set"), "{error}");
}

proptest! {
    #![proptest_config(test_settings::seeded(300))]

    #[test]
    #[ignore = "slow: full tier"]
    fn costly_exported_register_gets_the_same_verdict(seed: u64, operations in 1..60_u64, is_stale: bool) {
        let flaw = if is_stale { StoreBug::Stale } else { StoreBug::None };
        let synthetic = run(Model::Register, Claim::Linearizable, seed, operations, flaw);
        let result = synthetic.check();
        let budget = Budget { bytes: 1 << 28, give_up: &|| false };
        for format in [Format::Edn, Format::JsonLines] {
            let text = exported(&synthetic, format);
            let history = linearizability::import(text.as_bytes(), ModelKind::CasRegister, 1 << 28);
            let history = history.map_err(|error| TestCaseError::fail(format!("{error}\n{text}")))?;
            let verdict = linearizability::judge(&history, &budget).verdict;
            let wanted = match outcome(&result, "linearizable") {
                Some(crate::saved::result::Outcome::Violated) => Verdict::NotLinearizable,
                _ => Verdict::Linearizable,
            };
            prop_assert_eq!(verdict, wanted);
        }
    }
}
