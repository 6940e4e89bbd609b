//! Process and link faults for the chat's nodes, each returning the observed changes.

use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::under_test::{BackendError, ExpectedExit, NodeAction, NodeChange};
use paxosctl_tables::link::Rule;

use super::ChatBackend;
use super::fault_rules::RuleUpdate;
use super::node::Node;
use crate::program::clock::monotonic;
use crate::program::process::wait::ProcessMonitor;
use crate::program::process::{ProcessState, SIGNAL_TIMEOUT, STDERR_FILE, last_lines};

/// Maximum time for a killed node to exit. It cannot exit while it waits for a stalled disk, and if the kill times out,
/// nothing restarts it.
const KILL_TIMEOUT: Duration = Duration::from_secs(60);
/// Time allowed for a node to stop gracefully.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Time allowed for a restarted node to replay its WAL and listen.
const START_TIMEOUT: Duration = Duration::from_secs(30);

impl ChatBackend {
    pub(super) fn kill(&mut self, names: &[String]) -> Result<Vec<NodeChange>, BackendError> {
        self.terminate(NodeAction::Kill, names, Signal::SIGKILL, KILL_TIMEOUT)
    }

    pub(super) fn stop(&mut self, names: &[String]) -> Result<Vec<NodeChange>, BackendError> {
        self.terminate(NodeAction::Stop, names, Signal::SIGTERM, STOP_TIMEOUT)
    }

    fn terminate(
        &mut self,
        attempt: NodeAction,
        names: &[String],
        signal: Signal,
        timeout: Duration,
    ) -> Result<Vec<NodeChange>, BackendError> {
        let changes = self.attempt(attempt, names, |node| {
            node.ending = ExpectedExit::Asked;
            Ok(node.process.signal(signal)?)
        })?;
        let deadline = monotonic() + timeout;
        let changes = self.await_changes(names, changes, deadline, |target, name, late| {
            target.submit_due(names);
            match target.find(name)?.process.ended() {
                Some(status) => Some(NodeChange::Exited {
                    node: name.to_owned(),
                    status: status.to_owned(),
                }),
                None => late.then(|| {
                    let problem = format!("it did not exit after {signal}");
                    NodeChange::noop(name, &timeout_message(&problem, timeout))
                }),
            }
        });
        Ok(changes)
    }

    pub(super) fn restart(&mut self, names: &[String]) -> Result<Vec<NodeChange>, BackendError> {
        let mut specs = Vec::new();
        let changes = self.attempt(NodeAction::Start, names, |node| {
            specs.push(node.spec.clone());
            Ok(())
        })?;
        // Record the exits before the processes are replaced.
        self.pump();
        for spec in specs {
            self.launch(spec)?;
        }
        Ok(self.await_started(names, changes))
    }

    /// Waits until the newly started nodes are ready.
    pub(super) fn await_started(
        &mut self,
        names: &[String],
        changes: Vec<Option<NodeChange>>,
    ) -> Vec<NodeChange> {
        let deadline = monotonic() + START_TIMEOUT;
        self.await_changes(names, changes, deadline, |target, name, late| {
            target.submit_due(names);
            let node = target.find(name)?;
            if let Some(status) = node.process.ended() {
                let status = status.to_owned();
                let stderr = last_lines(&node.spec.dir.join(STDERR_FILE), 1).join(" ");
                return Some(NodeChange::noop(
                    name,
                    &format!("it exited before it was ready ({status}): {stderr}"),
                ));
            }
            if node.is_ready() {
                return Some(NodeChange::Started {
                    node: name.to_owned(),
                    pid: node.process.pid(),
                });
            }
            late.then(|| {
                NodeChange::noop(
                    name,
                    &timeout_message("it started, but did not become ready", START_TIMEOUT),
                )
            })
        })
    }

    /// Pauses the nodes, or resumes them.
    pub(super) fn set_paused(
        &mut self,
        names: &[String],
        paused: bool,
    ) -> Result<Vec<NodeChange>, BackendError> {
        let (attempt, signal, wanted, failure) = match paused {
            true => (
                NodeAction::Pause,
                Signal::SIGSTOP,
                ProcessState::Paused,
                "it did not pause",
            ),
            false => (
                NodeAction::Resume,
                Signal::SIGCONT,
                ProcessState::Running,
                "it did not resume",
            ),
        };
        let changes = self.attempt(attempt, names, |node| Ok(node.process.signal(signal)?))?;
        let deadline = monotonic() + SIGNAL_TIMEOUT;
        let changes = self.await_changes(names, changes, deadline, |target, name, late| {
            let node = name.to_owned();
            match target.find(name)?.process.state() {
                ProcessState::Ended(status) => {
                    Some(NodeChange::noop(name, &format!("it exited ({status})")))
                }
                state if state != wanted => {
                    late.then(|| NodeChange::noop(name, &timeout_message(failure, SIGNAL_TIMEOUT)))
                }
                _ if paused => Some(NodeChange::Paused { node }),
                _ => Some(NodeChange::Resumed { node }),
            }
        });
        Ok(changes)
    }

    /// Activates new link rules on all nodes.
    pub(super) fn set_links(&mut self, rules: &[Rule]) -> Result<Vec<NodeChange>, BackendError> {
        self.next_links(rules)?;
        self.distribute_links()
    }

    /// Sends every node the link rules and the servers' addresses.
    pub(super) fn distribute_links(&mut self) -> Result<Vec<NodeChange>, BackendError> {
        let names: Vec<String> = self
            .nodes
            .iter_mut()
            .filter_map(|node| (!node.has_left()).then(|| node.name().to_owned()))
            .collect();
        let table = RuleUpdate {
            label: "link table",
            generation: self.links.generation,
            write: ChatBackend::write_tables,
            loaded_generation: Node::links_generation,
            refused: |node| &mut node.reported.links_refused,
            loaded: |node, generation| NodeChange::Links { node, generation },
            later: |node, generation| NodeChange::LinksLater { node, generation },
        };
        let mut changes = self.load_rules(&names, &table)?;
        // A client that left meanwhile will never load the rules.
        changes.retain(|change| match change {
            NodeChange::LinksLater { node, .. } => !self.find(node).is_some_and(Node::has_left),
            _ => true,
        });
        Ok(changes)
    }

    /// Calls `begin` on each node to which the action applies.
    fn attempt(
        &mut self,
        attempt: NodeAction,
        names: &[String],
        mut begin: impl FnMut(&mut Node) -> Result<(), BackendError>,
    ) -> Result<Vec<Option<NodeChange>>, BackendError> {
        let begun = names
            .iter()
            .map(|name| match self.target_node(name, attempt) {
                Ok(node) => begin(node).map(|()| None),
                Err(nothing) => Ok(Some(nothing)),
            });
        begun.collect()
    }

    /// The named node, if the action applies to it in its current state.
    pub(super) fn target_node(
        &mut self,
        name: &str,
        attempt: NodeAction,
    ) -> Result<&mut Node, NodeChange> {
        let node = self.find(name);
        let node = node.ok_or_else(|| NodeChange::never_started(name))?;
        match node.state().why_noop(attempt) {
            Some(reason) => Err(NodeChange::noop(name, reason)),
            None => Ok(node),
        }
    }
}

pub(super) fn timeout_message(problem: &str, timeout: Duration) -> String {
    format!("{problem} within {} s", timeout.as_secs())
}
