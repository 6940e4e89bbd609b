//! Checks that no message is acknowledged without a quorum: at its acknowledgement, a majority of the servers has
//! durably accepted its slot in one ballot (P2, P4; "Paxos Made Simple", section 2.2).
//!
//! This is exact, not a sample: a server records an acceptance once it is durable and before it responds, the leader
//! counts responses before it acknowledges, and all processes of a run share one clock.
//!
//! The second half uses no protocol events, only the observed state of processes and links. Between its sending and its
//! acknowledgement, a message must have been able to travel from one server, within one run of its process, to a
//! majority, and their acceptances back to one server. They need not have been up or connected simultaneously, since an
//! acceptance stays on disk after a crash. This is tested only while no majority was connected; at other times it holds
//! trivially.

use std::collections::HashSet;

use paxosctl_judge::workloads::Amount;
use paxosctl_text::{count, timestamp};

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::{Ack, Message};
use crate::saved::result::ReasonCode::LogsMissing;
use crate::saved::result::{CheckId, CheckResult, Violation};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::AckMajority);
    let history = context.history;
    let acked: Vec<(&Message, Ack)> = history
        .messages
        .iter()
        .filter_map(|message| Some((message, message.ack?)))
        // An acknowledgement without a position is missing from the log, which `acked-present` reports.
        .filter(|(_, ack)| ack.has_position())
        .collect();
    if acked.is_empty() {
        return findings.skipped("nothing was acknowledged");
    }
    let mut comparisons = 0;
    // Both tests can fail for one message.
    let mut premature = HashSet::new();
    if !context.acceptances.any() {
        findings.undecided(LogsMissing, "no server recorded any acceptance".to_string());
    } else if !context.is_cut_short() {
        comparisons = acked.len() as u64;
        for (message, ack) in &acked {
            let majority = context
                .acceptances
                .quorum_digest_by(ack.slot, ack.at_us, |_| true);
            if majority.is_none() {
                premature.insert((message.session, message.seq));
                findings.violate(|| no_quorum_violation(context, message, ack));
            }
        }
    }

    let windows = context.connectivity.surely_no_majority();
    let mut tried = 0;
    for message in &history.messages {
        let next = windows.partition_point(|&(_, to_us)| to_us <= message.said_us);
        let Some(&(from_us, to_us)) = windows.get(next) else {
            continue;
        };
        // Only messages sent strictly inside the window count: earlier ones may still be acknowledged.
        if message.said_us <= from_us {
            continue;
        }
        tried += 1;
        if let Some(ack) = message.ack
            && ack.at_us < to_us
            && !context
                .connectivity
                .may_be_chosen_within(message.said_us, ack.at_us)
        {
            premature.insert((message.session, message.seq));
            findings.violate(|| Violation {
                message: format!(
                    "{} was sent at {} and acknowledged by {} at {}, while no quorum could communicate ({} to {}), not even sequentially",
                    context.describe(message),
                    timestamp(message.said_us),
                    ack.server,
                    timestamp(ack.at_us),
                    timestamp(from_us),
                    if to_us == u64::MAX { "the end".to_string() } else { timestamp(to_us) },
                ),
                slot: Some(ack.slot),
                servers: vec![ack.server.to_string()],
                at_us: Some(ack.at_us),
                ..Violation::default()
            });
        }
    }
    let amount = Amount::new(
        premature.len() as u64,
        "acknowledged message",
        "were not durable on a quorum",
    );
    findings.set_amount(amount.of(acked.len() as u64));
    findings.extent.acknowledged = true;
    let mut text = count(acked.len() as u64, "acknowledgement");
    if tried > 0 {
        text.push_str(&format!("; {tried} sent without a quorum"));
    }
    findings.finish(comparisons + tried, text)
}

fn no_quorum_violation(context: &ChatContext, message: &Message, ack: &Ack) -> Violation {
    let history = context.history;
    Violation {
        message: format!(
            "{} was acknowledged by {} at {}, when slot {} was accepted by {}; {}",
            context.describe(message),
            ack.server,
            timestamp(ack.at_us),
            ack.slot,
            context.acceptances.describe(history, ack.slot, ack.at_us),
            context.quorum_text(ack.slot)
        ),
        slot: Some(ack.slot),
        servers: vec![ack.server.to_string()],
        at_us: Some(ack.at_us),
        ..Violation::default()
    }
}
