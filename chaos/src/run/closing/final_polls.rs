//! Sends the final polls of the `watch` workload, through the client processes that hold the watches.
//!
//! [`FinalPolls`] decides when a stream has caught up. This module decides which streams are due, given the state of their servers.

use std::time::Duration;

use super::context::Context;
use super::interface::{Completion, Recipient, SessionStatus, Snapshot};
use crate::workload::watch::{FinalPolls, LastAcks, WatchGenerator};
use crate::workload::{OpKind, Outcome};

/// Time after the limit for which a session's process is awaited: a poll that timed out has it replaced.
const RESPAWN_TIMEOUT: Duration = Duration::from_secs(7);

#[derive(Debug, Default)]
pub(super) struct Watches {
    /// The revisions that the watches must reach.
    acks: LastAcks,
    /// Each load's name and streams.
    loads: Vec<(String, FinalPolls)>,
    late_since: Option<Duration>,
    /// Whether some stream is on a running member.
    has_member_stream: bool,
}

impl Watches {
    pub fn record_ack(&mut self, done: &Completion) {
        if (done.operation.function, done.outcome) == (OpKind::Send, Outcome::Ok)
            && let Some(key) = done.operation.key.as_ref().and_then(|key| key.as_str())
            && let Some(revision) = done.response[0].as_u64()
        {
            self.acks.record(key, revision);
        }
    }

    pub fn adopt(&mut self, client: &str, watches: WatchGenerator) {
        let polls = FinalPolls::new(client, watches, &self.acks);
        self.loads.push((client.to_owned(), polls));
    }

    /// Sends the polls that are due, and returns whether some stream still needs one.
    pub fn poll(&mut self, is_late: bool, context: &mut Context) -> bool {
        let (now, cluster) = (context.now, context.cluster);
        let gives_up = is_late
            && now
                >= *self.late_since.get_or_insert(now) + RESPAWN_TIMEOUT + cluster.client_startup;
        let mut due = Vec::new();
        for (index, (name, polls)) in self.loads.iter_mut().enumerate() {
            polls.is_late = is_late;
            if let Some(client) = context.client(name) {
                for session in polls.due(now) {
                    due.push((index, session, &client.sessions[session as usize]));
                }
            }
        }
        self.has_member_stream |= due
            .iter()
            .any(|(_, _, status)| !is_server_gone(status, cluster));
        for (index, session, status) in due {
            let (name, polls) = &mut self.loads[index];
            // Without any other stream, the run has evidence only if this one fails over.
            if self.has_member_stream && is_server_gone(status, cluster) {
                polls.exempt(session);
            } else if status.accepts_operation || gives_up {
                let poll = polls.begin(
                    session,
                    status.accepts_operation && is_on_member(status, cluster),
                );
                context.send(name, Recipient::Session(session), poll);
            }
        }
        let mut loads = self.loads.iter();
        loads.any(|(name, polls)| !polls.is_done() && context.client(name).is_some())
    }

    pub fn complete_poll(&mut self, now: Duration, client: &str, done: &Completion) {
        if let Some((_, polls)) = self.loads.iter_mut().find(|(name, _)| name == client) {
            let recorded = (done.outcome == Outcome::Ok).then_some(&done.response);
            polls.complete(done.session, recorded, now);
        }
    }
}

/// Whether a session's server is known to be down or no member.
fn is_server_gone(session: &SessionStatus, cluster: &Snapshot) -> bool {
    let server = session
        .server
        .as_ref()
        .and_then(|name| cluster.server(name));
    server.is_some_and(|server| !server.is_running_member())
}

/// Whether a session's server is known to be a running member. An unknown server may be any.
fn is_on_member(session: &SessionStatus, cluster: &Snapshot) -> bool {
    match session
        .server
        .as_ref()
        .and_then(|name| cluster.server(name))
    {
        Some(server) => server.is_running_member(),
        None => cluster
            .servers
            .iter()
            .all(|server| server.is_running_member()),
    }
}
