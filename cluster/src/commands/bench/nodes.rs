//! The chat cluster under benchmark: started as by `up`, and then left unmonitored.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_faults::ServerId;
use paxosctl_node::io::{ColdRead, measure_cold_read};
use paxosctl_node::wire::{ClusterKey, ServerStatus};

use super::cluster::{Cluster, CpuUsage, Sample, cpu_time, kill};
use super::load::{LoadTotals, RunningLoad};
use super::row::LoadShape;
use crate::backend::chat::{BALANCER, ChatBackend, ClusterSpec, HandedOver};
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::output::note;
use crate::ports::Ports;
use crate::process::{MemoryUsage, NodeSpec, Process, Runtime, STDERR_FILE, last_lines, tear_down};
use crate::randomness::random_u64;
use crate::status_client::StatusClient;

/// Timeout of a status request. Under full load the response is slow.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);
/// Time allowed for all servers to have every acknowledged message.
const CONVERGE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A running chat cluster. Dropping it terminates all its processes.
#[derive(Debug)]
pub struct ChatCluster {
    key: ClusterKey,
    runtime: Runtime,
    nodes: Vec<(NodeSpec, Process)>,
    ports: Ports,
}

/// Resource usage of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeUsage {
    pub memory: MemoryUsage,
    /// Open files and sockets.
    pub descriptors: usize,
}

/// Resource usage by node name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Usage(BTreeMap<String, NodeUsage>);

impl Usage {
    pub fn nodes(&self) -> impl Iterator<Item = (&str, NodeUsage)> {
        self.0.iter().map(|(node, usage)| (node.as_str(), *usage))
    }

    pub fn get(&self, node: &str) -> Option<NodeUsage> {
        self.0.get(node).copied()
    }

    pub fn map<T>(&self, f: impl Fn(NodeUsage) -> T) -> BTreeMap<String, T> {
        self.nodes()
            .map(|(node, usage)| (node.to_owned(), f(usage)))
            .collect()
    }
}

/// Number of open file descriptors of a process; 0 if it has exited.
fn count_fds(pid: u32) -> usize {
    std::fs::read_dir(format!("/proc/{pid}/fd")).map_or(0, Iterator::count)
}

impl ChatCluster {
    /// Starts a new cluster in `dir` and waits until it accepts clients.
    ///
    /// # Errors
    /// The cluster did not start.
    pub fn start(servers: u16, dir: &Path, interrupt: &Interrupt) -> Result<ChatCluster, Failure> {
        let spec = ClusterSpec::new(servers, dir.to_owned(), random_u64()?, random_u64()?);
        let runtime = Runtime::local()?;
        let backend = ChatBackend::start(spec, runtime.clone(), interrupt.clone())?;
        let key = backend.key();
        // Reading the nodes' reports would take CPU time from the system being measured.
        let HandedOver { nodes, ports } = backend.hand_over();
        Ok(ChatCluster {
            key,
            runtime,
            nodes,
            ports,
        })
    }

    /// # Errors
    /// A node exited with a message on stderr, for example because its disk is full.
    pub fn expect_alive(&self) -> Result<(), Failure> {
        for (spec, process) in &self.nodes {
            if process.identity().is_alive() {
                continue;
            }
            if let [line] = &last_lines(&spec.dir.join(STDERR_FILE), 1)[..] {
                return Err(Failure::Cluster(format!("{} exited: {line}", spec.name)));
            }
        }
        Ok(())
    }

    /// Queries every server's status.
    ///
    /// # Errors
    /// A server does not respond.
    pub fn statuses(&self) -> Result<Vec<ServerStatus>, Failure> {
        let servers = (1..).map(ServerId).zip(&self.ports.servers);
        servers
            .map(|(server, &address)| {
                StatusClient::connect(address, self.key, STATUS_TIMEOUT)
                    .and_then(|mut observer| observer.status())
                    .map_err(|error| match self.expect_alive() {
                        Err(ended) => ended,
                        Ok(()) => {
                            Failure::Cluster(format!("{server} did not report its status: {error}"))
                        }
                    })
            })
            .collect()
    }

    pub fn node_index(&self, server: ServerId) -> Option<usize> {
        let name = server.to_string();
        self.nodes.iter().position(|(spec, _)| spec.name == name)
    }

    /// Queries a server's status; `None` on an error or timeout.
    pub fn status(&self, server: ServerId, timeout: Duration) -> Option<ServerStatus> {
        let address = *self
            .ports
            .servers
            .get(usize::from(server.0).checked_sub(1)?)?;
        let mut observer = StatusClient::connect(address, self.key, timeout).ok()?;
        observer.status().ok()
    }

    /// Number of nodes, including the balancer.
    pub fn count(&self) -> usize {
        self.nodes.len()
    }

    /// # Errors
    /// The signal cannot be sent.
    pub fn signal(&mut self, node: usize, signal: Signal) -> Result<(), Failure> {
        Ok(self.nodes[node].1.signal(signal)?)
    }

    /// Samples each node's resource usage.
    pub fn usage(&self) -> Usage {
        let nodes = self.nodes.iter();
        Usage(
            nodes
                .map(|(spec, process)| {
                    let has = NodeUsage {
                        memory: MemoryUsage::read(process.pid()).unwrap_or_default(),
                        descriptors: count_fds(process.pid()),
                    };
                    (spec.name.clone(), has)
                })
                .collect(),
        )
    }

    /// Memory usage by server.
    pub fn memory(&self) -> BTreeMap<String, MemoryUsage> {
        let mut memory = self.usage().map(|usage| usage.memory);
        memory.remove(BALANCER);
        memory
    }

    /// Measures the time a new client takes to read the last `count` messages, and then the first.
    ///
    /// # Errors
    /// The messages do not arrive.
    pub fn cold_read(&self, count: u32) -> Result<ColdRead, Failure> {
        let result = measure_cold_read(self.key, self.ports.balancer, count, random_u64()?);
        result
            .map_err(|error| Failure::Cluster(error.to_string()))?
            .ok_or_else(|| Failure::Cluster("a new client does not see the chat".into()))
    }
}

impl Cluster for ChatCluster {
    fn start_load(&self, shape: LoadShape) -> Result<RunningLoad, Failure> {
        RunningLoad::start_chat(self.key, self.ports.balancer, shape)
    }

    fn sample_servers(&self) -> Result<Sample, Failure> {
        let statuses = self.statuses()?;
        let rounds = statuses.iter().map(|status| status.promised.round);
        let cpu = self.nodes.iter().map(|(spec, process)| CpuUsage {
            node: spec.name.clone(),
            used: cpu_time(process),
        });
        Ok(Sample {
            syncs: statuses.iter().map(|status| status.syncs).sum(),
            elections: rounds.max().unwrap_or(0),
            cpu: cpu.collect(),
        })
    }

    fn verify_acks(&self, totals: LoadTotals, interrupt: &Interrupt) -> Result<(), Failure> {
        let LoadTotals {
            acks,
            unacked: open,
        } = totals;
        let deadline = monotonic() + CONVERGE_TIMEOUT;
        loop {
            interrupt.check()?;
            let statuses = self.statuses()?;
            let converged = statuses
                .windows(2)
                .all(|two| (two[0].chosen, two[0].messages) == (two[1].chosen, two[1].messages));
            let messages = statuses.iter().map(|status| status.messages).min();
            let messages = messages.unwrap_or(0);
            if converged && (acks..=acks + open).contains(&messages) {
                return Ok(());
            }
            if monotonic() >= deadline {
                let each: Vec<String> = statuses
                    .iter()
                    .map(|status| {
                        format!(
                            "{} has {} messages in {} slots",
                            status.server, status.messages, status.chosen.0
                        )
                    })
                    .collect();
                return Err(Failure::Cluster(format!(
                    "{acks} messages were acknowledged and {open} are unknown, but {}",
                    each.join(", ")
                )));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn leader(&self) -> Option<usize> {
        let statuses = self.statuses().ok()?;
        let leaders: BTreeSet<_> = statuses.iter().map(|status| status.leader).collect();
        let leader = leaders
            .first()
            .copied()
            .flatten()
            .filter(|_| leaders.len() == 1)?;
        self.node_index(leader.owner()?)
    }

    fn kill(&mut self, node: usize) -> Result<(), Failure> {
        kill(&mut self.nodes[node].1)
    }

    fn restart(&mut self, node: usize) -> Result<(), Failure> {
        let (spec, process) = &mut self.nodes[node];
        *process = self.runtime.start(spec)?;
        Ok(())
    }

    fn await_caught_up(&mut self, interrupt: &Interrupt) -> Result<(), Failure> {
        let deadline = monotonic() + CONVERGE_TIMEOUT;
        let mut wanted = None;
        loop {
            interrupt.check()?;
            match self.statuses() {
                Ok(statuses) => {
                    let chosen = || statuses.iter().map(|status| status.chosen);
                    let wanted = *wanted.get_or_insert_with(|| chosen().max());
                    if statuses.iter().all(|status| status.voting) && chosen().min() >= wanted {
                        return Ok(());
                    }
                }
                Err(error) if monotonic() >= deadline => return Err(error),
                Err(_) => {}
            }
            if monotonic() >= deadline {
                return Err(Failure::Cluster(format!(
                    "a server did not catch up within {} s",
                    CONVERGE_TIMEOUT.as_secs()
                )));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn shut_down(&mut self) -> Result<(), Failure> {
        let mut processes: Vec<Process> =
            self.nodes.drain(..).map(|(_, process)| process).collect();
        Ok(tear_down(&mut processes)?)
    }
}

impl Drop for ChatCluster {
    fn drop(&mut self) {
        if let Err(error) = self.shut_down() {
            note(&format!("warning: {error}"));
        }
    }
}
