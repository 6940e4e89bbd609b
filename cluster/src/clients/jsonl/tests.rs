use proptest::prelude::*;
use serde_json::json;

use super::line_splitter::MAX_RETAINED_BYTES;
use super::*;

fn read(bytes: &[u8]) -> Vec<ClientLine> {
    let mut parsed = Vec::new();
    let mut reader = Reader::new();
    reader.feed(bytes, &mut parsed);
    reader.end(&mut parsed);
    parsed
}

fn ok(id: u64, value: Option<Value>) -> ClientLine {
    ClientLine::Answer(ClientResponse {
        id,
        outcome: Outcome::Ok { value },
        server: None,
        session: None,
    })
}

#[track_caller]
fn assert_malformed(bytes: &[u8], because: &str) {
    match &read(bytes)[..] {
        [ClientLine::Malformed { why, .. }] => assert!(why.contains(because), "{why}"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn requests_are_single_lines_and_omit_absent_fields() {
    let mut out = Vec::new();
    write_request(&mut out, 7, "write", Some(&json!("x\n")), Some(&json!(3)));
    write_request(&mut out, 8, "read", None, None);
    assert_eq!(
        String::from_utf8(out).expect("text"),
        "{\"id\":7,\"f\":\"write\",\"key\":\"x\\n\",\"value\":3}\n{\"id\":8,\"f\":\"read\"}\n"
    );
}

#[test]
fn responses_parse_in_any_json_style() {
    let lines = br#"{"type":"ready"}
{"type": "ready", "concurrency": 8}

{"id":7,"type":"ok"}
{"id": 8, "type": "ok", "value": [1, {"a": null}]}
{"value":null,"type":"ok","id":9,"f":"read","key":"x","time":1.5}
{"id":10,"type":"fail","error":["not","found"],"server":"s2"}
{"id":11,"type":"info"}"#;
    let response = |id, outcome, server: Option<&str>| {
        ClientLine::Answer(ClientResponse {
            id,
            outcome,
            server: server.map(str::to_owned),
            session: None,
        })
    };
    let refused = Outcome::Fail {
        error: r#"["not","found"]"#.into(),
        class: None,
    };
    let unknown = Outcome::Info {
        error: "no reason given".into(),
    };
    let parsed = [
        ClientLine::Ready { concurrency: 1 },
        ClientLine::Ready { concurrency: 8 },
        ok(7, None),
        ok(8, Some(json!([1, {"a": null}]))),
        ok(9, None),
        response(10, refused, Some("s2")),
        response(11, unknown, None),
    ];
    assert_eq!(read(lines), parsed);
    let windows = String::from_utf8(lines.to_vec()).expect("text");
    assert_eq!(read(windows.replace('\n', "\r\n").as_bytes()), parsed);
}

#[test]
fn malformed_lines_report_a_reason() {
    assert_malformed(b"connecting to s1...", "not a JSON object");
    assert_malformed(b"[1,\"ok\"]", "not a JSON object");
    assert_malformed(b"{\"id\":1}", "missing field `type`");
    assert_malformed(
        b"{\"id\":1,\"type\":\"okay\"}",
        "expected one of `ready`, `ok`",
    );
    assert_malformed(b"{\"type\":\"ok\"}", "without the `id`");
    assert_malformed(b"{\"id\":-1,\"type\":\"ok\"}", "expected u64");
    assert_malformed(b"{\"id\":1,\"id\":2,\"type\":\"ok\"}", "duplicate field");
    assert_malformed(b"{\"id\":1,\"type\":\"ok\",\"value\":NaN}", "at column 29");
    assert_malformed(b"{\"id\":1,\"type\":\"ok\"", "EOF while parsing");
    assert_malformed(b"{\"id\":1,\"type\":\"ok\"} {}", "trailing characters");
    assert_malformed(b"{\"type\":\"ready\",\"concurrency\":0}", "at least one");
    assert_malformed(b"{\"id\":1,\"type\":\"ok\",\"value\":\"\xff\"}", "unicode");
    let deep = format!(
        "{{\"id\":1,\"type\":\"ok\",\"value\":{}",
        "[".repeat(1 << 20)
    );
    assert_malformed(deep.as_bytes(), "recursion limit");
}

#[test]
fn only_a_failure_has_a_class_and_it_must_be_known() {
    for value in [r#""conflict""#, "true"] {
        let line = format!(r#"{{"id":1,"type":"fail","failure":{value}}}"#);
        assert_malformed(line.as_bytes(), r#"`failure` must be "refused", "aborted""#);
    }
    assert_eq!(
        read(br#"{"id":1,"type":"ok","failure":false}"#),
        [ok(1, None)]
    );
}

#[test]
fn displayed_text_is_sanitized() {
    let ClientLine::Malformed { line, .. } = &read(b"\x1b[2J\xff\x07 out of memory\n")[0] else {
        panic!("malformed");
    };
    assert_eq!(line, "\\u{1b}[2J\u{fffd}\\u{7} out of memory");
    let long = format!(
        "{{\"id\":1,\"type\":\"fail\",\"error\":\"\\u001b[2J{}\",\"server\":\"\\u0007\"}}",
        "x".repeat(100_000)
    );
    let ClientLine::Answer(response) = &read(long.as_bytes())[0] else {
        panic!("an answer");
    };
    let Outcome::Fail { error, .. } = &response.outcome else {
        panic!("a failure");
    };
    assert!(error.starts_with("\\u{1b}[2Jxx") && error.len() < 1000);
    assert_eq!(response.server.as_deref(), Some("\\u{7}"));
}

#[test]
fn endless_line_is_reported_once_in_bounded_memory() {
    let mut reader = Reader::new();
    let mut parsed = Vec::new();
    let piece = vec![b'x'; 1 << 20];
    for _ in 0..100 {
        reader.feed(&piece, &mut parsed);
        assert!(reader.lines.partial.capacity() <= MAX_LINE_BYTES);
    }
    assert_eq!(parsed.len(), 1);
    assert!(matches!(&parsed[0], ClientLine::Malformed { why, line }
        if why == "longer than 16 MiB" && line.starts_with("xxx") && line.len() < 500));
    reader.feed(b"xx\n{\"id\":1,\"type\":\"ok\"}\n", &mut parsed);
    assert_eq!(parsed[1..], [ok(1, None)]);
}

#[test]
fn a_line_may_have_16_mib_and_not_a_byte_more() {
    let begin = b"{\"id\":1,\"type\":\"ok\",\"value\":\"";
    for (more, is_valid) in [(0, true), (1, false)] {
        let mut line = begin.to_vec();
        line.resize(MAX_LINE_BYTES - 2 + more, b'x');
        line.extend_from_slice(b"\"}\n{\"id\":2,\"type\":\"ok\"}\n");
        for size in [line.len(), 1 << 22] {
            let mut reader = Reader::new();
            let mut parsed = Vec::new();
            for piece in line.chunks(size) {
                reader.feed(piece, &mut parsed);
                assert!(reader.lines.partial.capacity() <= MAX_LINE_BYTES);
            }
            assert_eq!(parsed.len(), 2);
            assert_eq!(matches!(parsed[0], ClientLine::Answer(_)), is_valid);
            assert_eq!(parsed[1], ok(2, None));
            assert!(reader.lines.partial.capacity() <= MAX_RETAINED_BYTES);
        }
    }
}

fn any_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        any::<String>().prop_map(Value::from),
    ];
    leaf.prop_recursive(3, 16, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::btree_map(any::<String>(), inner, 0..4)
                .prop_map(|map| Value::Object(map.into_iter().collect())),
        ]
    })
}

fn any_response() -> impl Strategy<Value = ClientResponse> {
    let class = prop::option::of(prop::sample::select(&FailureClass::ALL[..]));
    let outcome = prop_oneof![
        prop::option::of(any_value()).prop_map(|value| Outcome::Ok { value }),
        ("[a-z ]{0,20}", class).prop_map(|(error, class)| Outcome::Fail { error, class }),
        "[a-z ]{0,20}".prop_map(|error| Outcome::Info { error }),
    ];
    (any::<u64>(), outcome, prop::option::of("[a-z0-9]{1,8}")).prop_map(|(id, outcome, server)| {
        ClientResponse {
            id,
            outcome,
            server,
            session: None,
        }
    })
}

proptest! {
    #![proptest_config(test_settings::seeded(256))]

    #[test]
    fn responses_parse_in_any_chunking(
        answers in prop::collection::vec(any_response(), 0..5),
        sizes in prop::collection::vec(1usize..40, 1..20),
    ) {
        let mut bytes = Vec::new();
        for response in &answers {
            response.write(&mut bytes);
        }
        let mut reader = Reader::new();
        let mut parsed = Vec::new();
        let mut rest = &bytes[..];
        for size in sizes.iter().cycle() {
            if rest.is_empty() {
                break;
            }
            let (piece, behind) = rest.split_at((*size).min(rest.len()));
            reader.feed(piece, &mut parsed);
            rest = behind;
        }
        reader.end(&mut parsed);
        let expected: Vec<ClientLine> = answers.into_iter().map(ClientLine::Answer).collect();
        prop_assert_eq!(parsed, expected);
    }

    #[test]
    fn requests_round_trip(
        id: u64,
        f: String,
        key in prop::option::of(any_value()),
        value in prop::option::of(any_value()),
    ) {
        let request = Request { id, f, key, value };
        let mut line = Vec::new();
        request.write(&mut line);
        prop_assert_eq!(line.iter().filter(|&&byte| byte == b'\n').count(), 1);
        prop_assert_eq!(Request::read(&line), Ok(request));
    }

    #[test]
    fn arbitrary_bytes_parse_alike_when_split(bytes: Vec<u8>, cut in 0usize..100) {
        let cut = cut.min(bytes.len());
        let mut reader = Reader::new();
        let mut parsed = Vec::new();
        reader.feed(&bytes[..cut], &mut parsed);
        reader.feed(&bytes[cut..], &mut parsed);
        reader.end(&mut parsed);
        prop_assert_eq!(parsed, read(&bytes));
    }
}
