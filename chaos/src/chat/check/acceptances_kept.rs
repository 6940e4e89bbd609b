//! What a server accepted it still holds after a restart, unless the slot is chosen by then: an
//! acceptor never forgets ("Paxos Made Simple", section 2.5; "The Part-Time Parliament", section 3.1).
//!
//! It may come back with more than its records told: it may have died between the write and the
//! record. Another disk has other memories, and does not vote, which is for `voters` to check. Where a fault set
//! its log back, what came since the copy is gone: then it must not vote any more.

use std::collections::BTreeMap;

use super::context::Context;
use super::findings::Findings;
use super::held::Held;
use crate::chat::history::{Accepted, Recovery, What};
use crate::report::{CountedCheck, Violation, count};

pub(crate) fn check(context: &Context) -> CountedCheck {
    let mut findings = Findings::new(context, "acceptances-kept");
    let evidence = context.evidence;
    let mut restarts = 0;
    let mut kept = 0;
    // Restarts of a server that had accepted something: its chosen index must cover what it no longer holds.
    let mut at_risk = 0;
    for (place, server) in evidence.servers.iter().enumerate() {
        let name = &evidence.header.servers[place];
        let mut disks: BTreeMap<u64, Held> = BTreeMap::new();
        // What came before a first word about the disk was with the disk that it names.
        let first = server.recoveries.first().map_or(0, |r| r.incarnation);
        let mut disk = first;
        // By disk, the first acceptance that a fault took from it.
        let mut taken: BTreeMap<u64, Accepted> = BTreeMap::new();
        for event in &server.events {
            if let What::Accepted(_) | What::Promised(_) = event.what
                && let Some(taken) = taken.remove(&disk)
            {
                findings.violate(|| Violation {
                    message: format!(
                        "{name} votes though its log was set back: it does not know any more that it had accepted \
                         slot {} in ballot {}",
                        taken.slot, evidence.ballots[taken.ballot as usize],
                    ),
                    slot: Some(taken.slot.into()),
                    servers: vec![name.clone()],
                    at_us: Some(event.at_us),
                    ..Violation::default()
                });
            }
            match event.what {
                What::Accepted(accepted) => disks.entry(disk).or_default().accept(accepted),
                What::Recovered(place) => {
                    let recovery = &server.recoveries[place as usize];
                    disk = recovery.incarnation;
                    let before = match recovery.is_older {
                        true => disks.remove(&disk),
                        false => None,
                    };
                    if let Some(before) = before {
                        restarts += 1;
                        at_risk += u64::from(before.above(0).next().is_some());
                        let mut open = before.above(recovery.chosen);
                        let lost = open.find(|&of| problem(context, recovery, of).is_some());
                        lost.map(|lost| taken.entry(disk).or_insert(lost));
                    }
                    if let Some(held) = disks.get(&disk) {
                        restarts += 1;
                        at_risk += u64::from(held.above(0).next().is_some());
                        for accepted in held.above(recovery.chosen) {
                            kept += 1;
                            let Some(problem) = problem(context, recovery, accepted) else {
                                continue;
                            };
                            findings.violate(|| Violation {
                                message: format!(
                                    "{name} had accepted slot {} in ballot {}, and came back {problem}",
                                    accepted.slot,
                                    evidence.ballots[accepted.ballot as usize],
                                ),
                                slot: Some(accepted.slot.into()),
                                servers: vec![name.clone()],
                                at_us: Some(event.at_us),
                                ..Violation::default()
                            });
                        }
                    }
                    let held = disks.entry(disk).or_default();
                    for &accepted in &recovery.accepted {
                        held.accept(accepted);
                    }
                }
                _ => {}
            }
        }
    }
    if restarts == 0 {
        return findings.not_judged("no restarts");
    }
    findings.finish(
        kept + at_risk,
        format!(
            "{} over {}",
            count(kept, "open acceptance"),
            count(restarts, "restart")
        ),
    )
}

/// What is wrong with a recovery in the slot of an earlier acceptance.
fn problem(context: &Context, recovery: &Recovery, before: Accepted) -> Option<String> {
    let ballot_of = |accepted: &Accepted| context.evidence.ballots[accepted.ballot as usize];
    let found = recovery
        .accepted
        .binary_search_by_key(&before.slot, |accepted| accepted.slot)
        .ok()
        .map(|place| recovery.accepted[place]);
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
