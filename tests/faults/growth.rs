//! Servers that were never members join a cluster.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;
use std::{env, thread};

use serde_json::{Value, json};

use super::overlapping_faults::register::role;
use crate::harness::{Need, require};
use crate::support::Workdir;

fn ask(server: &str, request: &Value) -> io::Result<Value> {
    let mut stream = TcpStream::connect(server)?;
    stream.write_all(format!("{request}\n").as_bytes())?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

/// A set or a queue on the first member, to which the others forward while it runs. If `BUG` is `snapshot`, a server that joins misses the elements so far, and if
/// it is `mute`, it refuses every request. If it is `outsider`, no server takes over.
#[apply(role!)]
fn growing_set() {
    let [members, bug] = ["MEMBERS", "BUG"].map(|name| env::var(name).expect("a setting"));
    println!("members: {members}");
    let primary = members.split(',').next().expect("a member");
    let is_primary = env::var("OWN").is_ok_and(|own| own == primary);
    let has_bug = |name: &str| bug == name && env::var("NAME").is_ok_and(|it| it == "s3");
    let mut missed = 0;
    if has_bug("snapshot") {
        let all = ask(primary, &json!({"f": "read"})).expect("the primary runs");
        missed = all["value"].as_array().expect("a set").len();
    }
    let elements = Mutex::new(Vec::<Value>::new());
    let save_size =
        |size: usize| std::fs::write(env::var("SIZE").expect("a setting"), size.to_string());
    save_size(0).expect("a writable directory");
    let serve = |mut stream: &TcpStream| -> io::Result<()> {
        for line in BufReader::new(stream).lines() {
            let request: Value = serde_json::from_str(&line?)?;
            let forwarded = (!is_primary && !has_bug("mute")).then(|| ask(primary, &request));
            let mut response = if has_bug("mute") {
                json!({"type": "fail", "error": "catching up"})
            } else if let Some(response) = forwarded.filter(|it| it.is_ok() || bug == "outsider") {
                response?
            } else if request["f"] == "read" {
                json!({"type": "ok", "value": *elements.lock().expect("not poisoned")})
            } else {
                let mut elements = elements.lock().expect("not poisoned");
                let mut response = json!({"type": "ok"});
                if request["f"] == "dequeue" {
                    response = match elements.pop() {
                        Some(element) => json!({"type": "ok", "value": element}),
                        None => json!({"type": "fail", "error": "empty"}),
                    };
                } else {
                    elements.push(request["value"].clone());
                }
                save_size(elements.len())?;
                response
            };
            if let Some(all) = response["value"].as_array_mut() {
                all.drain(..missed);
            }
            response["id"] = request["id"].clone();
            stream.write_all(format!("{response}\n").as_bytes())?;
        }
        Ok(())
    };
    let listener = TcpListener::bind(("0.0.0.0", 7000)).expect("a free port");
    thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            scope.spawn(move || serve(&stream));
        }
    });
}

fn plan(bug: &str, members: u16, faults: &str) -> Workdir {
    let system = json!({
        "name": "growing",
        "servers": {
            "start": role("growing_set"),
            "env": {"MEMBERS": "{servers:7000}", "OWN": "{ip}:7000", "NAME": "{name}", "BUG": bug, "SIZE": "{dir}/size"},
            "ready": {"tcp": 7000},
        },
        "clients": {"speaks": "lines"},
        "do": {
            "add": {"run": "true", "membership": "add"},
            "learn": {"run": "true", "membership": "learner"},
            "promote": {"run": "true", "membership": "promote"},
        },
        "workloads": ["set", "queue"],
    });
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        &format!(
            "version: 1\nsystem: {system}\ncluster: {{servers: 3, members: {members}}}\nfaults: [{faults}]\nsettle: 3s\n\
             traffic: [{{at: 0s, for: 3s, load: {{clients: 3, rate: 30/s}}}}]\n"
        ),
    );
    workdir
}

fn edit_plan(workdir: &Workdir, old: &str, new: &str) {
    let text = std::fs::read_to_string(workdir.path().join("plan.yaml")).expect("the plan");
    workdir.write_file("plan.yaml", &text.replace(old, new));
}

fn with_digest(workdir: Workdir, run: &str) -> Workdir {
    let system = format!(r#"system: {{"digest":{{"run":"{run}"}},"#);
    edit_plan(&workdir, "system: {", &system);
    workdir
}

fn run(workdir: &Workdir, code: i32) -> Value {
    require(&[Need::Hosts]);
    let output = workdir.run(&["run", "plan.yaml", "--report", "json", "--out", "run"]);
    output.expect_code(code).json()
}

const GROWTH: &str =
    "{at: 500ms, do: {add: s2}}, {at: 1s, do: {learn: s3}}, {at: 2s, do: {promote: s3}}";

#[apply(simulated!)]
fn a_server_is_told_only_of_those_that_have_joined() {
    let workdir = plan("none", 1, GROWTH);
    run(&workdir, 0);
    for count in 1..=3 {
        let log = workdir
            .path()
            .join(format!("run/nodes/s{count}/output.log"));
        let log = std::fs::read_to_string(log).expect("a log");
        assert_eq!(log.matches(":7000").count(), count, "{log}");
    }
}

#[apply(simulated!)]
fn the_first_start_of_a_new_server_is_no_restart() {
    let faults = "{at: 500ms, do: {add: s2}}, {at: 1s, do: {add: s3}}, {at: 2s, restart: s3}";
    let result = run(&plan("none", 1, faults), 0);
    let restarts = [0, 1, 2].map(|server| result["replicas"][server]["restarts"].as_u64());
    assert_eq!(restarts, [0, 0, 1].map(Some), "{result}");
}

#[apply(simulated!)]
fn a_new_server_without_the_earlier_data_is_caught() {
    let result = run(&plan("snapshot", 1, GROWTH), 1);
    assert!(result["reasons"].to_string().contains("s3"), "{result}");
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_new_server_that_never_serves_is_caught() {
    for (members, faults) in [(2, "{at: 1s, do: {add: s3}}"), (1, GROWTH)] {
        let result = run(&plan("mute", members, faults), 1);
        assert!(result["reasons"].to_string().contains("s3"), "{result}");
    }
}

#[apply(costly!)]
#[apply(simulated!)]
fn the_silence_of_the_only_new_server_needs_a_digest() {
    let result = run(&plan("mute", 1, "{at: 1s, do: {add: s3}}"), 4);
    assert!(result.to_string().contains("join-unconfirmed"), "{result}");

    let mute = || plan("mute", 1, "{at: 1s, do: {add: s3}}");
    let result = run(&with_digest(mute(), "echo 7"), 4);
    assert!(result.to_string().contains("join-unconfirmed"), "{result}");

    // Only the first server's first digest differs from the others.
    let changing = "sh -c 'test {name} != s1 -o -e {dir}/seen; echo $?; touch {dir}/seen'";
    let result = run(&with_digest(mute(), changing), 0);
    assert!(
        result["notes"].to_string().contains("s3 joined, but"),
        "{result}"
    );
}

#[apply(costly!)]
#[apply(simulated!)]
fn servers_that_only_forward_do_not_confirm_their_join() {
    let result = run(&plan("outsider", 1, GROWTH), 4);
    assert!(
        result
            .to_string()
            .contains("after the first server was killed"),
        "{result}"
    );

    let faults =
        "{at: 200ms, do: {add: s2}}, {at: 400ms, do: {add: s3}}, {at: 2s, pause: s1, for: 12s}";
    let workdir = plan("outsider", 1, faults);
    edit_plan(&workdir, "for: 3s, load", "for: 16s, load");
    let result = run(&workdir, 4);
    assert!(result.to_string().contains("join-unconfirmed"), "{result}");
}

#[apply(simulated!)]
fn the_digests_of_a_queue_are_compared_before_and_after_it_is_drained() {
    // The new servers differ from the first while it has elements, and then only once it has none.
    let drained = "sh -c 'test {name} = s1 -a $(cat {dir}/size) = 0; echo $?'";
    for digest in ["cat {dir}/size", drained] {
        let workdir = with_digest(plan("none", 1, GROWTH), digest);
        edit_plan(&workdir, "settle:", "workload: queue\nsettle:");
        edit_plan(&workdir, "30/s", "30/s, mix: {enqueue: 1}");
        let result = run(&workdir, 1);
        assert!(
            result["reasons"].to_string().contains("converged"),
            "{result}"
        );
    }
}

#[apply(simulated!)]
fn a_server_that_no_action_adds_never_runs() {
    let workdir = plan("mute", 2, "{at: 1s, for: 200ms, pause: servers}");
    run(&workdir, 0);
    assert!(!workdir.path().join("run/nodes/s3/output.log").exists());
}

/// A command is repeated if its response is lost. By then the first server has no quorum.
#[apply(costly!)]
#[apply(simulated!)]
fn the_addition_of_etcds_second_member_can_be_repeated() {
    require(&[Need::Program("etcd")]);
    let workdir = Workdir::new();
    let add = "paxosctl operate etcd add {name_or_ip}:2379 {others:2379}";
    let shown = workdir.run(&["system", "show", "etcd"]);
    let description = &shown.expect_code(0).stdout;
    assert!(description.contains(add), "{description}");
    let once = add.replace("paxosctl", env!("CARGO_BIN_EXE_paxosctl"));
    let twice = format!("sh -c '{once} && {once}'");
    workdir.write_file("twice.yaml", &description.replace(add, &twice));
    workdir.write_file(
        "plan.yaml",
        "version: 1\nsystem: twice.yaml\ncluster: {servers: 2, members: 1}\nfaults: [{at: 500ms, do: {add: s2}}]\n\
         traffic: [{at: 0s, for: 10s, load: {clients: 2, rate: 10/s}}]\n",
    );
    run(&workdir, 0);
}

#[apply(fast!)]
fn members_are_refused_where_no_server_can_join() {
    let workdir = plan("none", 1, GROWTH);
    let up = workdir.run(&["up", "plan.yaml"]);
    assert!(
        up.expect_code(2).stderr.contains("needs `paxosctl run`"),
        "{up:?}"
    );
    workdir.write_file(
        "plan.yaml",
        "version: 1\nsystem: zookeeper\ncluster: {servers: 3, members: 1}\n",
    );
    let output = workdir.run(&["validate", "plan.yaml"]);
    assert!(
        output
            .expect_code(2)
            .stderr
            .contains("has no action that adds a server"),
        "{output:?}"
    );
}
