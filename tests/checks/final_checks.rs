//! The final checks of a description: their controls, their retries and their JUnit reports, on a list in Redis.

use serde_json::Value;

use crate::harness::{Need, require};
use crate::support::images::TestImage;
use crate::support::{Output, Workdir, assert_no_processes};

const DURABLE: &str = "--appendonly yes --appendfsync always";
/// The plan's kill then loses the list.
const VOLATILE: &str = "--appendonly no";

/// Appends a ticket to the list, and to the file `sold` once that is acknowledged.
const SELL: &str = r#"#!/bin/sh
read ticket </proc/sys/kernel/random/uuid
redis-cli -e -h "$HOST" rpush tickets "$ticket" && echo "$ticket" >>sold
"#;
/// Fails if a ticket in `sold` is not in the list.
const COMPARE: &str = r#"redis-cli -h "$HOST" lrange tickets 0 -1 >listed
touch sold; lost=$(grep -cvxFf listed sold)"#;
const VERDICT: &str = r#"[ "$lost" = 0 ] || { echo "$lost tickets are lost"; exit 1; }"#;
const PROGRESS: &str = r#"echo "checking $(wc -l <sold) tickets""#;
/// Sets `attempt` to the number of the attempt, from a file of the check's own.
const COUNT: &str = "echo >>$0.count; attempt=$(wc -l <$0.count)";

/// A description with Redis, whose setup and checks are shell scripts.
struct Shop {
    workdir: Workdir,
    setup: String,
    /// Further keys of the load.
    load_keys: &'static str,
    checks: Vec<String>,
}

impl Shop {
    fn new() -> Shop {
        require(&[Need::Hosts]);
        require(&["redis-server", "redis-cli"].map(Need::Program));
        let workdir = Workdir::new();
        workdir.write_script("sell", SELL);
        Shop {
            workdir,
            setup: "true".to_owned(),
            load_keys: "",
            checks: Vec::new(),
        }
    }

    fn setup(mut self, script: &str) -> Shop {
        script.clone_into(&mut self.setup);
        self
    }

    /// `keys` are further keys of the check.
    fn check(mut self, name: &str, keys: &str, script: &str) -> Shop {
        let script = script.replace("$0.count", &format!("{name}.count"));
        self.workdir
            .write_script(name, &format!("#!/bin/sh\n{script}\n"));
        self.checks.push(format!(
            "  {name}: {{run: ./{name}, env: {{HOST: '{{s1.ip}}'}}, {keys}}}"
        ));
        self
    }

    fn run(&self, options: &str) -> Output {
        self.workdir
            .write_script("prepare", &format!("#!/bin/sh\n{}\n", self.setup));
        let description = format!(
            "version: 1
servers: {{count: 1, start: \"redis-server --protected-mode no --save '' {options}\", ready: {{tcp: 6379}}}}
setup: ./prepare
load: {{run: ./sell, env: {{HOST: '{{s1.ip}}'}}, {}}}
checks:\n{}\n",
            self.load_keys,
            self.checks.join("\n")
        );
        self.workdir.write_file("shop.yaml", &description);
        let plan = "version: 1\nsystem: shop.yaml\nsettle: 2s
traffic: [{at: 0s, for: 2s, load: {clients: 1, rate: 10/s}}]
faults: [{at: 1s, kill: s1, restart_after: 200ms}]\n";
        self.workdir.write_file("test.yaml", plan);
        let output = self
            .workdir
            .run(&["run", "test.yaml", "--seed=1", "--report=json"]);
        assert_no_processes(&self.workdir);
        output
    }
}

#[track_caller]
fn result(output: &Output, name: &str) -> Value {
    let result = output.json();
    let mut checks = result["checks"].as_array().expect("checks").iter();
    checks
        .find(|check| check["property"] == name)
        .expect(&output.stdout)
        .clone()
}

/// Asserts that the result of each named check contains its text: an outcome, a reason's code or a part of a message.
#[track_caller]
fn assert_results(output: &Output, expected: &[(&str, &str)]) {
    for (name, text) in expected {
        let result = result(output, name).to_string();
        assert!(result.contains(text), "no `{text}` in {result}");
    }
}

const HOLDS: &str = r#""outcome":"holds""#;
const VIOLATED: &str = r#""outcome":"violated""#;
const INDEPENDENT: &str = "command-independent";
const UNDECIDED: &str = "command-undecided";

#[apply(simulated!)]
fn a_check_that_fails_without_the_run_is_a_fault_of_the_test() {
    let broken =
        "echo \"no driver in $(pwd -P), $(pwd -P | tr -c / x), after $(date +%N) ns\"; exit 1";
    let output = Shop::new()
        .setup("echo old >version.txt")
        .check("driver", "retry: false", broken)
        .check("address", "retry: false", "redis-cli -e -h localhost ping")
        .check(
            "version",
            "retry: false",
            "grep -v new version.txt && exit 1",
        )
        .check("random", "retry: false", "mktemp; exit 1")
        .check("leftover", "", &format!("mkdir scratch; {broken}"))
        .check("early", "during: true, violates: [1]", broken)
        .check(
            "count",
            "retry: false",
            &format!("{PROGRESS}; set -u; : $URL"),
        )
        .run(DURABLE);
    let names = [
        "driver", "address", "version", "random", "leftover", "early", "count",
    ];
    assert_results(
        output.expect_code(4),
        &names.map(|name| (name, INDEPENDENT)),
    );
    assert_results(
        &output,
        &[
            ("driver", "a fault of the test"),
            ("driver", "no driver in"),
        ],
    );
}

#[apply(slow!)]
fn a_check_in_an_image_has_a_control() {
    let keys = "image: ./tools.tar, workdir: /, retry: false";
    let shop = Shop::new()
        .check("driver", keys, "echo no driver; exit 1")
        .check("files", keys, "test ! -s sold || { echo wrong; exit 1; }");
    TestImage::redis().save(&shop.workdir.path().join("tools.tar"));
    assert_results(
        shop.run(DURABLE).expect_code(1),
        &[("driver", INDEPENDENT), ("files", VIOLATED)],
    );
}

#[apply(simulated!)]
fn a_check_that_depends_on_the_run_is_violated() {
    let complain = "|| { echo wrong; exit 1; }";
    let mock = "redis-server --save '' --port 7000 --daemonize yes";
    let checks = [
        (
            "server",
            format!("timeout 1 redis-cli -h $HOST ping 2>&1 | grep -q never {complain}"),
        ),
        (
            "refused",
            format!("timeout 1 redis-cli -e -h $HOST -p 1 ping 2>/dev/null {complain}"),
        ),
        (
            "mock",
            format!("redis-cli -p 7000 ping 2>&1 | grep -q never {complain}"),
        ),
        ("files", format!("test ! -s sold {complain}")),
        (
            "node",
            format!("test ! -e /run/s1/appendonlydir {complain}"),
        ),
        (
            "count",
            format!("{PROGRESS}; [ \"$(cat sold)\" = \"$(head -1 sold)\" -a -e sold ] {complain}"),
        ),
        ("marker", format!("grep -q never sold {complain}")),
        ("silent", "grep -qs never sold".to_owned()),
    ];
    let early = "test ! -s sold || { echo wrong; exit 1; }";
    let mut shop = Shop::new()
        .setup(mock)
        .check("early", "during: true, violates: [1]", early);
    for (name, script) in &checks {
        shop = shop.check(name, "retry: false", script);
    }
    let output = shop.run(DURABLE);
    assert_results(
        output.expect_code(1),
        &checks.map(|(name, _)| (name, VIOLATED)),
    );
    assert_results(&output, &[("early", VIOLATED)]);
}

#[apply(simulated!)]
fn a_check_that_cleans_up_finds_the_loss_again() {
    let shop = Shop::new().check("kept", "", &format!("{COMPARE}; rm sold listed; {VERDICT}"));
    assert_results(
        shop.run(VOLATILE).expect_code(1),
        &[("kept", "tickets are lost")],
    );
    assert_results(
        shop.run(DURABLE).expect_code(0),
        &[("kept", "exit 0 in 1 execution")],
    );
}

#[apply(slow!)]
fn files_beside_the_scripts_are_restored_and_reach_the_control() {
    let beside = r#"cd "$(dirname "$0")""#;
    let report =
        "echo '<testsuite><testcase name=\"a\"><error/></testcase></testsuite>' >report.xml";
    let shop = Shop::new()
        .setup(&format!("{beside}; echo old >version.txt"))
        .check(
            "kept",
            "",
            &format!("{beside}; {COMPARE}; rm sold; {VERDICT}"),
        )
        .check(
            "version",
            "retry: false",
            &format!("{beside}; cat version.txt; {report}"),
        );
    shop.workdir.write_script(
        "sell",
        &SELL.replace("read ticket", &format!("{beside}; read ticket")),
    );
    let expected = [
        ("kept", "tickets are lost"),
        ("kept", VIOLATED),
        ("version", INDEPENDENT),
    ];
    assert_results(shop.run(VOLATILE).expect_code(1), &expected);
}

#[apply(simulated!)]
fn the_files_of_a_failed_attempt_decide_no_verdict() {
    let shop = Shop::new()
        .check(
            "once",
            "",
            &format!("[ -e seen ] && exit; touch seen; {COMPARE}; {VERDICT}"),
        )
        .check(
            "private",
            "",
            &format!("cd /tmp; {COMPARE}; : >sold; {VERDICT}"),
        )
        .check(
            "collector",
            "",
            "redis-cli -h $HOST incr sent >>received; grep -qx 1 received && grep -qx 3 received",
        )
        // The server answers this one correctly from its second attempt on.
        .check(
            "late",
            "",
            "mkdir results && [ $(redis-cli -h $HOST incr asked) -gt 1 ]",
        );
    shop.workdir
        .write_script("sell", &SELL.replace(">>sold", "| tee -a /tmp/sold >>sold"));
    let expected = [
        ("once", "command-flaky"),
        ("collector", HOLDS),
        ("private", VIOLATED),
        ("late", HOLDS),
    ];
    assert_results(shop.run(VOLATILE).expect_code(1), &expected);
}

#[apply(slow!)]
fn a_check_that_empties_a_file_of_its_node_cannot_pass_after_a_failure() {
    let mut shop = Shop::new().check("kept", "in: s1", &format!("{COMPARE}; : >sold; {VERDICT}"));
    shop.load_keys = "in: s1";
    let expected = [("kept", UNDECIDED), ("kept", "was removed or shortened")];
    assert_results(shop.run(VOLATILE).expect_code(4), &expected);
    assert_results(shop.run(DURABLE).expect_code(0), &[("kept", HOLDS)]);
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_check_is_retried_before_the_next_uses_its_files() {
    let export = "n=$(redis-cli -h $HOST incr asked); echo $n >dump; [ $n -gt 1 ]";
    Shop::new()
        .check("export", "", export)
        .check("audit", "retry: false", "[ $(cat dump) -gt 1 ]")
        .run(DURABLE)
        .expect_code(0);
}

#[apply(costly!)]
#[apply(simulated!)]
fn the_retries_of_a_check_that_empties_the_system_decide_nothing() {
    let drain = "n=$(redis-cli -h $HOST llen tickets); redis-cli -h $HOST del tickets";
    for verdict in ["[ $n = 0 ]", "[ $n = -1 ]"] {
        let shop = Shop::new().check("tidy", "", &format!("{drain}; {verdict}"));
        let expected = [("tidy", "check-not-repeatable"), ("tidy", "called `DEL")];
        assert_results(shop.run(DURABLE).expect_code(4), &expected);
    }
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_retry_gets_the_files_of_earlier_checks_back() {
    let shop = Shop::new()
        .check("count", "", &format!("{COMPARE}; echo $lost >lost"))
        .check(
            "report",
            "",
            &format!("lost=$(cat lost) || exit 2; rm lost; {VERDICT}"),
        );
    let expected = [("report", VIOLATED), ("report", "tickets are lost")];
    assert_results(shop.run(VOLATILE).expect_code(1), &expected);
}

#[apply(simulated!)]
fn another_check_cannot_erase_a_failure() {
    let output = Shop::new()
        .check("kept", "", &format!("{COMPARE}; {VERDICT}"))
        .check("tidy", "", ": >sold")
        .run(VOLATILE);
    assert_results(
        output.expect_code(1),
        &[("kept", VIOLATED), ("tidy", HOLDS)],
    );
}

#[apply(simulated!)]
fn a_failure_needs_five_successes_in_a_row() {
    let output = Shop::new()
        .check(
            "late",
            "",
            &format!("{COUNT}; sleep 0.6; [ $attempt -gt 1 ]"),
        )
        .check("flaky", "", &format!("{COUNT}; [ $((attempt % 3)) != 1 ]"))
        .run(DURABLE);
    let expected = [
        ("late", HOLDS),
        ("late", "exit 0 in 5 executions"),
        ("flaky", "command-flaky"),
    ];
    assert_results(output.expect_code(4), &expected);
}

#[apply(simulated!)]
fn a_retry_keeps_what_a_background_process_wrote() {
    // The worker appends to a file of the load while the first attempt runs.
    let worker = "(until [ -e asked ]; do sleep 0.05; done; echo shipped >>sold; touch answered; sleep 999) &";
    let check = "grep -q shipped sold && exit; touch asked; timeout 5 sh -c 'until [ -e answered ]; do sleep 0.05; done'; exit 1";
    Shop::new()
        .setup(worker)
        .check("shipped", "", check)
        .run(DURABLE)
        .expect_code(0);
}

#[apply(simulated!)]
fn a_report_counts_although_the_check_exits_with_zero() {
    let write = |cases: &str| format!("printf '<testsuite>{cases}</testsuite>' >report.xml");
    let passed = r#"<testcase name="opens"/>"#;
    let skipped = r#"<testcase name="refunds"><skipped/></testcase>"#;
    let failed =
        r#"<testcase name="sells"><failure message="\033[31mseat 7 was sold twice"/></testcase>"#;
    let output = Shop::new()
        .check(
            "failed",
            "retry: false",
            &write(&format!("{passed}{failed}")),
        )
        .check("unlisted", "violates: [1]", &write(failed))
        .check("skipped", "", &write(skipped))
        .check("partly", "", &write(&format!("{passed}{skipped}")))
        .check(
            "copied",
            "",
            &format!("{}; touch -d 1999-01-01 report.xml", write(failed)),
        )
        .check("malformed", "", &write("<testcase"))
        .run(DURABLE);
    let expected = [
        ("failed", "failed test: sells: seat 7 was sold twice"),
        ("unlisted", UNDECIDED),
        ("skipped", UNDECIDED),
        ("partly", HOLDS),
        ("copied", HOLDS),
        ("malformed", HOLDS),
    ];
    assert_results(output.expect_code(1), &expected);
    let note = "malformed wrote XML that could not be read as a JUnit report: report.xml";
    assert!(output.stdout.contains(note), "{}", output.stdout);
}
