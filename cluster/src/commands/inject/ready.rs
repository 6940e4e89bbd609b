//! `heal --wait`: waits until the nodes are ready, and the chat's logs are level.

use std::thread;
use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_node::ids::Slot;
use paxosctl_node::wire::ServerStatus;

use super::handle::ClusterHandle;
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::membership::ServerEndpoints;
use crate::status_client::ObserverError;
use crate::supervisor::{Request, Response};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Returns the conditions that are not met at the timeout. Nodes that a fault still keeps down or paused are exempt.
pub(super) fn await_ready(
    session: &mut ClusterHandle,
    timeout: Duration,
    interrupt: &Interrupt,
) -> Result<Vec<String>, Failure> {
    let deadline = monotonic().saturating_add(timeout);
    let mut level = None;
    loop {
        let timeout = deadline.saturating_sub(monotonic());
        let Response::Missing(mut missing) = session
            .supervisor
            .request(&Request::AwaitReady { timeout })?
        else {
            return Err(session.supervisor.unexpected_response());
        };
        if missing.is_empty() && session.is_chat() {
            missing = lagging_servers(&session.endpoints()?, &mut level);
        }
        if missing.is_empty() || monotonic() >= deadline {
            return Ok(missing);
        }
        interrupt.check()?;
        thread::sleep(POLL_INTERVAL);
    }
}

/// The reasons that the chat's servers are not level. A linearizable read proves that its server follows a leader with a
/// quorum, and has every acknowledged message. `level` is the highest chosen slot when all reads first succeed; it stays
/// fixed, so that servers reach it even while clients write.
fn lagging_servers(endpoints: &ServerEndpoints, level: &mut Option<Slot>) -> Vec<String> {
    let responses = endpoints.query_each(|_, server| {
        let status = server.status()?;
        match server.read() {
            Ok(_) => server.status().map(Ok),
            Err(ObserverError::Silent { .. }) => Ok(Err(why_no_read(&status))),
            Err(error) => Err(error),
        }
    });
    let statuses = responses
        .iter()
        .filter_map(|(_, response)| response.as_ref().ok());
    let chosen = Vec::from_iter(statuses.map(|status| status.chosen));
    let servers = endpoints.places.keys();
    let servers: Vec<&ServerId> = servers
        .filter(|server| !endpoints.paused.contains(server))
        .collect();
    if chosen.len() == servers.len() {
        *level = level.or(chosen.into_iter().max());
    }
    let problem = |server: ServerId| match responses.iter().find(|(other, _)| *other == server) {
        None => Some("does not respond".to_owned()),
        Some((_, Err(reason))) => Some((*reason).to_owned()),
        Some((_, Ok(status))) => {
            let level = level.filter(|level| status.chosen < *level)?;
            Some(format!("has {} of {level} slots", status.chosen))
        }
    };
    let problems = servers.into_iter();
    let problems = problems.filter_map(|server| Some(format!("{server} {}", problem(*server)?)));
    problems.collect()
}

fn why_no_read(status: &ServerStatus) -> &'static str {
    match status.leader {
        None => "knows no leader",
        Some(_) if !status.majority => "has no leader with a quorum",
        Some(_) => "has not caught up with the leader",
    }
}
