use super::*;
use crate::chat_ui::command::HistoryRange;
use paxosctl_node::ids::Slot;
use paxosctl_node::value::Command;

const ME: ClientId = ClientId(1);
const S2: ServerId = ServerId(2);

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

fn session_event(event: SessionEvent) -> ClientEvent {
    ClientEvent::Happened {
        client: ME,
        what: event,
    }
}

fn command(client: u64, text: &str) -> Command {
    Command {
        client: ClientId(client),
        seq: 1,
        name: "ann".into(),
        at_ms: 0,
        text: text.into(),
    }
}

fn delivered(index: u64, client: u64, text: &str) -> ClientEvent {
    let command = command(client, text);
    session_event(SessionEvent::Delivered { index, command })
}

fn acked(seq: u64, index: u64) -> ClientEvent {
    session_event(SessionEvent::Acked {
        seq,
        index,
        slot: Slot(1),
        server: S2,
    })
}

fn said_event(seq: u64, text: &str) -> ClientEvent {
    ClientEvent::Said {
        client: ME,
        seq,
        at_ms: 0,
        text: text.into(),
    }
}

fn message(client: u64, text: &str) -> ViewEffect {
    ViewEffect::Show(DisplayItem::Message {
        command: command(client, text),
        own: client == ME.0,
        index: None,
    })
}

fn notice(text: &str) -> Vec<ViewEffect> {
    vec![ViewEffect::Show(DisplayItem::Notice(text.into()))]
}

fn command_output(lines: &[&str]) -> Vec<ViewEffect> {
    let lines = lines.iter().map(|line| line.to_string()).collect();
    vec![ViewEffect::Show(DisplayItem::CommandOutput(lines))]
}

fn new_view() -> ChatView {
    ChatView::new(ME, "demo".into(), "127.0.0.1:9".into(), true, ms(0))
}

/// A view connected to s2, with an empty chat.
fn connected() -> ChatView {
    let mut view = new_view();
    view.handle_event(ms(0), session_event(SessionEvent::Joined { server: S2 }));
    view.handle_event(ms(0), length(0));
    assert_eq!(view.tick(ms(0)), notice("no messages yet"));
    view
}

fn length(last: u64) -> ClientEvent {
    session_event(SessionEvent::Page {
        first: u64::MAX,
        messages: vec![],
        last,
    })
}

#[test]
fn the_start_connects_asks_for_the_length_and_shows_the_chat() {
    let mut view = new_view();
    assert!(!view.was_connected());
    let ask = ClientRequest::History {
        from: u64::MAX,
        limit: 1,
    };
    assert_eq!(
        view.handle_event(ms(5), session_event(SessionEvent::Joined { server: S2 })),
        [notice("connected to s2"), vec![ViewEffect::Ask(ask)]].concat()
    );
    assert!(view.was_connected());
    assert_eq!(view.handle_event(ms(6), delivered(1, 8, "hi")), []);
    assert_eq!(view.tick(ms(6)), []);
    assert_eq!(view.handle_event(ms(7), length(2)), []);
    assert_eq!(view.handle_event(ms(8), delivered(2, 1, "ho")), []);
    assert!(!view.is_settled());
    assert_eq!(view.tick(ms(8)), [message(8, "hi"), message(1, "ho")]);
    assert!(view.is_settled());
}

#[test]
fn own_message_is_shown_once_when_chosen() {
    let mut view = connected();
    let say = view.handle_line(ms(200), InputLine::Say("hello".into()));
    assert_eq!(say, [ViewEffect::Ask(ClientRequest::Say("hello".into()))]);
    assert_eq!(view.unsent(), 1);
    assert!(!view.is_settled());
    assert_eq!(view.handle_event(ms(200), said_event(1, "hello")), []);
    assert_eq!(view.unsent(), 1);
    assert_eq!(view.handle_event(ms(210), acked(1, 1)), []);
    assert_eq!(view.unsent(), 0);
    assert!(!view.is_settled());
    assert_eq!(view.handle_event(ms(211), delivered(1, 1, "hello")), []);
    assert_eq!(view.tick(ms(211)), [message(1, "hello")]);
    assert!(view.is_settled());
    assert_eq!(view.next_tick(), None);
}

#[test]
fn unacked_messages_are_reported_at_most_once_a_second() {
    let mut view = connected();
    let long = "a message that is rather long, and longer than that";
    view.handle_event(ms(1000), said_event(1, long));
    assert_eq!(view.next_tick(), Some(ms(2000)));
    assert_eq!(view.tick(ms(1999)), []);
    assert_eq!(
        view.tick(ms(2000)),
        notice(
            "not stored yet: “a message that is rather…”; queued, and will be sent when possible"
        )
    );
    assert_eq!(view.next_tick(), None);
    view.handle_event(ms(2100), said_event(2, "two"));
    view.handle_event(ms(2200), said_event(3, "three"));
    assert_eq!(view.next_tick(), Some(ms(3100)));
    assert_eq!(
        view.tick(ms(3100)),
        notice("not stored yet: 3 messages; queued, and will be sent when possible")
    );
    view.handle_event(ms(3200), acked(1, 1));
    view.handle_event(ms(3200), acked(2, 2));
    assert_eq!(view.unsent(), 1);
    assert_eq!(view.next_tick(), None);
}

#[test]
fn server_command_reports_status() {
    let mut view = connected();
    assert_eq!(
        view.handle_line(ms(0), InputLine::Server),
        command_output(&[
            "cluster demo: connected to s2",
            "0 messages in the chat; all your messages are stored",
            "a majority of the servers is available",
        ])
    );
    view.handle_event(ms(0), delivered(1, 8, "hi"));
    view.handle_event(ms(0), said_event(1, "x"));
    view.handle_event(ms(0), session_event(SessionEvent::Majority(false)));
    let from = Some(S2);
    let reason = "silent".into();
    view.handle_event(
        ms(0),
        session_event(SessionEvent::Rerouting { from, reason }),
    );
    assert_eq!(
        view.handle_line(ms(0), InputLine::Server),
        command_output(&[
            "cluster demo: looking for a server",
            "1 message in the chat; 1 of your messages is not stored yet",
            "no majority: nothing can be stored now",
        ])
    );
}

#[test]
fn who_is_grouped_by_server() {
    let mut view = connected();
    assert_eq!(
        view.handle_line(ms(0), InputLine::Who),
        [ViewEffect::Ask(ClientRequest::Who)]
    );
    let client = |server: u16, client: u64, name: &str| {
        let name = name.to_owned();
        let client = ClientId(client);
        (ServerId(server), ClientInfo { client, name })
    };
    let who = vec![
        client(3, 9, "load"),
        client(2, 1, "ann"),
        client(3, 8, "load"),
        client(3, 7, "bob"),
    ];
    assert_eq!(
        view.handle_event(ms(1), ClientEvent::Who(who.clone())),
        command_output(&["s2: ann (you)", "s3: bob, load ×2"])
    );
    // The response to a retried query.
    assert_eq!(view.handle_event(ms(2), ClientEvent::Who(who)), []);
    view.handle_line(ms(3), InputLine::Who);
    assert_eq!(
        view.handle_event(ms(4), ClientEvent::Who(vec![])),
        command_output(&["s2: you, just arrived"])
    );
    view.handle_line(ms(5), InputLine::Who);
    let crowd = (1..=25).map(|number| client(1, number + 50, &format!("c{number:02}")));
    let names: Vec<_> = (1..=20).map(|number| format!("c{number:02}")).collect();
    let line = format!("s1: {}, 5 more", names.join(", "));
    assert_eq!(
        view.handle_event(ms(6), ClientEvent::Who(crowd.collect())),
        command_output(&[&line, "s2: you, just arrived"])
    );
}

#[test]
fn who_is_retried_and_times_out() {
    let mut view = connected();
    view.handle_line(ms(0), InputLine::Who);
    assert_eq!(view.tick(ms(499)), []);
    for again in [500, 1000, 1500, 2000, 2500] {
        assert_eq!(view.next_tick(), Some(ms(again)));
        assert_eq!(view.tick(ms(again)), [ViewEffect::Ask(ClientRequest::Who)]);
    }
    assert_eq!(
        view.tick(ms(3000)),
        [ViewEffect::Show(DisplayItem::Warning(
            "cannot list users: the balancer is not responding".into()
        ))]
    );
    assert_eq!(view.next_tick(), None);
}

#[test]
fn history_is_fetched_and_shown_with_indexes() {
    let mut view = new_view();
    assert_eq!(
        view.handle_line(ms(0), InputLine::History(HistoryRange::Earlier)),
        notice("the chat has not loaded yet: try again when you are connected")
    );
    view.handle_event(ms(0), session_event(SessionEvent::Joined { server: S2 }));
    view.handle_event(ms(0), length(22));
    for index in 1..=22 {
        view.handle_event(ms(0), delivered(index, 8, &index.to_string()));
    }
    let effects_due = view.tick(ms(0));
    assert_eq!(effects_due.len(), 21);
    assert_eq!(effects_due[..1], notice("… 2 earlier messages: /history"));
    assert_eq!(effects_due[1], message(8, "3"));
    let (from, limit) = (1, 2);
    assert_eq!(
        view.handle_line(ms(1), InputLine::History(HistoryRange::Earlier)),
        [ViewEffect::Ask(ClientRequest::History { from, limit })]
    );
    assert!(!view.is_settled());
    let page = SessionEvent::Page {
        first: 1,
        messages: vec![command(8, "1"), command(8, "2")],
        last: 22,
    };
    let indexed = |place: u64| {
        ViewEffect::Show(DisplayItem::Message {
            command: command(8, &place.to_string()),
            own: false,
            index: Some(place),
        })
    };
    assert_eq!(
        view.handle_event(ms(2), session_event(page)),
        [indexed(1), indexed(2)]
    );
    assert!(view.is_settled());
    let from = Some(S2);
    let reason = "silent".into();
    view.handle_event(
        ms(3),
        session_event(SessionEvent::Rerouting { from, reason }),
    );
    let effects = view.handle_line(ms(3), InputLine::History(HistoryRange::Last(1)));
    let (from, limit) = (22, 1);
    assert_eq!(
        effects,
        [
            vec![ViewEffect::Ask(ClientRequest::History { from, limit })],
            notice("not connected: the history will load when a server is found")
        ]
        .concat()
    );
}

#[test]
fn non_message_lines_are_not_sent() {
    let mut view = connected();
    assert_eq!(view.handle_line(ms(0), InputLine::Empty), []);
    assert_eq!(
        view.handle_line(ms(0), InputLine::Hint("what?".into())),
        [ViewEffect::Show(DisplayItem::Warning("what?".into()))]
    );
    let help = view.handle_line(ms(0), InputLine::Help);
    assert!(
        matches!(&help[..], [ViewEffect::Show(DisplayItem::CommandOutput(lines))] if lines.len() == COMMANDS.len()),
        "{help:?}"
    );
}

#[test]
fn session_end_is_recorded() {
    let mut view = connected();
    assert!(!view.has_ended());
    assert_eq!(view.handle_event(ms(0), ClientEvent::Ended), []);
    assert!(view.has_ended());
}
