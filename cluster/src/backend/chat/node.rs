//! One node of the chat cluster, and the state that it has reported since its last start.

use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::under_test::{ExpectedExit, NodeState};
use paxosctl_node::event::Event;

use crate::clock::monotonic;
use crate::process::{NodeSpec, Process, ProcessState, RuntimeError};

#[derive(Debug)]
pub(super) struct Node {
    pub spec: NodeSpec,
    pub process: Process,
    pub ending: ExpectedExit,
    /// Whether the node's exit was handled.
    pub exit_handled: bool,
    /// Time of the latest restart.
    pub restarted_at: Option<Duration>,
    /// Whether SIGTERM is to be sent as soon as the process handles it.
    is_stop_deferred: bool,
    /// State reported by the current process only.
    pub reported: ReportedState,
}

/// State derived from the events of a node's current process.
#[derive(Debug, Default)]
pub(super) struct ReportedState {
    /// The PID in the last `started` event.
    pid: Option<u32>,
    pub ready: bool,
    pub joined: bool,
    stopping: bool,
    /// Reason that the server may not vote.
    pub not_voting: Option<String>,
    pub links: Option<u64>,
    pub links_refused: Option<String>,
    pub machine: Option<u64>,
    pub machine_refused: Option<String>,
    /// IDs of the disk and clock rules that took effect.
    pub hit_rules: Vec<String>,
}

impl Node {
    pub fn new(spec: NodeSpec, process: Process) -> Node {
        Node {
            spec,
            process,
            ending: ExpectedExit::Unasked,
            exit_handled: false,
            restarted_at: None,
            is_stop_deferred: false,
            reported: ReportedState::default(),
        }
    }

    pub fn name(&self) -> &str {
        &self.spec.name
    }

    /// Replaces the process that exited.
    pub fn restarted(&mut self, process: Process) {
        self.process = process;
        self.ending = ExpectedExit::Unasked;
        self.exit_handled = false;
        self.restarted_at = Some(monotonic());
        self.is_stop_deferred = false;
        self.reported = ReportedState::default();
    }

    /// Whether the current process has reported its start, and so has its signal handlers installed.
    pub fn has_started(&self) -> bool {
        self.reported.pid == Some(self.process.own_pid())
    }

    pub fn is_ready(&self) -> bool {
        self.has_started() && self.reported.ready
    }

    /// Whether the process will load new rules at once: it is not starting, exiting, paused or down. A client is ready
    /// only when it has joined, but loads rules from its start.
    pub fn loads_rules_now(&mut self) -> bool {
        self.has_started()
            && (self.reported.ready || self.spec.takes_commands)
            && !self.reported.stopping
            && self.ending != ExpectedExit::Asked
            && self.process.state() == ProcessState::Running
    }

    /// Sends SIGKILL or SIGTERM. SIGTERM waits for the node's handlers, without which it would act like a kill.
    pub fn terminate(&mut self, signal: Signal) -> Result<(), RuntimeError> {
        self.ending = ExpectedExit::Asked;
        self.is_stop_deferred = signal == Signal::SIGTERM && !self.has_started();
        if self.is_stop_deferred {
            return Ok(());
        }
        self.process.signal(signal)
    }

    pub fn is_down(&mut self) -> bool {
        self.process.ended().is_some()
    }

    pub fn is_paused(&mut self) -> bool {
        self.process.state() == ProcessState::Paused
    }

    /// Whether the node has left the cluster for good.
    pub fn has_left(&mut self) -> bool {
        self.ending == ExpectedExit::InOrder && self.is_down()
    }

    /// The node's state, for deciding whether an action applies.
    pub fn state(&mut self) -> NodeState {
        match self.process.state() {
            ProcessState::Running => NodeState::Running,
            ProcessState::Paused => NodeState::Paused,
            ProcessState::Ended(_) if self.has_left() => NodeState::Left,
            ProcessState::Ended(_) => NodeState::Down,
        }
    }

    /// Generation of the link rules that the current process has loaded.
    pub fn links_generation(&self) -> Option<u64> {
        self.reported.links.filter(|_| self.has_started())
    }

    /// Generation of the disk and clock rules that the current process has loaded.
    pub fn host_faults_generation(&self) -> Option<u64> {
        self.reported.machine.filter(|_| self.has_started())
    }

    pub fn observe(&mut self, event: &Event) {
        match event {
            Event::Started { pid, links } => {
                self.reported = ReportedState {
                    pid: Some(*pid),
                    links: Some(*links),
                    ..ReportedState::default()
                };
                if self.is_stop_deferred {
                    // If the signal cannot be sent, the stop times out.
                    let _ = self.terminate(Signal::SIGTERM);
                }
            }
            Event::Stopping { .. } => self.reported.stopping = true,
            Event::Ready { .. } => self.reported.ready = true,
            Event::Joined { .. } => self.reported.joined = true,
            Event::NotVoting { reason } => self.reported.not_voting = Some(reason.clone()),
            Event::Links { generation } => self.reported.links = Some(*generation),
            Event::Machine { generation } => self.reported.machine = Some(*generation),
            Event::MachineRefused { reason } => {
                self.reported.machine_refused = Some(reason.clone())
            }
            Event::DiskTrouble { rule, .. } => self.reported.hit_rules.push(rule.clone()),
            Event::LinksRefused { reason } => self.reported.links_refused = Some(reason.clone()),
            _ => {}
        }
    }
}
