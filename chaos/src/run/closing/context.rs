//! The steps' view of one call: the time, the servers that must answer, the free processes, and the requests so far.

use std::time::Duration;

use super::interface::{ClientState, Input, Recipient, Request, ServerState, Snapshot};
use crate::saved::record::Fact;
use crate::workload::Operation;

/// A client's name, and the number of one of its processes.
pub(super) type ProcessId = (String, usize);

pub(super) struct Context<'a> {
    pub now: Duration,
    /// The time at which the run began. Before the run it is `now`.
    pub origin: Duration,
    pub has_faulted: bool,
    /// The cluster at the start of the call. It does not show the effects of the requests.
    pub cluster: &'a Snapshot<'a>,
    /// The probe's client, unless this call has stopped it.
    pub probe: Option<&'a ClientState>,
    next_id: &'a mut dyn FnMut() -> u64,
    requests: &'a mut Vec<Request>,
}

impl<'a> Context<'a> {
    pub fn new(input: Input<'a>, origin: Option<Duration>, has_faulted: bool) -> Context<'a> {
        Context {
            now: input.now,
            origin: origin.unwrap_or(input.now),
            has_faulted,
            cluster: input.cluster,
            probe: input.cluster.probe.as_ref(),
            next_id: input.next_id,
            requests: input.requests,
        }
    }

    pub fn request(&mut self, request: Request) {
        self.requests.push(request);
    }

    pub fn report(&mut self, fact: Fact) {
        self.request(Request::Report(fact));
    }

    /// Requests an operation, and returns its id.
    pub fn send(&mut self, client: &str, recipient: Recipient, operation: Operation) -> u64 {
        let id = (self.next_id)();
        self.request(Request::Send {
            id,
            client: client.to_owned(),
            recipient,
            operation,
        });
        id
    }

    /// One of the plan's clients, the reader or the probe.
    pub fn client(&self, name: &str) -> Option<&'a ClientState> {
        let mut clients = self.cluster.clients.iter().chain(self.probe);
        clients.find(|client| client.name == name)
    }

    /// Whether one of the plan's clients still has this process.
    pub fn has_process(&self, (name, number): &ProcessId) -> bool {
        let named = self
            .cluster
            .clients
            .iter()
            .filter(|client| client.name == *name);
        named
            .flat_map(|client| &client.processes)
            .any(|process| process.number == *number)
    }

    /// Whether [`Recipient::Process`] would accept an operation.
    pub fn is_free(&self, (name, number): &ProcessId) -> bool {
        self.client(name).is_some_and(|client| {
            client.has_idle_session && client.free_processes().any(|free| free == *number)
        })
    }

    /// Whether a server must answer after the run. An unknown server may be any.
    pub fn is_required(&self, name: Option<&str>) -> bool {
        let servers = self.cluster.servers.iter();
        let mut candidates = servers.filter(|server| name.is_none_or(|name| name == server.name));
        !candidates.any(|server| server.is_exempt(self.has_faulted))
    }
}

impl ClientState {
    /// The numbers of the processes that accept another operation.
    pub(super) fn free_processes(&self) -> impl Iterator<Item = usize> {
        let free = self
            .processes
            .iter()
            .filter(|process| process.free_slots > 0);
        free.map(|process| process.number)
    }
}

impl ServerState {
    pub(super) fn is_running_member(&self) -> bool {
        self.is_up && !self.is_absent
    }

    pub(super) fn awaits_operator(&self, has_faulted: bool) -> bool {
        (self.needs_operator && has_faulted) || self.has_disk_error
    }

    /// Whether it need not answer after the run.
    fn is_exempt(&self, has_faulted: bool) -> bool {
        !self.is_running_member() || self.awaits_operator(has_faulted)
    }
}

impl Snapshot<'_> {
    pub(super) fn server(&self, name: &str) -> Option<&ServerState> {
        self.servers.iter().find(|server| server.name == name)
    }

    pub(super) fn is_absent(&self, name: &str) -> bool {
        self.server(name).is_some_and(|server| server.is_absent)
    }

    /// Whether the plan has left every member able to work. Otherwise any key may depend on a server that is not.
    pub(super) fn are_members_able(&self, has_faulted: bool) -> bool {
        let mut members = self.servers.iter().filter(|server| !server.is_absent);
        !members.any(|server| server.is_exempt(has_faulted))
            && (!self.layout.is_structured || self.layout.has_quorums(|name| !self.is_absent(name)))
    }

    /// Whether the servers that have joined are a quorum without the first.
    pub(super) fn has_quorum_without_founder(&self) -> bool {
        let others = self
            .servers
            .iter()
            .skip(1)
            .filter(|server| server.is_running_member());
        let running = Vec::from_iter(others.map(|server| server.name.as_str()));
        if self.layout.is_structured {
            return self.layout.has_quorums(|name| running.contains(&name));
        }
        2 * running.len()
            > self
                .servers
                .iter()
                .filter(|server| !server.is_absent)
                .count()
    }
}
