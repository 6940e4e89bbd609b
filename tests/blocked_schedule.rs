//! Verdicts of runs in which a shutdown or an operator action holds up other steps.

use std::process::Command;
use std::time::Duration;

use paxosctl_engine::under_test::{Backend, NodeChange, Op, ScheduledOp};
use serde_json::Value as Json;

use crate::harness::{Need, require};
use crate::support::{Workdir, stub_cluster};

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
        "#!/bin/sh\n[ $1 = s3 ] && trap ': >exit; sleep 1.5; exit' TERM\n\
        redis-server --protected-mode no --appendonly yes --appendfsync always &\nwait\n",
    );
    workdir.write_file(
        "plan.yaml",
        &format!(
            "version: 1\nsystem: {{servers: {{start: './server {{name}}', count: 3, ready: {{tcp: 6379}}}}, workloads: [register], \
            clients: {{speaks: redis, own: '{{s1.ip}}:6379'}}, do: {{scan: {{run: echo, safe: any}}, trim: {{run: echo, safe: any}}, quick: echo, brief: sleep 0.2, \
            remove: {{run: sleep 0.3, membership: remove}}, add: {{run: sleep 0.3, membership: add}}, \
            slow: sleep 1.5, job: {{run: sleep 0.5, retry: true}}}}}}\n\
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
fn a_shutdown_holds_up_neither_a_heal_nor_a_file_trigger() {
    for fault in [
        "at: 800ms, pause: s2, for: 500ms",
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

#[apply(slow!)]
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

#[apply(slow!)]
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

#[apply(slow!)]
fn a_read_need_not_see_a_write_whose_client_was_still_starting() {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    // A host cannot see a build directory below /tmp.
    let copy = Command::new("cp")
        .arg(env!("CARGO_BIN_EXE_paxosctl"))
        .arg(workdir.path())
        .status();
    assert!(copy.expect("cp runs").success());
    workdir.write_script(
        "client",
        "#!/bin/sh\nsleep 1; exec ${0%/*}/paxosctl speak redis --model set $1\n",
    );
    workdir.write_file(
        "plan.yaml",
        "version: 1\nsystem: {servers: {start: redis-server --protected-mode no, count: 1, ready: {tcp: 6379}}, workloads: [set], \
        clients: {run: './client {s1.ip}:6379'}}\ncluster: {clients: [ann]}\n\
        traffic: [{at: 0s, join: cy}, {at: 100ms, as: cy, add: 1}, {at: 500ms, as: ann, read: all, sees: [1]}]\n",
    );
    let result = workdir.simulate("plan.yaml --seed=1").json();
    assert_eq!(result["verdict"], "inconclusive", "{result}");
    assert!(
        result["reasons"]
            .to_string()
            .contains("the client cy was still starting"),
        "{result}"
    );
}

#[apply(slow!)]
fn an_operation_that_waits_for_its_client_is_in_doubt_unless_it_repeats_the_last() {
    for (next, expected, is_delayed) in [
        ("at: 1200ms, as: ann, read: x", "inconclusive", true),
        ("at: 1200ms, as: ann, write: {x: 2}", "holds", true),
        ("at: 1200ms, as: bob, read: x", "holds", false),
        ("at: 1100ms, as: ann, read: x", "holds", false),
        ("as: ann, read: x", "holds", false),
        (
            "at: 1650ms, as: ann, read: x, sees: 1",
            "inconclusive",
            true,
        ),
        ("at: 1750ms, as: ann, read: x, sees: 1", "holds", false),
        (
            "at: 1510ms, as: ann, read: z}, {as: bob, write: {y: 1}}, {at: 1600ms, as: bob, write: {y: 2}",
            "inconclusive",
            true,
        ),
        (
            "at: 1750ms, as: ann, read: y}, {at: 1760ms, as: bob, write: {y: 2}",
            "holds",
            true,
        ),
        (
            "at: 1750ms, as: ann, read: y, sees: 2}, {at: 1760ms, as: bob, write: {y: 2}",
            "inconclusive",
            true,
        ),
        (
            "at: 1510ms, as: ann, read: z}, {as: ann, read: y}, {at: 1600ms, as: bob, write: {y: 2}",
            "inconclusive",
            true,
        ),
        (
            "at: 1510ms, as: ann, write: {x: 2}}, {at: 1600ms, as: bob, read: x, sees: 1",
            "inconclusive",
            true,
        ),
        (
            "at: 1510ms, as: ann, read: z}, {as: bob, write: {z: 2}",
            "holds",
            true,
        ),
        (
            "at: 1200ms, as: ann, write: {x: 2}}, {at: 1200ms, as: ann, read: x",
            "inconclusive",
            true,
        ),
        (
            "at: 1510ms, as: ann, read: y}, {at: 1600ms, as: bob, write: {y: 2}",
            "inconclusive",
            true,
        ),
        (
            "at: 1510ms, as: ann, read: y}, {at: 1600ms, as: bob, write: {z: 2}",
            "holds",
            true,
        ),
        (
            "at: 1200ms, as: bob, read: x}, {as: ann, read: x",
            "inconclusive",
            true,
        ),
    ] {
        let script = format!("{{at: 1100ms, as: ann, write: {{x: 1}}}}, {{{next}}}");
        let result = run_with_script(
            "{at: 1s, delay: {link: 's1 -> ann', by: 700ms}, for: 500ms}",
            &script,
            "",
        );
        assert_eq!(faults_check(&result)["outcome"], expected, "{next}");
        assert_eq!(result["longest_delay"].is_string(), is_delayed, "{next}");
    }
}

#[apply(slow!)]
fn a_late_write_that_is_overtaken_in_flight_violates_no_expectation() {
    let script = "{at: 500ms, as: ann, read: x}, {at: 1100ms, as: ann, read: x}, {at: 1200ms, as: ann, write: {x: 1}}, \
        {at: 1600ms, as: bob, read: x, sees: 1}";
    let result = run_with_script(
        "{at: 1s, delay: {link: 'ann -> s1', by: 300ms}, for: 2s}",
        script,
        "",
    );
    assert_eq!(result["verdict"], "inconclusive", "{result}");
    assert!(
        result["reasons"]
            .to_string()
            .contains("unexpected value, but"),
        "{result}"
    );
}

#[apply(slow!)]
fn the_final_heal_hides_neither_a_late_operation_nor_a_slow_recovery() {
    let script = "{at: 4500ms, as: ann, write: {x: 1}}, {at: 4600ms, as: ann, read: x}";
    let result = run_with_script("{at: 4400ms, pause: s1}", script, "");
    assert_eq!(faults_check(&result)["outcome"], "inconclusive", "{result}");

    let faults = "{at: 3s, delay: {link: 's1 -> ann', by: 400ms}}, {at: 3990ms, stop: s3}";
    let result = run_with_script(
        faults,
        "{at: 4900ms, as: ann, write: {x: 1}}",
        "recovered_within: 50ms",
    );
    assert!(
        result["reasons"].to_string().contains("late to restart"),
        "{result}"
    );
}

#[apply(slow!)]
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
fn a_client_joins_again_once_it_has_left() {
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", "version: 1\ncluster: {servers: 3, clients: [ann, bob]}\ntraffic: [{at: 0s, as: ann, say: a}, \
        {at: 1ms, leave: ann}, {at: 2ms, join: ann}, {at: 3ms, as: ann, say: b, seen_by: [bob], within: 10s}, {at: 3ms, leave: ann}]\n");
    workdir
        .run(&["run", "plan.yaml", "--sim", "--runs=30"])
        .expect_code(0);
    workdir.run(&["run", "plan.yaml"]).expect_code(0);
}

#[apply(fast!)]
fn a_waiting_join_does_not_postpone_the_final_heal() {
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", "version: 1\ncluster: {servers: 3, clients: [ann]}\ntraffic: [{at: 0s, as: ann, say: a}, \
        {at: 2s, leave: ann}, {at: 3s, join: ann}, {at: 4s, as: ann, say: b}]\nfaults: [{at: 1s, pause: ann}]\n");
    let result = workdir.simulate("plan.yaml --seed=1").json();
    let healed_us = result["faults"][0]["healed_at_us"]
        .as_u64()
        .expect("a heal");
    assert_eq!(healed_us / 100_000, 40, "{result}");
    assert_eq!(result["clients"][0]["acked"], 2, "{result}");
    assert_eq!(faults_check(&result)["outcome"], "inconclusive", "{result}");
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

#[apply(fast!)]
fn the_chats_traffic_continues_while_a_server_starts() {
    let workdir = Workdir::new();
    let mut backend = stub_cluster::start(&workdir);
    // s2 becomes ready only after ann's read. The restart of ann must keep that read back.
    workdir.write_file("nodes/awaits-read-s2", "");
    for (node, submitted) in [("ann", 0), ("s2", 1)] {
        stub_cluster::kill(&mut backend, &[node]);
        let reads = [Duration::ZERO, Duration::MAX].map(|at| ScheduledOp {
            index: 0,
            at,
            after: None,
            op: Op::Read {
                client: "ann".into(),
            },
        });
        backend.begin_meanwhile(&mut reads.into_iter());
        let changes = stub_cluster::restart(&mut backend, &[node]);
        assert!(
            matches!(changes[..], [NodeChange::Started { .. }]),
            "{changes:?}"
        );
        assert_eq!(backend.end_meanwhile().len(), submitted, "{node}");
    }
}
