//! The actions on one node that take time: each is a state machine that never waits.

use std::thread::{self, JoinHandle};
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::ForcedStop;
use paxosctl_engine::under_test::{Action, CommandId, NodeChange};
use paxosctl_hosts::Disk;

use super::restart::Restart;
use crate::backend::external::faults::{Faults, damage};
use crate::backend::external::journal::Journal;
use crate::backend::external::monitors::Monitors;
use crate::backend::external::node_map::split_name;
use crate::backend::external::nodes::Nodes;
use crate::backend::external::operator::Operator;
use crate::clock::monotonic;
use crate::process::SIGNAL_TIMEOUT;
use crate::process::wait::{forced_stop_status, survived_kill};
use crate::sync_util::join;

/// The status of a server that has not exited yet, long after SIGKILL.
const STILL_DYING: &str = "signal 9, still exiting";

#[derive(Debug)]
pub struct Job {
    /// A server, one of its processes, a sidecar or a client.
    node: String,
    state: State,
    changes: Vec<NodeChange>,
}

#[derive(Debug)]
enum State {
    Done,
    /// The node was signalled. If it has not exited by this time, it is killed, and its status shows it.
    Exiting {
        kill_at: Duration,
        /// `None` if the signal was SIGKILL.
        grace_period: Option<Duration>,
    },
    /// An operator action with this name is running.
    Acting(CommandId, String),
    Damaging(JoinHandle<NodeChange>),
    Starting(Restart),
}

impl Job {
    fn new(node: &str, state: State) -> Job {
        Job {
            node: node.to_owned(),
            state,
            changes: Vec::new(),
        }
    }

    /// An action whose change is known at once.
    pub fn done(node: &str, change: NodeChange) -> Job {
        Job::new(node, State::Done).after(Some(change))
    }

    /// Waits for the exit of a node that was signalled, and kills it at this monotonic time.
    pub fn exit(node: &str, kill_at: Duration, grace_period: Option<Duration>) -> Job {
        Job::new(
            node,
            State::Exiting {
                kill_at,
                grace_period,
            },
        )
    }

    pub fn start(node: &str) -> Job {
        Job::new(node, State::Starting(Restart::AwaitingExit))
    }

    /// Waits for an operator action.
    pub fn step(node: &str, command: CommandId, action: &str) -> Job {
        Job::new(node, State::Acting(command, action.to_owned()))
    }

    /// Damages the disk of a node that is down, on another thread.
    pub fn damage(node: &str, disk: Disk, action: Action) -> Job {
        Job::new(
            node,
            State::Damaging(thread::spawn(move || damage(&disk, &action))),
        )
    }

    /// Adds a change that the action has made before the job began.
    pub fn after(mut self, change: Option<NodeChange>) -> Job {
        self.changes.extend(change);
        self
    }

    /// Takes a job as far as it goes without waiting. Returns its changes if it has ended, and else the job.
    pub(super) fn advance(
        mut self,
        nodes: &mut Nodes,
        faults: &mut Faults,
        operator: &mut Operator,
        monitors: &mut Monitors,
        journal: &mut Journal,
    ) -> Result<Vec<NodeChange>, Job> {
        let node = &self.node;
        let change = match self.state {
            State::Done => return Ok(self.changes),
            State::Exiting {
                kill_at,
                grace_period,
            } => exit_change(node, kill_at, grace_period, nodes, journal),
            State::Acting(command, ref action) => {
                operator.take_result(command).map(|result| match result {
                    Ok(printed) => NodeChange::Stepped {
                        node: node.clone(),
                        printed,
                    },
                    Err(reason) => NodeChange::failed_action(node, action, &reason),
                })
            }
            State::Damaging(ref thread) if !thread.is_finished() => None,
            State::Damaging(thread) => {
                let change = join(thread);
                if let (NodeChange::Wiped { .. }, Some(server)) = (&change, nodes.node_mut(node)) {
                    server.mark_wiped();
                }
                self.state = State::Done;
                Some(change)
            }
            State::Starting(restart) => {
                match restart.advance(node, nodes, faults, monitors, journal) {
                    Ok(change) => {
                        self.state = State::Done;
                        Some(change)
                    }
                    Err(restart) => {
                        self.state = State::Starting(restart);
                        None
                    }
                }
            }
        };
        let Some(change) = change else {
            return Err(self);
        };
        self.changes.push(change);
        Ok(self.changes)
    }

    /// Kills the job's command, and lets its thread finish. A shutdown goes on.
    pub(super) fn cancel(self, nodes: &mut Nodes, operator: &mut Operator) {
        match self.state {
            State::Acting(command, _) => operator.cancel(command, nodes),
            State::Damaging(thread) => drop(join(thread)),
            State::Starting(restart) => restart.cancel(),
            _ => {}
        }
    }
}

fn exit_change(
    name: &str,
    kill_at: Duration,
    grace_period: Option<Duration>,
    nodes: &mut Nodes,
    journal: &mut Journal,
) -> Option<NodeChange> {
    let (node, process) = split_name(name);
    let (server, now) = (nodes.node_mut(node)?, monotonic());
    let exited = |status| NodeChange::Exited {
        node: name.to_owned(),
        status,
    };
    if let Some(status) = server.exit_status(process) {
        let was_killed = server.killed_at >= Some(kill_at);
        return Some(exited(match grace_period {
            Some(period) if was_killed => record_forced_stop(name, period, journal),
            _ => status.to_string(),
        }));
    }
    // The grace period begins anew for each process of a server.
    let kill_at = match (grace_period, process, server.sandbox.kill_at()) {
        (Some(_), None, Some(current)) => {
            server.advance_shutdown(current);
            server.sandbox.kill_at().unwrap_or(current)
        }
        _ => kill_at,
    };
    if now >= kill_at {
        // Repeat the signal: a killed process may have just started waiting for an fsync.
        server.signal(process, Signal::SIGKILL);
    }
    if now < kill_at + SIGNAL_TIMEOUT {
        return None;
    }
    if process.is_some() {
        return Some(survived_kill(name));
    }
    // It is blocked on a stalled disk and will die later. Unless it counts as down, nothing restarts it.
    server.sandbox.stop_by(kill_at);
    Some(exited(STILL_DYING.into()))
}

/// Records that a graceful stop ended in a kill. Returns the node's exit status.
fn record_forced_stop(node: &str, grace_period: Duration, journal: &mut Journal) -> String {
    let (at_us, grace_period_us) = (journal.now_us(), micros(grace_period));
    journal.circumstances_mut().forced_stops.push(ForcedStop {
        at_us,
        node: node.to_owned(),
        grace_period_us,
    });
    forced_stop_status(grace_period)
}
