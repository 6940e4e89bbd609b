//! Checks durability: every acknowledged message is in the log of every caught-up replica, at the index and slot of its
//! acknowledgement (P2). A message may lie beyond the end of the logs if it was acknowledged while they were being
//! read, or was lost with the disks of a majority.

use std::cell::OnceCell;
use std::collections::{BTreeSet, HashMap, HashSet};

use paxosctl_judge::workloads::Amount;
use paxosctl_text::{count, grouped};

use super::context::ChatContext;
use super::damage::Marks;
use super::findings::Findings;
use crate::chat::history::{Ack, Message, Replica};
use crate::saved::result::ReasonCode::LogsMissing;
use crate::saved::result::{CheckId, CheckResult, Violation};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    check_marking(context, &mut Marks::default())
}

/// As [`check`], and adds the lost messages to `marks`.
pub(super) fn check_marking(context: &ChatContext, marks: &mut Marks) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::AckedPresent);
    let history = context.history;
    let acked = history
        .messages
        .iter()
        .filter(|message| message.ack.is_some())
        .count() as u64;
    for stray in &history.stray_acks {
        findings.violate_with(Some(stray.ack.at_us), || {
            format!(
                "message {} of client {} was acknowledged, but never sent",
                stray.seq, stray.client
            )
        });
    }
    for (message, ack) in &history.conflicting_acks {
        let message = &history.messages[*message as usize];
        findings.violate_with(Some(ack.at_us), || describe_conflict(context, message, ack));
    }
    // A lagging replica is reported by `convergence`; reporting it here would be redundant.
    let longest = history
        .replicas
        .iter()
        .filter(|replica| ChatContext::readable(replica))
        .map(|replica| replica.values.len())
        .max();
    let caught_up: Vec<&Replica> = context
        .live()
        .filter(|replica| Some(replica.values.len()) == longest)
        .collect();
    if caught_up.is_empty() && acked > 0 {
        match longest {
            Some(_) => findings.undecided(
                LogsMissing,
                "no live replica has the longest log".to_string(),
            ),
            None if context.requires_logs() => {
                findings.undecided(LogsMissing, "no replica's log could be read".to_string());
            }
            None => {}
        }
    }
    // Replicas that share a chat are checked once.
    let mut chats: Vec<usize> = caught_up.iter().map(|replica| replica.chat).collect();
    chats.sort_unstable();
    chats.dedup();
    let mut beyond = BTreeSet::new();
    let mut comparisons = 0;
    // A message counts once, however many different logs lack it.
    let (lost, mut moved) = (&mut marks.lost, HashSet::new());
    for chat in chats {
        let holders: Vec<&str> = caught_up
            .iter()
            .filter(|replica| replica.chat == chat)
            .map(|replica| replica.name.as_str())
            .collect();
        let applied = &history.chats[chat];
        let positions = OnceCell::new();
        for message in &history.messages {
            let Some(ack) = &message.ack else { continue };
            let client = history.sessions[message.session as usize].client;
            let at_index = usize::try_from(ack.index)
                .ok()
                .and_then(|index| applied.get(index.checked_sub(1)?));
            let is_at_acked_index = at_index.is_some_and(|applied| {
                applied.client == client && applied.seq == message.seq && applied.slot == ack.slot
            });
            if !is_at_acked_index {
                let positions: &HashMap<_, _> = positions.get_or_init(|| {
                    let all = applied.iter().enumerate().rev();
                    all.map(|(position, one)| {
                        ((one.client, one.seq), (position as u64 + 1, one.slot))
                    })
                    .collect()
                });
                let found = positions.get(&(client, message.seq)).copied();
                let is_within = (1..=applied.len() as u64).contains(&ack.index);
                if found.is_none() && !is_within && context.may_be_past_log_end(ack.at_us) {
                    beyond.insert((client, message.seq));
                    continue;
                }
                match found {
                    None => lost.insert((message.session, message.seq)),
                    Some(_) => moved.insert((message.session, message.seq)),
                };
                // The logs are read at the end of the run.
                findings.violate_during(
                    (ack.at_us, Some(&ack.server.to_string())),
                    (ack.at_us, history.end_us.max(ack.at_us)),
                    || missing_violation(context, message, ack, found, &holders),
                );
            }
            comparisons += 1;
        }
    }
    findings.extent.acknowledged = true;
    findings.count_as(
        None,
        "acknowledgement",
        "contradicted another or matched no message",
    );
    let misplaced = Amount::new(
        moved.len() as u64,
        "acknowledged message",
        "are not at the acknowledged position",
    );
    findings.set_amount(misplaced.of(acked));
    let predicate = match moved.difference(lost).count() as u64 {
        0 => "are missing from the log".to_owned(),
        more => format!("are missing from the log, and {} more moved", grouped(more)),
    };
    findings
        .set_amount(Amount::new(lost.len() as u64, "acknowledged message", &predicate).of(acked));
    let all = count(acked, "acknowledged message");
    findings.report_past_log_end(context, beyond.len() as u64, &all);
    findings.finish_if_logs_read(
        context,
        comparisons,
        format!("{all} × {}", count(caught_up.len() as u64, "replica")),
    )
}

fn describe_conflict(context: &ChatContext, message: &Message, ack: &Ack) -> String {
    let first = message
        .ack
        .map(|ack| format!(" and before at index {} (slot {})", ack.index, ack.slot))
        .unwrap_or_default();
    format!(
        "{} was acknowledged at index {} (slot {}){first}",
        context.describe(message),
        ack.index,
        ack.slot
    )
}

fn missing_violation(
    context: &ChatContext,
    message: &Message,
    ack: &Ack,
    found: Option<(u64, u64)>,
    holders: &[&str],
) -> Violation {
    let position = match ack.has_position() {
        true => format!(" at index {} (slot {})", ack.index, ack.slot),
        false => String::new(),
    };
    let promised = format!(
        "{} was acknowledged by {}{position}",
        context.describe(message),
        ack.server,
    );
    let actual = match found {
        Some((index, slot)) => format!("is at index {index} (slot {slot})"),
        None => "is missing from the log".to_string(),
    };
    Violation {
        message: format!("{promised}, and {actual} on {}", holders.join(", ")),
        slot: ack.has_position().then_some(ack.slot),
        servers: holders.iter().map(|name| name.to_string()).collect(),
        at_us: Some(ack.at_us),
        ..Violation::default()
    }
}
