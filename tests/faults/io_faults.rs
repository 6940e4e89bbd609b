//! Read errors, write errors and hung disks, and the faults of syncs on `syncfs`.

mod stores;

use std::fs;

use paxosctl_faults::host::{HostFault, HostFaultRule, HostFaults, IoFault, UnsyncedPolicy};
use serde_json::json;

use crate::harness::{Need, require};
use crate::support::disk_host::DiskHost;
use crate::support::{Workdir, wait_until};
use stores::Quality::{self, Correct, Faulty};

/// Runs a plan, asserts that it passes or violates this check, and returns the effect of its first fault.
#[track_caller]
fn run(plan: &str, violated: Option<&str>) -> String {
    require(&[Need::Disks]);
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", plan);
    let output = workdir.run(&["run", "plan.yaml", "--report", "json"]);
    output.expect_code(i32::from(violated.is_some()));
    let result = output.json();
    let checks = result["checks"].as_array().expect("checks").iter();
    let checks = checks.filter(|check| check["outcome"] == "violated");
    let names = Vec::from_iter(checks.filter_map(|check| check["property"].as_str()));
    assert!(
        violated.is_none_or(|name| names.contains(&name)),
        "{names:?}: {plan}"
    );
    let effect = result["faults"][0]["effect"].as_str();
    effect.expect("an effect").to_owned()
}

fn journal_plan(quality: Quality, faults: &str) -> String {
    format!(
        "version: 1\nsystem: {}\ncluster: {{servers: 1}}\nfaults: [{faults}]\n\
         traffic: [{{at: 0s, for: 2s, load: {{clients: 2, rate: 30/s, mix: {{add: 2, read: 1}}}}}}]\n",
        stores::journal(quality)
    )
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_store_that_ignores_an_io_error_is_caught_and_one_that_exits_passes() {
    for (faults, hit, violated) in [
        (
            "{at: 500ms, for: 500ms, fail_write: s1}",
            "failed write",
            "lost",
        ),
        (
            "{at: 500ms, for: 500ms, fail_read: {node: s1, file: log}}",
            "failed read",
            "stale",
        ),
        (
            "{at: 500ms, fail_fsync: {node: s1, file: log}, restart_after: 400ms}, \
             {at: 1300ms, power_off: s1, restart_after: 100ms}",
            "failed sync",
            "lost",
        ),
    ] {
        let effect = run(&journal_plan(Faulty, faults), Some(violated));
        assert!(effect.contains(hit), "{effect}");
        let effect = run(&journal_plan(Correct, faults), None);
        assert!(effect.contains("s1 terminated: exit 2"), "{effect}");
    }
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_leader_that_keeps_its_lease_although_it_cannot_write_is_caught() {
    for (kind, hit) in [("hang_disk", "hung call"), ("fail_write", "failed write")] {
        for (quality, violated) in [(Correct, None), (Faulty, Some("unavailable"))] {
            let plan = format!(
                "version: 1\nsystem: {}\ncluster: {{servers: 3}}\n\
                 traffic: [{{at: 0s, for: 4s, load: {{clients: 3, rate: 15/s}}}}]\n\
                 faults: [{{at: 500ms, for: 2500ms, {kind}: s1}}]\nexpect: {{unavailable: {{max: 1500ms}}}}\n",
                stores::leased(quality)
            );
            let effect = run(&plan, violated);
            assert!(effect.contains(hit), "{effect}");
        }
    }
}

/// The trigger holds a `syncfs`, which the fault then delays.
fn assert_syncfs_is_observed_and_held() {
    let fault = "{when: {syncs: {s1: log}, stage: before, nth: 5}, for: 400ms, slow_disk: {node: s1, by: 50s}}";
    let effect = run(&journal_plan(Correct, fault), None);
    assert!(effect.contains("s1: 1 slow sync"), "{effect}");
}

#[apply(simulated!)]
fn syncfs_fires_a_trigger_and_is_delayed() {
    assert_syncfs_is_observed_and_held();
}

#[apply(slow!)]
fn syncfs_fires_a_trigger_and_is_delayed_in_real_time() {
    assert_syncfs_is_observed_and_held();
}

#[apply(slow!)]
fn a_process_with_a_hung_call_can_be_killed_alone() {
    let mut system = stores::journal(Correct);
    let writer = "sh -c 'while echo line >> notes; do sleep 0.02; done'";
    system["servers"]["start"] = json!({"store": system["servers"]["start"], "writer": writer});
    // The hang ends only after the kill has been healed.
    let plan = format!(
        "version: 1\nsystem: {system}\ncluster: {{servers: 1}}\n\
         traffic: [{{at: 0s, for: 1500ms, load: {{clients: 1, rate: 30/s}}}}]\n\
         faults: [{{at: 700ms, kill: s1/writer, restart_after: 100ms}}, {{at: 200ms, hang_disk: {{node: s1, file: notes}}}}]\n\
         expect: {{traffic: {{before: 0, during: 0, after: 0}}}}\n"
    );
    // A pass needs an effect of both faults.
    run(&plan, None);
}

#[apply(fast!)]
fn the_chat_and_maelstrom_refuse_the_faults() {
    let workdir = Workdir::new();
    for (system, node, reason) in [
        ("", "s1", "into their own log"),
        (
            "system: {maelstrom: cat}\nworkload: echo\n",
            "n1",
            "no fault-injecting disk",
        ),
    ] {
        for kind in ["fail_read", "fail_write", "hang_disk"] {
            let plan = format!(
                "version: 1\n{system}cluster: {{servers: 3}}\ntraffic: [{{at: 0s, for: 1s, load: {{clients: 1}}}}]\n\
                 faults: [{{at: 0s, {kind}: {node}}}]\n"
            );
            workdir.write_file("plan.yaml", &plan);
            let output = workdir.run(&["validate", "plan.yaml"]);
            assert!(output.expect_code(2).stderr.contains(reason), "{output:?}");
        }
    }
}

fn inject(machine: &DiskHost, fault: HostFault) {
    let rule = HostFaultRule {
        id: "f1".into(),
        node: "s1".into(),
        files: None,
        what: fault,
    };
    machine.disk.set_faults(&HostFaults {
        generation: 1,
        rules: vec![rule],
    });
}

fn await_hits(machine: &DiskHost, hits: u64) {
    let reached = || machine.disk.strikes().pop().filter(|hit| hit.hits >= hits);
    wait_until("the fault hits", reached);
}

#[apply(fast!)]
fn a_hung_disk_holds_writes_and_syncs_until_the_heal() {
    let mut machine = DiskHost::new();
    machine.run_shell("echo old >old; mkdir done");
    inject(&machine, HostFault::Io(IoFault::Hang));
    machine.run_shell(
        "(echo new >>new; mkdir done/write) & (sync -f .; mkdir done/syncfs) & (sync old; mkdir done/fsync) &",
    );
    await_hits(&machine, 3);
    // Programs start, read and change directories meanwhile.
    assert_eq!(machine.run_shell("touch other; cat old; ls done"), "old\n");
    machine.disk.set_faults(&HostFaults::default());
    let done = || fs::read_dir(machine.dir.join("done")).expect("a directory");
    wait_until("all calls return", || (done().count() == 3).then_some(()));
    assert_eq!(machine.run_shell("cat new"), "new\n");
}

#[apply(fast!)]
fn the_hung_write_of_a_killed_server_never_happens() {
    let mut machine = DiskHost::new();
    inject(&machine, HostFault::Io(IoFault::Hang));
    machine.run_shell("echo new >>x &");
    await_hits(&machine, 1);
    machine.boot();
    machine.disk.set_faults(&HostFaults::default());
    assert_eq!(machine.run_shell("echo later >>x; cat x"), "later\n");
}

#[apply(fast!)]
fn fail_fsync_fails_syncfs_but_not_sync() {
    let mut machine = DiskHost::new();
    inject(&machine, HostFault::FailSync);
    let out =
        machine.run_shell("echo old >x; sync; echo new 1<>x; sync -f . || echo failed; sync -f .");
    assert!(out.ends_with("failed\n"), "{out}");
    machine.power_cycle(UnsyncedPolicy::None);
    assert_eq!(machine.run_shell("cat x"), "old\n");
}

#[apply(fast!)]
fn fail_read_reaches_a_file_that_is_open_and_cached() {
    let mut machine = DiskHost::new();
    machine.run_shell("echo data >x; exec 3<x; sleep 600 & cat x");
    inject(&machine, HostFault::Io(IoFault::ReadError));
    wait_until("a read fails", || {
        let out = machine.run_shell("cat x 2>/dev/null || echo failed");
        (out == "failed\n").then_some(())
    });
    machine.disk.set_faults(&HostFaults::default());
    assert_eq!(machine.run_shell("cat x"), "data\n");
}

/// The file stays open, and so keeps its pages. The writes end in a cached page, in one that is not cached, and beyond the end.
#[apply(fast!)]
fn a_refused_write_cannot_be_read_back() {
    let mut machine = DiskHost::new();
    machine.run_shell("head -c 10000 /dev/zero >x; exec 3<x; sleep 600 &");
    let probability_ppm = 1_000_000;
    inject(
        &machine,
        HostFault::Io(IoFault::WriteError { probability_ppm }),
    );
    for bytes in [9000, 100, 4096, 20_000] {
        let write = format!("yes | dd of=x bs={bytes} count=1 iflag=fullblock conv=notrunc");
        let out = machine.run_shell(&format!("{write} 2>/dev/null || tr -d '\\0' <x | wc -c"));
        assert_eq!(out, "0\n", "{bytes}");
    }
}
