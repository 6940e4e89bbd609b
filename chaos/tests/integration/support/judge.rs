//! Invariants that must hold at every step of a simulated cluster, checked from outside.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_engine::chat::sim::SimStep;
use paxosctl_faults::ServerId;
use paxosctl_node::client::{ClientEvent, SessionEvent};
use paxosctl_node::event::{Acceptance, Event};
use paxosctl_node::ids::{Ballot, ClientId, Slot};
use paxosctl_node::paxos::{Chosen, Limits, Message};
use paxosctl_node::value::{Command, Value};
use paxosctl_node::wal::{Record, RecoveredLog};
use paxosctl_node::wire::{PeerMessage, ServerMessage};

use super::audit::{Audit, DiskId};

pub struct StepChecker {
    /// Checks agreement, quorums and promises.
    audit: Audit,
    /// The chosen values, by slot from 1.
    chosen: BTreeMap<Slot, Value>,
    /// The resulting chat, by an independent implementation of the session rule.
    chat: Vec<(ClientId, u64)>,
    /// The slots that the chat covers.
    applied: Slot,
    index: BTreeMap<(ClientId, u64), u64>,
    commands: BTreeMap<(ClientId, u64), Command>,
    last_applied: BTreeMap<ClientId, u64>,
    acked: BTreeSet<(ClientId, u64)>,
    /// The highest chat index of an acknowledged message.
    acked_index: u64,
    /// The highest acknowledged index at the time when each message was sent or each read was requested.
    acked_before_send: BTreeMap<(ClientId, u64), u64>,
    acked_before_read: BTreeMap<(ClientId, u64), u64>,
    /// The process run in which a server used each read id.
    read_process_run: BTreeMap<(ServerId, u64), u64>,
    /// The state that each server reported in its events.
    trace: BTreeMap<ServerId, ServerTrace>,
    /// The incarnation of the disk that each server runs on, or last ran on.
    disks: BTreeMap<ServerId, u64>,
    /// The disks that may vote: the initial members and those that joined.
    voters: BTreeSet<DiskId>,
    /// The peer incarnations that each server has durably recorded.
    remembered: BTreeMap<ServerId, BTreeMap<ServerId, u64>>,
    /// Servers whose disk was tampered with; no other server may lose its vote.
    damaged: BTreeSet<ServerId>,
    /// The contents that a server with a corrupted log must recover, unless it detects the corruption.
    before_damage: BTreeMap<ServerId, Option<Box<RecoveredLog>>>,
    /// Numbers of disks wiped or permanently damaged, of restarts, and of starts from a checkpoint.
    pub emptied: usize,
    pub restarts: usize,
    pub from_checkpoint: usize,
    /// Number of membership changes.
    pub changes: usize,
}

/// The state that a server reported, and the acceptances that it made durable.
#[derive(Default)]
struct ServerTrace {
    has_begun: bool,
    held: BTreeSet<(Slot, Ballot)>,
    promised: Ballot,
    accepted: BTreeSet<(Slot, Ballot)>,
    chosen: Slot,
}

impl StepChecker {
    fn new(members: BTreeSet<DiskId>) -> StepChecker {
        StepChecker {
            audit: Audit::new(members.clone(), Limits::default().window_slots),
            disks: members.iter().copied().collect(),
            voters: members,
            chosen: BTreeMap::new(),
            chat: Vec::new(),
            applied: Slot(0),
            index: BTreeMap::new(),
            commands: BTreeMap::new(),
            last_applied: BTreeMap::new(),
            acked: BTreeSet::new(),
            acked_index: 0,
            acked_before_send: BTreeMap::new(),
            acked_before_read: BTreeMap::new(),
            read_process_run: BTreeMap::new(),
            trace: BTreeMap::new(),
            remembered: BTreeMap::new(),
            damaged: BTreeSet::new(),
            before_damage: BTreeMap::new(),
            emptied: 0,
            restarts: 0,
            from_checkpoint: 0,
            changes: 0,
        }
    }

    /// Checks all steps of a run in order.
    ///
    /// # Panics
    /// An invariant is violated.
    pub fn check_steps(servers: u16, steps: &[SimStep]) -> StepChecker {
        let first_disk = |server| {
            let mut begins = steps.iter();
            let first = begins.find_map(|step| match step {
                SimStep::Begun {
                    server: started,
                    log,
                    ..
                } if *started == server => Some(log.incarnation),
                _ => None,
            });
            (server, first.expect("it was started"))
        };
        let mut checker = StepChecker::new((1..=servers).map(ServerId).map(first_disk).collect());
        for step in steps {
            checker.check_step(step);
        }
        checker.finish();
        checker
    }

    fn check_step(&mut self, step: &SimStep) {
        match step {
            SimStep::Begun {
                server,
                log,
                from_checkpoint,
            } => {
                self.from_checkpoint += usize::from(*from_checkpoint);
                self.on_start(*server, log);
            }
            SimStep::Reported { server, event } => self.trace(*server, event),
            SimStep::Durable { server, records } => self.became_durable(*server, records),
            SimStep::Chose {
                server,
                slot,
                value,
            } => self.on_chosen(*server, *slot, value.clone()),
            SimStep::Sent {
                server,
                life: process_run,
                incarnation,
                to,
                message,
            } => match message {
                PeerMessage::Paxos(message) => {
                    self.on_peer_message(*server, u64::from(*process_run), *incarnation, message);
                }
                PeerMessage::Remembered { you } => self.on_vouch(*server, *to, *you),
                _ => {}
            },
            SimStep::Answered { server, message } => self.on_client_response(*server, message),
            SimStep::Told(news) => self.on_client_event(news),
            SimStep::Emptied { server } => self.emptied(*server),
            SimStep::Damaged { server, before } => {
                self.damaged.insert(*server);
                let before = before.clone();
                self.before_damage.entry(*server).or_insert(before);
            }
            SimStep::SetBack { server } => {
                self.damaged.insert(*server);
            }
        }
    }

    fn disk(&self, server: ServerId) -> DiskId {
        (server, self.disks[&server])
    }

    fn on_client_event(&mut self, event: &ClientEvent) {
        match event {
            ClientEvent::Said {
                client,
                seq,
                at_ms,
                text,
            } => self.on_send(&Command {
                client: *client,
                seq: *seq,
                name: String::new(),
                at_ms: *at_ms,
                text: text.clone(),
            }),
            ClientEvent::ReadAsked { client, id } => self.on_read_request(*client, *id),
            ClientEvent::Happened { client, what } => match what {
                SessionEvent::Acked {
                    seq, index, slot, ..
                } => self.acked(*client, *seq, *index, *slot),
                SessionEvent::Delivered { index, command } => {
                    self.delivered(*client, *index, command)
                }
                SessionEvent::ReadDone { id, length, .. } => self.read(*client, *id, *length),
                _ => {}
            },
            _ => {}
        }
    }

    pub fn messages(&self) -> u64 {
        self.chat.len() as u64
    }

    fn on_send(&mut self, command: &Command) {
        self.audit.submitted(command);
        let key = (command.client, command.seq);
        self.acked_before_send.insert(key, self.acked_index);
        self.commands.insert(key, command.clone());
    }

    fn on_read_request(&mut self, client: ClientId, id: u64) {
        self.acked_before_read
            .insert((client, id), self.acked_index);
    }

    /// P2 and agreement: a quorum has the value on disk in one ballot, and it equals what others chose.
    fn on_chosen(&mut self, server: ServerId, slot: Slot, value: Value) {
        let chosen = Chosen {
            slot,
            value,
            applied: Vec::new(),
        };
        self.audit.record_chosen(server, &chosen);
        if let Value::Members(members) = &chosen.value {
            self.changes = self.changes.max(members.version as usize);
            let seats = members.seats.iter();
            self.voters
                .extend(seats.map(|seat| (seat.server, seat.incarnation)));
        }
        self.chosen.entry(slot).or_insert(chosen.value);
        while let Some(value) = self.chosen.get(&self.applied.next()) {
            self.applied = self.applied.next();
            for command in value.commands() {
                let last = self.last_applied.entry(command.client).or_insert(0);
                if command.seq == *last + 1 {
                    *last = command.seq;
                    let key = (command.client, command.seq);
                    self.assert_unaltered(command);
                    self.chat.push(key);
                    self.index.insert(key, self.chat.len() as u64);
                }
            }
        }
    }

    /// Checks a message sent to a client.
    fn on_client_response(&mut self, server: ServerId, message: &ServerMessage) {
        match *message {
            ServerMessage::Ack {
                client,
                seq,
                index,
                slot,
            } => self.assert_position(client, seq, index, slot),
            ServerMessage::ReadResult { length, .. } => {
                assert!(
                    length <= self.messages(),
                    "{server} reads what is not there"
                );
            }
            _ => {}
        }
    }

    /// Checks an acknowledgement that a client received.
    fn acked(&mut self, client: ClientId, seq: u64, index: u64, slot: Slot) {
        self.assert_position(client, seq, index, slot);
        assert!(self.acked.insert((client, seq)), "acknowledged twice");
        let actual_index = self.index[&(client, seq)];
        self.acked_index = self.acked_index.max(actual_index);
    }

    fn assert_position(&self, client: ClientId, seq: u64, index: u64, slot: Slot) {
        let actual_index = self.index.get(&(client, seq));
        let actual_index =
            *actual_index.unwrap_or_else(|| panic!("{client} {seq} is acknowledged unchosen"));
        if index == 0 && slot == Slot(0) {
            return;
        }
        assert_eq!(actual_index, index, "{client} {seq} stands elsewhere");
        let value = &self.chosen[&slot];
        let is_in_slot = value
            .commands()
            .iter()
            .any(|c| (c.client, c.seq) == (client, seq));
        assert!(is_in_slot, "{client} {seq} is not in slot {slot}");
    }

    /// P5: every client receives the same chat.
    fn delivered(&self, client: ClientId, index: u64, command: &Command) {
        let key = self.chat.get(index as usize - 1);
        assert_eq!(
            key,
            Some(&(command.client, command.seq)),
            "{client} hears another chat at {index}"
        );
        self.assert_unaltered(command);
    }

    /// Asserts that the command is unchanged since it was sent. The history checks cover the sender's name.
    fn assert_unaltered(&self, command: &Command) {
        let sent = self.commands.get(&(command.client, command.seq));
        let is_same =
            sent.is_some_and(|sent| (sent.at_ms, &sent.text) == (command.at_ms, &command.text));
        assert!(is_same, "altered: {command:?} was {sent:?}");
    }

    /// A linearizable read sees everything that was acknowledged before it was invoked.
    fn read(&mut self, client: ClientId, id: u64, length: u64) {
        let floor = self.acked_before_read[&(client, id)];
        assert!(
            (floor..=self.messages()).contains(&length),
            "read {id} of {client} sees {length} messages; {floor} were acknowledged before"
        );
    }

    fn became_durable(&mut self, server: ServerId, records: &[Record]) {
        let disk = self.disk(server);
        for record in records {
            self.audit.record_durable(disk, record);
            if let Record::Accepted { slot, ballot, .. } = record {
                let trace = self.trace.entry(server).or_default();
                trace.held.insert((*slot, *ballot));
            }
            if let Record::Member(member) = record {
                let remembers = self.remembered.entry(server).or_default();
                let before = remembers.insert(member.server, member.incarnation);
                assert!(
                    before.is_none() || self.voters.contains(&(member.server, member.incarnation)),
                    "{server} remembers another disk of a peer"
                );
            }
        }
    }

    /// A process starts with the state on its disk, and reports it in its first event. That state may include a write
    /// that was in progress when the previous process was killed.
    fn on_start(&mut self, server: ServerId, log: &RecoveredLog) {
        self.disks.insert(server, log.incarnation);
        let disk = self.disk(server);
        if let Some(Some(before)) = self.before_damage.remove(&server) {
            let as_before = RecoveredLog {
                cut_bytes: before.cut_bytes,
                ..log.clone()
            };
            assert_eq!(*before, as_before, "{server} did not notice the damage");
        }
        let trace = self.trace.entry(server).or_default();
        self.restarts += usize::from(trace.has_begun);
        trace.has_begun = true;
        let mut by_ballot = Vec::from_iter(&log.accepted);
        by_ballot.sort_by_key(|(slot, ballot, _)| (*ballot, *slot));
        for (slot, ballot, value) in by_ballot {
            if trace.held.insert((*slot, *ballot)) {
                let record = Record::Accepted {
                    slot: *slot,
                    ballot: *ballot,
                    value: value.clone(),
                };
                self.audit.record_durable(disk, &record);
            }
        }
        let ballot = log.promised;
        self.audit
            .record_durable(disk, &Record::Promised { ballot });
        let members = log.members.iter();
        let members = members.map(|member| (member.server, member.incarnation));
        self.remembered.insert(server, members.collect());
        trace.promised = trace.promised.max(log.promised);
        let accepted = log
            .accepted
            .iter()
            .map(|(slot, ballot, _)| (*slot, *ballot));
        trace.accepted.extend(accepted);
        trace.chosen = trace.chosen.max(log.chosen);
    }

    fn emptied(&mut self, server: ServerId) {
        self.emptied += 1;
        self.before_damage.remove(&server);
        self.trace.entry(server).or_default().held.clear();
        self.audit.record_wipe(server);
        self.remembered.remove(&server);
        self.damaged.insert(server);
    }

    fn trace(&mut self, server: ServerId, event: &Event) {
        let is_member = self.audit.members().contains(&self.disk(server));
        let trace = self.trace.entry(server).or_default();
        match *event {
            Event::Promised { ballot } => trace.promised = trace.promised.max(ballot),
            Event::Accepted(Acceptance { ballot, slot, .. }) => {
                trace.promised = trace.promised.max(ballot);
                trace.accepted.insert((slot, ballot));
            }
            Event::Chosen { upto } => {
                trace.chosen = trace.chosen.max(upto);
                assert!(upto <= self.applied, "{server} lacks slots up to {upto}");
            }
            Event::NotVoting { ref reason } => {
                assert!(
                    !is_member || self.damaged.contains(&server),
                    "{server} is sound: {reason}"
                );
            }
            _ => {}
        }
    }

    /// A server confirms to a peer that it has durably recorded the peer's disk `incarnation`.
    fn on_vouch(&self, server: ServerId, peer: ServerId, incarnation: u64) {
        let remembers = self.remembered.get(&server).and_then(|by| by.get(&peer));
        assert_eq!(
            remembers,
            Some(&incarnation),
            "{server} vouches for {peer} before that is durable"
        );
    }

    /// Checks a message sent to a peer.
    fn on_peer_message(
        &mut self,
        from: ServerId,
        process_run: u64,
        incarnation: u64,
        message: &Message,
    ) {
        let disk = (from, incarnation);
        self.audit.record_sent(disk, process_run, message);
        let trace = self.trace.entry(from).or_default();
        match *message {
            Message::Promise { ballot, .. } => assert!(
                trace.promised >= ballot,
                "{from} promises {ballot} before its line of evidence"
            ),
            Message::Accepted { ballot, slot } => assert!(
                trace.accepted.contains(&(slot, ballot)) || slot <= trace.chosen,
                "{from} accepts slot {slot} before its line of evidence"
            ),
            // With a reused id, a late response to an earlier process would be taken for a response to this one.
            Message::ReadIndex { origin, id, .. } if ServerId(origin) == from => {
                let request_run = *self
                    .read_process_run
                    .entry((from, id))
                    .or_insert(process_run);
                assert_eq!(request_run, process_run, "{from} numbers another read {id}");
                return;
            }
            // A pre-vote response promises nothing, and former members respond too.
            Message::PreVoteReply { .. } if self.changes > 0 => return,
            Message::Prepare { .. }
            | Message::Accept { .. }
            | Message::PreVoteReply { .. }
            | Message::HeartbeatReply { .. } => {}
            _ => return,
        }
        assert!(
            self.voters.contains(&disk),
            "a disk that is no member votes as {from}: {message:?}"
        );
    }

    /// Checks real-time order: whatever was acknowledged before a message was sent precedes that message.
    fn finish(&self) {
        for (key, index) in &self.index {
            let before = self.acked_before_send[key];
            assert!(*index > before, "{key:?} stands before what it came after");
        }
    }
}
