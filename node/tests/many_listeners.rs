//! Many sessions catch up on the whole chat at once. The amount delivered per batch must be bounded.

use std::sync::Arc;
use std::time::Duration;

use paxosctl_node::ids::{ClientId, ConnId, ServerId};
use paxosctl_node::members::ServerList;
use paxosctl_node::server::{Output, Server, ServerInit};
use paxosctl_node::value::Command;
use paxosctl_node::wal::{Identity, Log, LogWriter, MemoryDisk};
use paxosctl_node::wire::{ClientMessage, ServerMessage};

const LISTENERS: u64 = 1000;
const TEXT_BYTES: usize = 60_000;
const MESSAGES: u64 = 8;

/// A one-server cluster.
struct SingleServer {
    server: Server,
    writer: LogWriter,
}

impl SingleServer {
    fn new() -> SingleServer {
        let me = ServerId(1);
        let identity = Identity {
            cluster: 1,
            server: me,
            servers: 1,
        };
        let opened = Log::open(Arc::new(MemoryDisk::new()), identity, 11).unwrap();
        let start = ServerInit {
            me,
            servers: 1,
            list: ServerList::founders(1),
            address: "127.0.0.1:21001".into(),
            first_leader: None,
            seed: 1,
            first_read: 0,
            recovered: opened.recovered,
            history: opened.history,
        };
        let mut single = SingleServer {
            server: Server::new(start, Duration::ZERO).unwrap(),
            writer: opened.writer,
        };
        single.settle();
        single.server.tick(single.server.next_tick());
        single.settle();
        single
    }

    fn output(&mut self) -> Output {
        self.server.take_output(Duration::ZERO).unwrap()
    }

    fn settle(&mut self) {
        loop {
            let output = self.output();
            if output.persist.is_empty() {
                return;
            }
            let located = self.writer.commit(&output.persist).unwrap();
            (self.server).persisted(Duration::ZERO, output.write, &located);
        }
    }

    fn client(&mut self, client: u64, message: ClientMessage) {
        (self.server)
            .on_client_message(Duration::ZERO, ConnId(client), message)
            .unwrap();
    }

    fn join(&mut self, client: u64, seen: Option<u64>) {
        let message = ClientMessage::Join {
            client: ClientId(client),
            name: "ann".into(),
            seen,
        };
        self.client(client, message);
    }
}

/// Returns the bytes of text delivered and the number of sessions that have now caught up.
fn delivered(output: &Output) -> (usize, u64) {
    let mut bytes = 0;
    let mut done = 0;
    for (_, message) in &output.to_clients {
        if let ServerMessage::Deliver {
            first, messages, ..
        } = message
        {
            bytes += messages
                .iter()
                .map(|command| command.text.len())
                .sum::<usize>();
            done += u64::from(first + messages.len() as u64 > MESSAGES);
        }
    }
    (bytes, done)
}

#[test]
fn listeners_receive_everything_in_bounded_batches() {
    let mut single = SingleServer::new();
    single.join(1, None);
    for seq in 1..=MESSAGES {
        let command = Command {
            client: ClientId(1),
            seq,
            name: "ann".into(),
            at_ms: 0,
            text: "x".repeat(TEXT_BYTES),
        };
        single.client(1, ClientMessage::Say(command));
        single.settle();
    }
    for client in 2..2 + LISTENERS {
        single.join(client, Some(0));
    }
    let mut caught_up = 0;
    while caught_up < LISTENERS {
        let (bytes, done) = delivered(&single.output());
        assert!(
            bytes > 0,
            "{caught_up} of {LISTENERS} have heard all, and no more comes"
        );
        assert!(bytes <= 8 << 20, "{} MiB at once", bytes >> 20);
        caught_up += done;
    }
}
