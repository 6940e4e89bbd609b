//! Runs a short-lived cluster and its clients, either as local processes or in isolated hosts.

use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde::de::DeserializeOwned;

use super::cluster::System;
use super::etcd;
use super::load_process::{LoadJob, LoadTarget, Rate};
use super::row;
use crate::backend::chat::{ChatBackend, ClusterSpec, HandedOver};
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::output::note;
use crate::ports::{FixedPorts, Ports};
use crate::process::{
    EVENTS_FILE, NodeHosts, NodeSpec, Process, Runtime, STDERR_FILE, last_lines, tear_down,
};
use crate::randomness::random_u64;
use crate::state::SECRET_FILE;
use crate::state::bench_dir::WorkDir;

const SERVERS: u16 = 3;
/// The server in whose directory sync latency is measured.
pub const SYNC_NODE: &str = "s1";
/// etcd's client and peer ports inside hosts.
const ETCD_PORTS: [u16; 2] = [2379, 2479];
/// Time that a subprocess may take beyond its measurement period.
const GRACE_PERIOD: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Environment in which the nodes run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hosting {
    /// Plain local processes.
    None,
    Hosts,
    /// Isolated hosts whose servers have FUSE disks that can simulate power loss.
    HostsWithDisks,
}

/// Directory and runtime for one cluster. Dropping it terminates all its processes.
pub struct Placement {
    dir: PathBuf,
    runtime: Runtime,
    /// Port reservations, where needed.
    ports: Vec<Ports>,
    processes: Vec<Process>,
}

impl Placement {
    /// # Errors
    /// Isolated hosts cannot be created on this machine.
    pub fn new(work_dir: &mut WorkDir, hosting: Hosting) -> Result<Placement, Failure> {
        let dir = work_dir.next_path();
        fs::create_dir(&dir).map_err(|error| Failure::file("make", &dir, error))?;
        let dir = fs::canonicalize(&dir).unwrap_or(dir);
        let hosts = || NodeHosts::new(0, SERVERS, dir.clone());
        let runtime = Runtime::local()?;
        Ok(Placement {
            runtime: match hosting {
                Hosting::None => runtime,
                Hosting::Hosts => runtime.isolated(hosts()?),
                Hosting::HostsWithDisks => runtime.isolated(hosts()?.with_disks()),
            },
            dir,
            ports: Vec::new(),
            processes: Vec::new(),
        })
    }

    /// Terminates all processes and removes their files.
    ///
    /// # Errors
    /// The directory cannot be removed.
    pub fn clear(self, work_dir: &WorkDir) -> Result<(), Failure> {
        let dir = self.dir.clone();
        drop(self);
        work_dir.clear(&dir)
    }

    /// Starts a new cluster and measures its throughput and latency.
    ///
    /// # Errors
    /// The cluster does not start, or the load process gives no result.
    pub fn measure_rate(
        &mut self,
        system: &System,
        clients: u32,
        connections: u32,
        ms: u64,
        interrupt: &Interrupt,
    ) -> Result<Rate, Failure> {
        let target = match system {
            System::Paxosctl => self.start_chat(interrupt)?,
            System::Etcd(program) => self.start_etcd(program)?,
        };
        let job = LoadJob {
            whom: target,
            servers: SERVERS,
            clients,
            connections,
            ms,
        };
        let timeout = GRACE_PERIOD + Duration::from_millis(ms);
        self.run_subcommand("load", "load", &row::json(&job), timeout, interrupt)
    }

    /// Latency of one append plus sync in a server's directory, in microseconds.
    ///
    /// # Errors
    /// The measurement gives no result.
    pub fn sync_us(&mut self, interrupt: &Interrupt) -> Result<f64, Failure> {
        self.run_subcommand(SYNC_NODE, "syncs", "", GRACE_PERIOD, interrupt)
    }

    /// Runs a `bench` subcommand as `node`, sends it one line on stdin, and parses its stdout as JSON.
    fn run_subcommand<T: DeserializeOwned>(
        &mut self,
        node: &str,
        subcommand: &str,
        input: &str,
        timeout: Duration,
        interrupt: &Interrupt,
    ) -> Result<T, Failure> {
        let spec = NodeSpec {
            name: node.into(),
            arguments: ["bench", subcommand].map(OsString::from).to_vec(),
            dir: self.dir.join(node),
            takes_commands: true,
        };
        let mut process = self.runtime.start(&spec)?;
        process.command(input);
        let deadline = monotonic() + timeout;
        let status = loop {
            if let Some(status) = process.ended() {
                break status.to_owned();
            }
            if monotonic() >= deadline || interrupt.is_set() {
                break "timed out".to_owned();
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        self.processes.push(process);
        interrupt.check()?;
        let stdout = fs::read_to_string(spec.dir.join(EVENTS_FILE)).unwrap_or_default();
        serde_json::from_slice(stdout.as_bytes()).map_err(|_| {
            let stderr = last_lines(&spec.dir.join(STDERR_FILE), 3).join("\n  | ");
            Failure::Cluster(format!("nothing was measured ({status}): {stderr}"))
        })
    }

    fn start_chat(&mut self, interrupt: &Interrupt) -> Result<LoadTarget, Failure> {
        let dir = self.dir.clone();
        let spec = ClusterSpec::new(SERVERS, dir, random_u64()?, random_u64()?);
        let cluster = spec.cluster;
        let backend = ChatBackend::start(spec, self.runtime.clone(), interrupt.clone())?;
        let balancer = backend.balancer_address();
        // Reading the nodes' reports would take CPU time from the system being measured.
        let HandedOver { nodes, ports } = backend.hand_over();
        self.ports.push(ports);
        (self.processes).extend(nodes.into_iter().map(|(_, process)| process));
        Ok(LoadTarget::Chat {
            cluster,
            secret: self.dir.join(SECRET_FILE),
            balancer,
        })
    }

    fn start_etcd(&mut self, program: &etcd::Program) -> Result<LoadTarget, Failure> {
        let mut random = ChaCha8Rng::seed_from_u64(random_u64()?);
        for first in ETCD_PORTS {
            let wishes = FixedPorts {
                balancer: None,
                first_server: Some(first),
            };
            self.ports.push(match self.runtime.hosts() {
                Some(hosts) => Ports::in_hosts(hosts, wishes),
                None => Ports::choose(SERVERS, FixedPorts::default(), &mut random)?,
            });
        }
        let [clients, peers] = [0, 1].map(|which| self.ports[which].servers.clone());
        let mut members = Vec::new();
        for (spec, endpoint) in etcd::members(program, "s", &self.dir, &clients, &peers) {
            self.processes.push(self.runtime.start(&spec)?);
            members.push(endpoint);
        }
        Ok(LoadTarget::Etcd { members })
    }
}

impl Drop for Placement {
    fn drop(&mut self) {
        if let Err(leftovers) = tear_down(&mut self.processes) {
            for leftover in leftovers {
                note(&format!("warning: {leftover}"));
            }
        }
    }
}
