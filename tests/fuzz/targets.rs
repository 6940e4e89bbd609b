//! Fuzz targets for the parsers of untrusted input. Nothing may panic, and whatever parses must survive a round trip.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::path::Path;
use std::sync::Arc;

use paxosctl_calls::{Conversation, Direction, Event, Name, Names};
use paxosctl_engine::plan::{self, emit};
use paxosctl_node::ids::ServerId;
use paxosctl_node::net_faults::{LinkRules, MessageKind, NodeLinks, Side};
use paxosctl_node::wal::{Disk, Identity, Log, MemoryDisk};
use paxosctl_node::wire::frame::{self, FrameDecoder};
use paxosctl_node::wire::{
    AuthenticatedHello, BalancerMessage, BalancerResponse, ClientMessage, Hello, HelloResponse,
    PeerMessage, ServerMessage,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Maximum frame size, in bytes.
const LIMIT_BYTES: usize = 1 << 16;

/// Fuzzes the wire protocol with bytes from a connection.
pub fn frame(bytes: &[u8]) {
    // Also decode the bytes directly, as the body of a frame with a valid checksum.
    messages(bytes);
    let mut decoder = FrameDecoder::new();
    // Feed the decoder in small chunks, as a socket would.
    for piece in bytes.chunks(7) {
        decoder.extend(piece);
        while let Ok(Some(body)) = decoder.next_frame(LIMIT_BYTES) {
            messages(body);
        }
    }
}

fn messages(body: &[u8]) {
    message::<Hello>(body);
    message::<HelloResponse>(body);
    message::<Option<AuthenticatedHello>>(body);
    message::<PeerMessage>(body);
    message::<ClientMessage>(body);
    message::<ServerMessage>(body);
    message::<BalancerMessage>(body);
    message::<BalancerResponse>(body);
}

fn message<T: Serialize + DeserializeOwned + PartialEq + Debug>(body: &[u8]) {
    let Ok(message) = frame::decode::<T>(body) else {
        return;
    };
    let mut bytes = Vec::new();
    frame::encode(&message, &mut bytes).expect("what was decoded can be encoded");
    let mut decoder = FrameDecoder::new();
    decoder.extend(&bytes);
    let again = decoder.next_frame(LIMIT_BYTES * 2).expect("a frame");
    let again: T = frame::decode(again.expect("all of it")).expect("a message");
    assert_eq!(again, message);
}

/// The identity of the logs in the corpus.
pub const IDENTITY: Identity = Identity {
    cluster: 7,
    server: ServerId(1),
    servers: 3,
};

/// Fuzzes WAL recovery with the bytes of the first segment.
pub fn log(bytes: &[u8]) {
    let disk = MemoryDisk::new();
    let file = "00000001.log";
    disk.create(file).expect("an empty disk");
    disk.append(file, bytes).expect("room");
    disk.sync(file).expect("synced");
    disk.sync_dir().expect("synced");
    let read = Log::read_only(Arc::new(disk.fork()));
    let Ok(opened) = Log::open(Arc::new(disk.clone()), IDENTITY, 1) else {
        return;
    };
    let read = read.expect("what can be opened can be read");
    let found = opened.recovered;
    if let Some(read) = read {
        assert_eq!(read.recovered, found);
    }
    drop(opened.writer);
    let again = Log::open(Arc::new(disk), IDENTITY, 2).expect("it was opened before");
    let again = again.recovered;
    assert_eq!(
        (again.promised, again.accepted, again.chosen),
        (found.promised, found.accepted, found.chosen)
    );
}

/// Fuzzes the plan parser.
pub fn plan(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    match plan::parse(Path::new("fuzz.yaml"), &text) {
        Ok(plan) => {
            let text = emit::yaml(&plan);
            plan::parse(Path::new("again.yaml"), &text)
                .unwrap_or_else(|errors| panic!("{errors}\n{text}"));
        }
        Err(errors) => assert!(!errors.to_string().is_empty()),
    }
}

/// Fuzzes the link table parser and the evaluation of its rules.
pub fn links(bytes: &[u8]) {
    let Ok(table) = serde_json::from_slice::<LinkRules>(bytes) else {
        return;
    };
    if table.check().is_err() {
        return;
    }
    let mut links = NodeLinks::with_seed("s1", 1, Vec::new());
    links.reload(table);
    for peer in ["s2", "s3", "ann", "balancer"] {
        for kind in [
            MessageKind::Prepare,
            MessageKind::Accept,
            MessageKind::Request,
            MessageKind::Control,
        ] {
            let copies = links.on_send(peer, kind).copies().len();
            assert!(copies <= 16);
            links.on_receive(peer, kind);
        }
        links.handshake(Side::Send, peer);
    }
    links.last_counts();
}

/// Fuzzes the decoders of calls. Each piece of the conversation follows a byte with its length, whose high bit marks a response.
pub fn calls(mut bytes: &[u8]) {
    let (mut conversation, mut events) = (Conversation::new(), Vec::new());
    while let Some(&header) = bytes.split_off_first() {
        let direction = [Direction::Request, Direction::Response][usize::from(header >> 7)];
        let (piece, rest) = bytes.split_at(bytes.len().min(usize::from(header & 0x7f)));
        conversation.push(direction, piece, &mut events);
        bytes = rest;
    }
    let mut names = Names::default();
    let mut waiting = BTreeSet::new();
    for event in events {
        match event {
            Event::Request { id, name, .. } => {
                assert!(waiting.insert(id));
                if let Name::Request(template) = name {
                    let name = names.intern(&template);
                    assert!(!names.text(name).contains(char::is_control));
                }
            }
            Event::ResponseBegan { id, .. } | Event::ResponseRetracted { id } => {
                assert!(waiting.contains(&id))
            }
            Event::Response { id, .. } => assert!(waiting.remove(&id)),
        }
    }
}
