//! Faults on the leader while a probe still names a former leader that has restarted. Each server is a Redis with a file that
//! names its leader.

use serde_json::{Value as Json, json};

use crate::harness::{Need, require};
use crate::support::Workdir;

/// Each place for a probe in a description, with its target.
const SCOPES: [(&str, &str); 3] = [
    (
        "roles: {data: {count: 2}}\nleader: {run: './probe ARGS'}",
        "leader",
    ),
    (
        "roles: {data: {count: 2, leader: {run: './probe ARGS'}}}",
        "leader of data",
    ),
    (
        "roles: {data: {count: 2}}\nleader: {run: './probe ARGS {key}'}",
        "leader(k0)",
    ),
];

const THREE_SERVERS: (&str, &str) = (
    "roles: {data: {count: 3}}\nleader: {run: './probe ARGS'}",
    "leader",
);

/// Restarts s1, which then runs `on_restart`, and pauses the leader `at` a later time.
fn pause_in(
    (leader, target): (&str, &str),
    probe: &str,
    arguments: &str,
    on_restart: &str,
    writes_at: &str,
    at: &str,
) -> Json {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_script("probe", &format!("#!/bin/sh\n{probe}\n"));
    workdir.write_script(
        "server",
        &format!(
            "#!/bin/sh\nif [ -e leader ]; then {on_restart}\nelse echo s1 >leader; fi\n\
        exec redis-server --protected-mode no --hz 1\n"
        ),
    );
    let leader = leader.replace("ARGS", arguments);
    workdir.write_file(
        "kv.yaml",
        &format!(
            "version: 1\nservers: {{start: ./server, ready: {{tcp: 6379}}}}\n\
            clients: {{speaks: redis}}\nworkloads: [register]\n{leader}\n"
        ),
    );
    workdir.write_file(
            "plan.yaml",
            &format!(
                "version: 1\nsystem: kv.yaml\nsettle: 1s\n\
            traffic:\n\
            - {{at: 0s, for: 3s, load: {{clients: 1, rate: 5/s, keys: 1, mix: {{read: 1}}}}}}\n\
            - {{at: {writes_at}, for: 1s, load: {{clients: 2, rate: 10/s, keys: 1, mix: {{write: 1}}}}}}\n\
            faults:\n\
            - {{at: 400ms, kill: s1, restart_after: 10ms}}\n\
            - {{at: {at}, for: 100ms, pause: '{target}'}}\n"
            ),
        );
    workdir.simulate("plan.yaml --seed=1").json()
}

/// The result of [`pause_in`] for each scope.
fn pause_after_restart(
    probe: &str,
    arguments: &str,
    on_restart: &str,
    writes_at: &str,
    at: &str,
) -> [Json; 3] {
    SCOPES.map(|scope| pause_in(scope, probe, arguments, on_restart, writes_at, at))
}

fn has_caveat(result: &Json) -> bool {
    result["faults"]
        .to_string()
        .contains("s1 was presumed to lead")
}

#[apply(costly!)]
fn a_restarted_leader_must_name_itself_if_leaders_do() {
    // The second probe keeps running. While s1 starts, its outdated file still names it.
    for probe in ["cat $1/leader", "cat $1/leader && sleep 99"] {
        for result in pause_after_restart(
            &format!("sleep 0.1; {probe}"),
            "{dir}",
            "sleep 0.3; rm leader",
            "1300ms",
            "405ms",
        ) {
            let fault = &result["faults"][1];
            assert_eq!(fault["bit"], false, "{probe}");
            assert!(
                fault.to_string().contains("has not named itself"),
                "{fault}"
            );
        }
    }
}

#[apply(costly!)]
fn without_a_write_the_fault_waits_for_the_election() {
    let election = "(sleep 0.5; redis-cli set leader s2) &";
    let ask = "sleep 0.05; redis-cli -h $1 get leader | grep . || echo s1";
    // Only followers answer the first probe, and the second is not run per server.
    for (probe, arguments) in [
        (&*format!("({ask}) | grep -v $2"), "{s1.ip} {name}"),
        (ask, "{s1.ip}"),
    ] {
        for result in pause_after_restart(probe, arguments, election, "2900ms", "405ms") {
            assert_eq!(result["faults"][1]["resolved"], json!(["s2"]), "{probe}");
            assert!(!has_caveat(&result), "{probe}");
        }
    }
}

#[apply(slow!)]
fn a_server_that_is_still_named_is_presumed_to_lead_after_a_write() {
    for result in pause_after_restart("echo s1", "", ":", "1300ms", "2s") {
        let fault = &result["faults"][1];
        assert_eq!(fault["resolved"], json!(["s1"]));
        assert!(has_caveat(&result), "{}", result["faults"]);
    }
}

#[apply(costly!)]
fn a_fault_is_not_postponed_until_a_write() {
    for result in pause_after_restart("echo s1", "", ":", "1300ms", "405ms") {
        let fault = &result["faults"][1];
        assert_eq!(fault["bit"], false);
        assert!(
            fault.to_string().contains("cannot tell whether it led"),
            "{fault}"
        );
    }
}

#[apply(costly!)]
fn an_answer_from_before_the_restart_is_discarded() {
    // The probe's second run reads s1 before the kill, and prints it after s2 has acknowledged a write and s1 is ready.
    let first = "[ -e asked ] || { touch asked; exec echo s2; }";
    let ask = "leader=$(redis-cli -h $1 config get dbfilename | grep -x s2 || echo s1); sleep 1; echo $leader";
    let follow = "sleep 0.4; exec redis-server --protected-mode no --dbfilename s2";
    for banner in [":", "echo asking"] {
        let probe = format!("{first}; {banner}; {ask}");
        for result in pause_after_restart(&probe, "{s1.ip}", follow, "0s", "1300ms") {
            assert_eq!(result["faults"][1]["resolved"], json!(["s2"]), "{banner}");
        }
    }
}

#[apply(costly!)]
fn a_followers_restart_does_not_delay_a_fault_on_the_leader() {
    let result = pause_in(SCOPES[0], "sleep 1; echo s2", "", "sleep 0.4", "0s", "1s");
    let fired_us = result["faults"][1]["fired_at_us"]
        .as_u64()
        .expect("it fired");
    assert!(fired_us < 1_100_000, "{}", result["faults"]);
}

#[apply(costly!)]
fn a_restart_hides_no_change_from_a_probe_that_keeps_running() {
    // Each run takes a second to start. s2 stops leading at 1.2 s, before a second run can answer.
    let probe = "sleep 1; [ -e asked ] || { touch asked; echo s2; sleep 1.2; }; echo -; sleep 99";
    let result = pause_in(SCOPES[0], probe, "", "sleep 0.4", "0s", "1500ms");
    assert_eq!(result["faults"][1]["resolved"], json!([]));
}

#[apply(costly!)]
fn the_start_of_a_new_run_does_not_override_a_newer_vote() {
    // The second run begins at 0.8 s, and would print its outdated view at 1.8 s. The first run is ahead of it.
    let probe = "[ -e elected ] && { sleep 1; echo s3; sleep 99; }; [ -e asked ] && { sleep 1; echo s2; sleep 99; }\n\
        touch asked; sleep 1; echo s2; sleep 1.2; touch elected; echo s3; sleep 99";
    for at in ["1500ms", "2s"] {
        let result = pause_in(THREE_SERVERS, probe, "", "sleep 0.4", "0s", at);
        assert_eq!(result["faults"][1]["resolved"], json!(["s3"]), "{at}");
    }
}

#[apply(costly!)]
fn a_change_to_the_restarted_server_is_confirmed_by_a_later_run() {
    // The first run names s1 from 1.3 s on, between log lines. The second began at 0.8 s, and would still name s2 at 1.8 s.
    let probe = "[ -e elected ] && { sleep 1; echo s1; sleep 99; }; [ -e asked ] && { sleep 1; echo s2; sleep 99; }\n\
        touch asked; sleep 1; echo s2; sleep 1.2; touch elected; while :; do echo asking; sleep 0.1; echo s1; sleep 0.3; done";
    let result = pause_in(SCOPES[0], probe, "", "sleep 0.4", "0s", "1900ms");
    assert_eq!(result["faults"][1]["resolved"], json!(["s1"]));
}

#[apply(costly!)]
fn the_start_of_a_new_run_does_not_restore_a_deposed_leader() {
    // The first run reports an election at 1.2 s. The second began at 0.8 s, and still names s2 at 1.8 s.
    for no_leader in ["-", "null"] {
        let probe = format!(
            "[ -e deposed ] && {{ sleep 1; echo {no_leader}; sleep 99; }}; [ -e asked ] && {{ sleep 1; echo s2; sleep 99; }}\n\
            touch asked; sleep 1; echo s2; sleep 0.5; echo refused >&2; sleep 0.7; touch deposed; echo {no_leader}; sleep 99"
        );
        let result = pause_in(SCOPES[0], &probe, "", "sleep 0.4", "0s", "1900ms");
        assert_eq!(result["faults"][1]["resolved"], json!([]), "{no_leader}");
    }
}

fn is_disputed(result: &Json) -> bool {
    result["checks"].to_string().contains("query disagreed")
}

#[apply(costly!)]
fn no_fault_is_injected_while_the_runs_of_a_probe_disagree() {
    // The first run hangs after its vote. The second begins at 0.8 s, and names s3 from 1.8 s on.
    for (target, election, writes_at, at, expected) in [
        ("leader", "echo none", "0s", "1500ms", json!([])),
        ("leader", "echo none", "0s", "2s", json!(["s3"])),
        ("leader", "echo none", "2s", "1500ms", json!([])),
        ("leader", ":", "0s", "1500ms", json!([])),
        ("leader of data", "echo none", "0s", "1500ms", json!([])),
    ] {
        let probe = format!(
            "[ -e asked ] && {{ {election}; sleep 1; echo s3; sleep 99; }}; touch asked; echo s2; sleep 99"
        );
        let scope = (THREE_SERVERS.0, target);
        let result = pause_in(scope, &probe, "", "sleep 0.4", writes_at, at);
        let case = format!("{target}, {election}, {writes_at}, {at}");
        assert_eq!(result["faults"][1]["resolved"], expected, "{case}");
        assert_eq!(is_disputed(&result), expected == json!([]), "{case}");
    }
}

#[apply(costly!)]
fn quick_restarts_do_not_keep_a_hung_runs_vote() {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    // The first run hangs after its vote. Each further restart ends the second run before it can answer.
    let probe =
        "#!/bin/sh\nsleep 0.5; [ -e asked ] && echo s3 || { touch asked; echo s2; }; sleep 99\n";
    workdir.write_script("probe", probe);
    workdir.write_file(
        "plan.yaml",
        "version: 1\nsettle: 1s\n\
        system: {servers: {start: redis-server --protected-mode no --hz 1, count: 3, ready: {tcp: 6379}}, clients: {speaks: redis}, workloads: [register], leader: {run: ./probe}}\n\
        traffic: [{at: 0s, for: 3s, load: {clients: 1, rate: 5/s, mix: {read: 1}}}]\n\
        faults: [{at: 400ms, every: 400ms, times: 5, kill: s1, restart_after: 10ms}, {at: 1900ms, for: 100ms, pause: leader}]\n",
    );
    let result = workdir.simulate("plan.yaml --seed=1").json();
    assert!(is_disputed(&result), "{}", result["faults"]);
}

#[apply(costly!)]
fn a_hung_run_is_replaced_even_if_leaders_name_themselves() {
    // The first run for each server hangs after its vote.
    let probe = "[ -e asked-$1 ] && echo s3 || { touch asked-$1; echo s2; }; sleep 99";
    let result = pause_in(THREE_SERVERS, probe, "{name}", ":", "0s", "2s");
    assert_eq!(result["faults"][1]["resolved"], json!(["s3"]));
}

#[apply(costly!)]
fn a_run_that_hangs_after_an_error_is_replaced() {
    // The second run begins at 0.8 s, and answers after the first has printed its error.
    let probe = "[ -e asked ] && { sleep 0.5; echo s3; sleep 99; }\n\
        touch asked; echo s2; sleep 1; echo connection lost >&2; sleep 99";
    let result = pause_in(THREE_SERVERS, probe, "", "sleep 0.4", "0s", "2500ms");
    assert_eq!(result["faults"][1]["resolved"], json!(["s3"]));
    assert!(!is_disputed(&result));
}

#[apply(costly!)]
fn a_later_vote_for_the_restarted_server_counts_at_once() {
    // Each run of the probe takes a second to start, and s1 is elected 1.7 s after its restart.
    let probe = "ask() { redis-cli -h $1 get leader | grep .; }\n\
        sleep 1; ask $1 || { echo s2; until ask $1; do sleep 0.1; done; }; sleep 99";
    let election = "(sleep 1.7; redis-cli set leader s1) &";
    let result = pause_in(SCOPES[0], probe, "{s1.ip}", election, "0s", "2400ms");
    let fault = &result["faults"][1];
    assert_eq!(fault["resolved"], json!(["s1"]));
    assert!(
        fault["fired_at_us"].as_u64().unwrap() < 2_500_000,
        "{fault}"
    );
}

#[apply(costly!)]
fn a_probe_that_delays_its_fault_is_reported() {
    let results = pause_after_restart("sleep 0.5; echo s2", "", ":", "1300ms", "1s");
    let is_reported = |result: &Json| {
        result["faults"]
            .to_string()
            .contains("because its target was still unknown")
    };
    // The plain leader is tracked in the background.
    assert_eq!(results.each_ref().map(is_reported), [false, true, true]);
}

#[apply(costly!)]
fn a_lone_server_leads_again_once_its_probe_names_it() {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        "version: 1\nsettle: 1s\n\
        system: {servers: {start: ./server, count: 1, ready: {tcp: 6379}}, clients: {speaks: redis}, workloads: [set], leader: {run: './probe {dir}'}}\n\
        traffic: [{at: 0s, for: 1s, load: {clients: 2, rate: 30/s}}]\n\
        faults: [{at: 400ms, kill: s1, restart_after: 100ms}, {at: 405ms, for: 100ms, pause: leader}]\n",
    );
    // The first server names itself only before its restart. The second probe keeps running.
    for (start, probe, code) in [
        ("rm leader || echo s1 >leader", "cat $1/leader", 4),
        (
            "rm leader || echo s1 >leader",
            "cat $1/leader && sleep 99",
            4,
        ),
        ("echo s1 >leader", "cat $1/leader", 0),
    ] {
        workdir.write_script("probe", &format!("#!/bin/sh\n{probe}\n"));
        workdir.write_script("server", &format!("#!/bin/sh\n{start}\nexec redis-server --protected-mode no --appendonly yes --appendfsync always\n"));
        let result = workdir
            .simulate("plan.yaml --seed=1")
            .expect_code(code)
            .json();
        assert_eq!(result["faults"][1]["bit"], code == 0, "{start}, {probe}");
        assert!(!has_caveat(&result), "{start}, {probe}");
    }
}
