//! Checks that a ballot proposes only one value per slot, across all acceptors and leader restarts ("Paxos Made
//! Simple", section 2.2: proposals have different numbers).

use paxosctl_text::count;

use super::context::ChatContext;
use super::findings::Findings;
use crate::saved::result::{CheckId, CheckResult, Violation};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::OneValue);
    let history = context.history;
    let acceptances = &context.acceptances;
    if !acceptances.any() {
        return findings.skipped("nothing was accepted");
    }
    // Ballot, digest and server of the acceptances seen in the slot so far.
    let mut seen: Vec<(u32, u32, usize)> = Vec::new();
    let (mut number, mut comparisons) = (0, 0);
    for slot in 0..acceptances.slots as u64 {
        seen.clear();
        for (server, acceptance) in acceptances.in_slot(slot) {
            number += 1;
            let Some(&(_, digest, first)) = seen
                .iter()
                .find(|(ballot, _, _)| *ballot == acceptance.ballot)
            else {
                seen.push((acceptance.ballot, acceptance.digest, server));
                continue;
            };
            comparisons += 1;
            if digest == acceptance.digest {
                continue;
            }
            let names = &history.header.servers;
            findings.violate(|| Violation {
                message: format!(
                    "ballot {} proposed two values in slot {slot}: {} accepted one (digest {digest:08x}), {} another (digest {:08x})",
                    history.ballots[acceptance.ballot as usize], names[first], names[server], acceptance.digest
                ),
                slot: Some(slot),
                servers: vec![names[first].clone(), names[server].clone()],
                at_us: Some(acceptance.at_us),
                ..Violation::default()
            });
        }
    }
    findings.count_as(
        number,
        "acceptance",
        "conflicted with another of the same ballot and slot",
    );
    findings.finish(comparisons, count(number, "acceptance"))
}
