use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::paxos::phase1::{PromiseReport, values_to_repropose};

#[test]
fn the_own_promise_counts_only_when_durable() {
    let mut s1 = replica(S1, 3);
    let own = campaign(&mut s1);
    // This promise cannot arrive before the Prepare is sent, but even then it would not suffice.
    assert_eq!(step(&mut s1, S2, promise(own, 0, &[])), no_effects(1));
    assert!(!s1.is_leader());
    let effects = sync(&mut s1);
    assert!(s1.is_leader());
    assert_eq!(effects.send, to_all(&[S2, S3], heartbeat(own, 1)));
}

#[test]
fn promises_of_other_ballots_and_repeated_ones_do_not_count() {
    let mut s1 = replica(S1, 5);
    let own = campaign(&mut s1);
    sync(&mut s1);
    for message in [
        promise(own, 0, &[]),
        promise(own, 0, &[]),
        promise(own, 0, &[]),
    ] {
        assert_eq!(step(&mut s1, S2, message), no_effects(1));
    }
    let stale = promise(ballot(own.round - 1, S1), 0, &[]);
    assert_eq!(step(&mut s1, S3, stale), no_effects(1));
    let other = promise(ballot(own.round, S2), 0, &[]);
    assert_eq!(step(&mut s1, S3, other), no_effects(1));
    assert!(!s1.is_leader());
    step(&mut s1, S3, promise(own, 0, &[]));
    assert!(s1.is_leader());
}

#[test]
fn the_highest_ballots_values_are_proposed_and_holes_filled() {
    let (low, high) = (ballot(1, S2), ballot(2, S3));
    let mine = [(1, low, value(ANN, 1)), (4, high, value(ANN, 2))];
    let mut s1 = replica_with(S1, 3, recovered(high, &mine, 0));
    s1.config.limits.window_slots = 4;
    let own = campaign(&mut s1);
    assert_eq!(own, ballot(3, S1));
    sync(&mut s1);
    let theirs = [(1, high, value(BOB, 1)), (4, low, value(BOB, 2))];
    let effects = step(&mut s1, S2, promise(own, 0, &theirs));
    let values = [value(BOB, 1), Value::Noop, Value::Noop, value(ANN, 2)];
    let slots = || (1..).zip(values.clone());
    let mut send = to_all(&[S2, S3], heartbeat(own, 1));
    for peer in [S2, S3] {
        send.extend(slots().map(|(slot, value)| (peer, accept(own, slot, value))));
    }
    let persist = slots().map(|(slot, value)| record_accepted(slot, own, value));
    let led = Elected {
        ballot: own,
        promised_by: vec![S1, S2],
        after: Slot(0),
    };
    let expected = Effects {
        led: vec![led],
        send,
        persist: persist.collect(),
        persist_upto: 5,
        ..Effects::default()
    };
    assert_eq!(effects, expected);
}

#[test]
fn slots_that_a_promiser_knows_to_be_chosen_are_learned_never_proposed() {
    let mine = [
        (1, ballot(1, S1), value(ANN, 1)),
        (3, ballot(1, S1), value(ANN, 3)),
    ];
    let mut s1 = replica_with(S1, 3, recovered(ballot(1, S1), &mine, 0));
    let own = campaign(&mut s1);
    sync(&mut s1);
    let effects = step(&mut s1, S2, promise(own, 2, &[]));
    let expected = Effects {
        send: vec![(S2, catch_up(1))],
        persist_upto: 1,
        ..Effects::default()
    };
    assert_eq!(effects, expected);
    assert!(!s1.is_leader());
    // Messages that arrive during catch-up are queued.
    s1.propose(Duration::ZERO, vec![command_for(BOB, 1)]);
    assert_eq!(s1.take_effects(), no_effects(1));

    let effects = step(&mut s1, S2, learn(1, &[value(BOB, 9), Value::Noop], 2));
    assert!(s1.is_leader());
    let mut send = to_all(&[S2, S3], heartbeat(own, 1));
    for peer in [S2, S3] {
        send.extend([
            (peer, accept(own, 3, value(ANN, 3))),
            (peer, commit(own, 2)),
        ]);
    }
    send.extend(to_all(&[S2, S3], accept(own, 4, value(BOB, 1))));
    let learned = |slot, value| Record::Learned {
        slot: Slot(slot),
        value,
    };
    let led = Elected {
        ballot: own,
        promised_by: vec![S1, S2],
        after: Slot(2),
    };
    let expected = Effects {
        led: vec![led],
        send,
        persist: vec![
            learned(1, value(BOB, 9)),
            learned(2, Value::Noop),
            record_accepted(3, own, value(ANN, 3)),
            record_accepted(4, own, value(BOB, 1)),
            Record::Chosen { upto: Slot(2) },
        ],
        persist_upto: 6,
        chosen: vec![chosen(1, value(BOB, 9), &[]), chosen(2, Value::Noop, &[])],
        ..Effects::default()
    };
    assert_eq!(effects, expected);
}

#[test]
fn candidate_catches_up_from_the_previous_leaders_commit() {
    let before = ballot(1, S2);
    let mine = [(1, before, value(ANN, 1))];
    let mut s1 = replica_with(S1, 3, recovered(before, &mine, 0));
    let own = campaign(&mut s1);
    sync(&mut s1);
    step(&mut s1, S3, promise(own, 1, &[]));
    assert!(!s1.is_leader());
    step(&mut s1, S2, commit(before, 1));
    assert!(s1.is_leader());
}

#[test]
fn a_candidate_that_cannot_catch_up_gives_up() {
    let mut s1 = replica(S1, 3);
    let own = campaign(&mut s1);
    sync(&mut s1);
    step(&mut s1, S2, promise(own, 2, &[]));
    s1.tick(ms(10_000));
    assert!(matches!(s1.role, crate::paxos::replica::Role::Follower));
    // A late response is still learned, but does not make the replica leader.
    step(&mut s1, S2, learn(1, &[Value::Noop, Value::Noop], 2));
    assert_eq!(s1.chosen(), Slot(2));
    assert!(!s1.is_leader());
}

#[test]
fn prepare_is_retransmitted_only_to_peers_that_did_not_promise() {
    let mut s1 = replica(S1, 5);
    let own = campaign(&mut s1);
    s1.tick(ms(40));
    assert_eq!(
        s1.take_effects(),
        no_effects(1),
        "nothing leaves before the promise is durable"
    );
    sync(&mut s1);
    step(&mut s1, S3, promise(own, 0, &[]));
    s1.tick(ms(80));
    let prepare = Message::Prepare {
        ballot: own,
        from: Slot(1),
    };
    let others = [S2, ServerId(4), ServerId(5)];
    assert_eq!(s1.take_effects().send, to_all(&others, prepare));
}

#[test]
fn a_candidate_refused_by_too_many_backs_off_and_goes_higher() {
    let mut s1 = replica(S1, 3);
    let own = campaign(&mut s1);
    sync(&mut s1);
    let higher = ballot(8, S3);
    assert_eq!(step(&mut s1, S2, reject(own, higher, false)), no_effects(1));
    assert!(s1.own_ballot().is_some(), "s3 may still promise");
    step(&mut s1, S2, reject(own, higher, false));
    assert!(s1.own_ballot().is_some(), "one server refuses once");
    step(&mut s1, S3, reject(own, higher, false));
    assert_eq!(s1.own_ballot(), None);
    assert_eq!(campaign(&mut s1), ballot(9, S1));
}

#[test]
fn candidate_rejected_by_a_follower_of_a_leader_gives_up() {
    let mut s1 = replica(S1, 5);
    let own = campaign(&mut s1);
    sync(&mut s1);
    step(&mut s1, S2, reject(own, ballot(8, S3), true));
    assert_eq!(s1.own_ballot(), None);
}

fn reports() -> impl Strategy<Value = Vec<PromiseReport>> {
    let entry = (1..8u64, 1..4u64, 1..4u16);
    let report = (0..4u64, prop::collection::vec(entry, 0..6));
    prop::collection::vec(report, 1..5).prop_map(|reports| {
        reports
            .into_iter()
            .map(|(chosen, entries)| {
                // As in real runs: one value per slot and ballot, and one entry per slot.
                let by_slot: BTreeMap<u64, Ballot> = entries
                    .into_iter()
                    .filter(|(slot, ..)| *slot > chosen)
                    .map(|(slot, round, server)| (slot, ballot(round, ServerId(server))))
                    .collect();
                PromiseReport {
                    chosen: Slot(chosen),
                    accepted: by_slot
                        .into_iter()
                        .map(|(slot, ballot)| {
                            let seq = ballot.round * 10 + ballot.server;
                            (Slot(slot), ballot, value(ClientId(slot), seq))
                        })
                        .collect(),
                }
            })
            .collect()
    })
}

/// Reference implementation that rescans all reports for each slot.
fn naive_reproposals(chosen: Slot, reports: &[PromiseReport]) -> Vec<(Slot, Value)> {
    let all: Vec<_> = reports.iter().flat_map(|report| &report.accepted).collect();
    let last = all.iter().map(|(slot, ..)| slot.0).max().unwrap_or(0);
    let mut proposals = Vec::new();
    for slot in chosen.0 + 1..=last {
        let mut in_slot: Vec<_> = all.iter().filter(|(of, ..)| of.0 == slot).collect();
        in_slot.sort_by_key(|(_, ballot, _)| (ballot.round, ballot.server));
        let value = in_slot.last().map(|(_, _, value)| value.clone());
        proposals.push((Slot(slot), value.unwrap_or(Value::Noop)));
    }
    proposals
}

proptest! {
    #![proptest_config(test_settings::seeded(256))]

    #[test]
    fn reproposals_match_the_reference_implementation(reports in reports(), ahead in 0..3u64) {
        let known = reports.iter().map(|report| report.chosen.0).max().unwrap_or(0);
        let chosen = Slot(known + ahead);
        prop_assert_eq!(values_to_repropose(chosen, &reports), naive_reproposals(chosen, &reports));
    }
}

/// An earlier record is durable, but the candidate's own promise is not: after a crash the server could reuse the
/// ballot.
#[test]
fn a_prepare_is_not_repeated_before_the_own_promise_is_durable() {
    let mut s1 = replica(S1, 3);
    let prepare = |ballot| Message::Prepare {
        ballot,
        from: Slot(1),
    };
    step(&mut s1, S2, prepare(ballot(1, S2)));
    let earlier = s1.outbox.records();
    let own = campaign(&mut s1);
    s1.persisted(s1.now, earlier);
    let later = s1.now + ms(40);
    s1.tick(later);
    assert_eq!(s1.take_effects().send, []);
    sync(&mut s1);
    let later = s1.now + ms(40);
    s1.tick(later);
    assert_eq!(s1.take_effects().send, to_all(&[S2, S3], prepare(own)));
}
