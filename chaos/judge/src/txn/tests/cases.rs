//! Tests of individual anomalies and their explanations.

use super::{check, expected, names};
use crate::txn::{Assumed, Expected, Model, Verdict};

/// Builds a sequential history from `process: micro-operations` strings.
pub(super) fn history(transactions: &[&str]) -> String {
    let line = |transaction: &&str| {
        let (process, steps) = transaction.split_once(": ").expect("a process");
        let line = |kind: &str| format!("{{:process {process} :type :{kind} :value [{steps}]}}\n");
        line("invoke") + &line("ok")
    };
    transactions.iter().map(line).collect()
}

#[test]
fn cycle_is_explained_edge_by_edge() {
    let text = history(&[
        "1: [:append x 1] [:append y 1]",
        "2: [:append x 2] [:r y []]",
        "3: [:r x [1 2]]",
    ]);
    let found = check(&text, Model::ListAppend, &expected(&["serializable"]));
    assert_eq!(found.verdict, Verdict::Invalid);
    assert_eq!(names(&found), ["G-single"]);
    let example = &found.anomalies[0].example;
    let because: Vec<&str> = example.cycle.iter().map(|link| &*link.because).collect();
    assert_eq!(
        because,
        [
            "T2 appended 2 to x after the 1 of T1",
            "T2 read y without the 1 that T1 appended"
        ]
    );
    let kinds: Vec<&str> = example.cycle.iter().map(|link| link.kind).collect();
    assert_eq!(kinds, ["ww", "rw"]);
    assert_eq!(
        example.transactions[1].steps,
        ["append 2 to x", "read y → []"]
    );
    assert_eq!(example.transactions[1].called_line, 3);
    let not: Vec<&str> = found.not.iter().map(|level| level.name()).collect();
    assert_eq!(not, ["repeatable-read", "consistent-view"]);
}

#[test]
fn appends_of_one_transaction_must_be_read_in_order() {
    let text = history(&[
        "1: [:append x 1] [:append x 2] [:append x 3]",
        "2: [:r x [2 1 3]]",
    ]);
    let found = check(&text, Model::ListAppend, &expected(&["read-committed"]));
    assert_eq!(found.verdict, Verdict::Invalid);
    assert_eq!(names(&found), ["incompatible-order"]);
    assert_eq!(
        found.anomalies[0].example.what.as_deref(),
        Some("T1 appended 1 to x before 2, and 2 was read before 1")
    );
}

#[test]
fn cycle_with_divergent_lists_is_explained() {
    let text = "{:process 0 :type :ok :value [[:r x []] [:r x [1]]]}\n\
                {:process 0 :type :ok :value [[:r x [1 2]] [:append x 1]]}\n\
                {:process 0 :type :ok :value [[:r x [2]] [:append x 2]]}\n";
    let found = check(text, Model::ListAppend, &expected(&["serializable"]));
    assert_eq!(found.verdict, Verdict::Invalid);
}

#[test]
fn the_smallest_cycle_is_shown() {
    // A ring of sixty transactions, two of which also form a cycle on their own.
    let mut ring: Vec<String> = (0..60)
        .map(|index| format!("{index}: [:append {index} 1] [:r {} [1]]", (index + 1) % 60))
        .collect();
    ring[30] = "30: [:append 30 1] [:r 31 [1]] [:r 29 [1]]".into();
    let ring: Vec<&str> = ring.iter().map(String::as_str).collect();
    let found = check(
        &history(&ring),
        Model::ListAppend,
        &expected(&["serializable"]),
    );
    assert_eq!(names(&found), ["G1c"]);
    assert_eq!(found.anomalies[0].example.transactions.len(), 2);
}

/// One read skew in a long ring, in which nearly all transactions are also part of short cycles of another
/// kind.
#[test]
#[ignore = "slow: full tier"]
fn a_long_cycle_among_many_short_ones_of_another_kind_is_found() {
    let count = 1000;
    let mut all = Vec::new();
    for index in 0..count {
        all.push(match index {
            0 => "0: [:append ring 0] [:append first 1]".into(),
            _ if index == count - 1 => format!("0: [:append ring {index}] [:r first []]"),
            _ => format!("0: [:append ring {index}] [:r [a {index}] []] [:append [b {index}] 1]"),
        });
        all.push(format!("1: [:r [b {index}] []] [:append [a {index}] 1]"));
    }
    let ring: Vec<String> = (0..count).map(|index| index.to_string()).collect();
    all.push(format!("2: [:r ring [{}]]", ring.join(" ")));
    let all: Vec<&str> = all.iter().map(String::as_str).collect();
    let found = check(
        &history(&all),
        Model::ListAppend,
        &expected(&["serializable"]),
    );
    assert_eq!(names(&found), ["G-single", "G2-item"]);
    let ring = &found.anomalies[0].example;
    assert_eq!(ring.cycle.len() + ring.left_out, count);
    assert_eq!(ring.transactions.len(), 25);
    assert_eq!(found.anomalies[1].example.transactions.len(), 2);
}

#[test]
fn nonadjacent_rw_edges_rule_out_snapshot_isolation() {
    let text = history(&[
        "1: [:append x 1]",
        "2: [:r x [1]] [:r y []]",
        "3: [:append y 1]",
        "4: [:r y [1]] [:r x []]",
    ]);
    let found = check(&text, Model::ListAppend, &expected(&["snapshot-isolation"]));
    assert_eq!(names(&found), ["G-nonadjacent"]);
    // Here two rw edges are adjacent, which snapshot isolation allows.
    let text = history(&[
        "1: [:append x 1] [:r y []]",
        "2: [:append y 1] [:r z []]",
        "3: [:append z 1]",
        "4: [:r z [1]] [:r x []]",
    ]);
    let snapshots = check(&text, Model::ListAppend, &expected(&["snapshot-isolation"]));
    assert_eq!(snapshots.verdict, Verdict::Valid);
    assert_eq!(names(&snapshots), ["G2-item"]);
}

#[test]
fn writers_after_an_initial_read_get_no_self_edge() {
    // Each transaction's write follows its own read, and all other writes may precede it.
    let all: Vec<String> = (0..20)
        .map(|index| format!("{index}: [:r x nil] [:w x {index}]"))
        .collect();
    let one = history(&[&all[0], "20: [:r y nil] [:w x 20]"]);
    let found = check(&one, Model::RwRegister, &expected(&["serializable"]));
    assert_eq!(found.verdict, Verdict::Valid);
    let all: Vec<&str> = all.iter().map(String::as_str).collect();
    let found = check(
        &history(&all),
        Model::RwRegister,
        &expected(&["serializable"]),
    );
    assert_eq!(names(&found), ["lost-update", "G2-item"]);
    assert_eq!(found.anomalies[1].example.transactions.len(), 2);
}

#[test]
fn unwritten_register_value_is_a_garbage_read() {
    let found = check(
        &history(&["0: [:w x 1]", "1: [:r x 2]"]),
        Model::RwRegister,
        &expected(&["read-committed"]),
    );
    assert_eq!(
        (names(&found), found.verdict),
        (vec!["garbage-read".to_owned()], Verdict::Invalid)
    );
    let example = &found.anomalies[0].example;
    let summary = Some("T1 read x → 2, and no transaction wrote that".to_owned());
    assert_eq!(example.what, summary);
    assert_eq!(example.transactions[0].steps, ["read x → 2"]);
}

#[test]
fn stale_register_reads_depend_on_the_level() {
    let run_check = |transactions: &[&str], level| {
        let found = check(
            &history(transactions),
            Model::RwRegister,
            &expected(&[level]),
        );
        (found.verdict, names(&found))
    };
    let named = |name: &str| (Verdict::Invalid, vec![name.to_owned()]);
    let valid = || (Verdict::Valid, vec![]);
    let stale = ["0: [:w x 1]", "1: [:w x 2]", "2: [:r x 1]"];
    assert_eq!(
        run_check(&stale, "strict-serializable"),
        named("G-single-realtime")
    );
    assert_eq!(
        run_check(&stale, "strong-snapshot-isolation"),
        named("G-single-realtime")
    );
    for level in [
        "strong-session-serializable",
        "serializable",
        "snapshot-isolation",
    ] {
        assert_eq!(run_check(&stale, level), valid(), "{level}");
    }
    let own = ["0: [:w x 1]", "0: [:w x 2]", "0: [:r x 1]"];
    assert_eq!(
        run_check(&own, "strong-session-serializable"),
        named("G-single-process")
    );
    assert_eq!(run_check(&own, "serializable"), valid());
    // The writer of 2 had read 1, which orders the versions. Only levels that allow read skew accept this.
    let followed = [
        "0: [:w x 1]",
        "1: [:r x 1] [:w x 2] [:w y 1]",
        "2: [:r x 1] [:r y 1]",
    ];
    assert_eq!(run_check(&followed, "serializable"), named("G-single"));
    assert_eq!(run_check(&followed, "read-committed").0, Verdict::Valid);
}

/// Two writes overlap. One read returns the later value, and a subsequent read the earlier one.
#[test]
fn inferred_version_order_is_explained() {
    let text = "{:process 0 :type :invoke :value [[:w x 1]]}
                {:process 1 :type :invoke :value [[:w x 2]]}
                {:process 0 :type :ok :value [[:w x 1]]}
                {:process 2 :type :invoke :value [[:r x nil]]} {:process 2 :type :ok :value [[:r x 2]]}
                {:process 3 :type :invoke :value [[:r x nil]]} {:process 3 :type :ok :value [[:r x 1]]}
                {:process 1 :type :ok :value [[:w x 2]]}";
    let found = check(text, Model::RwRegister, &Expected::default());
    assert_eq!(names(&found), ["G-single-realtime"]);
    let example = &found.anomalies[0].example;
    let because: Vec<&str> = example.cycle.iter().map(|link| &*link.because).collect();
    assert_eq!(
        because,
        [
            "T1 had returned before T2 was called",
            "T2 read x without the 1 that T1 wrote; 1 is later than 2, as T2 had returned before T3 was called"
        ]
    );
    let summaries: Vec<&str> = example
        .transactions
        .iter()
        .map(|summaries| &*summaries.steps[0])
        .collect();
    assert_eq!(summaries, ["write x = 1", "read x → 2", "read x → 1"]);
}

#[test]
fn assumptions_determine_register_version_order() {
    let assumed = |assumed: Assumed| Expected {
        assumed,
        ..expected(&["serializable"])
    };
    let run_check =
        |text: &str, assume: Assumed| names(&check(text, Model::RwRegister, &assumed(assume)));
    let none = Assumed::default();

    let text = history(&["0: [:w x 1]", "0: [:w x 2]", "0: [:r x 1]"]);
    assert_eq!(run_check(&text, none), [""; 0]);
    let sequential = Assumed {
        sequential_keys: true,
        ..none
    };
    assert_eq!(run_check(&text, sequential), ["cyclic-versions"]);

    let text = history(&["0: [:w x 1]", "1: [:w x 2]", "2: [:r x 1]"]);
    assert_eq!(run_check(&text, sequential), [""; 0]);
    let linearizable = Assumed {
        linearizable_keys: true,
        ..none
    };
    assert_eq!(run_check(&text, linearizable), ["cyclic-versions"]);
    // Two transactions write x and y in opposite orders.
    let text = history(&[
        "0: [:w x 1] [:w y 2]",
        "1: [:w x 2] [:w y 1]",
        "0: [:r x 2]",
        "1: [:r y 2]",
    ]);
    assert_eq!(run_check(&text, sequential), ["G0"]);
}

#[test]
fn history_without_comparisons_is_inconclusive() {
    for text in [
        "",
        &history(&["0: [:r x []]"]),
        &history(&["0: [:append x 1]", "1: [:append x 2]"]),
        &history(&["0: [:append x 1] [:r x [1]]", "1: [:r y []]"]),
    ] {
        let found = check(text, Model::ListAppend, &Expected::default());
        assert_eq!(found.verdict, Verdict::Unknown);
        assert!(found.undecided.is_some());
    }
}

#[test]
fn a_version_order_that_follows_from_process_order_is_explained() {
    let text = history(&[
        "0: [:w x 1]",
        "0: [:w x 2] [:w y 1]",
        "1: [:r y 1] [:r x 1]",
    ]);
    let found = check(
        &text,
        Model::RwRegister,
        &expected(&["strong-session-serializable"]),
    );
    let cycle = &found.anomalies[0].example.cycle;
    let rw = cycle
        .iter()
        .find(|link| link.kind == "rw")
        .expect("an edge");
    let reason = "2 is later than 1, as one process ran T3 before T1";
    assert!(rw.because.ends_with(reason), "{}", rw.because);
}
