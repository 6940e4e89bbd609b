//! An `answer` pointer of the HTTP client that never matches is not taken for lost data.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use serde_json::json;

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::{Output, Workdir};

const PASSWORD: &str = "correct-horse-battery";

/// A set that loses everything when 0 is added. `GET /STATUS/BODY` gives the response for an empty set.
#[apply(role!)]
fn rows_server() {
    let mut rows: Vec<u64> = Vec::new();
    let listener = TcpListener::bind("0.0.0.0:7000").expect("a port of its own");
    for stream in listener.incoming().flatten() {
        let lines = BufReader::new(&stream).lines().map_while(Result::ok);
        let head: String = lines.take_while(|line| !line.is_empty()).collect();
        let (status, body) = match Vec::from_iter(head.split([' ', '/']))[..] {
            ["PUT", _, element, ..] => {
                match element.parse().expect("a number") {
                    0 => rows.clear(),
                    element => rows.push(element),
                }
                ("200", "{}".to_owned())
            }
            ["GET", _, status, body, ..] if rows.is_empty() => (status, body.to_owned()),
            _ => ("200", json!({"rows": rows, "token": PASSWORD}).to_string()),
        };
        let length = body.len();
        let _ = write!(
            &stream,
            "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        );
    }
}

/// Runs a command on `rows.yaml`, a description, or on `plan.yaml`, in which ann runs `script`.
fn run(command: &str, pointer: &str, if_empty: &str, script: &[&str]) -> Output {
    require(&[Need::Hosts]);
    let own = std::env::current_exe().expect("this program");
    let description = format!(
        r#"version: 1
name: rows
servers: {{count: 1, start: "'{}' {ROLE_FLAG} rows_server", ready: {{tcp: 7000}}}}
clients: {{speaks: http, port: 7000, add: "PUT /{{value}}", read: "GET /{if_empty}", answer: "{pointer}", password: {PASSWORD}}}
workloads: [set]
claims: linearizable
"#,
        own.display()
    );
    let mut plan = "version: 1\nsystem: rows.yaml\ncluster: {servers: 1}\ntraffic:\n".to_owned();
    for operation in script {
        plan += &format!("  - {{at: 0s, as: ann, {operation}}}\n");
    }
    let workdir = Workdir::new();
    workdir.write_file("rows.yaml", &description);
    workdir.write_file("plan.yaml", &plan);
    workdir.run(&Vec::from_iter(command.split(' ')))
}

const RUN: &str = "run plan.yaml --no-shrink";

#[track_caller]
fn expect_pointer_and_body(output: &Output) {
    let text = Vec::from_iter(output.stdout.split_whitespace()).join(" ");
    for part in [
        "`/rows/*/id` never matched",
        r#"{"rows":[1"#,
        "lost data can look the same",
    ] {
        assert!(text.contains(part), "{text}");
    }
    assert!(!text.contains(PASSWORD), "{text}");
}

#[apply(fast!)]
fn a_run_is_inconclusive() {
    let script = ["read: all", "add: 1", "read: all, sees: [1]"];
    expect_pointer_and_body(run(RUN, "/rows/*/id", "200/none", &script).expect_code(4));
}

#[apply(fast!)]
fn a_loss_is_a_violation_after_a_match_in_another_process() {
    let output = run(RUN, "/rows", "200/none", &["add: 1", "read: all", "add: 0"]);
    output.expect_code(1);
}

#[apply(fast!)]
fn a_loss_is_a_violation_if_no_response_needs_the_pointer() {
    for if_empty in ["404/none", "200/"] {
        run(RUN, "/rows", if_empty, &["add: 1", "add: 0"]).expect_code(1);
    }
}

#[apply(fast!)]
fn the_smoke_test_names_the_pointer() {
    let output = run(
        "system check --try rows.yaml",
        "/rows/*/id",
        "200/none",
        &[],
    );
    expect_pointer_and_body(&output);
    assert!(output.stdout.contains("help: set `answer`"), "{output:?}");
}

#[apply(slow!)]
fn no_crash_state_is_tested() {
    require(&[Need::AllTests, Need::Disks]);
    let output = run(
        "crash rows.yaml --seed=1 --for=1s",
        "/rows/*/id",
        "200/none",
        &[],
    );
    expect_pointer_and_body(output.expect_code(4));
}
