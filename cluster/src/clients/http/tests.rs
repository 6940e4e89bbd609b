//! The requests of the HTTP client, and the outcomes of its responses.

use paxosctl_engine::external::failure::classify;
use paxosctl_engine::workload::{FailureClass, OpKind};
use serde_json::json;

use super::*;
use crate::clients::args::api;

/// Outcome of an operation that gets this response: `ok 1`, `unmet`, `failed` or `unknown`.
fn outcome(options: &[&str], action: &Action, status: u16, body: &str) -> String {
    let api = HttpApi::new(api(options)).expect("an API");
    let response = HttpResponse {
        status,
        location: None,
        body: body.to_owned().into(),
    };
    match api.outcome(action, &response) {
        Ok(value) => format!("ok {}", value.unwrap_or_default()),
        Err(OpError::Indeterminate(_)) => "unknown".into(),
        Err(error) if error.keeps_connection() => "unmet".into(),
        Err(_) => "failed".into(),
    }
}

#[test]
fn status_codes_follow_http_semantics() {
    let write = Action::Write(Some(json!(1)));
    for (statuses, written, taken) in [
        (&[200, 201, 204, 299][..], "ok null", "ok null"),
        (&[202, 207, 300, 301, 302, 303, 304], "unknown", "unknown"),
        (&[307, 308, 401], "failed", "failed"),
        (&[404, 410], "unmet", "ok null"),
        (&[400, 403, 409, 412, 425, 429, 501, 505], "unmet", "unmet"),
        (&[408, 499, 500, 502, 503, 504, 599], "unknown", "unknown"),
        (&[507], "failed", "failed"),
    ] {
        for &status in statuses {
            let outcome = |action| outcome(&["--fails=507"], action, status, "");
            assert_eq!(outcome(&write), written, "{status}");
            assert_eq!(outcome(&Action::Dequeue), taken, "{status}");
        }
    }
}

#[test]
fn a_deletion_that_finds_nothing_is_refused() {
    let api = HttpApi::new(api(&[])).expect("an API");
    let response = HttpResponse {
        status: 404,
        location: None,
        body: Default::default(),
    };
    for action in [Action::Delete, Action::Remove(json!(1))] {
        let outcome = api.outcome(&action, &response);
        assert!(matches!(outcome, Err(OpError::Refused(text)) if text.contains("already absent")));
    }
}

#[test]
fn error_in_a_2xx_body_is_indeterminate() {
    let options = ["--answer=/results/0/value"];
    let write = Action::Write(Some(json!(1)));
    for (body, written, read) in [
        (r#"{"results": [{"value": 5}]}"#, "ok null", "ok 5"),
        (
            r#"{"results": [{"error": "locked"}]}"#,
            "unknown",
            "unknown",
        ),
        (
            r#"{"results": [], "Errors": [{"code": 1}]}"#,
            "unknown",
            "unknown",
        ),
        (
            r#"{"results": [], "errors": [], "error": null}"#,
            "ok null",
            "ok null",
        ),
    ] {
        assert_eq!(outcome(&options, &write, 200, body), written, "{body}");
        assert_eq!(outcome(&options, &Action::Read, 200, body), read, "{body}");
    }
    // Without a JSON pointer, the whole body is the value that a client wrote.
    let value = r#"{"error":"mine"}"#;
    assert_eq!(
        outcome(&[], &Action::Read, 200, value),
        format!("ok {value}")
    );
}

#[test]
fn the_body_decides_the_class_where_the_status_does_not() {
    use FailureClass::{Aborted, Error, Refused};
    let api = HttpApi::new(api(&["--fails=500"])).expect("an API");
    let cas = Action::Cas {
        from: None,
        to: None,
    };
    for (status, body, class) in [
        (400, "", None),
        (404, "", Some(Refused)),
        (409, "", Some(Refused)),
        (412, "", Some(Refused)),
        (409, "not the leader", Some(Error)),
        (500, "could not serialize access", Some(Aborted)),
        (307, "cas mismatch", Some(Error)),
        (429, "cas mismatch", Some(Error)),
    ] {
        let response = HttpResponse {
            status,
            location: None,
            body: body.into(),
        };
        let failure = api.outcome(&cas, &response).expect_err("a failure");
        let actual = classify(OpKind::Cas, failure.class(), &failure.to_string());
        assert_eq!(actual, class, "{status} {body}");
    }
}

#[test]
fn configured_matchers_override_status_codes() {
    let options = [
        "--ok={status: [202, 303], read: {has: /value}}",
        "--failed={has: /error, cas: {has: {/swapped: false}}}",
    ];
    let write = Action::Write(Some(json!(1)));
    let cas = Action::Cas {
        from: None,
        to: None,
    };
    for (action, status, body, wanted) in [
        (&write, 202, "", "ok null"),
        (&write, 303, "", "ok null"),
        (&write, 200, "", "unknown"),
        (&write, 409, "", "unmet"),
        (&write, 202, r#"{"error": "full"}"#, "failed"),
        (&cas, 202, r#"{"swapped": false}"#, "unmet"),
        (&cas, 202, r#"{"swapped": true}"#, "ok null"),
        (&Action::Read, 200, r#"{"value": 1}"#, r#"ok {"value":1}"#),
        (&Action::Read, 200, "{}", "unknown"),
        (&Action::Read, 404, "", "ok null"),
    ] {
        let found = outcome(&options, action, status, body);
        assert_eq!(found, wanted, "{action:?} {status} {body}");
    }
}

#[test]
fn placeholders_are_text_in_paths_and_json_in_bodies() {
    let operation = Operation {
        key: json!("a/{value}"),
        action: Action::Cas {
            from: None,
            to: Some(json!("ü")),
        },
    };
    let placeholders = placeholders(&operation);
    let path = substitute("/{key}?to={to}&{x}", &placeholders, |value| {
        percent_encode(&encode_value(value))
    });
    assert_eq!(path, "/a%2F%7Bvalue%7D?to=%C3%BC&{x}");
    let body = substitute(
        r#"{"from":{from},"to":{to}}"#,
        &placeholders,
        canonical_json,
    );
    assert_eq!(body, r#"{"from":null,"to":"ü"}"#);
}

#[test]
fn a_request_is_a_method_a_path_and_perhaps_a_body() {
    let template = RequestTemplate::parse("PUT /{key} {\"v\": {value}}").expect("a request");
    assert_eq!((template.method, template.path), ("PUT", "/{key}"));
    assert_eq!(template.body, "{\"v\": {value}}");
    assert_eq!(RequestTemplate::parse("GET /").expect("a request").body, "");
    for invalid in ["", "GET", "/x", "GET x", "get /x"] {
        assert!(RequestTemplate::parse(invalid).is_err(), "{invalid}");
    }
}
