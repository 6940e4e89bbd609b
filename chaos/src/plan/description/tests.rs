//! Tests of realistic descriptions, and of the errors for invalid descriptions.

use std::path::Path;
use std::time::Duration;

use crate::plan::parse_description;
use crate::system::{
    Claim, Command, Description, HttpProbe, ReadinessProbe, RequiredProgram, StopSignal, builtin,
};
use crate::workload::Model;

fn read(text: &str) -> Description {
    let read = parse_description(Path::new("/systems/kv.yaml"), text);
    read.unwrap_or_else(|errors| panic!("{errors}"))
}

fn command(text: &str) -> Command {
    Command(text.split(' ').map(str::to_owned).collect())
}

const KV: &str = r#"
version: 1
servers:
  start: "./kv --id {i} --listen {ip}:7000 --peers {servers:7000}"
  ready: {tcp: 7000}
clients: {run: "python3 client.py {servers:7000}"}
"#;

#[test]
fn short_description_has_defaults() {
    let kv = read(KV);
    assert_eq!((kv.name.as_str(), kv.about.as_str()), ("kv", ""));
    assert_eq!(kv.here, Path::new("/systems"));
    assert_eq!(kv.workloads, Model::ALL);
    assert_eq!(kv.claims, Claim::Linearizable);
    assert_eq!(kv.servers.ready, [ReadinessProbe::Tcp(7000)]);
    assert_eq!(kv.servers.ready_within, Duration::from_secs(60));
    let start = &kv.servers.start[0];
    assert_eq!(start.name, "");
    let command_line = "./kv --id {i} --listen {ip}:7000 --peers {servers:7000}";
    assert_eq!(start.command, command(command_line));
    // Programs next to the description need not be installed.
    let python = RequiredProgram {
        program: "python3".into(),
        install: None,
    };
    assert_eq!(kv.needs, [python]);
}

#[test]
fn every_description_key_is_parsed() {
    let all = read(
        r#"
version: 1
name: pair
about: "two  processes
  a server"
here: ../programs
needs: {redis-server: "sudo apt install redis"}
lists: {peers: {each: "{name}={ip}", join: " "}}
servers:
  prepare: ["./init a", "sh -c 'echo $X | cat'"]
  files_once: {sentinel.conf: "monitor {s1.ip} 1\n"}
  files: {conf/a.conf: "{peers}", empty: }
  start: {redis: "redis-server --port 1", sentinel: "redis-sentinel {dir}/sentinel.conf"}
  restart: {redis: "redis-server --port 1 --late", sentinel: "redis-sentinel x"}
  env: {TOKEN: "{secret:TOKEN}", N: 7}
  after: s1
  ready: [{tcp: 1}, {http: {port: 80, path: /up, contains: ok}, prints: "ready now"}, {speaks: redis}]
  within: 5s
  stop: SIGINT
only: {s1: {start: "redis-server", ready: {run: "./up {ip}"}}}
once_ready: "./create table"
leader: {speaks: redis, sentinels: "{servers:26379}"}
position: {run: "./position {ip}"}
do: {promote: "./promote {dir}"}
clients: {speaks: redis, port: 1, wait: 1}
workloads: [set, register]
claims: durable
x-note: mine
"#,
    );
    assert_eq!(all.about, "two processes a server");
    assert_eq!(all.here, Path::new("/programs"));
    let servers = &all.servers;
    let shell = ["sh", "-c", "echo $X | cat"].map(str::to_owned).to_vec();
    assert_eq!(servers.prepare, [command("./init a"), Command(shell)]);
    assert_eq!(servers.files_once[0].text, "monitor {s1.ip} 1\n");
    let paths: Vec<&str> = servers
        .files
        .iter()
        .map(|file| file.path.as_str())
        .collect();
    assert_eq!(paths, ["conf/a.conf", "empty"]);
    let names: Vec<&str> = servers
        .start
        .iter()
        .map(|start| start.name.as_str())
        .collect();
    assert_eq!(names, ["redis", "sentinel"]);
    assert_eq!(servers.env["N"], "7");
    assert_eq!(servers.ready_within, Duration::from_secs(5));
    let http = HttpProbe {
        port: 80,
        path: "/up".into(),
        contains: Some("ok".into()),
    };
    let probe = command("paxosctl speak redis --model {workload} --ready {ip}:1");
    let ready = [
        ReadinessProbe::Tcp(1),
        ReadinessProbe::Http(http),
        ReadinessProbe::Prints("ready now".into()),
        ReadinessProbe::Run(probe),
    ];
    assert_eq!(servers.ready, ready);
    let leader = "paxosctl speak redis --sentinels {servers:26379} --model {workload} --who-leads \
                  --follow {servers:1}";
    assert_eq!(all.leader.map(|leader| leader.run), Some(command(leader)));
    assert_eq!(all.workloads, [Model::Set, Model::Register]);
    assert_eq!(all.claims, Claim::Durable);
    assert_eq!(servers.stop, Some(StopSignal::Interrupt));
    let first = read(KV).server_spec("s1");
    assert_eq!(first.stop, None);
    assert_eq!(first.after, None);
    let needs: Vec<&str> = all.needs.iter().map(|need| need.program.as_str()).collect();
    assert_eq!(needs, ["redis-server", "redis-sentinel"]);
}

/// The errors after replacing `from` with `to` in [`KV`], as `line:column message | help`.
fn reported(from: &str, to: &str) -> Vec<String> {
    assert!(KV.contains(from), "{from}");
    let text = KV.replace(from, to);
    let errors = parse_description(Path::new("kv.yaml"), &text).expect_err(to);
    let errors = errors.errors.iter();
    errors
        .map(|e| {
            let help = e.help.as_deref().unwrap_or_default();
            format!("{}:{} {} | {help}", e.line, e.column, e.message)
        })
        .collect()
}

#[test]
fn errors_have_positions_and_suggestions() {
    let mut failures = Vec::new();
    for (from, to, span, hint) in [
        ("version: 1", "version: 2", "2:10", "reads version: 1"),
        (
            "version: 1",
            "name: ab",
            "2:1",
            "begin the description with version: 1",
        ),
        ("start:", "strat:", "4:3", "did you mean `start`?"),
        ("start:", "command:", "4:3", "write `start`"),
        (
            "{servers:7000}\"\n",
            "{server}\"\n",
            "4:52",
            "write {server:7000}",
        ),
        ("{tcp: 7000}", "{tcp: 70000}", "5:16", "from 1 to 65535"),
        ("{tcp: 7000}", "7000", "5:10", "write ready: {tcp: 7000}"),
        (
            "  ready: {tcp: 7000}\n",
            "",
            "3:1",
            "add a readiness condition",
        ),
        ("{tcp: 7000}", "{}", "5:3", "write ready: {tcp: 7000}"),
        (
            "{tcp: 7000}",
            "{tcp: 7000, within: 5s}",
            "5:22",
            "it belongs beside `ready`",
        ),
        (
            "{run: \"python3",
            "{speaks: etdc, x: \"python3",
            "6:19",
            "did you mean `etcd`?",
        ),
        (
            "{run: \"python3",
            "{speaks: etcd, read: \"python3",
            "6:25",
            "did you mean `reads`?",
        ),
        (
            "{run: \"python3",
            "{speaks: http, read: \"python3",
            "6:1",
            "port: 8080",
        ),
        ("python3", "python3 > log", "6:25", "sh -c"),
        ("python3 client.py", "$HOME/client", "6:17", "write {dir}"),
        (
            "clients: {run: ",
            "clients: {x-run: ",
            "6:11",
            "are run, speaks",
        ),
        (
            "clients:",
            "only: {s1: {after: s2}, s2: {after: s1}}\nclients:",
            "6:1",
            "remove `after`",
        ),
        (
            "clients:",
            "files: {a: b}\nclients:",
            "6:1",
            "it belongs inside `servers`",
        ),
        (
            "clients:",
            "workloads: [registre]\nclients:",
            "6:13",
            "did you mean `register`?",
        ),
        (
            "clients:",
            "claims: serialisable\nclients:",
            "6:9",
            "write linearizable",
        ),
        (
            "{tcp: 7000}",
            "listening on",
            "5:10",
            "{prints: \"listening on\"}",
        ),
        (
            "{tcp: 7000}",
            "{http: \"http://{ip}:8080/up\"}",
            "5:17",
            "http: {port: 8080, path: /up}",
        ),
        ("{tcp: 7000}", "{port: 7000}", "5:11", "write `tcp`"),
        (
            "{tcp: 7000}",
            "{tcp: 7000}\n  stop: SIGKILL",
            "6:9",
            "as SIGINT",
        ),
        ("{ip}:7000", "{ip}:{port}", "4:39", "the port itself"),
        ("\"./kv --id", "{here}/kv --id", "4:16", "quote a string"),
        (
            "\"python3 client.py",
            "./client {ip} \"",
            "6:25",
            "quote a string",
        ),
        (
            "clients:",
            "only: {s1: ./kv --first}\nclients:",
            "6:12",
            "start: \"./kv --first\"",
        ),
        (
            "  ready:",
            "  s1: {start: ./kv}\n  ready:",
            "5:3",
            "only: {s1: {…}}",
        ),
        (
            "clients:",
            "faults: []\nclients:",
            "6:1",
            "belongs in a plan",
        ),
        (
            "servers:",
            "cluster:",
            "2:1",
            "`paxosctl validate` checks plans",
        ),
        (
            "  ready:",
            "  files: {/etc/kv.conf: x}\n  ready:",
            "5:11",
            "below it",
        ),
    ] {
        let reported = reported(from, to);
        let is_right = reported.len() == 1
            && reported[0].starts_with(&format!("{span} "))
            && reported[0].contains(hint);
        if !is_right {
            failures.push(format!("{to}: {span} {hint}: {reported:#?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn error_in_multiline_command_points_at_its_line() {
    let line = "\"./kv --id {i} --listen {ip}:7000 --peers {servers:7000}\"";
    for (begin, expected) in [(">", "6:7"), ("|", "6:5"), ("", "6:7")] {
        let folded = format!("{begin}\n    ./kv --id {{i}}\n    x | y");
        assert!(reported(line, &folded)[0].starts_with(expected), "{begin}");
    }
    assert!(reported(line, "\"./kv\n    x | y\"")[0].starts_with("5:7 "));
}

#[test]
fn descriptions_are_read_as_windows_saves_them() {
    let etcd = builtin("etcd").expect("it is there");
    let same = etcd.description().expect("it is sound");
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("etcd.yaml");
    let utf16: Vec<u8> = etcd
        .text
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let variants = [
        etcd.text.replace('\n', "\r\n").into_bytes(),
        [b"\xff\xfe".as_slice(), &utf16].concat(),
    ];
    for bytes in variants {
        std::fs::write(&path, bytes).expect("written");
        let read = crate::plan::load_description(&path);
        let read = read.unwrap_or_else(|errors| panic!("{errors}"));
        let here = same.here.clone();
        assert_eq!(Description { here, ..read }, same);
    }
}
