//! Checks for phantom or altered messages: every message in any replica's log was sent by its client, with exactly that
//! text and author, and not after its slot was chosen (P3).

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::{HOLE, Message, ServerEventKind};
use crate::saved::result::{CheckId, CheckResult, Violation};
use paxosctl_node::value::Command;
use paxosctl_text::{count, truncate};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::NothingInvented);
    let history = context.history;
    let chosen_times = first_chosen_times(context);
    let mut checked = vec![false; history.values.len()];
    let mut commands_seen = 0;
    for replica in history.replicas.iter().filter(|r| ChatContext::readable(r)) {
        for (index, &value) in replica.values.iter().enumerate() {
            if value == HOLE || std::mem::replace(&mut checked[value as usize], true) {
                continue;
            }
            for command in history.values[value as usize].commands() {
                commands_seen += 1;
                let sent = history
                    .session(command.client)
                    .and_then(|session| session.message(command.seq))
                    .map(|message| &history.messages[message as usize]);
                let chosen_us = chosen_times.get(index).copied().unwrap_or(u64::MAX);
                let problem = match sent {
                    None => Some(Problem::NeverSent),
                    Some(message) if message.text() != command.text => Some(Problem::Text(message)),
                    Some(message) if message.author() != command.name => {
                        Some(Problem::Name(message))
                    }
                    Some(message) if message.said_us > chosen_us => {
                        Some(Problem::Early(message, chosen_us))
                    }
                    Some(_) => None,
                };
                if let Some(problem) = problem {
                    findings.violate(|| Violation {
                        message: describe(command, &problem),
                        slot: Some(index as u64 + 1),
                        servers: vec![replica.name.clone()],
                        at_us: (chosen_us != u64::MAX).then_some(chosen_us),
                        ..Violation::default()
                    });
                }
            }
        }
    }
    findings.count_as(
        commands_seen,
        "logged message",
        "were not sent in that form",
    );
    findings.finish_if_logs_read(
        context,
        commands_seen,
        format!("{} in the log", count(commands_seen, "message")),
    )
}

enum Problem<'a> {
    NeverSent,
    Text(&'a Message),
    Name(&'a Message),
    Early(&'a Message, u64),
}

fn describe(command: &Command, problem: &Problem) -> String {
    let stored = format!(
        "the log holds message {} of {} \"{}\"",
        command.seq,
        truncate(&command.name, 40),
        truncate(&command.text, 60)
    );
    match problem {
        Problem::NeverSent => format!("{stored}, which no client sent"),
        Problem::Text(sent) => format!(
            "{stored}, but the client sent \"{}\"",
            truncate(sent.text(), 60)
        ),
        Problem::Name(sent) => format!(
            "{stored}, but it was sent under the name {}",
            truncate(sent.author(), 40)
        ),
        Problem::Early(sent, chosen_us) => format!(
            "{stored} and a server knew its slot as chosen {} before it was sent",
            paxosctl_text::time(sent.said_us - chosen_us)
        ),
    }
}

/// For each slot: the time at which the first server reported it as chosen, or `u64::MAX`.
fn first_chosen_times(context: &ChatContext) -> Vec<u64> {
    let slots = context
        .history
        .replicas
        .iter()
        .map(|replica| replica.values.len())
        .max()
        .unwrap_or(0);
    let mut known = vec![u64::MAX; slots];
    for server in &context.history.servers {
        // The chosen index covers all lower slots, so one pass per server suffices.
        let mut next = 0;
        for event in &server.events {
            if let ServerEventKind::Chosen(upto) = event.what {
                let upto = (upto as usize).min(slots);
                for chosen_us in known.get_mut(next..upto).unwrap_or_default() {
                    *chosen_us = (*chosen_us).min(event.at_us);
                }
                next = next.max(upto);
            }
        }
    }
    known
}
