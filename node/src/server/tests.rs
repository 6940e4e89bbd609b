//! Tests that the server routes each round and each message to the right component.

use std::time::Duration;

use super::test_server::{ANN, CONN, TestServer};
use super::{NO_MAJORITY_TIMEOUT, ROUND_INTERVAL};
use crate::ids::{ServerId, Slot};
use crate::paxos::Message;
use crate::value::{EncodedValues, Value};
use crate::wal::{MemoryDisk, Record};
use crate::wire::{BalancerResponse, ClientMessage, PeerMessage, ServerMessage};

const S2: ServerId = ServerId(2);

/// The missing message would never arrive, so the capacity would leak.
#[test]
fn gapped_messages_are_dropped_when_their_client_disconnects() {
    let (mut node, _) = TestServer::with_ann(&MemoryDisk::new(), 0);
    let (client, next_seq) = (ANN, 1);
    let gap = ServerMessage::Gap { client, next_seq };
    assert_eq!(node.send_message(2, "two"), [gap]);
    for is_connected in [true, false] {
        if !is_connected {
            node.server.on_client_closed(CONN);
        }
        node.server.tick(node.server.next_round);
        assert_eq!(node.server.pending.is_empty(), !is_connected);
    }
}

#[test]
fn silent_session_expires() {
    let (mut node, _) = TestServer::with_ann(&MemoryDisk::new(), 0);
    node.server.tick(node.server.next_round);
    assert!(!node.server.subscribers.is_empty());
    node.server.tick(Duration::from_secs(3600));
    assert!(node.server.subscribers.is_empty());
}

#[test]
fn read_without_a_quorum_expires() {
    let mut node = TestServer::leader_of_three(&MemoryDisk::new());
    let requested_at = node.server.next_round;
    let read = ClientMessage::Read { client: ANN, id: 5 };
    node.server
        .on_client_message(requested_at, CONN, read)
        .expect("a sound log");
    node.server
        .tick(requested_at + NO_MAJORITY_TIMEOUT - ROUND_INTERVAL);
    assert_eq!(node.server.reads.len(), 1);
    node.server.tick(requested_at + NO_MAJORITY_TIMEOUT);
    assert!(node.server.reads.is_empty());
}

#[test]
fn opened_record_is_persisted_once() {
    let mut node = TestServer::start(&MemoryDisk::new(), 3);
    node.output();
    for (opened, changed) in [(false, false), (true, true), (true, false)] {
        let response = BalancerResponse::Registered { opened };
        assert_eq!(node.server.on_balancer_response(&response), changed);
        let written = node.output().persist;
        assert_eq!(written.contains(&Record::Opened), changed);
    }
}

/// The confirmation on the previous connection may have been lost, and the peer needs it before it can vote.
#[test]
fn incarnation_is_confirmed_again_on_reconnect() {
    let mut node = TestServer::start(&MemoryDisk::new(), 3);
    node.receive(S2, PeerMessage::Introduce { incarnation: 22 });
    node.settle();
    node.server.connected(Duration::ZERO, S2);
    let remembered = (S2, PeerMessage::Remembered { you: 22 });
    assert!(node.output().to_peers.contains(&remembered));
}

#[test]
fn learn_from_an_unknown_incarnation_is_ignored() {
    let mut node = TestServer::start(&MemoryDisk::new(), 3);
    node.receive(S2, PeerMessage::Introduce { incarnation: 22 });
    node.settle();
    for (disk, is_learned) in [(99, false), (22, true)] {
        let mut values = EncodedValues::default();
        values.push(&Value::Noop);
        let learn = PeerMessage::Paxos(Message::Learn {
            from: Slot(1),
            values,
            chosen: Slot(1),
        });
        node.server.on_peer_message(Duration::ZERO, S2, disk, learn);
        let learned = |record: &Record| matches!(record, Record::Learned { .. });
        assert_eq!(node.output().persist.iter().any(learned), is_learned);
    }
}

#[test]
fn requested_checkpoint_is_made_once() {
    let (mut node, _) = TestServer::with_ann(&MemoryDisk::new(), 0);
    node.send_message(1, "hi");
    for expected in [false, true, false] {
        if expected {
            node.server.request_checkpoint();
        }
        assert_eq!(node.output().checkpoint.is_some(), expected);
    }
}

#[test]
fn loss_of_majority_is_reported_after_the_timeout() {
    let mut node = TestServer::leader_of_three(&MemoryDisk::new());
    assert!(node.server.majority);
    let (mut led_at, mut now) = (Duration::ZERO, Duration::ZERO);
    while node.server.majority {
        now = node.server.next_tick().max(now);
        node.server.tick(now);
        node.server.take_output(now).expect("a sound log");
        if node.server.replica.leader().is_some() {
            led_at = now;
        }
        assert!(now < Duration::from_secs(60), "nobody is told");
    }
    let waited = now - led_at;
    assert!(
        waited >= NO_MAJORITY_TIMEOUT && waited < 2 * NO_MAJORITY_TIMEOUT,
        "{waited:?}"
    );
}

#[test]
fn a_membership_request_lets_no_time_pass_after_the_clock_went_back() {
    let (mut node, _) = TestServer::with_ann(&MemoryDisk::new(), 0);
    let ahead = Duration::from_secs(3600);
    node.server.tick(ahead);
    node.client(ClientMessage::Wish(node.server.own_join()));
    assert_eq!(node.server.clock.at(Duration::ZERO), ahead);
}
