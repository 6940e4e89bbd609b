//! Executes fault actions on simulated processes and reports their observed effects.

use std::sync::Arc;
use std::time::Duration;

use paxosctl_faults::host::HostFaultRule;
use paxosctl_faults::link::{LinkRules, Rule};
use paxosctl_node::wal::Disk;
use rand::RngExt;

use super::super::offline_log::durable;
use super::disk::{Power, SimDisk};
use super::node::ProcessState;
use super::queue::{NodeIndex, RuleSet, SimEvent};
use super::step::{SimStep, server_at};
use super::world::Simulation;
use crate::fault::{LogRegion, UnsyncedPolicy};
use crate::saved::history::micros;
use crate::under_test::{
    Action, BackendError, ExpectedExit, Flipped, LostData, NodeAction, NodeChange, STOP_TIMEOUT,
    ServerDisks, flip, why_no_roll_back, written_bytes,
};

/// Maximum delay until a kill takes effect. The process keeps running meanwhile.
const MAX_KILL_DELAY_US: u64 = 3000;
/// Maximum number of effects that a process executes between a kill and its death.
const MAX_EFFECTS_BEFORE_KILL: u32 = 12;
/// Timeout for a restarted node to recover its WAL and listen.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum delay until a signal is handled.
const MAX_SIGNAL_DELAY_US: u64 = 800;

/// Error for faults that the chat does not support. Plan validation normally rejects them.
fn unsupported_action() -> BackendError {
    BackendError("the chat does not support this action".into())
}

/// A stop or a start of one node, which lasts as long as the node's syncs.
#[derive(Debug)]
pub(super) enum NodeJob {
    Done(NodeChange),
    Running {
        node: NodeIndex,
        poll: fn(&mut Simulation, NodeIndex) -> Option<NodeChange>,
        begun_us: u64,
        timeout: Duration,
    },
}

impl Simulation {
    /// Begins a stop or a start. Any other action takes at most a few milliseconds.
    pub fn begin_job(&mut self, action: &Action) -> Option<NodeJob> {
        let begun_us = self.now_us;
        let (mut changes, poll, timeout): (_, fn(&mut _, _) -> _, _) = match action {
            Action::Stop { nodes } => (self.begin_stop(nodes), Self::exit_change, STOP_TIMEOUT),
            Action::Start { nodes } => (self.begin_start(nodes), Self::start_change, START_TIMEOUT),
            _ => return None,
        };
        Some(match changes.pop()? {
            Some(change) => NodeJob::Done(change),
            None => NodeJob::Running {
                node: self.find(action.nodes()?.first()?)?,
                poll,
                begun_us,
                timeout,
            },
        })
    }

    pub fn poll_job(&mut self, job: &NodeJob) -> Option<NodeChange> {
        match *job {
            NodeJob::Done(ref change) => Some(change.clone()),
            NodeJob::Running {
                node,
                poll,
                begun_us,
                timeout,
            } => poll(self, node).or_else(|| {
                let is_late = self.now_us >= begun_us + micros(timeout);
                is_late.then(|| timed_out(&self.nodes[node].name, timeout))
            }),
        }
    }

    pub fn execute_action(&mut self, action: &Action) -> Result<Vec<NodeChange>, BackendError> {
        let changes = match action {
            Action::Kill { nodes } => self.kill(nodes),
            Action::Stop { nodes } => {
                let changes = self.begin_stop(nodes);
                self.await_changes(nodes, changes, STOP_TIMEOUT, Self::exit_change)
            }
            Action::Start { nodes } => {
                let changes = self.begin_start(nodes);
                self.await_starts(nodes, changes)
            }
            Action::Pause { nodes } => self.pause(nodes),
            Action::Resume { nodes } => self.resume_all(nodes),
            Action::Links { rules } => self.set_links(rules),
            Action::Machine { rules } => self.set_host_faults(rules),
            Action::Damage {
                nodes,
                damage,
                files: None,
                seed,
            } => self.damage_all(nodes, *damage, *seed),
            // The node's exit is reported by a separate observation.
            Action::Fall { .. } => Vec::new(),
            Action::Add { server } => self.add_server(server),
            Action::Remove { server } => self.remove_server(server),
            Action::Replace { server } => self.replace_server(server),
            Action::Upgrade { .. }
            | Action::Step { .. }
            | Action::Damage { .. }
            | Action::Call { .. }
            | Action::Responses { .. } => {
                return Err(unsupported_action());
            }
        };
        Ok(changes)
    }

    pub(super) fn kill(&mut self, names: &[String]) -> Vec<NodeChange> {
        let changes = self.attempt(NodeAction::Kill, names, |world, node| {
            world.nodes[node].ending = ExpectedExit::Asked;
            let run = world.nodes[node].current_run();
            if matches!(world.nodes[node].state, ProcessState::Starting) {
                world.die_starting(run);
                return None;
            }
            if world.nodes[node].paused || world.rng.random_bool(0.4) {
                let power = world.random_power();
                world.die(run, "signal 9", power);
                return None;
            }
            // Die between any two of the process's next effects.
            let effects = world.rng.random_range(0..=MAX_EFFECTS_BEFORE_KILL);
            if let Some(process) = world.running(run) {
                process.effects_until_kill = Some(effects);
            }
            let at = world.now_us + world.rng.random_range(0..=MAX_KILL_DELAY_US);
            world.queue.schedule(at, SimEvent::Die(run));
            None
        });
        let timeout = Duration::from_micros(MAX_KILL_DELAY_US + 1);
        self.await_changes(names, changes, timeout, Self::exit_change)
    }

    /// Decides at random whether a killed process's host also loses power.
    fn random_power(&mut self) -> Power {
        match self.rng.random_bool(0.5) {
            true => Power::Fails,
            false => Power::Stays,
        }
    }

    fn begin_stop(&mut self, names: &[String]) -> Vec<Option<NodeChange>> {
        self.attempt(NodeAction::Stop, names, |world, node| {
            world.nodes[node].ending = ExpectedExit::Asked;
            let run = world.nodes[node].current_run();
            let at = world.signal_delivery_us();
            world.queue.schedule(at, SimEvent::Terminate(run));
            None
        })
    }

    fn exit_change(&mut self, node: NodeIndex) -> Option<NodeChange> {
        let node = &self.nodes[node];
        node.status().map(|status| NodeChange::Exited {
            node: node.name.clone(),
            status: status.to_owned(),
        })
    }

    fn begin_start(&mut self, names: &[String]) -> Vec<Option<NodeChange>> {
        self.attempt(NodeAction::Start, names, |world, node| {
            world.start(node);
            None
        })
    }

    pub(super) fn await_starts(
        &mut self,
        names: &[String],
        changes: Vec<Option<NodeChange>>,
    ) -> Vec<NodeChange> {
        self.await_changes(names, changes, START_TIMEOUT, Self::start_change)
    }

    fn start_change(&mut self, index: NodeIndex) -> Option<NodeChange> {
        let node = &mut self.nodes[index];
        let name = node.name.clone();
        if let Some(status) = node.status() {
            let last_line = node.last_lines().pop().unwrap_or_default();
            let reason = format!("it exited before it was ready ({status}): {last_line}");
            return Some(NodeChange::noop(&name, &reason));
        }
        let ready = node.reported.ready;
        let process = node.process().filter(|_| ready)?;
        Some(NodeChange::Started {
            node: name,
            pid: process.pid,
        })
    }

    fn pause(&mut self, names: &[String]) -> Vec<NodeChange> {
        let changes = self.attempt(NodeAction::Pause, names, |world, node| {
            let node = &mut world.nodes[node];
            node.paused = true;
            let node = node.name.clone();
            Some(NodeChange::Paused { node })
        });
        self.await_changes(names, changes, Duration::ZERO, |_, _| None)
    }

    fn resume_all(&mut self, names: &[String]) -> Vec<NodeChange> {
        let changes = self.attempt(NodeAction::Resume, names, |world, index| {
            world.resume(index);
            let node = world.nodes[index].name.clone();
            Some(NodeChange::Resumed { node })
        });
        self.await_changes(names, changes, Duration::ZERO, |_, _| None)
    }

    fn set_links(&mut self, rules: &[Rule]) -> Vec<NodeChange> {
        let generation = self.links.generation + 1;
        self.links = LinkRules {
            generation,
            rules: rules.to_vec(),
        };
        let all: Vec<NodeIndex> = (0..self.nodes.len()).collect();
        let loaded = |node: String| NodeChange::Links { node, generation };
        let later = |node: String| NodeChange::LinksLater { node, generation };
        self.reload_rules(&all, RuleSet::Links, loaded, later)
    }

    fn set_host_faults(&mut self, rules: &[HostFaultRule]) -> Vec<NodeChange> {
        let names = self.host_faults.replace(rules);
        if names.is_empty() {
            return Vec::new();
        }
        let generation = self.host_faults.generation();
        let nodes: Vec<NodeIndex> = names.iter().filter_map(|name| self.find(name)).collect();
        let loaded = |node: String| NodeChange::Machine { node, generation };
        let later = |node: String| NodeChange::MachineLater { node, generation };
        self.reload_rules(&nodes, RuleSet::Machine, loaded, later)
    }

    /// Signals nodes to reload their rules. Each does so after its own random delay, or when it resumes or restarts.
    fn reload_rules(
        &mut self,
        nodes: &[NodeIndex],
        rule_set: RuleSet,
        loaded: impl Fn(String) -> NodeChange,
        later: impl Fn(String) -> NodeChange,
    ) -> Vec<NodeChange> {
        let mut changes = Vec::new();
        for &node in nodes {
            let run = self.nodes[node].current_run();
            let name = self.nodes[node].name.clone();
            if !self.nodes[node].exists() {
                continue;
            }
            let paused = self.nodes[node].paused;
            if self.nodes[node].process().is_none() || paused {
                if paused {
                    self.queue
                        .schedule(self.now_us, SimEvent::Reload { run, rule_set });
                }
                // A process that has not started loads the rules at startup.
                changes.push(later(name));
                continue;
            }
            let at = self.signal_delivery_us();
            self.queue.schedule(at, SimEvent::Reload { run, rule_set });
            changes.push(loaded(name));
        }
        let until = self.now_us + MAX_SIGNAL_DELAY_US;
        self.advance(until, |_| true);
        changes
    }

    fn signal_delivery_us(&mut self) -> u64 {
        self.now_us + self.rng.random_range(0..MAX_SIGNAL_DELAY_US)
    }

    /// Snapshots the server's WAL if a fault may roll back to it.
    pub(super) fn copy_log(&mut self, node: NodeIndex) {
        if self.keeps_snapshots {
            let copy = self.nodes[node].directory.log().copy();
            // The snapshot is old enough to have been written back.
            copy.memory.crash_keeping(&mut |_| true);
            self.nodes[node].log_snapshot = Some(copy);
        }
    }

    /// Looks up a node, or returns the reason that `attempt` would be a no-op.
    fn resolve(&self, name: &str, attempt: NodeAction) -> Result<NodeIndex, NodeChange> {
        let node = self.find(name);
        let node = node.ok_or_else(|| NodeChange::never_started(name))?;
        match self.nodes[node].node_state().why_noop(attempt) {
            Some(reason) => Err(NodeChange::noop(name, reason)),
            None => Ok(node),
        }
    }

    /// Starts the attempt on all eligible nodes before awaiting any effect. `None` marks a pending effect.
    fn attempt(
        &mut self,
        attempt: NodeAction,
        names: &[String],
        mut begin: impl FnMut(&mut Simulation, NodeIndex) -> Option<NodeChange>,
    ) -> Vec<Option<NodeChange>> {
        let begun = names.iter().map(|name| match self.resolve(name, attempt) {
            Ok(node) => begin(self, node),
            Err(noop) => Some(noop),
        });
        begun.collect()
    }

    /// Advances time until the pending effects are observed or the timeout expires.
    fn await_changes(
        &mut self,
        names: &[String],
        mut changes: Vec<Option<NodeChange>>,
        timeout: Duration,
        mut poll: impl FnMut(&mut Simulation, NodeIndex) -> Option<NodeChange>,
    ) -> Vec<NodeChange> {
        let deadline = self.now_us + micros(timeout);
        self.advance(deadline, |world| {
            for (name, change) in names.iter().zip(&mut changes) {
                if change.is_none()
                    && let Some(node) = world.find(name)
                {
                    *change = poll(world, node);
                }
            }
            changes.iter().any(Option::is_none)
        });
        names
            .iter()
            .zip(changes)
            .map(|(name, change)| change.unwrap_or_else(|| timed_out(name, timeout)))
            .collect()
    }
}

fn timed_out(name: &str, timeout: Duration) -> NodeChange {
    let reason = format!("it had no effect within {} s", timeout.as_secs());
    NodeChange::noop(name, &reason)
}

impl ServerDisks for Simulation {
    fn flip(&mut self, name: &str, region: LogRegion, seed: u64) -> Result<Flipped, NodeChange> {
        let node = self.resolve(name, NodeAction::Damage)?;
        self.record_damage(server_at(node));
        let log = self.nodes[node].directory.log();
        let files = durable(segments(&log), Arc::new(log.clone()));
        let flip = flip(&files, region, seed);
        let flip = flip.ok_or_else(|| NodeChange::noop(name, "its log is empty"))?;
        let from = log.memory.contents(&flip.file)[flip.offset as usize];
        let flipped = flip.applied_to(from);
        (log.memory).set_byte(&flipped.file, flipped.offset, flipped.to);
        Ok(flipped)
    }

    fn wipe(&mut self, name: &str) -> Result<u64, NodeChange> {
        let node = self.resolve(name, NodeAction::Damage)?;
        let server = server_at(node);
        self.record_step(|| SimStep::Emptied { server });
        let directory = &self.nodes[node].directory;
        let files = segments(&directory.log());
        directory.wipe();
        Ok(files.iter().map(|(_, length)| length).sum())
    }

    fn lose_power(
        &mut self,
        name: &str,
        keep: UnsyncedPolicy,
        seed: u64,
    ) -> Result<LostData, NodeChange> {
        let node = self.resolve(name, NodeAction::Damage)?;
        Ok(self.nodes[node].directory.lose_power(keep, seed))
    }

    fn roll_back(&mut self, name: &str) -> Result<(), NodeChange> {
        let index = self.resolve(name, NodeAction::Damage)?;
        let node = &self.nodes[index];
        let copied = node.log_snapshot.as_ref().map(segments);
        if let Some(reason) = why_no_roll_back(copied.as_ref(), &segments(&node.directory.log())) {
            return Err(NodeChange::noop(name, reason));
        }
        if let Some(copy) = &node.log_snapshot {
            node.directory.roll_back(copy.copy());
        }
        let server = server_at(index);
        self.record_step(|| SimStep::SetBack { server });
        Ok(())
    }
}

/// Names and written lengths of a WAL's segments, in order.
fn segments(log: &SimDisk) -> Vec<(String, u64)> {
    let files = log.list().unwrap_or_default().into_iter();
    files
        .filter(|file| file.ends_with(".log"))
        .map(|file| {
            let written = written_bytes(&log.memory.contents(&file));
            (file, written)
        })
        .collect()
}
