//! Checks exactly-once semantics: a message takes effect once, however often its client retries or is rerouted (P3).
//!
//! A retry may appear in the log again; the session rule ignores it. But one message must never take effect twice:
//! neither under one sequence number, which its delivered indexes would show, nor under two, which a comparison with
//! the plan's count would show.

use std::collections::HashMap;

use paxosctl_text::{count, truncate};

use super::context::ChatContext;
use super::findings::Findings;
use super::plan_messages::scripted_nodes;
use crate::chat::history::{ByClient, NO_MESSAGE};
use crate::plan::TrafficAction;
use crate::saved::result::{CheckId, CheckResult};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::NoDuplicates);
    let history = context.history;
    let mut comparisons = check_deliveries(context, &mut findings);

    let mut planned: HashMap<(&str, &str), u64> = HashMap::new();
    for traffic in &context.plan.traffic {
        if let TrafficAction::Say { client, text, .. } = &traffic.what {
            *planned.entry((client, text)).or_insert(0) += 1;
        }
    }
    let scripted = scripted_nodes(context);
    let mut stored: HashMap<(&str, &str), u64> = HashMap::new();
    for (position, applied) in history.chat().iter().enumerate() {
        if applied.message == NO_MESSAGE {
            continue;
        }
        let message = &history.messages[applied.message as usize];
        let node = history.sessions[message.session as usize].node as usize;
        // Only messages that the plan scripts can be counted.
        if !scripted[node] {
            continue;
        }
        let key = (history.nodes[node].name.as_str(), message.text());
        let times = stored.entry(key).or_insert(0);
        *times += 1;
        comparisons += 1;
        let times = *times;
        let allowed = planned.get(&key).copied().unwrap_or(0);
        if times > allowed {
            findings.violate_with(Some(message.said_us), || {
                format!(
                    "{} says \"{}\" {} in the plan, but index {} of the log is occurrence {times}",
                    truncate(key.0, 40),
                    truncate(key.1, 40),
                    count(allowed, "time"),
                    position + 1,
                )
            });
        }
    }
    findings.count_as(None, "duplicate", "were applied or delivered");
    let repeats: u64 = history.chats.first().map_or(0, |chat| {
        let longest = history
            .replicas
            .iter()
            .find(|replica| replica.chat == 0 && replica.messages == chat.len());
        longest.map_or(0, |replica| {
            let physical: usize = replica
                .values
                .iter()
                .filter_map(|&id| history.values.get(id as usize))
                .map(|value| value.commands().len())
                .sum();
            (physical - chat.len()) as u64
        })
    });
    findings.finish_if_logs_read(
        context,
        comparisons,
        format!(
            "{}, {} ignored",
            count(history.chat().len() as u64, "message"),
            count(repeats, "repeat")
        ),
    )
}

/// Reports a message that was delivered to a client at two indexes. Returns the number of comparisons.
fn check_deliveries(context: &ChatContext, findings: &mut Findings) -> u64 {
    let mut comparisons = 0;
    let history = context.history;
    for session in &history.sessions {
        let mut last: ByClient<(u64, u64)> = ByClient::default();
        for delivery in &session.deliveries {
            // In a gapless prefix each sender's numbers ascend by one, so remembering the last is
            // enough to see a number come back.
            let (seq, index) = last.entry(delivery.from).or_insert((0, 0));
            comparisons += u64::from(*seq > 0);
            if delivery.seq <= *seq && delivery.index > *index {
                findings.violate_with(Some(delivery.at_us), || {
                    format!(
                        "{} received message {} of {} again at index {}",
                        truncate(&session.name, 40),
                        delivery.seq,
                        history.session(delivery.from).map_or_else(
                            || delivery.from.to_string(),
                            |from| truncate(&from.name, 40)
                        ),
                        delivery.index
                    )
                });
            }
            *seq = (*seq).max(delivery.seq);
            *index = (*index).max(delivery.index);
        }
    }
    comparisons
}
