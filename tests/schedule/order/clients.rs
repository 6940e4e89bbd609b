//! Verdicts of runs in which traffic waits for its client.

use std::process::Command;

use paxosctl_engine::under_test::{Action, Backend, NodeChange, Op};

use super::{faults_check, run_with_script};
use crate::harness::{Need, require};
use crate::support::{Workdir, stub_cluster};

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

#[apply(costly!)]
fn an_operation_that_waits_for_its_client_deviates_only_if_a_read_may_depend_on_it() {
    const SEES: &str = "{at: 4s, as: bob, read: w, sees: null}";
    // ann's first write completes when the fault is healed, at 1.5 s.
    for (next, expected) in [
        ("{at: 1200ms, as: ann, read: x}", "holds"),
        ("{at: 1200ms, as: ann, read: x}, SEES", "inconclusive"),
        ("{at: 1200ms, as: bob, read: x}, SEES", "holds"),
        ("{as: ann, read: x, sees: 1}", "holds"),
        ("{at: 1650ms, as: ann, read: x, sees: 1}", "holds"),
        (
            "{at: 1200ms, as: bob, read: x}, {as: ann, read: x}, SEES",
            "inconclusive",
        ),
    ] {
        let next = next.replace("SEES", SEES);
        let script = format!("{{at: 1100ms, as: ann, write: {{x: 1}}}}, {next}");
        let result = run_with_script(
            "{at: 1s, delay: {link: 's1 -> ann', by: 700ms}, for: 500ms}",
            &script,
            "",
        );
        assert_eq!(faults_check(&result)["outcome"], expected, "{next}");
    }
}

#[apply(slow!)]
fn a_late_write_that_is_overtaken_in_flight_violates_no_expectation() {
    let script = "{at: 500ms, as: ann, read: x}, {at: 1100ms, as: ann, read: x}, {at: 1350ms, as: ann, write: {x: 1}}, \
        {at: 1680ms, as: bob, read: x, sees: 1}";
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
fn an_operation_that_the_final_heal_overtakes_deviates_only_beside_sees() {
    for (sees, expected) in [("", "holds"), (", sees: 1", "inconclusive")] {
        let script = format!(
            "{{at: 4500ms, as: ann, write: {{x: 1}}}}, {{at: 4600ms, as: ann, read: x{sees}}}"
        );
        let result = run_with_script("{at: 4400ms, pause: s1}", &script, "");
        assert_eq!(faults_check(&result)["outcome"], expected, "{result}");
    }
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
    assert!(result["longest_delay"].is_string(), "{result}");
}

#[apply(fast!)]
fn the_chats_traffic_continues_while_a_server_starts() {
    let workdir = Workdir::new();
    let mut backend = stub_cluster::start(&workdir);
    // s2 becomes ready only after ann's read.
    workdir.write_file("nodes/awaits-read-s2", "");
    stub_cluster::kill(&mut backend, &["s2"]);
    let nodes = stub_cluster::names(&["s2"]);
    let job = backend
        .begin_action(&Action::Start { nodes })
        .expect("a job");
    assert_eq!(backend.poll_action(job), None);
    backend.submit(Op::Read {
        client: "ann".into(),
    });
    let changes = loop {
        stub_cluster::poll_for(&mut backend, crate::support::TEST_TIMEOUT);
        if let Some(changes) = backend.poll_action(job) {
            break changes;
        }
    };
    assert!(
        matches!(changes[..], [NodeChange::Started { .. }]),
        "{changes:?}"
    );
}

#[apply(costly!)]
fn a_client_that_is_pinned_to_a_faulty_server_proves_no_outage() {
    for (fault, expected) in [
        ("pause: s1, for: 2s", "pass"),
        ("partition: 'clients | s1', for: 2s", "pass"),
        ("kill: s1, restart_after: 2s", "pass"),
        (
            "delay: {link: 's1 -> clients', by: 1s}, for: 2s",
            "violated",
        ),
    ] {
        let result = run_with_script(
            &format!("{{at: 1s, {fault}}}"),
            "",
            "unavailable: {max: 500ms}",
        );
        assert_eq!(result["verdict"], expected, "{result}");
    }
}
