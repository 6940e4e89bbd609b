//! Tests of the interceptor, between two modelled TCP ends. Times are in milliseconds.

mod network;

use proptest::prelude::*;

use super::pipe::MAX_BUFFER_BYTES;
use super::*;
use crate::event::Direction::{Request, Response};
use crate::{End, Name, Subject};
use network::{CALLEE, CALLER, Network};

const GET: &[u8] = b"GET /stock HTTP/1.1\r\n\r\n";
const POST: &[u8] = b"POST /charge HTTP/1.1\r\nContent-Length: 2\r\n\r\n{}";
const OK: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
const BUSY: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nRetry-After: 1\r\nContent-Length: 4\r\n\r\nbusy";

fn filter(name: &str) -> CallFilter {
    CallFilter {
        name: Some(name.to_owned()),
        ..CallFilter::default()
    }
}

fn matcher(stage: Direction, name: &str, nth: u64) -> Matcher {
    Matcher {
        id: format!("{stage:?} {name} {nth}"),
        filter: filter(name),
        stage,
        nth,
    }
}

fn armed(stage: Direction, name: &str) -> Network {
    let mut network = Network::new(0);
    network.interceptor.arm(matcher(stage, name, 1));
    network
}

fn busy(executes: bool) -> ForgedResponse {
    let headers = [("Retry-After", "1"), ("Content-Length", "9")];
    ForgedResponse {
        status: 503,
        headers: headers
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
        body: "busy".to_owned(),
        executes,
    }
}

fn rule(probability: f64, executes: bool) -> ResponseRule {
    ResponseRule {
        id: "f1".to_owned(),
        filter: filter("POST /charge"),
        probability,
        response: busy(executes),
    }
}

/// An HTTP message with a body in which no bytes can be swapped unnoticed.
fn with_body(start_line: &str, length: usize) -> Vec<u8> {
    let head = format!("{start_line}\r\nContent-Length: {length}\r\n\r\n");
    let body = Vec::from_iter(0..251).repeat(length / 251 + 1);
    [head.as_bytes(), &body[..length]].concat()
}

impl Network {
    /// The only call that was held since the last time.
    fn hold(&mut self) -> HoldId {
        let holds = self.interceptor.take_holds();
        assert_eq!(holds.len(), 1, "{holds:?}");
        holds[0].id
    }

    fn act(&mut self, hold: HoldId, action: CallAction) -> bool {
        let has_acted = self.interceptor.act(self.now_ms * 1000, hold, &action);
        self.run(10);
        has_acted
    }

    fn incoming(&self, side: usize) -> &[u8] {
        &self.ends[side].incoming
    }

    fn resets(&self) -> [bool; 2] {
        self.ends.each_ref().map(|end| end.is_reset)
    }

    fn is_relayed(&self) -> bool {
        !self.interceptor.interceptions.is_empty()
    }

    /// The calls that have ended, each with its outcome and the time of its end.
    fn log(&mut self) -> Vec<String> {
        let calls = self.interceptor.tracker.take_ended().map(|((), call)| {
            let name = match call.subject {
                Subject::Request(Name::Request(name)) => name,
                other => format!("{other:?}"),
            };
            let outcome = match call.end {
                End::Response(reply, code) => code.unwrap_or(format!("{reply:?}")),
                End::Broken(code) => code.to_owned(),
                End::Unanswered => "unanswered".to_owned(),
            };
            format!("{name}: {outcome} at {}", call.ended_us / 1000)
        });
        calls.collect()
    }

    /// Sends a request and its response, which a matcher holds.
    fn hold_response(&mut self) -> HoldId {
        self.send(CALLER, POST);
        assert!(!self.interceptor.has_holds());
        self.send(CALLEE, OK);
        self.hold()
    }
}

#[test]
fn a_lost_request_spares_the_call_before_it_in_the_same_segment() {
    let mut network = armed(Request, "POST *");
    network.send(CALLER, &[GET, POST, GET].concat());
    let hold = network.hold();
    network.send(CALLEE, OK);
    assert!(network.act(hold, CallAction::Lose));
    assert_eq!(
        (network.incoming(CALLEE), network.incoming(CALLER)),
        (GET, OK)
    );
    assert_eq!(network.resets(), [true; 2]);
    assert_eq!(
        network.log(),
        [
            "GET /stock: Success at 12",
            "POST /charge: reset at 21",
            "GET /stock: reset at 21"
        ]
    );
    assert!(!network.is_relayed() && !network.act(hold, CallAction::Release));
}

#[test]
fn a_request_that_is_named_late_does_not_arrive_whole() {
    let (start, rest) = b"*1\r\n$4\r\nINCR\r\n".split_at(10);
    let mut network = armed(Request, "INCR");
    network.send(CALLER, start);
    network.send(CALLER, rest);
    network.hold();
    network.run(1000);
    assert_eq!(network.incoming(CALLEE), start);
}

#[test]
fn a_late_response_is_acknowledged_and_precedes_the_close() {
    let mut network = armed(Response, "POST /charge");
    let hold = network.hold_response();
    network.ends[CALLEE].is_closed = true;
    network.run(2000);
    assert_eq!(
        (network.incoming(CALLER).len(), network.log().len()),
        (0, 0)
    );
    assert_eq!(
        (
            network.ends[CALLEE].acknowledged,
            network.ends[CALLEE].retransmissions
        ),
        (OK.len() + 1, 0)
    );
    assert!(network.act(hold, CallAction::Release));
    assert_eq!(
        (network.incoming(CALLER), network.ends[CALLER].has_fin),
        (OK, true)
    );
    assert_eq!(network.log(), ["POST /charge: Success at 2022"]);
    assert!(!network.is_relayed());
}

#[test]
fn a_large_message_is_held_in_bounded_memory_and_survives_a_paused_receiver() {
    let request = with_body("POST /charge HTTP/1.1", MAX_BUFFER_BYTES + 500_000);
    let mut network = armed(Request, "*");
    network.send(CALLER, &request);
    let hold = network.hold();
    network.run(2000);
    let acknowledged = network.ends[CALLER].acknowledged;
    assert!(
        (MAX_BUFFER_BYTES - 8..=MAX_BUFFER_BYTES).contains(&acknowledged),
        "{acknowledged}"
    );
    network.ends[CALLEE].is_paused = true;
    network.act(hold, CallAction::Release);
    network.run(150_000);
    network.ends[CALLEE].is_paused = false;
    network.run(150);
    assert!(network.incoming(CALLEE) == request && !network.is_relayed());
    assert_eq!(network.ends[CALLER].retransmissions, 0);
}

#[test]
fn reordered_segments_of_a_held_message_need_no_retransmission() {
    let request = with_body("POST /charge HTTP/1.1", 1 << 20);
    let mut network = armed(Request, "POST *");
    // The first acknowledgement opens the window for several segments.
    network.send(CALLER, GET);
    network.late_rate = 0.3;
    network.send(CALLER, &request);
    network.run(1000);
    let caller = &network.ends[CALLER];
    assert_eq!(
        (caller.acknowledged, caller.retransmissions),
        (caller.outgoing.len(), 0)
    );
}

#[test]
fn a_silent_connection_passes_nothing_until_it_is_reset() {
    let mut network = armed(Response, "*");
    let hold = network.hold_response();
    network.act(hold, CallAction::Silence);
    network.send(CALLER, GET);
    network.run(1000);
    assert_eq!(
        (network.incoming(CALLEE), network.incoming(CALLER)),
        (POST, &b""[..])
    );
    assert_eq!(
        (network.ends[CALLER].acknowledged, network.resets()),
        (POST.len(), [false; 2])
    );
    assert!(network.act(hold, CallAction::Release));
    assert_eq!(network.resets(), [true; 2]);
    assert_eq!(
        network.log(),
        ["POST /charge: reset at 1041", "GET /stock: reset at 1041"]
    );
}

#[test]
fn a_killed_caller_gets_no_response() {
    let mut network = armed(Response, "*");
    let hold = network.hold_response();
    network.abort(CALLER);
    assert!(!network.act(hold, CallAction::Release) && !network.is_relayed());
    assert_eq!(
        (network.incoming(CALLER), network.resets()),
        (&b""[..], [true; 2])
    );
    assert_eq!(network.log(), ["POST /charge: unanswered at 21"]);
}

#[test]
fn a_caller_that_gave_up_has_an_unanswered_call() {
    let mut network = armed(Response, "*");
    let hold = network.hold_response();
    network.ends[CALLER].is_closed = true;
    network.run(10);
    network.ends[CALLER].is_reset = true;
    network.act(hold, CallAction::Release);
    assert_eq!(network.log(), ["POST /charge: unanswered at 22"]);
    assert!(network.ends[CALLEE].is_reset && !network.is_relayed());
}

#[test]
fn a_caller_that_half_closes_during_the_hold_has_an_answered_call() {
    for does_callee_close in [false, true] {
        let mut network = armed(Response, "*");
        let hold = network.hold_response();
        network.ends[CALLER].is_closed = true;
        network.ends[CALLEE].is_closed = does_callee_close;
        network.run(10);
        // After both FINs, the callee no longer knows the connection.
        network.ends[CALLEE].is_reset = does_callee_close;
        network.act(hold, CallAction::Release);
        assert_eq!(network.incoming(CALLER), OK);
        assert!(!network.ends[CALLER].is_reset);
        assert_eq!(network.log(), ["POST /charge: Success at 33"]);
    }
}

#[test]
fn the_response_of_a_killed_callee_precedes_its_reset() {
    let mut network = armed(Response, "*");
    let hold = network.hold_response();
    network.abort(CALLEE);
    assert!(!network.ends[CALLER].is_reset);
    network.act(hold, CallAction::Release);
    assert_eq!(
        (network.incoming(CALLER), network.resets()),
        (OK, [true; 2])
    );
    assert_eq!(network.log(), ["POST /charge: Success at 32"]);
}

#[test]
fn a_released_response_waits_for_its_link() {
    let mut network = armed(Response, "*");
    let hold = network.hold_response();
    network.is_cut = true;
    network.act(hold, CallAction::Release);
    network.run(1090);
    assert_eq!(network.incoming(CALLER), b"");
    network.is_cut = false;
    network.run(200);
    assert_eq!(network.incoming(CALLER), OK);
    assert_eq!(network.log(), ["POST /charge: Success at 1221"]);
}

#[test]
fn a_release_to_a_vanished_host_ends() {
    let mut network = armed(Response, "*");
    let hold = network.hold_response();
    network.interceptor.act(0, hold, &CallAction::Release);
    network.run(1);
    network.is_cut = true;
    assert!(network.is_relayed());
    network.run(121_000);
    assert!(!network.is_relayed());
}

#[test]
fn a_forged_response_follows_earlier_ones_while_the_caller_still_sends() {
    let mut network = Network::new(0);
    network.interceptor.add_rule(rule(1.0, false));
    network.send(
        CALLER,
        &[GET, &with_body("POST /charge HTTP/1.1", 6 << 20)].concat(),
    );
    let (start, rest) = OK.split_at(OK.len() - 1);
    network.send(CALLEE, start);
    assert_eq!(network.incoming(CALLER), start);
    network.send(CALLEE, rest);
    assert_eq!(
        (network.incoming(CALLER), network.ends[CALLER].has_fin),
        (&[OK, BUSY].concat()[..], true)
    );
    network.ends[CALLER].is_closed = true;
    network.run(1000);
    assert_eq!(
        network.ends[CALLER].acknowledged,
        network.ends[CALLER].outgoing.len() + 1
    );
    assert_eq!(
        (network.incoming(CALLEE), network.resets()),
        (GET, [false, true])
    );
    assert_eq!(
        network.log(),
        ["GET /stock: Success at 12", "POST /charge: 503 at 22"]
    );
    assert_eq!(
        (network.interceptor.remove_rule("f1"), network.is_relayed()),
        (1, false)
    );
}

#[test]
fn an_executed_call_is_answered_in_place_of_its_response() {
    for stage in [None, Some(Request), Some(Response)] {
        let mut network = Network::new(0);
        match stage {
            Some(stage) => network.interceptor.arm(matcher(stage, "*", 1)),
            None => network.interceptor.add_rule(rule(1.0, true)),
        }
        for (side, bytes) in [(CALLER, POST), (CALLEE, OK)] {
            assert_eq!(network.incoming(CALLER), b"");
            network.send(side, bytes);
            for hold in network.interceptor.take_holds() {
                assert!(network.act(hold.id, CallAction::Respond(busy(true))));
            }
        }
        assert_eq!(
            (network.incoming(CALLEE), network.incoming(CALLER)),
            (POST, BUSY),
            "{stage:?}"
        );
        assert_eq!(network.resets(), [false, true]);
    }
}

#[test]
fn a_rule_answers_its_share_of_the_calls() {
    let is_answered = |seed: &u64| {
        let mut network = Network::new(*seed);
        network.interceptor.add_rule(rule(0.3, false));
        network.send(CALLER, POST);
        network.incoming(CALLER) == BUSY
    };
    assert!((40..80).contains(&(0..200).filter(is_answered).count()));
}

#[test]
fn a_call_fires_one_matcher_and_the_others_wait_for_their_next() {
    let mut network = Network::new(0);
    let matchers = [
        matcher(Response, "*", 2),
        matcher(Request, "GET *", 2),
        matcher(Request, "*", 2),
    ];
    let mut other_hosts = matcher(Request, "*", 1);
    other_hosts.filter.callers = Some(["db".to_owned()].into());
    for matcher in matchers
        .into_iter()
        .chain([other_hosts, matcher(Request, "*", 9)])
    {
        network.interceptor.arm(matcher);
    }
    let mut fired = Vec::new();
    for call in 1..=4 {
        for (side, bytes) in [(CALLER, GET), (CALLEE, OK)] {
            network.send(side, bytes);
            for hold in network.interceptor.take_holds() {
                fired.push(format!("{call}: {}", hold.matcher));
                network.act(hold.id, CallAction::Release);
            }
        }
    }
    assert_eq!(
        fired,
        ["2: Request GET * 2", "3: Request * 2", "4: Response * 2"]
    );
    assert_eq!(network.interceptor.disarm("Request * 9"), 4);
    assert!(!network.interceptor.intercepts(CALLER, 2));
}

#[test]
fn a_response_fires_only_once_its_outcome_is_known() {
    for (pause_ms, passed) in [(0, 0), (200, 8)] {
        let mut network = armed(Response, "EXEC");
        network.send(CALLER, b"*1\r\n$4\r\nEXEC\r\n");
        network.send(CALLEE, b"*2\r\n:1\r\n");
        network.run(pause_ms);
        assert!(!network.interceptor.has_holds());
        network.send(CALLEE, b":2\r\n");
        network.hold();
        assert_eq!(network.incoming(CALLER).len(), passed);
    }
}

#[test]
fn session_tickets_pass_and_the_first_turn_is_held() {
    let record =
        |kind: u8, length: u8| [&[kind, 3, 3, 0, length][..], &vec![0; length.into()]].concat();
    for tickets in [0, 2] {
        let mut network = armed(Response, "turn :80");
        network.send(CALLER, &record(22, 200));
        network.send(CALLEE, &record(22, 100));
        network.send(CALLER, &[record(23, 53), record(23, 100)].concat());
        (0..tickets).for_each(|_| network.send(CALLEE, &record(23, 250)));
        network.run(200);
        assert!(!network.interceptor.has_holds());
        let before = network.ends[CALLEE].outgoing.clone();
        network.send(CALLEE, &record(23, 90));
        network.run(200);
        network.hold();
        assert_eq!(network.incoming(CALLER), before);
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(test_settings::sample_or_all(40, 2000)))]

    /// Pipelined calls on a faulty link, of which one request or response is held.
    #[test]
    fn a_held_message_arrives_only_after_its_release_and_intact(
        seed: u64,
        sizes in prop::collection::vec(prop_oneof![0..50_usize, 0..150_000_usize], 2..5),
        holds_request: bool,
        is_lost: bool,
        fault_rate in prop_oneof![Just(0.0), 0.0..0.2],
    ) {
        let messages = |start_line| Vec::from_iter(sizes.iter().map(|size| with_body(start_line, *size)));
        let [requests, responses] = ["PUT /a HTTP/1.1", "HTTP/1.1 200 OK"].map(messages);
        let (stage, receiver, held) = if holds_request { (Request, CALLEE, &requests) } else { (Response, CALLER, &responses) };
        let nth = 1 + seed as usize % sizes.len();
        let mut network = Network::new(seed);
        (network.fault_rate, network.late_rate) = (fault_rate, fault_rate);
        network.interceptor.arm(matcher(stage, "*", nth as u64));
        network.ends[CALLER].outgoing = requests.concat();
        let mut answered = 0;
        let mut serve = |network: &mut Network| {
            // The link is quiet after this many rounds without progress.
            let (mut quiet_rounds, mut progress) = (0, [0; 2]);
            while quiet_rounds < 60 {
                let now = network.ends.each_ref().map(|end| end.acknowledged);
                quiet_rounds = if std::mem::replace(&mut progress, now) == now { quiet_rounds + 1 } else { 0 };
                network.run(50);
                while answered < sizes.len() && network.incoming(CALLEE).len() >= requests[..=answered].iter().map(Vec::len).sum() {
                    network.ends[CALLEE].outgoing.extend(&responses[answered]);
                    answered += 1;
                }
            }
        };
        serve(&mut network);
        let (hold, start) = (network.hold(), held[..nth - 1].concat().len());
        let arrived = network.incoming(receiver).len();
        // A start line that spans two segments passes in part, and a gap in the stream stops it early.
        let end_of_line = start + "PUT /a HTTP/1.1\r\n".len();
        prop_assert!(arrived < end_of_line && (arrived >= start || fault_rate > 0.0), "{arrived}, {start}");
        let action = if is_lost { CallAction::Lose } else { CallAction::Release };
        prop_assert!(network.act(hold, action));
        serve(&mut network);
        prop_assert!(!network.is_relayed());
        prop_assert_eq!(network.resets(), [is_lost; 2]);
        if is_lost {
            prop_assert_eq!(network.incoming(receiver).len(), arrived);
        } else {
            prop_assert!(network.incoming(CALLEE) == requests.concat() && network.incoming(CALLER) == responses.concat());
            prop_assert_eq!(network.log().iter().filter(|call| call.contains("Success")).count(), sizes.len());
        }
    }
}
