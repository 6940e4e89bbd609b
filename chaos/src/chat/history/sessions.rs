//! Indexes messages and their acknowledgements by session.

use paxosctl_node::ids::ClientId;

use super::index::{Ack, ChatHistory, Message, MessageText, Session};
use crate::saved::history::push;

/// Returns the session of a client id, creating it on first use.
pub(super) fn session<'a>(
    history: &'a mut ChatHistory,
    client: ClientId,
    node: u32,
    name: &str,
) -> &'a mut Session {
    let sessions = &mut history.sessions;
    let index = *history.session_of.entry(client).or_insert_with(|| {
        sessions.push(Session {
            client,
            node,
            name: name.to_string(),
            messages: Vec::new(),
            joins: Vec::new(),
            reroutes: Vec::new(),
            told: Vec::new(),
            deliveries: Vec::new(),
            reads: Vec::new(),
            pages: Vec::new(),
        });
        sessions.len() as u32 - 1
    });
    &mut history.sessions[index as usize]
}

/// Records a message that was submitted to a session.
pub(super) fn add_message(
    history: &mut ChatHistory,
    node: u32,
    client: ClientId,
    seq: u64,
    said_us: u64,
    payload: MessageText,
) {
    let message = history.messages.len() as u32;
    let session = session(history, client, node, payload.author());
    let repeated = match session.messages.last() {
        Some(&(last, _)) if last >= seq => {
            match session.messages.binary_search_by_key(&seq, |&(seq, _)| seq) {
                Ok(_) => true,
                Err(index) => {
                    session.messages.insert(index, (seq, message));
                    false
                }
            }
        }
        _ => {
            session.messages.push((seq, message));
            false
        }
    };
    if repeated {
        history.repeated_says.push(message);
    }
    let session = history.session_of[&client];
    let message = Message {
        session,
        seq,
        said_us,
        payload,
        ack: None,
    };
    push(&mut history.messages, message);
}

/// Attaches an acknowledgement to its message. Returns false if there is no such message (yet).
pub(super) fn acknowledge(history: &mut ChatHistory, client: ClientId, seq: u64, ack: Ack) -> bool {
    let Some(message) = history
        .session(client)
        .and_then(|session| session.message(seq))
    else {
        return false;
    };
    match &history.messages[message as usize].ack {
        None => history.messages[message as usize].ack = Some(ack),
        Some(first) if !first.has_position() || !ack.has_position() => {}
        Some(first) if (first.index, first.slot) != (ack.index, ack.slot) => {
            history.conflicting_acks.push((message, ack));
        }
        Some(_) => {}
    }
    true
}
