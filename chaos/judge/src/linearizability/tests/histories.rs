//! Tests of importing and checking histories: formats, options and key inference.

use crate::format::ImportError;
use crate::linearizability::{
    Budget, Judgement, Lock, ModelKind, ModelOptions, NilRead, Verdict, check_standalone, import,
    initial, judge,
};
use ModelKind::{CasRegister, KeyValue, Log, Mutex, Register};
use Verdict::{Linearizable, NotLinearizable, Unknown};

const MEMORY: usize = 1 << 20;
const BUDGET: Budget = Budget {
    bytes: 64 << 20,
    give_up: &|| false,
};

pub(super) fn check(text: &str, options: impl Into<ModelOptions>) -> Judgement {
    let history =
        import(text.as_bytes(), options, MEMORY).unwrap_or_else(|e| panic!("{e}: {text}"));
    judge(&history, &BUDGET)
}

fn import_error(text: &[u8], options: impl Into<ModelOptions>) -> (u64, String) {
    match import(text, options, MEMORY).expect_err("refused") {
        ImportError::Malformed { line, reason, help } => (line, format!("{reason}; {help}")),
        other => panic!("{other}"),
    }
}

/// Builds a sequential history from (function, request, response) triples.
pub(super) fn sequential(operations: &[(&str, &str, &str)]) -> String {
    operations
        .iter()
        .map(|(function, request, response)| {
            let line = |kind: &str, value: &str| {
                format!("{{:process 1, :type {kind}, :f :{function}, :value {value}}}\n")
            };
            line(":invoke", request) + &line(":ok", response)
        })
        .collect()
}

#[test]
fn initial_value_and_nil_reads_are_configurable() {
    let read = |model, first: &str, function, response| {
        let options = ModelOptions {
            initial: initial(model, first).expect("a value"),
            ..model.into()
        };
        check(&sequential(&[(function, "nil", response)]), options).verdict
    };
    for (model, first, function, right, wrong) in [
        (Register, "0", "read", "0", "nil"),
        (CasRegister, "nil", "read", "nil", "0"),
        (CasRegister, "null", "read", "nil", "0"),
        (Register, r#"{"a": [1]}"#, "read", r#"{"a" [1]}"#, "1"),
        (Register, "#{:a :b}", "read", "#{:b :a}", ":a"),
        (KeyValue, r#""ab""#, "get", r#""ab""#, r#""""#),
        (Log, "[1 2]", "read", "[1 2]", "[]"),
        (Log, "[1, 2]", "read", "2", "0"),
    ] {
        assert_eq!(read(model, first, function, right), Linearizable, "{first}");
        assert_eq!(
            read(model, first, function, wrong),
            NotLinearizable,
            "{first}"
        );
    }
    for (model, text) in [
        (Register, ""),
        (Register, "a b"),
        (Register, "a"),
        (Log, "3"),
        (Log, "["),
    ] {
        assert!(initial(model, text).is_err(), "{text}");
    }
    let after_a_write = sequential(&[("write", "1", "1"), ("read", "nil", "nil")]);
    assert_eq!(check(&after_a_write, Register).verdict, NotLinearizable);
    let unknown = ModelOptions {
        nil_read: NilRead::Unknown,
        ..Register.into()
    };
    let result = check(&after_a_write, unknown);
    assert_eq!(result.verdict, Linearizable);
    assert_eq!((result.operations, result.left_out_operations), (1, 1));
}

#[test]
fn values_and_keys_use_edn_equality() {
    for (written, read) in [
        ("#{1 2}", "#{2 1}"),
        ("{:a #{1 2}, :b 1.50}", "{:b 1.5M, :a #{2 1N}}"),
        ("#:u{:id 1}", "{:u/id 1}"),
        ("(1 2 3)", "[1 2 3]"),
    ] {
        let text = sequential(&[("write", written, written), ("read", "nil", read)]);
        assert_eq!(check(&text, Register).verdict, Linearizable, "{written}");
        let keys = text
            .replace(
                &format!(":value {written}"),
                &format!(":key {written}, :value 7"),
            )
            .replace(":value nil", &format!(":key {read}, :value nil"))
            .replace(&format!(":value {read}"), ":value 7");
        let result = check(&keys, Register);
        assert_eq!((result.verdict, result.keys), (Linearizable, 1), "{keys}");
    }
    let text = sequential(&[("write", "1", "1"), ("read", "nil", "1.0")]);
    assert_eq!(check(&text, Register).verdict, NotLinearizable);
}

#[test]
fn keys_in_values_are_inferred_from_operations() {
    for (operations, wanted, keys) in [
        // The read's response is filled in at the call.
        (
            &[
                ("write", "[1 5]", "[1 5]"),
                ("write", "[2 7]", "[2 7]"),
                ("read", "[1 5]", "[1 5]"),
            ][..],
            Linearizable,
            2,
        ),
        // Only the return has the key.
        (
            &[
                ("cas", "[1 [nil 5]]", "[1 [nil 5]]"),
                ("write", "[2 7]", "[2 7]"),
                ("read", "nil", "[1 5]"),
            ],
            Linearizable,
            2,
        ),
        (
            &[
                ("cas", "[1 nil 5]", "[1 nil 5]"),
                ("read", "[1 nil]", "[1 6]"),
            ],
            NotLinearizable,
            1,
        ),
        // Values may be lists themselves.
        (
            &[
                ("write", "[[0 1] [3 4]]", "nil"),
                ("read", "[[0 1] nil]", "[[0 1] [3 4]]"),
            ],
            Linearizable,
            1,
        ),
        // No keys, but the values are pairs.
        (
            &[
                ("write", "[1 5]", "[1 5]"),
                ("write", "[2 7]", "[2 7]"),
                ("read", "nil", "[1 5]"),
            ],
            NotLinearizable,
            1,
        ),
        (
            &[("write", "[1 5]", "nil"), ("cas", "[[1 5] [1 6]]", "nil")],
            Linearizable,
            1,
        ),
    ] {
        let result = check(&sequential(operations), CasRegister);
        assert_eq!(
            (result.verdict, result.keys),
            (wanted, keys),
            "{operations:?}"
        );
    }
}

#[test]
fn violation_flags_ambiguous_keys_in_values() {
    let lists = sequential(&[
        ("write", "[1 5]", "nil"),
        ("write", "[2 7]", "nil"),
        ("read", "nil", "[1 5]"),
    ]);
    let result = check(&lists, Register);
    assert_eq!(
        (result.verdict, result.perhaps_keyed),
        (NotLinearizable, true)
    );
    let keyed = ModelOptions {
        keys_in_values: Some(true),
        ..Register.into()
    };
    assert_eq!(check(&lists, keyed).verdict, Linearizable);
    let others = sequential(&[("write", "5", "nil"), ("read", "nil", "[1 5]")]);
    assert!(!check(&others, Register).perhaps_keyed);
}

#[test]
fn unanswered_keyed_read_implies_keys_in_values() {
    let appends: String = [("\"b\"", 1), ("\"c\"", 2)]
        .map(|(key, value)| {
            let line = |kind, more| {
                format!("{{:process 1, :type :{kind}, :f :append, :value [{key} {value}]{more}}}\n")
            };
            line("invoke", "") + &line("ok", ", :position 1")
        })
        .concat();
    assert_eq!(check(&appends, Log).verdict, NotLinearizable);
    for end in ["", "info", "fail"] {
        for (request, wanted) in [("[\"b\" nil]", Linearizable), ("nil", NotLinearizable)] {
            let line =
                |kind| format!("{{:process 2, :type :{kind}, :f :read, :value {request}}}\n");
            let mut text = appends.clone() + &line("invoke");
            if !end.is_empty() {
                text += &line(end);
            }
            assert_eq!(check(&text, Log).verdict, wanted, "{text}");
        }
    }
}

#[test]
fn one_operation_without_a_key_never_merges_all_keys() {
    let keyed = [
        ("write", "[1 5]", "[1 5]"),
        ("write", "[2 7]", "[2 7]"),
        ("read", "[1 nil]", "[1 5]"),
    ];
    let with = |odd| sequential(&[&keyed[..], &[odd], &keyed].concat());
    for odd in [
        ("write", "3", "3"),
        ("read", "nil", "5"),
        ("cas", "[5 6]", "[5 6]"),
    ] {
        let (line, reason) = import_error(with(odd).as_bytes(), CasRegister);
        assert_eq!(line, 7, "{reason}");
        assert!(
            reason.contains("as on line 5") && reason.contains("--keys-in-values"),
            "{reason}"
        );
    }
    // A failed operation does not affect key inference.
    let failed =
        with(("write", "3", "3")).replacen(":ok, :f :write, :value 3", ":fail, :f :write", 1);
    assert_eq!(check(&failed, CasRegister).keys, 2);
    let chosen = |in_values| ModelOptions {
        keys_in_values: Some(in_values),
        ..CasRegister.into()
    };
    let whole = sequential(&keyed).replace("[1 nil]", "nil");
    assert_eq!(check(&whole, chosen(true)).keys, 2);
    assert_eq!(
        check(&sequential(&keyed), chosen(false)).verdict,
        NotLinearizable
    );
    assert_eq!(
        import_error(with(("write", "3", "3")).as_bytes(), chosen(true)).0,
        7
    );
    let named = sequential(&[("write", "3", "3")]).replace(":value", ":key 1, :value");
    assert_eq!(
        import_error(
            (named + &sequential(&[("write", "3", "3")])).as_bytes(),
            Register
        )
        .0,
        3
    );
}

/// One history line with a timestamp.
fn timed_line(process: u32, kind: &str, fields: &str, time: &str) -> String {
    format!("{{:process {process}, :type :{kind}, {fields}, :time {time}}}\n")
}

#[test]
fn out_of_order_lines_are_sorted_by_time() {
    let write = ":f :write, :value 1";
    let client = |times: [&str; 4]| {
        [
            timed_line(0, "invoke", write, times[0]),
            timed_line(0, "ok", write, times[1]),
            timed_line(1, "invoke", ":f :read", times[2]),
            timed_line(1, "ok", ":f :read, :value nil", times[3]),
        ]
        .concat()
    };
    for (times, wanted) in [
        (["20", "30", "5", "10"], Linearizable),
        (["20", "30", "5", "25"], Linearizable),
        (["20", "30", "31", "32"], NotLinearizable),
        // Equal timestamps are concurrent.
        (["20", "30", "30", "30"], NotLinearizable),
        (["20.5", "30.25", "5", "10.75"], Linearizable),
        (
            [
                "\"2024-01-31T10:00:01Z\"",
                "\"2024-01-31T10:00:01.5Z\"",
                "#inst \"2024-01-31T09:59:59.123Z\"",
                "#inst \"2024-01-31T10:00:00.000-00:00\"",
            ],
            Linearizable,
        ),
    ] {
        assert_eq!(check(&client(times), Register).verdict, wanted, "{times:?}");
    }
    // With a coarse clock, a process must still read its own write; other processes need not.
    let coarse = |reader| {
        [
            timed_line(9, "invoke", ":f :read", "8"),
            timed_line(9, "ok", ":f :read, :value 1", "8"),
            timed_line(0, "invoke", write, "7"),
            timed_line(0, "ok", write, "7"),
            timed_line(reader, "invoke", ":f :read", "7"),
            timed_line(reader, "ok", ":f :read, :value nil", "7"),
        ]
        .concat()
    };
    assert!(check(&coarse(1), Register).ordered_by_time);
    assert_eq!(check(&coarse(1), Register).verdict, Linearizable);
    assert_eq!(check(&coarse(0), Register).verdict, NotLinearizable);

    let untimed = client(["20", "30", "5", "10"]).replace(", :time 30", "");
    let (line, reason) = import_error(untimed.as_bytes(), Register);
    assert_eq!(line, 3);
    assert!(reason.contains("line 2 has no time"), "{reason}");
    let back = client(["20", "10", "30", "40"]);
    assert_eq!(import_error(back.as_bytes(), Register).0, 2);
}

#[test]
fn concatenated_logs_are_sorted_by_time() {
    let line = |time: &str, event: &str| {
        format!("INFO [2024-01-31 {time}] worker - jepsen.print {event}\n")
    };
    let writer =
        line("10:00:59,900", "0 :invoke :write 1") + &line("10:01:00,001", "0 :ok :write 1");
    let joined = writer.clone()
        + &line("10:00:55,000", "1 :invoke :read nil")
        + &line("10:00:55,100", "1 :ok :read nil");
    let result = check(&joined, Register);
    assert_eq!(
        (result.verdict, result.ordered_by_time),
        (Linearizable, true)
    );
    // Small inversions come from threads that share one log.
    let one_log = writer
        + &line("10:00:59,999", "1 :invoke :read nil")
        + &line("10:01:00,000", "1 :ok :read nil");
    let result = check(&one_log, Register);
    assert_eq!(
        (result.verdict, result.ordered_by_time),
        (NotLinearizable, false)
    );
}

#[test]
fn info_makes_the_call_indeterminate() {
    let line = |process, kind, fields| timed_line(process, kind, fields, "0");
    let read = |value: &str| sequential(&[("read", "nil", value)]);
    let crashed = [
        line(0, "info", ":f :log, :value \"about to begin\""),
        line(0, "invoke", ":f :write, :value ##Inf"),
        line(0, "info", ":f :crash"),
    ]
    .concat();
    assert_eq!(
        check(&(crashed.clone() + &read("nil")), Register).verdict,
        Linearizable
    );
    assert_eq!(
        check(&(crashed.clone() + &read("##Inf")), Register).verdict,
        Linearizable
    );
    // A response after `:info` still completes the operation.
    let completed = crashed.clone() + &line(0, "ok", ":f :write, :value ##Inf");
    assert_eq!(
        check(&(completed + &read("nil")), Register).verdict,
        NotLinearizable
    );
    let again = crashed + &line(0, "invoke", ":f :write, :value 2");
    assert_eq!(check(&again, Register).unknown_operations, 2);
}

#[test]
fn json_is_read_as_a_list_and_line_by_line() {
    let lines = [
        r#"{"process": "nemesis", "type": "info", "f": "start", "value": null}"#,
        r#"{"index": 0, "process": 0, "type": "invoke", "f": "write", "value": ["x", {"a": 1, "b": 2}]}"#,
        r#"{"process": 0, "type": "ok", "f": "write", "value": ["x", {"b": 2.0, "a": 1}]}"#,
        r#"{"process": "ann", "type": "invoke", "f": ":read", "value": ["x", null]}"#,
        r#"{"process": "ann", "type": "ok", "f": "read", "value": ["x", {"b": 2, "a": 1}], "error": null}"#,
    ];
    let corrupt = |text: &str| text.replace("2, \"a\": 1}]", "3, \"a\": 1}]");
    for text in [
        lines.join("\n"),
        format!("[{}]", lines.join(",")),
        format!("[\r\n{}\r\n]\r\n", lines.join(",\r\n")),
    ] {
        let result = check(&text, Register);
        assert_eq!((result.verdict, result.keys), (Linearizable, 1), "{text}");
        assert_eq!(
            check(&corrupt(&text), Register).verdict,
            NotLinearizable,
            "{text}"
        );
    }
}

#[test]
fn binary_input_is_rejected_with_help() {
    for (bytes, expected) in [
        (&b"\x1f\x8b\x08\x00"[..], "gunzip"),
        (b"\xff\xfe\0\0{\0\0\0", "UTF-32"),
        (b"{\0:\0", "UTF-16 without a byte-order mark"),
        (b"\0{\0:", "UTF-16 without a byte-order mark"),
        (b"JEPSEN\x00\x01", "history.edn"),
    ] {
        let (_, reason) = import_error(bytes, Register);
        assert!(reason.contains(expected), "{reason}");
    }
    for empty in ["", "\n", "[]", "; nothing\n"] {
        let history = import(empty.as_bytes(), Register, MEMORY);
        assert_eq!(history.map(|history| history.left_out), Ok(0), "{empty:?}");
    }
}

#[test]
fn a_history_in_utf_16_is_read_as_in_utf_8() {
    let edn = sequential(&[("write", "\"ü\"", "\"ü\""), ("read", "nil", "\"u\"")]);
    let json = "[{\"process\": 0, \"type\": \"invoke\", \"f\": \"read\"},
                 {\"process\": 0, \"type\": \"ok\", \"f\": \"read\", \"value\": \"ü\"}]";
    let log = "0 :invoke :read nil\r\n0 :ok :read \"ü\"\r\n";
    for text in [&edn, json, log] {
        let plain = check(text, Register);
        assert_eq!(plain.verdict, NotLinearizable);
        for of_unit in [u16::to_le_bytes, u16::to_be_bytes] {
            let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
            let bytes: Vec<u8> = units.flat_map(of_unit).collect();
            let history = import(&bytes[..], Register, MEMORY).expect("a history");
            assert_eq!(judge(&history, &BUDGET), plain, "{text}");
        }
    }
}

#[test]
fn history_without_observations_is_inconclusive() {
    let lines = |operations: &str| operations.replace(", ", "\n");
    for (model, operations, is_checked) in [
        (Register, "0 :invoke :write 1, 0 :ok :write 1", false),
        (Register, "0 :invoke :read nil, 0 :fail :read nil", false),
        (
            Register,
            "0 :invoke :write 1, 0 :info :write 1, 1 :invoke :read nil, 1 :ok :read nil",
            true,
        ),
        (Log, "0 :invoke :append 1, 0 :ok :append 1", false),
        (
            Mutex(Lock::Plain),
            "0 :invoke :acquire nil, 0 :info :acquire nil",
            false,
        ),
        (
            Mutex(Lock::Plain),
            "0 :invoke :acquire nil, 0 :ok :acquire nil",
            false,
        ),
        (
            Mutex(Lock::Plain),
            "0 :invoke :acquire nil, 0 :ok :acquire nil, 1 :invoke :acquire nil, 1 :fail :acquire nil",
            true,
        ),
        (
            Mutex(Lock::Plain),
            "0 :invoke :acquire nil, 0 :ok :acquire nil, 1 :invoke :release nil, 1 :ok :release nil",
            true,
        ),
        (
            Mutex(Lock::Fenced),
            "0 :invoke :acquire nil, 0 :ok :acquire 7, 0 :invoke :release nil, 0 :ok :release nil",
            false,
        ),
    ] {
        let history = import(lines(operations).as_bytes(), model, MEMORY).expect("a history");
        let result = check_standalone(&history, &BUDGET);
        let wanted = if is_checked { Linearizable } else { Unknown };
        assert_eq!(
            (result.verdict, result.says_nothing),
            (wanted, !is_checked),
            "{operations}"
        );
    }
}

#[test]
fn a_wrong_read_of_appended_values_is_explained_by_its_first_difference() {
    for (model, operations, reason) in [
        (
            KeyValue,
            [
                ("append", r#""ab""#, r#""ab""#),
                ("append", r#""c""#, r#""c""#),
                ("get", "nil", r#""abd""#),
            ],
            r#"After 2 letters the state then goes on with "c", but the response goes on with "d"."#,
        ),
        (
            Log,
            [
                ("append", "1", "1"),
                ("append", "2", "2"),
                ("read", "nil", "[1 3]"),
            ],
            "At position 2 the log then has 2, but the response has 3.",
        ),
    ] {
        let result = check(&sequential(&operations), model);
        assert_eq!(result.violations[0].reason.as_deref(), Some(reason));
    }
}

#[test]
fn the_earliest_violations_of_many_keys_are_reported() {
    let operation = |function, key, value| {
        ["invoke", "ok"]
            .map(|kind| {
                format!("{{:process 1 :type :{kind} :f :{function} :key {key} :value {value}}}\n")
            })
            .concat()
    };
    let writes = (0..5).map(|key| operation("write", key, 1));
    let reads = (0..5).rev().map(|key| operation("read", key, 2));
    let found = check(&String::from_iter(writes.chain(reads)), Register);
    assert_eq!(
        Vec::from_iter(found.violations.iter().map(|it| it.stuck.called_line)),
        [15, 13, 11]
    );
}
