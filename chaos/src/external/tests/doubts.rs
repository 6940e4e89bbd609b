//! Tests of the reasons of undecided checks, the time of a violation, and the reports of withdrawn violations.

use std::time::Duration;

use serde_json::{Value, json};

use super::recoveries::adds;
use super::{SyntheticRun, check_script, synthetic_run};
use crate::report::TerminalStyle;
use crate::saved::record::CpuWait;
use crate::saved::result::{Outcome, ReasonCode, RunResult, Verdict};
use crate::system::Claim;
use crate::workload::Model;

#[test]
fn undecided_workload_checks_have_a_reason() {
    for (model, claim, script, check, reason) in [
        (
            Model::Set,
            Claim::Durable,
            "ann 10..20 add 1",
            "lost",
            ReasonCode::FinalReads,
        ),
        (
            Model::Register,
            Claim::Linearizable,
            "ann 10..20 write x 1",
            "linearizable",
            ReasonCode::NothingCompared,
        ),
    ] {
        let result = check_script(model, claim, script);
        assert_eq!(
            result.check(check).unwrap().reason(),
            Some(reason),
            "{script}"
        );
    }
}

fn observed_us(result: &RunResult, name: &str) -> u64 {
    let check = result.check(name).unwrap();
    assert_eq!(
        check.outcome,
        Outcome::Violated,
        "{name}: {}",
        check.evidence
    );
    check.observed_us()
}

#[test]
fn a_missed_limit_is_observed_when_it_runs_out() {
    let mut run = adds(1_000..3_000, 5_000);
    super::deviations::pause(&mut run, 1_000, 200, 1_000..1_200);
    run.plan.expect.unavailable_max = Some(Duration::from_millis(500));
    run.plan.expect.recovered_within = Some(Duration::from_millis(700));
    let result = run.check();
    let outage_us = result.damage("unavailable").unwrap().from_us.unwrap();
    assert_eq!(observed_us(&result, "unavailable"), outage_us + 500_000);
    assert_eq!(observed_us(&result, "recovered") / 100_000, 19);
}

#[test]
fn wrong_reads_are_observed_when_the_first_returns() {
    let set = "ann 10..20 add 1\nbob 30..40 read []\nbob 50..60 read [1]\nann 70..80 add 2\nbob 90..100 read [1]\n\
               final 1000\nbob 1010..1020 read [1,2]";
    let register =
        "ann 10..20 write x 1\nbob 30..40 read x 2\nann 35..500 write x 3\nbob 600..610 read x 4";
    for (model, script, name) in [
        (Model::Set, set, "stale"),
        (Model::Register, register, "linearizable"),
    ] {
        let result = check_script(model, Claim::Linearizable, script);
        assert_eq!(observed_us(&result, name), 40_000, "{name}");
    }
}

#[test]
fn a_loss_is_observed_by_the_read_that_misses_the_write() {
    let script = "ann 10..20 add 1\nann 30..40 add 2\nfinal 1000\nbob 1010..1020 read [2]";
    let result = synthetic_run(Model::Set, Claim::Durable, script).check();
    assert_eq!(observed_us(&result, "lost"), 1_020_000);
}

/// A run that misses two limits on an overloaded machine.
fn starved() -> SyntheticRun {
    let mut run = adds(1_000..3_000, 5_000);
    run.plan.expect.acked = Some(0.99);
    run.plan.expect.ack_latency.p50 = Some(Duration::from_micros(900));
    run.circumstances.cpu_waits.push(CpuWait {
        from_us: 0,
        to_us: 9_000_000,
        waited_us: 8_000_000,
        is_saturating: false,
    });
    run
}

#[test]
fn every_report_shows_a_withdrawn_violation_and_its_remedy_once() {
    let result = starved().check();
    assert_eq!(result.verdict, Verdict::Inconclusive);
    assert_eq!(result.violations().count(), 0);
    let withdrawn = result
        .checks
        .iter()
        .filter(|check| check.withdrawn.is_some());
    assert_eq!(withdrawn.count(), 2);
    let style = TerminalStyle {
        width: None,
        colour: false,
    };
    let junit = RunResult::junit_of([("run", &result)]);
    assert!(!junit.contains("<failure"), "{junit}");
    for report in [
        result.footer(None, style),
        result.markdown(),
        result.html(None, None),
        junit,
    ] {
        assert_eq!(
            report.matches("remedy (starved): Lower").count(),
            1,
            "{report}"
        );
        let mut parts = report.split("withdrawn violation").skip(1);
        assert!(
            parts.any(|part| part.contains("the first unacknowledged one is")),
            "{report}"
        );
    }
    assert!(
        result
            .details(true, style)
            .contains("Withdrawn violations of acked")
    );
}

#[test]
fn json_keeps_withdrawn_violations_apart_and_opens_with_any_code() {
    let result = starved().check();
    let index = result
        .checks
        .iter()
        .position(|check| check.property == "acked")
        .unwrap();
    let mut stored = serde_json::to_value(&result).unwrap();
    let open = |stored: &Value| RunResult::from_json(&stored.to_string()).unwrap();
    assert_eq!(open(&stored).checks, result.checks);
    let check = &stored["checks"][index];
    assert_eq!([&check["reason_code"], &check["cause"]], ["starved"; 2]);
    assert_eq!(check["violations"], json!([]));
    assert_eq!(check["withdrawn"]["violations"][0]["property"], "acked");

    stored["checks"][index]["reason_code"] = json!("from-a-later-release");
    let later = &open(&stored).checks[index];
    assert_eq!(later.reason_code.as_deref(), Some("from-a-later-release"));
    assert_eq!(later.reason(), None);
    stored["checks"][index]
        .as_object_mut()
        .unwrap()
        .remove("reason_code");
    assert_eq!(open(&stored).checks[index].reason_code, None);
}
