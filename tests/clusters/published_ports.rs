//! Reaching a cluster: published ports, the name server, and nodes with several addresses.

use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use serde_json::Value as Json;

use crate::harness::{Need, require};
use crate::support::image_user::ImageUser;
use crate::support::images::{Layer, TestImage};
use crate::support::{Output, Workdir, wait_for_exit, wait_until};

/// Each server echoes lines on port 7000, prefixed with its hostname.
const ECHO: &str = "#!/bin/sh\nwhile read line; do echo $(hostname) $line; done\n";

/// A cluster of two echo servers, which is stopped on drop.
struct EchoCluster(ImageUser);

impl EchoCluster {
    /// Returns the cluster and the output of `up`.
    fn up(keys: &str, flags: &[&str]) -> (EchoCluster, String) {
        require(&[Need::Hosts]);
        let cluster = EchoCluster(ImageUser::new());
        TestImage::busybox()
            .layer(Layer::new().program("echo", ECHO))
            .save(&cluster.0.path("box.tar"));
        let description = format!(
            "version: 1
servers: {{image: ./box.tar, start: 'nc -ll -p 7000 -e /echo', ready: {{tcp: 7000}}}}
{keys}
clients: {{speaks: lines}}
workloads: [set]
"
        );
        cluster.0.workdir.write_file("echo.yaml", &description);
        let up = cluster.run(&[&["up", "echo.yaml", "-d", "--servers", "2"], flags].concat());
        up.expect_code(0);
        (cluster, up.stderr)
    }

    fn run(&self, arguments: &[&str]) -> Output {
        let mut command = self.0.isolate(self.0.workdir.command(arguments));
        wait_for_exit(command.spawn().expect("paxosctl starts"))
    }

    fn ps(&self) -> Json {
        serde_json::from_str(&self.run(&["ps", "--json"]).stdout).expect("JSON")
    }

    /// The only published address of a server.
    fn address(&self, index: usize) -> SocketAddr {
        let ps = self.ps();
        let published = ps["nodes"][index]["published"].as_array();
        let [mapping] = &published.expect("a list")[..] else {
            panic!("{ps}");
        };
        assert_eq!(mapping["port"], 7000);
        serde_json::from_value(mapping["address"].clone()).expect("an address")
    }

    fn exec(&self, node: &str, line: &str) -> Output {
        self.run(&["exec", node, "--", "sh", "-c", line])
    }
}

impl Drop for EchoCluster {
    fn drop(&mut self) {
        self.run(&["down", "--all"]);
    }
}

fn send_ping(address: SocketAddr) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(address).expect("a published port");
    let timeout = Some(Duration::from_secs(60));
    stream.set_read_timeout(timeout).expect("a timeout");
    // A reset may arrive first; the read reports it then.
    let _ = stream.write_all(b"ping\n");
    BufReader::new(stream)
}

fn read_line(stream: &mut BufReader<TcpStream>) -> Result<String, ErrorKind> {
    let mut line = String::new();
    let read = stream.read_line(&mut line);
    read.map(|_| line).map_err(|error| error.kind())
}

fn is_refused(address: SocketAddr) -> bool {
    TcpStream::connect(address).is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

#[apply(slow!)]
fn published_connections_cross_the_switch() {
    let (cluster, _) = EchoCluster::up("", &["--publish"]);
    let [s1, s2] = [0, 1].map(|index| cluster.address(index));
    assert!(s1.ip().is_loopback());
    assert!(cluster.run(&["ps"]).stdout.contains(&s2.to_string()));
    assert_eq!(read_line(&mut send_ping(s1)), Ok("s1 ping\n".into()));

    cluster.run(&["partition", "published | s1"]).expect_code(0);
    let mut blocked = send_ping(s1);
    wait_until("the partition to drop a packet", || {
        (cluster.ps()["faults"][0]["hits"].as_u64() > Some(0)).then_some(())
    });
    assert_eq!(read_line(&mut send_ping(s2)), Ok("s2 ping\n".into()));
    blocked.get_ref().set_nonblocking(true).expect("a mode");
    assert_eq!(read_line(&mut blocked), Err(ErrorKind::WouldBlock));
    blocked.get_ref().set_nonblocking(false).expect("a mode");
    cluster.run(&["heal"]).expect_code(0);
    assert_eq!(read_line(&mut blocked), Ok("s1 ping\n".into()));

    cluster.run(&["refuse", "published -> s2"]).expect_code(0);
    assert!(is_refused(s2) && !is_refused(s1));
    cluster.run(&["heal"]).expect_code(0);
    assert_eq!(read_line(&mut send_ping(s2)), Ok("s2 ping\n".into()));

    cluster
        .run(&["plan", "export", "-o", "again.yaml"])
        .expect_code(0);
    cluster.run(&["validate", "again.yaml"]).expect_code(0);
    for fault in ["kill", "stop"] {
        cluster.run(&[fault, "s2"]).expect_code(0);
        assert!(is_refused(s2), "{fault}");
        let taken = TcpListener::bind(s2)
            .map(drop)
            .map_err(|error| error.kind());
        assert_eq!(taken, Err(ErrorKind::AddrInUse));
        cluster.run(&["heal"]).expect_code(0);
        assert_eq!(read_line(&mut send_ping(s2)), Ok("s2 ping\n".into()));
    }
    cluster.run(&["down"]).expect_code(0);
    assert_eq!(read_line(&mut blocked).unwrap_or_default(), "");
}

#[apply(slow!)]
fn published_port_follows_its_listener() {
    let (cluster, _) = EchoCluster::up("", &["-p", "7001"]);
    let address = &cluster.ps()["nodes"][0]["published"][0]["address"];
    let address: SocketAddr = serde_json::from_value(address.clone()).expect("an address");
    assert!(is_refused(address));
    let serve_once = ["exec", "s1", "--", "nc", "-l", "-p", "7001", "-e", "/echo"];
    let mut command = cluster.0.isolate(cluster.0.workdir.command(&serve_once));
    let server = command.spawn().expect("paxosctl starts");
    drop(wait_until("the port opens", || {
        TcpStream::connect(address).ok()
    }));
    wait_for_exit(server);
    wait_until("the port closes", || is_refused(address).then_some(()));
}

#[apply(slow!)]
fn ports_are_published_beside_the_leader_probe_of_a_role() {
    require(&[Need::Hosts, Need::Program("busybox")]);
    let cluster = EchoCluster(ImageUser::new());
    let description = "version: 1
roles:
  web: {count: 1, start: 'busybox nc -ll -p 7000 -e cat', ready: {tcp: 7000}, leader: {run: echo s1}}
";
    cluster.0.workdir.write_file("web.yaml", description);
    cluster.run(&["up", "web.yaml", "-d", "-p"]).expect_code(0);
    let response = read_line(&mut send_ping(cluster.address(0)));
    assert_eq!(response, Ok("ping\n".into()));
}

#[apply(slow!)]
fn taken_port_gets_a_warning_and_another_port() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let taken_address = taken.local_addr().expect("an address");
    let only = format!(
        "only: {{s2: {{publish: [\"{}:7000\"]}}}}",
        taken_address.port()
    );
    let (cluster, output) = EchoCluster::up(&only, &[]);
    assert!(
        output.contains(&format!("cannot bind {taken_address}")),
        "{output}"
    );
    assert_eq!(cluster.ps()["nodes"][0]["published"], serde_json::json!([]));
    let response = read_line(&mut send_ping(cluster.address(1)));
    assert_eq!(response, Ok("s2 ping\n".into()));
}

#[apply(slow!)]
fn name_server_and_extra_addresses_work_in_images() {
    let (cluster, _) = EchoCluster::up("only: {s2: {extra_addresses: [172.29.0.11]}}", &[]);
    for query in ["nslookup s2", "nslookup s2 127.0.0.11"] {
        let output = cluster.exec("s1", query);
        assert!(
            output.expect_code(0).stdout.contains("10.77.0.2"),
            "{output:?}"
        );
    }
    assert!(
        cluster
            .exec("s1", "nslookup s7")
            .stdout
            .contains("NXDOMAIN")
    );
    let ping = "echo ping | nc 172.29.0.11 7000";
    assert_eq!(cluster.exec("s1", ping).stdout, "s2 ping\n");

    cluster.run(&["partition", "s1 | s2"]).expect_code(0);
    cluster.exec("s1", "nslookup s2").expect_code(0);
    cluster
        .exec("s1", "nc -w 1 172.29.0.11 7000")
        .expect_code(1);
}

#[apply(slow!)]
fn isolate_disconnects_a_server_from_sidecars() {
    let sidecar = "beside: {watcher: {image: ./box.tar, start: 'sleep 1000', runs: always}}";
    let (cluster, _) = EchoCluster::up(sidecar, &[]);
    cluster.run(&["isolate", "s1"]).expect_code(0);
    cluster.exec("watcher", "nc -w 1 s1 7000").expect_code(1);
    assert_eq!(
        cluster.exec("watcher", "echo ping | nc s2 7000").stdout,
        "s2 ping\n"
    );
    let plan = cluster.run(&["plan", "export"]);
    assert!(
        !plan.expect_code(0).stdout.contains("clients: [watcher"),
        "{plan:?}"
    );
}

#[apply(slow!)]
fn published_port_follows_a_listener_that_replaces_another() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    let description = "version: 1\nname: kv\nservers: {start: redis-server --protected-mode no, ready: {tcp: 6379}}\n";
    workdir.write_file("kv.yaml", description);
    let up = [
        "up",
        "kv.yaml",
        "-d",
        "--servers",
        "1",
        "--publish",
        "--json",
    ];
    let address = &workdir.run(&up).expect_code(0).json()["nodes"][0]["published"][0]["address"];
    let address: SocketAddr = serde_json::from_value(address.clone()).expect("an address");
    // The number of sockets is the same after each change.
    for (from, to, refuses) in [("6379", "6380", true), ("6380", "6379", false)] {
        let change = format!("exec s1 -- redis-cli -p {from} config set port {to}");
        (workdir.run(&Vec::from_iter(change.split(' ')))).expect_code(0);
        wait_until("the port follows", || {
            (is_refused(address) == refuses).then_some(())
        });
    }
    workdir.run(&["down"]).expect_code(0);
}
