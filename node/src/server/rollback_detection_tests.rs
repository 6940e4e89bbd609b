//! Tests of rollback detection: a server counts its votes, queries its peers, and does not vote with an older copy of
//! its log.

use std::sync::Arc;
use std::time::Duration;

use super::test_server::TestServer;
use crate::event::Event;
use crate::ids::{Ballot, ServerId, Slot};
use crate::members::ServerList;
use crate::paxos::Message;
use crate::value::{EncodedValues, Value};
use crate::wal::{Log, MemoryDisk, Record, Votes};
use crate::wire::{IncarnationVotes, PeerMessage};

const S1: ServerId = ServerId(1);
const S2: ServerId = ServerId(2);
const S3: ServerId = ServerId(3);

/// The incarnation of a peer in these tests.
fn peer_incarnation(peer: ServerId) -> u64 {
    u64::from(peer.0) * 11
}

fn recalled(writes: u64) -> PeerMessage {
    PeerMessage::Recalled {
        life: 0,
        writes,
        is_witness: true,
    }
}

/// Sends a Prepare and returns the records that it causes.
fn prepare(node: &mut TestServer, round: u64) -> Vec<Record> {
    let ballot = Ballot::new(round, S2);
    let from = Slot(1);
    node.receive(S2, PeerMessage::Paxos(Message::Prepare { ballot, from }));
    node.output().persist
}

fn promised(round: u64, writes: u64) -> [Record; 2] {
    let ballot = Ballot::new(round, S2);
    [Record::Voted { writes }, Record::Promised { ballot }]
}

/// A Learn with a no-op in the first slot.
fn no_op_in_slot_1() -> PeerMessage {
    let mut values = EncodedValues::default();
    values.push(&Value::Noop);
    PeerMessage::Paxos(Message::Learn {
        from: Slot(1),
        values,
        chosen: Slot(1),
    })
}

/// The records that `no_op_in_slot_1` causes.
fn learned() -> [Record; 2] {
    let (slot, value) = (Slot(1), Value::Noop);
    [
        Record::Learned { slot, value },
        Record::Chosen { upto: slot },
    ]
}

/// A disk whose server was confirmed by its peers, and voted once.
fn disk_with_a_vote() -> MemoryDisk {
    let disk = MemoryDisk::new();
    let mut node = TestServer::start(&disk, 3);
    for peer in [S2, S3] {
        let incarnation = peer_incarnation(peer);
        node.receive(peer, PeerMessage::Introduce { incarnation });
        node.receive(peer, PeerMessage::Remembered { you: 11 });
        node.receive(peer, recalled(0));
    }
    node.settle();
    let mut node = TestServer::start(&disk, 3);
    node.receive(S2, recalled(0));
    node.receive(S3, recalled(0));
    let mut last = prepare(&mut node, 1);
    assert_eq!(last, promised(1, 1));
    node.write(&mut last);
    disk
}

#[test]
fn vote_is_counted_in_its_write_and_announced_once_durable() {
    let disk = disk_with_a_vote();
    let mut node = TestServer::start(&disk, 3);
    node.receive(S2, recalled(1));
    node.receive(S3, recalled(1));
    node.receive(
        S2,
        PeerMessage::Paxos(Message::Prepare {
            ballot: Ballot::new(2, S2),
            from: Slot(1),
        }),
    );
    let output = node.output();
    assert_eq!(output.persist, promised(2, 2));
    assert_eq!(output.to_peers, []);
    node.server.persisted(Duration::ZERO, output.write, &[]);
    let own = IncarnationVotes {
        incarnation: 11,
        votes: Votes {
            server: S1,
            life: 0,
            found: 1,
            writes: 2,
        },
    };
    let sent = node.output().to_peers;
    for peer in [S2, S3] {
        assert!(sent.contains(&(peer, PeerMessage::Voted(vec![own]))));
    }
}

/// Values learned before a server votes are counted only once it votes: an older copy must not catch up with its count.
#[test]
fn values_are_counted_too_but_only_while_it_votes() {
    let disk = disk_with_a_vote();
    let mut node = TestServer::start(&disk, 3);
    node.receive(S2, no_op_in_slot_1());
    assert_eq!(node.output().persist, learned());
    node.receive(S2, recalled(1));
    assert_eq!(node.output().persist, []);
    node.receive(S3, recalled(1));
    assert_eq!(node.output().persist, [Record::Voted { writes: 2 }]);
    assert_eq!(node.output().persist, []);
}

#[test]
fn a_server_that_starts_votes_when_all_peers_answered_or_a_majority_after_a_while() {
    let disk = disk_with_a_vote();
    let mut node = TestServer::start(&disk, 3);
    assert_eq!(prepare(&mut node, 2), []);
    node.receive(S3, recalled(1));
    assert_eq!(prepare(&mut node, 2), []);
    node.receive(S2, recalled(0));
    assert_eq!(prepare(&mut node, 2), promised(2, 2));

    let mut node = TestServer::start(&disk, 3);
    // A peer that lost state or has an unknown incarnation is no witness.
    let barred = PeerMessage::Recalled {
        life: 0,
        writes: 1,
        is_witness: false,
    };
    node.receive(S2, barred);
    node.server
        .on_peer_message(Duration::ZERO, S3, 99, recalled(1));
    assert_eq!(prepare(&mut node, 2), []);
    node.receive(S3, recalled(1));
    assert_eq!(prepare(&mut node, 2), promised(2, 2));

    let mut node = TestServer::start(&disk, 3);
    node.receive(S3, recalled(1));
    for (at_ms, votes) in [(199, false), (200, true)] {
        node.server.tick(Duration::from_millis(at_ms));
        let is_vote = |record: &Record| matches!(record, Record::Promised { .. });
        assert_eq!(prepare(&mut node, 2).iter().any(is_vote), votes);
    }
}

fn remove_s3(node: &mut TestServer) {
    let list = ServerList::founders(2);
    node.server.rollback.set_peers(&list, list.members());
}

#[test]
fn a_listed_server_counts_unless_it_is_joining_or_responds_without_being_a_witness() {
    let (s4, s5) = (ServerId(4), ServerId(5));
    let no_witness = PeerMessage::Recalled {
        life: 0,
        writes: 0,
        is_witness: false,
    };
    for (joining, response_of_s4, votes) in [
        (vec![], None, false),
        (vec![s5], None, false),
        (vec![s4, s5], None, true),
        (vec![s5], Some(no_witness), true),
        // Its incarnation is not known.
        (vec![s5], Some(recalled(0)), true),
    ] {
        let list = ServerList {
            joining: joining.into_iter().collect(),
            ..ServerList::founders(5)
        };
        let mut node = TestServer::start_listed(&disk_with_a_vote(), 3, list);
        node.receive(S2, recalled(1));
        if let Some(response) = response_of_s4 {
            node.receive(s4, response);
        }
        node.server.tick(Duration::from_secs(1));
        assert_eq!(node.server.replica.voting(), votes);
    }
}

#[test]
fn a_server_that_may_be_an_older_copy_announces_no_count_of_its_own() {
    let mut node = TestServer::start(&disk_with_a_vote(), 3);
    node.server.connected(Duration::ZERO, S2);
    let sent = node.output().to_peers;
    assert!(
        sent.contains(&(S2, PeerMessage::Voted(Vec::new()))),
        "{sent:?}"
    );
}

/// An announced count that is not on disk would make the next start look like a rollback.
#[test]
fn a_single_server_records_its_count_before_its_first_peer_hears_it() {
    let (mut node, _) = TestServer::with_ann(&MemoryDisk::new(), 0);
    node.send_message(1, "hi");
    node.server.set_servers(ServerList::founders(2));
    let output = node.output();
    assert_eq!(output.persist, [Record::Voted { writes: 1 }]);
    assert_eq!(output.to_peers, []);
}

#[test]
fn the_late_answer_of_a_server_that_was_removed_does_not_count() {
    let mut node = TestServer::start(&disk_with_a_vote(), 3);
    remove_s3(&mut node);
    node.receive(S3, recalled(1));
    assert!(!node.server.replica.voting());
    node.receive(S2, recalled(1));
    assert!(node.server.replica.voting());
}

/// The peers that the server queries in the next round.
fn queried_peers(node: &mut TestServer) -> Vec<ServerId> {
    node.server.tick(node.server.next_round);
    let sent = node.output().to_peers.into_iter();
    let queries = sent.filter(|(_, sent)| matches!(sent, PeerMessage::Returned { .. }));
    queries.map(|(peer, _)| peer).collect()
}

#[test]
fn responses_count_only_for_current_members() {
    let disk = disk_with_a_vote();
    let mut node = TestServer::start(&disk, 3);
    node.receive(S3, recalled(1));
    assert_eq!(queried_peers(&mut node), [S2, S3]);
    // s3 was removed: with two members, both must have responded.
    remove_s3(&mut node);
    assert_eq!(queried_peers(&mut node), [S2]);
    assert!(!node.server.replica.voting());
    node.receive(S2, recalled(1));
    assert!(node.server.replica.voting());
    assert_eq!(queried_peers(&mut node), []);
    // A server that rejoins queries its peers again.
    node.server.rollback.begin_voting(Duration::ZERO);
    assert_eq!(queried_peers(&mut node), [S2]);
}

#[test]
fn vote_counts_are_kept_per_incarnation() {
    let mut node = TestServer::start(&disk_with_a_vote(), 3);
    let (own, other) = (peer_incarnation(S3), 99);
    let gossip = |incarnation, writes| {
        let votes = Votes {
            server: S3,
            life: 7,
            found: 0,
            writes,
        };
        PeerMessage::Voted(vec![IncarnationVotes { incarnation, votes }])
    };
    let response = |writes| PeerMessage::Recalled {
        life: 8,
        writes,
        is_witness: true,
    };
    let query = |node: &mut TestServer, disk| {
        let returned = PeerMessage::Returned { life: 8 };
        node.server
            .on_peer_message(Duration::ZERO, S3, disk, returned);
        node.output().to_peers.pop()
    };
    node.receive(S2, gossip(other, 9));
    assert_eq!(query(&mut node, own), Some((S3, response(0))));
    node.receive(S2, gossip(own, 5));
    assert_eq!(query(&mut node, own), Some((S3, response(5))));
    // The response on the previous connection may have been lost.
    node.server.connected(Duration::ZERO, S3);
    assert!(node.output().to_peers.contains(&(S3, response(5))));
    assert_eq!(query(&mut node, other), Some((S3, response(0))));
    // A membership change replaced the incarnation of s3.
    node.server.rollback.forget(S3);
    assert_eq!(query(&mut node, own), Some((S3, response(0))));
}

#[test]
fn rolled_back_log_never_votes_once_detected() {
    let disk = disk_with_a_vote();
    for responded_first in [false, true] {
        let copy = disk.fork();
        let mut node = TestServer::start(&copy, 3);
        if responded_first {
            node.receive(S2, recalled(1));
            node.server.tick(Duration::from_millis(200));
            assert_eq!(prepare(&mut node, 2), promised(2, 2));
        }
        // A response to another run is ignored.
        let (earlier_run, writes) = (5, 9);
        let late = PeerMessage::Recalled {
            life: earlier_run,
            writes,
            is_witness: true,
        };
        node.receive(S3, late);
        assert_eq!(node.output().persist, []);
        node.receive(S3, recalled(2));
        let mut records = prepare(&mut node, 3);
        assert_eq!(records, [Record::SetBack]);
        node.write(&mut records);
        let sent = node.output().events.pop();
        assert!(matches!(sent, Some(Event::NotVoting { .. })), "{sent:?}");
        let log = Log::read_only(Arc::new(copy.fork())).unwrap().unwrap();
        assert!(log.recovered.set_back);
        // Later responses from other peers change nothing.
        node.receive(S2, recalled(1));
        node.server.tick(Duration::from_millis(400));
        assert_eq!(prepare(&mut node, 4), []);

        // The mark survives a restart, and the server queries no peer.
        let mut node = TestServer::start(&copy, 3);
        let events = node.output().events;
        assert!(
            matches!(&events[..], [Event::NotVoting { reason }]
                if reason.starts_with("s1's log was rolled back")),
            "{events:?}"
        );
        assert_eq!(queried_peers(&mut node), []);
        node.receive(S2, recalled(0));
        node.receive(S3, recalled(0));
        assert_eq!(prepare(&mut node, 4), []);
    }
}

/// Otherwise two restored servers would vouch for each other.
#[test]
fn a_server_that_forgot_its_votes_is_no_witness_for_another() {
    let disk = disk_with_a_vote();
    let mut restored = TestServer::start(&disk.fork(), 3);
    let response = |node: &mut TestServer| {
        node.receive(S2, PeerMessage::Returned { life: 0 });
        let sent = node.output().to_peers.pop();
        sent.expect("an answer").1
    };
    let witness = |is_witness| PeerMessage::Recalled {
        life: 0,
        writes: 0,
        is_witness,
    };
    assert_eq!(response(&mut restored), witness(true));
    restored.receive(S3, recalled(2));
    let barred = response(&mut restored);
    assert_eq!(barred, witness(false));

    // The third server is down. The two are a majority, but must not form a quorum.
    let mut other = TestServer::start(&disk, 3);
    other.receive(S2, barred);
    other.server.tick(Duration::from_millis(200));
    assert_eq!(prepare(&mut other, 2), []);
    other.receive(S2, witness(true));
    assert_eq!(prepare(&mut other, 2), promised(2, 2));
}

#[test]
fn peer_counts_are_persisted_lazily_and_returned_on_query() {
    let disk = disk_with_a_vote();
    let votes = |node, found, writes| Votes {
        server: S3,
        life: node,
        found,
        writes,
    };
    let gossip = |votes| {
        let incarnation = peer_incarnation(S3);
        PeerMessage::Voted(vec![IncarnationVotes { incarnation, votes }])
    };
    let mut node = TestServer::start(&disk, 3);
    let first = votes(7, 3, 5);
    node.receive(S2, gossip(first));
    assert_eq!(node.output().persist, []);
    let later = node.server.take_output(Duration::from_millis(120)).unwrap();
    assert_eq!(later.persist, [Record::PeerVoted(first)]);

    let response = |node: &mut TestServer, run_id| {
        node.receive(S3, PeerMessage::Returned { life: run_id });
        match node.output().to_peers.pop() {
            Some((
                S3,
                PeerMessage::Recalled {
                    life: node, writes, ..
                },
            )) if node == run_id => writes,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(response(&mut node, 7), 0);
    assert_eq!(response(&mut node, 8), 5);
    // Neither an older copy that votes nor a stale count erases the known count.
    node.receive(S3, gossip(votes(8, 4, 90)));
    node.receive(S3, gossip(votes(6, 1, 3)));
    assert_eq!(response(&mut node, 8), 5);
    // A later run that started with all known writes replaces the count.
    node.receive(S3, gossip(votes(9, 5, 6)));
    assert_eq!(response(&mut node, 9), 0);
    assert_eq!(response(&mut node, 10), 6);
    // The count is piggybacked on the next write.
    let last = votes(9, 5, 7);
    node.receive(S3, gossip(last));
    node.receive(S2, no_op_in_slot_1());
    let [value, chosen] = learned();
    let written = [Record::PeerVoted(last), value, chosen];
    assert_eq!(node.output().persist, written);
}
