//! Sets, logs and queues on many keys, and sharded systems.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

use serde_json::{Value as Json, json};

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::{Output, Workdir};

/// Environment variables of the client: its assigned server's address, and its bug.
const SERVER: &str = "STORE_SERVER";
const FLAW: &str = "STORE_FLAW";

/// A server of sets. Each connection sends `[key, element]`, with `null` to read, and receives the set.
#[apply(role!)]
fn set_server() {
    let mut sets: BTreeMap<u32, Vec<u64>> = BTreeMap::new();
    let listener = TcpListener::bind("0.0.0.0:7000").expect("a port of its own");
    for mut stream in listener.incoming().flatten() {
        let mut line = String::new();
        let _ = BufReader::new(&stream).read_line(&mut line);
        if let Ok((key, element)) = serde_json::from_str::<(u32, Option<u64>)>(&line) {
            let set = sets.entry(key).or_default();
            set.extend(element);
            let _ = stream.write_all(json!(set).to_string().as_bytes());
        }
    }
}

/// A client with even keys on s1 and s2, and odd keys on s3 and s4. It refuses to read another shard than that of its own
/// server. s2 and s4 stand for perfect replicas of s1 and s3.
#[apply(role!)]
fn sharded_client() {
    let flaw = std::env::var(FLAW).expect("a flaw");
    let address = std::env::var(SERVER).expect("a server");
    let own = address.split(['.', ':']).nth(3).expect("an address");
    let own: u32 = own.parse().expect("a number");
    println!("{}", json!({"type": "ready"}));
    for line in std::io::stdin().lock().lines() {
        let request: Json = serde_json::from_str(&line.expect("a line")).expect("a request");
        let key = request["key"].as_str().filter(|_| flaw != "ignores-keys");
        let key: u32 = key.map_or(0, |key| key[1..].parse().expect("a number"));
        let master = key % 2 * 2 + 1;
        let ask_master = |element: &Json| -> Json {
            let address = format!("s{master}:7000");
            let mut stream = TcpStream::connect(address).expect("a server");
            writeln!(stream, "{}", json!([key, element])).expect("it is open");
            serde_json::from_reader(stream).expect("a set")
        };
        let mut response = if request["f"] == "add" {
            if flaw != "drops-k3" || key != 3 {
                ask_master(&request["value"]);
            }
            json!({"type": "ok", "server": format!("s{master}")})
        } else if own == master || own == master + 1 {
            let elements = ask_master(&Json::Null);
            json!({"type": "ok", "value": elements, "server": format!("s{own}")})
        } else {
            json!({"type": "fail", "error": "another shard has this key"})
        };
        response["id"] = request["id"].clone();
        println!("{response}");
    }
}

/// Runs a load without `keys` against the sharded store.
fn run_sharded(flaw: &str, faults: &str) -> (Output, Json) {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    let own = std::env::current_exe().expect("this program");
    let plan = format!(
        r#"version: 1
system:
  servers: {{start: "'{0}' {ROLE_FLAG} set_server", ready: {{tcp: 7000}}}}
  clients:
    run: "'{0}' {ROLE_FLAG} sharded_client"
    env: {{{FLAW}: "{flaw}", {SERVER}: "{{server:1}}"}}
  leader: {{run: "sh -c 'case {{key}} in *[02468]) echo s1;; k*) echo s3;; esac'"}}
  workloads: [set]
  claims: durable
cluster: {{servers: 4}}
traffic: [{{at: 0s, for: 1500ms, load: {{clients: 1, rate: 200/s, mix: {{add: 1}}}}}}]
faults: [{faults}]
settle: 1s
"#,
        own.display()
    );
    workdir.write_file("plan.yaml", &plan);
    let output = workdir.run(&["run", "plan.yaml", "--report", "json"]);
    let result = serde_json::from_str(&output.stdout).expect(&output.stderr);
    (output, result)
}

fn check<'a>(result: &'a Json, property: &str) -> &'a Json {
    let mut checks = result["checks"].as_array().expect("checks").iter();
    checks
        .find(|check| check["property"] == property)
        .expect(property)
}

#[apply(fast!)]
fn each_key_is_read_from_the_servers_of_its_shard() {
    let (output, result) = run_sharded("none", "");
    output.expect_code(0);
    // Ten keys by default, each on two servers.
    assert_eq!(check(&result, "agreement")["evidence"], "20 final reads");
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_loss_on_one_key_is_found_and_each_key_has_a_leader() {
    let faults =
        r#"{at: 500ms, for: 100ms, pause: leader}, {at: 900ms, for: 100ms, pause: "leader(k3)"}"#;
    let (output, result) = run_sharded("drops-k3", faults);
    output.expect_code(1);
    let lost = check(&result, "lost").to_string();
    assert!(lost.contains("on 1 of 10 keys"), "{lost}");
    for (fault, server) in [(0, "s1"), (1, "s3")] {
        let row = result["faults"][fault].to_string();
        assert!(row.contains(server), "{row}");
    }
}

#[apply(fast!)]
fn a_client_that_ignores_keys_is_told_so() {
    let (_, result) = run_sharded("ignores-keys", "");
    assert_eq!(result["verdict"], "inconclusive");
    let reason = check(&result, "invented")["evidence"].to_string();
    assert!(reason.contains("ignores `key`"), "{reason}");
}

/// Runs each workload on several keys, with a load and with single operations.
fn assert_keys_are_separate(system: &str, servers: u16, workloads: &[&str]) {
    for workload in workloads {
        let (write, read, sees) = match *workload {
            "set" => ("add", "read: all", "[b]"),
            "log" => ("append", "read: all", "[b]"),
            _ => ("enqueue", "dequeue: one", "b"),
        };
        let plan = format!(
            "version: 1
system: {system}
workload: {workload}
cluster: {{servers: {servers}}}
traffic:
  - {{at: 0s, as: ann, key: x, {write}: a}}
  - {{as: ann, key: y, {write}: b}}
  - {{as: ann, key: y, {read}, sees: {sees}}}
  - {{at: 0s, for: 1s, load: {{clients: 3, rate: 100/s, keys: 4}}}}
"
        );
        let workdir = Workdir::new();
        workdir.write_file("plan.yaml", &plan);
        workdir.run(&["run", "plan.yaml"]).expect_code(0);
    }
}

#[apply(slow!)]
fn redis_keeps_one_queue_per_key() {
    require(&[Need::Hosts, Need::Program("redis-sentinel")]);
    assert_keys_are_separate("redis", 1, &["queue"]);
}

#[apply(slow!)]
fn manual_built_in_clients_keep_one_collection_per_key() {
    let programs = ["etcd", "redis-sentinel", "nats-server", "psql"].map(Need::Program);
    require(&[&[Need::Hosts], &programs[..]].concat());
    assert_keys_are_separate("etcd", 1, &["set"]);
    for (system, servers) in [("redis", 1), ("nats", 3), ("postgres", 1)] {
        assert_keys_are_separate(system, servers, &["set", "log", "queue"]);
    }
}
