//! Checks FIFO order per session: a client's messages are numbered in sending order, are acknowledged at ascending
//! positions in that order, and are in the log without a gap up to the last acknowledged one (P3).

use paxosctl_text::count;

use super::context::ChatContext;
use super::findings::Findings;
use crate::saved::result::{CheckId, CheckResult, Violation};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::ClientOrder);
    let history = context.history;
    for &message in &history.repeated_says {
        let message = &history.messages[message as usize];
        findings.violate_with(Some(message.said_us), || {
            format!(
                "{} reused a sequence number of its session",
                context.describe(message)
            )
        });
    }
    let (mut sessions, mut comparisons) = (0, 0);
    for session in history.sessions.iter().filter(|s| !s.messages.is_empty()) {
        sessions += 1;
        comparisons += session.messages.len() as u64;
        let last_acked = session
            .messages
            .iter()
            .rev()
            .find(|(_, message)| {
                let ack = history.messages[*message as usize].ack;
                ack.is_some_and(|ack| !context.may_be_past_log_end(ack.at_us))
            })
            .map_or(0, |&(seq, _)| seq);
        let mut expected_seq = 1;
        let mut last_sent_us = 0;
        let mut last_position = (0, 0);
        for &(seq, message_index) in &session.messages {
            let message = &history.messages[message_index as usize];
            if seq != expected_seq {
                findings.violate_with(Some(message.said_us), || {
                    format!(
                        "{} follows number {}: the numbers in between were never sent",
                        context.describe(message),
                        expected_seq - 1
                    )
                });
            }
            expected_seq = seq + 1;
            if message.said_us < last_sent_us {
                findings.violate_with(Some(message.said_us), || {
                    format!(
                        "{} was sent before its predecessor",
                        context.describe(message)
                    )
                });
            }
            last_sent_us = message.said_us;
            if let Some(ack) = message.ack {
                // An acknowledgement without a position is missing from the log, which `acked-present` reports.
                if !ack.has_position() {
                    continue;
                }
                // A batch may hold several messages, with the same slot and ascending indexes.
                if ack.index <= last_position.0 || ack.slot < last_position.1 {
                    findings.violate(|| Violation {
                        message: format!(
                            "{} was acknowledged at index {} (slot {}), not after its predecessor, at index {} (slot {})",
                            context.describe(message),
                            ack.index,
                            ack.slot,
                            last_position.0,
                            last_position.1
                        ),
                        slot: Some(ack.slot),
                        at_us: Some(ack.at_us),
                        ..Violation::default()
                    });
                }
                last_position = (ack.index, ack.slot);
            } else if seq < last_acked
                && context.index_of[message_index as usize] == 0
                && !history.chat().is_empty()
            {
                findings.violate_with(Some(message.said_us), || {
                    format!(
                        "{} is not in the log, though its message {last_acked} was acknowledged",
                        context.describe(message)
                    )
                });
            }
        }
    }
    findings.count_as(
        None,
        "ordering error",
        &format!("occurred among {}", count(comparisons, "message")),
    );
    findings.finish(comparisons, count(sessions, "session"))
}
