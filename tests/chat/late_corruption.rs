//! Corruption in WAL segments that recovery skips because of a checkpoint: the running server finds it later and
//! restarts with an empty log.

use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener};
use std::process::Child;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use paxosctl::internal::{ObserverError, StatusClient};
use paxosctl_faults::ServerId;
use paxosctl_node::ids::{Ballot, Slot};
use paxosctl_node::io::RealDisk;
use paxosctl_node::value::Value;
use paxosctl_node::wal::{Identity, Log, LogLimits, Record};
use paxosctl_node::wire::ClusterKey;

use crate::support::{Workdir, corrupt_segment, wait_for_exit, wait_until};

const CLUSTER: u64 = 0xab;

/// Writes a log for s1 of three servers, with many segments and a final checkpoint. The corrupt byte is in a segment
/// that is read a few seconds after startup.
fn write_corrupt_log(workdir: &Workdir) {
    let dir = workdir.path().join("s1/log");
    let identity = Identity {
        cluster: CLUSTER,
        server: ServerId(1),
        servers: 3,
    };
    let limits = LogLimits {
        segment_bytes: 1,
        checkpoint_bytes: 0,
        ..LogLimits::default()
    };
    let disk = Arc::new(RealDisk::open(&dir).expect("a disk"));
    let mut opened = Log::open_with(disk, identity, 11, limits).expect("a log");
    let learned = Record::Learned {
        slot: Slot(1),
        value: Value::Noop,
    };
    opened.history.push(Slot(1), Value::Noop);
    opened.history.record_index(Slot(1), 1, &[]);
    let located = opened.writer.commit(&[learned]).expect("written");
    opened.history.located(&located);
    for round in 1..20 {
        let ballot = Ballot::new(round, ServerId(2));
        let promised = Record::Promised { ballot };
        opened.writer.commit(&[promised]).expect("written");
    }
    let checkpoint = opened.history.checkpoint(Vec::new(), Vec::new());
    opened.writer.checkpoint(checkpoint).expect("written");
    while let Some(work) = opened.writer.next_maintenance() {
        work.run().expect("done");
    }
    assert!(dir.join("checkpoint").exists());
    corrupt_segment(&dir.join("00000012.log"));
}

/// Starts s1 without its peers.
fn start(workdir: &Workdir, more: &[&str]) -> (Child, SocketAddr) {
    let port = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = port.local_addr().expect("an address");
    drop(port);
    let members = format!("s1={address},s2=127.0.0.1:2,s3=127.0.0.1:3");
    let dir = workdir.path().join("s1");
    let mut arguments = vec!["node", "server", "--dir", dir.to_str().expect("text")];
    arguments.extend(["--cluster", "ab", "--id", "1", "--members", &members]);
    arguments.extend(["--balancer", "127.0.0.1:4"]);
    arguments.extend(more);
    let file = |name| File::create(workdir.path().join(name)).expect("a file");
    let child = (workdir.command(&arguments))
        .stdout(file("events"))
        .stderr(file("words"))
        .spawn()
        .expect("paxosctl starts");
    (child, address)
}

/// The names of the events that the server reported, apart from those about its fault rules.
fn events(workdir: &Workdir) -> Vec<String> {
    let text = fs::read_to_string(workdir.path().join("events")).expect("a file");
    let lines = text.lines().filter_map(|line| {
        let line: serde_json::Value = serde_json::from_str(line).ok()?;
        line["event"].as_str().map(str::to_owned)
    });
    lines
        .filter(|name| name != "links" && name != "machine")
        .collect()
}

fn observe(address: SocketAddr) -> StatusClient {
    wait_until("the server listens", || {
        let key = ClusterKey::without_secret(CLUSTER);
        StatusClient::connect(address, key, Duration::from_secs(20)).ok()
    })
}

/// Polls the status until the server closes the connection.
#[track_caller]
fn wait_for_disconnect(mut observer: StatusClient) {
    let end = wait_until("the connection ends", || observer.status().err());
    let is_end = matches!(end, ObserverError::Closed | ObserverError::Broken(_));
    assert!(is_end, "{end}");
}

#[apply(slow!)]
fn late_corruption_restarts_the_server_as_non_voter() {
    let workdir = Workdir::new();
    write_corrupt_log(&workdir);
    let (child, address) = start(&workdir, &[]);
    wait_for_disconnect(observe(address));
    // The same process serves again, with a new log.
    let mut again = observe(address);
    again.status().expect("an answer");
    assert!(
        workdir
            .path()
            .join("s1/log.damaged-1/00000012.log")
            .exists()
    );
    kill(Pid::from_raw(child.id() as i32), Signal::SIGTERM).expect("signalled");
    wait_for_exit(child).expect_code(0);
    let expected = [
        ["started", "recovered", "ready"].as_slice(),
        &["started", "log_set_aside", "recovered", "ready"],
        &["not_voting", "stopping"],
    ];
    assert_eq!(events(&workdir), expected.concat());
}

#[apply(slow!)]
fn late_corruption_stops_the_server_if_configured() {
    let workdir = Workdir::new();
    write_corrupt_log(&workdir);
    let (child, address) = start(&workdir, &["--on-damage", "stop"]);
    wait_for_disconnect(observe(address));
    wait_for_exit(child).expect_code(3);
    let stderr = fs::read_to_string(workdir.path().join("words")).expect("a file");
    assert!(
        stderr.contains("the log is damaged: ") && stderr.contains("00000012.log"),
        "{stderr}"
    );
    assert!(!workdir.path().join("s1/log.damaged-1").exists());
    assert_eq!(events(&workdir), ["started", "recovered", "ready"]);
}
