//! Verdicts of runs in which a shutdown or an operator action holds up other steps.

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
        "#!/bin/sh\n[ $1 = s3 ] && trap ': >exit; date; sleep 1.5; exit' TERM\n\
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

fn fired_at_ms(result: &Json, fault: &str) -> u64 {
    let mut rows = result["faults"].as_array().expect("a list").iter();
    let row = rows.find(|it| it["fault"] == fault).expect("the fault");
    row["fired_at_us"].as_u64().expect("an injection") / 1000
}

#[apply(slow!)]
fn a_kill_that_waits_for_a_shutdown_is_in_doubt_unlike_a_rolling_restart() {
    for (fault, expected) in [("kill", "inconclusive"), ("stop", "holds")] {
        let result = run(&format!(
            "{{at: 300ms, stop: s3, restart_after: 200ms}}, {{at: 1s, {fault}: s2, restart_after: 100ms}}"
        ));
        assert_eq!(faults_check(&result)["outcome"], expected, "{result}");
        let row = &result["faults"][1];
        assert!(row.to_string().contains("late, because f1"), "{row}");
    }
}

#[apply(slow!)]
fn a_shutdown_holds_up_neither_a_heal_nor_its_own_trigger() {
    for fault in [
        "at: 800ms, pause: s2, for: 500ms",
        "when: {reads_clock: s3, from: 999ms}, pause: s2, for: 100ms",
        "when: {creates: {s3: 'exit'}}, kill: s3, restart_after: 100ms",
    ] {
        let result = run(&format!(
            "{{{fault}}}, {{at: 1s, stop: s3, restart_after: 2s}}"
        ));
        assert_eq!(faults_check(&result)["outcome"], "holds", "{result}");
        assert!(result["longest_delay"].is_null(), "{result}");
    }
}

#[apply(slow!)]
fn an_action_waits_for_a_shutdown_despite_an_unrelated_heal_or_trigger() {
    for (fault, servers) in [
        ("at: 800ms, pause: s2, for: 300ms", "s3"),
        ("when: {creates: {s3: exit}}, pause: s2, for: 2s", "s3"),
        (
            "when: {syncs: {s2: '*'}, from: 900ms}, kill: s2, restart_after: 2s",
            "s2,s3",
        ),
    ] {
        let result = run(&format!(
            "{{at: 1s, stop: '{servers}', restart_after: 3s}}, {{at: 1150ms, do: {{quick: s3}}}}, {{{fault}}}"
        ));
        assert!(fired_at_ms(&result, "f2") >= 2000, "{result}");
    }
}

#[apply(slow!)]
fn only_a_trigger_of_the_stopping_server_skips_its_shutdown() {
    let result = run(
        "{at: 1s, stop: s3, restart_after: 3s}, {when: {creates: {s3: exit}, and: 600ms}, pause: s2, for: 2s}, \
        {when: {syncs: {s1: '*'}, from: 1100ms}, do: {quick: s3}}",
    );
    assert!(fired_at_ms(&result, "f2") < 1700, "{result}");
    assert!(fired_at_ms(&result, "f3") >= 2600, "{result}");
}

#[apply(slow!)]
fn an_exit_that_a_prolonged_hold_may_have_caused_is_no_violation() {
    for (action, expected) in [("slow", "inconclusive"), ("brief", "violated")] {
        let result = run(&format!(
            "{{at: 1s, do: {{{action}: s3}}}}, {{when: {{syncs: {{s1: '*'}}, from: 990ms}}, pause: s3, for: 100ms}}, {{at: 4s, do: {{quit: s2}}}}"
        ));
        assert_eq!(result["verdict"], expected, "{result}");
    }
}

#[apply(costly!)]
fn every_kind_of_trigger_is_timed_from_its_event() {
    for (trigger, expected) in [
        ("acked: 4", "inconclusive"),
        ("acked: 4, and: 2s", "holds"),
        ("after: f1", "inconclusive"),
        ("after: f2", "holds"),
        ("syncs: {s1: '*'}, nth: 4", "inconclusive"),
        ("syncs: {s1: '*'}, from: 1s", "inconclusive"),
        ("syncs: {s1: '*'}, from: 2s", "holds"),
    ] {
        let result = run(&format!(
            "{{at: 100ms, do: {{job: s3}}}}, {{at: 300ms, do: {{slow: s3}}}}, {{when: {{{trigger}}}, pause: s2, for: 100ms}}"
        ));
        let check = faults_check(&result);
        assert_eq!(check["outcome"], expected, "{trigger}: {check}");
    }
}

#[apply(costly!)]
fn an_outage_whose_planned_length_has_changed_is_in_doubt() {
    for (fault, expected, is_delayed) in [
        ("stop: 's2,s3', restart_after: 200ms", "inconclusive", true),
        ("stop: 's2,s3', restart_after: 3s", "holds", false),
        ("restart: 's2,s3'", "holds", true),
        (
            "do: {slow: s3}}, {at: 1s, do: {quick: s2}}, {at: 2s, restart: s2}, {at: 3s, do: {scan: s2}",
            "inconclusive",
            true,
        ),
        (
            "do: {scan: s2}}, {at: 400ms, restart: s3}, {at: 1s, do: {trim: s2}",
            "holds",
            true,
        ),
        (
            "restart: s3}, {at: 1s, do: {quick: s2}}, {at: 2s, restart: s2}, {at: 3s, do: {scan: s2}",
            "holds",
            true,
        ),
        (
            "stop: s2, restart_after: 2s}, {at: 400ms, do: {slow: s1}}, {at: 500ms, stop: 's1,s2', restart_after: 1800ms",
            "inconclusive",
            true,
        ),
        (
            "restart: s1}, {at: 4s, stop: s2}, {at: 4900ms, do: {slow: s1}",
            "inconclusive",
            true,
        ),
        (
            "restart: s1}, {at: 4s, stop: s2}, {at: 4900ms, stop: s3",
            "inconclusive",
            true,
        ),
        (
            "restart: s1}, {at: 4s, stop: s2}, {at: 5s, do: {slow: s1}",
            "holds",
            false,
        ),
        (
            "restart: s1}, {at: 4s, stop: s2}, {at: 5s, stop: s3",
            "holds",
            false,
        ),
        ("restart: s1}, {at: 4900ms, stop: 's2,s3'", "holds", true),
        (
            "pause: s2, for: 100ms}, {at: 390ms, do: {brief: s3}",
            "inconclusive",
            true,
        ),
        (
            "pause: s2, for: 300ms}, {at: 590ms, do: {brief: s3}",
            "holds",
            false,
        ),
        (
            "do: {job: s2}}, {at: 400ms, restart: s3}, {at: 1s, do: {slow: s2}",
            "inconclusive",
            true,
        ),
        (
            "do: {quick: s3}}, {at: 400ms, restart: s3}, {at: 1s, do: {slow: s3}",
            "holds",
            true,
        ),
        ("stop: s3}, {at: 500ms, restart: s3", "holds", false),
        ("restart: s3}, {at: 400ms, stop: s2", "inconclusive", true),
        (
            "stop: s2}, {at: 600ms, restart: s3}, {at: 700ms, restart: s1}, {when: {after: f3}, restart: s2",
            "inconclusive",
            true,
        ),
        (
            "restart: s3}, {at: 400ms, restart: s1}, {when: {after: f2}, stop: s2}, {at: 2500ms, restart: s2",
            "inconclusive",
            true,
        ),
        (
            "restart: s3}, {at: 400ms, restart: s1}, {when: {after: f2}, stop: s2}, {at: 1500ms, restart: s2",
            "inconclusive",
            true,
        ),
        (
            "restart: s3}, {at: 400ms, stop: 's1,s2'}, {at: 2s, restart: s1",
            "inconclusive",
            true,
        ),
        (
            "restart: s3}, {at: 400ms, stop: s2}, {at: 2s, restart: s2",
            "inconclusive",
            true,
        ),
        (
            "restart: s3}, {at: 1s, do: {slow: s1}}, {at: 1s, pause: s2, for: 100ms",
            "inconclusive",
            true,
        ),
        (
            "stop: 's2,s3'}, {at: 400ms, restart: s2",
            "inconclusive",
            true,
        ),
        (
            "stop: s2}, {at: 300ms, do: {slow: s1}}, {at: 300ms, restart: s2",
            "holds",
            true,
        ),
        (
            "stop: s2}, {at: 600ms, restart: s3}, {at: 700ms, restart: s2",
            "inconclusive",
            true,
        ),
        (
            "do: {slow: s1}}, {at: 400ms, stop: 's2,s3', restart_after: 200ms",
            "inconclusive",
            true,
        ),
    ] {
        let result = run(&format!("{{at: 300ms, {fault}}}"));
        assert_eq!(faults_check(&result)["outcome"], expected, "{result}");
        assert_eq!(result["longest_delay"].is_string(), is_delayed, "{result}");
    }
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
    for (at, expected) in [("2200ms", "inconclusive"), ("4s", "holds")] {
        let result = run(&format!(
            "{{at: 300ms, do: {{remove: s2}}, for: 1s}}, {{at: 400ms, do: {{remove: s2}}, for: 1s}}, {{at: {at}, pause: s3, for: 100ms}}"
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
        faults: [{at: 1s, replace: s1}, {at: 1001ms, replace: s2}, {at: 1010ms, replace: s3}]\n",
    );
    let result = workdir.simulate("plan.yaml --seed=1").json();
    assert_eq!(result["verdict"], "pass", "{result}");
    assert!(result["longest_delay"].is_string(), "{result}");
}

#[apply(fast!)]
fn an_overtaken_change_is_in_doubt_unless_it_lacked_a_quorum() {
    for (paused, expected) in [("s2,s3", "holds"), ("s4", "inconclusive")] {
        let workdir = Workdir::new();
        workdir.write_file(
            "plan.yaml",
            &format!(
                "version: 1\ncluster: {{servers: 3, first_leader: s1}}\ntraffic: [{{at: 0s, for: 12s, load: {{clients: 1, rate: 10/s}}}}]\n\
                faults: [{{at: 1s, add: s4}}, {{at: 1s, pause: '{paused}', for: 3s}}, {{at: 2s, replace: s3}}, {{at: 3s, pause: balancer, for: 200ms}}]\n"
            ),
        );
        let result = workdir.simulate("plan.yaml --seed=1").json();
        assert_eq!(faults_check(&result)["outcome"], expected, "{result}");
        let delay = result["longest_delay"].to_string();
        assert!(delay.contains("another membership change"), "{delay}");
    }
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
fn a_fault_may_wait_for_a_leader_unless_another_overtakes_it() {
    for (at, expected) in [("1100ms", "inconclusive"), ("4s", "holds")] {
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
