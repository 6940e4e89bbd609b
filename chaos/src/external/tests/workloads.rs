//! Tests of locks, banks, long forks and unique ids, and of claims weaker than linearizability.

use paxosctl_judge::workloads::SessionOrder;

use super::{SyntheticRun, synthetic_run};
use crate::external::export;
use crate::saved::history::Line;
use crate::saved::history::export::Format;
use crate::saved::result::Outcome;
use crate::system::Claim::{self, AtLeastOnce, Durable, Fenced, Linearizable};
use crate::workload::Model::{self, Bank, LongFork, Mutex, Queue, Set, UniqueIds};

/// Lines are separated by `;`, and each client is one process.
pub(super) fn run(model: Model, claim: Claim, script: &str) -> SyntheticRun {
    let mut synthetic = synthetic_run(model, claim, &script.replace(';', "\n"));
    for line in &mut synthetic.lines {
        if let Line::Call(call) = line {
            call.process = 0;
        }
    }
    synthetic
}

/// The checks that failed and, marked with `?`, those that are inconclusive.
fn failures(synthetic: SyntheticRun) -> String {
    let checks = synthetic.check().checks.into_iter();
    let failed = checks.filter_map(|check| match check.outcome {
        Outcome::Violated => Some(check.property),
        Outcome::Inconclusive => Some(check.property + "?"),
        _ => None,
    });
    failed.collect::<Vec<_>>().join(" ")
}

#[test]
fn lock_is_held_from_grant_until_release_is_called() {
    for (rest, if_linearizable, if_fenced) in [
        (
            "bob 3..4! acquire x; ann 5..9 release x; bob 6..7 acquire x 6",
            "",
            "",
        ),
        ("bob 3..7 acquire x 6; ann 5..9 release x", "", ""),
        ("bob 3..4 acquire x 6; ann 5..9! release x", "exclusive", ""),
        (
            "bob 3..7 acquire x 4; ann 5..6 release x",
            "fencing",
            "fencing",
        ),
        (
            "bob 1..7 acquire x 5; ann 5..6 release x",
            "fencing",
            "fencing",
        ),
        ("bob 3..7 acquire x; ann 5..6 release x", "", "fencing?"),
        (
            "bob 3..4 acquire y 1; ann 5..6 release x",
            "exclusive?",
            "fencing?",
        ),
        // Ann may have died.
        ("bob 3..4 acquire x 6", "exclusive?", ""),
    ] {
        let script = format!("ann 1..2 acquire x 5; {rest}");
        assert_eq!(
            failures(run(Mutex, Linearizable, &script)),
            if_linearizable,
            "{rest}"
        );
        assert_eq!(failures(run(Mutex, Fenced, &script)), if_fenced, "{rest}");
    }
}

#[test]
fn a_bank_keeps_its_total_and_its_transfers() {
    for (outcome, held, found) in [
        ("", [-7, 7], ""),
        ("?", [-5, 5], ""),
        ("?", [-7, 7], ""),
        ("", [-5, 5], "lost"),
        ("!", [-7, 7], "balances lost"),
        ("?", [-7, 5], "total"),
    ] {
        let script = format!(
            r#"ann 1..2 transfer {{"from":0,"to":1,"amount":5}}; ann 3..4{outcome} transfer {{"from":0,"to":1,"amount":2}};
            final 10; bob 11..12 read {{"0":{},"1":{}}}"#,
            held[0], held[1]
        );
        assert_eq!(
            failures(run(Bank, Linearizable, &script)),
            found,
            "{script}"
        );
    }
}

#[test]
fn forks_and_equal_ids_are_found() {
    let fork = |x: &str, last: &str| {
        let script = format!(
            r#"a 1..5 txn [["w",0,1]]; b 1..5 txn [["w",1,1]]; c 2..3 txn [["r",0,1],["r",1,null]];
            d 2..4 txn [["r",0,{x}],["r",1,1]]; final 10; e 11..12 txn [["r",0,1],["r",1,{last}]]"#
        );
        failures(run(LongFork, Linearizable, &script))
    };
    assert_eq!(
        [fork("1", "1"), fork("null", "1"), fork("1", "null")],
        ["", "long-fork", "lost"]
    );
    assert_eq!(
        failures(run(
            UniqueIds,
            Durable,
            "a 1..2 generate 1; b 3..4 generate 1"
        )),
        "unique"
    );
}

#[test]
fn at_least_once_allows_duplicates_but_not_loss() {
    let twice =
        "a 1..2 enqueue 1; a 3..4 dequeue 1; final 10; b 11..12 dequeue 1; b 13..14 dequeue";
    assert_eq!(failures(run(Queue, Durable, twice)), "doubled");
    assert_eq!(failures(run(Queue, AtLeastOnce, twice)), "");
    assert_eq!(
        failures(run(
            Queue,
            AtLeastOnce,
            "a 1..2 enqueue 1; final 10; b 13..14 dequeue"
        )),
        "lost"
    );
}

#[test]
fn new_session_need_not_see_earlier_sessions_writes() {
    for (sessions, found) in [([1, 1, 1, 4], "read-your-writes"), ([1, 2, 2, 4], "")] {
        let script = "a 1..2 add 1; a 3..4 read []; a 5..6 read []; final 10; b 11..12 read [1]";
        let mut synthetic = run(Set, Claim::Ordered(SessionOrder::Session), script);
        for line in &mut synthetic.lines {
            if let Line::Return(response) = line {
                response.session = sessions.get(response.id as usize - 1).copied();
            }
        }
        assert_eq!(failures(synthetic), found);
    }
}

#[test]
fn exported_call_includes_transaction_writes() {
    let synthetic = run(
        LongFork,
        Linearizable,
        r#"a 1..2? txn [["w",0,1]]; b 3..4 txn [["r",0,1]]"#,
    );
    let mut text = Vec::new();
    export::write(&synthetic.parsed_history(), Format::Edn, &mut text).expect("into memory");
    let text = String::from_utf8_lossy(&text);
    for steps in [r#"[["w" 0 1]]"#, r#"[["r" 0 nil]]"#] {
        assert!(
            text.contains(&format!(":invoke, :f :txn, :value {steps}")),
            "{text}"
        );
    }
}

#[test]
fn integers_beyond_64_bits_stay_exact_in_a_saved_run_and_its_exports() {
    let ids = ["18446744073709551617", "18446744073709551618"];
    let mut synthetic = run(UniqueIds, Durable, "a 1..2 generate 0; b 3..4 generate 1");
    for line in &mut synthetic.lines {
        if let Line::Return(response) = line {
            let number = response.value.as_ref().and_then(|value| value.as_u64());
            let id = ids[number.expect("an index") as usize];
            response.value = Some(crate::workload::interner::parse(id.as_bytes()).expect("JSON"));
        }
    }
    for (format, before) in [(Format::Edn, ":value "), (Format::JsonLines, "\"value\":")] {
        let mut text = Vec::new();
        export::write(&synthetic.parsed_history(), format, &mut text).expect("into memory");
        let text = String::from_utf8_lossy(&text);
        assert!(
            ids.iter().all(|id| text.contains(&format!("{before}{id}"))),
            "{text}"
        );
    }
    assert_eq!(failures(synthetic), "");
}
