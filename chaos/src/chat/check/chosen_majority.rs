//! Checks that only values accepted by a quorum are chosen: when the first server reports a slot as chosen, a majority
//! had durably accepted the log's value for it in one ballot ("Paxos Made Simple", section 2.2; P1, P2).

use paxosctl_text::{count, timestamp};

use super::context::ChatContext;
use super::findings::Findings;
use crate::saved::result::ReasonCode::LogsMissing;
use crate::saved::result::{CheckId, CheckResult, Violation};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::ChosenMajority);
    let history = context.history;
    if context.is_cut_short() {
        return findings.skipped("the history is truncated");
    }
    let log = context.log_digests.len() as u64;
    let reported = context.chosen_front.last().map_or(0, |&(_, upto)| upto);
    let last = log.max(u64::from(reported));
    if last == 0 {
        return findings.skipped("nothing was chosen");
    }
    if !context.acceptances.any() {
        findings.undecided(LogsMissing, "no server recorded any acceptance".to_string());
        return findings.finish(0, String::new());
    }
    let mut front = context.chosen_front.iter().peekable();
    for slot in 1..=last {
        while front
            .peek()
            .is_some_and(|&&(_, upto)| u64::from(upto) < slot)
        {
            front.next();
        }
        let at_us = front.peek().map_or(u64::MAX, |&&(at_us, _)| at_us);
        let held = context.chosen_digest(slot as u32);
        let matches_log = |digest: u32| held.is_none_or(|held| held == digest);
        if context
            .acceptances
            .quorum_digest_by(slot, at_us, matches_log)
            .is_some()
        {
            continue;
        }
        findings.violate(|| {
            let when = if at_us == u64::MAX {
                String::new()
            } else {
                format!(" when it was reported as chosen, at {}", timestamp(at_us))
            };
            let other = context.acceptances.quorum_digest_by(slot, at_us, |_| true);
            let problem = match (other, held) {
                (Some(other), Some(held)) => format!(
                    "a majority had accepted a different value (digest {other:08x}) than the log holds (digest {held:08x})"
                ),
                _ => format!(
                    "it was accepted by {}; {}",
                    context.acceptances.describe(history, slot, at_us),
                    context.quorum_text(slot)
                ),
            };
            Violation {
                message: format!("slot {slot} is chosen, but{when} {problem}"),
                slot: Some(slot),
                at_us: (at_us != u64::MAX).then_some(at_us),
                ..Violation::default()
            }
        });
    }
    findings.count_as(last, "slot", "were chosen without a quorum");
    findings.finish(last, count(last, "slot"))
}
