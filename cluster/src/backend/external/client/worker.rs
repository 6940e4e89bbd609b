//! Connects a client to its operation source, and records invocations and completions in the history.

use std::time::Duration;

use paxosctl_engine::external::failure::{classify, is_error};
use paxosctl_engine::run::closing::Completion;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::ClientOutage;
use paxosctl_engine::under_test::Observation;
use paxosctl_engine::workload::{
    Call, FailureClass, Model, ModelExt, OpKind, Operation, Outcome, Return, SessionState,
};
use paxosctl_hosts::Pid;
use paxosctl_judge::txn;
use serde_json::Value as Json;

use super::{Client, ClientKind};
use crate::backend::common::dequeue::is_empty_dequeue;
use crate::backend::common::load::CompletedOp;
use crate::backend::common::load::OpSource;
use crate::backend::external::error::StartError;
use crate::backend::external::journal::IdCounters;
use crate::backend::external::node_map::NodeMap;
use crate::backend::external::nodes::Nodes;
use crate::redact;

/// Normalizes a response for the history. A response that does not match its request is indeterminate, and
/// a dequeue from an empty queue succeeds.
fn normalize(mut returned: CompletedOp, model: Model) -> CompletedOp {
    let function = returned.operation.function;
    if (function, returned.outcome) == (OpKind::Dequeue, Outcome::Fail)
        && is_empty_dequeue(returned.outcome, None, returned.error.as_deref())
    {
        (returned.outcome, returned.value, returned.error) = (Outcome::Ok, None, None);
    }
    if returned.outcome == Outcome::Ok {
        match (model.spec().record)(&returned.operation, returned.value.take()) {
            Ok(value) => returned.value = value,
            Err(reason) => {
                returned.outcome = Outcome::Unknown;
                returned.error = Some(redact::mask_except(&reason, &[txn::MISMATCH_PREFIX]));
            }
        }
    }
    returned
}

/// A client node with its source of operations.
#[derive(Debug)]
pub struct Worker {
    pub client: Client,
    pub source: OpSource,
    model: Model,
    /// Each session's process number in the history. A session gets a new one after an indeterminate operation, and
    /// when its dedicated process was replaced.
    processes: Vec<Option<(u64, Option<Pid>)>>,
    /// The index of its current outage among those of the run.
    outage: Option<usize>,
    /// Whether its operations enter the history. Those after the final reads do not.
    pub is_recorded: bool,
    /// Whether the closing phase needs the values of its responses.
    keeps_responses: bool,
    /// The closing phase takes these.
    pub completions: Vec<Completion>,
}

impl Worker {
    /// # Errors
    /// Its program cannot be started.
    pub fn start(
        name: &str,
        kind: ClientKind,
        source: OpSource,
        nodes: &Nodes,
    ) -> Result<Worker, StartError> {
        let client = Client::start(name, kind, nodes)?;
        let map = nodes.map();
        let polls = matches!(
            map.workload.spec().session,
            SessionState::Consumer | SessionState::Watches
        );
        Ok(Worker {
            processes: vec![None; client.wanted as usize],
            client,
            source,
            model: map.workload,
            outage: None,
            is_recorded: true,
            keeps_responses: polls || kind == ClientKind::RollCall,
            completions: Vec::new(),
        })
    }

    /// Collects responses and invokes the operations that are due. `since` is the time of [`monotonic`] at which the
    /// run began, and `admit` may replace an operation of a load.
    ///
    /// [`monotonic`]: crate::clock::monotonic
    pub fn pump(
        &mut self,
        since: Duration,
        map: &NodeMap,
        admit: impl Fn(Operation) -> Operation,
        ids: &mut IdCounters,
        inbox: &mut Vec<Observation>,
    ) {
        let mut returned = Vec::new();
        self.client.pump(map, &mut returned);
        self.record_completions(returned, since, inbox);
        let now = crate::clock::monotonic();
        let mut begun = false;
        while self.client.is_free()
            && let Some((session, id, operation)) = self
                .source
                .next(now, |session| self.client.accepts(session))
        {
            // Only a load's operations have no id yet.
            let (id, operation) = match id {
                Some(id) => (id, operation),
                None => (ids.next_id(), admit(operation)),
            };
            inbox.push(self.call((id, session), &operation, now.saturating_sub(since), ids));
            self.client.submit(id, session, operation);
            begun = true;
        }
        if begun {
            self.client.flush();
        }
    }

    /// Ends the client's processes. Its operations in flight become indeterminate.
    pub fn stop(&mut self, since: Duration, inbox: &mut Vec<Observation>) {
        let mut open = Vec::new();
        self.client.kill(&mut open);
        self.record_completions(open, since, inbox);
    }

    /// Begins, extends or ends the period in which its load has no process.
    pub fn track_outage(&mut self, since: Duration, outages: &mut Vec<ClientOutage>) {
        let is_out = self.source.is_running_load() && self.client.has_lost_processes();
        if !is_out && self.outage.is_none() {
            return;
        }
        let now_us = micros(crate::clock::monotonic().saturating_sub(since));
        let index = self.outage.unwrap_or_else(|| {
            outages.push(ClientOutage {
                client: self.client.name.clone(),
                from_us: now_us,
                to_us: now_us,
            });
            outages.len() - 1
        });
        outages[index].to_us = now_us;
        self.outage = is_out.then_some(index);
    }

    /// The invocation of an operation at this time of the run.
    pub fn call(
        &mut self,
        (id, session): (u64, u32),
        operation: &Operation,
        at: Duration,
        ids: &mut IdCounters,
    ) -> Observation {
        let pid = self.client.session_pid(session);
        let process = self.processes[session as usize].filter(|(_, known)| *known == pid);
        let process = process.map_or_else(|| ids.next_process(), |(number, _)| number);
        self.processes[session as usize] = Some((process, pid));
        Observation::Call(Call {
            at_us: micros(at),
            id,
            client: self.client.name.clone(),
            process,
            operation: operation.clone(),
        })
    }

    /// Records completions in the history.
    pub fn record_completions(
        &mut self,
        returned: Vec<CompletedOp>,
        since: Duration,
        inbox: &mut Vec<Observation>,
    ) {
        let at_us = micros(crate::clock::monotonic().saturating_sub(since));
        if !returned.is_empty() {
            paxosctl_sim::guest::tick();
        }
        for returned in returned.into_iter().map(|one| normalize(one, self.model)) {
            self.source.complete(&returned);
            if returned.outcome == Outcome::Unknown {
                self.processes[returned.session as usize] = None;
            }
            let (function, outcome) = (returned.operation.function, returned.outcome);
            let error = returned.error.as_deref();
            let class = error.and_then(|error| classify(function, returned.failure, error));
            self.completions.push(Completion {
                id: returned.id,
                session: returned.session,
                process: returned.process,
                outcome: returned.outcome,
                has_value: returned
                    .value
                    .as_ref()
                    .is_some_and(|value| !value.is_null()),
                response: match &returned.value {
                    Some(value) if self.keeps_responses => value.clone(),
                    _ => Json::Null,
                },
                is_error: is_error(function, outcome, class),
                is_unreached: class == Some(FailureClass::Unreached),
                error: returned.error.clone(),
                server: returned.server.clone(),
                operation: returned.operation,
            });
            inbox.push(Observation::Return(Return {
                at_us,
                id: returned.id,
                outcome: returned.outcome,
                value: returned.value,
                error: returned.error,
                server: returned.server,
                session: returned.began_with,
                failure: class.filter(|_| outcome == Outcome::Fail),
            }));
        }
    }
}

#[cfg(test)]
mod tests {
    use paxosctl_engine::workload::Operation;

    use super::*;

    #[test]
    fn only_a_dequeue_that_fails_as_empty_becomes_a_success() {
        for (function, outcome, error, expected) in [
            (OpKind::Dequeue, Outcome::Fail, "empty", Outcome::Ok),
            (OpKind::Dequeue, Outcome::Fail, "empty reply", Outcome::Fail),
            (OpKind::Dequeue, Outcome::Unknown, "empty", Outcome::Unknown),
            (OpKind::Enqueue, Outcome::Fail, "exhausted", Outcome::Fail),
        ] {
            let returned = CompletedOp {
                id: 1,
                session: 0,
                process: 0,
                operation: Operation {
                    function,
                    key: None,
                    value: None,
                },
                outcome,
                value: None,
                error: Some(error.to_owned()),
                server: None,
                began_with: None,
                failure: None,
            };
            assert_eq!(normalize(returned, Model::Queue).outcome, expected);
        }
    }
}
