//! The `kafka` workload on a described system: a small broker, defined here, with one planted bug per run.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::{Value as Json, json};

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::Workdir;

/// Environment variables with the broker's planted bug and its address.
const FLAW: &str = "BROKER_FLAW";
const ADDRESS: &str = "BROKER_ADDRESS";
/// The broker's file, with a line `[key, value]` per offset.
const LOG_FILE: &str = "log.jsonl";
/// Offsets per fetch. It is small, so that the final reads take several pages.
const FETCH_SIZE: usize = 7;

/// The next offset of each partition.
type Positions = BTreeMap<String, usize>;

#[derive(Default)]
struct Broker {
    flaw: String,
    /// `null` stands for a marker or an aborted record.
    logs: BTreeMap<String, Vec<Json>>,
    group: Positions,
}

impl Broker {
    fn append(&mut self, key: &Json, value: &Json) -> usize {
        let log = self.logs.entry(text(key).to_owned()).or_default();
        let is_lost = self.flaw == "lost" && log.len() == 3;
        let value = if is_lost { &Json::Null } else { value };
        let file = OpenOptions::new().create(true).append(true).open(LOG_FILE);
        let line = format!("{}\n", json!([key, value]));
        file.and_then(|mut file| file.write_all(line.as_bytes()))
            .expect("a log file");
        log.push(value.clone());
        log.len() - 1
    }

    fn fetch(&self, key: &str, from: usize) -> Json {
        let log = self.logs.get(key).map_or(&[][..], Vec::as_slice);
        let next = log.len().min(from + FETCH_SIZE).max(from);
        let offsets = (from..next).filter(|&offset| !log[offset].is_null());
        let records: Json = offsets.map(|offset| json!([offset, log[offset]])).collect();
        json!({"records": records, "next": next, "end": log.len()})
    }

    /// Whether the flaws that stop all deliveries for a while are active.
    fn is_in_outage(&self) -> bool {
        (30..90).contains(&self.logs.values().map(Vec::len).sum::<usize>())
    }

    /// Members of the group share one position, so for them every poll is a rebalance.
    fn poll(&mut self, binding: &Json, own: &mut Positions) -> Json {
        let in_group = binding.get("subscribe");
        let keys = in_group.unwrap_or(&binding["assign"]);
        let mut positions = if in_group.is_some() {
            self.group.clone()
        } else {
            own.clone()
        };
        let is_idle = self.is_in_outage();
        let mut records = serde_json::Map::new();
        for key in keys.as_array().expect("keys").iter().map(text) {
            let position = positions.entry(key.to_owned()).or_default();
            let length = self.logs.get(key).map_or(0, Vec::len);
            match self.flaw.as_str() {
                "stalls" if key == "k1" && length >= 20 => continue,
                "pauses" if key == "k1" && (20..70).contains(&length) => continue,
                "idles" if is_idle => continue,
                _ => {}
            }
            let page = self.fetch(key, *position);
            let next = page["next"].as_u64().expect("an offset") as usize;
            *position = next + usize::from(self.flaw == "skips" && next > *position);
            records.insert(key.to_owned(), page["records"].clone());
        }
        *(if in_group.is_some() {
            &mut self.group
        } else {
            own
        }) = positions;
        json!({"records": records, "rebalance": in_group})
    }

    /// Polls first, so that a transaction never receives its own sends.
    fn transaction(&mut self, steps: &[Json], own: &mut Positions) -> Option<Json> {
        let aborts = steps.last() == Some(&json!(["abort"]));
        let mut results = steps.to_vec();
        for poll in results
            .iter_mut()
            .filter(|step| step[0] == "poll" && !aborts)
        {
            poll[1] = self.poll(&poll[1], own);
        }
        for send in results.iter_mut().filter(|step| step[0] == "send") {
            let is_hidden = aborts && self.flaw != "commits-aborted";
            let offset = self.append(&send[1], if is_hidden { &Json::Null } else { &send[2] });
            self.append(&send[1], &Json::Null);
            send[2] = json!([offset, send[2]]);
        }
        (!aborts).then(|| results.into())
    }

    fn respond(&mut self, request: &Json, own: &mut Positions) -> Json {
        let (id, key, value) = (&request["id"], &request["key"], &request["value"]);
        let value = match text(&request["f"]) {
            "send" if self.flaw == "bare-offset" => Some(self.append(key, value).into()),
            "send" => Some(json!([self.append(key, value), value])),
            "poll" if self.flaw == "refuses" && self.is_in_outage() => {
                return json!({"id": id, "type": "fail", "error": "no coordinator"});
            }
            "poll" => Some(self.poll(value, own)),
            "txn" => self.transaction(value.as_array().expect("steps"), own),
            _ => Some(self.fetch(text(key), value.as_u64().expect("an offset") as usize)),
        };
        match value {
            Some(value) => json!({"id": id, "type": "ok", "value": value}),
            None => json!({"id": id, "type": "fail", "error": "aborted"}),
        }
    }
}

fn text(value: &Json) -> &str {
    value.as_str().expect("a string")
}

#[apply(role!)]
fn log_broker() {
    let mut broker = Broker {
        flaw: std::env::var(FLAW).expect("a flaw"),
        ..Broker::default()
    };
    for line in fs::read_to_string(LOG_FILE).unwrap_or_default().lines() {
        let (key, value): (String, Json) = serde_json::from_str(line).expect("a record");
        broker.logs.entry(key).or_default().push(value);
    }
    let broker = Arc::new(Mutex::new(broker));
    for stream in TcpListener::bind("0.0.0.0:7000")
        .expect("a port")
        .incoming()
    {
        let broker = broker.clone();
        thread::spawn(move || -> io::Result<()> {
            let (mut stream, mut own) = (stream?, Positions::new());
            for line in BufReader::new(stream.try_clone()?).lines() {
                let request = serde_json::from_str(&line?)?;
                let response = broker.lock().expect("no panic").respond(&request, &mut own);
                stream.write_all(format!("{response}\n").as_bytes())?;
            }
            Ok(())
        });
    }
}

/// Relays requests to the broker, and exits when the connection breaks.
#[apply(role!)]
fn log_client() {
    let address = std::env::var(ADDRESS).expect("an address");
    let mut stream = TcpStream::connect(address).expect("a broker");
    let mut responses = BufReader::new(stream.try_clone().expect("a socket")).lines();
    println!(r#"{{"type":"ready"}}"#);
    for request in io::stdin().lines() {
        let request = request.expect("a request") + "\n";
        stream.write_all(request.as_bytes()).expect("a connection");
        println!("{}", responses.next().expect("a response").expect("a line"));
    }
}

/// A directory with `broker.yaml`, and a `plan.yaml` with this traffic.
fn workdir(flaw: &str, traffic: &str) -> Workdir {
    let workdir = Workdir::new();
    let own = std::env::current_exe().expect("this program");
    let role = format!("'{}' {ROLE_FLAG}", own.display());
    let description = format!(
        "version: 1\nname: broker\nservers:\n  start: \"{role} log_broker\"\n  ready: {{tcp: 7000}}\n  \
         env: {{{FLAW}: {flaw}, {ADDRESS}: \"{{s1.ip}}:7000\"}}\nclients: {{run: \"{role} log_client\"}}\n\
         workloads: [kafka]\nclaims: durable\n"
    );
    workdir.write_file("broker.yaml", &description);
    let plan = format!(
        "version: 1\nsystem: broker.yaml\ncluster: {{servers: 1}}\nsettle: 4s\ntraffic:\n{traffic}"
    );
    workdir.write_file("plan.yaml", &plan);
    workdir
}

/// Two loads, and single operations that make each planted bug show however few operations the loads complete.
const TRAFFIC: &str = "
- {at: 0s, as: ann, send: {x: 1}}
- {as: ann, poll: {assign: [x]}}
- {as: ann, send: {x: 2}}
- {as: ann, send: {x: 3}}
- {as: ann, poll: {assign: [x]}}
- {as: ann, txn: [[poll, {assign: [x]}], [send, x, {n: 4}], [send, other key, 5]]}
- {as: ann, txn: [[send, x, 6], [abort]]}
- {at: 0s, for: 500ms, load: {clients: 2, rate: 200/s, keys: 2, mix: {send: 2, poll: 2, txn: 1}, aborts: 30%}}
- {at: 0s, for: 500ms, load: {clients: 2, rate: 200/s, keys: 2, consumers: subscribe}}
";

/// Runs the plan, and asserts that exactly these checks are violated, also in its export.
fn assert_violated(flaw: &str, wanted: &[&str]) {
    require(&[Need::Hosts]);
    let workdir = workdir(flaw, TRAFFIC);
    let run = ["run", "plan.yaml", "--report", "json", "--out", "saved"];
    let check = [
        "check",
        "--model",
        "kafka",
        "history.edn",
        "--report",
        "json",
    ];
    for command in [&run[..], &check] {
        let output = workdir.run(command);
        output.expect_code(i32::from(!wanted.is_empty()));
        let result: Json = serde_json::from_str(&output.stdout).expect("a JSON report");
        let checks = result["checks"].as_array().expect("checks").iter();
        let violated = checks.filter(|check| check["outcome"] == "violated");
        let violated: Vec<&str> = violated.map(|check| text(&check["property"])).collect();
        assert_eq!(violated, wanted, "{command:?}");
        let export = ["export", "saved", "--format", "edn", "-o", "history.edn"];
        workdir.run(&export).expect_code(0);
    }
}

/// The pause outlasts the traffic, and ends with the sends of the closing phase.
#[apply(costly!)]
fn a_partition_must_deliver_again() {
    require(&[Need::Hosts]);
    for (flaw, consumers, code) in [
        ("stalls", "assign", 1),
        ("stalls", "subscribe", 1),
        ("stalls", "subscribe, mix: {txn: 1}", 1),
        ("pauses", "subscribe", 0),
    ] {
        let traffic = format!(
            "- {{at: 0s, for: 4s, load: {{clients: 3, rate: 50/s, keys: 2, consumers: {consumers}}}}}"
        );
        let output = workdir(flaw, &traffic).simulate("--seed=1 plan.yaml");
        let checks = output.expect_code(code).json()["checks"].to_string();
        let text = "the partition k1 accepted records, but no consumer got one";
        assert_eq!(checks.contains(text), code == 1, "{checks}");
    }
}

/// The flaws stop all deliveries for about 2 s, while sends go on.
#[apply(costly!)]
fn a_limit_on_outages_covers_the_consumers() {
    require(&[Need::Hosts]);
    for (flaw, consumers, code) in [
        ("refuses", "assign", 1),
        ("idles", "assign", 1),
        ("idles", "subscribe", 1),
        ("none", "assign", 0),
    ] {
        let traffic = format!(
            "- {{at: 0s, for: 4s, load: {{clients: 2, rate: 40/s, keys: 2, consumers: {consumers}}}}}\n\
             expect: {{unavailable: {{max: 1s}}}}"
        );
        let output = workdir(flaw, &traffic).simulate("--seed=1 plan.yaml");
        let checks = output.expect_code(code).json()["checks"].to_string();
        let text = "no waiting record was delivered";
        assert_eq!(checks.contains(text), code == 1, "{checks}");
    }
}

#[apply(fast!)]
fn a_correct_broker_passes() {
    assert_violated("none", &[]);
}

#[apply(simulated!)]
fn each_planted_bug_violates_its_check() {
    assert_violated("lost", &["lost"]);
    assert_violated("commits-aborted", &["aborted-read"]);
    assert_violated("skips", &["poll-skip"]);
}

#[apply(slow!)]
fn the_smoke_test_explains_an_invalid_response() {
    require(&[Need::Hosts]);
    let command = ["system", "check", "broker.yaml", "--try"];
    let works = workdir("none", TRAFFIC).run(&command);
    assert!(
        works
            .expect_code(0)
            .stdout
            .contains("the written data survived")
    );
    let fails = workdir("bare-offset", TRAFFIC).run(&command);
    assert!(
        fails
            .expect_code(3)
            .stdout
            .contains("expected [offset, the value sent], not 0")
    );
}
