//! Tests that data must span each fault, and that final reads need a quorum to prove a loss.

use paxosctl_judge::txn::Level;

use super::faults::{add_action, fault};
use super::{SyntheticRun, outcome, synthetic_run, violated};
use crate::fault::tests::parse_spec;
use crate::saved::history::{FaultStep, Line};
use crate::saved::result::{Outcome, Verdict};
use crate::system::Claim::{self, Durable, Linearizable};
use crate::under_test::{Action, NodeChange};
use crate::workload::Model::{self, Counter, ListAppend, Queue, Register, RwRegister, Set};

/// A run in which these servers are killed and wiped at 300 ms, and restart at 500 ms.
fn wiped(model: Model, claim: Claim, script: &str, servers: &[&str]) -> SyntheticRun {
    let mut run = synthetic_run(model, claim, script);
    let nodes: Vec<String> = servers.iter().map(|server| (*server).to_owned()).collect();
    run.plan.faults = vec![fault(parse_spec(&format!("kill: [{}]", nodes.join(", "))))];
    let gone = nodes.iter().flat_map(|node| {
        let node = node.clone();
        let exited = NodeChange::Exited {
            node: node.clone(),
            status: "signal 9".to_owned(),
        };
        [exited, NodeChange::Wiped { node, bytes: 9 }]
    });
    add_action(
        &mut run,
        FaultStep::Break,
        300,
        Action::Kill {
            nodes: nodes.clone(),
        },
        gone.collect(),
    );
    let started = nodes.iter().map(|node| NodeChange::Started {
        node: node.clone(),
        pid: 7,
    });
    add_action(
        &mut run,
        FaultStep::Heal,
        500,
        Action::Start {
            nodes: nodes.clone(),
        },
        started.collect(),
    );
    run
}

const ALL: &[&str] = &["s1", "s2", "s3"];

#[test]
fn loss_hidden_by_later_writes_is_inconclusive() {
    let hidden =
        "ann 10..20 write x 1\nann 310..600 write x 2\nfinal 1000\nbob 1010..1020 read x 2";
    for claim in [Durable, Linearizable] {
        let result = wiped(Register, claim, hidden, ALL).check();
        assert_eq!(
            (result.verdict, result.exit_code),
            (Verdict::Inconclusive, 4)
        );
        let expected = "no key that was written before f1 (kill s1), firing 1, stayed unchanged";
        assert!(
            result.reason_texts()[0].contains(expected),
            "{:?}",
            result.reasons
        );
    }
    // An untouched key decides the check, whether it survived or not.
    for (found, wanted) in [("7", &[][..]), ("", &["lost"])] {
        let left = format!("ann 30..40 write y 7\n{hidden}\nbob 1030..1040 read y {found}");
        let result = wiped(Register, Durable, &left, ALL).check();
        assert_eq!(violated(&result), wanted, "{:?}", result.reasons);
        assert_eq!(
            outcome(&result, "lost") == Some(Outcome::Holds),
            wanted.is_empty()
        );
    }
    // So does a read before the next write, or a cas that found the old value.
    for seen in ["bob 520..530 read x 1", "bob 520..530 cas x [1,3]"] {
        let later = hidden.replace("310..600", "610..620");
        let script = format!("cy 310..600 write y 1\n{later}\n{seen}");
        let result = wiped(Register, Linearizable, &script, ALL).check();
        assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    }
}

/// A majority keeps its data. If reads may be stale, their order does not reveal a loss.
#[test]
fn data_must_span_minority_fault_only_if_reads_may_be_stale() {
    let hidden =
        "ann 10..20 write x 1\nann 310..600 write x 2\nfinal 1000\nbob 1010..1020 read x 2";
    let verdict = |claim| wiped(Register, claim, hidden, &["s1"]).check().verdict;
    assert_eq!(verdict(Linearizable), Verdict::Pass);
    assert_eq!(verdict(Durable), Verdict::Inconclusive);
}

#[test]
fn queue_element_must_span_the_wipe() {
    let taken = "ann 10..20 enqueue 1\nbob 30..40 dequeue 1\nann 310..600 enqueue 2\nfinal 1000\n\
                 bob 1010..1020 dequeue 2\nbob 1030..1040 dequeue";
    assert_eq!(
        wiped(Queue, Durable, taken, ALL).check().verdict,
        Verdict::Inconclusive
    );
    let waits = taken.replace("30..40", "700..710");
    assert_eq!(
        wiped(Queue, Durable, &waits, ALL).check().verdict,
        Verdict::Pass
    );
}

/// A run in which s2 and s3 crash before the final reads.
fn with_majority_down(model: Model, script: &str) -> SyntheticRun {
    let mut run = synthetic_run(model, Durable, script);
    for node in ["s2", "s3"] {
        run.lines.push(Line::Died {
            at_us: 900_000,
            node: node.to_owned(),
            status: "exit 3".to_owned(),
            last_lines: Vec::new(),
        });
    }
    run
}

#[test]
fn write_that_a_down_server_may_have_is_not_lost() {
    // s2 acknowledges the write, and s1 serves the final read.
    for (model, script) in [
        (
            Register,
            "ann 10..20 write x 1\n\n\n\n\nfinal 1000\n\n\nbob 1010..1020 read x",
        ),
        (
            Set,
            "ann 10..20 add 1\n\n\n\n\nfinal 1000\n\n\nbob 1010..1020 read []",
        ),
        (
            Counter,
            "ann 10..20 add 1\n\n\n\n\nfinal 1000\n\n\nbob 1010..1020 read 0",
        ),
        (
            Queue,
            "ann 10..20 enqueue 1\n\n\n\n\nfinal 1000\n\n\nbob 1010..1020 dequeue",
        ),
    ] {
        let result = with_majority_down(model, script).check();
        assert_eq!(
            outcome(&result, "lost"),
            Some(Outcome::Inconclusive),
            "{model:?}"
        );
        let reason = &result.checks[0].evidence;
        assert!(
            reason.contains("may survive on servers that did not answer"),
            "{reason}"
        );
        // The write is lost if the acknowledging server, or a majority, misses it.
        let by_itself = script.replace("final 1000", "final 1000\n");
        assert_eq!(
            outcome(&with_majority_down(model, &by_itself).check(), "lost"),
            Some(Outcome::Violated)
        );
        let result = synthetic_run(model, Durable, script).check();
        assert_eq!(outcome(&result, "lost"), Some(Outcome::Violated));
    }
}

#[test]
fn unresponsive_server_may_have_the_write() {
    let script =
        "ann 10..20 add 1\n\n\n\n\nfinal 1000\n\n\nbob 1010..1020 read []\nbob 1030..1040? read";
    let result = synthetic_run(Set, Durable, script).check();
    assert_eq!(outcome(&result, "lost"), Some(Outcome::Inconclusive));
}

#[test]
fn violated_key_outweighs_inconclusive_keys() {
    for (first, second, wanted) in [
        ("bob 1010..1020 read x", "", Outcome::Violated),
        ("", "bob 1030..1040 read y", Outcome::Violated),
        ("bob 1010..1020 read x 1", "", Outcome::Inconclusive),
        ("", "bob 1030..1040 read y 2", Outcome::Inconclusive),
        ("", "", Outcome::Inconclusive),
    ] {
        let script =
            format!("ann 10..20 write x 1\nann 30..40 write y 2\nfinal 1000\n{first}\n{second}");
        let result = synthetic_run(Register, Durable, &script).check();
        assert_eq!(outcome(&result, "lost"), Some(wanted), "{first} {second}");
    }
}

#[test]
fn a_run_in_which_nothing_was_read_proves_nothing() {
    for (model, change) in [
        (Register, "write x 1"),
        (Set, "add 1"),
        (Counter, "add 1"),
        (Model::Log, "append 1"),
        (Queue, "enqueue 1"),
        (Model::Stream, "send 1"),
    ] {
        for claim in [Linearizable, Durable] {
            let script = format!(
                "ann 10..20 {change}\nbob 30..40! read x\nfinal 1000\nbob 1010..1020! read x"
            );
            let script = match model {
                Register => script,
                _ => script.replace(" x", ""),
            };
            let result = synthetic_run(model, claim, &script).check();
            assert_eq!(
                (result.verdict, result.exit_code),
                (Verdict::Inconclusive, 4),
                "{model:?}"
            );
            let reason = result.reason_texts().join("\n");
            assert!(
                reason
                    .contains("no read was answered, so nothing verifies 1 acknowledged operation"),
                "{reason}"
            );
        }
    }
}

/// For register transactions, the final reads must show the last value of each key.
#[test]
fn register_transactions_get_final_reads() {
    let level = Claim::Isolation(Level::named("read-committed").expect("a level"));
    let check = |last: &str| {
        let script = format!(
            "ann 10..20 txn [[\"w\",\"x\",1],[\"w\",\"y\",2]]\nann 30..40 txn [[\"w\",\"x\",3]]\n\
             final 1000\nbob 1010..1020 txn [[\"r\",\"x\",{last}],[\"r\",\"y\",2]]"
        );
        synthetic_run(RwRegister, level, &script).check()
    };
    assert_eq!(
        check("3").verdict,
        Verdict::Pass,
        "{:?}",
        check("3").reasons
    );
    for gone in ["null", "1"] {
        assert_eq!(
            outcome(&check(gone), "lost"),
            Some(Outcome::Violated),
            "{gone}"
        );
    }
    // Runs of earlier releases had no such final reads.
    let unread = "ann 10..20 txn [[\"w\",\"x\",1]]\nann 30..40 txn [[\"r\",\"x\",1]]";
    let result = synthetic_run(RwRegister, level, unread).check();
    assert_eq!(
        (result.verdict, outcome(&result, "lost")),
        (Verdict::Pass, None)
    );
    let unread = "ann 10..20 txn [[\"append\",\"x\",1]]\nfinal 1000\nbob 1010..1020! txn [[\"r\",\"x\",null]]";
    assert_eq!(
        synthetic_run(ListAppend, level, unread).check().verdict,
        Verdict::Inconclusive
    );
}
