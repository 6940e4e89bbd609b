//! Routes each fault to the component that owns its target, and returns the observed changes.

use nix::sys::signal::Signal;
use paxosctl_engine::under_test::{Action, BackendError, NodeChange};

use super::ExternalBackend;
use super::faults::take_offline;
use super::lifecycle::Job;
use super::node_map::split_name;
use crate::clock::monotonic;
use crate::process::wait::run_jobs;

impl ExternalBackend {
    /// Executes an action, and waits for its end.
    pub(super) fn execute(&mut self, action: &Action) -> Result<Vec<NodeChange>, BackendError> {
        let mut changes = Vec::new();
        match action {
            Action::Pause { nodes } | Action::Resume { nodes } => {
                let is_pause = matches!(action, Action::Pause { .. });
                return Ok(nodes
                    .iter()
                    .map(|node| self.pause(node, is_pause))
                    .collect());
            }
            Action::Links { rules } => {
                return self.faults.set_links(rules, &self.nodes, &mut self.journal);
            }
            Action::Call { trigger, fault } => {
                return Ok(self
                    .triggers
                    .calls
                    .act(*trigger, fault.as_ref(), &self.nodes));
            }
            Action::Responses { rules } => {
                return self
                    .faults
                    .set_responses(rules, &self.nodes, &mut self.journal);
            }
            Action::Machine { rules } => {
                let changes = self.faults.set_host_faults(
                    rules,
                    &mut self.nodes,
                    &mut self.monitors,
                    &mut self.journal,
                );
                self.commands.note_disk_faults(&self.faults);
                return Ok(changes);
            }
            // Plans with such faults are rejected at parse time.
            Action::Add { .. } | Action::Remove { .. } | Action::Replace { .. } => {
                return Err(BackendError(
                    "only the built-in chat supports membership changes".into(),
                ));
            }
            Action::Upgrade { nodes, .. } => {
                let mut nodes = nodes.clone();
                nodes.retain(|name| {
                    let (node, process) = split_name(name);
                    self.nodes
                        .node_mut(node)
                        .is_some_and(|server| server.is_up(process))
                });
                changes = self.execute(&Action::Stop { nodes })?;
            }
            _ => {}
        }
        changes.extend(run_jobs(self, action).into_iter().flatten());
        Ok(changes)
    }

    /// Tells the components that a fault is injected or healed.
    pub(super) fn note_fault(&mut self) {
        self.clients.note_fault();
        self.ending.note_fault();
        self.commands.note_fault(monotonic());
        self.nodes.note_fault();
    }

    /// Begins an action on one node. `None` if the action takes no time.
    pub(super) fn begin_job(&mut self, action: &Action) -> Option<Job> {
        let node = action.nodes()?.first()?;
        let begun = match action {
            Action::Kill { .. } => self.begin_exit(node, false),
            Action::Stop { .. } => self.begin_exit(node, true),
            Action::Start { .. } => Ok(self.begin_start(node)),
            Action::Upgrade { upgrade, .. } => {
                let refusal = self.nodes.upgrade(node, upgrade);
                Ok(self.begin_start(node).after(refusal))
            }
            Action::Step { step, .. } => self
                .operator
                .begin_step(node, step, &mut self.nodes)
                .map(|command| Job::step(node, command, step)),
            Action::Damage { .. } => {
                take_offline(node, &mut self.nodes, &mut self.monitors, &mut self.journal)
                    .map(|disk| Job::damage(node, disk, action.clone()))
            }
            _ => return None,
        };
        Some(begun.unwrap_or_else(|change| Job::done(node, change)))
    }

    /// Begins a start or a stop that has waited for its turn.
    pub(super) fn begin_queued_job(&mut self, action: &Action) -> Option<Job> {
        self.note_fault();
        let name = action.nodes()?.first()?;
        let (node, process) = split_name(name);
        if matches!(action, Action::Stop { .. }) && !self.nodes.node_mut(node)?.is_up(process) {
            // It has counted as down since the stop began, so an exit meanwhile completes the stop.
            self.lifecycle.allowed_exits_mut().cancel(name);
            return Some(Job::exit(name, monotonic(), None));
        }
        self.begin_job(action)
    }

    /// Signals a node. Returns the change instead if there is nothing to wait for.
    fn begin_exit(&mut self, node: &str, is_graceful: bool) -> Result<Job, NodeChange> {
        let exited = self.lifecycle.allowed_exits_mut().cancel(node);
        self.send_signal(node, is_graceful)
            .map_err(|change| exited.unwrap_or(change))?;
        if !is_graceful {
            return Ok(Job::exit(node, monotonic(), None));
        }
        let (name, process) = split_name(node);
        let server = self.nodes.node_mut(name).expect("it was signalled");
        let grace_period = server.spec.options.grace_period();
        let kill_at = monotonic() + grace_period;
        if process.is_none() {
            server.sandbox.stop_by(kill_at);
        }
        Ok(Job::exit(node, kill_at, Some(grace_period)))
    }

    fn begin_start(&mut self, name: &str) -> Job {
        self.lifecycle.allowed_exits_mut().cancel(name);
        // A client and the commands start their processes by themselves.
        let (node, _) = split_name(name);
        match self
            .clients
            .restart(node)
            .or_else(|| self.commands.restart(node))
        {
            Some(true) => Job::done(
                name,
                NodeChange::Started {
                    node: name.to_owned(),
                    pid: 0,
                },
            ),
            Some(false) => Job::done(name, NodeChange::noop(name, "it is up")),
            None => Job::start(name),
        }
    }

    /// Kills a node, or asks it to stop. The error is its change, if that is known at once.
    fn send_signal(&mut self, name: &str, is_graceful: bool) -> Result<(), NodeChange> {
        let (node, process) = split_name(name);
        if let Some(change) = self.clients.kill(name, &mut self.journal) {
            return Err(change);
        }
        if let Some(change) = self.commands.kill(node) {
            return Err(change);
        }
        if let Some(sidecar) = self.nodes.sidecar_mut(node) {
            sidecar.hold_down();
        }
        let Some(server) = self.nodes.node_mut(node) else {
            return Err(NodeChange::never_started(name));
        };
        if !server.is_up(process) {
            return Err(NodeChange::noop(name, "it is down"));
        }

        if let Ok(index) = self.nodes.server_index(node) {
            self.faults.excuse_recent_panics(index, &mut self.nodes);
            self.monitors
                .before_exit(index, &mut self.nodes, &self.journal);
        }
        // A process cannot exit while a trigger holds one of its file operations. But a hold that the shutdown itself causes must last.
        let earlier_holds = self.triggers.take_holds(node);
        let server = self.nodes.node_mut(node).expect("it was found above");
        if is_graceful {
            match process {
                Some(process) => server.stop(process),
                None => server.shut_down(),
            }
            drop(earlier_holds);
            self.triggers.release_threads(node);
        } else {
            server.signal(process, Signal::SIGKILL);
            drop((earlier_holds, self.triggers.take_holds(node)));
        }
        Ok(())
    }

    fn pause(&mut self, name: &str, paused: bool) -> NodeChange {
        let node = name.to_owned();
        if let (server, process @ Some(_)) = split_name(name) {
            let Some(server) = self.nodes.node_mut(server) else {
                return NodeChange::never_started(name);
            };
            if paused && (!server.is_up(process) || server.sandbox.is_stopping()) {
                return NodeChange::noop(name, "it is down");
            }
            return match (paused, server.pause_process(process, paused)) {
                (true, true) => NodeChange::Paused { node },
                (false, true) => NodeChange::Resumed { node },
                (true, false) => NodeChange::noop(name, "it is paused"),
                (false, false) => NodeChange::noop(name, "it is not paused"),
            };
        }
        if let Some(change) = self
            .lifecycle
            .allowed_exits_mut()
            .hold(name, paused, &mut self.nodes)
        {
            return change;
        }
        let (is_up, sandbox) = if let Some((is_up, host)) = self.commands.pausable(name) {
            (is_up, &mut host.sandbox)
        } else if let Some(server) = self.nodes.node_mut(name) {
            (server.is_up(None), &mut server.sandbox)
        } else if let Some(worker) = self.clients.get_mut(name) {
            (!worker.client.is_down, &mut worker.client.sandbox)
        } else {
            return NodeChange::never_started(name);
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
}
