//! Indexes the events that nodes report, including the Paxos events of servers.

use paxosctl_node::event::{Acceptance, Event};
use paxosctl_node::ids::{Ballot, Slot};

use super::{HistoryBuilder, MAX_SLOT, open_history};
use crate::chat::history::index::{
    Accepted, Ack, ChatHistory, ClockSet, ConfigChange, Delivery, DiskFaultHit, HostFaultRecord,
    Join, Leadership, NodeRecord, PageRead, QuorumNotice, Read, Recovery, Reroute, ServerEvent,
    ServerEventKind, ServerRecord,
};
use crate::chat::history::node_event::CompactEvent;
use crate::chat::history::sessions::{acknowledge, add_message, session};
use crate::saved::history::push;

/// A node's indexes in the history.
#[derive(Clone, Copy)]
pub(in crate::chat::history) struct NodeRef {
    pub(super) node: u32,
    /// Index among the servers of the `run` line, if the node is a server.
    pub(super) server: Option<u32>,
}

impl HistoryBuilder {
    /// Adds a node's event. `node_ref` caches the node's indexes, which are looked up if it is `None`.
    pub(in crate::chat::history) fn add_node_event(
        &mut self,
        at_us: u64,
        name: &str,
        node_ref: &mut Option<NodeRef>,
        compact: CompactEvent,
    ) -> Result<(), String> {
        let history = open_history(&mut self.history)?;
        history.extend_to(at_us);
        let node_refs = &mut self.node_refs;
        let node_ref = *node_ref.get_or_insert_with(|| intern_node(history, node_refs, name));
        match compact {
            CompactEvent::Accepted(acceptance) => {
                let accepted = self.intern_acceptance(acceptance)?;
                self.record(at_us, node_ref, ServerEventKind::Accepted(accepted))?;
            }
            CompactEvent::Chosen(upto) => {
                self.record(at_us, node_ref, ServerEventKind::Chosen(slot_number(upto)?))?
            }
            CompactEvent::ChosenOnDisk(upto) => {
                self.record(
                    at_us,
                    node_ref,
                    ServerEventKind::ChosenOnDisk(slot_number(upto)?),
                )?;
            }
            CompactEvent::Say {
                client,
                seq,
                payload,
            } => {
                add_message(history, node_ref.node, client, seq, at_us, payload);
            }
            CompactEvent::Acked {
                client,
                seq,
                index,
                slot,
                server,
            } => {
                let ack = Ack {
                    at_us,
                    index,
                    slot: slot.0,
                    server,
                };
                if !acknowledge(history, client, seq, ack) {
                    self.early_acks.push((client, seq, ack));
                }
            }
            CompactEvent::Delivered {
                client,
                index,
                from,
                seq,
                digest,
            } => {
                let session = session(history, client, node_ref.node, name);
                let delivery = Delivery {
                    at_us,
                    index,
                    from,
                    seq,
                    digest,
                };
                push(&mut session.deliveries, delivery);
            }
            CompactEvent::Rare(event) => self.add_rare_event(at_us, name, node_ref, *event)?,
        }
        Ok(())
    }

    fn add_rare_event(
        &mut self,
        at_us: u64,
        name: &str,
        node_ref: NodeRef,
        event: Event,
    ) -> Result<(), String> {
        let history = open_history(&mut self.history)?;
        let node = node_ref.node;
        match event {
            Event::Started { .. } => {
                history.nodes[node as usize].started_us.push(at_us);
                if node_ref.server.is_some() {
                    return self.record(at_us, node_ref, ServerEventKind::Started);
                }
            }
            Event::Stopping { reason } => {
                history.nodes[node as usize].stopping.push((at_us, reason));
            }
            Event::LinkCounts { generation, counts } => {
                let hits = &mut history.nodes[node as usize].link_hits;
                hits.extend(
                    counts
                        .into_iter()
                        .map(|count| (generation, count.rule, count.hits)),
                );
            }
            Event::LinksRefused { reason } => {
                history.nodes[node as usize]
                    .links_refused
                    .push((at_us, reason));
            }
            Event::Formed
            | Event::NotVoting { .. }
            | Event::Recovered { .. }
            | Event::Members { .. }
            | Event::Promised { .. }
            | Event::Leading { .. }
            | Event::SteppedDown { .. } => self.add_protocol_event(at_us, node_ref, event)?,
            Event::DiskTrouble {
                generation,
                rule,
                hits,
                what,
            } => host_fault_record(history, node).strikes.push(DiskFaultHit {
                at_us,
                generation,
                rule,
                hits,
                what,
            }),
            Event::ClockSet {
                generation,
                before_us,
                after_us,
                rate,
            } => host_fault_record(history, node).clocks.push(ClockSet {
                at_us,
                generation,
                before_us,
                after_us,
                rate,
            }),
            Event::LogSetAside {
                file, offset, what, ..
            } => {
                let node_ref = format!("{file}, byte {offset}: {what}");
                host_fault_record(history, node)
                    .set_aside
                    .push((at_us, node_ref));
            }
            Event::Joined {
                client,
                name,
                server,
            } => {
                let session = session(history, client, node, &name);
                session.joins.push(Join { at_us, server });
            }
            Event::Rerouting {
                client,
                from,
                reason,
            } => {
                let session = session(history, client, node, name);
                session.reroutes.push(Reroute {
                    at_us,
                    from,
                    reason,
                });
            }
            Event::ToldMajority { client, majority } => {
                let session = session(history, client, node, name);
                session.told.push(QuorumNotice { at_us, majority });
            }
            Event::ReadAsked { client, id } => {
                let session = session(history, client, node, name);
                session.reads.push(Read {
                    id,
                    asked_us: at_us,
                    done: None,
                });
            }
            Event::ReadDone {
                client,
                id,
                length,
                server,
            } => {
                let session = session(history, client, node, name);
                let Some(read) = session.reads.iter_mut().rfind(|read| read.id == id) else {
                    return Err(format!(
                        "read {id} of {name} completed but was never invoked"
                    ));
                };
                // Ignore a repeated response: the client used the first.
                read.done.get_or_insert((at_us, length, server));
            }
            Event::Page {
                client,
                first,
                count,
                digest,
            } => {
                let session = session(history, client, node, name);
                session.pages.push(PageRead {
                    at_us,
                    first,
                    count,
                    digest,
                });
            }
            Event::Ready { .. }
            | Event::CannotListen { .. }
            | Event::Links { .. }
            | Event::Machine { .. }
            | Event::MachineRefused { .. }
            | Event::Refused { .. }
            | Event::Follows { .. }
            | Event::Majority { .. }
            | Event::Registered { .. }
            | Event::Lost { .. }
            | Event::Opened
            | Event::Routed { .. }
            | Event::LoadDone { .. } => {}
            Event::Accepted(_)
            | Event::Chosen { .. }
            | Event::ChosenOnDisk { .. }
            | Event::Say { .. }
            | Event::Acked { .. }
            | Event::Delivered { .. } => unreachable!("not rare"),
        }
        Ok(())
    }
}

/// Returns the indexes of the named node, registering it if it is new. `node_refs` holds those of all nodes so far.
fn intern_node(history: &mut ChatHistory, node_refs: &mut Vec<NodeRef>, name: &str) -> NodeRef {
    if let Some(&node) = history.node_of.get(name) {
        return node_refs[node as usize];
    }
    let node = history.nodes.len() as u32;
    history.nodes.push(NodeRecord {
        name: name.to_string(),
        ..NodeRecord::default()
    });
    history.node_of.insert(name.to_string(), node);
    let mut replicas = history.replicas.iter();
    let server = replicas.position(|replica| replica.name == name);
    node_refs.push(NodeRef {
        node,
        server: server.map(|server| server as u32),
    });
    node_refs[node as usize]
}

pub(super) fn host_fault_record(history: &mut ChatHistory, node: u32) -> &mut HostFaultRecord {
    &mut history.nodes[node as usize].machine
}

impl HistoryBuilder {
    /// Adds a server's protocol event, and ignores any other event.
    pub(super) fn add_protocol_event(
        &mut self,
        at_us: u64,
        node_ref: NodeRef,
        event: Event,
    ) -> Result<(), String> {
        let kind = match event {
            Event::Promised { ballot } => ServerEventKind::Promised(self.intern_ballot(ballot)),
            Event::SteppedDown { ballot } => {
                ServerEventKind::SteppedDown(self.intern_ballot(ballot))
            }
            Event::Leading {
                ballot,
                promised_by,
                after,
            } => {
                let leadership = Leadership {
                    ballot: self.intern_ballot(ballot),
                    promised_by,
                    after: slot_number(after)?,
                };
                let server = self.server(node_ref)?;
                server.leaderships.push(leadership);
                ServerEventKind::Leading(server.leaderships.len() as u32 - 1)
            }
            Event::Recovered {
                promised,
                accepted,
                chosen,
                incarnation,
                formed,
                cut_bytes,
            } => {
                let is_older = self.is_rolled_back(node_ref)?;
                let accepted: Result<Vec<Accepted>, String> = accepted
                    .into_iter()
                    .map(|acceptance| self.intern_acceptance(acceptance))
                    .collect();
                let recovery = Recovery {
                    promised: self.intern_ballot(promised),
                    accepted: accepted?,
                    chosen: slot_number(chosen)?,
                    incarnation,
                    formed,
                    is_older,
                };
                if cut_bytes > 0 {
                    let history = open_history(&mut self.history)?;
                    let machine = host_fault_record(history, node_ref.node);
                    machine.cuts.push((at_us, cut_bytes));
                }
                let server = self.server(node_ref)?;
                server.formed |= formed;
                if formed {
                    server.not_voting = None;
                }
                server.recoveries.push(recovery);
                ServerEventKind::Recovered(server.recoveries.len() as u32 - 1)
            }
            Event::Formed => {
                let server = self.server(node_ref)?;
                server.formed = true;
                // It may have joined with a new disk.
                server.not_voting = None;
                ServerEventKind::Formed
            }
            Event::NotVoting { reason } => {
                let server = self.server(node_ref)?;
                server.not_voting = Some(reason);
                ServerEventKind::NotVoting
            }
            Event::Members {
                slot,
                from,
                members,
            } => {
                slot_number(slot)?;
                let server = self.server(node_ref)?;
                server.changes.push(ConfigChange {
                    slot,
                    from,
                    members,
                });
                ServerEventKind::Members(server.changes.len() as u32 - 1)
            }
            _ => return Ok(()),
        };
        self.record(at_us, node_ref, kind)
    }

    /// Appends an event to the server's timeline.
    pub(super) fn record(
        &mut self,
        at_us: u64,
        node_ref: NodeRef,
        kind: ServerEventKind,
    ) -> Result<(), String> {
        let event = ServerEvent { at_us, what: kind };
        push(&mut self.server(node_ref)?.events, event);
        Ok(())
    }

    /// Whether the server's WAL was rolled back since its last recovery.
    fn is_rolled_back(&mut self, node_ref: NodeRef) -> Result<bool, String> {
        let since_us = self.server(node_ref)?.recovered_us();
        let history = open_history(&mut self.history)?;
        let name = &history.nodes[node_ref.node as usize].name;
        Ok(since_us.is_some() && since_us <= self.rolled_back_us.get(name).copied())
    }

    fn server(&mut self, node_ref: NodeRef) -> Result<&mut ServerRecord, String> {
        let history = open_history(&mut self.history)?;
        match node_ref.server {
            Some(server) => Ok(&mut history.servers[server as usize]),
            None => Err(format!(
                "a protocol event of `{}`, which the `run` line does not name as a server",
                history.nodes[node_ref.node as usize].name
            )),
        }
    }

    pub(super) fn intern_acceptance(&mut self, acceptance: Acceptance) -> Result<Accepted, String> {
        Ok(Accepted {
            ballot: self.intern_ballot(acceptance.ballot),
            slot: slot_number(acceptance.slot)?,
            digest: acceptance.digest,
        })
    }

    fn intern_ballot(&mut self, ballot: Ballot) -> u32 {
        let Some(history) = &mut self.history else {
            return 0;
        };
        // The ballot is nearly always that of the previous record.
        if history.ballots.get(self.last_ballot as usize) == Some(&ballot) {
            return self.last_ballot;
        }
        self.last_ballot = *self.ballot_of.entry(ballot).or_insert_with(|| {
            history.ballots.push(ballot);
            history.ballots.len() as u32 - 1
        });
        self.last_ballot
    }
}

pub(super) fn slot_number(slot: Slot) -> Result<u32, String> {
    if slot.0 > MAX_SLOT {
        return Err(format!("slot {slot} is out of range"));
    }
    Ok(slot.0 as u32)
}
