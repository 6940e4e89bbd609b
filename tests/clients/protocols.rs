//! Tests of the built-in clients against real systems and misbehaving servers.

mod access;
mod client;
mod described_access;
mod http;
mod mongodb;
mod redis_cluster;
mod reference;
mod systems;

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Lines, Read, Write};
use std::net::TcpListener;
use std::process::{Child, ChildStdout, Command};
use std::thread;
use std::time::{Duration, Instant};

use client::ClientProcess;
use paxosctl::internal::jsonl::Outcome;
use paxosctl_engine::workload::FailureClass;
use serde_json::{Value, json};

use crate::support::{Workdir, wait_until};
use systems::{Server, await_ready};

const NULL: &Value = &Value::Null;
/// Number of successful operations before the server is killed, and again afterwards.
const OPS_PER_PHASE: usize = 300;

fn speak(workdir: &Workdir, arguments: &[&str]) -> Command {
    let mut command = workdir.command(&["speak"]);
    command.args(arguments);
    command
}

fn start_client(workdir: &Workdir, arguments: &[&str]) -> ClientProcess {
    ClientProcess::start(speak(workdir, arguments))
}

/// Executes every operation of the basic models, with keys and values of every JSON type.
fn exercise_all_operations(workdir: &Workdir, system: &str, server: &Server) {
    let with = |model| start_client(workdir, &[system, &server.address, "--model", model]);
    await_ready(workdir, &[system, &server.address]);

    let mut register = with("register");
    for key in [
        json!("x"),
        json!("5"),
        json!(5),
        json!("a/b *.>%\r\n'ä\\"),
        json!([1, {"b": null}]),
    ] {
        let mut invoke = |f, value| register.ok(f, &key, &value);
        assert_eq!(invoke("read", json!(null)), json!(null), "{key}");
        invoke("write", json!(3.0));
        assert_eq!(invoke("read", json!(null)), json!(3));
        invoke("cas", json!([3, "3"]));
        assert_eq!(invoke("read", json!(null)), json!("3"));
        for values in [json!([3, 4]), json!([null, 4])] {
            let (error, class) = register.failure("cas", &key, &values);
            assert_eq!(class, Some(FailureClass::Refused), "{error}");
        }
        let mut invoke = |f, value| register.ok(f, &key, &value);
        invoke("cas", json!(["3", null]));
        assert_eq!(invoke("read", json!(null)), json!(null));
        let odd = json!({"z": ["it's \\ \"", 1.5, -7, true, {}], "a": "\n"});
        invoke("cas", json!([null, odd]));
        invoke("cas", json!([odd, ""]));
        assert_eq!(invoke("read", json!(null)), json!(""));
        invoke("write", json!(null));
        assert_eq!(invoke("read", json!(null)), json!(null));
    }
    let (refused, class) = register.failure("enqueue", NULL, &json!(1));
    assert_eq!(class, Some(FailureClass::Error));
    assert!(refused.contains("read, write, cas"), "{refused}");

    let mut set = with("set");
    assert_eq!(set.ok("read", NULL, NULL), json!([]));
    for element in [json!(1), json!("1"), json!({"a": 1}), json!("x/y")] {
        set.ok("add", NULL, &element);
    }
    set.ok("add", &json!("other"), &json!(2));
    let elements = set.ok("read", NULL, NULL);
    let mut texts: Vec<String> = elements
        .as_array()
        .expect("a list")
        .iter()
        .map(Value::to_string)
        .collect();
    texts.sort();
    assert_eq!(texts, ["\"1\"", "\"x/y\"", "1", "{\"a\":1}"]);

    let mut log = with("log");
    let many: Vec<Value> = (0..1200).map(|n| json!(n * 7 % 1200)).collect();
    for (workdir, entry) in many.iter().enumerate() {
        if workdir == 5 {
            assert_eq!(log.ok("read", &json!("l"), NULL), json!(many[..5]));
        }
        log.ok("append", &json!("l"), entry);
    }
    assert_eq!(log.ok("read", &json!("l"), NULL), json!(many));
    assert_eq!(log.ok("read", &json!("m"), NULL), json!([]));

    let mut queue = with("queue");
    assert_eq!(queue.ok("dequeue", NULL, NULL), json!(null));
    queue.ok("enqueue", NULL, &json!("a"));
    queue.ok("enqueue", NULL, &json!(2));
    assert_eq!(queue.ok("dequeue", NULL, NULL), json!("a"));
    assert_eq!(queue.ok("dequeue", NULL, NULL), json!(2));
    assert_eq!(queue.ok("dequeue", NULL, NULL), json!(null));

    let mut counter = with("counter");
    if system == "nats" {
        let refused = counter.fails("add", NULL, &json!(5));
        assert!(
            refused.contains("counter model is not supported")
                && refused.contains("queue (enqueue, dequeue)")
        );
    } else {
        assert_eq!(counter.ok("read", NULL, NULL), json!(0));
        counter.ok("add", NULL, &json!(5));
        counter.ok("add", NULL, &json!(-7));
        assert_eq!(counter.ok("read", NULL, NULL), json!(-2));
    }

    let about_log = ["speak", system, &server.address, "--model", "log"];
    // A standalone Redis has no replication backlog.
    if system != "redis" {
        let before = position(workdir, &about_log[1..]);
        log.ok("append", &json!("l"), &json!("more"));
        assert!(position(workdir, &about_log[1..]) > before);
    }
    let leader = workdir.run(&[&about_log[..], &["--who-leads"]].concat());
    assert_eq!(
        leader.expect_code(0).stdout,
        format!("{}\n", server.address)
    );
}

fn position(workdir: &Workdir, arguments: &[&str]) -> u64 {
    let response = workdir.run(&[&["speak"], arguments, &["--position"]].concat());
    response.expect_code(0);
    response.stdout.trim().parse().expect("a number")
}

/// Kills and restarts the server during eight concurrent appends, then compares the reported outcomes with the final
/// log.
fn check_outcomes_across_kill(workdir: &Workdir, system: &str, server: &mut Server) {
    await_ready(workdir, &[system, &server.address]);
    let arguments = [
        system,
        &server.address,
        "--model",
        "log",
        "--concurrency",
        "8",
    ];
    let mut client = start_client(workdir, &arguments);
    for _ in 0..8 {
        client.send_append();
    }
    let mut outcomes: BTreeMap<u64, Outcome> = BTreeMap::new();
    let mut done = 0;
    let mut killed_after = None;
    while done < 2 * OPS_PER_PHASE || outcomes.len() < client.request_count() {
        let response = client.next_response();
        done += usize::from(matches!(response.outcome, Outcome::Ok { .. }));
        outcomes.insert(response.id, response.outcome);
        match killed_after {
            None if done == OPS_PER_PHASE => {
                server.kill();
                killed_after = Some(outcomes.len());
            }
            Some(before) if before + 20 == outcomes.len() => server.restart(),
            _ => {}
        }
        if done < 2 * OPS_PER_PHASE {
            client.send_append();
        }
    }
    let stored = client.ok("read", NULL, NULL);
    let stored: Vec<u64> = stored
        .as_array()
        .expect("a list")
        .iter()
        .flat_map(Value::as_u64)
        .collect();
    let mut unknown = 0;
    for (id, outcome) in &outcomes {
        let found = stored.iter().filter(|&stored| stored == id).count();
        match outcome {
            Outcome::Ok { .. } => assert_eq!(found, 1, "{id} was answered ok"),
            Outcome::Fail { error, .. } => assert_eq!(found, 0, "{id} failed: {error}"),
            Outcome::Info { .. } => {
                unknown += 1;
                assert!(found <= 1, "{id} was sent once");
            }
        }
    }
    assert!(
        unknown <= 16,
        "{unknown} are unknown, but a refused connection is a failure"
    );
    assert!(stored.len() >= 2 * OPS_PER_PHASE);
}

/// Declares the tests of each system. `$kill_test` is the attribute of the test that kills its server.
macro_rules! systems {
    ($($system:ident: $kill_test:ident),*) => {$(
        mod $system {
            use super::*;

            #[apply(slow!)]
            fn does_every_operation() {
                let place = Workdir::new();
                let server = systems::$system(&place);
                    exercise_all_operations(&place, stringify!($system), &server);
            }

            #[apply($kill_test!)]
            fn says_what_happened_when_the_server_is_killed() {
                let place = Workdir::new();
                let mut server = systems::$system(&place);
                    check_outcomes_across_kill(&place, stringify!($system), &mut server);
            }
        }
    )*};
}

systems!(etcd: slow, redis: slow, nats: slow, postgres: costly);

#[apply(slow!)]
fn transactions_are_atomic() {
    let workdir = Workdir::new();
    let server = systems::postgres(&workdir);
    let about = ["postgres", server.address.as_str()];
    await_ready(&workdir, &about);
    let with = |model| {
        let more = ["--isolation", "serializable", "--model", model];
        start_client(&workdir, &[&about[..], &more].concat())
    };

    let mut lists = with("list-append");
    let request = json!([["append", "x", 1], ["r", "x", null], ["append", "x", "a"]]);
    let expected = json!([["append", "x", 1], ["r", "x", [1]], ["append", "x", "a"]]);
    assert_eq!(lists.ok("txn", NULL, &request), expected);
    // PostgreSQL rejects text with a NUL. The previous step is rolled back and the connection stays usable.
    let half = json!([["append", "x", 2], ["append", "x", "\0"]]);
    lists.fails("txn", NULL, &half);
    assert_eq!(
        lists.ok("txn", NULL, &json!([["r", "x", null]])),
        json!([["r", "x", [1, "a"]]])
    );

    // A server can lose acknowledged writes. An append to a missing row must fail.
    start_client(&workdir, &about).ok("write", &json!("x"), NULL);
    let again = json!([["append", "x", 3]]);
    let error = lists.fails("txn", NULL, &again);
    assert!(error.contains("row of a key is missing"), "{error}");
    assert_eq!(lists.ok("txn", NULL, &again), again);

    let mut registers = with("rw-register");
    let request = json!([["r", 5, null], ["w", 5, {"a": 1}], ["r", 5, null]]);
    let expected = json!([["r", 5, null], ["w", 5, {"a": 1}], ["r", 5, {"a": 1}]]);
    assert_eq!(registers.ok("txn", NULL, &request), expected);
}

/// Starts `--who-leads --follow` and returns its output lines.
fn follow(workdir: &Workdir, arguments: &[&str]) -> (Child, Lines<BufReader<ChildStdout>>) {
    let mut command = speak(workdir, arguments);
    command.args(["--who-leads", "--follow"]);
    let mut child = command.spawn().expect("paxosctl starts");
    let lines = BufReader::new(child.stdout.take().expect("piped")).lines();
    (child, lines)
}

/// Kills the leader and checks that `--follow` and a `--talk-to leader` client both find the new one.
fn check_leader_failover(workdir: &Workdir, arguments: &[&str], servers: &mut [Server]) {
    await_ready(workdir, arguments);
    let (mut following, mut leaders) = follow(workdir, arguments);
    let mut next = || leaders.next().expect("a line").expect("text");
    let first = next();
    let mut arguments = arguments.to_vec();
    arguments.extend(["--talk-to", "leader"]);
    let mut client = start_client(workdir, &arguments);
    let response = client.call("write", &json!("x"), &json!(1));
    assert_eq!(response.outcome, Outcome::Ok { value: None });
    assert_eq!(response.server.as_ref(), Some(&first));
    assert_eq!(client.call("read", &json!("x"), NULL).server, None);

    let leader = servers.iter_mut().find(|server| server.address == first);
    leader.expect("one of them").kill();
    let second = loop {
        let leader = next();
        if leader != "-" {
            break leader;
        }
    };
    assert_ne!(second, first);
    assert!(servers.iter().any(|server| server.address == second));
    let moved = crate::support::wait_until("the client finds the new leader", || {
        let response = client.call("write", &json!("x"), &json!(2));
        (response.outcome == Outcome::Ok { value: None }).then_some(response.server)
    });
    assert_eq!(moved, Some(second));
    let _ = following.kill();
    let _ = following.wait();
}

#[apply(slow!)]
fn etcds_leader_is_followed() {
    let workdir = Workdir::new();
    let mut servers = systems::etcd_cluster::<3>(&workdir);
    let addresses = servers.each_ref().map(|server| server.address.clone());
    let addresses = addresses.join(",");
    check_leader_failover(&workdir, &["etcd", &addresses], &mut servers);
}

#[apply(slow!)]
fn redis_leader_is_found_through_sentinel() {
    let workdir = Workdir::new();
    let (mut servers, sentinel) = systems::redis_with_sentinel(&workdir);
    let addresses = servers.each_ref().map(|server| server.address.clone());
    let arguments = [
        "redis",
        &addresses.join(","),
        "--sentinels",
        &sentinel.address,
    ];
    await_ready(&workdir, &arguments);
    let waits = ["redis", "--timeout=1s", "--wait=1"];
    let mut waiting = start_client(&workdir, &[&waits[..], &[&addresses[0]]].concat());
    wait_until("the replica keeps up", || {
        let written = waiting.call("write", &json!("x"), &json!(0)).outcome;
        matches!(written, Outcome::Ok { .. }).then_some(())
    });
    check_leader_failover(&workdir, &arguments, &mut servers);
    assert!(position(&workdir, &["redis", &servers[1].address]) > 0);
    // No replica is left to acknowledge the write.
    let mut waiting = start_client(&workdir, &[&waits[..], &[&addresses[1]]].concat());
    let error = "0 of 1 replicas acknowledged the write".into();
    let alone = waiting.call("write", &json!("x"), &json!(3)).outcome;
    assert_eq!(alone, Outcome::Info { error });
}

#[apply(fast!)]
fn http_api_is_driven_by_request_templates() {
    let workdir = Workdir::new();
    let api = [
        "http",
        &http::start(),
        "--read=GET /{key}",
        "--write=PUT /{key} {value}",
        "--delete=DELETE /{key}",
        "--cas=POST /cas/{key} {from}|{to}",
        "--answer=/is/1",
        "--fails=507",
    ];
    let mut client = start_client(&workdir, &api);
    let key = json!("a b/ä");
    assert_eq!(client.ok("read", &key, NULL), json!(null));
    client.ok("cas", &key, &json!([null, "x"]));
    assert_eq!(client.ok("read", &key, NULL), json!("x"));
    client.ok("write", &key, &json!({"n": 1}));
    assert!(client.fails("cas", &key, &json!(["x", 2])).contains("409"));
    assert_eq!(client.ok("read", &key, NULL), json!({"n": 1}));
    client.ok("write", &key, NULL);
    assert_eq!(client.ok("read", &key, NULL), json!(null));

    client.fails("write", &json!("full"), &json!(1));
    client.fails("read", &json!("broken"), NULL);
    let broken = client.call("write", &json!("broken"), &json!(1));
    assert!(matches!(broken.outcome, Outcome::Info { .. }), "{broken:?}");
    let mut set = start_client(&workdir, &[&api[..], &["--model=set"]].concat());
    assert!(set.fails("add", NULL, &json!(1)).contains("--add"));
}

#[apply(fast!)]
fn next_operation_follows_a_redirect() {
    let workdir = Workdir::new();
    let (here, there) = (http::start(), http::start());
    let servers = format!("{here},{there}");
    let api = [
        "http",
        &servers,
        "--write=PUT /moved/{value}",
        "--talk-to=leader",
    ];
    let mut client = start_client(&workdir, &api);
    for server in [here, there.clone()] {
        let sent = client.call("write", NULL, &json!(there));
        assert_eq!(sent.server, Some(server));
        assert!(matches!(sent.outcome, Outcome::Fail { error, .. } if error.contains(&there)));
    }
}

#[apply(fast!)]
fn every_request_with_an_id_gets_a_response_before_exit() {
    let workdir = Workdir::new();
    let lines = r#"{"id":1,"f":"read"}\n{"id":2,"f":7}\nhello\n\n{"id":3,"f":"read"}"#;
    let server = http::start();
    let line = format!("printf '{lines}' | paxosctl speak http {server} --read 'GET /{{key}}'");
    let output = crate::support::wait_for_exit(workdir.shell(&line).spawn().expect("a shell"));
    let mut responses: Vec<&str> = output.expect_code(0).stdout.lines().skip(1).collect();
    responses.sort_unstable();
    let [first, second, third] = responses[..] else {
        panic!("{responses:?}");
    };
    assert_eq!(first, r#"{"id":1,"type":"ok"}"#);
    assert!(second.starts_with(r#"{"id":2,"type":"fail","error":"not an operation"#));
    assert_eq!(third, r#"{"id":3,"type":"ok"}"#);
    assert!(
        output.stderr.starts_with("not an operation: "),
        "{}",
        output.stderr
    );
}

/// Starts a server that follows one script entry per connection: after a request it sends the text, and closes the
/// connection if the flag is set.
fn scripted_server(script: &'static [(&str, bool)]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    thread::spawn(move || {
        let mut open = Vec::new();
        for (response, ends) in script {
            let (mut stream, _) = listener.accept().expect("a connection");
            let length = stream.read(&mut [0; 1000]).expect("a request");
            assert!(length > 0);
            stream.write_all(response.as_bytes()).expect("it listens");
            if !ends {
                open.push(stream);
            }
        }
    });
    address
}

#[apply(fast!)]
fn only_possibly_applied_operations_are_indeterminate() {
    let workdir = Workdir::new();
    let address = scripted_server(&[
        ("", true),
        ("", false),
        ("HTTP/1.1 200 OK\r\n\r\n", false),
        ("+OK\r\n", true),
        (
            "-READONLY You can't write against a read only replica.\r\n",
            false,
        ),
        ("$99999999999\r\nx", false),
        ("+OK\r\n", false),
    ]);
    let mut client = start_client(&workdir, &["redis", &address, "--timeout", "500ms"]);
    let mut write = || client.call("write", &json!("x"), &json!(1)).outcome;
    let unknown = |outcome: Outcome, because: &str| match outcome {
        Outcome::Info { error } => assert!(error.contains(because), "{error}"),
        other => panic!("{other:?}"),
    };
    unknown(write(), "closed without a response");
    unknown(write(), "no answer within 500ms");
    unknown(write(), "invalid response from Redis");
    assert_eq!(write(), Outcome::Ok { value: None });
    // The previous connection has closed, so the client reconnects before sending anything.
    assert!(matches!(write(), Outcome::Fail { error, .. } if error.starts_with("READONLY")));
    unknown(write(), "longer than 128 MiB");
    assert_eq!(write(), Outcome::Ok { value: None });
}

#[apply(fast!)]
fn refused_connection_fails_with_backoff() {
    let workdir = Workdir::new();
    let [port] = systems::ports();
    let address = format!("127.0.0.1:{port}");
    for system in ["etcd", "redis", "nats", "postgres", "mariadb"] {
        let mut client = start_client(&workdir, &[system, &address]);
        let begin = Instant::now();
        for _ in 0..5 {
            let error = client.fails("write", &json!("x"), &json!(1));
            assert!(
                error.contains("refused") && error.contains(&address),
                "{error}"
            );
        }
        assert!(begin.elapsed() >= Duration::from_millis(100));
    }
}

#[apply(fast!)]
fn failed_probes_exit_with_1_and_a_reason() {
    let workdir = Workdir::new();
    let [port] = systems::ports();
    let address = format!("127.0.0.1:{port}");
    for probe in ["--who-leads", "--ready", "--position"] {
        for system in ["etcd", "redis", "nats", "postgres", "mariadb", "http"] {
            let output = workdir.run(&["speak", system, &address, probe]);
            assert_eq!(output.stdout, "");
            if system == "http" && probe != "--ready" {
                assert!(
                    output
                        .expect_code(2)
                        .stderr
                        .contains("supports --ready, but")
                );
            } else {
                assert!(output.expect_code(1).stderr.contains("refused"));
            }
        }
    }
    let bad_address = workdir.run(&["speak", "etcd", "127.0.0.1:port"]);
    assert!(
        bad_address
            .expect_code(2)
            .stderr
            .contains("`127.0.0.1:port` is not")
    );
}
