//! The closing phase's part for the plan's clients: their processes and their error rates, with the roll call as the control.

use nix::sys::signal::Signal;
use paxosctl_engine::saved::record::{Fact, LastingErrors, Retries, Service, StuckClient};

use super::error_rate::{FIRST_OPERATIONS, Route};
use super::retries::Round;
use crate::backend::common::load::OpSource;
use crate::backend::external::ExternalBackend;
use crate::backend::external::worker::Completion;
use crate::clock::monotonic;

impl ExternalBackend {
    pub(super) fn note_error_rate(&mut self, client: &str, done: &Completion) {
        let route = self.route(done.server.as_deref(), !done.operation.only_reads());
        let is_misdirected = self.may_choose_removed()
            && match &done.server {
                Some(server) => self.nodes.is_absent(server),
                None => done.is_unreached,
            };
        let closing = &mut self.closing;
        let Some(load) = closing.loads.get_mut(client) else {
            return;
        };
        let is_error = done.is_error && !is_misdirected;
        load.record(route, is_error, closing.services.has_faulted);
        if is_error {
            load.last_error.clone_from(&done.error);
            load.names_server = done.server.is_some();
        }
        if closing.controls.contains(&route) {
            (closing.resumed).take_if(|(name, sum)| name == client && sum.add(is_error));
        }
    }

    /// Whether a client that chooses among the servers may choose a removed one.
    fn may_choose_removed(&self) -> bool {
        !self.closing.are_clients_pinned && !self.nodes.map().absent.is_empty()
    }

    /// The server counts only for a client that cannot choose another.
    fn route(&self, server: Option<&str>, is_write: bool) -> Route {
        let server = server.filter(|_| self.closing.are_clients_pinned);
        let index =
            server.and_then(|server| self.nodes.servers().iter().position(|it| it.name == server));
        (index.map(|index| index as u16), is_write)
    }

    /// Whether a client's server is required to serve. An unknown server may be any.
    fn is_required(&self, server: Option<&str>) -> bool {
        let servers = (0..self.nodes.servers().len())
            .filter(|index| server.is_none_or(|it| it == self.nodes.servers()[*index].name));
        !servers.into_iter().any(|index| self.is_exempt(index))
    }

    /// The routes on which a new client process has been served.
    fn controls(&self) -> Vec<Route> {
        let mut controls = Vec::new();
        for attendance in &self.roll_call.servers {
            let server = attendance.server.as_deref();
            for (answers, is_write) in [(&attendance.read, false), (&attendance.write, true)] {
                let route = self.route(server, is_write);
                if answers.after && (route.0.is_none() || self.is_required(server)) {
                    controls.push(route);
                }
            }
        }
        controls
    }

    /// The clients that have a failing process or a risen error rate.
    pub(super) fn failing_clients(&self) -> Vec<String> {
        let closing = &self.closing;
        let risen = closing
            .loads
            .iter()
            .filter(|(_, load)| load.has_risen(&|_| true));
        let clients = closing
            .services
            .failing_processes()
            .map(|process| process.client);
        let clients = clients.chain(risen.map(|(name, _)| name.clone()));
        clients
            .filter(|client| closing.may_retry && *client != self.probe.name)
            .collect()
    }

    pub(super) fn begin_client_retries(&mut self, round: &mut Round) {
        let controls = self.controls();
        for failing in Vec::from_iter(self.closing.services.failing_processes()) {
            let mut operations = self.roll_call_ops(failing.is_write);
            operations.retain(|operation| operation.function == failing.function);
            if controls.contains(&self.route(failing.server.as_deref(), failing.is_write))
                && !self.may_choose_removed()
                && self.has_process(&failing.client, failing.process)
            {
                let service = Service::Client {
                    client: failing.client.clone(),
                    server: failing.server,
                    function: failing.function,
                    is_write: failing.is_write,
                };
                round.add(service, &operations, &[(failing.client, failing.process)]);
            }
        }
    }

    /// Resumes the next load whose rate has risen, and stops the last. Several together may be a heavier load than each has met before.
    pub(super) fn resume_next_load(&mut self) {
        let controls = self.controls();
        let is_due = |route| controls.contains(&route);
        for worker in self.clients.iter_mut() {
            let (name, closing) = (&worker.client.name, &mut self.closing);
            let errors = closing.loads.get_mut(name);
            match (&mut worker.source, errors) {
                (source, Some(errors)) if errors.was_resumed() => *source = OpSource::default(),
                (OpSource::Load(load), Some(errors)) if errors.has_risen(&is_due) => {
                    load.resume(monotonic(), FIRST_OPERATIONS);
                    closing.resumed = Some((name.clone(), errors.resume(&is_due)));
                    break;
                }
                _ => {}
            }
        }
        self.closing.controls = controls;
        // A removed server could answer with any error. Without it, only the members' errors are left.
        if self.closing.resumed.is_some() && self.may_choose_removed() {
            let absent = self.nodes.map().absent.clone();
            let removed = self
                .nodes
                .servers_mut()
                .iter_mut()
                .filter(|server| absent.contains(&server.name));
            removed.for_each(|server| server.signal(None, Signal::SIGKILL));
        }
    }

    pub(super) fn record_retries(&mut self, retries: Retries) {
        match &retries.service {
            Service::Client {
                server, is_write, ..
            } if !retries.has_recovered => {
                let route = self.route(server.as_deref(), *is_write);
                self.closing
                    .failed_clients
                    .push((vec![route], Fact::Retries(retries)));
            }
            _ => self.journal.report(Fact::Retries(retries)),
        }
    }

    pub(super) fn end_client_retries(&mut self) {
        (self.clients.iter_mut()).for_each(|worker| worker.source = OpSource::default());
        let may_choose_removed = self.may_choose_removed();
        let closing = &mut self.closing;
        let is_due = |route| closing.controls.contains(&route);
        if let Some((client, _)) = closing.resumed.take() {
            let load = &closing.loads[&client];
            let errors = LastingErrors {
                earlier: load.earlier(&is_due),
                latest: load.latest(&is_due),
                may_be_misdirected: may_choose_removed && !load.names_server,
                error: load.last_error.clone(),
                client,
            };
            if errors.latest.exceeds(errors.earlier) {
                (closing.failed_clients)
                    .push((closing.controls.clone(), Fact::LastingErrors(errors)));
            }
        }
        if !closing.failed_clients.is_empty() {
            self.repeat_roll_call();
        }
    }

    /// The replaced processes. No answer is due from one whose server is not required.
    pub(super) fn stuck_clients(&self) -> impl Iterator<Item = StuckClient> {
        let due = self.closing.stuck.iter();
        due.filter(|stuck| self.is_required(stuck.server.as_deref()))
            .cloned()
    }

    /// Reports the failures of clients whose servers have answered the second roll call.
    pub(super) fn confirm_failed_clients(&mut self) {
        let controls = self.controls();
        for (routes, fact) in std::mem::take(&mut self.closing.failed_clients) {
            if routes.iter().all(|route| controls.contains(route)) {
                self.journal.report(fact);
            }
        }
    }
}
