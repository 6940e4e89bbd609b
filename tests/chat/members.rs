//! Membership changes of a running chat, on real processes, under load and with kills.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ChildStdin;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::support::live_cluster::{LiveCluster, count_events, events, send_message};
use crate::support::{
    Workdir, assert_no_processes, corrupt_segment, is_alive, wait_for_exit, wait_until,
};

const PLAN: &str = "\
version: 1
cluster: {servers: 3, first_leader: s1, clients: [ann]}
traffic: [{at: 1s, as: ann, say: hello}]
";

/// A load that stops when the client's stdin is closed.
const LOAD: &str = r#"{"sessions":16,"rate":400.0,"bytes":[32,256],"lasts_ms":600000,"seed":1}"#;

fn workdir() -> Workdir {
    let workdir = Workdir::new();
    workdir.write_file("chat.yaml", PLAN);
    workdir
}

/// Each server's state, as reported by `members`.
fn states(workdir: &Workdir) -> BTreeMap<String, String> {
    let listing = workdir.run(&["members", "--json"]);
    let listing: Value = serde_json::from_str(&listing.stdout).unwrap_or_default();
    let servers = listing["servers"].as_array().cloned().unwrap_or_default();
    let text = |value: &Value| value.as_str().expect("text").to_owned();
    let state = |row: &Value| (text(&row["server"]), text(&row["state"]));
    servers.iter().map(state).collect()
}

fn wait_for(workdir: &Workdir, server: &str, state: &str) {
    wait_until(&format!("{server} {state}"), || {
        (states(workdir).get(server).map(String::as_str) == Some(state)).then_some(())
    });
}

fn voters(workdir: &Workdir) -> Vec<String> {
    let states = states(workdir).into_iter();
    let votes = states.filter(|(_, state)| state == "votes");
    votes.map(|(server, _)| server).collect()
}

fn server_file(workdir: &Workdir, server: &str, file: &str) -> PathBuf {
    let node = workdir.path().join(".paxosctl/clusters/live").join(server);
    node.join(file)
}

/// Sends SIGKILL to the server's PID from the cluster state, and waits for it to exit.
fn kill_server(workdir: &Workdir, server: &str) {
    // A replacement in progress may be restarting the server.
    let pid = wait_until("the server runs", || {
        let state = fs::read(workdir.path().join(".paxosctl/clusters/live/state.json"));
        let state: Value = serde_json::from_slice(&state.expect("a state")).expect("JSON");
        let mut nodes = state["nodes"].as_array().expect("nodes").iter();
        let node = nodes.find(|node| node["name"] == server).expect(server);
        let pid = node["pid"].as_u64().expect("a pid") as i32;
        kill(Pid::from_raw(pid), Signal::SIGKILL).ok().map(|()| pid)
    });
    wait_until("it is gone", || (!is_alive(pid as u32)).then_some(()));
}

/// Sends a message and waits until the client has `number` acknowledgements.
fn send_and_await_ack(input: &mut ChildStdin, events_path: &Path, number: usize) {
    send_message(input, &format!("message {number}"));
    wait_until("it is acknowledged", || {
        (count_events(events_path, "acked") == number).then_some(())
    });
}

/// The applied messages in log order, with retries deduplicated.
fn applied(live: &mut LiveCluster, server: &str) -> Vec<(u64, u64)> {
    let mut last: BTreeMap<u64, u64> = BTreeMap::new();
    let mut applied = Vec::new();
    for value in live.chosen(server) {
        for command in value.commands() {
            let last = last.entry(command.client.0).or_default();
            if command.seq == *last + 1 {
                *last += 1;
                applied.push((command.client.0, command.seq));
            }
        }
    }
    applied
}

#[apply(costly!)]
fn reconfiguration_under_load_loses_and_duplicates_nothing() {
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "chat.yaml");
    let (mut load, events_path) = live.client("load1", &["--load", LOAD]);
    wait_until("clients talk", || {
        (count_events(&events_path, "acked") > 0).then_some(())
    });
    for server in ["s4", "s5"] {
        workdir.run(&["add", server]).expect_code(0);
    }
    assert_eq!(voters(&workdir), ["s1", "s2", "s3", "s4", "s5"]);
    // s1 is the leader.
    for server in ["s1", "s2"] {
        workdir.run(&["remove", server]).expect_code(0);
    }
    assert_eq!(voters(&workdir), ["s3", "s4", "s5"]);
    assert_eq!(states(&workdir)["s1"], "removed");
    let before = count_events(&events_path, "acked");
    wait_until("clients go on", || {
        (count_events(&events_path, "acked") > before + 100).then_some(())
    });
    drop(load.stdin.take());
    wait_for_exit(load).expect_code(0);

    let logged = applied_on_s3(&workdir);
    let mut delivered: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    let (mut sent_us, mut latencies_ms) = (BTreeMap::new(), Vec::new());
    let number = |event: &Value, key: &str| {
        let value = &event[key];
        let id = value.as_str().map(|hex| u64::from_str_radix(hex, 16));
        value
            .as_u64()
            .or(id.and_then(Result::ok))
            .expect("a number")
    };
    for event in events(&events_path) {
        let at_us = number(&event, "at_us");
        match event["event"].as_str().expect("a kind") {
            "say" => {
                sent_us.insert((number(&event, "client"), number(&event, "seq")), at_us);
            }
            "acked" => {
                let message = (number(&event, "client"), number(&event, "seq"));
                let index = number(&event, "index");
                assert!(
                    index == 0 || logged[index as usize - 1] == message,
                    "{message:?} was acknowledged at {index}, and is not there"
                );
                assert!(logged.contains(&message), "{message:?} is lost");
                latencies_ms.push((at_us - sent_us[&message]) / 1000);
            }
            "delivered" => {
                let (client, index) = (number(&event, "client"), number(&event, "index"));
                let is_new = delivered.entry(client).or_default().insert(index);
                assert!(is_new, "{client} was shown {index} twice");
            }
            _ => {}
        }
    }
    latencies_ms.sort_unstable();
    println!(
        "{} acknowledgements while members changed: median {} ms, longest {} ms",
        latencies_ms.len(),
        latencies_ms[latencies_ms.len() / 2],
        latencies_ms[latencies_ms.len() - 1]
    );

    // The cluster restarts with the new members, and remembers the removed servers.
    workdir.run(&["logs", "s1"]).expect_code(0);
    let gone = workdir.run(&["kill", "s1"]);
    gone.expect_code(2);
    assert!(gone.stderr.contains("s1 was removed"), "{}", gone.stderr);
    let exported = workdir.run(&["plan", "export"]);
    for fault in ["add: s4", "add: s5", "remove: s1", "remove: s2"] {
        assert!(exported.stdout.contains(fault), "{}", exported.stdout);
    }
    workdir.run(&["down"]).expect_code(0);
    assert_no_processes(&workdir);
    workdir
        .run(&["log", "compare", ".paxosctl/clusters/live"])
        .expect_code(0);
    for more in [&[][..], &["--restored"]] {
        let up = ["up", "chat.yaml", "-d", "--name", "live"];
        workdir.run(&[&up, more].concat()).expect_code(0);
        wait_until("all vote", || {
            (voters(&workdir) == ["s3", "s4", "s5"]).then_some(())
        });
        assert_eq!(applied_on_s3(&workdir), logged);
        workdir.run(&["down"]).expect_code(0);
    }
}

/// The applied messages of s3, which is a member throughout.
fn applied_on_s3(workdir: &Workdir) -> Vec<(u64, u64)> {
    applied(&mut LiveCluster::attach(workdir), "s3")
}

#[apply(slow!)]
fn servers_with_lost_disks_vote_again_after_replace() {
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "chat.yaml");
    let (mut ann, events_path) = live.client("ann", &[]);
    let mut input = ann.stdin.take().expect("an input");
    send_and_await_ack(&mut input, &events_path, 1);
    let older = workdir.path().join("older");
    for (number, server) in (2..).zip(["s2", "s3", "s1"]) {
        let log = server_file(&workdir, server, "log");
        kill_server(&workdir, server);
        match server {
            "s2" => fs::remove_dir_all(&log).expect("removed"),
            "s3" => corrupt_segment(&log.join("00000001.log")),
            _ => {
                copy_dir(&log, &older);
                workdir.run(&["restart", server]).expect_code(0);
                wait_for(&workdir, server, "votes");
                for more in 10..20 {
                    send_and_await_ack(&mut input, &events_path, number + more - 10);
                }
                kill_server(&workdir, server);
                fs::remove_dir_all(&log).expect("removed");
                copy_dir(&older, &log);
            }
        }
        workdir.run(&["restart", server]).expect_code(0);
        wait_for(&workdir, server, "learns");
        workdir.run(&["replace", server]).expect_code(0);
        assert_eq!(voters(&workdir), ["s1", "s2", "s3"]);
        let next = count_events(&events_path, "acked") + 1;
        send_and_await_ack(&mut input, &events_path, next);
    }
    // A healthy server can be replaced too, and two of three servers are still a quorum.
    workdir.run(&["replace", "s2"]).expect_code(0);
    kill_server(&workdir, "s3");
    let next = count_events(&events_path, "acked") + 1;
    send_and_await_ack(&mut input, &events_path, next);
    let needed = workdir.run(&["replace", "s2"]);
    needed.expect_code(2);
    let reason = "without s2 only s1 of s1 to s3 would vote, which is not a majority";
    assert!(needed.stderr.contains(reason), "{}", needed.stderr);
    drop(input);
    wait_for_exit(ann).expect_code(0);
    workdir.run(&["down"]).expect_code(0);
}

fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for file in fs::read_dir(from).expect("a log") {
        let file = file.expect("a file").path();
        let name = file.file_name().expect("a name");
        fs::copy(&file, to.join(name)).expect("copied");
    }
}

/// Kills the command once it has created a given file (or immediately), and then kills a server.
#[apply(costly!)]
fn killed_membership_change_completes_on_retry() {
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "chat.yaml");
    let (mut ann, events_path) = live.client("ann", &[]);
    let mut input = ann.stdin.take().expect("an input");
    send_and_await_ack(&mut input, &events_path, 1);
    let changes = [
        (
            ["add", "s4"],
            "s4/places.json",
            vec!["s1", "s2", "s3", "s4"],
        ),
        (
            ["replace", "s2"],
            "s2/log.replaced-1",
            vec!["s1", "s2", "s3", "s4"],
        ),
        (["add", "s5"], "s5/log", vec!["s1", "s2", "s3", "s4", "s5"]),
        (
            ["replace", "s3"],
            "s3/log.replaced-1",
            vec!["s1", "s2", "s3", "s4", "s5"],
        ),
        (["remove", "s1"], "", vec!["s2", "s3", "s4", "s5"]),
    ];
    for (change, file, members) in changes {
        let file = workdir.path().join(".paxosctl/clusters/live").join(file);
        let mut command = workdir.command(&change).spawn().expect("paxosctl starts");
        wait_until("it has begun", || file.exists().then_some(()));
        command.kill().expect("killed");
        command.wait().expect("it ended");
        // s2 is a member throughout.
        kill_server(&workdir, "s2");
        workdir.run(&["restart", "s2"]).expect_code(0);
        let again = workdir.run(&change);
        // The killed command may have completed the change.
        assert!(
            [0, 4].contains(&again.code()),
            "{change:?}: {}",
            again.stderr
        );
        wait_until("all of them vote", || {
            (voters(&workdir) == members).then_some(())
        });
        let next = count_events(&events_path, "acked") + 1;
        send_and_await_ack(&mut input, &events_path, next);
    }
    drop(input);
    wait_for_exit(ann).expect_code(0);
    workdir.run(&["down"]).expect_code(0);
    assert_no_processes(&workdir);
}

#[apply(fast!)]
fn membership_change_survives_a_restart_of_its_server() {
    let workdir = workdir();
    LiveCluster::up(&workdir, "chat.yaml");
    // Without a quorum the change cannot commit.
    workdir.run(&["pause", "s2,s3"]).expect_code(0);
    let add = workdir.command(&["add", "s4"]).spawn().expect("it starts");
    wait_until("s4 is known", || {
        let states = states(&workdir);
        states.get("s4").filter(|state| *state == "learns").cloned()
    });
    kill_server(&workdir, "s4");
    workdir.run(&["restart", "s4"]).expect_code(0);
    workdir.run(&["resume", "all"]).expect_code(0);
    wait_for_exit(add).expect_code(0);
    assert_eq!(voters(&workdir), ["s1", "s2", "s3", "s4"]);
    workdir.run(&["down"]).expect_code(0);
}

#[apply(fast!)]
fn a_heal_restarts_the_server_that_a_membership_change_waits_for() {
    let workdir = workdir();
    LiveCluster::up(&workdir, "chat.yaml");
    // Without a quorum the change cannot commit.
    workdir.run(&["pause", "s2,s3"]).expect_code(0);
    let add = workdir.command(&["add", "s4"]).spawn().expect("it starts");
    wait_for(&workdir, "s4", "learns");
    workdir.run(&["kill", "s4"]).expect_code(0);
    workdir.run(&["heal"]).expect_code(0);
    wait_for_exit(add).expect_code(0);
    assert_eq!(voters(&workdir), ["s1", "s2", "s3", "s4"]);
    workdir.run(&["down"]).expect_code(0);
    workdir.run(&["plan", "export"]).expect_code(0);
}

#[apply(fast!)]
fn faults_on_a_removed_server_are_refused_as_such() {
    let workdir = workdir();
    LiveCluster::up(&workdir, "chat.yaml");
    workdir.run(&["remove", "s1"]).expect_code(0);
    for command in [&["kill", "s1"][..], &["duplicate", "s1 <-> rest"]] {
        let refused = workdir.run(command);
        let reason = &refused.expect_code(2).stderr;
        assert!(reason.contains("s1 was removed"), "{reason}");
    }
    workdir.run(&["isolate", "s2"]).expect_code(0);
    workdir.run(&["down"]).expect_code(0);
}

#[apply(slow!)]
fn invalid_membership_changes_fail_with_a_hint() {
    let workdir = workdir();
    workdir.write_file("alone.yaml", "version: 1\ncluster: {servers: 1}\n");
    workdir
        .run(&["up", "alone.yaml", "-d", "--name", "live"])
        .expect_code(0);
    for (arguments, code, expected) in [
        (["add", "s1"], 4, "to add another: paxosctl add s2"),
        (["add", "s9"], 2, "to add a server: paxosctl add s2"),
        (
            ["remove", "s1"],
            2,
            "s1 is unchanged: it is the only server",
        ),
        (["replace", "s1"], 2, "it is the only server"),
        (
            ["remove", "s7"],
            2,
            "s7 is not a server of this cluster, which has s1",
        ),
        (["add", "bob"], 2, "`bob` is not a server"),
        (
            ["remove", "followers"],
            2,
            "`followers` is not a single server",
        ),
    ] {
        let output = workdir.run(&arguments);
        output.expect_code(code);
        assert!(
            output.stderr.contains(expected),
            "{arguments:?}: {}",
            output.stderr
        );
    }
    // Grow from one server to two, then remove the leader.
    workdir.run(&["add", "s2"]).expect_code(0);
    let removed = workdir.run(&["remove", "leader"]);
    removed.expect_code(0);
    let (gone, stays) = match removed.stderr.contains("remove leader: that is s1") {
        true => ("s1", "s2"),
        false => ("s2", "s1"),
    };
    workdir.run(&["remove", gone]).expect_code(4);
    assert_eq!(voters(&workdir), [stays]);
    workdir.run(&["replace", "follower"]).expect_code(4);
    workdir.run(&["down"]).expect_code(0);
}

/// While a majority is paused, a membership change cannot commit.
#[apply(slow!)]
fn pending_membership_change_does_not_delay_other_faults() {
    let workdir = Workdir::new();
    let plan = "\
version: 1
cluster: {servers: 3, first_leader: s1, clients: [ann]}
traffic: [{at: 500ms, every: 500ms, times: 15, as: ann, say: hello}]
faults:
  - {at: 1s, for: 5s, pause: \"s2,s3\"}
  - {at: 1s, add: s4}
  - {at: 2s, for: 1s, pause: balancer}
  - {at: 2s, replace: s4}
settle: 60s
";
    workdir.write_file("waits.yaml", plan);
    let run = workdir.run(&["run", "waits.yaml", "--report", "json=result.json"]);
    // The replacement was planned for the pause, and comes after it.
    run.expect_code(4);
    assert!(
        run.stdout.contains("f1 and f4 did not overlap"),
        "{}",
        run.stdout
    );
    let result = fs::read(workdir.path().join("result.json")).expect("a report");
    let result: Value = serde_json::from_slice(&result).expect("JSON");
    let at = |fault: &str, key: &str| {
        let mut faults = result["faults"].as_array().expect("faults").iter();
        let row = faults.find(|row| row["fault"] == fault).expect(fault);
        row[key].as_u64().expect(key)
    };
    let awake = at("f1", "healed_at_us");
    assert!(at("f3", "healed_at_us") < awake, "{}", run.stderr);
    // Membership changes run one at a time.
    assert!(at("f4", "fired_at_us") > awake, "{}", run.stderr);
    let delay = result["longest_delay"].to_string();
    assert!(delay.contains("another membership change"), "{delay}");
    let member = |server: usize| &result["replicas"][server]["member"];
    assert_eq!(
        *member(0),
        serde_json::json!([{"from_us": 0, "to_us": null}])
    );
    let [joined, replaced] = &member(3).as_array().expect("times")[..] else {
        panic!("{}", member(3));
    };
    assert!(joined["from_us"].as_u64() > Some(awake));
    assert_eq!(joined["to_us"], replaced["from_us"]);
    assert_eq!(replaced["to_us"], Value::Null);
}
