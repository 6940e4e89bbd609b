//! Membership changes: `add`, `remove` and `replace`.
//!
//! Each command inspects the current state and requests only what is missing, so repeating it completes a change that
//! failed. The supervisor carries a change on if its command is killed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use paxosctl_engine::fault::MembersChange;
use paxosctl_engine::schedule::ClusterView;
use paxosctl_engine::under_test::{Action, NodeChange};
use paxosctl_faults::ServerId;
use paxosctl_node::ids::format_servers;
use paxosctl_node::io::RealDisk;
use paxosctl_node::member_view::MembershipGoal;
use paxosctl_node::wal::Log;

use super::super::apply::{resolve_target, submit};
use super::super::handle::ClusterHandle;
use super::super::outcome::Outcome;
use super::query_membership;
use crate::cli::ClusterArg;
use crate::clock::monotonic;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::output::note;
use crate::state::{Clusters, RawFault, RunningCluster};
use crate::supervisor::{Connection, FaultAction, FaultRequest, Report, Response};

/// Interval between progress messages.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// No progress for this long means that something is wrong.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Performs a membership change and waits until it is complete.
pub(super) fn change(
    clusters: &Clusters,
    on: &ClusterArg,
    change: MembersChange,
    target: &str,
    outcome: &mut Outcome,
) -> Result<Exit, Failure> {
    let interrupt = Interrupt::install()?;
    let mut session = ClusterHandle::open(clusters, on, &interrupt)?;
    session.chat()?;
    let view = session.view()?;
    let leader = view.leader.clone();
    let raw = RawFault::new(change.name(), target.to_owned());
    let server = match target.parse() {
        Ok(server) => server,
        Err(_) => match resolve_server(&mut session, &raw, view, &interrupt, outcome)? {
            Some(server) => server,
            None => return Ok(Exit::Inconclusive),
        },
    };
    let (action, done) = match change {
        MembersChange::Add => (prepare_add(&mut session, server)?, "votes"),
        MembersChange::Replace => (
            Ok(prepare_replace(&mut session, server)?),
            "votes with a new disk",
        ),
        MembersChange::Remove => (
            prepare_remove(&mut session, server)?,
            "was removed, and its data is archived",
        ),
    };
    let action = match action {
        Ok(action) => FaultAction::Members(action),
        Err(reason) => {
            outcome.note(reason);
            return Ok(Exit::Inconclusive);
        }
    };
    let request = FaultRequest {
        raw,
        description: format!("{} {target}", change.name()),
        action,
        lasts: None,
        leader,
    };
    interrupt.check()?;
    let id = submit(&mut session.supervisor, request, outcome)?;
    let report = await_change(&mut session.supervisor);
    let mut report = report.inspect_err(|failure| outcome.leave_running(id, failure))?;
    let failure = report.changes().find_map(|observed| match observed {
        NodeChange::Nothing { reason, .. } => Some(format!(
            "{reason}; `paxosctl members` shows the servers' state, and `paxosctl {} {server}` resumes the change",
            change.name()
        )),
        _ => None,
    });
    report.error = report.error.or(failure);
    let exit = outcome.add_injection(id, report)?;
    if exit == Exit::Success {
        let servers = format_servers(&session.endpoints()?.places.into_keys().collect());
        note(&format!("{server} {done}; the servers are {servers}"));
    }
    Ok(exit)
}

/// Resolves a selector to a server, as in a plan; `None` if it matches none. The result is printed, because repeating
/// the command may select another server.
fn resolve_server(
    session: &mut ClusterHandle,
    raw: &RawFault,
    mut view: ClusterView,
    interrupt: &Interrupt,
    outcome: &mut Outcome,
) -> Result<Option<ServerId>, Failure> {
    let fault = session.parse_fault(raw, None, &view)?;
    let spec = &fault.spec;
    let nodes = match resolve_target(session, &fault, &mut view, interrupt)? {
        Ok(resolved) => resolved.names(),
        Err(reason) => {
            outcome.unresolved(&spec.to_string(), &reason);
            return Ok(None);
        }
    };
    let server = nodes.first().and_then(|node| node.parse().ok());
    if let Some(server) = server {
        note(&format!("{spec}: that is {server}"));
    }
    Ok(server)
}

/// The inner error is the reason that there is nothing to add.
fn prepare_add(
    session: &mut ClusterHandle,
    server: ServerId,
) -> Result<Result<Action, String>, Failure> {
    let endpoints = session.endpoints()?;
    let (membership, members) = query_membership(&endpoints)?;
    let known: BTreeSet<ServerId> = members
        .servers()
        .chain(endpoints.places.into_keys())
        .collect();
    let next = ServerId(known.last().map_or(1, |last| last.0 + 1));
    if membership.progress(MembershipGoal::Joins(server)).is_none() {
        return Ok(Err(format!(
            "{server} is a server of this cluster already, which has {}; to add another: paxosctl add {next}",
            format_servers(&known)
        )));
    }
    if server > next {
        return Err(Failure::Usage(format!(
            "{server} is not the next unused name: this cluster has {}; to add a server: paxosctl add {next}",
            format_servers(&known)
        )));
    }
    let server = server.to_string();
    Ok(Ok(Action::Add { server }))
}

fn prepare_replace(session: &mut ClusterHandle, server: ServerId) -> Result<Action, Failure> {
    let endpoints = session.endpoints()?;
    let (membership, members) = query_membership(&endpoints)?;
    let Some(voter) = members.voter(server) else {
        return Err(unknown_server(server, &members.servers().collect()));
    };
    if let Some(reason) = membership.quorum_loss_reason(server, false) {
        return Err(needed_for_quorum(server, &reason));
    }
    let disk = match membership.report_from(server) {
        Some(response) => Some(response.members.incarnation),
        None => incarnation_on_disk(session.chat()?, server),
    };
    let server = server.to_string();
    // The disk may already be new, from an unfinished replacement or by accident. Then the server only has to join.
    if disk.is_some_and(|disk| disk != voter.incarnation) {
        Ok(Action::Add { server })
    } else {
        Ok(Action::Replace { server })
    }
}

/// Disk incarnation of a server that is down; `None` if it has no readable log.
fn incarnation_on_disk(cluster: &RunningCluster, server: ServerId) -> Option<u64> {
    let log = cluster.nodes_dir().join(server.to_string()).join("log");
    let disk = RealDisk::read_only(&log).ok()?;
    let log = Log::read_only(Arc::new(disk)).ok()??;
    Some(log.recovered.incarnation)
}

/// The inner error is the reason that there is nothing to remove.
fn prepare_remove(
    session: &mut ClusterHandle,
    server: ServerId,
) -> Result<Result<Action, String>, Failure> {
    let endpoints = session.endpoints()?;
    let (membership, members) = query_membership(&endpoints)?;
    let is_member = members.voter(server).is_some();
    if is_member && let Some(reason) = membership.quorum_loss_reason(server, true) {
        return Err(needed_for_quorum(server, &reason));
    }
    if is_member || endpoints.places.contains_key(&server) {
        let server = server.to_string();
        return Ok(Ok(Action::Remove { server }));
    }
    let members = members.servers().collect();
    let removed = session.chat()?.removed();
    if removed.iter().any(|(other, _)| *other == server) {
        let members = format_servers(&members);
        return Ok(Err(format!(
            "{server} was removed already; the servers are {members}"
        )));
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
fn await_change(supervisor: &mut Connection) -> Result<Report, Failure> {
    // Most changes finish before the first report is due.
    let mut reported_at = monotonic();
    let mut progress = "another membership change is in progress".to_owned();
    loop {
        match supervisor.receive(STALL_TIMEOUT, Duration::ZERO)? {
            Some(Response::Done(report)) => return Ok(report),
            Some(Response::Progress(text)) => progress = text,
            Some(_) => return Err(supervisor.unexpected_response()),
            None => {
                return Err(Failure::Cluster(format!(
                    "{progress}, and nothing changed for {} s; the change goes on in the background, and \
                     `paxosctl members` shows the servers' state",
                    STALL_TIMEOUT.as_secs()
                )));
            }
        }
        if monotonic() >= reported_at + REPORT_INTERVAL {
            reported_at = monotonic();
            note(&progress);
        }
    }
}
