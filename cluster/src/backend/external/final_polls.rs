//! Runs the final polls of the `watch` workload, on the client processes that hold the watches.

use std::time::Duration;

use paxosctl_engine::workload::Outcome;
use paxosctl_engine::workload::watch::{FinalPolls, LastAcks};

use super::ExternalBackend;
use crate::backend::common::load::{CompletedOp, OpSource};
use crate::clock::monotonic;

/// Time after `settle` for which a session's process is awaited: a poll that timed out has it replaced.
const RESPAWN_TIMEOUT: Duration = Duration::from_secs(7);

impl ExternalBackend {
    /// Invokes the polls that are due, and returns whether some stream still needs one.
    pub(super) fn advance_final_polls(&mut self, acks: &LastAcks, is_late: bool) -> bool {
        let (now, since) = (monotonic(), self.journal.began_at().unwrap_or_default());
        let gives_up = is_late
            && now
                >= *self.polls_late_since.get_or_insert(now)
                    + RESPAWN_TIMEOUT
                    + self.clients.longest_startup();
        let gone = self
            .nodes
            .servers()
            .iter()
            .filter(|it| !it.is_up(None) || self.nodes.is_absent(&it.name));
        let gone: Vec<&String> = gone.map(|it| &it.name).collect();
        let mut is_open = false;
        for worker in self.clients.iter_mut() {
            if let OpSource::Load(load) = &mut worker.source
                && let Some(watches) = load.take_watches()
            {
                worker.source = OpSource::FinalPolls(Box::new(FinalPolls::new(
                    &worker.client.name,
                    watches,
                    acks,
                )));
                worker.client.allow_restart();
            }
            if let OpSource::FinalPolls(polls) = &worker.source {
                let is_gone = |session| {
                    worker
                        .client
                        .session_server(session, self.nodes.map())
                        .is_some_and(|it| gone.contains(&&it))
                };
                self.has_member_stream |= !polls.due(now).into_iter().all(is_gone);
            }
        }
        for worker in self.clients.iter_mut() {
            let OpSource::FinalPolls(polls) = &mut worker.source else {
                continue;
            };
            polls.is_late = is_late;
            let mut begun = Vec::new();
            for session in polls.due(now) {
                let (server, is_ready) = (
                    worker.client.session_server(session, self.nodes.map()),
                    worker.client.accepts(session),
                );
                let is_gone = server.as_ref().is_some_and(|it| gone.contains(&it));
                // Without any other stream, the run has evidence only if this one fails over.
                if is_gone && self.has_member_stream {
                    polls.exempt(session);
                } else if is_ready || gives_up {
                    let is_on_member = is_ready
                        && !is_gone
                        && (gone.is_empty()
                            || server.is_some_and(|it| self.nodes.map().is_server(&it)));
                    begun.push((session, polls.begin(session, is_on_member), is_ready));
                }
            }
            is_open |= !polls.is_done();
            for (session, operation, is_ready) in begun {
                let id = self.journal.ids().next_id();
                let call = worker.call((id, session), &operation, now - since, self.journal.ids());
                self.journal.push(call);
                if is_ready {
                    worker.client.submit(id, session, operation);
                    continue;
                }
                let error = Some("the client process is not ready".to_owned());
                let unsent = CompletedOp {
                    id,
                    session,
                    process: session as usize,
                    operation,
                    outcome: Outcome::Fail,
                    value: None,
                    error,
                    server: None,
                    began_with: None,
                    failure: None,
                };
                worker.record_completions(vec![unsent], since, self.journal.inbox_mut());
            }
            worker.client.flush();
        }
        is_open
    }
}
