//! The chat with each node in its own isolated host: verdicts with packet-level faults, and cleanup.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use crate::harness::{Need, require};
use crate::support::{Workdir, wait_for_exit, wait_until};

/// Three servers, a client and three faults: a one-way packet-level partition, a drop by message kind that only nodes
/// can apply, and a kill.
const PLAN: &str = r#"
version: 1
name: isolated
cluster: {servers: 3, clients: [ann], first_leader: s1, ports: {balancer: 7000, servers: 7001}}
traffic:
  - {at: 100ms, for: 4s, load: {clients: 2, rate: 50/s}}
  - {at: 4s, as: ann, say: "do you hear me?"}
faults:
  - {at: 500ms, for: 500ms, partition: "leader -> follower"}
  - {at: 1500ms, for: 500ms, drop: {link: "leader -> followers", kinds: accept, probability: 30%}}
  - {at: 2500ms, kill: leader, restart_after: 500ms}
settle: 5s
expect: {acked: 100%}
"#;

#[apply(slow!)]
fn isolated_clusters_run_concurrently_and_count_packets() {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", PLAN);
    // Both runs use the plan's ports, each in its own network.
    let output = workdir.run(&[
        "run",
        "plan.yaml",
        "--isolated",
        "--runs",
        "2",
        "--jobs",
        "2",
        "--seed",
        "5",
        "--report",
        "json=result.json",
    ]);
    output.expect_code(0);
    let text = fs::read_to_string(workdir.path().join("result.json")).expect("a report");
    let results: Value = serde_json::from_str(&text).expect("JSON");
    let runs = results["runs"].as_array().expect("two runs");
    assert_eq!(runs.len(), 2);
    for (run, seed) in runs.iter().zip([5, 6]) {
        assert_eq!(
            (&run["verdict"], &run["world"]),
            (&"pass".into(), &"isolated".into())
        );
        let again = format!("paxosctl run --isolated plan.yaml --seed {seed}");
        assert_eq!(run["command"], Value::from(again));
        let [cut, loss, kill] = [0, 1, 2].map(|fault| &run["faults"][fault]);
        let effect = |fault: &Value| fault["effect"].as_str().unwrap_or_default().to_owned();
        assert!(
            effect(cut).ends_with("affected") && effect(cut).contains(" packet"),
            "{cut}"
        );
        assert_eq!(cut["links"].as_array().map(Vec::len), Some(1), "{cut}");
        assert!(effect(loss).contains(" message"), "{loss}");
        // On a busy machine the leader may have changed by then.
        assert!(effect(kill).ends_with(" terminated: signal 9"), "{kill}");
    }
}

#[apply(fast!)]
fn isolated_run_rejects_keep() {
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", PLAN);
    let output = workdir.run(&["run", "plan.yaml", "--isolated", "--keep"]);
    output.expect_code(2);
    assert!(
        output.stderr.contains("cannot be kept"),
        "{}",
        output.stderr
    );
}

/// The processes in any of these network namespaces.
fn processes_in_netns(networks: &BTreeSet<PathBuf>) -> Vec<PathBuf> {
    let processes = fs::read_dir("/proc").expect("/proc").flatten();
    let is_member = |process: &PathBuf| {
        fs::read_link(process.join("ns/net")).is_ok_and(|network| networks.contains(&network))
    };
    processes
        .map(|process| process.path())
        .filter(is_member)
        .collect()
}

#[apply(fast!)]
fn a_killed_run_leaves_nothing() {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", PLAN);
    let mounts = || fs::read_to_string("/proc/self/mountinfo").expect("/proc");
    let before = mounts();
    // Kill the run while it starts its nodes, and once all are running.
    for nodes in [1, 3, 6] {
        let mut run = workdir
            .command(&["run", "plan.yaml", "--isolated"])
            .spawn()
            .expect("it starts");
        let networks = wait_until("its nodes run", || {
            if run.try_wait().expect("a child").is_some() {
                return Some(None);
            }
            let network = |pid: u32| fs::read_link(format!("/proc/{pid}/ns/net")).ok();
            let networks: BTreeSet<PathBuf> = workdir
                .processes()
                .into_iter()
                .filter_map(network)
                .collect();
            (networks.len() >= nodes).then_some(Some(networks))
        });
        let Some(networks) = networks else {
            panic!("it ended early: {}", wait_for_exit(run).stderr);
        };
        run.kill().expect("it runs");
        run.wait().expect("a child");
        wait_until("all of it is gone", || {
            processes_in_netns(&networks).is_empty().then_some(())
        });
    }
    assert_eq!(workdir.processes(), Vec::<u32>::new());
    assert_eq!(mounts(), before);
}
