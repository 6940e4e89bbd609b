//! Tests of the damage that violated checks report: counts, times, servers and faults.

use paxosctl_judge::workloads::Amount;
use serde_json::json;

use super::faults::add_action;
use super::{SyntheticRun, synthetic_run};
use crate::external::check::{Context, judge_context};
use crate::external::timeline;
use crate::report::TerminalStyle;
use crate::saved::history::{Connectivity, FaultSpan, FaultStep, Line, ProcessIndex, VoterSet};
use crate::saved::result::{Damage, RunResult};
use crate::system::Claim;
use crate::under_test::{Action, NodeChange};
use crate::workload::Model;

const STYLE: TerminalStyle = TerminalStyle {
    width: Some(100),
    colour: false,
};

fn counted(run: &SyntheticRun) -> RunResult {
    judge_context(&Context::new(&run.parsed_history(), &run.plan))
}

/// Adds the fault `id`, which keeps s1 down for 20 ms.
fn kill(run: &mut SyntheticRun, id: &str, at_ms: u64) {
    let (node, nodes) = ("s1".to_owned(), vec!["s1".to_owned()]);
    let status = "signal 9".to_owned();
    let killed = Action::Kill {
        nodes: nodes.clone(),
    };
    let exited = NodeChange::Exited {
        node: node.clone(),
        status,
    };
    let first = run.lines.len();
    add_action(run, FaultStep::Break, at_ms, killed, vec![exited]);
    let started = vec![NodeChange::Started { node, pid: 7 }];
    let start = Action::Start { nodes };
    add_action(run, FaultStep::Heal, at_ms + 20, start, started);
    for line in &mut run.lines[first..] {
        if let Line::Action(action) = line {
            id.clone_into(&mut action.fault);
        }
    }
}

/// Adds 1 to 3,600, one every 2 ms. The final read has only the first 400. f1 precedes the lost writes, and f2 follows.
fn lossy_set() -> SyntheticRun {
    let mut script = String::new();
    for number in 1..=3_600 {
        script += &format!("ann {}..{} add {number}\n", 2 * number, 2 * number + 1);
    }
    let kept: Vec<u64> = (1..=400).collect();
    script += &format!("final 9000\nbob 9010..9020 read {}", json!(kept));
    let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
    kill(&mut run, "f1", 100);
    kill(&mut run, "f2", 8_000);
    run
}

const LOST: &str = "lost: 3,200 of 3,600 acknowledged writes are missing from the final read";

#[test]
fn the_damage_covers_all_lost_writes_and_the_faults_until_the_final_read() {
    let result = counted(&lossy_set());
    let damage = result.damage("lost").expect("it is violated");
    assert_eq!((damage.count, damage.total), (3_200, Some(3_600)));
    assert_eq!(
        result.damage_lines("lost"),
        [
            LOST,
            "faults: f2 (kill s1)",
            "acknowledged from 0.803 s to 7.201 s by s1, s2, s3"
        ]
    );
    let first = result.violations().next().expect("an example");
    assert_eq!(first.active_faults, ["f2 (kill s1)"]);
    assert_eq!(result.damage("invented"), None);
}

#[test]
fn every_format_states_the_count_and_the_fault_in_its_first_three_lines() {
    let run = lossy_set();
    let mut result = counted(&run);
    for expected in [false, true] {
        result.expected = expected;
        let series = [result.clone(), result.clone()];
        for text in [
            result.details(false, STYLE),
            result.tables(STYLE),
            result.footer(None, STYLE),
            result.markdown(),
            RunResult::markdown_of_all(&series, usize::MAX),
        ] {
            // Markdown does not show its empty lines.
            let lines = text.lines().filter(|line| !line.is_empty());
            let head = lines.take(3).collect::<Vec<&str>>().join("\n");
            assert!(
                head.contains(LOST) && head.contains("f2 (kill s1)"),
                "{text}"
            );
        }
        let xml = RunResult::junit_of([("toy", &result)]);
        assert!(
            xml.contains(&format!("{LOST}, under f2 (kill s1)")),
            "{xml}"
        );
    }
    result.expected = false;
    let (marks, _) = crate::report::workflow_commands(result.annotations(&run.plan, "toy.yaml"));
    assert!(
        marks[0].contains(&format!("::{LOST}, under f2")),
        "{marks:?}"
    );
    let saved = RunResult::from_json(&result.json()).expect("a result");
    assert_eq!(saved.damage("lost"), result.damage("lost"));
}

#[test]
fn the_timeline_marks_every_lost_write_also_for_a_saved_result() {
    let run = lossy_set();
    let result = counted(&run);
    let history = run.parsed_history();
    let marks = timeline(&Context::new(&history, &run.plan), &result);
    let expected = ".".repeat(400) + &"l".repeat(3_200) + ".";
    assert_eq!(marks.operations.damage, expected);
}

#[test]
fn a_fault_that_had_ended_is_named_as_earlier() {
    let script = "ann 300..310 add 1\nfinal 1000\nbob 1010..1020 read []";
    let mut run = synthetic_run(Model::Set, Claim::Durable, script);
    assert_eq!(
        counted(&run).damage_lines("lost")[1],
        "faults: none injected"
    );
    kill(&mut run, "f1", 100);
    let lines = counted(&run).damage_lines("lost");
    assert_eq!(lines[1], "faults: none active, after f1 (kill s1)");
}

#[test]
fn the_fault_before_the_first_bad_read_is_named_first() {
    let script =
        "a 1..2 add 1\nb 200..210 read 2\nb 505..510 read 2\nfinal 1000\nb 1010..1020 read 2";
    let mut run = synthetic_run(Model::Counter, Claim::Durable, script);
    kill(&mut run, "f1", 100);
    kill(&mut run, "f2", 300);
    let lines = counted(&run).damage_lines("invented");
    assert_eq!(lines[1], "faults: none active, after f1 (kill s1)");
    kill(&mut run, "f3", 500);
    let lines = counted(&run).damage_lines("invented");
    assert_eq!(
        lines[1],
        "faults: first seen after f1 (kill s1); later under f3 (kill s1)"
    );
}

#[test]
fn a_loss_ends_at_the_first_read_that_missed_it_for_good() {
    let script = "a 1..2 add 1\nb 10..20 read []\nb 30..40 read [1]\nb 200..210 read []\nfinal 1000\nb 1010..1020 read []";
    let mut run = synthetic_run(Model::Set, Claim::Durable, script);
    kill(&mut run, "f1", 100);
    kill(&mut run, "f2", 300);
    assert_eq!(
        counted(&run).damage_lines("lost")[1],
        "faults: f1 (kill s1)"
    );
}

#[test]
fn each_workload_counts_in_its_own_unit() {
    use Claim::{Durable, Linearizable};
    for (model, claim, script, check, summary) in [
        (
            Model::Set,
            Durable,
            "a 1..2 add 1\na 3..4 add 1\na 5..6 add 2\nb 1010..1020 read [2]",
            "lost",
            "2 of 3 acknowledged writes are missing from the final read",
        ),
        (
            Model::Queue,
            Durable,
            "a 1..2 enqueue 1\na 3..4 enqueue 2\nb 1010..1020 dequeue 2\nb 1030..1040 dequeue",
            "lost",
            "1 of 2 acknowledged enqueues was never dequeued",
        ),
        (
            Model::Counter,
            Durable,
            "a 1..2 add 1\na 3..4 add 1\na 5..6 add 1\nb 1010..1020 read 1",
            "lost",
            "2 of 3 acknowledged increments are missing from the final read",
        ),
        (
            Model::Counter,
            Durable,
            "a 1..2 add 5\na 3..4 add 7\na 5..6? add 1\nb 1010..1020 read 5",
            "lost",
            "at least 7 of 12 acknowledged counter units are missing from the final read",
        ),
        (
            Model::Register,
            Durable,
            "a 1..2 write x 1\na 3..4 write y 2\nb 1010..1020 read x\nb 1030..1040 read y 2",
            "lost",
            "1 of 2 keys lost the last acknowledged write",
        ),
        (
            Model::Register,
            Linearizable,
            "a 1..2 write x 1\na 3..4 write y 2\nb 1010..1020 read x\nb 1030..1040 read y 2",
            "linearizable",
            "1 of 2 keys is not linearizable",
        ),
        (
            Model::Set,
            Linearizable,
            "a 1..2 add 1\nb 3..4 read []\nb 5..6 read []\nb 1010..1020 read [1]",
            "stale",
            "2 of 3 reads missed an acknowledged write",
        ),
        (
            Model::Log,
            Durable,
            "a 1..2 append 1\na 3..4 append 2\nb 1010..1020 read [1,1,2]",
            "doubled",
            "1 of 2 elements is duplicated",
        ),
        (
            Model::Set,
            Durable,
            "a 1..2 add 1\nb 1010..1020 read [1,8,9]",
            "invented",
            "2 elements were read but not written",
        ),
    ] {
        let result = counted(&synthetic_run(model, claim, script));
        let found = result.damage(check).map(|damage| damage.summary.as_str());
        assert_eq!(found, Some(summary), "{script}");
    }
}

#[test]
fn a_fault_is_not_blamed_for_a_loss_that_later_writes_escaped() {
    let adds = (1..=30).map(|it| format!("ann {it}0..{it}1 add {it}\n"));
    let kept = Vec::from_iter([1, 5].into_iter().chain(7..=30));
    let script = format!(
        "{}final 900\nbob 910..920 read {}",
        String::from_iter(adds),
        json!(kept)
    );
    for (at_ms, line, clause) in [
        (85, "faults: f1 (kill s1)", "under f1"),
        (
            500,
            "faults: none during these writes or 24 later ones that survived; then f1 (kill s1)",
            "all written before f1",
        ),
    ] {
        let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
        kill(&mut run, "f1", at_ms);
        let result = RunResult::from_json(&counted(&run).json()).expect("a result");
        assert_eq!(result.damage_lines("lost")[1], line);
        assert!(result.headlines()[0].contains(clause));
        assert!(
            result
                .footer(None, STYLE)
                .contains("lost elements: 2–4, 6\n")
        );
        let loss = result
            .check("lost")
            .and_then(|it| it.loss.as_ref())
            .expect("a loss");
        assert_eq!((loss.survivors_before, loss.survivors_between), (1, 1));
    }
}

#[test]
fn the_cluster_is_not_counted() {
    let amount = Amount::new(1, "cluster", "was not ready");
    assert_eq!(Damage::new(&amount).headline(), "the cluster was not ready");
}

#[test]
fn the_timeline_shows_when_a_majority_needs_a_starting_server() {
    let run = synthetic_run(
        Model::Set,
        Claim::Durable,
        "ann 1..2 add 1\nfinal 9\nbob 10..11 read [1]",
    );
    let history = run.parsed_history();
    let mut connectivity = Connectivity::new(
        &history.course,
        vec![Vec::new(); 3],
        VoterSet::all_servers(3),
    );
    for (server, from_us, to_us) in [("s1", 10, 50), ("s2", 20, 90)] {
        let span = FaultSpan {
            to_us,
            surely_to_us: to_us,
            ..FaultSpan::open(from_us, from_us)
        };
        connectivity
            .lifetimes
            .starting
            .insert(server.to_owned(), vec![span]);
    }
    assert_eq!(connectivity.majority_starting(), [(20, 50)]);
    let restart = FaultSpan {
        surely_to_us: 5,
        to_us: 20,
        ..FaultSpan::open(0, 0)
    };
    connectivity
        .lifetimes
        .down
        .insert("s2".to_owned(), vec![restart]);
    connectivity.processes = ProcessIndex::new(&connectivity.lifetimes);
    assert_eq!(connectivity.majority_starting(), [(10, 50)]);
}
