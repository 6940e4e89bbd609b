//! The closing phase, on a store with one scripted flaw. Each flaw has a twin that ends within `settle`, and must pass.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, thread};

use serde_json::{Value, json};

use crate::faults::overlapping_faults::register::role;
use crate::harness::{Need, require};
use crate::support::Workdir;

/// The flaws begin this long after a server's start, when the traffic has run for a while.
const ONSET: Duration = Duration::from_secs(2);
/// A flaw of this length ends after the traffic, but within `settle`.
const BRIEF: u64 = 6;
const LASTING: u64 = 1_000;

#[derive(Default)]
struct Store {
    registers: BTreeMap<String, Value>,
    queue: VecDeque<Value>,
    requests: u64,
}

impl Store {
    /// `is_old` says whether the connection predates the flaw.
    fn apply(&mut self, request: &Value, flaw: &str, is_old: bool) -> Value {
        let fail = |error: &str| json!({"type": "fail", "error": error});
        let (function, key) = (request["f"].as_str().expect("a function"), &request["key"]);
        self.requests += 1;
        let stored = self.registers.entry(key.to_string()).or_default();
        let value = match (flaw, function) {
            ("writes", "write") => return fail("read-only"),
            ("key", "write") if key == "k1" => return fail("read-only"),
            ("deletes", "delete") => return fail("internal error"),
            ("absent", "delete") => return fail("already absent"),
            ("full", "enqueue") if self.queue.len() >= 10 => return fail("queue full"),
            ("transfers", "transfer") if !self.requests.is_multiple_of(4) => {
                return fail("out of sync");
            }
            ("account", "transfer") if request["value"]["from"] == 3 => {
                return fail("internal error");
            }
            (_, "transfer") => {
                let transfer = &request["value"];
                let amount = transfer["amount"].as_i64().expect("an amount");
                for (account, change) in [(&transfer["from"], -amount), (&transfer["to"], amount)] {
                    let balance = &mut stored[account.to_string()];
                    *balance = (balance.as_i64().unwrap_or(0) + change).into();
                }
                Value::Null
            }
            ("errors" | "transactions", _) if self.requests.is_multiple_of(2) => {
                return fail("overloaded");
            }
            ("connections", _) if is_old => return fail("session expired"),
            ("lock", "acquire") if key == "k1" => return fail("busy"),
            ("consumers", "dequeue") if is_old => Value::Null,
            (_, "acquire") if !stored.is_null() => return fail("busy"),
            (_, "acquire") => {
                *stored = self.requests.into();
                stored.clone()
            }
            (_, "release" | "delete") => stored.take(),
            (_, "write") => std::mem::replace(stored, request["value"].clone()),
            (_, "enqueue") => {
                self.queue.push_back(request["value"].clone());
                Value::Null
            }
            (_, "dequeue") => self.queue.pop_front().unwrap_or_default(),
            (_, "txn") => {
                let mut steps = request["value"].clone();
                for step in steps.as_array_mut().expect("steps") {
                    let stored = self.registers.entry(step[1].to_string()).or_default();
                    if step[0] == "w" {
                        *stored = step[2].clone();
                    }
                    step[2] = stored.clone();
                }
                steps
            }
            _ => stored.clone(),
        };
        json!({"type": "ok", "value": value})
    }
}

/// s1 holds the data, and the other servers forward to it. `FLAW` names the flaw, which lasts `SECONDS`.
#[apply(role!)]
fn flawed_store() {
    let (started, variable) = (Instant::now(), |name| env::var(name).expect("a variable"));
    let length = Duration::from_secs(variable("SECONDS").parse().expect("a number"));
    let (name, store) = (variable("NAME"), Mutex::new(Store::default()));
    let respond = |mut request: Value, is_old| -> io::Result<Value> {
        let is_active =
            (ONSET..ONSET + length).contains(&started.elapsed()) || variable("FLAW") == "absent";
        let flaw = if is_active {
            variable("FLAW")
        } else {
            String::new()
        };
        let is_forwarded = request["forwarded"].take() == true;
        let leader = if is_active { "s3" } else { "s2" };
        if (variable("FLAW") == "leader" && name != leader && !is_forwarded)
            || (flaw == "server" && name == "s3")
        {
            return Ok(json!({"type": "fail", "error": "not leader"}));
        }
        if name == "s1" {
            return Ok(store
                .lock()
                .expect("not poisoned")
                .apply(&request, &flaw, is_old));
        }
        request["forwarded"] = true.into();
        exchange(&TcpStream::connect(variable("PRIMARY"))?, &request)
    };
    let serve = |mut stream: &TcpStream| -> io::Result<()> {
        let is_old = started.elapsed() < ONSET;
        for line in BufReader::new(stream).lines() {
            let request: Value = serde_json::from_str(&line?)?;
            let mut response = respond(request.clone(), is_old)?;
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

fn exchange(mut stream: &TcpStream, request: &Value) -> io::Result<Value> {
    stream.write_all(format!("{request}\n").as_bytes())?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

/// Hangs for `SECONDS` after a slow response.
#[apply(role!)]
fn hanging_client() {
    let variable = |name| env::var(name).expect("a variable");
    let stream = TcpStream::connect(variable("PRIMARY")).expect("a connection");
    let mut stdout = io::stdout();
    writeln!(stdout, "\n{}", json!({"type": "ready"})).expect("an open pipe");
    for line in io::stdin().lines().map_while(Result::ok) {
        let began = Instant::now();
        let response = exchange(&stream, &serde_json::from_str(&line).expect("JSON"));
        if began.elapsed().as_secs() > 0 {
            thread::sleep(Duration::from_secs(
                variable("SECONDS").parse().expect("a number"),
            ));
        }
        writeln!(stdout, "{}", response.expect("a response")).expect("an open pipe");
    }
}

/// Sends its operations to the `SERVERS` in turn, and names them if `NAMES` is set.
#[apply(role!)]
fn roaming_client() {
    let servers = env::var("SERVERS").expect("a variable");
    println!("\n{}", json!({"type": "ready"}));
    let lines = io::stdin().lines().map_while(Result::ok);
    for (line, server) in lines.zip(servers.split(',').cycle()) {
        let request: Value = serde_json::from_str(&line).expect("JSON");
        let response = TcpStream::connect(server).and_then(|stream| exchange(&stream, &request));
        let mut response = response.unwrap_or_else(
            |error| json!({"id": request["id"], "type": "fail", "error": error.to_string()}),
        );
        if env::var("NAMES").is_ok_and(|names| names == "true") {
            response["server"] = server.into();
        }
        println!("{response}");
    }
}

/// Under the flaw `server`, only the removed s3 returns errors.
#[apply(costly!)]
fn the_error_rate_of_a_roaming_client_counts_after_a_removal() {
    require(&[Need::Hosts]);
    for (flaw, names, verdict) in [
        ("errors", true, "violated"),
        ("errors", false, "inconclusive"),
        ("server", true, "pass"),
        ("server", false, "pass"),
    ] {
        let env =
            json!({"NAME": "{name}", "PRIMARY": "{s1.ip}:7000", "FLAW": flaw, "SECONDS": "1000"});
        let system = json!({
            "name": "flawed",
            "servers": {"start": role("flawed_store"), "ready": {"tcp": 7000}, "env": env, "within": "12s"},
            "clients": {"run": role("roaming_client"), "env": {"SERVERS": "{servers:7000}", "NAMES": names.to_string()}},
            "do": {"remove": {"run": "true", "membership": "remove"}},
            "workloads": ["register"],
        });
        let workdir = Workdir::new();
        let plan = format!(
            "version: 1\nsystem: {system}\ncluster: {{servers: 3}}\nfaults: [{{at: 1500ms, do: {{remove: s3}}}}]\n\
             traffic: [{{at: 0s, for: 5s, load: {{clients: 3, rate: 60/s, keys: 8, mix: {{read: 1, write: 1}}}}}}]"
        );
        workdir.write_file("plan.yaml", &plan);
        let result = workdir.simulate("--seed=1 plan.yaml").json();
        assert_eq!(
            result["verdict"], verdict,
            "{flaw}, {names}: {}",
            result["checks"]
        );
    }
}

fn simulate(flaw: &str, seconds: u64, servers: u8, rest: &str) -> Value {
    require(&[Need::Hosts]);
    let env = json!({"NAME": "{name}", "PRIMARY": "{s1.ip}:7000", "FLAW": flaw, "SECONDS": seconds.to_string()});
    let clients = match flaw {
        "client" | "lock" | "connections" => json!({"run": role("hanging_client"), "env": env}),
        _ => json!({"speaks": "lines"}),
    };
    let (workload, claim, load) = match flaw {
        "lock" => ("mutex", "linearizable", "keys: 3, arrivals: poisson"),
        "consumers" => ("queue", "durable", "mix: {enqueue: 1, dequeue: 1}"),
        "full" => ("queue", "durable", "mix: {enqueue: 4, dequeue: 1}"),
        "transactions" => ("rw-register", "serializable", "keys: 3"),
        "transfers" | "account" => ("bank", "linearizable", "mix: {read: 1, transfer: 3}"),
        "deletes" | "absent" => (
            "register",
            "linearizable",
            "keys: 2, mix: {read: 1, write: 2, delete: 1}",
        ),
        _ => (
            "register",
            "linearizable",
            "keys: 8, mix: {read: 1, write: 1}",
        ),
    };
    let servers_of_system =
        json!({"start": role("flawed_store"), "ready": {"tcp": 7000}, "env": env, "within": "12s"});
    let system = json!({"name": "flawed", "servers": servers_of_system, "clients": clients, "supports": {"delete": true}, "workloads": [workload]});
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        &format!(
            "version: 1\nsystem: {system}\nworkload: {workload}\nclaims: {claim}\ncluster: {{servers: {servers}}}\n\
             traffic: [{{at: 0s, for: 6s, load: {{clients: 3, rate: 30/s, {load}}}}}]\n{rest}"
        ),
    );
    workdir.simulate("--seed=1 plan.yaml").json()
}

#[track_caller]
fn assert_violates(result: &Value, property: &str, text: &str) {
    let mut checks = result["checks"].as_array().expect("checks").iter();
    let check = checks
        .find(|check| check["property"] == property)
        .expect("the check");
    assert!(
        check["violations"].to_string().contains(text),
        "{text}: {check}"
    );
}

#[track_caller]
fn assert_passes(result: &Value) {
    assert_eq!(result["verdict"], "pass", "{}", result["checks"]);
}

#[apply(costly!)]
fn each_service_must_come_back_within_the_time_of_a_start() {
    for (flaw, servers, text) in [
        ("writes", 1, "s1 answered a write"),
        ("server", 3, "s3 answered a"),
        ("key", 1, "the key k1 answered no write in the 12."),
        ("deletes", 1, "no `delete` was answered"),
        ("account", 1, "no transfer from account 3 was answered"),
        ("transactions", 1, "ended in errors"),
        ("lock", 1, "the lock k1 was free"),
        ("consumers", 1, "had waiting elements"),
        ("connections", 1, "a process of load1 was served"),
        ("errors", 1, "ended in errors, against 0 of"),
    ] {
        assert_violates(&simulate(flaw, LASTING, servers, ""), "settled", text);
        assert_passes(&simulate(flaw, BRIEF, servers, ""));
    }
}

#[apply(slow!)]
fn the_connections_of_a_backlog_do_not_hide_a_stalled_one() {
    let fault = "faults: [{at: 2500ms, for: 500ms, pause: s1}]";
    assert_violates(
        &simulate("consumers", LASTING, 1, fault),
        "settled",
        "had waiting elements",
    );
}

/// A bank's roll call has no write of its own.
#[apply(slow!)]
fn the_error_rate_of_transfers_counts_after_a_fault() {
    let fault = "faults: [{at: 1500ms, for: 200ms, pause: s1}]";
    assert_violates(
        &simulate("transfers", LASTING, 1, fault),
        "settled",
        "out of sync",
    );
    assert_passes(&simulate("transfers", BRIEF, 1, fault));
}

#[apply(slow!)]
fn deletions_that_never_find_anything_test_nothing() {
    let result = simulate("absent", LASTING, 1, "");
    assert!(
        result["reasons"]
            .to_string()
            .contains("found anything to delete"),
        "{result}"
    );
}

#[apply(slow!)]
fn no_service_is_due_that_the_plan_excuses() {
    assert_passes(&simulate("full", LASTING, 1, ""));
    assert_passes(&simulate("leader", LASTING, 3, ""));
    assert_passes(&simulate("key", LASTING, 1, "probe: false"));
}

#[apply(slow!)]
fn limits_cover_each_lock_and_the_consumers() {
    let limit = "expect: {unavailable: {max: 2s}}";
    for (flaw, text) in [
        ("lock", "the free lock k1"),
        ("consumers", "no waiting element"),
    ] {
        assert_violates(&simulate(flaw, BRIEF, 1, limit), "unavailable", text);
        assert_passes(&simulate(flaw, 1, 1, limit));
    }
}

#[apply(slow!)]
fn a_replaced_client_must_answer_within_the_limit() {
    let fault = "faults: [{at: 1s, for: 1200ms, pause: s1}]\nexpect: {traffic: {after: 0}";
    let limited = format!("{fault}, recovered_within: 8s}}");
    assert_violates(
        &simulate("client", LASTING, 1, &limited),
        "recovered",
        "a process of load1 gave no answer",
    );
    assert_passes(&simulate("client", 5, 1, &limited));
    let unlimited = simulate("client", LASTING, 1, &format!("{fault}}}"));
    assert_passes(&unlimited);
    assert!(
        unlimited["notes"].to_string().contains("never answered"),
        "{unlimited}"
    );
}

/// Keeps each register in a file of the shared directory, and takes half a second for a write.
const SLOW_CLIENT: &str = r#"
import json, os, sys, time
os.chdir(sys.argv[1])
print('{"type":"ready"}', flush=True)
for request in map(json.loads, sys.stdin):
    key, value = request["key"], request.get("value")
    if request["f"] == "write":
        time.sleep(0.5)
        print(json.dumps(value), file=open(key, "a"), flush=True)
        print(key, file=open("writes", "a"), flush=True)
    elif os.path.exists(key):
        value = json.loads(open(key).readlines()[-1])
    print(json.dumps({"id": request["id"], "type": "ok", "value": value}), flush=True)
"#;

#[apply(slow!)]
fn a_backlog_of_scripted_operations_neither_accuses_nor_runs_beside_the_check_commands() {
    require(&[Need::Hosts, Need::Program("python3")]);
    let system = json!({
        "name": "slow",
        "servers": {"start": "sleep 1000", "ready": {"run": "true"}},
        "clients": {"run": "python3 -S {here}/client.py {shared}"},
        "workloads": ["register"],
        "checks": {"quiet": "sh -c 'sleep 2; cp writes earlier; sleep 2; cmp writes earlier'"},
    });
    let writes = (1..=40).map(|n| format!("{{at: {n}ms, as: ann, write: {{k{n}: {n}}}}}"));
    let traffic = Vec::from_iter(writes).join(", ");
    let workdir = Workdir::new();
    workdir.write_file("client.py", SLOW_CLIENT);
    workdir.write_file(
        "plan.yaml",
        &format!("version: 1\nsystem: {system}\ncluster: {{servers: 1, clients: [ann]}}\nsettle: 2s\ntraffic: [{traffic}]"),
    );
    let result = (workdir.run(&["run", "--no-shrink", "--report=json", "plan.yaml"])).json();
    assert_passes(&result);
}
