//! Process and link faults for the chat's nodes, each returning the observed changes.

use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::under_test::{Action, BackendError, NodeAction, NodeChange, STOP_TIMEOUT};
use paxosctl_faults::link::Rule;

use super::ChatBackend;
use super::fault_rules::{RuleUpdate, WriteFiles};
use super::node::Node;
use crate::clock::monotonic;
use crate::process::wait::{ProcessMonitor, run_jobs};
use crate::process::{ProcessState, SIGNAL_TIMEOUT, STDERR_FILE, last_lines};

/// Maximum time for a killed node to exit. It cannot exit while it waits for a stalled disk, and if the kill times out,
/// nothing restarts it.
pub(super) const KILL_TIMEOUT: Duration = Duration::from_secs(60);
/// Time allowed for a restarted node to replay its WAL and listen.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A kill, a stop or a start of one node, with the time at which it began.
#[derive(Debug, Clone)]
pub(super) enum Job {
    Done(NodeChange),
    Exiting(String, Signal, Duration),
    Starting(String, Duration),
}

impl ChatBackend {
    /// Executes a kill, a stop or a start, and waits for its end.
    pub(super) fn complete(&mut self, action: &Action) -> Vec<NodeChange> {
        run_jobs(self, action).unwrap_or_default()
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

    fn terminate(
        &mut self,
        name: &str,
        attempt: NodeAction,
        signal: Signal,
    ) -> Result<Job, NodeChange> {
        let sent = self.target_node(name, attempt)?.terminate(signal);
        sent.map_err(|error| NodeChange::noop(name, &error.to_string()))?;
        Ok(Job::Exiting(name.to_owned(), signal, monotonic()))
    }

    fn restart(&mut self, name: &str) -> Result<Job, NodeChange> {
        let spec = self.target_node(name, NodeAction::Start)?.spec.clone();
        let launched = self.launch(spec);
        launched.map_err(|error| NodeChange::noop(name, &error.to_string()))?;
        Ok(Job::Starting(name.to_owned(), monotonic()))
    }

    pub(super) fn poll_job(&mut self, job: Job) -> Option<NodeChange> {
        let (name, begun, timeout, problem) = match job {
            Job::Done(change) => return Some(change),
            Job::Exiting(name, signal, begun) => {
                if let Some(status) = self.find(&name)?.process.ended().map(str::to_owned) {
                    return Some(NodeChange::Exited { node: name, status });
                }
                let timeout = if signal == Signal::SIGKILL {
                    KILL_TIMEOUT
                } else {
                    STOP_TIMEOUT
                };
                (
                    name,
                    begun,
                    timeout,
                    format!("it did not exit after {signal}"),
                )
            }
            Job::Starting(name, begun) => {
                let node = self.find(&name)?;
                if let Some(status) = node.process.ended().map(str::to_owned) {
                    let stderr = last_lines(&node.spec.dir.join(STDERR_FILE), 1).join(" ");
                    let reason = format!("it exited before it was ready ({status}): {stderr}");
                    return Some(NodeChange::noop(&name, &reason));
                }
                if node.is_ready() {
                    let pid = node.process.pid();
                    return Some(NodeChange::Started { node: name, pid });
                }
                let problem = "it started, but did not become ready";
                (name, begun, START_TIMEOUT, problem.to_owned())
            }
        };
        (monotonic() >= begun + timeout)
            .then(|| NodeChange::noop(&name, &timeout_message(&problem, timeout)))
    }

    /// Whether a node is exiting or starting.
    pub(super) fn has_job(&self, name: &str) -> bool {
        let mut jobs = self.jobs.jobs.values();
        jobs.any(
            |job| matches!(job, Job::Exiting(node, ..) | Job::Starting(node, _) if node == name),
        )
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
        self.distribute_links(ChatBackend::write_links)
    }

    /// Makes every node load the files that `write` writes, which include the link rules.
    pub(super) fn distribute_links(
        &mut self,
        write: WriteFiles,
    ) -> Result<Vec<NodeChange>, BackendError> {
        let names: Vec<String> = self
            .nodes
            .iter_mut()
            .filter_map(|node| (!node.has_left()).then(|| node.name().to_owned()))
            .collect();
        let table = RuleUpdate {
            label: "link table",
            generation: self.links.generation,
            write,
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
