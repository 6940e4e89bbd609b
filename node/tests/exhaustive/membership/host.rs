//! Model of one machine: a real server on a disk in memory, whose writes are durable at once.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use paxosctl_node::event::Event;
use paxosctl_node::ids::{ClientId, ConnId, ServerId, Slot};
use paxosctl_node::member_view::{MemberReport, MembershipGoal};
use paxosctl_node::members::ServerList;
use paxosctl_node::server::{Server, ServerInit};
use paxosctl_node::value::{Command, Value};
use paxosctl_node::wal::{Identity, Log, LogLimits, LogWriter, MemoryDisk};
use paxosctl_node::wire::{ClientMessage, PeerMessage, ServerMessage};

const OBSERVER: ConnId = ConnId(0);

/// The settings of one process.
pub struct Launch {
    pub identity: Identity,
    pub list: ServerList,
    /// A number that no other process has. It is also the incarnation of an empty disk.
    pub number: u64,
    pub now: Duration,
}

pub struct Host {
    pub server: Server,
    pub disk: MemoryDisk,
    pub incarnation: u64,
    writer: LogWriter,
    /// The peers that this process has heard from.
    pub heard: BTreeSet<ServerId>,
    pub events: Vec<Event>,
    pub sent: Vec<(ServerId, PeerMessage)>,
}

impl Host {
    pub fn start(disk: MemoryDisk, launch: Launch) -> Host {
        let limits = LogLimits {
            first_segment_bytes: 4 << 10,
            ..LogLimits::default()
        };
        let identity = launch.identity;
        let opened = Log::open_with(Arc::new(disk.clone()), identity, launch.number, limits);
        let opened = opened.expect("an intact log");
        let incarnation = opened.recovered.incarnation;
        let init = ServerInit {
            me: identity.server,
            servers: identity.servers,
            list: launch.list,
            address: String::new(),
            first_leader: None,
            seed: launch.number,
            first_read: launch.number << 32,
            recovered: opened.recovered,
            history: opened.history,
        };
        Host {
            server: Server::new(init, launch.now).expect("an intact log"),
            disk,
            incarnation,
            writer: opened.writer,
            heard: BTreeSet::new(),
            events: Vec::new(),
            sent: Vec::new(),
        }
    }

    /// Executes the server's output until it has no more, and returns its last response to the observer.
    pub fn flush(&mut self, now: Duration) -> Option<ServerMessage> {
        let mut response = None;
        loop {
            let output = self.server.take_output(now).expect("an intact log");
            self.events.extend(output.events);
            self.sent.extend(output.to_peers);
            let mut responses = output.to_clients.into_iter();
            response = responses.rfind(|(conn, _)| *conn == OBSERVER).or(response);
            if output.persist.is_empty() {
                return response.map(|(_, response)| response);
            }
            let located = self.writer.commit(&output.persist).expect("room");
            self.server.persisted(now, output.write, &located);
        }
    }

    pub fn ask(&mut self, now: Duration, request: ClientMessage) -> Option<ServerMessage> {
        let handled = self.server.on_client_message(now, OBSERVER, request);
        handled.expect("an intact log");
        self.flush(now)
    }

    pub fn report(&mut self, now: Duration, goal: Option<MembershipGoal>) -> MemberReport {
        MemberReport::query(goal, |request| self.ask(now, request)).expect("a response")
    }

    /// The values that the server holds as chosen.
    pub fn log(&mut self, now: Duration) -> Vec<Value> {
        // A value enters the log with the output.
        self.flush(now);
        match self.ask(now, ClientMessage::Slots { from: Slot(1) }) {
            Some(ServerMessage::Slots { values, chosen, .. }) => {
                assert_eq!(values.len() as u64, chosen.0);
                values
            }
            response => panic!("{response:?}"),
        }
    }

    /// Sends the first message of a client. It may be sent again.
    pub fn say(&mut self, now: Duration, client: ClientId) {
        let name = String::from("ann");
        let command = Command {
            client,
            seq: 1,
            name: name.clone(),
            at_ms: 0,
            text: String::new(),
        };
        let seen = None;
        for message in [
            ClientMessage::Join { client, name, seen },
            ClientMessage::Say(command),
        ] {
            let handled = (self.server).on_client_message(now, ConnId(client.0), message);
            handled.expect("an intact log");
        }
    }
}
