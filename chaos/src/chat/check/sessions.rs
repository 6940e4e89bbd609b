//! Checks each client's session guarantees across reroutes and rejoins: read your writes, monotonic reads, monotonic
//! writes, writes follow reads (Terry et al., "Session Guarantees for Weakly Consistent Replicated Data", PDIS 1994).
//!
//! A client's session is all that its process does, one thing after another: its sends, acknowledgements, deliveries
//! and reads. A load is many clients, each with one session of the protocol. `prefix` and `client-order` check the
//! order within one such session from the log.

use std::collections::BTreeMap;

use paxosctl_text::{count, truncate};

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::Session;
use crate::saved::result::{CheckId, CheckResult, Violation};

/// A client's action or observation. At equal times actions sort first, so an observation constrains only later
/// actions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SessionStep {
    /// The client invoked a read that returned this length, or sent the message at this index.
    Read(u64),
    Sent(u64),
    /// The client observed that the chat has this length.
    Observed(u64),
    /// The client's message was acknowledged at this index.
    Wrote(u64),
}

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::Sessions);
    let history = context.history;
    let mut clients: BTreeMap<(u32, u32), Vec<&Session>> = BTreeMap::new();
    for (position, session) in history.sessions.iter().enumerate() {
        let name = &history.nodes[session.node as usize].name;
        let client = if context.is_load(name) {
            position as u32 + 1
        } else {
            0
        };
        clients
            .entry((session.node, client))
            .or_default()
            .push(session);
    }
    let mut steps = Vec::new();
    let (mut checked, mut comparisons) = (0, 0);
    for sessions in clients.values() {
        steps.clear();
        for session in sessions {
            collect_steps(context, session, &mut steps);
        }
        steps.sort_unstable();
        checked += steps.len() as u64;
        // Deliveries of one session after another, each in time order.
        let mut deliveries = sessions.iter().flat_map(|s| &s.deliveries).peekable();
        let (mut observed, mut wrote) = (0, 0);
        for &(at_us, step) in &steps {
            while let Some(delivery) = deliveries.next_if(|delivery| delivery.at_us < at_us) {
                checked += 1;
                observed = observed.max(context.index_of_message(delivery.from, delivery.seq));
            }
            // A step can contradict only what the client had seen or written before.
            let is_bound = matches!(step, SessionStep::Read(_) | SessionStep::Sent(_))
                && observed.max(wrote) > 0;
            comparisons += u64::from(is_bound);
            let (index, problem) = match step {
                SessionStep::Observed(length) => {
                    observed = observed.max(length);
                    continue;
                }
                SessionStep::Wrote(index) => {
                    wrote = wrote.max(index);
                    continue;
                }
                SessionStep::Read(length) if length < observed => (
                    length,
                    format!("though it had seen index {observed} (monotonic reads)"),
                ),
                SessionStep::Read(length) if length < wrote => (
                    length,
                    format!("though its own index {wrote} was acknowledged (read your writes)"),
                ),
                SessionStep::Sent(index) if index <= observed => (
                    index,
                    format!(
                        "though it had seen index {observed} before it sent the message (writes follow reads)"
                    ),
                ),
                SessionStep::Sent(index) if index <= wrote => (
                    index,
                    format!(
                        "though its own index {wrote} was acknowledged before it sent the message (monotonic writes)"
                    ),
                ),
                SessionStep::Read(_) | SessionStep::Sent(_) => continue,
            };
            if context.is_after_total_loss(at_us) {
                continue;
            }
            let who = truncate(&sessions[0].name, 40);
            findings.violate(|| Violation {
                message: match step {
                    SessionStep::Read(_) => format!(
                        "{who} read a chat of {}, {problem}",
                        count(index, "message")
                    ),
                    _ => format!("{who}'s message is at index {index}, {problem}"),
                },
                at_us: Some(at_us),
                ..Violation::default()
            });
        }
    }
    findings.count_as(comparisons, "operation", "broke a session guarantee");
    findings.finish_if_logs_read(
        context,
        comparisons,
        format!(
            "{} of {}",
            count(checked, "step"),
            count(clients.len() as u64, "client")
        ),
    )
}

fn collect_steps(context: &ChatContext, session: &Session, steps: &mut Vec<(u64, SessionStep)>) {
    // Positions always come from the log. Other checks verify that the client was given the same positions.
    for &(_, position) in &session.messages {
        let message = &context.history.messages[position as usize];
        let index = u64::from(context.index_of[position as usize]);
        if index == 0 {
            continue;
        }
        steps.push((message.said_us, SessionStep::Sent(index)));
        if let Some(ack) = message.ack {
            steps.push((ack.at_us, SessionStep::Wrote(index)));
        }
    }
    for read in &session.reads {
        if let Some((done_us, length, _)) = read.done {
            steps.push((read.asked_us, SessionStep::Read(length)));
            steps.push((done_us, SessionStep::Observed(length)));
        }
    }
}
