//! Backend that runs the built-in chat as a cluster of real processes.

mod actions;
mod fault_rules;
mod host_faults;
mod isolated;
mod log_snapshots;
mod logs;
mod members;
mod node;
mod preflight;
mod reconfig;
mod reconfig_retry;
mod spec;
mod start;
mod supervised;

pub use logs::on_disk as log_on_disk;
pub use spec::{BALANCER, ClusterSpec};
pub use start::StartError;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use paxosctl_engine::fault::MembersChange;
use paxosctl_engine::plan::Load;
use paxosctl_engine::saved::record::{Circumstances, CpuWait};
use paxosctl_engine::under_test::{
    Action, Backend, BackendError, Delivery, ExecutionMode, ExitStatus, ExpectedExit,
    HostFaultTables, JobId, JobTable, NodeChange, Observation, Op, ServerDisks,
};
use paxosctl_faults::link::LinkRules;
use paxosctl_node::event::{Event, NodeEvent};
use paxosctl_node::ids::{ServerId, Slot};
use paxosctl_node::io::{ADDRESSES_FILE, AddressTable, ClientCommand, ServerAddresses};
use paxosctl_node::wire::ClusterKey;

use crate::clock::monotonic;
use crate::interrupt::Interrupt;
use crate::link_counters::LinkCounters;
use crate::ports::Ports;
use crate::private_fs;
use crate::process::cpu_wait::CpuMonitor;
use crate::process::wait::{FAST_POLL_INTERVAL, ProcessMonitor, not_started};
use crate::process::{
    EVENTS_FILE, FileWatcher, LINKS_FILE, Leftover, NodeSpec, Process, Runtime, RuntimeError,
    STDERR_FILE, Tail, last_lines, replace_file, tear_down,
};
use node::Node;
use reconfig::PendingChange;

/// File with the node's name, if its directory is named differently.
const NAME_FILE: &str = "name";
/// Lines of output kept from a node that exited.
const LAST_LINES: usize = 20;
/// Polling interval for processes while no event arrives. The kernel reports a child's exit only by SIGCHLD, which
/// would have to be shared with the rest of the process.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A running cluster of processes. Dropping it stops all of them.
#[derive(Debug)]
pub struct ChatBackend {
    spec: ClusterSpec,
    key: ClusterKey,
    runtime: Runtime,
    ports: Ports,
    /// The cluster's current servers and their addresses.
    addresses: ServerAddresses,
    /// The servers whose addition is unfinished. A server counts every other listed server as a member.
    joining: BTreeSet<ServerId>,
    interrupt: Interrupt,
    /// In the order of their first start.
    nodes: Vec<Node>,
    watcher: FileWatcher<String>,
    incoming: Receiver<Incoming>,
    sender: Sender<Incoming>,
    /// Observations not yet returned. Node events still carry the machine's time.
    inbox: Vec<Observation>,
    jobs: JobTable<actions::Job>,
    /// Startup milestones: the balancer admits clients, and a server leads.
    opened: bool,
    has_leader: bool,
    /// The last membership change that a server reported: its version, and the slot from which it takes effect.
    last_reconfig: Option<(u64, Slot)>,
    /// The incomplete membership change that a fault started.
    pending_reconfig: Option<PendingChange>,
    /// Monotonic time at which the cluster became ready.
    ready: Option<Duration>,
    links: LinkRules,
    /// The switch's hit counts that were already reported, if there is a switch.
    packets: LinkCounters,
    host_faults: HostFaultTables,
    /// The first reason why a run can have no verdict.
    failure: Option<BackendError>,
    /// `None` for a long-lived cluster, which has no verdict.
    cpu: Option<CpuMonitor>,
}

/// A cluster's processes, and their ports, which stay reserved as long as this lives. Dropping it stops nothing.
#[derive(Debug)]
pub struct HandedOver {
    pub nodes: Vec<(NodeSpec, Process)>,
    pub ports: Ports,
}

/// Reports from other threads.
enum Incoming {
    Events {
        node: String,
        events: Vec<NodeEvent>,
        unreadable: Option<String>,
    },
    Observed(Observation),
}

impl ChatBackend {
    pub fn balancer_address(&self) -> SocketAddr {
        self.ports.balancer
    }

    /// The key that authenticates observers and clients.
    pub fn key(&self) -> ClusterKey {
        self.key
    }

    /// Every node, its address if it listens, and its process.
    pub fn processes(&self) -> impl Iterator<Item = (&NodeSpec, Option<SocketAddr>, &Process)> {
        self.nodes.iter().map(|node| {
            let address = self.address_of(node.name());
            (&node.spec, address, &node.process)
        })
    }

    /// Hands all processes to a caller who will stop them. Their events are no longer read.
    pub fn hand_over(mut self) -> HandedOver {
        let nodes = self.nodes.drain(..);
        HandedOver {
            nodes: nodes.map(|node| (node.spec, node.process)).collect(),
            ports: std::mem::replace(&mut self.ports, Ports::none()),
        }
    }

    /// Stops every process, and returns when all are gone.
    ///
    /// # Errors
    /// The processes that could not be stopped.
    pub fn tear_down(&mut self) -> Result<(), Vec<Leftover>> {
        let mut processes: Vec<Process> = self.nodes.drain(..).map(|node| node.process).collect();
        tear_down(&mut processes)
    }

    fn sample_cpu(&mut self) {
        let roots: Vec<u32> = self.nodes.iter().map(|node| node.process.pid()).collect();
        let now = self.now();
        if let Some(cpu) = &mut self.cpu {
            cpu.sample(now, &roots, None);
        }
    }

    fn address_of(&self, name: &str) -> Option<SocketAddr> {
        if name == BALANCER {
            return Some(self.ports.balancer);
        }
        let server = name.parse().ok()?;
        self.addresses.get(&server).copied()
    }

    fn find(&mut self, name: &str) -> Option<&mut Node> {
        self.nodes.iter_mut().find(|node| node.name() == name)
    }

    /// Starts a node, or restarts it on its existing directory.
    fn launch(&mut self, spec: NodeSpec) -> Result<(), RuntimeError> {
        let events = spec.dir.join(EVENTS_FILE);
        // The directory of a server that left may have been archived.
        let is_followed = self.find(&spec.name).is_some() && events.exists();
        // Record the last events and the exit of the previous process, which may spend a rule.
        self.pump();
        self.write_tables(&spec)?;
        self.write_host_faults(&spec)?;
        self.prepare_disk(&spec)?;
        if !is_followed {
            // Skip the events of an earlier cluster in the same directory.
            let tail = Tail::from_end(&events).map_err(|source| RuntimeError::File {
                doing: "open",
                path: events.clone(),
                source,
            })?;
            let follow = self.watcher.follow(spec.name.clone(), tail, &events);
            follow.map_err(|source| RuntimeError::File {
                doing: "watch",
                path: events,
                source,
            })?;
        }
        let process = self.runtime.start(&spec)?;
        self.host_faults.process_started(&spec.name);
        match self.find(&spec.name) {
            Some(node) => node.restarted(process),
            None => self.nodes.push(Node::new(spec, process)),
        }
        Ok(())
    }

    /// Writes the node's link rules and, except for clients, the servers' addresses.
    fn write_tables(&self, spec: &NodeSpec) -> Result<(), RuntimeError> {
        private_fs::make_dir(&spec.dir).map_err(|source| RuntimeError::File {
            doing: "make",
            path: spec.dir.clone(),
            source,
        })?;
        if !spec.dir.ends_with(&spec.name) {
            // Record the node's name, since the directory's differs.
            replace_file(&spec.dir.join(NAME_FILE), spec.name.as_bytes())?;
        }
        if !spec.takes_commands {
            let table = AddressTable {
                addresses: self.addresses.clone(),
                joining: self.joining.clone(),
            };
            replace_file(&spec.dir.join(ADDRESSES_FILE), &table.to_json())?;
        }
        self.write_links(spec)
    }

    fn write_links(&self, spec: &NodeSpec) -> Result<(), RuntimeError> {
        let json = serde_json::to_vec(&self.links).expect("a link table is JSON");
        replace_file(&spec.dir.join(LINKS_FILE), &json)
    }

    /// Handles every event that the nodes have written so far.
    fn catch_up(&mut self) {
        self.watcher.catch_up();
        self.handle_reports();
    }

    fn handle_reports(&mut self) {
        while let Ok(report) = self.incoming.try_recv() {
            self.handle_report(report);
        }
    }

    /// Collects all reports and polls every process.
    fn pump(&mut self) {
        if !self.watcher.is_watching() {
            self.watcher.catch_up();
        }
        self.handle_reports();
        for index in 0..self.nodes.len() {
            let node = &mut self.nodes[index];
            node.process.flush();
            if node.exit_handled {
                continue;
            }
            let Some(status) = node.process.ended().map(str::to_owned) else {
                continue;
            };
            node.exit_handled = true;
            // The node's last events may explain its exit, and must not be attributed to its next process.
            self.catch_up();
            let node = &self.nodes[index];
            let mut fell = None;
            if node.ending == ExpectedExit::Unasked {
                fell =
                    (self.host_faults).explain_exit(node.name(), &status, &node.reported.hit_rules);
            }
            if let Some(fell) = fell {
                self.inbox.push(fell);
            } else if !ExitStatus::parse(&status).is_expected(node.ending) {
                self.inbox.push(Observation::Died {
                    node: node.name().to_owned(),
                    status,
                    last_lines: last_lines(&node.spec.dir.join(STDERR_FILE), LAST_LINES),
                });
            }
        }
    }

    fn handle_report(&mut self, report: Incoming) {
        let (name, events, unreadable) = match report {
            Incoming::Observed(observation) => return self.inbox.push(observation),
            Incoming::Events {
                node,
                events,
                unreadable,
            } => (node, events, unreadable),
        };
        if let Some(line) = unreadable {
            // The history would be incomplete.
            self.failure.get_or_insert(BackendError(format!(
                "cannot parse a node's event: {name}: {line}"
            )));
        }
        for event in events {
            match event.event {
                Event::CannotListen { reason } => {
                    self.failure
                        .get_or_insert(BackendError(format!("{name} {reason}")));
                    continue;
                }
                Event::Opened => self.opened = true,
                Event::Leading { .. } => self.has_leader = true,
                Event::Members {
                    from, ref members, ..
                } => {
                    self.last_reconfig = self.last_reconfig.max(Some((members.version, from)));
                    self.joining
                        .retain(|&server| members.voter(server).is_none());
                }
                _ => {}
            }
            if let Some(node) = self.find(&name) {
                node.observe(&event.event);
            }
            self.inbox.push(Observation::Node {
                node: name.clone(),
                event,
            });
        }
    }

    fn command(&mut self, client: &str, command: &ClientCommand) {
        let line = serde_json::to_string(command).expect("a command is JSON");
        if let Some(node) = self.find(client) {
            node.process.command(&line);
        }
    }

    /// Stops a client gracefully.
    fn leave(&mut self, client: &str) {
        // Record this first: the client may exit as soon as it reads the command.
        if let Some(node) = self.find(client)
            && node.ending == ExpectedExit::Unasked
            && !node.is_down()
        {
            node.ending = ExpectedExit::InOrder;
        }
        self.command(client, &ClientCommand::Leave);
        if let Some(node) = self.find(client) {
            node.process.close_input();
        }
    }

    /// Starts a client process. A failure to start is reported like a crash.
    fn join(&mut self, spec: NodeSpec) {
        if self.find(&spec.name).is_some_and(|node| !node.is_down()) {
            return;
        }
        let node = spec.name.clone();
        if let Err(error) = self.launch(spec) {
            self.inbox.push(not_started(&node, &error));
        }
    }

    fn join_load(&mut self, name: &str, load: &Load) {
        let spec = self.spec.load_node(name, load, &self.ports);
        self.join(spec);
    }
}

impl ProcessMonitor for ChatBackend {
    fn wait(&mut self, timeout: Duration) {
        match self.incoming.recv_timeout(timeout) {
            Ok(report) => self.handle_report(report),
            // We hold a sender ourselves, so the channel stays open.
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {}
        }
        self.pump();
    }

    fn is_interrupted(&self) -> bool {
        self.interrupt.is_set()
    }
}

impl Backend for ChatBackend {
    fn world(&self) -> ExecutionMode {
        match self.runtime.hosts() {
            Some(_) => ExecutionMode::Isolated,
            None => ExecutionMode::Processes,
        }
    }

    fn now(&self) -> Duration {
        self.ready
            .map_or(Duration::ZERO, |ready| monotonic().saturating_sub(ready))
    }

    fn apply(&mut self, action: &Action) -> Result<Vec<NodeChange>, BackendError> {
        let changes = match action {
            Action::Kill { .. } | Action::Stop { .. } | Action::Start { .. } => {
                Ok(self.complete(action))
            }
            Action::Pause { nodes } => self.set_paused(nodes, true),
            Action::Resume { nodes } => self.set_paused(nodes, false),
            Action::Links { rules } => self.set_links(rules),
            Action::Machine { rules } => self.set_host_faults(rules),
            Action::Damage {
                nodes,
                damage,
                files: None,
                seed,
            } => Ok(self.damage_all(nodes, *damage, *seed)),
            // The node reports this event itself.
            Action::Fall { .. } => Ok(Vec::new()),
            Action::Add { server } => self.begin_reconfig(MembersChange::Add, server),
            Action::Remove { server } => self.begin_reconfig(MembersChange::Remove, server),
            Action::Replace { server } => self.begin_reconfig(MembersChange::Replace, server),
            // Chat plans with such faults are rejected at parse time.
            Action::Upgrade { .. }
            | Action::Step { .. }
            | Action::Damage { .. }
            | Action::Call { .. }
            | Action::Responses { .. } => {
                Err(BackendError("the chat does not support this action".into()))
            }
        }?;
        Ok(changes)
    }

    fn is_leaving(&mut self, client: &str) -> bool {
        self.find(client)
            .is_some_and(|it| it.ending == ExpectedExit::InOrder && !it.is_down())
    }

    fn begin_action(&mut self, action: &Action) -> Option<JobId> {
        let job = self.begin_job(action)?;
        Some(self.jobs.insert(job))
    }

    fn poll_action(&mut self, id: JobId) -> Option<Vec<NodeChange>> {
        let job = self.jobs.jobs.get(&id)?.clone();
        let change = self.poll_job(job)?;
        self.cancel_action(id);
        Some(vec![change])
    }

    fn cancel_action(&mut self, id: JobId) {
        self.jobs.jobs.remove(&id);
    }

    fn submit(&mut self, op: Op) {
        match op {
            Op::Join { client } => {
                let spec = self.spec.client(&client, &self.ports);
                self.join(spec);
            }
            Op::Leave { client } => self.leave(&client),
            Op::Say { client, text } => self.command(&client, &ClientCommand::Say { text }),
            Op::Read { client } => self.command(&client, &ClientCommand::Read),
            Op::Load { name, load } => self.join_load(&name, &load),
            Op::EndLoad { name } => self.leave(&name),
            Op::ReadLogs => self.read_logs(),
            // The chat's nodes report their own progress, and its clients have no generic operations.
            Op::Settle | Op::Do { .. } => {}
        }
    }

    fn poll(&mut self, until: Duration, _: Delivery, observed: &mut Vec<Observation>) {
        self.pump();
        loop {
            let known = self.reconfig_changes().len();
            self.poll_reconfig();
            let now = self.now();
            if !self.inbox.is_empty() || self.reconfig_changes().len() > known || now >= until {
                break;
            }
            let interval = match &self.pending_reconfig {
                Some(change) if !change.is_committing() => FAST_POLL_INTERVAL,
                _ => POLL_INTERVAL,
            };
            self.wait(interval.min(until - now));
            if self.interrupt.is_set() {
                // Return promptly, so that the run loop sees the interrupt.
                break;
            }
        }
        let ready_us = self
            .ready
            .map_or(u64::MAX, paxosctl_engine::saved::history::micros);
        std::mem::swap(observed, &mut self.inbox);
        for observation in observed {
            if let Observation::Node { event, .. } = observation {
                event.at_us = event.at_us.saturating_sub(ready_us);
            }
        }
        if self.cpu.as_ref().is_some_and(CpuMonitor::is_due) {
            self.sample_cpu();
        }
    }

    fn circumstances(&mut self) -> Circumstances {
        self.sample_cpu();
        Circumstances {
            cpu_waits: self.cpu_waits().to_vec(),
            ..Circumstances::default()
        }
    }

    fn unplug(&mut self, servers: &[String]) {
        if let Some(hosts) = self.runtime.hosts() {
            servers.iter().for_each(|server| hosts.disconnect(server));
        }
    }

    fn cpu_waits(&self) -> &[CpuWait] {
        self.cpu.as_ref().map_or(&[], CpuMonitor::waits)
    }

    fn awaits(&self) -> Option<String> {
        self.pending_reconfig.as_ref().map(PendingChange::progress)
    }

    fn reconfig_changes(&self) -> &[NodeChange] {
        let pending = self.pending_reconfig.as_ref();
        pending.map_or(&[], |change| &change.changes)
    }

    fn abandon_reconfig(&mut self) -> Vec<NodeChange> {
        let pending = self.pending_reconfig.take();
        pending.map_or(Vec::new(), |change| self.changes_made(change))
    }

    fn failure(&self) -> Option<BackendError> {
        self.failure.clone()
    }
}

impl Drop for ChatBackend {
    fn drop(&mut self) {
        if let Err(leftovers) = self.tear_down() {
            for leftover in leftovers {
                crate::output::note(&format!("warning: {leftover}"));
            }
        }
    }
}

impl From<RuntimeError> for BackendError {
    fn from(error: RuntimeError) -> BackendError {
        BackendError(error.to_string())
    }
}
