//! Backend for an external system under test, run from its description: unmodified programs in isolated hosts, clients
//! that use JSON lines, and a switch between all of them.

mod actions;
mod addresses;
mod allowed_exits;
mod assertions;
mod client;
mod client_access;
mod clocks;
mod closing;
mod commands;
mod container;
mod diagnose;
mod digest_output;
mod disk_recovery;
mod disks;
mod events;
mod exec;
mod exits;
mod failpoints;
mod file_operations;
mod final_polls;
mod final_reads;
mod health;
mod hooks;
mod http_probe;
mod image;
mod jobs;
mod leader;
mod leader_evidence;
mod leader_query;
mod leader_votes;
mod link_hits;
mod locate;
pub(crate) mod malformed_log;
mod node_map;
mod operator;
mod panics;
mod positions;
mod probe;
mod published_ports;
mod readiness;
mod recreations;
mod resources;
mod restart_policy;
mod restart_wait;
mod role_leaders;
mod role_startup;
mod roll_call;
mod sandbox;
mod saved_output;
mod secret_files;
mod self_reports;
mod server;
mod sidecars;
pub(crate) mod simulation;
mod smoke_test;
mod start;
mod start_order;
mod startup_progress;
mod status;
mod storage;
mod triggers;
mod under_test;
mod unflushed;
mod watches;
mod worker;

pub use super::common::programs::{find_program, is_installed, missing_programs, search_path};
pub(crate) use file_operations::file_operations;
pub(crate) use image::fetch_images;
pub use image::{check_pinned, pin_images};
pub(crate) use node_map::{OWN_SERVER, PUBLISHED_BLOCK, is_layer};
pub use node_map::{remove_data, restore_data};
pub(crate) use published_ports::{PublishRequest, PublishTarget};
pub use restart_wait::ReadinessCheck;
pub use smoke_test::SmokeCluster;
pub use start::{InitialData, StartError};
pub use startup_progress::still_waiting;
#[cfg(test)]
pub use status::ProcessStatus;
pub use status::{EnterInfo, NodeSummary, ServerStatus, SystemStatus};

use std::collections::BTreeMap;
use std::io;
use std::os::fd::BorrowedFd;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{Circumstances, Fact, Record, RollCall, SidecarState};
use paxosctl_engine::under_test::{Backend, HostFaultTables, JobTable, Observation, Readiness};
use paxosctl_engine::workload::{Model, SharedKeys};
use paxosctl_hosts::{Disk, Network, Recording};

pub(crate) use super::common::final_read_ops::FinalReadOps;
pub(crate) use super::common::load::{OpSource, RunningLoad, count as count_loads, further_writes};

pub(crate) use super::common::output_capture::last_lines as last_words;
use crate::clock::monotonic;
use crate::interrupt::Interrupt;
use crate::process::cpu_wait::{CpuLoss, CpuMonitor};
use crate::process::wait::{ProcessMonitor, not_started};
use final_reads::FinalReads;
use leader::LeaderTracker;
use link_hits::LinkFaults;
use node_map::NodeMap;
use readiness::Prober;
use server::Server;
use triggers::Terms;
use worker::{IdCounters, Worker};

/// Polling interval for state changes that raise no event.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A running external system. Dropping it kills all its processes.
#[derive(Debug)]
pub struct ExternalBackend {
    workload: Model,
    loads: u64,
    shared_keys: SharedKeys,
    map: NodeMap,
    network: Network,
    interrupt: Interrupt,
    servers: Vec<Server>,
    sidecars: Vec<sidecars::Sidecar>,
    clients: Vec<Worker>,
    probe: probe::Probe,
    /// The answers so far, in the order of the probe's lanes.
    roll_call: RollCall,
    closing: closing::Closing,
    commands: commands::Commands,
    leader_tracker: Option<LeaderTracker>,
    role_leaders: role_leaders::RoleLeaders,
    /// The host of the probes that run on demand, once one has run.
    prober: Option<sandbox::Sandbox>,
    leader_evidence: leader_evidence::LeaderEvidence,
    /// The leader that was last reported to the history.
    reported_leader: Option<String>,
    terms: Terms,
    watches: watches::Watches,
    failpoints: failpoints::Failpoints,
    reads: FinalReadOps,
    final_reads: FinalReads,
    /// Monotonic time at which the time limit of the final polls passed.
    polls_late_since: Option<Duration>,
    /// Whether some stream of the final polls is on a running member.
    has_member_stream: bool,
    /// The longest time that a client has taken to become ready.
    client_startup: Duration,
    /// The time of submission of each operation whose client was still starting, by its id.
    early_ops: BTreeMap<u64, Duration>,
    inbox: Vec<Observation>,
    /// Monotonic time at which the run began.
    ready: Option<Duration>,
    links: LinkFaults,
    /// The active disk and clock faults.
    host_faults: HostFaultTables,
    addresses: addresses::Addresses,
    /// The longest stall of a thread that the supervisor may insert now.
    stalls: Option<Duration>,
    /// Readiness probes of restarted servers that are not ready yet, by server index.
    restarting: BTreeMap<usize, Prober>,
    allowed_exits: allowed_exits::AllowedExits,
    /// One readiness probe per server, while waiting for the system to settle.
    settling: Option<Vec<Prober>>,
    settle_limit: Duration,
    /// Whether a complete run ends with a graceful stop of the servers.
    has_final_stop: bool,
    operations: operator::Operations,
    numbers: IdCounters,
    jobs: JobTable<jobs::Job>,
    probes: JobTable<locate::Probe>,
    storage: storage::Storage,
    unflushed: Vec<unflushed::UnflushedOutput>,
    assertions: assertions::Assertions,
    refusals: client_access::RefusalWatch,
    circumstances: Circumstances,
    cpu: CpuMonitor,
    /// `None` for an interactive cluster, which has no report.
    resources: Option<resources::ResourceMonitor>,
    /// Declared last, so that it is dropped after the nodes.
    _secret_files: secret_files::SecretFiles,
}

impl ExternalBackend {
    fn worker(&mut self, name: &str) -> Option<&mut Worker> {
        let mut clients = self.clients.iter_mut();
        clients.find(|worker| worker.client.name == name)
    }

    /// A server or a sidecar.
    fn server(&mut self, name: &str) -> Option<&mut Server> {
        let sidecars = self.sidecars.iter_mut().map(|sidecar| &mut sidecar.server);
        let mut nodes = self.servers.iter_mut().chain(sidecars);
        nodes.find(|server| server.name == name)
    }

    fn sidecar(&mut self, name: &str) -> Option<&mut sidecars::Sidecar> {
        self.sidecars.iter_mut().find(|it| it.server.name == name)
    }

    /// # Errors
    /// There is no such server.
    fn server_index(&self, name: &str) -> Result<usize, StartError> {
        let index = self.servers.iter().position(|server| server.name == name);
        index.ok_or_else(|| StartError::Description(format!("no server {name}")))
    }

    /// The history's time zero on the monotonic clock. An estimate from two clock readings is too early if the thread is preempted
    /// between them, and acknowledgements then seem to precede their syncs.
    pub(crate) fn time_origin(&self) -> Duration {
        self.ready.unwrap_or_else(monotonic)
    }

    /// Starts recording all changes to the servers' disks.
    ///
    /// # Errors
    /// A server has no simulated disk.
    pub fn record(&self) -> io::Result<()> {
        self.storage.begin_recording();
        self.disks().try_for_each(|disk| disk?.record())
    }

    /// Stops recording and returns each server's recording.
    ///
    /// # Errors
    /// A recording is incomplete.
    pub fn recorded(&self) -> io::Result<Vec<Recording>> {
        self.disks().map(|disk| disk?.recorded()).collect()
    }

    fn disks(&self) -> impl Iterator<Item = io::Result<&Disk>> {
        let disks = self.servers.iter().map(|server| server.disk.as_ref());
        disks.map(|disk| disk.ok_or_else(|| io::ErrorKind::Unsupported.into()))
    }

    fn now_us(&self) -> u64 {
        micros(self.now())
    }

    fn note_fault(&mut self) {
        self.refusals.note_fault();
        self.count_early_answers();
        self.closing.note_fault();
        self.commands.note_fault(monotonic());
        (self.servers.iter_mut()).for_each(|server| server.http_requests.note_fault());
        self.map.creations.note_fault(monotonic());
    }

    /// Reports a fact that was observed just now.
    fn report_fact(&mut self, fact: Fact) {
        let at_us = self.now_us();
        self.inbox.push(Observation::Record(Record { at_us, fact }));
    }

    /// Collects all pending events and advances the clients.
    fn pump(&mut self) {
        self.collect_exits();
        let at_us = self.now_us();
        for service in &mut self.sidecars {
            let had_exited = service.has_exited();
            // A sidecar's own log shows why it fails, and the clients show whether that matters.
            let _ = service.advance(&self.map);
            if service.has_exited() != had_exited {
                self.circumstances.sidecar_states.push(SidecarState {
                    at_us,
                    sidecar: service.server.name.clone(),
                    is_up: had_exited,
                });
            }
            if service.take_recovered() {
                self.inbox.push(Observation::Readiness(Readiness {
                    at_us,
                    server: service.server.name.clone(),
                    is_ready: true,
                }));
            }
        }
        self.poll_stopping();
        self.poll_pending_restarts();
        self.watches.set_time(self.now_us());
        self.poll_commands();
        self.pump_clients();
        self.pump_commands();
        self.pump_probe();
        self.pump_closing();
        self.poll_restarting();
        self.poll_leader();
        self.poll_role_leaders();
        self.poll_links();
        self.poll_lookups();
        self.poll_assertions();
        self.poll_settled();
        self.advance_final_reads();
    }

    fn pump_clients(&mut self) {
        let since = self.ready.unwrap_or_else(monotonic);
        let has_restarts = self.servers.iter().any(|it| it.restarts > 0);
        for worker in &mut self.clients {
            let before = self.inbox.len();
            worker.pump(since, &self.map, &mut self.numbers, &mut self.inbox);
            if !worker.is_recorded {
                self.inbox.truncate(before);
            }
            worker.track_outage(since, &mut self.circumstances.client_outages);
            (self.refusals).inspect(&worker.client.name, &self.inbox[before..]);
            if let Some(ready) = worker.client.ready {
                self.client_startup = self.client_startup.max(ready - worker.client.started);
            }
            for observation in &self.inbox[before..] {
                if has_restarts {
                    self.leader_evidence.observe(observation, since);
                }
                if let Some(early) = &mut self.probe.early {
                    early.observe(observation);
                }
                if let Observation::Call(call) = observation {
                    self.reads.record_op(&call.operation);
                    self.closing.invoke(call);
                }
            }
            if worker.source.is_just_done(monotonic()) {
                let name = worker.client.name.clone();
                self.inbox.push(Observation::LoadDone { name });
            }
        }
    }

    /// Probes whether all servers are ready, as at startup.
    fn poll_settled(&mut self) {
        let Some(mut settling) = self.settling.take() else {
            return;
        };
        let servers = settling.iter_mut().zip(&mut self.servers);
        // Probe every server, without short-circuiting.
        let ready: Vec<bool> = servers
            .map(|(probe, server)| probe.poll(server, &self.map))
            .collect();
        for (index, _) in ready.iter().enumerate().filter(|(_, is_ready)| **is_ready) {
            if !self.map.absent.contains(&self.servers[index].name) {
                self.mark_ready(index);
            }
        }
        if !ready.contains(&false) && !self.sidecars.iter().any(|it| it.is_recovering()) {
            self.inbox.push(Observation::Settled);
        } else {
            self.settling = Some(settling);
        }
    }

    fn sample_cpu(&mut self) {
        let sidecars = self.sidecars.iter().map(|sidecar| &sidecar.server);
        let nodes = self
            .servers
            .iter()
            .chain(sidecars)
            .chain(self.commands.hosts());
        let servers = nodes.map(|node| &node.sandbox);
        let hosts = servers.chain(self.clients.iter().map(|it| &it.client.sandbox));
        let roots: Vec<u32> = hosts.map(|sandbox| sandbox.host.init_pid()).collect();
        (self.cpu).sample(self.now(), &roots, self.network.thread_id());
    }

    /// The time lost to other work so far, as of the last second.
    fn cpu_loss(&mut self) -> CpuLoss {
        if self.cpu.is_due() {
            self.sample_cpu();
        }
        self.cpu.loss()
    }

    fn start_load(&mut self, name: &str, load: &paxosctl_engine::plan::Load) {
        if self.start_command_load(name, load) {
            return;
        }
        let index = name.trim_start_matches("load").parse::<u64>().unwrap_or(1) - 1;
        let keys = load.work.as_ref().map_or(10, |work| work.keys);
        if self.workload.has_keys() {
            for key in 0..keys {
                self.reads.record_key(&format!("k{key}").into());
            }
        }
        let mut generated = RunningLoad::new(load, self.workload, (index, self.loads), monotonic());
        if self.map.description.is_sharded() {
            generated.name_keys();
        }
        if self.map.claim().allows_stale_reads() {
            // A key that is not written for a while reveals a loss in the final reads.
            generated.rest_keys(&self.shared_keys);
        }
        let source = OpSource::Load(Box::new(generated));
        self.closing.note_load(name, load);
        if let Err(error) = self.join(name, load.clients) {
            self.inbox.push(not_started(name, &error));
            let name = name.to_owned();
            self.inbox.push(Observation::LoadDone { name });
        }
        if let Some(worker) = self.worker(name) {
            worker.source = source;
        }
    }
}

impl ProcessMonitor for ExternalBackend {
    fn wait(&mut self, timeout: Duration) {
        let now = monotonic();
        let due = self.clients.iter().filter(|worker| worker.client.is_free());
        let due = due.filter_map(|worker| worker.source.next_due(now));
        let due = due.chain(self.commands.next_due(now));
        let due = due.chain(self.ready.and(self.probe.next_due())).min();
        let due = due.map_or(POLL_INTERVAL, |due| due.saturating_sub(now));
        let timeout = timeout.min(due).min(POLL_INTERVAL);
        let read = |fd| PollFd::new(fd, PollFlags::POLLIN);
        let hosts = self.servers.iter().filter_map(|server| server.sandbox.fd());
        let hosts = hosts.chain(self.command_fds());
        let client_fds = self
            .clients
            .iter()
            .chain(&self.probe.worker)
            .flat_map(|worker| worker.client.fds());
        let full = self
            .clients
            .iter()
            .flat_map(|worker| worker.client.blocked_fds());
        let mut fds: Vec<PollFd> = hosts.chain(client_fds).map(read).collect();
        fds.extend(full.map(|fd: BorrowedFd| PollFd::new(fd, PollFlags::POLLOUT)));
        let timeout = PollTimeout::try_from(timeout.as_nanos().div_ceil(1_000_000) as u32);
        // A spurious wakeup is harmless.
        let _ = poll(&mut fds, timeout.unwrap_or(PollTimeout::ZERO));
        drop(fds);
        self.pump();
    }
}
