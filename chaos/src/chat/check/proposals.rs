//! Checks that every proposed value was safe. In a slot where a counted promiser had accepted a value, it is the value
//! of the highest such ballot; in a slot known to be chosen, it is the chosen value ("Paxos Made Simple", P2c; "The
//! Part-Time Parliament", B3).
//!
//! Proposals are inferred from acceptances, because a leader that crashes may have proposed more than it accepted
//! itself. A proposal that nobody accepted is harmless.

use std::collections::BTreeMap;

use paxosctl_text::{count, timestamp};

use super::acceptor_state::AcceptorState;
use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::{Accepted, ServerEventKind};
use crate::saved::result::{CheckId, CheckResult, Violation};

/// Constraints on the values that a ballot may propose.
struct BallotConstraint {
    leader: usize,
    led_us: u64,
    /// Slots up to this one were known to be chosen.
    after: u32,
    /// For later slots: the promisers' acceptance with the highest ballot, and its server.
    bound: BTreeMap<u32, (Accepted, usize)>,
}

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::Proposals);
    let history = context.history;
    if context.is_cut_short() {
        return findings.skipped("the history is truncated");
    }
    if !context.acceptances.any() {
        return findings.skipped("nothing was accepted");
    }
    let constraints = constraints(context);
    let mut total = 0;
    for (index, server) in history.servers.iter().enumerate() {
        for event in &server.events {
            let ServerEventKind::Accepted(accepted) = event.what else {
                continue;
            };
            total += 1;
            let Some(proposal_error) = proposal_error(context, &constraints, event.at_us, accepted)
            else {
                continue;
            };
            let name = &history.header.servers[index];
            findings.violate(|| Violation {
                message: format!(
                    "{name} accepted in ballot {} a value (digest {:08x}) for slot {} {proposal_error}",
                    history.ballots[accepted.ballot as usize], accepted.digest, accepted.slot,
                ),
                slot: Some(accepted.slot.into()),
                servers: vec![name.clone()],
                at_us: Some(event.at_us),
                ..Violation::default()
            });
        }
    }
    findings.count_as(total, "accepted value", "were not safe to propose");
    let bound: usize = constraints
        .iter()
        .flatten()
        .map(|constraint| constraint.bound.len())
        .sum();
    findings.finish(
        total,
        format!(
            "{} in {}, {bound} bound by promises",
            count(total, "acceptance"),
            count(constraints.iter().flatten().count() as u64, "ballot")
        ),
    )
}

fn proposal_error(
    context: &ChatContext,
    constraints: &[Option<BallotConstraint>],
    at_us: u64,
    accepted: Accepted,
) -> Option<String> {
    let history = context.history;
    let names = &history.header.servers;
    let Some(constraint) = &constraints[accepted.ballot as usize] else {
        return Some("that no server can have proposed: the ballot never led".to_string());
    };
    if at_us < constraint.led_us {
        return Some(format!(
            "before the ballot led, at {}",
            timestamp(constraint.led_us)
        ));
    }
    if accepted.slot <= constraint.after {
        let chosen = context.chosen_digest(accepted.slot)?;
        return (chosen != accepted.digest).then(|| {
            format!(
                "that {} knew to be chosen with another value (digest {chosen:08x})",
                names[constraint.leader]
            )
        });
    }
    let (bound, by) = constraint.bound.get(&accepted.slot)?;
    (bound.digest != accepted.digest).then(|| {
        format!(
            "in which {}, whose promise was counted, had accepted another one (digest {:08x}) in ballot {}",
            names[*by], bound.digest, history.ballots[bound.ballot as usize]
        )
    })
}

/// Constraints of each ballot that led, indexed like [`crate::chat::history::Evidence::ballots`].
fn constraints(context: &ChatContext) -> Vec<Option<BallotConstraint>> {
    let history = context.history;
    let mut constraints: Vec<Option<BallotConstraint>> =
        history.ballots.iter().map(|_| None).collect();
    let mut counted: Vec<Vec<usize>> = vec![Vec::new(); constraints.len()];
    for (leader, server) in history.servers.iter().enumerate() {
        for event in &server.events {
            let ServerEventKind::Leading(leading) = event.what else {
                continue;
            };
            let leading = &server.leaderships[leading as usize];
            let ballot = leading.ballot as usize;
            if constraints[ballot].is_some() {
                // The `ballots` check reports this.
                continue;
            }
            constraints[ballot] = Some(BallotConstraint {
                leader,
                led_us: event.at_us,
                after: leading.after,
                bound: BTreeMap::new(),
            });
            counted[ballot] = leading
                .promised_by
                .iter()
                .filter_map(|by| history.replicas.iter().position(|r| r.server == *by))
                .collect();
        }
    }
    for (index, server) in history.servers.iter().enumerate() {
        // Every past acceptance counts, whether or not the server still remembers it.
        let mut state = AcceptorState::default();
        let mut disk = 0;
        for event in &server.events {
            let promised = match event.what {
                ServerEventKind::Accepted(accepted) => {
                    state.accept(accepted);
                    continue;
                }
                ServerEventKind::Recovered(recovery) => {
                    let recovery = &server.recoveries[recovery as usize];
                    // A newly joined disk is a separate voter: a leader that counts its promise counts no other of this
                    // server.
                    if recovery.incarnation != disk
                        && context.epochs.joined(index, recovery.incarnation)
                    {
                        state = AcceptorState::default();
                    }
                    disk = recovery.incarnation;
                    for &accepted in &recovery.accepted {
                        state.accept(accepted);
                    }
                    recovery.promised
                }
                ServerEventKind::Promised(ballot) => ballot,
                _ => continue,
            };
            // The first record of a promise is the one that was counted: nothing below it can be accepted afterwards.
            let counted = &mut counted[promised as usize];
            let Some(position) = counted.iter().position(|&server| server == index) else {
                continue;
            };
            counted.swap_remove(position);
            if let Some(constraint) = &mut constraints[promised as usize] {
                bind(context, constraint, promised, index, &state);
            }
        }
    }
    constraints
}

/// Constrains a ballot by one promiser's acceptances in lower ballots.
fn bind(
    context: &ChatContext,
    constraint: &mut BallotConstraint,
    promised: u32,
    by: usize,
    state: &AcceptorState,
) {
    let ballot_of = |ballot: u32| context.history.ballots[ballot as usize];
    for accepted in state.above(constraint.after) {
        if ballot_of(accepted.ballot) >= ballot_of(promised) {
            continue;
        }
        let bound = constraint
            .bound
            .entry(accepted.slot)
            .or_insert((accepted, by));
        if ballot_of(bound.0.ballot) < ballot_of(accepted.ballot) {
            *bound = (accepted, by);
        }
    }
}
