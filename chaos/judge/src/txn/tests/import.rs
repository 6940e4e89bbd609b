//! Tests of importing transaction histories: formats and errors.

use proptest::prelude::*;

use super::{check, names};
use crate::format::{ImportError, Reader};
use crate::txn::{Expected, Model, Verdict, read};

const ABORTED: [&str; 4] = [
    "{:process 0 :type :invoke :f :txn :value [[:append x 1]]}
     {:process 0 :type :fail :f :txn :error [:timeout 3]}
     #jepsen.history.Op{:index 7 :process :nemesis, :type :info, :f :start, :value [:isolated {\"n1\" #{}}]}
     {:value [[:r x]] :type :invoke :process 1} {:type :ok :process 1 :value ((:r x (1)))}",
    r#"[{"process": 0, "type": "invoke", "value": [["append", "x", 1]]},
        {"process": 0, "type": "fail", "value": [["append", "x", 1]]},
        {"process": "nemesis", "type": "info", "value": "n1"},
        {"process": 1, "type": "invoke", "value": [["r", "x", null]]},
        {"process": 1, "type": "ok", "value": [["r", "x", [1.0]]]}]"#,
    "INFO [2026-09-27 10:00:02,000] jepsen worker 0 - jepsen.util 0\t:invoke\t:txn\t[[:append x 1]]
     INFO [2026-09-27 10:00:02,100] jepsen worker 0 - jepsen.util 0\t:fail\t:txn\t[[:append x 1]] :conflict
     INFO [2026-09-27 10:00:02,200] jepsen worker 1 - jepsen.util 1\t:invoke\t:txn\t[[:r x nil]]
     INFO [2026-09-27 10:00:02,300] jepsen worker 1 - jepsen.util 1\t:ok\t:txn\t[[:r x [1]]]",
    // Only returns, from a single unnamed client.
    "[{:type :fail :value [[:append x 1]]} {:type :ok :value [[:r x [1]]]}]",
];

#[test]
fn all_formats_give_the_same_result() {
    for text in ABORTED {
        let found = check(text, Model::ListAppend, &Expected::default());
        assert_eq!(names(&found), ["G1a"], "{text}");
        assert_eq!(found.transactions, 2);
    }
}

#[test]
fn response_without_micro_ops_has_no_reads() {
    let text = "{:process 0 :type :invoke :value [[:append x 1]]} {:process 0 :type :ok}
                {:process 1 :type :invoke :value [[:r x nil]]} {:process 1 :type :ok}
                {:process 2 :type :invoke :value [[:r x nil]]} {:process 2 :type :ok :value [[:r x [1]]]}";
    let found = check(text, Model::ListAppend, &Expected::default());
    assert_eq!((names(&found), found.verdict), (vec![], Verdict::Valid));
}

/// As in Elle's tests: each return is a separate transaction, whatever the same process returned before.
#[test]
fn each_return_without_a_call_is_a_transaction() {
    for (model, write, read) in [
        (Model::ListAppend, "[:append x 1]", "[:r x [1]]"),
        (Model::RwRegister, "[:w x 1]", "[:r x 1]"),
    ] {
        for (outcome, wanted) in [("info", &[][..]), ("ok", &[]), ("fail", &["G1a"])] {
            let text = format!(
                "{{:process 0 :type :{outcome} :value [{write}]}} {{:process 0 :type :ok :value [{read}]}}"
            );
            let found = check(&text, model, &Expected::default());
            assert_eq!(names(&found), wanted, "{text}");
            let verdict = match wanted {
                [] => Verdict::Valid,
                _ => Verdict::Invalid,
            };
            assert_eq!((found.transactions, found.verdict), (2, verdict), "{text}");
        }
    }
}

/// Without calls there is no real-time order, but process order still applies.
#[test]
fn returns_without_calls_have_only_process_order() {
    for (model, write, read) in [
        (Model::ListAppend, "[:append x 1]", "[:r x []]"),
        (Model::RwRegister, "[:w x 1]", "[:r x nil]"),
    ] {
        for (process, wanted) in [(0, &["G-single-process"][..]), (1, &[])] {
            let text = format!(
                "{{:process 0 :type :ok :value [{write}]}} {{:process {process} :type :ok :value [{read}]}}"
            );
            let found = check(&text, model, &Expected::default());
            assert_eq!(names(&found), wanted, "{text}");
        }
    }
}

#[test]
fn mismatched_response_acknowledges_nothing() {
    let text = "{:process 0 :type :invoke :value [[:append 1 1]]} {:process 0 :type :ok :value [[:append 1 1]]}
                {:process 0 :type :invoke :value [[:r 1 nil] [:append 1 2]]}
                {:process 0 :type :ok :value [[:append 1 [7]]]}
                {:process 1 :type :invoke :value [[:r 1 nil]]} {:process 1 :type :ok :value [[:r 1 READ]]}";
    for (read, verdict) in [
        ("[1]", Verdict::Unknown),
        ("[1 2]", Verdict::Unknown),
        ("[2 1]", Verdict::Invalid),
    ] {
        let text = text.replace("READ", read);
        let found = check(&text, Model::ListAppend, &Expected::default());
        assert_eq!(found.verdict, verdict, "{read}: {:?}", names(&found));
        let mismatched = found.unfit.expect("one answer");
        assert_eq!(mismatched.answers, 1);
        assert_eq!(
            mismatched.first,
            "line 3 is no answer to the transaction [[:r 1 nil] [:append 1 2]]: [[:append 1 [7]]]"
        );
    }
}

#[test]
fn lines_out_of_order_are_ordered_by_time() {
    let text = "{:time 30 :process 1 :type :invoke :value [[:r x nil]]}
                {:time 40 :process 1 :type :ok :value [[:r x []]]}
                {:time 10 :process 0 :type :invoke :value [[:append x 1]]}
                {:time 20 :process 0 :type :ok :value [[:append x 1]]}";
    let found = check(text, Model::ListAppend, &Expected::default());
    assert!(found.ordered_by_time);
    assert_eq!(names(&found), ["G-single-realtime"]);
}

fn import_error(text: &str, model: Model) -> (u64, String) {
    match read(text.as_bytes(), model, usize::MAX) {
        Err(ImportError::Malformed { line, reason, help }) => {
            assert!(!help.is_empty(), "{reason}");
            (line, reason)
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn invalid_history_is_rejected_with_its_line() {
    let one = |steps: &str| format!("\n{{:process 0 :type :invoke :value {steps}}}");
    for (text, line, wanted) in [
        (one("[[:w x 1]]"), 2, "--model rw-register does"),
        (one("[[:append x 1 2]]"), 2, "2 follows the value"),
        (one("[[:r x 7]]"), 2, "a read of a list returned 7"),
        (one("[:r x 7]"), 2, "has the step :r"),
        (one("[[:r x [1]"), 2, "a `}` too many"),
        (one("[]") + &one("[]"), 3, "while its operation from line 2"),
        ("{:process 0 :type :ok}".into(), 1, "returns :ok without an invocation"),
        ("{:process 0 :type :done}".into(), 1, ":type"),
        ("{:process 0 :value []}".into(), 1, ":type is missing"),
        ("{:process 0 :type :ok :value [[:append x 1]]}\n{:process 1 :type :ok :value [[:append x 1]]}".into(), 2, "1 is written to x again, as on line 1"),
    ] {
        let found = import_error(&text, Model::ListAppend);
        assert!(found.1.contains(wanted), "{text}: {found:?}");
        assert_eq!(found.0, line, "{text}");
    }
    let (_, reason) = import_error(&one("[[:append x 1]]"), Model::RwRegister);
    assert!(reason.contains("--model list-append does"));
}

#[test]
fn history_over_the_memory_limit_is_rejected() {
    let line = "{:process 0 :type :invoke :value [[:append x 1]]} {:process 0 :type :fail}\n";
    let found = read(line.repeat(5000).as_bytes(), Model::ListAppend, 10_000);
    assert!(matches!(
        found,
        Err(ImportError::TooLarge { limit: 10_000 })
    ));
}

proptest! {
    #![proptest_config(test_settings::seeded(256))]

    #[test]
    fn fast_path_agrees_with_the_general_parser(
        atoms in proptest::collection::vec("-?[0-9]{1,20}|:?[a-z][a-z0-9/?-]{0,5}|\"[a-z: \\\\n]{0,4}\"|[0-9]{1,3}[N.M][0-9]?", 0..8),
        block in 1..9_usize,
    ) {
        let text = format!("[{}]", atoms.join(" "));
        let slow = Reader::new(text.as_bytes(), false).value();
        let input = std::io::BufReader::with_capacity(block, text.as_bytes());
        let mut fast = Reader::new(input, false);
        let mut found = Vec::new();
        prop_assert_eq!(fast.next_byte().expect("a list"), Some(b'['));
        fast.take().expect("a bracket");
        while let Ok(Some(next)) = fast.next_byte() {
            if next == b']' {
                break;
            }
            if let Some(number) = fast.small_number() {
                found.push(number.to_string());
            } else if let Some(name) = fast.plain_name() {
                found.push(String::from_utf8_lossy(name).into_owned());
            } else {
                match fast.value() {
                    Ok(value) => found.push(value.as_name().map_or(value.to_string(), str::to_owned)),
                    Err(_) => break,
                }
            }
        }
        if let Ok(crate::format::Value::List(values)) = slow {
            let slow: Vec<String> = values
                .iter()
                .map(|value| value.as_name().map_or(value.to_string(), str::to_owned))
                .collect();
            prop_assert_eq!(found, slow);
        }
    }
}
