//! Process failures that no fault caused are reported with the node's last output.

use std::fs;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use paxosctl_engine::under_test::{Backend, LogSource, NodeChange, Observation, Op};

use crate::harness::{Need, require};
use crate::support::stub_cluster::{
    ObservationQueue, kill, names, node_pid, noop, restart, spec, start, start_with,
};
use crate::support::{Workdir, wait_for_exit};

#[apply(fast!)]
fn a_node_that_will_not_stop_is_killed() {
    let workdir = Workdir::new();
    workdir.write_file("nodes/deaf-s3", "");
    let mut target = start(&workdir);
    target.tear_down().expect("everything ended");
    assert_eq!(workdir.processes(), Vec::<u32>::new());
}

#[apply(fast!)]
fn unexpected_exit_is_reported_with_the_last_output() {
    let workdir = Workdir::new();
    let mut target = start(&workdir);
    let mut observed = ObservationQueue::default();
    let pid = node_pid(&target, "s2");
    fs::write(
        workdir.path().join("nodes/s2/stderr.log"),
        "first\nlast words\n",
    )
    .expect("written");
    killpg(Pid::from_raw(pid as i32), Signal::SIGKILL).expect("killed");
    let died = observed.next(&mut target, |observation| match observation {
        Observation::Died {
            node,
            status,
            last_lines,
        } => Some((node, status, last_lines)),
        _ => None,
    });
    let expected = (
        "s2".to_string(),
        "signal 9".to_string(),
        names(&["first", "last words"]),
    );
    assert_eq!(died, expected);
}

#[apply(fast!)]
fn startup_failure_names_the_node_and_its_output() {
    let workdir = Workdir::new();
    workdir.write_file("nodes/fail-s2", "");
    let error = start_with(spec(&workdir))
        .expect_err("s2 fails")
        .to_string();
    assert!(
        error.starts_with("s2 exited before it was ready (exit 3)"),
        "{error}"
    );
    assert!(error.contains("cannot listen: no such luck"), "{error}");
    assert_eq!(workdir.processes(), Vec::<u32>::new());
}

#[apply(fast!)]
fn repeated_not_voting_event_counts_as_one_server() {
    let workdir = Workdir::new();
    workdir.write_file("nodes/over-s3", "");
    let target = start_with(spec(&workdir));
    assert!(target.is_ok(), "{:?}", target.err());
}

#[apply(fast!)]
fn failed_restart_is_reported_as_a_noop() {
    let workdir = Workdir::new();
    let mut target = start(&workdir);
    kill(&mut target, &["s2"]);
    workdir.write_file("nodes/fail-s2", "");
    assert_eq!(
        restart(&mut target, &["s2"]),
        [noop(
            "s2",
            "it exited before it was ready (exit 3): cannot listen: no such luck"
        )]
    );
}

#[apply(fast!)]
fn unreadable_logs_are_reported_per_server() {
    let workdir = Workdir::new();
    let mut target = start(&workdir);
    let mut observed = ObservationQueue::default();
    kill(&mut target, &["s3"]);
    target.submit(Op::ReadLogs);
    let mut servers = Vec::new();
    while servers.len() < 3 {
        servers.push(observed.next(&mut target, |observation| match observation {
            Observation::Log { server, log } => {
                assert!(
                    matches!(log.source, LogSource::Unreadable { .. }),
                    "{log:?}"
                );
                Some(server.0)
            }
            _ => None,
        }));
    }
    servers.sort_unstable();
    assert_eq!(servers, [1, 2, 3]);
}

#[apply(fast!)]
fn partial_event_line_of_a_killed_node_is_harmless() {
    let workdir = Workdir::new();
    let mut target = start(&workdir);
    kill(&mut target, &["s2"]);
    let events = workdir.path().join("nodes/s2/events.jsonl");
    let mut text = fs::read_to_string(&events).expect("events");
    text.push_str("{\"at_us\":12,\"event\":\"acc");
    fs::write(&events, text).expect("written");
    let started = restart(&mut target, &["s2"]);
    assert!(
        matches!(started[0], NodeChange::Started { .. }),
        "{started:?}"
    );
    assert!(target.failure().is_none());
}

/// The stderr of an `up` that fails because `preparation`, run under `shell`, restricted its environment.
fn up_after(shell: &str, preparation: &str) -> String {
    let workdir = Workdir::new();
    workdir.write_file(
        "chat.yaml",
        "{version: 1, name: chat, cluster: {servers: 3}}\n",
    );
    let up = format!("{preparation} || exit 99; exec paxosctl up chat.yaml -d");
    let line = format!("{shell} sh -c '{up}'");
    let output = wait_for_exit(workdir.shell(&line).spawn().expect("a shell"));
    output.expect_code(3);
    assert_eq!(workdir.processes(), Vec::<u32>::new());
    output.stderr
}

#[apply(fast!)]
fn low_open_file_limit_fails_fast() {
    let stderr = up_after("env", "ulimit -n 24");
    assert!(stderr.contains("the open-file limit is 24"), "{stderr}");
    assert!(!stderr.contains("after 30 s"), "{stderr}");
}

#[apply(fast!)]
fn missing_loopback_and_inotify_limits_fail_fast() {
    require(&[Need::Namespaces]);
    const LIMITS: &str = "/proc/sys/user/max_inotify";
    for (shell, preparation, expected) in [
        ("unshare -Urn", "true", "is the loopback interface up?"),
        (
            "unshare -Ur",
            &format!("echo 0 > {LIMITS}_instances"),
            "fs.inotify.max_user_instances",
        ),
        (
            "unshare -Ur",
            &format!("echo 2 > {LIMITS}_watches"),
            "fs.inotify.max_user_watches",
        ),
    ] {
        let stderr = up_after(shell, preparation);
        assert!(stderr.contains(expected), "{stderr}");
        assert!(!stderr.contains("after 30 s"), "{stderr}");
    }
}

/// The servers exit because they share the full disk, which is not reported as a violation.
#[apply(fast!)]
fn full_disk_ends_the_run_and_checks_the_partial_history() {
    require(&[Need::Namespaces]);
    let workdir = Workdir::new();
    let plan = "\
version: 1
name: much
cluster: {servers: 3}
traffic: [{at: 0s, for: 30s, load: {clients: 8, rate: 4000/s, bytes: 1024}}]
";
    workdir.write_file("much.yaml", plan);
    let small = "mkdir small && mount -t tmpfs -o size=3m none small || exit 99";
    let run = "paxosctl run much.yaml --out small/run --progress none";
    let line = format!("unshare -Urm sh -c '{small}; {run}; code=$?; ls small/run; exit $code'");
    let output = wait_for_exit(workdir.shell(&line).spawn().expect("a shell"));
    // A node may have written half an event and later appended more. The history is then incomplete, and no check runs.
    let is_torn = output.stdout.contains("cannot parse a node's event");
    output.expect_code(if is_torn { 3 } else { 4 });
    let expected = "its history could no longer be written: No space left on device";
    assert!(output.stdout.contains(expected), "{}", output.stdout);
    assert!(!output.stdout.contains("VIOLATED"), "{}", output.stdout);
    for file in ["history.jsonl", "result.json", "report.html"] {
        assert!(output.stdout.contains(file), "{}", output.stdout);
    }
    assert_eq!(workdir.processes(), Vec::<u32>::new());
}
