//! Checks membership changes: each differs from the previous membership by one server, all servers report it
//! identically, and a server joins only after it has caught up (Lamport, "The Part-Time Parliament", section 3.3.4).
//! `chosen-majority`, `ack-majority` and `promises` check that only members' disks voted.

use std::collections::BTreeMap;

use paxosctl_node::members::{Members, Voter};
use paxosctl_node::paxos::Limits;
use paxosctl_node::value::Value;
use paxosctl_text::count;

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::{ConfigChange, ServerEventKind};
use crate::saved::result::{CheckId, CheckResult};

/// A joining server must know everything that was chosen this long before it joins. It is polled twice in a fifth of
/// this time; the rest allows for slow clocks and late messages.
const CATCH_UP_SLACK_US: u64 = 2_000_000;

pub(crate) fn check(context: &ChatContext) -> Option<CheckResult> {
    let mut findings = Findings::new(context, CheckId::Members);
    let history = context.history;
    // The first report of each membership version.
    let mut known: BTreeMap<u64, (&ConfigChange, u64, &str)> = BTreeMap::new();
    let servers = history.servers.iter().zip(&history.header.servers);
    for (server, name) in servers {
        for event in &server.events {
            let ServerEventKind::Members(index) = event.what else {
                continue;
            };
            let reported = &server.changes[index as usize];
            let first = known.entry(reported.members.version);
            let (first, _, by) = first.or_insert((reported, event.at_us, name));
            if *first != reported {
                let message = format!(
                    "{name} reports membership change {}: {}, and {by}: {}",
                    reported.members.version,
                    describe_change(reported),
                    describe_change(first)
                );
                findings.violate_by(name, event.at_us, message);
            }
        }
    }
    let changes = context.epochs.all().len() - 1;
    if known.is_empty() && changes == 0 {
        return None;
    }
    let mut before: Option<&Members> = None;
    for (reported, at_us, name) in known.values() {
        let mut violate = |message: String| findings.violate_by(name, *at_us, message);
        let description = describe_change(reported);
        let window = Limits::default().window_slots;
        if reported.from.0 != reported.slot.0 + window {
            violate(format!(
                "{description}, and not {window} slots after its change"
            ));
        }
        if let Some(problem) = transition_error(context, before, &reported.members) {
            violate(format!("{description}, {problem}"));
        }
        if let Some(logged) = value_in_slot(context, reported.slot.0)
            && *logged != Value::Members(reported.members.clone().into())
        {
            violate(format!(
                "{description}, and the log holds something else there"
            ));
        }
        for voter in joined(&reported.members) {
            if let Some(problem) = joined_too_early(context, voter, reported.slot.0) {
                violate(format!("{description}, {problem}"));
            }
        }
        before = Some(&reported.members);
    }
    findings.count_as(
        None,
        "error",
        &format!(
            "occurred in {}",
            count(known.len() as u64, "membership change")
        ),
    );
    Some(findings.finish(
        known.len() as u64,
        format!(
            "{}: {} in the end",
            count(changes as u64, "change"),
            count(context.epochs.last().voters.len() as u64, "member")
        ),
    ))
}

/// `s1, s2, s4 from slot 93 on`
fn describe_change(change: &ConfigChange) -> String {
    format!("{} vote from slot {} on", change.members, change.from)
}

/// The value of a slot in the longest log.
fn value_in_slot<'c>(context: &'c ChatContext, slot: u64) -> Option<&'c Value> {
    let replicas = context.history.replicas.iter();
    let longest = replicas.max_by_key(|replica| replica.values.len())?;
    let value = longest.values.get(slot as usize - 1)?;
    context.history.values.get(*value as usize)
}

/// The voters that this change added.
fn joined(members: &Members) -> impl Iterator<Item = &Voter> {
    let seats = members.seats.iter();
    seats.filter(|voter| voter.since == members.version)
}

/// Reason that `members` is not a valid successor of `before`, if any.
fn transition_error(
    context: &ChatContext,
    before: Option<&Members>,
    members: &Members,
) -> Option<String> {
    let version = before.map_or(0, |before| before.version);
    if members.version != version + 1 {
        return Some(format!("and no server reported change {}", version + 1));
    }
    let history = context.history;
    let formed = history.replicas[..history.formed_with()].iter();
    let mut all: Vec<_> = match before {
        Some(before) => before.servers().collect(),
        None => formed.map(|replica| replica.server).collect(),
    };
    all.extend(members.servers());
    all.sort_unstable();
    all.dedup();
    let is_changed = |server: &paxosctl_faults::ServerId| match (before, members.voter(*server)) {
        (Some(before), voter) => before.voter(*server) != voter,
        // Founding members have `since` 0.
        (None, voter) => voter.is_none_or(|voter| voter.since != 0),
    };
    let changed = all.iter().filter(|server| is_changed(server)).count();
    (changed != 1).then(|| format!("which changes {changed} servers at a time"))
}

/// Describes how far a server lagged when it joined, if it lacked slots chosen long before.
fn joined_too_early(context: &ChatContext, voter: &Voter, slot: u64) -> Option<String> {
    let history = context.history;
    let proposed = context.chosen_digest(slot as u32)?;
    let accepted = context.acceptances.in_slot(slot);
    let accepted = accepted.filter(|(_, acceptance)| acceptance.digest == proposed);
    // The first acceptance approximates the time of the proposal.
    let at_us = accepted.map(|(_, acceptance)| acceptance.at_us).min()?;
    let index = history
        .replicas
        .iter()
        .position(|r| r.server == voter.server)?;
    let server = &history.servers[index];
    let by_then = server
        .events
        .iter()
        .take_while(|event| event.at_us <= at_us);
    let chosen = by_then
        .filter_map(|event| server.chosen_by(event.what))
        .last();
    let cutoff_us = at_us.saturating_sub(CATCH_UP_SLACK_US);
    let front = context
        .chosen_front
        .partition_point(|&(since_us, _)| since_us < cutoff_us);
    let (_, required) = *context.chosen_front.get(front.checked_sub(1)?)?;
    let chosen = chosen.unwrap_or(0);
    (chosen < required).then(|| {
        format!(
            "though {} knew only {} when that was proposed, and {required} had been chosen long before",
            voter.server,
            count(chosen.into(), "slot")
        )
    })
}
