//! Test fixture: a server on an in-memory disk, and its client Ann.

use std::sync::Arc;
use std::time::Duration;

use super::{Output, Server, ServerInit};
use crate::ids::{Ballot, ClientId, ConnId, ServerId, Slot};
use crate::members::ServerList;
use crate::paxos::Message;
use crate::value::Command;
use crate::wal::{Identity, Log, LogWriter, MemoryDisk, Record};
use crate::wire::{ClientMessage, PeerMessage, ServerMessage};

pub(super) const ANN: ClientId = ClientId(7);
pub(super) const CONN: ConnId = ConnId(1);

/// One run of a server on its disk.
pub(super) struct TestServer {
    pub server: Server,
    writer: LogWriter,
}

impl TestServer {
    pub fn start(disk: &MemoryDisk, servers: u16) -> TestServer {
        TestServer::start_listed(disk, servers, ServerList::founders(servers))
    }

    pub fn start_listed(disk: &MemoryDisk, servers: u16, list: ServerList) -> TestServer {
        let me = ServerId(1);
        let identity = Identity {
            cluster: 1,
            server: me,
            servers,
        };
        let opened = Log::open(Arc::new(disk.clone()), identity, 11).unwrap();
        let start = ServerInit {
            me,
            servers,
            list,
            address: "127.0.0.1:21001".into(),
            first_leader: None,
            seed: 1,
            first_read: 0,
            recovered: opened.recovered,
            history: opened.history,
        };
        TestServer {
            server: Server::new(start, Duration::ZERO).unwrap(),
            writer: opened.writer,
        }
    }

    /// The leader of a single-server cluster, which Ann has joined having seen `seen` messages.
    pub fn with_ann(disk: &MemoryDisk, seen: u64) -> (TestServer, Vec<ServerMessage>) {
        let mut node = TestServer::start(disk, 1);
        node.settle();
        node.server.tick(node.server.next_tick());
        node.settle();
        assert!(node.server.replica.is_leader());
        let replies = node.client(ClientMessage::Join {
            client: ANN,
            name: "ann".into(),
            seen: Some(seen),
        });
        (node, replies)
    }

    /// The newly elected leader of three servers. Its peers have sent nothing since their promises.
    pub fn leader_of_three(disk: &MemoryDisk) -> TestServer {
        let mut node = TestServer::start(disk, 3);
        let peers = [ServerId(2), ServerId(3)];
        for peer in peers {
            let incarnation = u64::from(peer.0) * 11;
            let recalled = PeerMessage::Recalled {
                life: 0,
                writes: 0,
                is_witness: true,
            };
            node.receive(peer, PeerMessage::Introduce { incarnation });
            node.receive(peer, PeerMessage::Remembered { you: 11 });
            node.receive(peer, recalled);
        }
        node.settle();
        while !node.server.replica.is_leader() {
            node.server.tick(node.server.next_tick());
            let mut output = node.output();
            node.write(&mut output.persist);
            let held = node.output().to_peers;
            for (peer, message) in output.to_peers.into_iter().chain(held) {
                if let PeerMessage::Paxos(message) = message
                    && let Some(response) = granted(message)
                {
                    node.receive(peer, PeerMessage::Paxos(response));
                }
            }
        }
        node.settle();
        node
    }

    /// Delivers a message from a peer, whose incarnation is 11 times its id.
    pub fn receive(&mut self, peer: ServerId, message: PeerMessage) {
        let disk = u64::from(peer.0) * 11;
        (self.server).on_peer_message(Duration::ZERO, peer, disk, message);
    }

    /// Stops the server once the chosen index is on disk.
    pub fn shut_down(mut self) {
        self.server.tick(Duration::from_secs(1));
        self.settle();
    }

    pub fn output(&mut self) -> Output {
        self.server.take_output(Duration::ZERO).unwrap()
    }

    /// Makes records from an earlier output durable, and releases the messages that wait for them.
    pub fn write(&mut self, records: &mut Vec<Record>) {
        let located = self.writer.commit(&std::mem::take(records)).unwrap();
        let write = self.output().write;
        self.server.persisted(Duration::ZERO, write, &located);
    }

    /// Persists records until there are no more, and returns the messages sent to clients.
    pub fn settle(&mut self) -> Vec<ServerMessage> {
        let mut replies = Vec::new();
        loop {
            let output = self.output();
            replies.extend(output.to_clients.into_iter().map(|(_, message)| message));
            if output.persist.is_empty() {
                return replies;
            }
            let located = self.writer.commit(&output.persist).unwrap();
            self.server
                .persisted(Duration::ZERO, output.write, &located);
        }
    }

    pub fn client(&mut self, message: ClientMessage) -> Vec<ServerMessage> {
        self.server
            .on_client_message(Duration::ZERO, CONN, message)
            .unwrap();
        self.settle()
    }

    pub fn send_message(&mut self, seq: u64, text: &str) -> Vec<ServerMessage> {
        self.client(ClientMessage::Say(command(seq, text)))
    }
}

pub(super) fn command(seq: u64, text: &str) -> Command {
    Command {
        client: ANN,
        seq,
        name: "ann".into(),
        at_ms: 0,
        text: text.into(),
    }
}

/// The response of a peer that knows no other leader and has accepted nothing.
fn granted(message: Message) -> Option<Message> {
    match message {
        Message::PreVote { ballot } => Some(Message::PreVoteReply {
            ballot,
            granted: true,
            promised: Ballot::ZERO,
            leader: None,
        }),
        Message::Prepare { ballot, .. } => Some(Message::Promise {
            ballot,
            chosen: Slot(0),
            accepted: Vec::new(),
        }),
        _ => None,
    }
}
