//! Sessions that write to one server and read from another.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Stdio;
use std::thread;

use serde_json::{Value, json};

use crate::support::{Workdir, wait_for_exit};

/// Starts an HTTP server that answers every request with `1`, except that it hangs up on the key `hang-up`.
fn mock_server() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let lines = lines.take_while(|line| !line.contains("hang-up"));
            for _ in lines.filter(String::is_empty) {
                let _ = (&stream).write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n1");
            }
        }
    });
    address
}

/// Performs operations, each written `f:key`. Returns the index of the server and the session of each response.
fn perform(operations: &str, variable: &str) -> Vec<(usize, u64)> {
    let servers = [(); 3].map(|()| mock_server());
    let workdir = Workdir::new();
    let mut command = workdir.command(&["speak", "http", "--read-from", "replica"]);
    command.args(["--read", "GET /{key}", "--write", "PUT /{key}/{value}"]);
    command
        .args(&servers)
        .env("PAXOSCTL_SESSIONS", "1")
        .env(variable, "1");
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut client = command.spawn().expect("a client");
    let mut input = client.stdin.take().expect("a pipe");
    for (id, operation) in operations.split(' ').enumerate() {
        let (function, key) = operation.split_once(':').expect("f:key");
        let value = (function == "write").then_some(1);
        let request = json!({"id": id, "f": function, "key": key, "value": value});
        writeln!(input, "{request}").expect("an open pipe");
    }
    drop(input);
    let output = wait_for_exit(client);
    let responses = output.expect_code(0).stdout.lines().skip(1).map(|line| {
        let response: Value = serde_json::from_str(line).expect(line);
        let server = servers
            .iter()
            .position(|server| response["server"] == **server);
        (
            server.expect(line),
            response["session"].as_u64().expect(line),
        )
    });
    responses.collect()
}

#[apply(fast!)]
fn both_connections_are_one_session_until_either_is_lost() {
    let operations =
        "write:x read:x write:x read:hang-up read:x write:x write:hang-up read:x write:x";
    let expected = [
        (0, 1),
        (1, 1),
        (0, 1),
        (1, 1),
        (2, 2),
        (0, 2),
        (0, 2),
        (2, 3),
        (0, 3),
    ];
    assert_eq!(perform(operations, "PAXOSCTL_SESSIONS"), expected);
}

#[apply(fast!)]
fn final_reads_use_the_assigned_server() {
    assert_eq!(perform("read:x", "PAXOSCTL_FINAL_READS"), [(0, 1)]);
}
