//! The supervisor owns a cluster's faults: their ids, their timers, and their end.

use std::fs;
use std::process::Child;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

use crate::harness::{Need, require};
use crate::support::{
    Workdir, assert_no_processes, is_alive, spawn_until_stderr, wait_for_exit, wait_until,
};

/// Two servers whose action and shutdown last until the file `release` exists.
const SLOW_SYSTEM: &str = r#"
version: 1
name: slow
servers:
  count: 2
  start: "sh {here}/server.sh {here} {dir}"
  ready: {run: "test ! -e {here}/unready"}
do: {backup: "sh -c 'touch {dir}/begun; until test -e {here}/release; do sleep 0.02; done'"}
clients: {speaks: redis, port: 7000}
workloads: [register]
"#;
const SLOW_SERVER: &str = r#"
trap 'touch "$2/begun"; until test -e "$1/release"; do sleep 0.02; done; exit 0' TERM
while :; do sleep 0.05; done
"#;

fn chat() -> Workdir {
    let workdir = Workdir::new();
    workdir.run(&["up", "-d"]).expect_code(0);
    workdir
}

fn slow_system() -> Workdir {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    workdir.write_file("slow.yaml", SLOW_SYSTEM);
    workdir.write_file("server.sh", SLOW_SERVER);
    workdir.run(&["up", "slow.yaml", "-d"]).expect_code(0);
    workdir
}

/// Runs a command with `--json`. Spaces separate its arguments.
#[track_caller]
fn run(workdir: &Workdir, line: &str, code: i32) -> Value {
    let arguments = Vec::from_iter(line.split(' ').chain(["--json"]));
    workdir.run(&arguments).expect_code(code).json()
}

fn state(workdir: &Workdir, node: &str) -> Value {
    let status = run(workdir, "ps", 0);
    let mut nodes = status["nodes"].as_array().expect("nodes").iter();
    nodes.find(|row| row["name"] == node).expect(node)["state"].clone()
}

fn fault_ids(workdir: &Workdir) -> Value {
    let status = run(workdir, "ps", 0);
    let faults = status["faults"].as_array().expect("faults").iter();
    faults.map(|fault| fault["id"].clone()).collect()
}

fn begin_timed(workdir: &Workdir, line: &str) -> Child {
    let arguments = Vec::from_iter(line.split(' '));
    spawn_until_stderr(workdir, &arguments, "Ctrl-C heals it now", 1).0
}

fn begin_slow(workdir: &Workdir, arguments: &[&str]) -> Child {
    let child = workdir.command(arguments).spawn().expect("it starts");
    let begun = workdir.path().join(".paxosctl/clusters/slow/s2/data/begun");
    wait_until("it has begun", || fs::remove_file(&begun).ok());
    child
}

#[apply(fast!)]
fn timer_ends_only_its_own_fault() {
    let workdir = chat();
    for (fault, expected) in [("kill s1", "down"), ("pause s1", "paused")] {
        let timed = begin_timed(&workdir, &format!("{fault} --for 1h --json"));
        run(&workdir, "heal", 0);
        let later = run(&workdir, fault, 0);
        let timed = wait_for_exit(timed).expect_code(0).json();
        assert_eq!(
            timed["notes"],
            json!([format!("heal {fault}: already healed")])
        );
        assert_eq!(state(&workdir, "s1"), expected);
        assert_eq!(fault_ids(&workdir), json!([later["id"]]));
        run(&workdir, "heal", 0);
    }
}

#[apply(fast!)]
fn node_returns_when_its_last_fault_is_healed() {
    let workdir = chat();
    for (kind, expected) in [("kill", "down"), ("pause", "paused")] {
        let first = run(&workdir, &format!("{kind} s1"), 0)["id"].clone();
        let second = run(&workdir, &format!("{kind} s1,s2"), 0)["id"].clone();
        assert_eq!(run(&workdir, &format!("{kind} s1"), 4)["id"], Value::Null);
        assert_eq!(fault_ids(&workdir), json!([first, second]));
        let heal = |id: &Value| {
            run(
                &workdir,
                &format!("heal --id {}", id.as_str().expect("id")),
                0,
            )
        };
        assert_eq!(heal(&second)["healed"], json!([second]));
        assert_eq!(
            [state(&workdir, "s1"), state(&workdir, "s2")],
            [expected, "up"]
        );
        assert_eq!(heal(&second)["changed"], false);
        assert_eq!(heal(&first)["healed"], json!([first]));
        assert_eq!(state(&workdir, "s1"), "up");
    }
    assert_eq!(run(&workdir, "heal --id h99", 2)["changed"], false);
}

#[apply(fast!)]
fn slow_command_delays_no_heal() {
    let workdir = slow_system();
    let backup = begin_slow(&workdir, &["do", "backup", "s2"]);
    for fault in ["isolate s1", "pause s2", "kill s1"] {
        let timed = run(&workdir, &format!("{fault} --for 10ms"), 0);
        assert_eq!(timed["healed"], json!([timed["id"]]));
    }
    assert_eq!(fault_ids(&workdir), json!(["h1"]));
    workdir.write_file("release", "");
    wait_for_exit(backup).expect_code(0);
    fs::remove_file(workdir.path().join("release")).expect("removed");

    // The stop outlives its command, and a heal starts the other server without waiting for it.
    run(&workdir, "kill s1", 0);
    let mut stop = begin_slow(&workdir, &["stop", "s2"]);
    stop.kill().expect("killed");
    stop.wait().expect("a child");
    let heal = workdir.command(&["heal"]).spawn().expect("it starts");
    wait_until("s1 is up", || (state(&workdir, "s1") == "up").then_some(()));
    assert_eq!(fault_ids(&workdir), json!(["h6"]));
    workdir.write_file("release", "");
    wait_for_exit(heal).expect_code(0);
    assert_eq!(state(&workdir, "s2"), "up");
    assert_eq!(fault_ids(&workdir), json!([]));
}

#[apply(fast!)]
fn heal_waits_for_readiness_probes() {
    let workdir = slow_system();
    run(&workdir, "heal --wait", 0);
    workdir.write_file("unready", "");
    let late = run(&workdir, "heal --wait --timeout 200ms", 3);
    let first = late["missing"][0].as_str().expect("a reason");
    assert!(first.starts_with("s1 is not ready"), "{late}");
    let heal = workdir
        .command(&["heal", "--wait"])
        .spawn()
        .expect("it starts");
    fs::remove_file(workdir.path().join("unready")).expect("removed");
    wait_for_exit(heal).expect_code(0);
}

#[apply(fast!)]
fn heal_waits_for_level_logs_or_names_what_is_missing() {
    let workdir = chat();
    let send = |text: &str| {
        let mut chat = workdir.shell(&format!("echo {text} | paxosctl chat --name ann"));
        wait_for_exit(chat.spawn().expect("a shell")).expect_code(0);
    };
    run(&workdir, "isolate s3", 0);
    run(&workdir, "kill s1", 0);
    let late = run(&workdir, "heal --id h2 --wait --timeout 1ms", 3);
    assert!(late["missing"].to_string().contains("s3 "), "{late}");
    assert!(
        late["error"].to_string().contains("h1 is still in force"),
        "{late}"
    );
    send("one");
    run(&workdir, "kill all", 0);
    run(&workdir, "heal --wait", 0);
    for node in &run(&workdir, "ps", 0)["nodes"].as_array().expect("nodes")[1..] {
        assert_eq!(node["paxos"]["messages"], 1, "{node}");
    }
    // A server that a remaining fault keeps down is not awaited, unlike a server that has crashed.
    run(&workdir, "kill s1", 0);
    run(&workdir, "heal s2 --wait", 0);
    let pid = run(&workdir, "ps", 0)["nodes"][2]["pids"][0]
        .as_u64()
        .expect("a pid");
    kill(Pid::from_raw(pid as i32), Signal::SIGKILL).expect("killed");
    wait_until("s2 is down", || {
        (state(&workdir, "s2") == "down").then_some(())
    });
    let late = run(&workdir, "heal --wait --timeout 1ms", 3);
    assert_eq!(late["missing"], json!(["s2 exited unexpectedly"]));
}

#[apply(fast!)]
fn nodes_die_with_the_supervisor_and_up_resumes() {
    let workdir = chat();
    let mut chat = workdir.shell("echo kept | paxosctl chat --name ann");
    wait_for_exit(chat.spawn().expect("a shell")).expect_code(0);
    for fault in [
        "pause s1",
        "restart s2",
        "isolate s2",
        "disk-full s3 --after 1MB",
    ] {
        run(&workdir, fault, 0);
    }
    let supervisor = workdir.supervisor("chat").expect("it runs");
    kill(Pid::from_raw(supervisor as i32), Signal::SIGKILL).expect("killed");
    assert_no_processes(&workdir);
    let refused = workdir.run(&["heal"]);
    assert!(
        refused.expect_code(3).stderr.contains("was killed"),
        "{}",
        refused.stderr
    );
    let exported = workdir.run(&["plan", "export"]);
    assert!(
        exported.expect_code(0).stdout.contains("isolate: s2"),
        "{}",
        exported.stdout
    );

    assert_eq!(run(&workdir, "up -d", 0)["faults"], json!([]));
    run(&workdir, "heal --wait", 0);
    assert_eq!(run(&workdir, "ps", 0)["nodes"][2]["paxos"]["messages"], 1);
    assert!(
        !workdir
            .path()
            .join(".paxosctl/clusters/chat/s3/machine.json")
            .exists()
    );
}

#[apply(fast!)]
fn cluster_ends_with_its_owner() {
    let workdir = Workdir::new();
    let mut owner = workdir.shell("exec sleep 1000").spawn().expect("a shell");
    let up = format!("up -d --owner {}", owner.id());
    assert_eq!(run(&workdir, &up, 0)["cluster"], "chat");
    let supervisor = workdir.supervisor("chat").expect("it runs");
    run(&workdir, "pause s1", 0);
    owner.kill().expect("killed");
    wait_until("the supervisor exits", || {
        (!is_alive(supervisor)).then_some(())
    });
    assert_eq!(workdir.processes(), Vec::<u32>::new());
    assert_eq!(workdir.run(&["ps"]).stderr, "nothing is running\n");
    owner.wait().expect("a child");
    workdir.run(&Vec::from_iter(up.split(' '))).expect_code(2);
}

/// The threads of concurrent runs exit before the kept cluster does.
#[apply(fast!)]
fn cluster_kept_by_a_series_outlives_its_run() {
    let workdir = Workdir::new();
    let plan = "version: 1\ncluster: {servers: 3, clients: [ann]}\n\
        traffic: [{at: 100ms, as: ann, say: hi, learned: [{by: s1, after: 5s, within: 6s}]}]\n";
    workdir.write_file("early.yaml", plan);
    let series = "run early.yaml --runs 2 --jobs 2 --keep-on-fail --no-shrink";
    let output = workdir.run(&Vec::from_iter(series.split(' ')));
    assert!(output.stderr.contains("is left running"), "{output:?}");
    run(&workdir, "kill s1 --restart-after 1ms", 0);
    run(&workdir, "heal --wait", 0);
    assert_eq!(workdir.processes().len(), 4);
}

#[apply(fast!)]
fn only_fresh_replaces_a_cluster_s_data() {
    let workdir = slow_system();
    workdir.write_file("release", "");
    workdir
        .run(&["exec", "s1", "--", "touch", "order"])
        .expect_code(0);
    workdir.run(&["down"]).expect_code(0);
    workdir.write_file("state/s1/other", "");
    workdir.write_file("state/s2/other", "");
    let up = |more: &[&str]| workdir.run(&[&["up", "slow.yaml", "-d"], more].concat());
    assert!(
        up(&["--on", "state"])
            .expect_code(2)
            .stderr
            .contains("`--fresh` deletes it")
    );
    let inside = up(&["--on", ".paxosctl/clusters/slow", "--fresh"]);
    assert!(inside.expect_code(2).stderr.contains("inside the cluster"));
    for (more, file) in [
        (&[][..], "order\n"),
        (&["--on", "state", "--fresh"], "other\n"),
    ] {
        up(more).expect_code(0);
        assert_eq!(workdir.run(&["exec", "s1", "--", "ls"]).stdout, file);
        workdir.run(&["down"]).expect_code(0);
    }
}

/// A server with two processes, which exit at their start while the file `broken` exists.
const TWO_PROCESSES: &str = r#"
version: 1
name: pair
servers:
  count: 1
  start:
    store: "sh -c 'test ! -e {here}/broken && exec sleep 1000'"
    proxy: "sleep 1000"
  ready: {run: "test ! -e {here}/broken"}
clients: {speaks: redis, port: 7000}
workloads: [register]
"#;

#[apply(fast!)]
fn heal_of_a_server_spares_its_held_process_and_reports_a_failed_start() {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    workdir.write_file("pair.yaml", TWO_PROCESSES);
    run(&workdir, "up pair.yaml -d", 0);
    run(&workdir, "kill s1/proxy", 0);
    assert_eq!(
        run(&workdir, "kill s1 --for 1ms", 0)["healed"],
        json!(["h2"])
    );
    assert_eq!(state(&workdir, "s1"), "partly up");
    assert_eq!(fault_ids(&workdir), json!(["h1"]));
    run(&workdir, "heal --id h1", 0);
    assert_eq!(state(&workdir, "s1"), "up");
    let export = || {
        workdir
            .run(&["plan", "export"])
            .expect_code(0)
            .stdout
            .clone()
    };
    assert!(!export().contains("never healed"), "{}", export());
    run(&workdir, "kill s1", 0);
    run(&workdir, "restart s1/store", 0);
    let exported = export();
    let unhealed = Vec::from_iter(
        exported
            .lines()
            .filter(|line| line.contains("never healed")),
    );
    assert!(
        matches!(unhealed[..], [line] if line.contains("s1/proxy")),
        "{exported}"
    );
    run(&workdir, "heal", 0);

    workdir.write_file("broken", "");
    let failed = run(&workdir, "kill s1 --for 1ms", 3);
    assert!(
        failed["error"]
            .to_string()
            .contains("s1/store exited before it was ready"),
        "{failed}"
    );
}

#[apply(fast!)]
fn repeated_membership_change_is_exported_once() {
    let workdir = chat();
    run(&workdir, "pause s2,s3", 0);
    let adds = [(); 2].map(|()| workdir.command(&["add", "s4"]).spawn().expect("it starts"));
    wait_until("both are requested", || {
        let late = run(&workdir, "heal balancer --wait --timeout 1ms", 3);
        (late["missing"].to_string().matches("`add s4`").count() == 2).then_some(())
    });
    run(&workdir, "heal --wait", 0);
    for add in adds {
        wait_for_exit(add).expect_code(0);
    }
    let exported = workdir.run(&["plan", "export"]);
    assert_eq!(
        exported.expect_code(0).stdout.matches("add: ").count(),
        1,
        "{exported:?}"
    );
}
