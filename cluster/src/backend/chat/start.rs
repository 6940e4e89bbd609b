//! Starts a chat cluster: ports, processes and readiness.

use std::collections::BTreeSet;
use std::sync::mpsc::channel;
use std::time::Duration;

use paxosctl_engine::chat::history::node_event;
use paxosctl_engine::under_test::{BackendError, HostFaultTables};
use paxosctl_faults::ServerId;
use paxosctl_faults::link::LinkRules;
use paxosctl_node::event::NodeEvent;
use paxosctl_node::paxos::Quorum;
use paxosctl_node::wire::ClusterKey;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::preflight::{self, PreflightError};
use super::{ChatBackend, Incoming, spec::ClusterSpec};
use crate::backend::common::output_timestamps::record_run_start;
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::link_counters::LinkCounters;
use crate::ports::{PortError, Ports};
use crate::process::wait::ProcessMonitor;
use crate::process::{FileWatcher, Runtime, RuntimeError, STDERR_FILE, Tail, last_lines};
use crate::state::{SecretError, load_or_create_secret};

/// Time allowed for the balancer and the servers to become ready, and then for each client to join.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of attempts to choose ports, in case another program takes one first.
const PORT_TRIES: u32 = 3;
/// Lines of a node's stderr shown in an error.
const LAST_LINES: usize = 5;

/// Reason that a cluster failed to start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Port(#[from] PortError),
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error("cannot watch the nodes: {0}")]
    Watch(#[source] std::io::Error),
    #[error(transparent)]
    Machine(#[from] PreflightError),
    #[error("{node} exited before it was ready ({status}){}", quoted(.last_lines))]
    Ended {
        node: String,
        status: String,
        last_lines: Vec<String>,
    },
    #[error(
        "no majority of the servers can vote:\n  | {}\nWhat to do: restore the lost disks; if you \
         only have older copies of all servers, continue from their combined state with `up \
         --restored`; or start a new chat with `up --fresh`",
        .reasons.join("\n  | ")
    )]
    NoMajority { reasons: Vec<String> },
    #[error("after {} s {missing}{}", READY_TIMEOUT.as_secs(), quoted(.last_lines))]
    NotReady {
        missing: String,
        last_lines: Vec<String>,
    },
    #[error(transparent)]
    Copy(#[from] BackendError),
    #[error("interrupted")]
    Interrupted { signal: i32 },
}

impl ChatBackend {
    /// Starts the balancer, the servers and then the clients, each after the previous client has joined, and returns
    /// when all of them are ready.
    ///
    /// # Errors
    /// The cluster did not come up. Everything that was started is stopped.
    pub fn start(
        spec: ClusterSpec,
        runtime: Runtime,
        interrupt: Interrupt,
    ) -> Result<ChatBackend, StartError> {
        preflight::check(spec.members.len() as u16)?;
        // Ports derive from the cluster's ID, which is random for every cluster.
        let mut random = ChaCha8Rng::seed_from_u64(spec.cluster ^ u64::from(std::process::id()));
        let key = ClusterKey {
            id: spec.cluster,
            secret: Some(load_or_create_secret(&spec.dir)?),
        };
        if let Some(hosts) = runtime.hosts() {
            let ports = Ports::in_hosts(hosts, spec.wishes);
            let mut target = ChatBackend::new(spec, key, runtime, interrupt, ports)?;
            return target.bring_up().map(|()| target);
        }
        let mut tries = 1;
        loop {
            // A server's port follows from its number, even if other servers were removed.
            let highest = spec.members.last().map_or(0, |server| server.0);
            let ports = Ports::choose(highest, spec.wishes, &mut random)?;
            let mut target =
                ChatBackend::new(spec.clone(), key, runtime.clone(), interrupt.clone(), ports)?;
            let error = match target.bring_up() {
                Ok(()) => return Ok(target),
                Err(error) => error,
            };
            // Stop our own nodes first, so that any port still taken belongs to another program.
            let _ = target.tear_down();
            let Some((node, address)) = target.ports.stolen().into_iter().next() else {
                return Err(error);
            };
            if spec.wishes.is_fixed(&node) {
                let port = address.port();
                return Err(PortError::Taken { port, node }.into());
            }
            if tries == PORT_TRIES {
                return Err(error);
            }
            tries += 1;
        }
    }

    fn new(
        spec: ClusterSpec,
        key: ClusterKey,
        runtime: Runtime,
        interrupt: Interrupt,
        ports: Ports,
    ) -> Result<ChatBackend, StartError> {
        let (sender, incoming) = channel();
        let reports = sender.clone();
        let watcher = FileWatcher::start(move |node: &String, tail| {
            reports.send(read_events(node, tail)).is_ok()
        })
        .map_err(StartError::Watch)?;
        let addresses = ports.addresses(&spec.members);
        Ok(ChatBackend {
            cpu: Some(Default::default()),
            spec,
            key,
            runtime,
            ports,
            addresses,
            joining: Default::default(),
            interrupt,
            nodes: Vec::new(),
            watcher,
            incoming,
            sender,
            inbox: Vec::new(),
            opened: false,
            has_leader: false,
            last_reconfig: None,
            pending_reconfig: None,
            jobs: Default::default(),
            ready: None,
            links: LinkRules::default(),
            packets: LinkCounters::default(),
            host_faults: HostFaultTables::default(),
            failure: None,
        })
    }

    fn bring_up(&mut self) -> Result<(), StartError> {
        self.launch(self.spec.balancer(&self.ports))?;
        for server in self.spec.members.clone() {
            self.launch(self.spec.server(server, &self.addresses, &self.ports))?;
        }
        self.await_all(|target| {
            if let Some(node) = target.nodes.iter().find(|node| !node.is_ready()) {
                return Some(format!("{} is not listening yet", node.name()));
            }
            if !target.has_leader {
                return Some("no leader has been elected yet".into());
            }
            (!target.opened).then(|| "the balancer is not accepting clients yet".into())
        })?;
        self.find_joining();
        for client in self.spec.clients.clone() {
            self.launch(self.spec.client(&client, &self.ports))?;
            self.await_all(|target| {
                let joined = target
                    .find(&client)
                    .is_some_and(|node| node.has_started() && node.reported.joined);
                (!joined).then(|| format!("{client} has not joined the chat yet"))
            })?;
        }
        let members = self.spec.members.iter();
        let servers: Vec<String> = members.map(|server| server.to_string()).collect();
        self.copy_logs(&servers)?;
        let ready = monotonic();
        // On failure, the HTML report only lacks the timestamps of the output.
        let _ = record_run_start(&self.spec.dir, ready);
        self.ready = Some(ready);
        Ok(())
    }

    /// Waits until `missing` returns `None`, and fails if a node exits.
    fn await_all(
        &mut self,
        mut missing: impl FnMut(&mut ChatBackend) -> Option<String>,
    ) -> Result<(), StartError> {
        let mut still_missing = None;
        self.wait_until(monotonic() + READY_TIMEOUT, |target| {
            still_missing = missing(target);
            still_missing.is_none()
                || target.interrupt.is_set()
                || target.nodes.iter_mut().any(|node| node.is_down())
                || target.has_no_majority()
        });
        if let Some(signal) = self.interrupt.signal() {
            return Err(StartError::Interrupted { signal });
        }
        for node in &mut self.nodes {
            if let Some(status) = node.process.ended() {
                return Err(StartError::Ended {
                    status: status.to_owned(),
                    node: node.name().to_owned(),
                    last_lines: last_lines(&node.spec.dir.join(STDERR_FILE), LAST_LINES),
                });
            }
        }
        match still_missing {
            None => Ok(()),
            Some(_) if self.has_no_majority() => Err(StartError::NoMajority {
                reasons: self
                    .not_voting()
                    .map(|(server, reason)| format!("{server} does not vote: {reason}"))
                    .collect(),
            }),
            Some(missing) => Err(StartError::NotReady {
                missing,
                last_lines: self.all_last_lines(),
            }),
        }
    }

    /// Whether so many members may not vote that the rest cannot form a quorum.
    fn has_no_majority(&mut self) -> bool {
        let not_voting = self.not_voting().filter_map(|(name, _)| name.parse().ok());
        let not_voting = BTreeSet::from_iter(not_voting);
        let lacks_quorum = |members: &BTreeSet<ServerId>| {
            let quorum = Quorum::new(members.len() as u16);
            !quorum.is_possible_without(members.intersection(&not_voting).count())
        };
        if !lacks_quorum(&self.spec.members) {
            return false;
        }
        // A server whose removal was interrupted is still started, but only the logs know that it has left.
        let view = self.doors().query(None);
        let changed = view.members().filter(|members| members.version > 0);
        view.answers.len() == self.spec.members.len()
            && changed.is_none_or(|members| lacks_quorum(&members.servers().collect()))
    }

    /// The servers that may not vote, and why.
    fn not_voting(&self) -> impl Iterator<Item = (&str, &str)> {
        (self.nodes.iter())
            .filter_map(|node| Some((node.name(), node.reported.not_voting.as_deref()?)))
    }

    fn all_last_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for node in &self.nodes {
            for line in last_lines(&node.spec.dir.join(STDERR_FILE), LAST_LINES) {
                lines.push(format!("{}: {line}", node.name()));
            }
        }
        lines
    }
}

/// Reads the new events in a node's event file.
fn read_events(node: &str, tail: &mut Tail) -> Incoming {
    let mut events: Vec<NodeEvent> = Vec::new();
    let mut unreadable = None;
    let read = tail.read(|line| match node_event(line) {
        Ok(event) => events.push(event),
        // A partial or empty line: its writer was killed.
        Err(error) if error.is_eof() => {}
        Err(error) => {
            unreadable.get_or_insert_with(|| format!("{error}: {}", String::from_utf8_lossy(line)));
        }
    });
    if let Err(error) = read {
        unreadable.get_or_insert_with(|| error.to_string());
    }
    Incoming::Events {
        node: node.to_owned(),
        events,
        unreadable,
    }
}

fn quoted(lines: &[String]) -> String {
    if lines.is_empty() {
        return "; no output".into();
    }
    lines
        .iter()
        .fold("; last lines:".into(), |text, line| text + "\n  | " + line)
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Failure {
        match error {
            StartError::Interrupted { signal } => Failure::Interrupted { signal },
            other => Failure::Cluster(format!("the cluster did not start: {other}")),
        }
    }
}
