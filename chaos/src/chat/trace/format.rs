//! Formats messages and actions for traces. Each message formatter also returns whether the message is only a
//! keepalive.

use paxosctl_node::ids::{Ballot, Slot};
use paxosctl_node::paxos::Message;
use paxosctl_node::value::{Command, Value};
use paxosctl_node::wire::{
    BalancerMessage, BalancerResponse, ClientMessage, PeerMessage, ServerMessage,
};
use paxosctl_text::count;

use crate::under_test::Action;

/// Number of characters shown of a message's text.
const MAX_TEXT_CHARS: usize = 24;

pub(crate) fn peer(message: &PeerMessage) -> (String, bool) {
    let message = match message {
        PeerMessage::Paxos(message) => message,
        PeerMessage::Introduce { .. } => return ("Introduce".into(), true),
        PeerMessage::Remembered { .. } => return ("Remembered".into(), true),
        PeerMessage::Stranger { .. } => return ("Stranger: another disk is known".into(), false),
        PeerMessage::Voted(_) => return ("Voted".into(), true),
        PeerMessage::Returned { .. } => return ("Returned".into(), true),
        PeerMessage::Recalled { .. } => return ("Recalled".into(), true),
        PeerMessage::Bootstrap { .. } => return ("Bootstrap: is the disk empty?".into(), false),
        PeerMessage::Empty { .. } => return ("Empty".into(), false),
        PeerMessage::Wishes { wish, .. } => return (format!("Wishes that {wish}"), false),
        PeerMessage::Named { version, .. } => {
            return (format!("Named: a member since change {version}"), false);
        }
    };
    let text = match message {
        Message::PreVote { ballot } => return (format!("PreVote {ballot}"), true),
        Message::PreVoteReply {
            ballot, granted, ..
        } => {
            let decision = if *granted { "granted" } else { "refused" };
            return (format!("PreVoteReply {ballot} {decision}"), true);
        }
        Message::Heartbeat { ballot, .. } => return (format!("Heartbeat {ballot}"), true),
        Message::HeartbeatReply { ballot, .. } => {
            return (format!("HeartbeatReply {ballot}"), true);
        }
        Message::Prepare { ballot, from } => format!("Prepare {ballot} from slot {from}"),
        Message::Promise {
            ballot,
            chosen,
            accepted,
        } => format!(
            "Promise {ballot}, chosen {chosen}{}",
            format_accepted(accepted)
        ),
        Message::Accept {
            ballot,
            slot,
            value,
        } => format!("Accept {ballot} slot {slot}: {}", format_value(value)),
        Message::Accepted { ballot, slot } => format!("Accepted {ballot} slot {slot}"),
        Message::Reject {
            ballot, promised, ..
        } => format!("Reject {ballot}, promised {promised}"),
        Message::Commit {
            ballot,
            chosen,
            with_yours,
        } if with_yours == chosen => format!("Commit {ballot} up to slot {chosen}"),
        Message::Commit {
            ballot,
            chosen,
            with_yours,
        } => format!("Commit {ballot} up to slot {chosen}, with yours to {with_yours}"),
        Message::CatchUp { from } => format!("CatchUp from slot {from}"),
        Message::Learn { from, values, .. } => {
            format!(
                "Learn {} from slot {from}",
                count(values.iter().count() as u64, "slot")
            )
        }
        Message::Forward { commands, .. } => format!("Forward {}", format_commands(commands)),
        Message::ReadIndex { origin, id, .. } => format!("ReadIndex s{origin}#{id}"),
        Message::ReadIndexReply { origin, id, slot } => {
            format!("ReadIndexReply s{origin}#{id} slot {slot}")
        }
        Message::HandOver { ballot } => format!("HandOver {ballot}"),
    };
    (text, false)
}

pub(crate) fn to_server(message: &ClientMessage) -> (String, bool) {
    match message {
        ClientMessage::Join { seen, .. } => match seen {
            Some(seen) => (format!("Join, seen {seen}"), false),
            None => ("Join".into(), false),
        },
        ClientMessage::Leave { .. } => ("Leave".into(), false),
        ClientMessage::Say(command) => (format!("Say {}", format_command(command)), false),
        ClientMessage::Read { id, .. } => (format!("Read #{id}"), false),
        ClientMessage::History { from, .. } => (format!("History from {from}"), false),
        ClientMessage::Ping { .. } => ("Ping".into(), true),
        ClientMessage::Status => ("Status".into(), true),
        ClientMessage::Standing => ("Standing".into(), true),
        ClientMessage::Members => ("Members".into(), true),
        ClientMessage::Sent => ("Sent".into(), true),
        ClientMessage::Wish(wish) => (format!("Wish that {wish}"), false),
        ClientMessage::Slots { from } => (format!("Slots from {from}"), true),
    }
}

pub(crate) fn to_client(message: &ServerMessage) -> (String, bool) {
    match message {
        ServerMessage::Joined { last, .. } => (format!("Joined, chat of {last}"), false),
        ServerMessage::Ack {
            seq, index, slot, ..
        } => (format!("Ack #{seq}: index {index}, slot {slot}"), false),
        ServerMessage::Gap { next_seq, .. } => (format!("Gap: #{next_seq} is missing"), false),
        ServerMessage::Busy { asked, .. } => (format!("Busy: {asked:?}"), false),
        ServerMessage::Deliver {
            first, messages, ..
        } => {
            let last = first + (messages.len() as u64).saturating_sub(1);
            (format!("Deliver {first}..{last}"), false)
        }
        ServerMessage::Page {
            first, messages, ..
        } => (format!("Page of {} from {first}", messages.len()), false),
        ServerMessage::ReadResult { id, length, .. } => {
            (format!("ReadResult #{id}: chat of {length}"), false)
        }
        ServerMessage::Pong { majority, .. } => match majority {
            true => ("Pong".into(), true),
            false => ("Pong: no majority".into(), false),
        },
        ServerMessage::GoElsewhere { .. } => ("GoElsewhere".into(), false),
        ServerMessage::Status(_) => ("Status".into(), true),
        ServerMessage::Standing { .. } => ("Standing".into(), true),
        ServerMessage::Slots { .. } => ("Slots".into(), true),
        ServerMessage::Members(_) => ("Members".into(), true),
        ServerMessage::Sent(_) => ("Sent".into(), true),
    }
}

pub(crate) fn to_balancer(message: &BalancerMessage) -> (String, bool) {
    match message {
        BalancerMessage::Report(_) => ("Report".into(), true),
        BalancerMessage::Route { .. } => ("Route".into(), false),
        BalancerMessage::Who => ("Who".into(), true),
    }
}

pub(crate) fn from_balancer(response: &BalancerResponse) -> (String, bool) {
    match response {
        BalancerResponse::GoTo { server, .. } => (format!("GoTo {server}"), false),
        BalancerResponse::NotReady { .. } => ("NotReady".into(), false),
        BalancerResponse::NoMajority { .. } => ("NoMajority".into(), false),
        BalancerResponse::Registered { .. } => ("Registered".into(), true),
        BalancerResponse::Refused { .. } => ("Refused".into(), false),
        BalancerResponse::Who(_) => ("Who".into(), true),
    }
}

/// Describes a fault action.
pub(crate) fn action(action: &Action) -> String {
    let label = match action {
        Action::Kill { .. } => "kill",
        Action::Stop { .. } => "stop",
        Action::Start { .. } => "start",
        Action::Pause { .. } => "pause",
        Action::Resume { .. } => "resume",
        Action::Damage { .. } => "damage the disk of",
        Action::Fall { .. } => "fallen:",
        Action::Upgrade { .. } => "upgrade",
        Action::Add { .. } => "add",
        Action::Remove { .. } => "remove",
        Action::Replace { .. } => "replace",
        Action::Step { step, .. } => step,
        Action::Call { .. } | Action::Responses { .. } => "intercept calls",
        Action::Links { rules } if rules.is_empty() => return "all links are healthy".into(),
        Action::Links { rules } => {
            return format!("{} in force", count(rules.len() as u64, "link rule"));
        }
        Action::Machine { rules } if rules.is_empty() => return "all machines are healthy".into(),
        Action::Machine { rules } => {
            return format!(
                "{} in force",
                count(rules.len() as u64, "disk or clock rule")
            );
        }
    };
    format!("{label} {}", action.nodes().unwrap_or_default().join(", "))
}

fn format_accepted(accepted: &[(Slot, Ballot, Value)]) -> String {
    const MAX_LISTED: usize = 4;
    if accepted.is_empty() {
        return ", accepted nothing".into();
    }
    let slots: Vec<String> = accepted
        .iter()
        .take(MAX_LISTED)
        .map(|(slot, ballot, value)| format!("{slot} in {ballot} ({})", format_value(value)))
        .collect();
    let more = accepted.len().saturating_sub(MAX_LISTED);
    let more = if more > 0 {
        format!(" and {more} more")
    } else {
        String::new()
    };
    format!(", accepted {}{more}", slots.join(", "))
}

fn format_value(value: &Value) -> String {
    match value {
        Value::Noop => "no-op".into(),
        Value::Members(members) => format!("members: {members}"),
        value => format_commands(value.commands()),
    }
}

fn format_commands(commands: &[Command]) -> String {
    match commands {
        [] => "nothing".into(),
        [only] => format_command(only),
        [first, ..] => format!("{} and {} more", format_command(first), commands.len() - 1),
    }
}

fn format_command(command: &Command) -> String {
    let mut text: String = command.text.chars().take(MAX_TEXT_CHARS).collect();
    if command.text.chars().nth(MAX_TEXT_CHARS).is_some() {
        text.push('…');
    }
    format!("{}#{} {text:?}", command.name, command.seq)
}
