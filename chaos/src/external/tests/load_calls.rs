//! Verdicts from the calls of a load whose traffic lasts for 12 s. `crate::load_calls::tests::log` has the syntax of the calls.

use super::SyntheticRun;
use super::outages::{run_of, summary};
use crate::saved::record::{CommandSummary, CommandTally, CpuWait, LoadServices};
use crate::saved::result::{CheckId, ReasonCode, Verdict};
use crate::system::CommandRole;

/// `history` has the faults, and the executions of a short load. Without those, the load is long.
fn run(history: &str, calls: &str, expect: &str) -> SyntheticRun {
    let mut run = run_of(history);
    let is_long = !history.contains("run");
    let text = format!(
        "version: 1\nsystem: {{servers: {{start: kv, ready: {{tcp: 1}}}}, load: {{run: 'load {{servers:1}}', long: {is_long}}}, checks: check}}\n\
         cluster: {{servers: 3}}\ntraffic: [{{at: 0s, for: 12s, load: {{clients: 3}}}}]\nsettle: 4s\nexpect: {{{expect}}}"
    );
    run.plan =
        crate::plan::parse("test.yaml".as_ref(), &text).unwrap_or_else(|errors| panic!("{errors}"));
    run.circumstances.calls =
        (!calls.is_empty()).then(|| Box::new(crate::load_calls::tests::log(calls)));
    run.circumstances.commands = Some(Box::new(CommandSummary {
        tallies: vec![CommandTally {
            name: "load".into(),
            role: if is_long {
                CommandRole::LongLoad
            } else {
                CommandRole::Load
            },
            successes: 1,
            failures: 0,
            has_final_success: true,
            has_final_attempt: false,
            last_failure: None,
        }],
        is_traffic_observed: true,
        services: Some(LoadServices::default()),
        ..CommandSummary::default()
    }));
    run
}

const KILL: &str = "kill s1 2000..3000";
const OUTAGE: (&str, &str) = ("unavailable: {max: 2s}", "unavailable");
const ERRORS: (&str, &str) = ("error_rate: 5%", "error-rate");
const ACKED: (&str, &str) = ("acked: 99%", "acked");
const SETTLED: (&str, &str) = ("", "settled");

/// The history, the calls, the limit with its check, and the outcomes on an idle and on an overloaded machine.
#[rustfmt::skip]
const TABLE: &[(&str, &str, (&str, &str), &str)] = &[
    (KILL, "0..12000 s1 a 200", OUTAGE, "holds holds"),
    (KILL, "0..4000 s1 a 200; 4000..7000 s1 a 500; 7000..12000 s1 a 200", OUTAGE, "violated violated"),
    (KILL, "0..4000 s1 a 200; 4000..5500 s1 a 500; 5500..12000 s1 a 200", OUTAGE, "holds holds"),
    (KILL, "0..4000 s1 a 200; 4000..7000 s1 c closed; 7000..12000 s1 a 200", OUTAGE, "violated inconclusive"),
    (KILL, "0..4000 s1 a 200; 4000..7000 s1 a 409; 7000..12000 s1 a 200", OUTAGE, "holds holds"),
    // A failure counts while other names succeed, also with a pause after each.
    (KILL, "0..12000 s1 b 200; 0..4000 s1 a 200; 4000..8000 s1 a 500 900; 8000..12000 s1 a 200", OUTAGE, "violated violated"),
    (KILL, "0..12000 s1 a 200; 0..12000 s1 never 500", OUTAGE, "holds holds"),
    // A wait counts only while nothing succeeds, and only if it is unusual.
    (KILL, "0..4000 s1 a 200; 3890..3891 s1 a 200 1 3000; 7000..12000 s1 a 200", OUTAGE, "violated inconclusive"),
    (KILL, "0..12000 s1 a 200; 4000..4001 s1 a 200 1 3000", OUTAGE, "holds holds"),
    (KILL, "0..1 s1 a 200; 0..12000 s1 poll 200 3000 2900", OUTAGE, "holds holds"),
    // A script may think, and may fail over.
    ("load1 0..12000/4000+3500 run", "3400..12000 s1 a 200 4000", OUTAGE, "holds holds"),
    ("load1 0..12000/4000+3500 run", "3400..12000 s1 c closed 4000; 3410..12000 s2 a 200 4000", OUTAGE, "holds holds"),
    ("load1 0..12000/4000+3500 run", "", OUTAGE, "holds holds"),
    ("load1 0 run; load1 100+3000 run?; load1 3200 run", "", OUTAGE, "violated inconclusive"),
    ("load1 0..4000/100 run; load1 4000..7000/100 run!; load1 7000 run", "0..7100 s1 :1 200", OUTAGE, "violated inconclusive"),
    // Error rates.
    (KILL, "0..12000 s1 a 200; 3000..12000 s1 a 500 1000", ERRORS, "violated violated"),
    (KILL, "0..12000 s1 a 200; 3000..12000 s1 a 504 1000 900", ERRORS, "violated inconclusive"),
    (KILL, "0..12000 s1 a 200; 2000..5000 s1 a 500", ERRORS, "holds holds"),
    (KILL, "0..3000 s1 a 200; 3000..12000 s1 a 409", ERRORS, "violated violated"),
    (KILL, "0..3000 s1 a 200; 1000..12000 s1 a 409", ERRORS, "holds holds"),
    (KILL, "0..12000 s1 a 200; 11999..12000 s1 a hang 1 50", ("acked: 100%", "acked"), "holds holds"),
    (KILL, "0..12000 s1 a 200; 2000..3000 s1 c closed", ACKED, "violated inconclusive"),
    ("load1 0..4000/100+5 run; load1 4000..7000/100+5 run!", "0..4000 s1 a 200; 4000..7000 s1 a 409", ACKED, "violated violated"),
    ("load1 0..12000/100+5 run", "0..12000 s1 a 500; 2..12000 s2 a 200", ACKED, "holds holds"),
    // The recovery under load.
    (KILL, "0..2000 s1 a 200; 2000..12000 s1 a hang 100 1000; 13000..13100 s1 a 200", SETTLED, "violated inconclusive"),
    (KILL, "0..2000 s1 a 200; 2000..7500 s1 a 503; 7500..12000 s1 a 200", SETTLED, "violated violated"),
    (KILL, "0..2000 s1 a 200; 2000..6500 s1 a 503; 6500..12000 s1 a 200", SETTLED, "holds holds"),
    (KILL, "0..2000 s1 a 200; 9000..9100 s1 a 503; 9100..12000 s1 a 200", SETTLED, "holds holds"),
];

#[test]
fn calls_give_these_verdicts() {
    let mut wrong = String::new();
    for &(history, calls, (expect, check), expected) in TABLE {
        let mut run = run(history, calls, expect);
        let idle = summary(&run.check(), check);
        run.circumstances.cpu_waits = vec![CpuWait {
            from_us: 0,
            to_us: 20_000_000,
            waited_us: 14_000_000,
            is_saturating: false,
        }];
        let found = [idle, summary(&run.check(), check)];
        if !found
            .iter()
            .zip(expected.split(' '))
            .all(|(found, expected)| found.starts_with(expected))
        {
            wrong +=
                &format!("{history} | {calls}\n  gives {found:?} for {check}, not {expected}\n");
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn a_long_load_has_the_counts_and_latencies_of_its_calls() {
    let calls =
        "0..10000 s1 a 200 100 5; 0..1000 s1 a 409; 2000..2500 s1 a 500; 0..1 s1 b 200 1 70";
    let result = run(KILL, calls, "ack_latency: {p50: 10ms, max: 50ms}").check();
    let (totals, latency) = (
        result.traffic.calls.unwrap(),
        result.traffic.latency.unwrap(),
    );
    assert_eq!(
        (totals.succeeded, totals.refused, totals.failed),
        (101, 10, 5)
    );
    assert_eq!((latency.p50_us, latency.max_us), (5_000, 70_000));
    let outcomes = ["ack-latency-p50", "ack-latency-max"].map(|check| summary(&result, check));
    assert_eq!(outcomes, ["holds", "violated"]);
}

/// Like [`run`], for two web servers and s1, their cache.
fn application(history: &str, calls: &str, cache: &str, expect: &str) -> SyntheticRun {
    let mut run = run(history, calls, expect);
    let text = format!(
        "version: 1\nsystem: {{servers: {{start: kv, ready: {{tcp: 1}}}}, roles: {{cache: {{count: 1{cache}}}, web: {{count: 2}}}}, \
         load: 'load {{web:1}}', checks: check}}\n\
         traffic: [{{at: 0s, for: 12s, load: {{clients: 3}}}}]\nsettle: 4s\nexpect: {{{expect}}}"
    );
    run.plan =
        crate::plan::parse("test.yaml".as_ref(), &text).unwrap_or_else(|errors| panic!("{errors}"));
    run
}

const CACHE_OUTAGE: &str = "kill s1 2000..6000; load1 0..2000/100+5 run; load1 2000..6000/100+5 run!; load1 6000..12000/100+5 run";

#[test]
fn a_limit_that_holds_by_an_excuse_names_the_outage_the_role_and_tolerates() {
    let excused = |limit: &str| {
        let result = application(CACHE_OUTAGE, "", "", limit).check();
        let evidence = &result.check(CheckId::Unavailable).unwrap().evidence;
        assert!(!evidence.contains("no operation failed"), "{evidence}");
        result
            .notes
            .into_iter()
            .find(|note| note.contains("excused"))
    };
    let note = excused(OUTAGE.0).expect("a note");
    for fact in [
        "from 2.000 s to ",
        "s1 of the role cache was not running",
        "`tolerates` of the role cache",
    ] {
        assert!(note.contains(fact), "{note}");
    }
    assert_eq!(excused("unavailable: {max: 5s}"), None);
}

#[test]
fn the_report_of_an_application_has_commands_and_no_quorum() {
    for cache in ["", ", tolerates: 1"] {
        let expect = format!("{}, {}", OUTAGE.0, ACKED.0);
        let result = application(CACHE_OUTAGE, "", cache, &expect).check();
        let outage = summary(&result, OUTAGE.1);
        assert_eq!(
            outage.starts_with("violated"),
            !cache.is_empty(),
            "{outage}"
        );
        let text = result.markdown();
        assert!(text.contains("is command x by load1"), "{text}");
        for word in ["quorum", "replica", "final read", "stall", "null"] {
            assert!(!text.contains(word), "{word} in {text}");
        }
    }
}

#[test]
fn a_check_that_a_lost_service_leaves_undecided_has_no_remedy() {
    let history = "kill s1 2000..3000; load1 0..2000/100+5 run; load1 2000..12000/100+5 run!";
    let mut run = application(history, "", "", "");
    let commands = run.circumstances.commands.as_mut().unwrap();
    (commands.recovery_us, commands.has_reached_system) = (Some((12_000_000, 16_000_000)), true);
    (
        commands.tallies[0].successes,
        commands.tallies[0].has_final_success,
    ) = (20, false);
    let result = run.check();
    assert_eq!(result.verdict, Verdict::Violated);
    assert_eq!(
        result.check(CheckId::Traffic).unwrap().reason(),
        Some(ReasonCode::NoTrafficAtFault)
    );
    assert!(!result.markdown().contains("remedy"));
}
