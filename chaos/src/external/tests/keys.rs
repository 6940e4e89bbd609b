//! Sets, logs and queues on several keys, and systems whose servers hold different keys.

use paxosctl_judge::workloads::{self, FinalReads, Verdict as Found};

use super::{SyntheticRun, outcome, synthetic_run, violated};
use crate::external::check::{Context, judge_context};
use crate::external::{export, import};
use crate::saved::history::Line;
use crate::saved::history::export::Format;
use crate::saved::result::{Outcome, RunResult, Verdict};
use crate::system::Claim;
use crate::workload::{Model, Workload};

const ADDS: &str = "ann 10..11 add k0 1\nann 12..13 add k0 2\nann 14..15 add k1 3\nann 16..17 add k2 4\nfinal 100\n";

/// A set on three keys, whose operations are answered by these servers in turn.
fn sets(final_reads: &str, servers: &[&str]) -> SyntheticRun {
    let mut run = synthetic_run(Model::Set, Claim::Durable, &format!("{ADDS}{final_reads}"));
    let responses = run.lines.iter_mut().filter_map(|line| match line {
        Line::Return(response) => Some(response),
        _ => None,
    });
    for (response, server) in responses.zip(servers) {
        response.server = Some((*server).to_owned());
    }
    run
}

fn evidence<'a>(result: &'a RunResult, property: &str) -> &'a str {
    let check = result.checks.iter().find(|one| one.property == property);
    &check.expect(property).evidence
}

#[test]
fn losses_are_summed_over_keys() {
    let reads = "bob 110..111 read k0 []\nbob 112..113 read k1 [3]\nbob 114..115 read k2 []";
    let run = sets(reads, &[]);
    let result = judge_context(&Context::new(&run.parsed_history(), &run.plan));
    assert_eq!(violated(&result), ["lost"]);
    let damage = serde_json::json!(result.damage("lost")).to_string();
    for part in ["3 of 4 acknowledged writes", "on 2 of 3 keys"] {
        assert!(damage.contains(part), "{damage}");
    }
}

#[test]
fn an_unread_key_does_not_pass() {
    let result = sets("bob 110..111 read k0 [1,2]\nbob 112..113! read k1", &[]).check();
    assert_eq!(result.verdict, Verdict::Inconclusive);
    let reason = evidence(&result, "lost");
    assert!(reason.contains("for 2 of 3 keys, such as"), "{reason}");

    let script = "ann 10..11 enqueue k0 1\nann 12..13 enqueue k1 2\nfinal 100
                  bob 110..111 dequeue k0 1\nbob 112..113 dequeue k0 null";
    let result = synthetic_run(Model::Queue, Claim::Durable, script).check();
    assert_eq!(outcome(&result, "lost"), Some(Outcome::Inconclusive));
    assert!(evidence(&result, "lost").contains("not drained for 1 of 2 keys"));
}

#[test]
fn failing_final_reads_are_named_if_they_leave_nothing_to_compare() {
    let script = "ann 10..11 write x 1\nfinal 100\nbob 110..111! read x\nbob 112..113! read x\nbob 114..115 read y null";
    let result = synthetic_run(Model::Register, Claim::Linearizable, script).check();
    assert!(result.check("linearizable").expect("a check").is_vacuous());
    assert_eq!(outcome(&result, "traffic"), Some(Outcome::Inconclusive));
}

#[test]
fn agreement_compares_the_servers_of_each_shard() {
    let reads = "bob 110..111 read k0 [1,2]\nbob 112..113 read k1 [3]\nbob 114..115 read k2 [4]
                 cat 120..121 read k0 [1,2]\ncat 122..123 read k1 [3]\ncat 124..125 read k2 [4]";
    let acks_and_masters = ["s1", "s1", "s3", "s3", "s1", "s3", "s3"];
    let result = |last: [&str; 3]| sets(reads, &[&acks_and_masters[..], &last].concat()).check();
    // Several servers answered, but each key only ever had one.
    let masters_only = result(["s1", "s3", "s3"]);
    assert_eq!(
        outcome(&masters_only, "agreement"),
        Some(Outcome::NotJudged)
    );
    let one_replica = result(["s2", "s3", "s3"]);
    assert_eq!(outcome(&one_replica, "agreement"), Some(Outcome::Holds));
    assert!(evidence(&one_replica, "agreement").contains("only 1 of 3 keys"));
}

#[test]
fn a_majority_of_other_shards_confirms_no_loss() {
    let reads = "bob 110..111 read k0 [1]\nbob 112..113 read k1 [3]\nbob 114..115 read k2 [4]";
    let history = sets(reads, &["s1", "s1", "s3", "s3", "s2", "s3", "s3"]).parsed_history();
    let lost = |running| {
        let end = FinalReads {
            last_reads_us: 100_000,
            is_complete: true,
            servers: 6,
            running,
        };
        let context = workloads::Context::new(&history.asked, Model::Set, false, end);
        workloads::judge(&context, &Workload::Planned(Model::Set))[0].verdict()
    };
    assert_eq!((lost(5), lost(6)), (Found::Undecided, Found::Violated));
}

#[test]
fn an_export_keeps_the_keys() {
    let with_keyless = |first: &str| {
        format!(
            "ann 20..21 add 9\nbob 110..111 read k0 {first}\nbob 112..113 read k1 [3]
             bob 114..115 read k2 [4]\nbob 116..117 read [9]"
        )
    };
    for (first, verdict) in [("[1,2]", Verdict::Pass), ("[2]", Verdict::Violated)] {
        let run = sets(&with_keyless(first), &[]);
        assert_eq!(run.check().verdict, verdict);
        for format in [Format::Edn, Format::JsonLines] {
            let mut text = Vec::new();
            export::write(&run.parsed_history(), format, &mut text).expect("memory");
            let request = import::Request::new(Workload::Planned(Model::Set), Claim::Durable);
            let checked = import::check(&mut &text[..], &request).expect("a history");
            assert_eq!(checked.result.verdict, verdict, "{first}");
        }
    }
}

#[test]
fn a_key_that_accepts_no_write_does_not_pass() {
    let verdict = |attempts: u64| {
        let failed = (20..20 + attempts).map(|at| format!("ann {at}..{at}! add k3 {at}\n"));
        let reads =
            "bob 110..111 read k0 [1,2]\nbob 112..113 read k1 [3]\nbob 114..115 read k2 [4]";
        sets(&(failed.collect::<String>() + reads), &[])
            .check()
            .verdict
    };
    assert_eq!(
        (verdict(3), verdict(25)),
        (Verdict::Pass, Verdict::Inconclusive)
    );
}

/// Adds the numbers to `k0` and `k1` in turn, and then makes these reads.
fn two_keys(reads: &str) -> RunResult {
    let adds = (0..60).map(|it| format!("ann {0}..{0} add k{1} {it}\n", 10 + it, it % 2));
    let script = adds.collect::<String>() + "final 200\n" + reads;
    let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
    for line in &mut run.lines {
        if let Line::Return(response) = line {
            response.server = Some("s1".to_owned());
        }
    }
    run.servers = 1;
    run.check()
}

#[test]
fn keys_that_are_mixed_up_later_were_not_ignored() {
    let all = serde_json::json!((0..60).collect::<Vec<u64>>());
    let even = serde_json::json!((0..60).step_by(2).collect::<Vec<u64>>());
    let shared = format!("bob 210..211 read k0 {all}\nbob 212..213 read k1 {all}");
    assert_eq!(two_keys(&shared).verdict, Verdict::Inconclusive);
    let apart_at_first = two_keys(&format!("bob 100..101 read k0 {even}\n{shared}"));
    assert_eq!(violated(&apart_at_first), ["invented"]);
    let moved = two_keys(&format!(
        "bob 210..211 read k0 {all}\nbob 212..213 read k1 []"
    ));
    assert!(violated(&moved).contains(&"lost"), "{:?}", moved.reasons);
}

#[test]
fn only_a_history_that_one_collection_explains_ignores_keys() {
    for claim in [Claim::Linearizable, Claim::Durable] {
        for (first, second, verdict) in [
            ("[1,2]", "[1,2]", Verdict::Inconclusive),
            ("[2]", "[1]", Verdict::Violated),
        ] {
            // The blank lines give both reads the same server.
            let reads =
                format!("bob 1010..1011 read k0 {first}\n\n\nbob 1012..1013 read k1 {second}");
            let script = format!("ann 1..2 append k0 1\nann 3..4 append k1 2\n{reads}");
            assert_eq!(
                synthetic_run(Model::Log, claim, &script).check().verdict,
                verdict,
                "{claim:?}"
            );
        }
    }
}
