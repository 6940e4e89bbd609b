//! The observed calls against the counts of the tools that make them.

use paxosctl_engine::saved::record::{CallLog, CallOutcome};
use serde_json::Value;

use crate::harness::{Need, require};
use crate::support::Workdir;

const REDIS: &str = "servers: {count: 1, start: \"redis-server --protected-mode no --save ''\", ready: {tcp: 6379}}";
const BAD_LINK: &str = "faults:
  - {at: 100ms, for: 1500ms, drop: {link: 'load1 <-> s1', probability: 3%}}
  - {at: 100ms, for: 1500ms, duplicate: {link: 'load1 <-> s1', probability: 20%}}
  - {at: 100ms, for: 1500ms, reorder: {link: 'load1 <-> s1', within: 5ms, probability: 20%}}";

/// Answers every third request with 503, and sends bodies of several segments.
const WEB: &str = r#"
import http.server, itertools
numbers = itertools.count()
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    def do_GET(self):
        self.send_response(200 if next(numbers) % 3 else 503)
        self.send_header("Content-Length", "5000")
        self.end_headers()
        self.wfile.write(b"x" * 5000)
    def log_message(self, *_):
        pass
http.server.ThreadingHTTPServer(("", 8080), Handler).serve_forever()
"#;

/// A finished run whose load executed a tool once.
struct Run {
    tool_output: String,
    log: CallLog,
    digest: Value,
}

impl Run {
    /// `tool` is a shell command, in which `$1` is the server's address.
    fn new(system: &str, tool: &str, faults: &str, is_simulated: bool) -> Run {
        let workdir = Workdir::new();
        workdir.write_file("web.py", WEB);
        let script = format!("#!/bin/sh\n[ -e tool.txt ] || {{ {tool}; }} >tool.txt 2>&1\n");
        workdir.write_script("load", &script);
        let check = "checks: \"sh -c 'cat tool.txt'\"";
        workdir.write_file(
            "app.yaml",
            &format!("version: 1\n{system}\nload: './load {{s1.ip}}'\n{check}\n"),
        );
        let traffic = "traffic: [{at: 0s, for: 2s, load: {clients: 1, rate: 10/s}}]";
        workdir.write_file(
            "plan.yaml",
            &format!("version: 1\nsystem: app.yaml\nsettle: 20s\n{traffic}\n{faults}\n"),
        );
        let mut arguments = vec!["run", "plan.yaml", "--report=json", "--out=run"];
        arguments.extend(
            is_simulated
                .then_some(["--sim", "--no-shrink"])
                .into_iter()
                .flatten(),
        );
        let result = workdir.run(&arguments).json();
        let read = |path| std::fs::read_to_string(workdir.path().join(path)).expect(path);
        let history = read("run/history.jsonl");
        let end: Value =
            serde_json::from_str(history.lines().last().expect("a line")).expect("JSON");
        Run {
            tool_output: read("run/nodes/load1/output.log"),
            log: serde_json::from_value(end["circumstances"]["calls"].clone()).expect("calls"),
            digest: result["simulation"]["digest"].clone(),
        }
    }

    /// The load's calls with this name and outcome.
    fn count(&self, name: &str, outcome: CallOutcome) -> u64 {
        let calls = self.log.of_load();
        let calls = calls.filter(|(kind, _)| kind.name == name && kind.outcome == outcome);
        calls.map(|(_, batch)| u64::from(batch.count)).sum()
    }

    /// The first number on the tool's line that contains `label`.
    fn reported(&self, label: &str) -> u64 {
        let line = self.tool_output.lines().find(|line| line.contains(label));
        let mut words = line.expect(&self.tool_output).split([' ', '/']);
        words.find_map(|word| word.parse().ok()).expect(label)
    }
}

/// Runs the tool on a healthy and on a bad link, in real time and simulated.
fn in_all_conditions(system: &str, tool: &str, compare: impl Fn(&Run)) {
    for is_simulated in [false, true] {
        for faults in ["", BAD_LINK] {
            compare(&Run::new(system, tool, faults, is_simulated));
        }
    }
}

#[apply(costly!)]
fn pipelined_commands_equal_those_of_redis_benchmark() {
    require(&[Need::Hosts, Need::Program("redis-benchmark")]);
    let tool = "redis-benchmark -h $1 -P 16 -c 4 -n 32000 -d 300 -t set,incr -q; echo counter $(redis-cli -h $1 get counter:__rand_int__)";
    in_all_conditions(REDIS, tool, |run| {
        assert_eq!(run.count("SET", CallOutcome::Succeeded), 32_000);
        assert_eq!(
            run.count("INCR", CallOutcome::Succeeded),
            run.reported("counter")
        );
    });
}

#[apply(costly!)]
fn transactions_and_conflicts_equal_those_of_pgbench() {
    require(&[Need::Hosts, Need::Program("pgbench")]);
    let system = "roles: {db: {use: postgres, count: 1}}\nsetup: 'pgbench -h {s1.ip} -U postgres -i -q postgres'";
    let tool = r"PGOPTIONS='-c default_transaction_isolation=repeatable\ read' pgbench -h $1 -U postgres -n -M prepared -c 3 -t 100 postgres";
    in_all_conditions(system, tool, |run| {
        let commits = run.count(
            "COMMIT after INSERT pgbench_history",
            CallOutcome::Succeeded,
        );
        assert_eq!(commits, run.reported("actually processed"));
        let conflicts = ["accounts", "tellers", "branches"]
            .map(|table| run.count(&format!("UPDATE pgbench_{table}"), CallOutcome::Refused));
        assert_eq!(
            conflicts.iter().sum::<u64>(),
            run.reported("failed transactions")
        );
    });
}

#[apply(costly!)]
fn responses_and_errors_equal_those_of_wrk() {
    const CONNECTIONS: u64 = 4;
    require(&[Need::Hosts, Need::Program("wrk"), Need::Program("python3")]);
    let system = "servers: {count: 1, start: 'python3 {here}/web.py', ready: {tcp: 8080}}";
    let tool = format!("wrk -t1 -c{CONNECTIONS} -d1s http://$1:8080/orders/17");
    in_all_conditions(system, &tool, |run| {
        let errors = run.count("GET /orders/?", CallOutcome::Failed);
        let responses = errors + run.count("GET /orders/?", CallOutcome::Succeeded);
        // wrk does not count the responses that it has not read to their end.
        for (observed, label) in [(responses, "requests in"), (errors, "Non-2xx")] {
            let reported = run.reported(label);
            assert!(
                (reported..=reported + CONNECTIONS).contains(&observed),
                "{label}: {observed} against {reported}"
            );
        }
    });
}

#[apply(costly!)]
fn a_simulation_repeats_its_calls() {
    require(&[Need::Hosts, Need::Program("redis-benchmark")]);
    let tool = "redis-benchmark -h $1 -c 4 -n 3000 -t incr -q";
    let [first, second] = [(); 2].map(|()| Run::new(REDIS, tool, BAD_LINK, true));
    assert!(first.count("INCR", CallOutcome::Succeeded) >= 3000);
    assert_eq!((first.digest, first.log), (second.digest, second.log));
}

#[apply(costly!)]
fn observation_does_not_change_a_schedule() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    let plan = "version: 1\nsystem: redis\ncluster: {servers: 1}\ntraffic: [{at: 0s, for: 500ms, load: {clients: 2, rate: 500/s, bytes: 2000}}]";
    let [plain, observed] = [("plain", ""), ("observed", "observe: [calls]")].map(|(name, key)| {
        workdir.write_file("plan.yaml", &format!("{plan}\n{key}\n"));
        workdir
            .simulate(&format!("plan.yaml --trace --out={name}"))
            .expect_code(0);
        let read =
            |file| std::fs::read_to_string(workdir.path().join(name).join(file)).expect(file);
        assert_eq!(
            read("history.jsonl").contains("\"batches\""),
            !key.is_empty()
        );
        read("calls.txt")
    });
    assert!(plain == observed, "the system calls differ");
}
