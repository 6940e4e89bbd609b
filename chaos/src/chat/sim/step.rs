//! Log of every step of servers and clients, for auditing more than the history shows: what was durable when a message
//! was sent, and the values that a server considered chosen.

use std::collections::BTreeMap;
use std::sync::Arc;

use paxosctl_faults::ServerId;
use paxosctl_node::client::ClientEvent;
use paxosctl_node::event::Event;
use paxosctl_node::ids::Slot;
use paxosctl_node::server::Output;
use paxosctl_node::value::Value;
use paxosctl_node::wal::{Log, Record, RecoveredLog};
use paxosctl_node::wire::{ClientMessage, PeerMessage, ServerMessage};

use super::queue::{NodeIndex, ProcessRun};
use super::server::OBSERVER;
use super::world::Simulation;

/// One step. Steps are recorded in execution order.
#[derive(Debug, Clone, PartialEq)]
pub enum SimStep {
    /// A server process starts with the state recovered from its disk.
    Begun {
        server: ServerId,
        log: Box<RecoveredLog>,
        /// Whether a checkpoint let recovery skip part of the WAL.
        from_checkpoint: bool,
    },
    /// A server reports an event.
    Reported { server: ServerId, event: Event },
    /// A WAL write is durable.
    Durable {
        server: ServerId,
        records: Vec<Record>,
    },
    /// A server is about to report this value as chosen.
    Chose {
        server: ServerId,
        slot: Slot,
        value: Value,
    },
    /// A message is sent to a peer.
    Sent {
        server: ServerId,
        /// Run number of the server's process.
        life: u32,
        /// Incarnation of the process's disk.
        incarnation: u64,
        to: ServerId,
        message: PeerMessage,
    },
    /// A message is sent to a client.
    Answered {
        server: ServerId,
        message: ServerMessage,
    },
    /// A client reports an event to its user.
    Told(ClientEvent),
    /// A server's disk was wiped, or its corrupt WAL set aside.
    Emptied { server: ServerId },
    /// A byte of a server's WAL is about to be corrupted. `before` is what recovery would have returned; `None` if the
    /// WAL was already corrupt or missing.
    Damaged {
        server: ServerId,
        before: Option<Box<RecoveredLog>>,
    },
    /// A server's disk was replaced by an older copy of itself.
    SetBack { server: ServerId },
}

#[derive(Debug, Default)]
pub(super) struct StepLog {
    steps: Vec<SimStep>,
    /// Highest slot whose value was recorded, per server.
    chosen: BTreeMap<ServerId, Slot>,
}

impl StepLog {
    pub fn take(&mut self) -> Vec<SimStep> {
        std::mem::take(&mut self.steps)
    }
}

/// Id of the server with this node index.
pub(super) fn server_at(node: NodeIndex) -> ServerId {
    ServerId(node as u16)
}

impl Simulation {
    /// Records a step if step recording is enabled.
    pub(super) fn record_step(&mut self, step: impl FnOnce() -> SimStep) {
        if let Some(steps) = &mut self.steps {
            steps.steps.push(step());
        }
    }

    pub(super) fn record_start(
        &mut self,
        server: ServerId,
        log: &RecoveredLog,
        from_checkpoint: bool,
    ) {
        if let Some(steps) = &mut self.steps {
            steps.chosen.insert(server, log.chosen);
        }
        self.record_step(|| SimStep::Begun {
            server,
            log: Box::new(log.clone()),
            from_checkpoint,
        });
    }

    pub(super) fn record_sent(&mut self, run: ProcessRun, to: ServerId, message: &PeerMessage) {
        if self.steps.is_some() {
            let incarnation = self.incarnation_of(run);
            self.record_step(|| SimStep::Sent {
                server: server_at(run.node),
                life: run.number,
                incarnation,
                to,
                message: message.clone(),
            });
        }
    }

    pub(super) fn record_damage(&mut self, server: ServerId) {
        if self.steps.is_some() {
            let log = self.nodes[usize::from(server.0)].directory.log().copy();
            let read = Log::read_only(Arc::new(log)).ok().flatten();
            let before = read.map(|log| Box::new(log.recovered));
            self.record_step(|| SimStep::Damaged { server, before });
        }
    }

    /// Queries a server for the values that it is about to report as chosen. Returns the extra outputs that this
    /// produces, to be executed after `output`.
    pub(super) fn record_chosen(&mut self, run: ProcessRun, output: &Output) -> Vec<Output> {
        let mut more = Vec::new();
        let upto = output.events.iter().rev().find_map(|event| match event {
            Event::Chosen { upto } => Some(*upto),
            _ => None,
        });
        let server = server_at(run.node);
        let known = self
            .steps
            .as_ref()
            .and_then(|steps| steps.chosen.get(&server));
        let (Some(upto), Some(&(mut known))) = (upto, known) else {
            return more;
        };
        while known < upto {
            let Some((process, uptime_us)) = self.server(run) else {
                break;
            };
            let from = known.next();
            let Ok(mut response) = process.query(uptime_us, ClientMessage::Slots { from }) else {
                break;
            };
            let before = known;
            for (_, message) in response
                .to_clients
                .extract_if(.., |(conn, _)| *conn == OBSERVER)
            {
                let ServerMessage::Slots { values, .. } = message else {
                    continue;
                };
                for value in values {
                    known = known.next();
                    let slot = known;
                    self.record_step(|| SimStep::Chose {
                        server,
                        slot,
                        value,
                    });
                }
            }
            more.push(response);
            if known == before {
                break;
            }
        }
        if let Some(steps) = &mut self.steps {
            steps.chosen.insert(server, known);
        }
        more
    }
}
