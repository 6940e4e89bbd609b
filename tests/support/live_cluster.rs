//! A cluster started by `up`, whose nodes tests kill, restart and connect to directly.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use paxosctl::internal::read_secret;
use paxosctl_node::ids::Slot;
use paxosctl_node::value::Value as Chosen;
use paxosctl_node::wire::frame::{self, FrameDecoder};
use paxosctl_node::wire::{ClientMessage, Hello, HelloResponse, Role, Secret, ServerMessage};
use serde_json::Value;

use super::{Workdir, is_alive, wait_until};

/// Path of the cluster secret, relative to the working directory.
const SECRET: &str = ".paxosctl/clusters/live/secret";

/// One node of a [`LiveCluster`] cluster.
pub struct LiveNode {
    pub name: String,
    pub address: SocketAddr,
    pub dir: PathBuf,
    pid: u32,
    arguments: Vec<String>,
    /// The process, if the test started it rather than `up`.
    child: Option<Child>,
}

pub struct LiveCluster<'a> {
    workdir: &'a Workdir,
    pub id: u64,
    pub secret: Secret,
    pub nodes: Vec<LiveNode>,
}

impl LiveCluster<'_> {
    /// Starts the plan's balancer and servers.
    #[track_caller]
    pub fn up<'a>(workdir: &'a Workdir, plan: &str) -> LiveCluster<'a> {
        workdir
            .run(&["up", plan, "-d", "--name", "live"])
            .expect_code(0);
        LiveCluster::attach(workdir)
    }

    /// Attaches to the cluster that is running in this working directory.
    #[track_caller]
    pub fn attach(workdir: &Workdir) -> LiveCluster<'_> {
        let state = workdir.path().join(".paxosctl/clusters/live/state.json");
        let state: Value =
            serde_json::from_slice(&fs::read(state).expect("a state file")).expect("JSON");
        let text = |value: &Value| value.as_str().expect("text").to_owned();
        let nodes = state["nodes"].as_array().expect("nodes");
        let nodes = nodes.iter().map(|node| {
            let pid = node["pid"].as_u64().expect("a pid") as u32;
            LiveNode {
                name: text(&node["name"]),
                address: text(&node["address"]).parse().expect("an address"),
                dir: text(&node["dir"]).into(),
                pid,
                arguments: restart_arguments(pid),
                child: None,
            }
        });
        LiveCluster {
            workdir,
            id: u64::from_str_radix(&text(&state["cluster"]), 16).expect("an id"),
            secret: read_secret(&workdir.path().join(SECRET)).expect("a secret"),
            nodes: nodes.collect(),
        }
    }

    pub fn node(&mut self, name: &str) -> &mut LiveNode {
        let found = self.nodes.iter_mut().find(|node| node.name == name);
        found.expect("a node of the cluster")
    }

    /// Starts a client process. Returns it with the path of its event file.
    pub fn client(&mut self, name: &str, more: &[&str]) -> (Child, PathBuf) {
        let events = self.workdir.path().join(format!("{name}.jsonl"));
        let dir = self.workdir.path().join(format!("client-{name}"));
        let (dir, id) = (dir.display().to_string(), format!("{:016x}", self.id));
        let balancer = self.node("balancer").address.to_string();
        let mut arguments = vec!["node", "client", "--dir", &dir, "--cluster", &id];
        arguments.extend(["--secret", SECRET]);
        arguments.extend(["--name", name, "--balancer", &balancer]);
        arguments.extend(more);
        let child = self
            .workdir
            .command(&arguments)
            .stdin(Stdio::piped())
            .stdout(File::create(&events).expect("a file"))
            .spawn()
            .expect("a client");
        (child, events)
    }

    /// Opens a TCP connection to a node, without a handshake.
    pub fn connect_raw(&mut self, name: &str) -> TcpStream {
        let stream = TcpStream::connect(self.node(name).address).expect("connected");
        let timeout = Some(Duration::from_secs(20));
        stream.set_read_timeout(timeout).expect("a limit");
        stream
    }

    /// Performs the handshake and returns the node's response.
    pub fn handshake(
        &self,
        stream: &mut TcpStream,
        cluster: u64,
        node: &str,
        role: Role,
    ) -> HelloResponse {
        let hello = Hello {
            cluster,
            node: node.to_owned(),
            role,
        };
        let (nonce, mut decoder) = ([7; 32], FrameDecoder::new());
        let address = stream.peer_addr().expect("it is connected").to_string();
        send(stream, &Hello::unnamed(nonce));
        let proof: HelloResponse = receive(stream, &mut decoder);
        let introduction = self.secret.introduce(&hello, nonce, &address, &proof);
        send(
            stream,
            &Some(introduction.expect("the node knows the secret")),
        );
        receive(stream, &mut decoder)
    }

    /// Connects to a server and completes the handshake as a client.
    pub fn connect_client(&mut self, server: &str, name: &str) -> TcpStream {
        let mut stream = self.connect_raw(server);
        let welcome = self.handshake(&mut stream, self.id, name, Role::Client);
        assert!(
            matches!(welcome, HelloResponse::Accepted { .. }),
            "{welcome:?}"
        );
        stream
    }

    /// Every chosen value that a server knows, from slot 1 on.
    pub fn chosen(&mut self, server: &str) -> Vec<Chosen> {
        let mut stream = self.connect_client(server, "reader");
        let mut decoder = FrameDecoder::new();
        let mut all = Vec::new();
        loop {
            let from = Slot(all.len() as u64 + 1);
            send(&mut stream, &ClientMessage::Slots { from });
            match receive(&mut stream, &mut decoder) {
                ServerMessage::Slots { values, .. } if values.is_empty() => return all,
                ServerMessage::Slots { values, .. } => all.extend(values),
                other => panic!("asked for slots, got {other:?}"),
            }
        }
    }

    /// Kills the nodes that the test started, and runs `down` for the rest.
    #[track_caller]
    pub fn down(mut self) {
        for node in &mut self.nodes {
            if node.child.is_some() {
                node.kill();
            }
        }
        self.workdir.run(&["down", "live"]).expect_code(0);
        assert_eq!(self.workdir.processes(), Vec::<u32>::new());
    }
}

impl LiveNode {
    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        let pid = Pid::from_raw(self.pid as i32);
        kill(pid, Signal::SIGKILL).expect("it runs");
        match &mut self.child {
            Some(child) => drop(child.wait().expect("a child")),
            None => wait_until("the node is gone", || (!is_alive(self.pid)).then_some(())),
        }
    }

    /// Restarts the node with its original arguments, without updating the cluster state.
    pub fn start(&mut self) {
        let append = |name: &str| {
            let mut options = File::options();
            options.create(true).append(true);
            options.open(self.dir.join(name)).expect("a file")
        };
        let child = Command::new(env!("CARGO_BIN_EXE_paxosctl"))
            .args(&self.arguments)
            .stdin(Stdio::null())
            .stdout(append("events.jsonl"))
            .stderr(append("stderr.log"))
            .spawn()
            .expect("a node");
        self.pid = child.id();
        self.child = Some(child);
    }

    pub fn is_alive(&self) -> bool {
        is_alive(self.pid)
    }

    /// Peak resident memory, in MiB.
    pub fn peak_memory_mib(&self) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid)).expect("it runs");
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let words: Vec<&str> = line.expect("VmHWM").split_whitespace().collect();
        words[0].parse::<u64>().expect("kB") / 1024
    }

    pub fn open_fds(&self) -> usize {
        fs::read_dir(format!("/proc/{}/fd", self.pid))
            .expect("it runs")
            .count()
    }

    /// Combined size of the node's stderr log and event log, in bytes.
    pub fn output_bytes(&self) -> u64 {
        ["stderr.log", "events.jsonl"]
            .iter()
            .map(|file| fs::metadata(self.dir.join(file)).expect("a file").len())
            .sum()
    }
}

/// The arguments of a running node, without `--die-with-parent`.
fn restart_arguments(pid: u32) -> Vec<String> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).expect("it runs");
    let mut args: Vec<String> = line
        .split(|byte| *byte == 0)
        .map(|arg| String::from_utf8_lossy(arg).into_owned())
        .skip(1)
        .filter(|arg| !arg.is_empty())
        .collect();
    if let Some(flag) = args.iter().position(|arg| arg == "--die-with-parent") {
        args.drain(flag..flag + 2);
    }
    args
}

/// The events in a file, ignoring incomplete lines.
pub fn events(path: &Path) -> Vec<Value> {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

/// Number of events of this kind in a file.
pub fn count_events(path: &Path, kind: &str) -> usize {
    events(path)
        .iter()
        .filter(|event| event["event"] == kind)
        .count()
}

/// Sends a message. Ignores write errors, because the node may have closed the connection.
pub fn send<T: serde::Serialize>(stream: &mut TcpStream, message: &T) {
    let mut bytes = Vec::new();
    frame::encode(message, &mut bytes).expect("a frame");
    let _ = stream.write_all(&bytes);
}

#[track_caller]
pub fn receive<T: serde::de::DeserializeOwned>(
    stream: &mut TcpStream,
    decoder: &mut FrameDecoder,
) -> T {
    let mut bytes = vec![0; 64 * 1024];
    loop {
        if let Some(body) = decoder.next_frame(64 << 20).expect("a sound frame") {
            return frame::decode(body).expect("the message that was asked for");
        }
        let length = stream.read(&mut bytes).expect("an answer");
        assert!(length > 0, "the node closed the connection");
        decoder.extend(&bytes[..length]);
    }
}

/// Makes a scripted client send a chat message.
pub fn send_message(input: &mut ChildStdin, text: &str) {
    let line = serde_json::json!({"say": {"text": text}});
    writeln!(input, "{line}").expect("the client listens");
}
