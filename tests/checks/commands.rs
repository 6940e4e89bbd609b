//! A description's own commands as setup, load and checks, and Antithesis's test templates, on a counter in Redis.

use serde_json::Value;

use crate::harness::{Need, require};
use crate::support::images::{Layer, TestImage};
use crate::support::{Output, Workdir, assert_no_processes};

pub(super) const DURABLE: &str = "--appendonly yes --appendfsync always";
/// A kill then loses the counter.
pub(super) const VOLATILE: &str = "--appendonly no";
pub(super) const KILL: &str = "faults: [{at: 1s, kill: s1, restart_after: 300ms}]";

const DENSE: &str = "traffic: [{at: 0s, for: 2s, load: {clients: 2, rate: 60/s}}]";

const INCREMENT: &str = "#!/bin/sh\nredis-cli -e -h \"$HOST\" incr n && echo >>confirmed\n";
const COUNTED: &str = r#"#!/bin/sh
n=$(redis-cli -e -h "$HOST" get n) || exit 2
[ "${n:-0}" -ge "$(wc -l <confirmed)" ] && exit
echo '<testsuite><testcase name="fine"/><testcase name="test_count"><failure/></testcase></testsuite>' >report.xml
echo "the counter is only $n"
exit 1
"#;
pub(super) const LOAD: &str = "load: {run: ./increment, env: {HOST: '{s1.ip}'}}";
pub(super) const CHECK: &str = "checks: {counted: {run: ./counted, env: {HOST: '{s1.ip}'}}}";

pub(super) fn fixture() -> Workdir {
    let programs = ["redis-server", "redis-cli"].map(Need::Program);
    require(&[Need::Hosts]);
    require(&programs);
    let workdir = Workdir::new();
    workdir.write_script("increment", INCREMENT);
    workdir.write_script("counted", COUNTED);
    workdir
}

/// Runs two seconds of load against a server with these options. `keys` go into the description, and `rest` into the plan.
pub(super) fn run(workdir: &Workdir, options: &str, keys: &[&str], rest: &str) -> Output {
    let start = format!("redis-server --protected-mode no --save '' {options}");
    let servers = format!("servers: {{count: 1, start: \"{start}\", ready: {{tcp: 6379}}}}");
    run_description(workdir, &format!("{servers}\n{}", keys.join("\n")), rest)
}

pub(super) fn run_description(workdir: &Workdir, description: &str, rest: &str) -> Output {
    workdir.write_file("app.yaml", &format!("version: 1\n{description}\n"));
    let usual = "traffic: [{at: 0s, for: 2s, load: {clients: 2, rate: 10/s}}]";
    let traffic = if rest.contains("traffic:") { "" } else { usual };
    let settle = if rest.contains("settle:") {
        ""
    } else {
        "settle: 2s"
    };
    let plan = format!("version: 1\nsystem: app.yaml\n{settle}\n{traffic}\n{rest}\n");
    workdir.write_file("test.yaml", &plan);
    workdir.run(&["run", "test.yaml", "--report=json"])
}

/// The check with this name in a run's result.
#[track_caller]
pub(super) fn check(output: &Output, name: &str) -> Value {
    let result = output.json();
    let mut checks = result["checks"].as_array().expect("checks").iter();
    let found = checks.find(|check| check["property"] == name);
    found.expect(&output.stdout).clone()
}

#[track_caller]
pub(super) fn assert_inconclusive(output: &Output, text: &str) {
    output.expect_code(4);
    assert!(output.stdout.contains(text), "{}", output.stdout);
}

#[apply(slow!)]
fn a_check_passes_on_a_durable_server() {
    let workdir = fixture();
    let setup = "setup: [\"sh -c 'echo >confirmed'\", \"redis-cli -h {s1.ip} set n 1\"]";
    let output = run(&workdir, DURABLE, &[setup, LOAD, CHECK], KILL);
    output.expect_code(0);
    assert_eq!(check(&output, "counted")["outcome"], "holds");
    assert_no_processes(&workdir);
}

#[apply(simulated!)]
fn a_failing_check_is_retried_and_names_its_tests() {
    let output = run(&fixture(), VOLATILE, &[LOAD, CHECK], KILL);
    let counted = check(output.expect_code(1), "counted");
    let message = counted["violations"][0]["message"].as_str().expect("text");
    for part in ["attempts", "failed test: test_count", "the counter is only"] {
        assert!(message.contains(part), "{message}");
    }
    assert!(!message.contains("fine"), "{message}");
}

#[apply(simulated!)]
fn a_check_that_recovers_within_settle_passes() {
    let late = "checks: \"sh -c 'echo >>attempts; [ $(wc -l <attempts) -ge 3 ]'\"";
    let output = run(&fixture(), DURABLE, &[LOAD, late], "");
    let result = &output.expect_code(0).stdout;
    assert!(result.contains("after 2 failed attempts"), "{result}");
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_check_during_the_faults_violates_only_with_its_codes() {
    let workdir = fixture();
    let during =
        "checks: {counted: {run: ./counted, env: {HOST: '{s1.ip}'}, during: true, violates: [1]}}";
    let outage = "faults: [{at: 500ms, kill: s1, restart_after: 1s}]";
    let load = "load: \"redis-cli -e -h {s1.ip} ping\"";
    let setup = "setup: \"touch confirmed\"";
    let output = run(&workdir, DURABLE, &[setup, load, during], outage);
    let counted = check(output.expect_code(0), "counted").to_string();
    assert!(counted.contains("exit 2"), "{counted}");
    run(&workdir, VOLATILE, &[setup, LOAD, during], outage).expect_code(1);
}

#[apply(simulated!)]
fn a_load_that_does_not_come_back_violates_settled() {
    let setup = "setup: \"redis-cli -h {s1.ip} set schema 1\"";
    let load = "load: \"redis-cli -e -h {s1.ip} rename schema schema\"";
    let output = run(&fixture(), VOLATILE, &[setup, load, "checks: 'true'"], KILL);
    let settled = check(output.expect_code(1), "settled").to_string();
    assert!(settled.contains("no such key"), "{settled}");
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_load_that_keeps_failing_more_often_violates_settled() {
    let setup = "setup: \"redis-cli -h {s1.ip} set schema 1\"";
    let script = "#!/bin/sh\nkey=$(($(redis-cli -h $1 incr n) % 4)); [ $key = 0 ] || redis-cli -e -h $1 rename schema schema\n";
    let workdir = fixture();
    workdir.write_script("alternate", script);
    let keys = [setup, "load: ./alternate {s1.ip}", "checks: 'true'"];
    let rest = format!("{DENSE}\n{KILL}");
    run(&workdir, DURABLE, &keys, &rest).expect_code(0);
    let output = run(&workdir, VOLATILE, &keys, &rest);
    let settled = check(output.expect_code(1), "settled").to_string();
    assert!(settled.contains("ended in errors"), "{settled}");
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_long_load_is_restarted_and_must_be_answered_after_the_heal() {
    let workdir = fixture();
    let long = "load: {run: \"redis-cli -h {s1.ip} -r -1 -i 0.1 incr n\", long: true}";
    let output = run(&workdir, DURABLE, &[long, "checks: 'true'"], KILL);
    let traffic = check(output.expect_code(0), "traffic").to_string();
    assert!(traffic.contains("answered the commands"), "{traffic}");

    let brief = "load: {run: \"redis-cli -h {s1.ip} ping\", long: true}";
    let output = run(&workdir, DURABLE, &[brief, "checks: 'true'"], KILL);
    assert_inconclusive(&output, "before the last heal");

    let failing = "load: {run: \"redis-cli -e -h {s1.ip} rename absent a\", long: true}";
    let output = run(&workdir, DURABLE, &[failing, "checks: 'true'"], KILL);
    assert_inconclusive(&output, "kept failing");
    let strict = "load: \"sh -c 'timeout {seconds} redis-cli -h {s1.ip} -r -1 -i 0.1 ping'\"";
    run(&workdir, DURABLE, &[strict, "checks: 'true'"], KILL).expect_code(0);
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_working_command_does_not_hide_the_outage_of_another() {
    let load =
        "load: {read: 'redis-cli -e -h {s1.ip} get n', write: 'redis-cli -e -h {s1.ip} incr n'}";
    let action =
        |name, limit| format!("{name}: 'redis-cli -h {{ip}} config set maxmemory {limit}'");
    let actions = format!("do: {{{}, {}}}", action("fill", 1), action("free", 0));
    let rest = "faults: [{at: 200ms, do: {fill: s1}}, {at: 1800ms, do: {free: s1}}]
expect: {unavailable: {max: 500ms}}";
    let output = run(
        &fixture(),
        DURABLE,
        &[load, &actions, "checks: 'true'"],
        &format!("{DENSE}\n{rest}"),
    );
    let result = &output.expect_code(1).stdout;
    assert!(result.contains("command write did not succeed"), "{result}");
}

#[apply(simulated!)]
fn a_slow_command_is_no_outage() {
    let load = "load: \"sh -c 'sleep 0.8; redis-cli -e -h {s1.ip} incr n'\"";
    let limit = "expect: {unavailable: {max: 500ms}}";
    run(&fixture(), DURABLE, &[load, "checks: 'true'"], limit).expect_code(0);
}

#[apply(simulated!)]
fn no_run_passes_vacuously() {
    let workdir = fixture();
    for (keys, reason) in [
        (["load: 'true'", "checks: 'true'"], "sent nothing"),
        (["load: 'false'", "checks: 'true'"], "never succeeded"),
        ([LOAD, ""], "no-checks"),
        (
            [LOAD, "checks: \"sh -c 'missing; true'\""],
            "command-not-started",
        ),
        ([LOAD, "checks: sh -c missing"], "command-not-started"),
        (
            [LOAD, "checks: {run: sleep 9, timeout: 1s}"],
            "command-undecided",
        ),
    ] {
        assert_inconclusive(&run(&workdir, DURABLE, &keys, ""), reason);
    }
    let output = run(&workdir, DURABLE, &["setup: 'false'", LOAD, CHECK], "");
    let text = output.expect_code(3).stdout.clone() + &output.stderr;
    assert!(text.contains("fault of the test"), "{text}");
}

const TEMPLATES: &str = "templates: {from: ./templates, env: {HOST: '{s1.ip}'}}";

pub(super) fn write_template(workdir: &Workdir, commands: &[(&str, &str)]) {
    for (name, line) in commands {
        let script = format!("#!/bin/sh\n{line}\n");
        workdir.write_script(&format!("templates/basic/{name}"), &script);
    }
}

#[apply(simulated!)]
fn a_template_follows_the_order_of_its_prefixes() {
    let workdir = fixture();
    let driver =
        "[ -e first ] && [ ! -e serial ] || exit 1; redis-cli -h $HOST ping; [ ! -e serial ]";
    let serial = "touch serial; sleep 0.2; rm serial";
    write_template(
        &workdir,
        &[
            ("first_mark", "touch first"),
            ("parallel_driver_ping", driver),
            ("serial_driver_alone", serial),
            ("anytime_marked", "[ -e first ]"),
            ("finally_mark", "touch finally"),
            ("eventually_marked", "[ -e finally ]"),
            ("helper_unused", "exit 1"),
        ],
    );
    let output = run(&workdir, DURABLE, &[TEMPLATES], KILL);
    output.expect_code(0);
    for name in ["serial_driver_alone", "anytime_marked", "eventually_marked"] {
        assert_eq!(check(&output, name)["outcome"], "holds", "{name}");
    }
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_failing_driver_violates_unless_it_has_stopped_the_faults() {
    let workdir = fixture();
    let ping = "for _ in 1 2 3 4 5; do redis-cli -h $HOST ping || exit; sleep 0.3; done";
    let faults = "faults: [{at: 500ms, kill: s1, restart_after: 500ms}]";
    write_template(&workdir, &[("singleton_driver_ping", ping)]);
    let output = run(&workdir, DURABLE, &[TEMPLATES], faults);
    let driver = check(output.expect_code(1), "singleton_driver_ping");
    assert_eq!(driver["outcome"], "violated");

    let faults = "faults: [{at: 500ms, for: 60s, partition: 'load1 | s1'}]";
    let quiet = format!("redis-cli -h $HOST ping; sleep 1; $ANTITHESIS_STOP_FAULTS 5; {ping}");
    write_template(&workdir, &[("singleton_driver_ping", &quiet)]);
    let output = run(&workdir, DURABLE, &[TEMPLATES], faults);
    assert_eq!(check(&output, "singleton_driver_ping")["outcome"], "holds");
}

#[apply(simulated!)]
fn a_template_may_be_the_whole_system() {
    require(&[Need::Disks]);
    let workdir = Workdir::new();
    let faults = "faults: [{at: 1s, power_off: s1, restart_after: 200ms}]";
    for (sync, code) in [("sync log .", 0), ("true", 1)] {
        let append = format!("echo >>log; {sync}; echo >>$SHARED/confirmed; sleep 0.1");
        let count = "[ $(wc -l <log) -ge $(wc -l <$SHARED/confirmed) ]";
        let commands = [
            ("parallel_driver_log", &*append),
            ("eventually_count", count),
        ];
        write_template(&workdir, &commands);
        let description = "templates: {from: ./templates, env: {SHARED: '{shared}'}}";
        run_description(&workdir, description, faults).expect_code(code);
    }
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_template_passes_only_on_evidence_from_after_the_faults() {
    require(&[Need::Disks]);
    let run_alone = |commands: &[(&str, &str)], faults: &str| {
        let workdir = Workdir::new();
        write_template(&workdir, commands);
        run_description(&workdir, "templates: ./templates", faults)
    };
    let output = run_alone(&[("singleton_driver_early", "true")], KILL);
    assert_inconclusive(&output, "before the last heal");

    // A fault excuses only the failures that it can have caused.
    run_alone(&[("parallel_driver_killed", "kill -9 $$")], "").expect_code(1);
    let faults = "faults: [{at: 300ms, for: 300ms, fail_write: s1}]";
    let driver = "sleep 0.2; echo >>log || exit; [ $(wc -l <log) -lt $LIMIT ]";
    for (limit, code) in [("999", 0), ("10", 1)] {
        let driver = driver.replace("$LIMIT", limit);
        run_alone(&[("parallel_driver_log", &driver)], faults).expect_code(code);
    }
}

#[apply(slow!)]
fn templates_run_in_their_containers_after_the_setup_signal() {
    let workdir = fixture();
    let signal = r#"{"antithesis_setup": {"status": "complete"}}"#;
    let idle = format!(
        "#!/bin/sh\nsleep 1; touch /ready; echo '{signal}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl; exec sleep 999\n"
    );
    let driver = "#!/bin/sh\n[ -e /ready ] && [ ! -e /usr/lib/libvoidstar.so ] || exit; redis-cli -h db incr n; true\n";
    let layer = Layer::new()
        .program("idle", idle)
        .file("usr/lib/libvoidstar.so", "")
        .program("opt/antithesis/test/v1/basic/parallel_driver_add", driver);
    let (server, client) = (TestImage::redis(), TestImage::redis().layer(layer));
    server.save(&workdir.path().join("db.tar"));
    client.save(&workdir.path().join("client.tar"));
    let compose = "services:
  db: {image: ./db.tar, command: redis-server --protected-mode no}
  client: {image: ./client.tar, command: /idle}
";
    workdir.write_file("compose.yaml", compose);
    let description = "compose: compose.yaml\nservers: db\ntemplates: images";
    let output = run_description(&workdir, description, KILL);
    let driver = check(output.expect_code(0), "parallel_driver_add");
    assert_eq!(driver["outcome"], "holds");

    // A container that only waits for its commands opens no port.
    let description = "servers: {count: 1, image: ./client.tar, start: /idle}\ntemplates: images";
    run_description(&workdir, description, "").expect_code(0);
}
