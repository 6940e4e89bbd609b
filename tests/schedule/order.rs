//! The times of steps beside slow shutdowns and operator actions, and the verdicts of such runs.

mod clients;

use serde_json::Value as Json;

use crate::harness::{Need, require};
use crate::support::Workdir;

/// Runs the faults on three unreplicated Redis servers, of which s3 takes 1.5 s to shut down. Clients use only s1.
fn run(faults: &str) -> Json {
    run_with_script(faults, "", "")
}

/// Like [`run`], with scripted operations of the clients ann and bob, and expectations.
fn run_with_script(faults: &str, script: &str, expect: &str) -> Json {
    let cluster = if script.is_empty() {
        ""
    } else {
        "cluster: {clients: [ann, bob]}\n"
    };
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_script(
        "server",
        "#!/bin/sh\n[ $1 = s3 ] && trap 'kill $!; : >exit; date; sleep 1.5; exit' TERM\n\
        redis-server --protected-mode no --appendonly yes --appendfsync always &\nwait; exit 3\n",
    );
    workdir.write_file(
        "plan.yaml",
        &format!(
            "version: 1\nsystem: {{servers: {{start: './server {{name}}', count: 3, ready: {{tcp: 6379}}}}, workloads: [register], \
            clients: {{speaks: redis, own: '{{s1.ip}}:6379'}}, do: {{scan: {{run: echo, safe: any}}, trim: {{run: echo, safe: any}}, quick: echo, brief: sleep 0.2, \
            remove: {{run: sleep 0.3, membership: remove}}, add: {{run: sleep 0.3, membership: add}}, \
            slow: sleep 1.5, quit: redis-cli shutdown, job: {{run: sleep 0.5, retry: true}}}}}}\n\
            traffic: [{{at: 0s, for: 5s, load: {{clients: 1, rate: 5/s, mix: {{write: 1}}}}}}, {script}]\nfaults: [{faults}]\nexpect: {{{expect}}}\n{cluster}"
        ),
    );
    workdir.simulate("plan.yaml --seed=1").json()
}

fn faults_check(result: &Json) -> &Json {
    let mut checks = result["checks"].as_array().expect("a list").iter();
    checks
        .find(|it| it["property"] == "faults-bit")
        .expect("the check")
}

fn time_ms(result: &Json, fault: &str, key: &str) -> u64 {
    let mut rows = result["faults"].as_array().expect("a list").iter();
    let row = rows.find(|it| it["fault"] == fault).expect("the fault");
    row[key].as_u64().expect("a time") / 1000
}

#[apply(costly!)]
fn a_step_waits_for_no_unrelated_shutdown_or_action() {
    for (faults, key, expected_ms) in [
        (
            "{at: 1200ms, kill: s2, restart_after: 100ms}, {at: 1s, stop: s3, restart_after: 2s}",
            "fired_at_us",
            1200,
        ),
        (
            "{at: 800ms, pause: s2, for: 300ms}, {at: 1s, do: {slow: s3}}",
            "healed_at_us",
            1100,
        ),
        (
            "{at: 4s, kill: s2}, {at: 4700ms, stop: s3}",
            "healed_at_us",
            5000,
        ),
    ] {
        let result = run(faults);
        assert_eq!(result["verdict"], "pass", "{result}");
        let late_ms = time_ms(&result, "f1", key) - expected_ms;
        assert!(late_ms < 20, "{result}");
    }
}

#[apply(slow!)]
fn a_trigger_interrupts_the_shutdown_that_fires_it() {
    for fault in [
        "when: {reads_clock: s3, from: 999ms}, pause: s2, for: 100ms",
        "when: {creates: {s3: 'exit'}}, power_off: s3, restart_after: 100ms",
    ] {
        let result = run(&format!(
            "{{{fault}}}, {{at: 1s, stop: s3, restart_after: 2s}}"
        ));
        assert_eq!(faults_check(&result)["outcome"], "holds", "{result}");
        assert!(time_ms(&result, "f1", "fired_at_us") < 1100, "{result}");
        assert!(result["longest_delay"].is_null(), "{result}");
    }
}

#[apply(slow!)]
fn a_kill_that_meets_a_slow_shutdown_deviates_unlike_a_rolling_restart() {
    for (fault, expected, fired_ms) in [
        ("kill", "inconclusive", 1000..1020),
        ("stop", "holds", 1800..1900),
    ] {
        let result = run(&format!(
            "{{at: 300ms, stop: s3, restart_after: 200ms}}, {{at: 1s, {fault}: s2, restart_after: 100ms}}"
        ));
        assert_eq!(faults_check(&result)["outcome"], expected, "{result}");
        assert!(
            fired_ms.contains(&time_ms(&result, "f2", "fired_at_us")),
            "{result}"
        );
    }
}

#[apply(costly!)]
fn an_exit_that_a_prolonged_hold_may_have_caused_is_no_violation() {
    for (action, expected) in [("slow", "inconclusive"), ("brief", "violated")] {
        let result = run(&format!(
            "{{at: 1s, do: {{{action}: s3}}}}, {{when: {{syncs: {{s1: '*'}}, from: 990ms}}, pause: s3, for: 100ms}}, {{at: 4s, do: {{quit: s2}}}}"
        ));
        assert_eq!(result["verdict"], expected, "{result}");
    }
}

#[apply(costly!)]
fn a_triggered_fault_waits_for_a_foreground_action() {
    for (trigger, expected, fired_ms) in [
        ("acked: 4", "holds", 1800..1900),
        ("acked: 4, and: 2s", "holds", 2600..2700),
        ("after: f1", "holds", 1800..1900),
        // These hold their server meanwhile.
        ("syncs: {s1: '*'}, nth: 4", "inconclusive", 1800..1900),
        ("syncs: {s1: '*'}, from: 1s", "inconclusive", 1800..1900),
        ("syncs: {s1: '*'}, from: 2s", "holds", 2000..2300),
    ] {
        let result = run(&format!(
            "{{at: 100ms, do: {{job: s3}}}}, {{at: 300ms, do: {{slow: s3}}}}, {{when: {{{trigger}}}, pause: s2, for: 100ms}}"
        ));
        assert_eq!(
            faults_check(&result)["outcome"],
            expected,
            "{trigger}: {result}"
        );
        assert!(
            fired_ms.contains(&time_ms(&result, "f3", "fired_at_us")),
            "{trigger}: {result}"
        );
    }
}

#[apply(costly!)]
fn only_a_changed_overlap_duration_or_order_is_a_deviation() {
    for (fault, deviation) in [
        ("stop: 's2,s3', restart_after: 200ms", None),
        ("restart: 's2,s3'", None),
        (
            "stop: s2}, {at: 1s, do: {slow: s2}}, {at: 1s, restart: s2",
            None,
        ),
        (
            "stop: s3}, {at: 300ms, do: {slow: s3}}, {at: 300ms, restart: s3",
            None,
        ),
        ("pause: s3}, {at: 1s, stop: s3, restart_after: 200ms", None),
        ("stop: s3}, {at: 500ms, restart: s3", None),
        ("stop: 's2,s3'}, {at: 400ms, restart: s2", None),
        (
            "do: {slow: s3}}, {at: 1s, do: {quick: s2}}, {at: 2s, restart: s2}, {at: 3s, do: {scan: s2}",
            None,
        ),
        (
            "do: {scan: s2}}, {at: 400ms, restart: s3}, {at: 1s, do: {trim: s2}",
            None,
        ),
        (
            "restart: s1}, {at: 4s, stop: s2}, {at: 4900ms, do: {slow: s1}",
            None,
        ),
        (
            "restart: s1}, {at: 4s, stop: s2}, {at: 5s, do: {slow: s1}",
            None,
        ),
        ("pause: s2, for: 100ms}, {at: 390ms, do: {brief: s3}", None),
        (
            "restart: s3}, {at: 1s, do: {slow: s1}}, {at: 1s, pause: s2, for: 100ms",
            None,
        ),
        (
            "do: {slow: s1}}, {at: 400ms, stop: 's2,s3', restart_after: 200ms",
            None,
        ),
        ("restart: s3}, {at: 400ms, stop: s2", Some("f2 lasted 3.")),
        (
            "restart: s3}, {at: 400ms, stop: s2}, {at: 2s, restart: s2",
            Some("f2 lasted"),
        ),
        (
            "stop: s2}, {at: 600ms, restart: s3}, {at: 700ms, restart: s2",
            Some("f1 lasted 1."),
        ),
        (
            "stop: s2, restart_after: 1s}, {at: 400ms, do: {slow: s2}",
            Some("f1 lasted 1."),
        ),
        (
            "pause: s2, for: 1s}, {at: 400ms, restart: s3}, {at: 500ms, restart: s1",
            Some("f1 and f3 did not overlap"),
        ),
        (
            "do: {slow: s1}}, {at: 400ms, pause: s2, for: 100ms}, {at: 1s, pause: s3, for: 100ms",
            Some("f2 and f3 overlapped"),
        ),
        (
            "restart: s1}, {at: 4s, do: {slow: s1}}, {at: 4500ms, do: {quick: s2}",
            Some("overtook it"),
        ),
    ] {
        let result = run(&format!("{{at: 300ms, {fault}}}"));
        let check = faults_check(&result);
        match deviation {
            None => assert_eq!(check["outcome"], "holds", "{fault}: {check}"),
            Some(text) => {
                assert_eq!(check["reason_code"], "deviation", "{fault}: {check}");
                assert!(
                    check["evidence"].to_string().contains(text),
                    "{fault}: {check}"
                );
            }
        }
    }
}

#[apply(fast!)]
fn a_dry_run_lists_triggered_faults_and_foreseeable_waits() {
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        "version: 1\nsystem: {servers: {start: kv, count: 3, ready: {tcp: 1}}, clients: {run: client}, do: {backup: backup}}\n\
        traffic: [{at: 0s, for: 60s, load: {clients: 1}}]\n\
        faults: [{at: 1s, stop: s3, restart_after: 1s}, {at: 1200ms, kill: s2}, {at: 3s, do: {backup: s1}}, {at: 4s, pause: s3}, \
        {at: 50s, pause: s1}, {when: {acked: 7, and: 300ms}, pause: s1, for: 1s}]\n",
    );
    let output = workdir.run(&["run", "plan.yaml", "--dry-run"]);
    output.expect_code(0);
    let rows = output
        .stdout
        .lines()
        .map(|line| Vec::from_iter(line.split_whitespace()).join(" "));
    let rows = Vec::from_iter(rows.skip_while(|row| !row.contains(" f1 ")));
    assert_eq!(
        rows[..8],
        [
            "1.0s f1 stop s3 s3 4",
            "1.2s f2 kill s2 s2 4",
            "2.0s f1 restart 4 the shutdown of f1",
            "3.0s f3 backup s1 s1 4 the shutdown of f1",
            "4.0s f4 pause s3 s3 4 the action of f3",
            "50.0s f5 pause s1 s1 4",
            "+0.3s f6 pause s1, when 7 operations acknowledged s1 4 the action of f3",
            "+1.3s f6 resume 4",
        ]
    );
}

#[apply(costly!)]
fn a_queued_action_raises_no_doubt_but_is_reported() {
    let result = run("{at: 300ms, do: {job: s2}}, {at: 400ms, do: {job: s3}}");
    assert_eq!(faults_check(&result)["outcome"], "holds", "{result}");
    assert!(
        result["longest_delay"]
            .to_string()
            .contains("f2 was injected"),
        "{result}"
    );
}

#[apply(costly!)]
fn a_queued_removal_must_end_before_a_later_fault() {
    for (at, expected) in [("2400ms", "inconclusive"), ("4s", "holds")] {
        let result = run(&format!(
            "{{at: 300ms, do: {{remove: s2}}, for: 1s}}, {{at: 1300ms, do: {{remove: s2}}, for: 1s}}, {{at: {at}, pause: s3, for: 100ms}}"
        ));
        assert_eq!(faults_check(&result)["outcome"], expected, "{result}");
    }
}

#[apply(fast!)]
fn membership_changes_may_queue_up_in_their_planned_order() {
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        "version: 1\ncluster: {servers: 3}\ntraffic: [{at: 0s, for: 4s, load: {clients: 1, rate: 10/s}}]\n\
        faults: [{at: 1s, replace: s1}, {at: 1001ms, replace: s2}, {at: 1010ms, replace: s3},\n\
        {at: 1011ms, replace: s1}, {at: 1012ms, replace: s2}]\n",
    );
    let result = workdir.simulate("plan.yaml --seed=1").json();
    assert_eq!(result["verdict"], "pass", "{result}");
    assert!(result["longest_delay"].is_string(), "{result}");
}

#[apply(fast!)]
fn a_queued_change_deviates_if_it_misses_the_fault_that_it_was_to_meet() {
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        "version: 1\ncluster: {servers: 3, first_leader: s1}\ntraffic: [{at: 0s, for: 12s, load: {clients: 1, rate: 10/s}}]\n\
        faults: [{at: 1s, add: s4}, {at: 1s, pause: 's2,s3', for: 3s}, {at: 2s, replace: s3}]\n",
    );
    let result = workdir.simulate("plan.yaml --seed=1").json();
    assert_eq!(
        faults_check(&result)["reason_code"],
        "deviation",
        "{result}"
    );
    let delay = result["longest_delay"].to_string();
    assert!(delay.contains("another membership change"), "{delay}");
}

/// A plan for the chat, whose second fault must wait for an election.
fn double_failover(more_faults: &str) -> Workdir {
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        &format!(
            "version: 1\ncluster: {{servers: 5}}\ntraffic: [{{at: 0s, for: 8s, load: {{clients: 1, rate: 10/s}}}}]\n\
            faults: [{{at: 1s, pause: leader, for: 4s}}, {{at: 1s, kill: leader, restart_after: 4s}}, {more_faults}]\n"
        ),
    );
    workdir
}

#[apply(fast!)]
fn a_fault_may_wait_for_a_leader_unless_that_changes_an_overlap() {
    for (at, expected) in [("1100ms", "holds"), ("5100ms", "inconclusive")] {
        let workdir = double_failover(&format!(
            "{{at: {at}, for: 2s, delay: {{link: 'servers <-> servers', by: 1ms}}}}"
        ));
        let result = workdir.simulate("plan.yaml --seed=1").json();
        assert_eq!(faults_check(&result)["outcome"], expected, "{result}");
        let delay = result["longest_delay"].to_string();
        assert!(
            delay.contains("because its target was still unknown"),
            "{delay}"
        );
    }
}

#[apply(fast!)]
fn every_report_of_a_series_mentions_a_delay() {
    let workdir = double_failover("");
    for command in [
        "run plan.yaml --sim --seed=1 --runs=2 --shard=1/1 --out=part",
        "report merge part",
    ] {
        let reports =
            "--report=table --report=junit=r.xml --report=markdown=r.md --report=html=r.html";
        let command = format!("{command} {reports}");
        let output = workdir.run(&Vec::from_iter(command.split(' ')));
        assert!(
            output
                .stdout
                .contains("the planned timing was not tested in 2 passing runs"),
            "{command}: {}",
            output.stdout
        );
        for file in ["r.xml", "r.md", "r.html"] {
            let path = workdir.path().join(file);
            let report = std::fs::read_to_string(&path).expect(&output.stderr);
            assert!(
                report.contains("the planned timing was not tested"),
                "{command}: {report}"
            );
            std::fs::remove_file(path).unwrap();
        }
    }
}

#[apply(fast!)]
fn a_deviation_excuses_no_violation_of_the_chats_safety() {
    let workdir = double_failover("{at: 5100ms, for: 1s, pause: balancer}");
    let command = "plan.yaml --seed=1 --plant=acks-without-majority";
    let result = workdir.simulate(command).json();
    assert_eq!(
        faults_check(&result)["reason_code"],
        "deviation",
        "{result}"
    );
    assert_eq!(result["verdict"], "violated", "{result}");
    let mut checks = result["checks"].as_array().expect("a list").iter();
    assert!(checks.all(|check| check["withdrawn"].is_null()), "{result}");
}
