//! `paxosctl system`: listing, copying, validating and smoke-testing system descriptions.

mod bundled_files;

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use crate::harness::{Need, require};
use crate::support::{Workdir, assert_no_processes};

#[apply(fast!)]
fn built_in_description_is_listed_and_its_copy_is_valid() {
    let workdir = Workdir::new();
    let list = workdir.run(&["system", "list"]);
    list.expect_code(0);
    for name in ["chat ", "etcd "] {
        let is_listed = list.stdout.lines().any(|line| line.starts_with(name));
        assert!(is_listed, "{}", list.stdout);
    }
    // The install commands below the table stay on one line, so that they can be copied.
    let table = list.stdout.lines().take_while(|line| !line.is_empty());
    let widest = table.map(|line| line.chars().count()).max();
    assert!(widest <= Some(100), "{}", list.stdout);
    let sqlite = std::process::Command::new("python3")
        .args(["-c", "import sqlite3; print(sqlite3.sqlite_version)"])
        .output();
    let version = sqlite.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    let row = list.stdout.lines().find(|line| line.starts_with("sqlite "));
    let expected = version.unwrap_or("not installed".to_owned());
    assert!(row.is_some_and(|row| row.contains(&expected)), "{row:?}");
    let etcd = workdir.run(&["system", "show", "etcd"]);
    workdir.write_file("mine.yaml", &etcd.expect_code(0).stdout);
    let check = workdir.run(&["system", "check", "mine.yaml"]);
    let message = &check.expect_code(0).stdout;
    assert_eq!(message, "mine.yaml: system `etcd` is fine\n");
    workdir.run(&["system", "show", "ectd"]).expect_code(2);
}

#[apply(fast!)]
fn single_server_placeholder_in_start_is_a_warning() {
    let workdir = Workdir::new();
    let new = workdir.run(&["system", "new", "store"]);
    new.expect_code(0);
    let text = std::fs::read_to_string(workdir.path().join("store.yaml")).expect("it is there");
    workdir.write_file(
        "store.yaml",
        &text.replace("{servers:7000} --data", "{server:7000} --data"),
    );
    let check = workdir.run(&["system", "check", "store.yaml"]);
    check.expect_code(0);
    let message = "all servers are {servers:7000}";
    assert!(check.stderr.contains(message), "{}", check.stderr);
}

#[apply(fast!)]
fn invalid_description_reports_location_and_hint() {
    let workdir = Workdir::new();
    let text =
        "version: 1\nservers: {start: ./kv {ipp}, ready: {tcp: 1}}\nclients: {speaks: redis}\n";
    workdir.write_file("kv.yaml", &text.replace("./kv {ipp}", "\"./kv {ipp}\""));
    let check = workdir.run(&["system", "check", "kv.yaml"]);
    let message = &check.expect_code(2).stderr;
    for part in ["kv.yaml:2:24", "^^^^^", "did you mean {ip}?"] {
        assert!(message.contains(part), "{message}");
    }
}

#[apply(fast!)]
fn new_description_is_valid_and_overwrites_nothing() {
    let workdir = Workdir::new();
    let new = workdir.run(&["system", "new", "store"]);
    assert_eq!(new.expect_code(0).stdout, "store.yaml\n");
    let check = workdir.run(&["system", "check", "store.yaml"]);
    assert_eq!(
        check.expect_code(0).stdout,
        "store.yaml: system `store` is fine\n"
    );
    assert!(
        check.stderr.contains("warning: there is no"),
        "{}",
        check.stderr
    );
    workdir.write_file("store.yaml", "mine");
    let again = workdir.run(&["system", "new", "store"]);
    assert!(again.expect_code(2).stderr.contains("nothing was written"));
    let contents = std::fs::read_to_string(workdir.path().join("store.yaml"));
    assert_eq!(contents.expect("it is there"), "mine");
    workdir.run(&["system", "new", "../store"]).expect_code(2);
}

/// A register in the client's own memory.
const CLIENT: &str = r#"echo '{"type":"ready"}'
value=null
while read -r line; do
  id=${line#*:}; id=${id%%,*}
  case $line in
    *'"f":"read"'*) echo "{\"id\":$id,\"type\":\"ok\",\"value\":$value}" ;;
    *'"f":"write"'*) value=${line##*:}; value=${value%\}}; echo "{\"id\":$id,\"type\":\"ok\"}" ;;
    *) echo "{\"id\":$id,\"type\":\"fail\",\"error\":\"no cas\"}" ;;
  esac
done
"#;

/// Servers that only print their readiness line.
const DESCRIPTION: &str = r#"version: 1
servers:
  start: "sh -c 'echo up; exec sleep 1000'"
  ready: {prints: up}
  within: 8s
clients: {run: "sh {here}/client.sh"}
workloads: [register]
"#;

/// Runs `system check --try` on this description and client script.
fn smoke_test(workdir: &Workdir, description: &str, client: &str) -> crate::support::Output {
    workdir.write_file("client.sh", client);
    workdir.write_file("kv.yaml", description);
    let temporary = workdir.path().join("tmp");
    fs::create_dir_all(&temporary).expect("a directory");
    let mut command = workdir.command(&["system", "check", "--try", "kv.yaml"]);
    command.env("TMPDIR", &temporary);
    crate::support::wait_for_exit(command.spawn().expect("paxosctl starts"))
}

/// The paths that smoke tests left in the temporary directory.
fn leftovers(workdir: &Workdir) -> Vec<PathBuf> {
    let entries = fs::read_dir(workdir.path().join("tmp")).expect("a directory");
    entries
        .map(|entry| entry.expect("an entry").path())
        .collect()
}

#[apply(fast!)]
fn smoke_test_passes_and_leaves_no_files() {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    smoke_test(&workdir, DESCRIPTION, CLIENT).expect_code(0);
    assert!(leftovers(&workdir).is_empty(), "after a success");
}

#[apply(fast!)]
fn smoke_test_quotes_the_servers_after_a_timeout() {
    require(&[Need::Hosts]);
    let client = CLIENT.replace(r#"\"ok\"}"#, r#"\"info\",\"error\":\"timed out\"}"#);
    let output = smoke_test(&Workdir::new(), DESCRIPTION, &client);
    let steps = &output.expect_code(3).stdout;
    for part in ["timed out", "last output of s3:", "| up", "= help: "] {
        assert!(steps.contains(part), "{steps}");
    }
}

#[apply(fast!)]
fn the_template_is_short_and_points_to_the_reference() {
    let workdir = Workdir::new();
    workdir.run(&["system", "new"]).expect_code(0);
    let template = fs::read_to_string(workdir.path().join("kv.yaml")).expect("a template");
    assert!(template.lines().count() <= 24 && template.contains("system show reference"));
    let reference = workdir.run(&["system", "show", "reference"]);
    assert!(reference.expect_code(0).stdout.contains("shard_size"));
}

#[apply(fast!)]
fn an_install_hint_appears_once_in_merged_output() {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    workdir.write_file(
        "kv.yaml",
        &format!("{DESCRIPTION}needs: {{absent-kv: fetch-kv}}\n"),
    );
    let plan =
        "version: 1\nsystem: kv.yaml\ncluster: {servers: 1}\ntraffic: [{at: 0s, as: ann, read: x}]";
    workdir.write_file("plan.yaml", plan);
    for line in ["paxosctl run plan.yaml 2>&1", "paxosctl run plan.yaml"] {
        let output = crate::support::wait_for_exit(workdir.shell(line).spawn().expect("a shell"));
        let shown = &output.expect_code(3).stdout;
        assert_eq!(shown.matches("fetch-kv").count(), 1, "{line}: {shown}");
    }
}

#[apply(slow!)]
fn smoke_test_failures_have_hints() {
    let workdir = Workdir::new();
    require(&[Need::Hosts]);
    let server = "echo up; exec sleep 1000";
    for (from, to, message) in [
        (r#":$value}"#, r#":\"$value\"}"#, "compared as JSON"),
        (r#":$value}"#, ":7}", "it returned 7 instead of null"),
        (
            r#"echo "{\"id\":$id,\"type\":\"ok\",\"value\""#,
            r#"echo "done"#,
            "is only for responses",
        ),
        (
            "echo '{\"type\":\"ready\"}'",
            "exit 1",
            "the client ann is not ready: `sh",
        ),
        ("{here}/client.sh", "client.sh", "write {here}/client.sh"),
        ("up; exec", "down; exec", "it has not printed `up` yet"),
        (server, "echo no such disk >&2; exit 3", "| no such disk"),
        (server, "echo down", "exited before it was ready (exit 0)"),
        (
            server,
            "touch a && test ! -e b && touch b && echo up && exec sleep 1000",
            "write it as `restart` beside `start`",
        ),
    ] {
        assert!(
            CLIENT.contains(from) || DESCRIPTION.contains(from),
            "{from}"
        );
        let (description, client) = (DESCRIPTION.replace(from, to), CLIENT.replace(from, to));
        let output = smoke_test(&workdir, &description, &client);
        output.expect_code(3);
        assert!(
            output.stdout.contains(message),
            "{message}: {}",
            output.stdout
        );
    }
    assert_no_processes(&workdir);
}

/// Each of these directories may be below `/tmp`, which is private to every node.
#[apply(fast!)]
fn programs_and_files_below_tmp_are_found() {
    let [description_dir, programs, links, work] = [(); 4].map(|()| Workdir::new());
    require(&[Need::Hosts]);
    let server = programs.write_script("kv-1.2", "#!/bin/sh\necho up\nexec sleep 1000\n");
    symlink(&server, links.path().join("kv-server")).expect("a link");
    description_dir.write_file("client.sh", CLIENT);
    let start = "\"sh -c 'echo up; exec sleep 1000'\"";
    assert!(DESCRIPTION.contains(start));
    let text = DESCRIPTION.replace(start, "kv-server");
    let description = description_dir.write_file("kv.yaml", &text);
    let description = description.to_str().expect("a path of ours");

    let path = std::env::var("PATH").expect("it is set");
    let mut command = work.command(&["system", "check", "--try", description]);
    command.env("PATH", format!("{}:{path}", links.path().display()));
    let output = crate::support::wait_for_exit(command.spawn().expect("paxosctl starts"));
    output.expect_code(0);
}

/// A queue in the client's own memory. The client reports a broken connection on the fourth operation, the first after
/// the restart.
const QUEUE: &str = r#"echo '{"type":"ready"}'
held=
count=0
while read -r line; do
  id=${line#*:}; id=${id%%,*}
  count=$((count + 1))
  case $count$line in
    4*) echo "{\"id\":$id,\"type\":\"info\",\"error\":\"connection reset\"}" ;;
    *enqueue*) value=${line##*:}; held="$held ${value%\}}"; echo "{\"id\":$id,\"type\":\"ok\"}" ;;
    *) set -- $held null; echo "{\"id\":$id,\"type\":\"ok\",\"value\":$1}"; shift; held=${*%null} ;;
  esac
done
"#;

#[apply(fast!)]
fn queue_client_may_fail_once_after_a_restart() {
    let workdir = Workdir::new();
    require(&[Need::Hosts]);
    let description = DESCRIPTION.replace("[register]", "[queue]");
    let output = smoke_test(&workdir, &description, QUEUE);
    output.expect_code(0);
}

#[apply(fast!)]
fn leader_query_tries_every_server() {
    let workdir = Workdir::new();
    require(&[Need::Hosts]);
    // Only one server responds, as if the others had died.
    let leader = r#"leader: {run: "sh -c 'test {ip} = 10.77.0.2 && echo {name}'"}"#;
    let output = smoke_test(&workdir, &format!("{DESCRIPTION}{leader}"), CLIENT);
    output.expect_code(0);
    assert!(output.stdout.contains("s2 leads"), "{}", output.stdout);
}

/// Changes the description so that every server runs `last` and s1 then exits. No server becomes ready, so the smoke
/// test waits for that exit.
fn with_s1_exiting(description: &str, last: &str) -> String {
    let ends = format!("{last}; test {{i}} = 1 && exit 1; exec sleep 1000");
    let description = description.replace("exec sleep 1000", &ends);
    description.replace("prints: up", "prints: never")
}

#[apply(slow!)]
fn server_exit_after_readiness_fails_the_smoke_test() {
    require(&[Need::Hosts, Need::Python]);
    let workdir = Workdir::new();
    // The leader query makes s1 exit, and returns once s1 is gone.
    workdir.write_file(
        "leader.sh",
        "python3 -c 'import socket\nwhile not socket.socket().connect_ex((\"s1\", 7000)): pass'; echo s2",
    );
    workdir.write_file(
        "server.py",
        "import socket\ndoor = socket.create_server(('', 7000))\nprint('up', flush=True)\ndoor.accept()\nexit(7)",
    );
    let description =
        DESCRIPTION.replace("echo up; exec sleep 1000", "exec python3 {here}/server.py");
    let description = description + "leader: {run: \"sh {here}/leader.sh\"}";
    let output = smoke_test(&workdir, &description, CLIENT);
    let message = &output.expect_code(3).stdout;
    assert!(message.contains("problem: s1 exited"), "{message}");
    assert!(message.contains("exit 7"), "{message}");
}

#[apply(fast!)]
fn failed_smoke_test_keeps_server_output() {
    let workdir = Workdir::new();
    require(&[Need::Hosts]);
    let silent = DESCRIPTION.replace("echo up; exec sleep 1000", "exit 1");
    let output = smoke_test(&workdir, &silent, CLIENT);
    assert!(!output.stderr.contains("printed"), "{}", output.stderr);
    assert!(leftovers(&workdir).is_empty(), "without a word");
    let ends = with_s1_exiting(DESCRIPTION, "echo > stored");
    let output = smoke_test(&workdir, &ends, CLIENT);
    let leftovers = leftovers(&workdir);
    let [dir] = leftovers.as_slice() else {
        panic!("{leftovers:?}");
    };
    let message = &output.expect_code(3).stderr;
    assert!(message.contains(&dir.display().to_string()), "{message}");
    let printed = fs::read_to_string(dir.join("s1/output.log"));
    assert_eq!(printed.expect("it is there"), "up\n");
    assert!(!dir.join("s1/data").exists());
}

#[apply(slow!)]
fn huge_binary_output_is_harmless() {
    let workdir = Workdir::new();
    require(&[Need::Hosts]);
    // Output without a newline, with invalid UTF-8 and a clear-screen escape sequence.
    workdir.write_file(
        "noise.sh",
        "head -c 60000000 /dev/zero; printf '\\033[2J\\377'\n",
    );
    let noise = "sh {here}/noise.sh";
    let loud = format!("{noise}; echo; echo up; {noise}; exec sleep 1000");
    let description = DESCRIPTION.replace("echo up; exec sleep 1000", &loud);
    let description = description.replace("within: 8s", "within: 60s");
    let client = format!("sh ${{0%/*}}/noise.sh; yes | head -n 100000; {CLIENT}");
    smoke_test(&workdir, &description, &client).expect_code(0);
    // The quoted output is sanitized and truncated.
    let ends = with_s1_exiting(&description, "true");
    let output = smoke_test(&workdir, &ends, &client);
    output.expect_code(3);
    assert!(!output.stdout.contains('\u{1b}'), "{:?}", output.stdout);
    assert!(output.stdout.len() < 20_000, "{}", output.stdout.len());
    // The saved output is capped: the server that exited had printed 120 MB.
    let dir = &leftovers(&workdir)[0];
    let log_files = ["s1", "s2", "s3"].map(|server| dir.join(server).join("output.log"));
    let bytes = log_files.map(|log_files| log_files.metadata().expect("it is there").len());
    let max = bytes.into_iter().max().unwrap_or_default();
    assert!((64 << 20..97 << 20).contains(&max), "{bytes:?}");
    assert_no_processes(&workdir);
}

#[apply(slow!)]
fn example_loses_writes_until_it_is_fixed() {
    require(&[Need::AllTests]);
    let workdir = Workdir::new();
    require(&[Need::Hosts, Need::Python]);
    workdir.run(&["system", "new", "--example"]).expect_code(0);
    workdir
        .run(&["system", "check", "--try", "kv.yaml"])
        .expect_code(0);
    for plan in ["cut-off.yaml", "cut-off-mended.yaml"] {
        workdir.run(&["run", plan]).expect_code(0);
    }
    assert_no_processes(&workdir);
}
