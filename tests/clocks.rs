//! Clocks of described systems that a plan sets wrong, or somebody by hand.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::Value as Json;

use crate::harness::{Need, require};
use crate::support::{Output, Place};

/// Its servers do nothing; `exec` asks for the time there.
const TELLER: &str = r#"
version: 1
name: teller
servers:
  start: "sh -c 'echo ready; exec sleep 1000'"
  ready: {prints: ready}
clients: {run: "true"}
"#;

/// A place with `teller.yaml`, whose cluster is taken down with it.
struct Teller(Place);

impl Drop for Teller {
    fn drop(&mut self) {
        self.0.run(&["down", "--all"]);
    }
}

impl Teller {
    fn new() -> Teller {
        require(&[Need::Hosts]);
        let place = Place::new();
        place.file("teller.yaml", TELLER);
        Teller(place)
    }

    #[track_caller]
    fn run(&self, line: &str) -> Output {
        let done = self.0.run(&line.split(' ').collect::<Vec<_>>());
        done.expect_code(0);
        done
    }

    /// How many hours a server's clock is ahead of that of another one.
    #[track_caller]
    fn hours_ahead(&self, server: &str, of: &str) -> i64 {
        let time = |server: &str| -> i64 {
            let said = self.run(&format!("exec {server} -- date +%s")).stdout;
            said.trim().parse().expect("a number")
        };
        let (one, other) = (time(server), time(of));
        (one - other + 1800).div_euclid(3600)
    }
}

#[apply(fast!)]
fn clocks_are_set_by_hand_and_outlive_their_servers() {
    let teller = Teller::new();
    teller.run("up teller.yaml -d");
    assert_eq!(teller.hours_ahead("s2", "s1"), 0);
    let told = teller.run("clock s2 --jump +3h").stderr;
    assert!(told.contains("clock jumped by +10800 s"), "{told}");
    assert_eq!(teller.hours_ahead("s2", "s1"), 3);
    teller.run("restart s2");
    assert_eq!(teller.hours_ahead("s2", "s1"), 3);
    teller.run("clock s2 --jump -4h");
    assert_eq!(teller.hours_ahead("s2", "s1"), -1);
    let shown = teller.run("ps").stdout;
    assert!(shown.contains("clock s2 jump +10800s"), "{shown}");
    teller.run("heal");
    assert_eq!(teller.hours_ahead("s2", "s1"), 0);
}

/// Its store tells when each element came, by its clock.
const PLAN: &str = r#"
version: 1
system:
  servers:
    start: "paxosctl serve {ip}:7000 python3 -S {here}/set.py"
    ready: {tcp: 7000}
  clients: {speaks: lines}
  workloads: [set]
cluster: {servers: 1, clocks: {s1: -2h}}
traffic: [{at: 0s, for: 2s, load: {clients: 1, rate: 50/s, mix: {add: 1}}}]
faults: [{at: 500ms, for: 500ms, clock: {node: s1, jump: +5h}}]
"#;

#[apply(slow!)]
fn a_plan_sets_clocks_from_the_beginning_and_by_faults() {
    let teller = Teller::new();
    teller.0.file("plan.yaml", PLAN);
    require(&[Need::Python]);
    teller.0.file("set.py", include_str!("support/set.py"));
    let done = teller.run("run plan.yaml --report json");
    let result: Json = serde_json::from_str(&done.stdout).expect("JSON");
    let fault = &result["faults"][0];
    assert_eq!(fault["effect"], "s1: clock jumped by +18000 s", "{fault}");
    let said = teller
        .0
        .path()
        .join(".paxosctl/runs/latest/nodes/s1/output.log");
    let said = std::fs::read_to_string(said).expect("text");
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("a time");
    let times = said.lines().filter_map(|line| line.parse::<i64>().ok());
    let mut hours: Vec<i64> = times
        .map(|time| (time - now.as_secs() as i64 + 1800).div_euclid(3600))
        .collect();
    hours.dedup();
    assert_eq!(hours, [-2, 3, -2], "{said}");
}
