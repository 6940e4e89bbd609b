//! Matches the plan's `say` lines to messages in the history.

use std::collections::{BTreeSet, HashMap};

use paxosctl_text::truncate;

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::Message;
use crate::plan::{Traffic, TrafficAction};
use crate::saved::result::ReasonCode;

/// For each node index, whether the plan scripts its messages. A load generates its own.
pub(crate) fn scripted_nodes(context: &ChatContext) -> Vec<bool> {
    let mut clients = BTreeSet::new();
    for traffic in &context.plan.traffic {
        if let TrafficAction::Say { client, .. } = &traffic.what {
            clients.insert(client);
        }
    }
    let nodes = context.history.nodes.iter();
    nodes.map(|node| clients.contains(&node.name)).collect()
}

/// Pairs each `say` line that satisfies `filter` with its message: a client's n-th line with a text is the n-th
/// message that it sent with that text. A line that was never sent is recorded as inconclusive and omitted.
pub(crate) fn planned_messages<'a>(
    context: &ChatContext<'a>,
    findings: &mut Findings,
    filter: impl Fn(&TrafficAction) -> bool,
) -> Vec<(&'a Traffic, &'a Message)> {
    let history = context.history;
    let scripted_nodes = scripted_nodes(context);
    let mut sent: HashMap<(&str, &str), Vec<&Message>> = HashMap::new();
    for message in &history.messages {
        let session = &history.sessions[message.session as usize];
        if !scripted_nodes[session.node as usize] {
            continue;
        }
        sent.entry((history.sender(message), message.text()))
            .or_default()
            .push(message);
    }
    let mut taken: HashMap<(&str, &str), usize> = HashMap::new();
    let mut lines = Vec::new();
    for traffic in &context.plan.traffic {
        let TrafficAction::Say { client, text, .. } = &traffic.what else {
            continue;
        };
        let taken = taken.entry((client, text)).or_insert(0);
        let number = *taken;
        *taken += 1;
        if !filter(&traffic.what) {
            continue;
        }
        let message = sent
            .get(&(client.as_str(), text.as_str()))
            .and_then(|sent| sent.get(number));
        match message {
            Some(message) => lines.push((traffic, *message)),
            None => findings.undecided_at(
                ReasonCode::ScriptFailed,
                traffic.line,
                format!(
                    "{} never sent \"{}\" (line {} of the plan)",
                    truncate(client, 40),
                    truncate(text, 40),
                    traffic.line
                ),
            ),
        }
    }
    lines
}
