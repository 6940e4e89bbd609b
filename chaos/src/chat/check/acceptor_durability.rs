//! Checks acceptor durability: a server still holds its acceptances after a restart, unless the slot is chosen by then
//! ("Paxos Made Simple", section 2.5; "The Part-Time Parliament", section 3.1).
//!
//! A server may recover more than its events show, because it may have crashed between the write and the event. A new
//! disk has separate state and must not vote, which `voters` checks. If a fault rolled the WAL back, everything after
//! the copy is lost, and the server must no longer vote.

use std::collections::BTreeMap;

use paxosctl_text::count;

use super::acceptor_state::AcceptorState;
use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::{Accepted, Recovery, ServerEventKind};
use crate::saved::result::{CheckId, CheckResult, Violation};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::AcceptancesKept);
    let history = context.history;
    let mut restarts = 0;
    let mut retained = 0;
    // Restarts of a server that had accepted something: its chosen index must cover what it no longer holds.
    let mut at_risk = 0;
    for (index, server) in history.servers.iter().enumerate() {
        let name = &history.header.servers[index];
        let mut disks: BTreeMap<u64, AcceptorState> = BTreeMap::new();
        // Events before the first recovery belong to the disk that it names.
        let first = server.recoveries.first().map_or(0, |r| r.incarnation);
        let mut disk = first;
        // Per disk, the first acceptance lost to a rollback.
        let mut rolled_back: BTreeMap<u64, Accepted> = BTreeMap::new();
        for event in &server.events {
            if let ServerEventKind::Accepted(_) | ServerEventKind::Promised(_) = event.what
                && let Some(rolled_back) = rolled_back.remove(&disk)
            {
                findings.violate(|| Violation {
                    message: format!(
                        "{name} votes although its log was rolled back: it forgot that it had accepted \
                         slot {} in ballot {}",
                        rolled_back.slot, history.ballots[rolled_back.ballot as usize],
                    ),
                    slot: Some(rolled_back.slot.into()),
                    servers: vec![name.clone()],
                    at_us: Some(event.at_us),
                    ..Violation::default()
                });
            }
            match event.what {
                ServerEventKind::Accepted(accepted) => {
                    disks.entry(disk).or_default().accept(accepted)
                }
                ServerEventKind::Recovered(index) => {
                    let recovery = &server.recoveries[index as usize];
                    disk = recovery.incarnation;
                    let before = match recovery.is_older {
                        true => disks.remove(&disk),
                        false => None,
                    };
                    if let Some(before) = before {
                        restarts += 1;
                        at_risk += u64::from(before.above(0).next().is_some());
                        let mut open = before.above(recovery.chosen);
                        let lost = open.find(|&of| recovery_error(context, recovery, of).is_some());
                        lost.map(|lost| rolled_back.entry(disk).or_insert(lost));
                    }
                    if let Some(state) = disks.get(&disk) {
                        restarts += 1;
                        at_risk += u64::from(state.above(0).next().is_some());
                        for accepted in state.above(recovery.chosen) {
                            retained += 1;
                            let Some(recovery_error) = recovery_error(context, recovery, accepted)
                            else {
                                continue;
                            };
                            findings.violate(|| Violation {
                                message: format!(
                                    "{name} had accepted slot {} in ballot {}, but restarted {recovery_error}",
                                    accepted.slot,
                                    history.ballots[accepted.ballot as usize],
                                ),
                                slot: Some(accepted.slot.into()),
                                servers: vec![name.clone()],
                                at_us: Some(event.at_us),
                                ..Violation::default()
                            });
                        }
                    }
                    let state = disks.entry(disk).or_default();
                    for &accepted in &recovery.accepted {
                        state.accept(accepted);
                    }
                }
                _ => {}
            }
        }
    }
    if restarts == 0 {
        return findings.skipped("no restarts");
    }
    findings.count_as(None, "accepted value", "did not survive a restart");
    findings.finish(
        retained + at_risk,
        format!(
            "{} over {}",
            count(retained, "open acceptance"),
            count(restarts, "restart")
        ),
    )
}

/// Describes how a recovery contradicts an earlier acceptance, if it does.
fn recovery_error(context: &ChatContext, recovery: &Recovery, before: Accepted) -> Option<String> {
    let ballot_of = |accepted: &Accepted| context.history.ballots[accepted.ballot as usize];
    let found = recovery
        .accepted
        .binary_search_by_key(&before.slot, |accepted| accepted.slot)
        .ok()
        .map(|index| recovery.accepted[index]);
    match found {
        None => Some("without it: it forgot".to_string()),
        Some(found) if ballot_of(&found) < ballot_of(&before) => Some(format!(
            "with an older acceptance, in ballot {}: it forgot",
            ballot_of(&found)
        )),
        Some(found) if found.ballot == before.ballot && found.digest != before.digest => {
            Some("with another value there".to_string())
        }
        Some(_) => None,
    }
}
