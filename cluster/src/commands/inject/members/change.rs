//! Membership changes: `add`, `remove` and `replace`.
//!
//! Each command inspects the current state and does only what is missing, so repeating a killed command completes it.
//! The cluster is locked only while processes and files change, not while the servers reach consensus.

use std::collections::BTreeSet;
use std::time::Duration;

use paxosctl_engine::fault::MembersChange;
use paxosctl_engine::schedule::ClusterView;
use paxosctl_engine::under_test::NodeChange;
use paxosctl_node::ids::{Slot, format_servers};
use paxosctl_tables::ServerId;

use super::super::apply::resolve_target;
use super::super::handle::{ChatControl, ClusterHandle};
use super::query_membership;
use crate::program::clock::monotonic;
use crate::program::exit::{Exit, Failure};
use crate::program::interrupt::Interrupt;
use crate::program::membership::MembershipGoal;
use crate::program::output::note;
use crate::program::state::{Clusters, FaultRecord, RawFault};

/// Interval between progress messages.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// No progress for this long means that something is wrong.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Performs a membership change and waits until it is complete.
pub(super) fn change(
    clusters: &Clusters,
    name: Option<&str>,
    change: MembersChange,
    target: &str,
) -> Result<Exit, Failure> {
    let interrupt = Interrupt::install()?;
    let open = |name| ClusterHandle::open(clusters, name, &interrupt);
    let mut session = open(name)?;
    session.refuse_foreground()?;
    let (name, at_us) = (session.name.clone(), session.now_us());
    let view = session.view()?;
    let leader = view.leader.clone();
    let raw = RawFault {
        verb: change.name().to_owned(),
        on: target.to_owned(),
        options: None,
    };
    let server = match target.parse() {
        Ok(server) => server,
        Err(_) => match resolve_server(&mut session, &raw, view, &interrupt)? {
            Some(server) => server,
            None => return Ok(Exit::Inconclusive),
        },
    };
    let wanted = match change {
        MembersChange::Add => {
            if !prepare_add(&mut session, server)? {
                return Ok(Exit::Inconclusive);
            }
            MembershipGoal::Joins(server)
        }
        MembersChange::Replace => {
            prepare_replace(&mut session, server)?;
            MembershipGoal::Joins(server)
        }
        MembersChange::Remove => {
            if !may_remove(&mut session, server)? {
                return Ok(Exit::Inconclusive);
            }
            MembershipGoal::Leaves(server)
        }
    };
    let retry_command = format!("{} {server}", change.name());
    let from = await_change(session.unlock()?, wanted, &retry_command, &interrupt)?;

    let mut session = open(Some(&name))?;
    let node = server.to_string();
    let (done, observed) = match change {
        MembersChange::Add => ("votes", NodeChange::Joined { node, from }),
        MembersChange::Replace => ("votes with a new disk", NodeChange::Joined { node, from }),
        MembersChange::Remove => {
            session.retire_server(server)?;
            let done = "was removed, and its data is archived";
            (done, NodeChange::Left { node, from })
        }
    };
    let addresses = session.chat()?.endpoints().places;
    let servers = format_servers(&addresses.into_keys().collect());
    note(&format!("{server} {done}; the servers are {servers}"));
    let fault = session.in_force.next_fault_id();
    session.save(&FaultRecord::Break {
        at_us,
        done_us: session.now_us(),
        fault,
        typed: raw,
        words: format!("{} {target}", change.name()),
        resolved: vec![server.to_string()],
        leader,
        changes: vec![observed],
    })?;
    Ok(Exit::Success)
}

/// Resolves a selector to a server, as in a plan; `None` if it matches none. The result is printed, because repeating
/// the command may select another server.
fn resolve_server(
    session: &mut ClusterHandle,
    raw: &RawFault,
    mut view: ClusterView,
    interrupt: &Interrupt,
) -> Result<Option<ServerId>, Failure> {
    let fault = session.parse_fault(raw, None, &view)?;
    let spec = &fault.spec;
    let nodes = match resolve_target(session, &fault, &mut view, interrupt)? {
        Ok(resolved) => resolved.names(),
        Err(reason) => {
            note(&format!("{spec}: nothing changed: {reason}"));
            return Ok(None);
        }
    };
    let server = nodes.first().and_then(|node| node.parse().ok());
    if let Some(server) = server {
        note(&format!("{spec}: that is {server}"));
    }
    Ok(server)
}

/// Returns false if there is nothing to add.
fn prepare_add(session: &mut ClusterHandle, server: ServerId) -> Result<bool, Failure> {
    let endpoints = session.chat()?.endpoints();
    let (membership, members) = query_membership(&endpoints)?;
    let known: BTreeSet<ServerId> = members
        .servers()
        .chain(endpoints.places.into_keys())
        .collect();
    let next = ServerId(known.last().map_or(1, |last| last.0 + 1));
    if membership.progress(MembershipGoal::Joins(server)).is_none() {
        note(&format!(
            "{server} is a server of this cluster already, which has {}; to add another: paxosctl add {next}",
            format_servers(&known)
        ));
        return Ok(false);
    }
    if server > next {
        return Err(Failure::Usage(format!(
            "{server} is not the next unused name: this cluster has {}; to add a server: paxosctl add {next}",
            format_servers(&known)
        )));
    }
    if membership.report_from(server).is_none() {
        session.start_joining_server(server)?;
    }
    Ok(true)
}

fn prepare_replace(session: &mut ClusterHandle, server: ServerId) -> Result<(), Failure> {
    let endpoints = session.chat()?.endpoints();
    let (membership, members) = query_membership(&endpoints)?;
    let Some(voter) = members.voter(server) else {
        return Err(unknown_server(server, &members.servers().collect()));
    };
    if let Some(reason) = membership.quorum_loss_reason(server, false) {
        return Err(needed_for_quorum(server, &reason));
    }
    let response = membership.report_from(server);
    let disk = match response {
        Some(response) => Some(response.members.incarnation),
        None => session.chat()?.incarnation_of(server),
    };
    // The disk may already be new, from an unfinished replacement or by accident.
    let is_new = disk.is_some_and(|disk| disk != voter.incarnation);
    if !is_new {
        session.wipe_disk(server)?;
    }
    if !is_new || response.is_none() {
        session.start_joining_server(server)?;
    }
    Ok(())
}

/// Returns false if there is nothing to remove.
fn may_remove(session: &mut ClusterHandle, server: ServerId) -> Result<bool, Failure> {
    let endpoints = session.chat()?.endpoints();
    let (membership, members) = query_membership(&endpoints)?;
    if members.voter(server).is_some() {
        return match membership.quorum_loss_reason(server, true) {
            None => Ok(true),
            Some(reason) => Err(needed_for_quorum(server, &reason)),
        };
    }
    if endpoints.places.contains_key(&server) {
        return Ok(true);
    }
    let members = members.servers().collect();
    if session.chat()?.was_removed(server) {
        let members = format_servers(&members);
        note(&format!(
            "{server} was removed already; the servers are {members}"
        ));
        return Ok(false);
    }
    Err(unknown_server(server, &members))
}

fn unknown_server(server: ServerId, members: &BTreeSet<ServerId>) -> Failure {
    Failure::Usage(format!(
        "{server} is not a server of this cluster, which has {}",
        format_servers(members)
    ))
}

fn needed_for_quorum(server: ServerId, reason: &str) -> Failure {
    Failure::Usage(format!(
        "{server} is unchanged: {reason} (`paxosctl members` shows who does not vote)"
    ))
}

/// Waits until the servers have committed the change, and reports progress.
fn await_change(
    mut chat: Box<ChatControl>,
    wanted: MembershipGoal,
    retry_command: &str,
    interrupt: &Interrupt,
) -> Result<Slot, Failure> {
    // Most changes finish before the first report is due.
    let mut reported_at = monotonic();
    let mut report = |progress: &str| {
        let now = monotonic();
        if now.saturating_sub(reported_at) >= REPORT_INTERVAL {
            reported_at = now;
            note(progress);
        }
    };
    let result = chat.await_change(wanted, STALL_TIMEOUT, &mut report);
    result.or_else(|progress| {
        interrupt.check()?;
        Err(Failure::Cluster(format!(
            "{progress}, and nothing changed for {} s; `paxosctl members` shows the servers' state, and \
             `paxosctl {retry_command}` resumes the change",
            STALL_TIMEOUT.as_secs()
        )))
    })
}
