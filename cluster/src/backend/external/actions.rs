//! Fault injection for an external system: executes each action and returns the observed changes.

use std::cmp::Reverse;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::system::Command;
use paxosctl_engine::under_test::{
    Action, Backend, BackendError, ExitStatus, NodeChange, Observation, Readiness, STOP_BLOCK_TIME,
    ServerDisks,
};

use super::ExternalBackend;
use super::exec::Exec;
use super::graceful_stop::STILL_DYING;
use super::node_map::NodeMap;
use super::server::Server;
use super::start::StartError;
use crate::program::clock::monotonic;
use crate::program::process::SIGNAL_TIMEOUT;
use crate::program::process::wait::{FAST_POLL_INTERVAL, ProcessMonitor, survived_kill};

/// Time allowed for a graceful stop, after which the server is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for which a graceful stop blocks a heal or a triggered fault, on which the shutdown itself may depend.
const URGENT_STOP_BLOCK_TIME: Duration = Duration::from_millis(50);
/// Time allowed for servers to report their replication position.
const POSITION_TIMEOUT: Duration = Duration::from_secs(10);

/// The way in which servers are terminated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StopMode {
    Kill,
    /// Gracefully, with the description's stop signal.
    Graceful,
    /// Gracefully, but a whole server that is slow to exit finishes in the background.
    Background,
}

/// Splits a name such as `s1/redis` into node and process.
fn split_name(node: &str) -> (&str, Option<&str>) {
    match node.split_once('/') {
        Some((node, process)) => (node, Some(process)),
        None => (node, None),
    }
}

impl ExternalBackend {
    pub(super) fn execute(&mut self, action: &Action) -> Result<Vec<NodeChange>, BackendError> {
        Ok(match action {
            Action::Kill { nodes } => self.terminate(nodes, StopMode::Kill),
            Action::Stop { nodes } => self.terminate(nodes, StopMode::Background),
            Action::Start { nodes } => self.restart_all(nodes),
            Action::Pause { nodes } => self.each(nodes, |cluster, node| cluster.pause(node, true)),
            Action::Resume { nodes } => {
                self.each(nodes, |cluster, node| cluster.pause(node, false))
            }
            Action::Links { rules } => self.set_links(rules)?,
            Action::Upgrade { nodes, program } => {
                let mut running = nodes.clone();
                running.retain(|name| {
                    let (node, process) = split_name(name);
                    self.server(node)
                        .is_some_and(|it| it.is_up(process) && !it.sandbox.is_stopping())
                });
                let mut changes = self.terminate(&running, StopMode::Graceful);
                for name in nodes {
                    let (node, process) = split_name(name);
                    let sidecars = self.sidecars.iter_mut().map(|it| &mut it.server);
                    let server = self
                        .servers
                        .iter_mut()
                        .chain(sidecars)
                        .find(|server| server.name == node);
                    let upgraded = server.map(|server| server.upgrade(process, program, &self.map));
                    if let Some(Err(unmarked)) = upgraded {
                        changes.push(NodeChange::noop(name, &unmarked.to_string()));
                    }
                }
                changes.extend(self.restart_all(nodes));
                changes
            }
            Action::Step { nodes, step } => {
                self.each(nodes, |cluster, node| cluster.step(node, step))
            }
            Action::Damage {
                nodes,
                damage,
                seed,
            } => self.damage_all(nodes, *damage, *seed),
            Action::DamageFiles {
                nodes,
                damage,
                files,
                seed,
            } => self.damage_files(nodes, *damage, files, *seed),
            Action::Machine { rules } => self.set_host_faults(rules),
            Action::Fall { .. } => Vec::new(),
            // Plans with such faults are rejected at parse time.
            Action::Add { .. } | Action::Remove { .. } | Action::Replace { .. } => {
                return Err(BackendError(
                    "only the built-in chat supports membership changes".into(),
                ));
            }
        })
    }

    fn each(
        &mut self,
        nodes: &[String],
        act: impl Fn(&mut ExternalBackend, &str) -> NodeChange,
    ) -> Vec<NodeChange> {
        nodes.iter().map(|node| act(self, node)).collect()
    }

    /// Signals all nodes at once, then waits for each to exit.
    fn terminate(&mut self, nodes: &[String], mode: StopMode) -> Vec<NodeChange> {
        let begun = nodes.iter().map(|name| self.send_signal(name, mode));
        let known = begun.collect();
        let begun = monotonic();
        // A node that has not exited gracefully by then is killed, and its status shows it.
        let killed_at = match mode {
            StopMode::Kill => begun,
            StopMode::Graceful | StopMode::Background => begun + STOP_TIMEOUT,
        };
        let deadline = killed_at + SIGNAL_TIMEOUT;
        self.await_changes(nodes, known, deadline, |cluster, name, is_late| {
            let (node, process) = split_name(name);
            let block_time = cluster.stop_block_time(nodes);
            let server = cluster.server(node)?;
            let exited = |status| NodeChange::Exited {
                node: name.to_owned(),
                status,
            };
            if let Some(status) = server.exit_status(process) {
                let status = status.to_string();
                cluster.exits_us.insert(name.to_owned(), cluster.now_us());
                return Some(exited(status));
            }
            let now = monotonic();
            if mode == StopMode::Background && process.is_none() && now >= begun + block_time {
                server.sandbox.stop_by(killed_at);
                return Some(exited(ExitStatus::Stopping.to_string()));
            }
            if now >= killed_at {
                // Repeat the signal: a killed process may have just started waiting for an fsync.
                server.signal(process, Signal::SIGKILL);
            }
            if is_late && process.is_none() {
                // It is blocked on a stalled disk and will die later. Unless it counts as down, nothing restarts it.
                server.sandbox.stop_by(killed_at);
                return Some(exited(STILL_DYING.into()));
            }
            is_late.then(|| survived_kill(name))
        })
    }

    fn stop_block_time(&self, nodes: &[String]) -> Duration {
        let is_heal_due = self.background.heal_due.is_some_and(|it| it <= self.now());
        let is_held = nodes.iter().any(|node| {
            self.watches.holds_operation(node) || self.failpoints.holds_thread(node, self.now_us())
        });
        match is_heal_due || is_held {
            true => URGENT_STOP_BLOCK_TIME,
            false => STOP_BLOCK_TIME,
        }
    }

    /// Signals a node. Returns the change if it is known immediately.
    fn send_signal(&mut self, name: &str, mode: StopMode) -> Option<NodeChange> {
        let (node, process) = split_name(name);
        let since = self.ready.unwrap_or_else(monotonic);
        let mut clients = self.clients.iter_mut();
        if let Some(worker) = clients.find(|worker| worker.client.name == node) {
            if worker.client.is_down {
                return Some(NodeChange::noop(name, "it is down"));
            }
            let mut returned = Vec::new();
            worker.client.kill(&mut returned);
            worker.record_completions(returned, since, &mut self.inbox);
            return Some(NodeChange::Exited {
                node: name.to_owned(),
                status: "signal 9".into(),
            });
        }
        if let Some(sidecar) = self.sidecar(node) {
            sidecar.hold_down();
        }
        let Some(server) = self.server(node) else {
            return Some(NodeChange::never_started(name));
        };
        if !server.is_up(process) {
            return Some(NodeChange::noop(name, "it is down"));
        }
        // A process cannot exit while a trigger holds one of its file operations. But a hold that the shutdown itself causes must last.
        let earlier_holds = self.watches.take_holds(node);
        let server = self.server(node)?;
        match mode {
            StopMode::Kill => server.signal(process, Signal::SIGKILL),
            StopMode::Graceful | StopMode::Background => server.stop(process),
        }
        drop(earlier_holds);
        match mode {
            StopMode::Kill => drop(self.watches.take_holds(node)),
            StopMode::Graceful | StopMode::Background => self.failpoints.release_server(node),
        }
        None
    }

    /// Starts the nodes together, once all have exited: a plan that stops several servers means them to be down at the same time.
    fn restart_all(&mut self, nodes: &[String]) -> Vec<NodeChange> {
        for name in nodes {
            while self
                .server(split_name(name).0)
                .is_some_and(|it| it.sandbox.is_stopping())
            {
                self.wait(FAST_POLL_INTERVAL);
            }
        }
        self.each(nodes, ExternalBackend::restart)
    }

    fn restart(&mut self, name: &str) -> NodeChange {
        let (node, process) = split_name(name);
        let launched = match self.worker(node) {
            Some(worker) if !worker.client.is_down => Ok(None),
            Some(worker) => {
                worker.client.allow_restart();
                Ok(Some(0))
            }
            None => self.launch(node, process),
        };
        match launched {
            Ok(Some(pid)) => NodeChange::Started {
                node: name.to_owned(),
                pid,
            },
            Ok(None) => NodeChange::noop(name, "it is up"),
            Err(error) => NodeChange::noop(name, &error.to_string()),
        }
    }

    fn launch(&mut self, node: &str, process: Option<&str>) -> Result<Option<u32>, StartError> {
        if self.sidecar(node).is_some() {
            return self.launch_sidecar(node);
        }
        let index = self.server_index(node)?;
        if self.servers[index].is_up(process) {
            return Ok(None);
        }
        self.remember_output(index);
        self.before_restart(index);
        self.servers[index].renew_host(&self.map, &self.network)?;
        if process.is_none() {
            self.servers[index].sandbox.reset();
        }
        while !self.servers[index].prepare(&self.map)? {
            self.wait(FAST_POLL_INTERVAL);
        }
        self.reset_disk_faults(index);
        // If the run loop heard only now that a disk fault ended the last process, it would take the new one for down.
        let is_stale = |seen: &Observation| matches!(seen, Observation::Fell { node: fell, .. } if fell == node);
        self.discard_observations(is_stale);
        // Packets sent to the server while it was down are recorded apart from those to its next life.
        self.count_hits();
        let server = &mut self.servers[index];
        let pids = server.launch(&self.map, process)?;
        self.record_restart(index);
        Ok(Some(pids.first().map_or(0, |pid| pid.as_raw() as u32)))
    }

    fn launch_sidecar(&mut self, name: &str) -> Result<Option<u32>, StartError> {
        let mut sidecars = self.sidecars.iter_mut();
        let Some(sidecar) = sidecars.find(|it| it.server.name == name && !it.server.is_up(None))
        else {
            return Ok(None);
        };
        let pid = sidecar.restart(&self.map, &self.network)?;
        self.inbox.push(Observation::Readiness(Readiness {
            at_us: self.now_us(),
            server: name.to_owned(),
            is_ready: false,
        }));
        Ok(Some(pid))
    }

    fn pause(&mut self, name: &str, paused: bool) -> NodeChange {
        if split_name(name).1.is_some() {
            return NodeChange::noop(name, "only a whole server can be paused");
        }
        let node = name.to_owned();
        let (is_up, sandbox) = match self.server(name) {
            Some(server) => (server.is_up(None), &mut server.sandbox),
            None => match self.worker(name) {
                Some(worker) => (!worker.client.is_down, &mut worker.client.sandbox),
                None => return NodeChange::never_started(name),
            },
        };
        match (paused, sandbox.is_paused()) {
            // Also if its processes were killed one by one: they would be started into the pause.
            (false, true) => {
                sandbox.resume();
                NodeChange::Resumed { node }
            }
            _ if !is_up || sandbox.is_stopping() => NodeChange::noop(name, "it is down"),
            (true, true) => NodeChange::noop(name, "it is paused"),
            (false, false) => NodeChange::noop(name, "it is not paused"),
            (true, false) => {
                sandbox.pause();
                NodeChange::Paused { node }
            }
        }
    }

    /// The running server among `candidates` with the highest replication position. All are queried concurrently and
    /// retried until they respond, because a slow server may be the furthest ahead.
    pub(super) fn most_advanced_of(&mut self, candidates: &[String]) -> Option<String> {
        let command = self.map.position_probe(candidates.first()?)?;
        let deadline = monotonic() + POSITION_TIMEOUT;
        let mut queries: Vec<PositionQuery> = Vec::new();
        for (index, server) in self.servers.iter().enumerate() {
            if candidates.contains(&server.name)
                && server.is_up(None)
                && !server.sandbox.is_paused()
            {
                queries.push(PositionQuery {
                    index,
                    exec: None,
                    position: None,
                });
            }
        }
        while queries.iter().any(|queries| queries.position.is_none()) && monotonic() < deadline {
            for queries in &mut queries {
                queries.advance(&mut self.servers[queries.index], &command, &self.map);
            }
            self.wait(FAST_POLL_INTERVAL);
            // A server that was shutting down will never answer.
            queries.retain(|query| self.servers[query.index].is_up(None));
        }
        let known = queries.iter();
        let known = known.filter_map(|queries| Some((queries.position?, queries.index)));
        // Ties go to the first server.
        let best = known.max_by_key(|&(position, index)| (position, Reverse(index)));
        best.map(|(_, index)| self.servers[index].name.clone())
    }
}

/// A query for one server's replication position.
struct PositionQuery {
    index: usize,
    exec: Option<Exec>,
    position: Option<i128>,
}

impl PositionQuery {
    fn advance(&mut self, server: &mut Server, command: &Command, map: &NodeMap) {
        if self.position.is_some() {
            return;
        }
        let Some(exec) = &mut self.exec else {
            self.exec = server.exec(command, map, POSITION_TIMEOUT).ok();
            return;
        };
        if let Some(done) = exec.try_wait(&mut server.sandbox) {
            let position = done.answer.parse().ok();
            self.position = position.filter(|_| done.is_well());
            self.exec = None;
        }
    }
}
