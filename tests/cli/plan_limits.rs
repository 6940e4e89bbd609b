//! A plan that would exhaust memory is refused at the line that exceeds a limit.

use crate::support::{Workdir, wait_for_exit};

/// Asserts that the command, with 4 GB of memory, refuses the plan at this line. `rest` begins in line 3.
#[track_caller]
fn assert_refused(command: &str, rest: &str, line: usize, message: &str) {
    let workdir = Workdir::new();
    let plan = format!("version: 1\ncluster: {{servers: 9, clients: [ann]}}\n{rest}\n");
    workdir.write_file("big.yaml", &plan);
    let mut shell = workdir.shell(&format!("ulimit -v 4000000; paxosctl {command} big.yaml"));
    let output = wait_for_exit(shell.spawn().expect("sh starts"));
    let errors = &output.expect_code(2).stderr;
    for expected in [message, &format!("--> big.yaml:{line}")] {
        assert!(errors.contains(expected), "no `{expected}` in {errors}");
    }
    assert_eq!(errors.matches("-->").count(), 1, "{errors}");
    for key in ["burst", "bytes"] {
        let is_named = errors.contains(&format!("`{key}`"));
        assert!(!is_named || rest.contains(key), "{errors}");
    }
}

fn list(key: &str, item: &str, count: usize) -> String {
    format!("{key}:\n{}", format!("  - {{{item}}}\n").repeat(count))
}

#[apply(fast!)]
fn sums_of_traffic_are_limited() {
    let repeated = "at: 1s, every: 1s, times: 10000, as: ann, say: x";
    let long = repeated.to_owned() + &"x".repeat(16_000);
    let load = |lasts: &str, keys: &str| format!("at: 0s, for: {lasts}, load: {{{keys}}}");
    for (item, count, line, message) in [
        (repeated.to_owned(), 1000, 24, "200,000 traffic items"),
        (long, 20, 4, "64,000,000 bytes"),
        (
            repeated.replace("every: 1s", "every: 1h"),
            1,
            4,
            "more than 24h",
        ),
        (
            load(
                "1s",
                "clients: 1, rate: 1/s, burst: {of: 100000, every: 1ms}",
            ),
            1,
            4,
            "the loads reach",
        ),
        (
            load("1s", "clients: 1, rate: 400000/s"),
            3,
            6,
            "1200000 operations a second",
        ),
        (
            load("1h", "clients: 1, rate: 10000/s"),
            5,
            6,
            "100,000,000 operations",
        ),
        (
            load("1s", "clients: 10000, rate: 1/s"),
            20,
            14,
            "100,000 clients",
        ),
        (
            load("1s", "clients: 1, rate: 1/s"),
            10_000,
            10_003,
            "10,000 named clients",
        ),
    ] {
        assert_refused("validate", &list("traffic", &item, count), line, message);
    }
}

#[apply(fast!)]
fn scripts_are_limited() {
    let scripts = "  - at: 1s\n    script: |\n      00:01 ann: x\n".repeat(2000);
    assert_refused(
        "validate",
        &format!("traffic:\n{scripts}"),
        3005,
        "1,000 scripts",
    );
    let lines = "  00:01 ann: x\n".repeat(200_001);
    assert_refused(
        "validate",
        &format!("script: |\n{lines}"),
        200_004,
        "200,000 traffic items",
    );
}

#[apply(fast!)]
fn sums_of_faults_are_limited() {
    for (item, count, line, message) in [
        (
            "at: 1s, every: 1s, times: 10000, for: 1ms, pause: s1",
            1000,
            15,
            "100,000 firings",
        ),
        (
            "at: 1s, for: 9000s, random: {pick: [pause], every: 1s}",
            1000,
            16,
            "100,000 firings",
        ),
        (
            "at: 1s, every: 1s, times: 10000, for: 1ms, drop: {link: all <-> all}",
            3,
            5,
            "4,000,000 link",
        ),
        (
            "at: 1s, every: 1s, for: 1ms, pause: s1",
            1,
            5,
            "would fire 35999 times",
        ),
    ] {
        let faults = list("faults", item, count);
        let plan = format!("traffic: [{{at: 10h, as: ann, say: x}}]\n{faults}");
        assert_refused("run --dry-run", &plan, line, message);
    }
}

#[apply(fast!)]
fn a_simulation_must_fit_into_memory() {
    for (options, lasts, load) in [
        ("", "20s", "clients: 1, rate: 1000000/s"),
        ("", "60s", "clients: 1, rate: 1000/s, bytes: 16KiB"),
        ("", "24h", "clients: 64"),
        ("--time-scale 100", "60s", "clients: 1, rate: 5000/s"),
    ] {
        let traffic = list(
            "traffic",
            &format!("at: 0s, for: {lasts}, load: {{{load}}}"),
            1,
        );
        assert_refused(&format!("run --sim {options}"), &traffic, 4, "GB of memory");
    }
}

#[apply(fast!)]
fn a_value_that_is_too_small_is_not_rounded() {
    for (item, message) in [
        ("at: 0.4us, as: ann, say: x", "is too short"),
        (
            "at: 0s, for: 1s, load: {clients: 1, burst: {of: 1, every: 500us}}",
            "milliseconds",
        ),
        (
            "at: 0s, for: 1s, load: {clients: 1, burst: {of: 1, every: 1.5ms}}",
            "milliseconds",
        ),
    ] {
        assert_refused("validate", &list("traffic", item, 1), 4, message);
    }
    let rare = "traffic: [{at: 2s, as: ann, say: x}]
faults: [{at: 1s, for: 1s, drop: {link: s1 -> s2, probability: 0.00001%}}]";
    assert_refused("validate", rare, 4, "is too small");
}

#[apply(fast!)]
fn long_plans_within_the_limits_are_valid() {
    let workdir = Workdir::new();
    let plan = "version: 1
system: etcd
cluster: {servers: 5}
traffic:
  - {at: 0s, for: 24h, load: {clients: 64, rate: 1000/s}}
  - {at: 0s, for: 1s, load: {clients: 10000, rate: 999000/s}}
  - {at: 1s, for: 1s, load: {clients: 10000, rate: 999000/s}}
  - {at: 0s, every: 10s, times: 8641, as: ann, write: {x: 1}}
faults:
  - {at: 5s, every: 10s, for: 1s, partition: halves}
  - {at: 1s, for: 23h, random: {every: 10s..30s}}
";
    workdir.write_file("soak.yaml", plan);
    workdir.run(&["validate", "soak.yaml"]).expect_code(0);
}
