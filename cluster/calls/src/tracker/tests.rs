//! Tests of the tracker. Times are in milliseconds, and the conversations are opaque.

use std::net::Ipv4Addr;

use proptest::prelude::*;

use super::segment::{FIN, RST};
use super::stream::Stream;
use super::*;

const CALLER: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 1), 40_000);
const CALLEE: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 2), 80);
const DATA: &[u8] = b"\x01\x02\x03\x04\xff\xfe\xfd\xfc\x01\x02\x03\x04";
const NONE: [&str; 0] = [];

fn segment(sequence: u32, flags: u8, payload: &[u8]) -> Segment<'_> {
    Segment {
        from: CALLER,
        to: CALLEE,
        sequence,
        acknowledged: 0,
        flags,
        window: 0,
        window_shift: None,
        payload,
    }
}

/// The two ends of a connection, whose sequence numbers soon wrap around.
struct Peers {
    tracker: Tracker<()>,
    caller_next: u32,
    callee_next: u32,
}

impl Peers {
    fn connecting() -> Peers {
        let mut peers = Peers {
            tracker: Tracker::default(),
            caller_next: u32::MAX - 5,
            callee_next: u32::MAX - 2,
        };
        peers.caller(0, SYN, b"");
        peers
    }

    fn connected() -> Peers {
        let mut peers = Peers::connecting();
        peers.callee(0, SYN | ACK, b"").caller(0, ACK, b"");
        peers
    }

    fn caller(&mut self, at: u64, flags: u8, payload: &[u8]) -> &mut Peers {
        let sent = Segment {
            acknowledged: self.callee_next,
            ..segment(self.caller_next, flags, payload)
        };
        self.caller_next = self.caller_next.wrapping_add(length(&sent));
        self.tracker.sent(at * 1000, &sent, || ());
        self.tracker.delivered(at * 1000, &sent);
        self
    }

    fn callee(&mut self, at: u64, flags: u8, payload: &[u8]) -> &mut Peers {
        let sent = Segment {
            from: CALLEE,
            to: CALLER,
            acknowledged: self.caller_next,
            ..segment(self.callee_next, flags, payload)
        };
        self.callee_next = self.callee_next.wrapping_add(length(&sent));
        self.tracker.sent(at * 1000, &sent, || ());
        self.tracker.delivered(at * 1000, &sent);
        self
    }

    /// Makes the caller's next segment repeat its last sequence numbers.
    fn rewind(&mut self, length: usize) -> &mut Peers {
        self.caller_next = self.caller_next.wrapping_sub(length as u32);
        self
    }

    fn ended(&mut self) -> Vec<String> {
        self.tracker.take_ended().map(describe).collect()
    }

    fn waiting(&self, at: u64) -> Vec<String> {
        self.tracker.waiting(at * 1000).map(describe).collect()
    }
}

fn length(segment: &Segment) -> u32 {
    segment.payload.len() as u32 + u32::from(segment.has(SYN | FIN))
}

fn describe(((), call): ((), Call)) -> String {
    let subject = match call.subject {
        Subject::Connect => "Connect".to_owned(),
        Subject::Request(name) => format!("{name:?}"),
    };
    let outcome = match call.end {
        End::Response(reply, _) => format!("{reply:?}"),
        End::Broken(code) => format!("Failure {code}"),
        End::Unanswered => "unanswered".to_owned(),
    };
    let (start, end) = (call.started_us / 1000, call.ended_us / 1000);
    format!("{subject} {start}-{end} {outcome}")
}

#[test]
fn call_starts_at_its_first_transmission_and_counts_once() {
    let mut peers = Peers::connected();
    peers
        .caller(10, ACK, DATA)
        .rewind(DATA.len())
        .caller(210, ACK, DATA);
    assert_eq!(peers.waiting(215), ["Turn 10-215 unanswered"]);
    peers
        .callee(220, ACK, DATA)
        .rewind(DATA.len())
        .caller(230, ACK, DATA);
    assert_eq!(peers.ended(), ["Turn 10-220 Opaque"]);
    assert_eq!(peers.waiting(300), NONE);
}

#[test]
fn connecting_counts_for_the_first_call_unless_the_connection_was_idle() {
    for (sent, expected) in [
        (1001, "Turn 1-9000 Opaque"),
        (8000, "Turn 8000-9000 Opaque"),
    ] {
        let mut peers = Peers::connecting();
        peers
            .rewind(1)
            .caller(1000, SYN, b"")
            .callee(1000, SYN | ACK, b"");
        peers.caller(sent, ACK, DATA).callee(9000, ACK, DATA);
        peers.caller(9001, ACK, DATA).callee(9002, ACK, DATA);
        assert_eq!(peers.ended(), [expected, "Turn 9001-9002 Opaque"]);
    }
}

#[test]
fn refused_or_unreachable_connection_is_a_failed_call() {
    assert_eq!(
        Peers::connecting().callee(3, RST | ACK, b"").ended(),
        ["Connect 0-3 Failure closed port"]
    );
    let mut peers = Peers::connecting();
    peers.tracker.unreachable(2000, &segment(0, SYN, b""));
    assert_eq!(peers.ended(), ["Connect 0-2 Failure unreachable"]);
}

#[test]
fn unanswered_syn_waits_only_while_it_is_retransmitted() {
    let mut peers = Peers::connecting();
    peers
        .rewind(1)
        .caller(1000, SYN, b"")
        .rewind(1)
        .caller(3000, SYN, b"");
    assert_eq!(peers.waiting(6900), ["Connect 0-6900 unanswered"]);
    assert_eq!(peers.waiting(9000), ["Connect 0-3000 unanswered"]);
    let other = Segment {
        from: CALLEE,
        to: CALLER,
        ..segment(0, SYN, b"")
    };
    peers.tracker.sent(9_000_000, &other, || ());
    assert_eq!(peers.ended(), ["Connect 0-3000 unanswered"]);
}

#[test]
fn syn_ack_after_the_caller_gave_up_is_no_answer() {
    let mut peers = Peers::connecting();
    peers.callee(900, SYN | ACK, b"").caller(900, RST, b"");
    assert_eq!(peers.ended(), ["Connect 0-900 unanswered"]);
}

#[test]
fn connection_without_a_request_is_no_call() {
    for close in [FIN | ACK, RST | ACK] {
        let mut peers = Peers::connected();
        peers
            .callee(1, ACK, DATA)
            .caller(2, close, b"")
            .callee(3, FIN | ACK, b"");
        assert_eq!(peers.ended(), NONE);
        assert!(peers.tracker.connections.is_empty());
    }
}

#[test]
fn callee_that_ends_the_connection_fails_the_call() {
    for (flags, expected) in [
        (FIN | ACK, "Turn 1-2 Failure closed"),
        (RST, "Turn 1-2 Failure reset"),
    ] {
        assert_eq!(
            Peers::connected()
                .caller(1, ACK, DATA)
                .callee(2, flags, b"")
                .ended(),
            [expected]
        );
    }
    let mut peers = Peers::connected();
    peers.callee(1, FIN | ACK, b"").caller(5, ACK, DATA);
    assert_eq!(peers.ended(), ["Turn 5-5 Failure closed"]);
}

#[test]
fn outdated_reset_is_ignored() {
    let mut peers = Peers::connected();
    peers.callee(1, ACK, DATA).caller(2, ACK, DATA);
    peers.callee_next = peers.callee_next.wrapping_sub(5);
    assert_eq!(peers.callee(3, RST, b"").ended(), NONE);
}

#[test]
fn response_after_a_fin_counts_only_if_the_caller_acknowledges_it() {
    for (reaction, expected) in [(ACK, "Turn 1-900 Opaque"), (RST, "Turn 1-500 unanswered")] {
        let mut peers = Peers::connected();
        peers.caller(1, ACK, DATA).caller(500, FIN | ACK, b"");
        peers
            .callee(900, FIN | ACK, DATA)
            .caller(940, reaction, b"");
        assert_eq!(peers.ended(), [expected]);
        assert!(peers.tracker.connections.is_empty());
    }
}

#[test]
fn caller_that_gives_up_is_not_failed_by_the_callees_close() {
    for flags in [FIN | ACK, RST] {
        let mut peers = Peers::connected();
        peers.caller(1, ACK, DATA).caller(500, FIN | ACK, b"");
        assert_eq!(peers.waiting(600), ["Turn 1-500 unanswered"]);
        assert_eq!(
            peers.callee(700, flags, b"").ended(),
            ["Turn 1-500 unanswered"]
        );
    }
}

#[test]
fn goodbye_is_no_call_whoever_closes_first() {
    let after_a_call = || {
        let mut peers = Peers::connected();
        assert_eq!(
            peers
                .caller(1, ACK, DATA)
                .callee(2, ACK, DATA)
                .ended()
                .len(),
            1
        );
        peers
    };
    let mut peers = after_a_call();
    peers
        .caller(5, ACK, DATA)
        .caller(5, FIN | ACK, b"")
        .callee(6, FIN | ACK, DATA)
        .caller(6, RST, b"");
    assert_eq!(peers.ended(), NONE);
    let mut peers = after_a_call();
    peers
        .caller(5, ACK, DATA)
        .callee(5, FIN | ACK, b"")
        .caller(6, FIN | ACK, b"");
    assert_eq!(peers.ended(), NONE);
    let mut peers = after_a_call();
    peers
        .callee(5, FIN | ACK, b"")
        .caller(900, ACK, DATA)
        .callee(900, RST, b"");
    assert_eq!(peers.ended(), NONE);
    let mut peers = after_a_call();
    peers.caller(5, ACK, DATA).callee(900, FIN | ACK, b"");
    assert_eq!(peers.ended(), ["Turn 5-900 Failure closed"]);
}

#[test]
fn reused_port_starts_another_connection() {
    let mut peers = Peers::connected();
    peers.caller(1, ACK, DATA);
    (peers.caller_next, peers.callee_next) = (1 << 20, 1 << 30);
    peers
        .caller(700, SYN, b"")
        .callee(700, SYN | ACK, b"")
        .caller(701, ACK, DATA)
        .callee(702, ACK, DATA);
    assert_eq!(
        peers.ended(),
        ["Turn 1-700 unanswered", "Turn 701-702 Opaque"]
    );
}

#[test]
fn calls_of_a_caller_that_leaves_are_unanswered() {
    let mut peers = Peers::connected();
    peers
        .caller(1, ACK, DATA)
        .tracker
        .remove_callers(800_000, |()| true);
    assert_eq!(peers.ended(), ["Turn 1-800 unanswered"]);
    assert!(peers.tracker.connections.is_empty());
}

#[test]
fn stream_with_a_lasting_gap_falls_to_turns() {
    let mut peers = Peers::connected();
    peers.caller(1, ACK, DATA);
    peers.callee_next = peers.callee_next.wrapping_add(1);
    for _ in 0..600 {
        peers.callee(2, ACK, &[1; 60_000]);
        assert!(peers.tracker.stored_bytes <= MAX_STORED_BYTES);
    }
    peers.caller(3, ACK, DATA).callee(4, ACK, DATA);
    assert_eq!(peers.ended(), ["Undecoded 3-4 Opaque"]);
}

#[test]
fn connections_are_bounded() {
    let mut tracker = Tracker::default();
    for number in 0..2 * MAX_CONNECTIONS as u32 {
        let from = SocketAddrV4::new(Ipv4Addr::from_bits(number), 1);
        tracker.sent(
            number.into(),
            &Segment {
                from,
                ..segment(0, SYN, b"")
            },
            || (),
        );
        assert!(tracker.connections.len() <= MAX_CONNECTIONS);
    }
    let calls = tracker.take_ended().count() + tracker.waiting(0).count();
    assert_eq!(calls, 2 * MAX_CONNECTIONS);
}

proptest! {
    #![proptest_config(test_settings::seeded(256))]

    /// Overlapping pieces arrive in any order, and then each byte is retransmitted.
    #[test]
    fn stream_yields_each_byte_once_and_in_order(
        origin in prop_oneof![any::<u32>(), u32::MAX - 200..],
        pieces in prop::collection::vec((0..200_usize, 0..40_usize), 0..60),
    ) {
        let bytes = Vec::from_iter(0..200_u8);
        let mut stream = Stream::new(&segment(origin.wrapping_sub(1), SYN, b""));
        let mut yielded = Vec::new();
        for (start, length) in pieces.into_iter().chain((0..200).step_by(25).map(|start| (start, 25))) {
            let end = (start + length).min(200);
            let flags = if end == 200 { FIN } else { ACK };
            let piece = segment(origin.wrapping_add(start as u32), flags, &bytes[start..end]);
            stream.receive(&piece, |new| yielded.extend_from_slice(new));
            prop_assert_eq!(stream.is_finished(), yielded.len() == 200);
        }
        prop_assert_eq!((yielded, stream.stored_bytes()), (bytes, 0));
    }

    #[test]
    fn arbitrary_segments_keep_the_accounts(
        steps in prop::collection::vec((any::<bool>(), 0..32_u8, -20..20_i32, 0..DATA.len()), 0..60),
    ) {
        let mut peers = Peers::connected();
        for (at, (is_caller, flags, shift, length)) in (0..).step_by(70).zip(steps) {
            if is_caller {
                peers.caller_next = peers.caller_next.wrapping_add_signed(shift);
                peers.caller(at, flags, &DATA[..length]);
            } else {
                peers.callee_next = peers.callee_next.wrapping_add_signed(shift);
                peers.callee(at, flags, &DATA[..length]);
            }
        }
        peers.tracker.remove_callers(5_000_000, |()| true);
        prop_assert_eq!(peers.tracker.stored_bytes, 0);
        prop_assert!(peers.tracker.take_ended().all(|((), call)| call.started_us <= call.ended_us));
    }
}
