//! Each workload checker detects its bug in a real server on a real network. The server is a small HTTP store, defined
//! here, with one planted bug per run.

use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use serde_json::Value as Json;

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::Workdir;

/// Environment variable that selects the store's planted bug.
const FLAW: &str = "STORE_FLAW";

/// A log, a queue, and each key's current and previous value.
#[derive(Default)]
struct Store {
    log: Vec<Json>,
    queue: VecDeque<Json>,
    keys: BTreeMap<String, (Json, Json)>,
    writes: u64,
}

impl Store {
    fn respond(&mut self, flaw: &str, method: &str, path: &str, body: &[u8]) -> Json {
        if path == "/queue" {
            if method == "GET" {
                return self.queue.pop_front().unwrap_or_default();
            }
            let value = serde_json::from_slice(body);
            self.queue.push_back(value.unwrap_or_default());
            return Json::Null;
        }
        let is_log = path == "/log";
        if method == "GET" {
            let key = || self.keys.get(path).cloned().unwrap_or_default();
            return match (is_log, flaw) {
                (true, _) => self.log.clone().into(),
                (false, "stale") => key().1,
                (false, _) => key().0,
            };
        }
        let value: Json = serde_json::from_slice(body).unwrap_or_default();
        self.writes += 1;
        // The bug affects only every 20th write.
        let flaw = if self.writes.is_multiple_of(20) {
            flaw
        } else {
            ""
        };
        match (is_log, flaw) {
            (true, "lost") => {}
            (true, "doubled") => self.log.extend([value.clone(), value]),
            (true, "reordered") => self.log.insert(self.log.len().saturating_sub(9), value),
            (true, "invented") => self.log.extend([value, "nobody's".into()]),
            (true, _) => self.log.push(value),
            (false, _) => {
                let entry = self.keys.entry(path.to_owned()).or_default();
                *entry = (value, std::mem::take(&mut entry.0));
            }
        }
        Json::Null
    }
}

/// The store's server process.
#[apply(role!)]
fn store() {
    let flaw = std::env::var(FLAW).expect("a flaw");
    let store = Arc::new(Mutex::new(Store::default()));
    let listener = TcpListener::bind("0.0.0.0:7000").expect("a port of its own");
    for stream in listener.incoming() {
        let (store, flaw) = (store.clone(), flaw.clone());
        thread::spawn(move || stream.map(|stream| serve(stream, &store, &flaw)));
    }
}

/// Serves HTTP requests until the client disconnects.
fn serve(mut stream: TcpStream, store: &Mutex<Store>, flaw: &str) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream.try_clone()?);
    loop {
        let mut request_line = String::new();
        if reader.read_line(&mut request_line)? == 0 {
            return Ok(());
        }
        let mut length = 0;
        loop {
            let mut header = String::new();
            reader.read_line(&mut header)?;
            match header.trim().split_once(':') {
                None => break,
                Some((name, value)) if name.eq_ignore_ascii_case("content-length") => {
                    length = value.trim().parse().unwrap_or(0);
                }
                Some(_) => {}
            }
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body)?;
        let mut parts = request_line.split(' ');
        let (method, path) = (parts.next().unwrap_or(""), parts.next().unwrap_or(""));
        if flaw == "deaf" {
            continue;
        }
        let mut store = store.lock().unwrap_or_else(PoisonError::into_inner);
        let response = store.respond(flaw, method, path, &body).to_string();
        drop(store);
        let length = response.len();
        write!(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{response}"
        )?;
    }
}

/// A second of load for one server.
const LOAD: &str = "cluster: {servers: 1}
traffic: [{at: 0s, for: 1s, load: {clients: 4, rate: 200/s}}]
";

/// Runs a plan against stores with this bug. Returns each check's outcome and the exit code. `rest` is the part of the
/// plan after the system description.
fn outcomes(workload: &str, flaw: &str, rest: &str) -> (BTreeMap<String, String>, i32) {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    let own = std::env::current_exe().expect("this program");
    let plan = format!(
        "version: 1
workload: {workload}
system:
  name: store
  servers:
    start: \"'{}' {ROLE_FLAG} store\"
    env: {{{FLAW}: \"{flaw}\"}}
    ready: {{tcp: 7000}}
  clients: {{speaks: http, port: 7000, read: \"GET /{{key}}\", write: \"PUT /{{key}} {{value}}\",
            append: \"POST /log {{value}}\", enqueue: \"POST /queue {{value}}\", dequeue: \"GET /queue\"}}
  workloads: [register, log, queue]
{rest}",
        own.display()
    );
    let plan = match workload {
        "log" => plan.replace("GET /{key}", "GET /log"),
        _ => plan,
    };
    let plan = workdir.write_file("store.yaml", &plan);
    let out = workdir.run(&["run", plan.to_str().expect("a path"), "--report", "json"]);
    let result: Json = serde_json::from_str(&out.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}\n{}", out.stdout, out.stderr));
    let text = |value: &Json| value.as_str().expect("a text").to_owned();
    let checks = result["checks"].as_array().expect("checks").iter();
    let outcomes = checks.map(|check| (text(&check["property"]), text(&check["outcome"])));
    (outcomes.collect(), out.code())
}

/// The checks that fail in a one-second run, and the exit code.
fn violated(workload: &str, flaw: &str) -> (Vec<String>, i32) {
    let (outcomes, code) = outcomes(workload, flaw, LOAD);
    let violated = outcomes
        .into_iter()
        .filter(|(_, found)| found == "violated");
    (violated.map(|(name, _)| name).collect(), code)
}

#[apply(fast!)]
fn correct_store_passes() {
    for workload in ["log", "register", "queue"] {
        let found = violated(workload, "");
        assert_eq!(found, (Vec::new(), 0), "{workload}");
    }
}

#[apply(slow!)]
fn each_log_bug_fails_its_check() {
    for flaw in ["lost", "doubled", "reordered", "invented"] {
        let (names, code) = violated("log", flaw);
        assert!(names.iter().any(|name| name == flaw), "{flaw}: {names:?}");
        assert_eq!(code, 1);
    }
}

#[apply(fast!)]
fn stale_reads_are_found() {
    let (names, code) = violated("register", "stale");
    assert!(names.contains(&"linearizable".to_owned()), "{names:?}");
    assert_eq!(code, 1);
}

/// The store keeps everything in memory. Later writes to the same keys must not hide the loss.
#[apply(fast!)]
fn writes_forgotten_in_a_kill_are_lost() {
    let rest = "claims: durable
cluster: {servers: 1}
traffic: [{at: 0s, for: 1500ms, load: {clients: 4, rate: 200/s, keys: 2, mix: {read: 1, write: 1}}}]
faults: [{at: 700ms, kill: s1, restart_after: 50ms}]
settle: 2s
";
    let (outcomes, code) = outcomes("register", "", rest);
    assert_eq!(
        (outcomes["lost"].as_str(), code),
        ("violated", 1),
        "{outcomes:?}"
    );
}

/// s1 cannot restart, and s2 accepts connections but never responds.
#[apply(slow!)]
fn final_reads_tolerate_unresponsive_servers() {
    let rest = "  only:
    s1: {restart: \"sh -c 'exit 1'\"}
    s2: {env: {STORE_FLAW: deaf}}
claims: durable
cluster: {servers: 3, clients: {ann: s3}}
traffic: [{at: 0s, as: ann, append: 7}, {at: 500ms, as: ann, append: 8}]
faults: [{at: 200ms, kill: s1}]
probe: false
settle: 1s
";
    let (outcomes, _) = outcomes("log", "", rest);
    assert_eq!(outcomes["lost"], "holds", "{outcomes:?}");
}
