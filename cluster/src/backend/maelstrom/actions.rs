//! Fault injection for Maelstrom nodes and their network.

use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::under_test::{
    Action, BackendError, ExitStatus, ExpectedExit, NodeAction, NodeChange, Observation,
};
use paxosctl_faults::link::{LinkRules, Rule};

use super::MaelstromBackend;
use super::start::Handshake;
use crate::clock::monotonic;
use crate::process::SIGNAL_TIMEOUT;
use crate::process::wait::{forced_stop_status, run_jobs, survived_kill};

/// Time allowed for a node to stop gracefully.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A kill, a stop or a start of one node.
#[derive(Debug)]
pub(super) enum Job {
    Done(NodeChange),
    /// If the node with this index has not exited by this time, it is killed, and its status shows it.
    Exiting(usize, Duration),
    Starting(usize, Handshake),
}

impl MaelstromBackend {
    pub(super) fn execute(&mut self, action: &Action) -> Result<Vec<NodeChange>, BackendError> {
        let each = |nodes: &[String], change: &mut dyn FnMut(&str) -> NodeChange| {
            nodes.iter().map(|name| change(name)).collect()
        };
        Ok(match action {
            Action::Kill { .. } | Action::Stop { .. } | Action::Start { .. } => {
                run_jobs(self, action).unwrap_or_default()
            }
            Action::Pause { nodes } => each(nodes, &mut |name| self.pause(name, true)),
            Action::Resume { nodes } => each(nodes, &mut |name| self.pause(name, false)),
            Action::Links { rules } => self.set_links(rules)?,
            other => {
                let nodes = other.nodes().unwrap_or_default();
                let reason = "programs written for Maelstrom cannot suffer that";
                each(nodes, &mut |name| NodeChange::noop(name, reason))
            }
        })
    }

    /// The index of the named node, if the action applies to it in its current state.
    fn target_index(&self, name: &str, attempt: NodeAction) -> Result<usize, NodeChange> {
        let Some(index) = self.node_index(name) else {
            let reason = match self.clients.all.iter().any(|client| client.name == name) {
                true => "clients of Maelstrom nodes are not processes",
                false => "it was never started",
            };
            return Err(NodeChange::noop(name, reason));
        };
        match self.nodes[index].state().why_noop(attempt) {
            Some(reason) => Err(NodeChange::noop(name, reason)),
            None => Ok(index),
        }
    }

    /// Begins an action on one node. `None` if the action takes no time.
    pub(super) fn begin_job(&mut self, action: &Action) -> Option<Job> {
        let name = action.nodes()?.first()?;
        let begun = match action {
            Action::Kill { .. } => self.terminate(name, NodeAction::Kill, Signal::SIGKILL),
            Action::Stop { .. } => self.terminate(name, NodeAction::Stop, Signal::SIGTERM),
            Action::Start { .. } => self.restart(name),
            _ => return None,
        };
        Some(begun.unwrap_or_else(Job::Done))
    }

    pub(super) fn poll_job(&mut self, job: &mut Job) -> Option<NodeChange> {
        match job {
            Job::Done(change) => Some(change.clone()),
            &mut Job::Exiting(index, kill_at) => {
                let node = self.names[index].clone();
                if !self.nodes[index].is_up() {
                    let mut status = self.last_exit(index);
                    if monotonic() >= kill_at && ExitStatus::parse(&status) == ExitStatus::Signal(9)
                    {
                        status = forced_stop_status(STOP_TIMEOUT);
                    }
                    return Some(NodeChange::Exited { node, status });
                }
                if monotonic() >= kill_at {
                    self.nodes[index].signal(Signal::SIGKILL);
                }
                (monotonic() >= kill_at + SIGNAL_TIMEOUT).then(|| survived_kill(&node))
            }
            Job::Starting(index, handshake) => {
                let (node, pid) = (self.names[*index].clone(), self.nodes[*index].pid());
                match self.advance_handshake(handshake) {
                    Ok(is_done) => is_done.then_some(NodeChange::Started { node, pid }),
                    Err(error) => Some(NodeChange::noop(&node, &error.to_string())),
                }
            }
        }
    }

    fn terminate(
        &mut self,
        name: &str,
        attempt: NodeAction,
        signal: Signal,
    ) -> Result<Job, NodeChange> {
        let index = self.target_index(name, attempt)?;
        self.nodes[index].ending = ExpectedExit::Asked;
        self.nodes[index].signal(signal);
        Ok(Job::Exiting(index, monotonic() + STOP_TIMEOUT))
    }

    /// The node's last exit status.
    pub(super) fn last_exit(&self, index: usize) -> String {
        self.last_exits[index]
            .clone()
            .unwrap_or_else(|| "gone".into())
    }

    /// Handles a node's exit, and reports it if it was unexpected.
    pub(super) fn poll_exit(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let was_ready = node.is_ready;
        let Some(status) = node.take_exit() else {
            return;
        };
        let is_unexpected = was_ready && !ExitStatus::parse(&status).is_expected(node.ending);
        self.last_exits[index] = Some(status.clone());
        // Responses sent before the exit still count.
        self.deliver();
        let at_us = self.now_us();
        self.clients.abandon_node(index, at_us, &mut self.inbox);
        // An exit before the node was ready is reported by its starter.
        if is_unexpected {
            self.inbox.push(Observation::Died {
                node: self.names[index].clone(),
                last_lines: self.nodes[index].last_stderr(),
                status,
            });
        }
    }

    fn restart(&mut self, name: &str) -> Result<Job, NodeChange> {
        let index = self.target_index(name, NodeAction::Start)?;
        let started = self.nodes[index].start();
        started.map_err(|error| NodeChange::noop(name, &error.to_string()))?;
        Ok(Job::Starting(
            index,
            self.send_requests(vec![index], "init"),
        ))
    }

    fn pause(&mut self, name: &str, paused: bool) -> NodeChange {
        let (attempt, signal) = match paused {
            true => (NodeAction::Pause, Signal::SIGSTOP),
            false => (NodeAction::Resume, Signal::SIGCONT),
        };
        let node = name.to_owned();
        match self.target_index(name, attempt) {
            Ok(index) => {
                self.nodes[index].signal(signal);
                self.nodes[index].is_paused = paused;
            }
            Err(change) => return change,
        }
        match paused {
            true => NodeChange::Paused { node },
            false => NodeChange::Resumed { node },
        }
    }

    fn set_links(&mut self, rules: &[Rule]) -> Result<Vec<NodeChange>, BackendError> {
        // Count the hits of the outgoing rules before replacing them.
        self.count_hits();
        self.generation += 1;
        let generation = self.generation;
        let table = LinkRules {
            generation,
            rules: rules.to_vec(),
        };
        table
            .check()
            .map_err(|error| BackendError(error.to_string()))?;
        self.network.load(table);
        let nodes = self.names.iter().cloned();
        Ok(nodes
            .map(|node| NodeChange::Links { node, generation })
            .collect())
    }
}
