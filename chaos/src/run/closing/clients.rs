//! The closing phase's part for the plan's clients: their processes and their error rates, with the roll call as the control.
//!
//! A *control* is a route on which a new client process has been served. A client that fails on such a route is a *suspect*, and
//! is reported if a second roll call confirms the control.

use std::collections::BTreeMap;
use std::time::Duration;

use super::MIN_CLIENT_STEP_TIME;
use super::attendance::Register;
use super::context::Context;
use super::error_rate::{CumulativeSum, FIRST_OPERATIONS, LoadErrors, Route};
use super::interface::{Completion, Request};
use super::probe::Probe;
use super::retries::{Grace, Round};
use super::services::Services;
use crate::plan::{Load, Plan};
use crate::saved::record::{Fact, LastingErrors, Service, StuckClient};
use crate::system::{ClientRoute, Description};

#[derive(Debug)]
pub(super) struct Clients {
    /// Whether each client process can use only its assigned server.
    are_pinned: bool,
    servers: Vec<String>,
    loads: BTreeMap<String, LoadErrors>,
    /// The loads so far, without their seeds and lengths.
    shapes: Vec<(Load, String)>,
    /// The failures of clients, each with its controls.
    suspects: Vec<(Vec<Route>, Fact)>,
}

impl Clients {
    pub fn new(plan: &Plan, description: &Description) -> Clients {
        Clients {
            are_pinned: description.client_route(&[]) == ClientRoute::Assigned,
            servers: plan.servers(),
            loads: BTreeMap::new(),
            shapes: Vec::new(),
            suspects: Vec::new(),
        }
    }

    /// Adds a load. The repetition of a load inherits its earlier error rate.
    pub fn add_load(&mut self, name: &str, load: &Load) {
        let shape = Load {
            seed: 0,
            lasts: Duration::ZERO,
            ..load.clone()
        };
        let first = self.shapes.iter().find(|(other, _)| *other == shape);
        let errors = first.map(|(_, first)| self.loads[first].successor());
        self.loads
            .insert(name.to_owned(), errors.unwrap_or_default());
        self.shapes.push((shape, name.to_owned()));
    }

    pub fn complete(
        &mut self,
        client: &str,
        done: &Completion,
        absent: &[String],
        has_faulted: bool,
    ) {
        let (route, is_error) = self.classify(done, absent);
        let Some(load) = self.loads.get_mut(client) else {
            return;
        };
        load.record(route, is_error, has_faulted);
        if is_error {
            load.last_error.clone_from(&done.error);
            load.names_server = done.server.is_some();
        }
    }

    /// The route of an operation, and whether it ended in an error that no `absent` server explains.
    fn classify(&self, done: &Completion, absent: &[String]) -> (Route, bool) {
        let is_misdirected = match &done.server {
            _ if self.are_pinned || absent.is_empty() => false,
            Some(server) => absent.contains(server),
            None => done.is_unreached,
        };
        let route = self.route(done.server.as_deref(), !done.operation.only_reads());
        (route, done.is_error && !is_misdirected)
    }

    /// The server counts only for a client that cannot choose another.
    fn route(&self, server: Option<&str>, is_write: bool) -> Route {
        if !self.are_pinned {
            return (None, is_write);
        }
        let index = self.servers.iter().position(|name| server == Some(name));
        (index.map(|index| index as u16), is_write)
    }

    fn may_choose_absent(&self, context: &Context) -> bool {
        !self.are_pinned
            && context
                .cluster
                .servers
                .iter()
                .any(|server| server.is_absent)
    }

    fn controls(&self, register: &Register, context: &Context) -> Vec<Route> {
        let mut controls = Vec::new();
        for attendance in &register.record().servers {
            let server = attendance.server.as_deref();
            for is_write in [false, true] {
                let route = self.route(server, is_write);
                if attendance.answers(is_write).after
                    && (route.0.is_none() || context.is_required(server))
                {
                    controls.push(route);
                }
            }
        }
        controls
    }

    /// The clients that have a failing process or a risen error rate.
    pub fn failing(&self, services: &Services) -> Vec<String> {
        let risen = self
            .loads
            .iter()
            .filter(|(_, load)| load.has_risen(&|_| true));
        let failing = services.failing_processes().map(|process| process.client);
        failing.chain(risen.map(|(name, _)| name.clone())).collect()
    }

    /// Retries each failing process that has a control, with the roll call's operations of the kind that failed.
    pub fn retries(
        &self,
        services: &Services,
        register: &Register,
        probe: &mut Probe,
        context: &Context,
    ) -> Round {
        let mut round = Round::new(context.now);
        let controls = self.controls(register, context);
        for failing in services.failing_processes() {
            let mut operations = register.operations(failing.is_write, probe);
            operations.retain(|operation| operation.function == failing.function);
            let process = (failing.client.clone(), failing.process);
            if controls.contains(&self.route(failing.server.as_deref(), failing.is_write))
                && !self.may_choose_absent(context)
                && context.has_process(&process)
            {
                let service = Service::Client {
                    client: failing.client,
                    server: failing.server,
                    function: failing.function,
                    is_write: failing.is_write,
                };
                round.add(service, &operations, &[process]);
            }
        }
        round
    }

    /// Reports the processes that have recovered. The others become suspects.
    pub fn judge_retries(&mut self, round: Round, context: &mut Context) {
        for retries in round.finish() {
            if let Service::Client {
                server, is_write, ..
            } = &retries.service
                && !retries.has_recovered
            {
                let route = self.route(server.as_deref(), *is_write);
                self.suspects.push((vec![route], Fact::Retries(retries)));
            } else {
                context.report(Fact::Retries(retries));
            }
        }
    }

    pub fn has_suspects(&self) -> bool {
        !self.suspects.is_empty()
    }

    /// Reports the suspects whose servers have answered the second roll call.
    pub fn report_suspects(&mut self, register: &Register, context: &mut Context) {
        let controls = self.controls(register, context);
        for (routes, fact) in self.suspects.drain(..) {
            if routes.iter().all(|route| controls.contains(route)) {
                context.report(fact);
            }
        }
    }
}

/// Resumes the loads whose error rates have risen, one at a time: several together may be a heavier load than each has met before.
#[derive(Debug, Default)]
pub(super) struct Resumption {
    /// The load that was resumed last.
    client: Option<String>,
    /// `None` once its rate is back.
    sum: Option<CumulativeSum>,
    /// The routes whose operations count.
    controls: Vec<Route>,
    grace: Grace,
}

impl Resumption {
    pub fn goes_on(
        &mut self,
        is_late: bool,
        clients: &mut Clients,
        register: &Register,
        probe: &Probe,
        context: &mut Context,
    ) -> bool {
        if self.sum.is_none() {
            self.controls = clients.controls(register, context);
            self.grace.since = context.now;
            self.resume_next(clients, context);
        }
        let is_over = self.grace.is_over(MIN_CLIENT_STEP_TIME, probe, context) && is_late;
        !is_over && self.sum.is_some()
    }

    fn resume_next(&mut self, clients: &mut Clients, context: &mut Context) {
        let cluster = context.cluster;
        let is_due = |route| self.controls.contains(&route);
        for client in cluster.clients.iter().filter(|client| client.has_load) {
            if let Some(load) = clients.loads.get_mut(&client.name)
                && !load.was_resumed()
                && load.has_risen(&is_due)
            {
                self.sum = Some(load.resume(&is_due));
                if let Some(previous) = self.client.replace(client.name.clone()) {
                    context.request(Request::StopLoad(previous));
                }
                context.request(Request::ResumeLoad {
                    client: client.name.clone(),
                    unpaced: FIRST_OPERATIONS,
                });
                break;
            }
        }
        // A removed server could answer with any error. Without it, only the members' errors are left.
        if self.sum.is_some() && clients.may_choose_absent(context) {
            for server in cluster.servers.iter().filter(|server| server.is_absent) {
                context.request(Request::KillAbsent(server.name.clone()));
            }
        }
    }

    pub fn complete(
        &mut self,
        client: &str,
        done: &Completion,
        clients: &Clients,
        absent: &[String],
    ) {
        let (route, is_error) = clients.classify(done, absent);
        if self.client.as_deref() == Some(client) && self.controls.contains(&route) {
            self.sum.take_if(|sum| sum.add(is_error));
        }
    }

    /// Makes a suspect of the load whose rate has stayed high.
    pub fn finish(self, clients: &mut Clients, context: &Context) {
        let (Some(client), Some(_)) = (self.client, self.sum) else {
            return;
        };
        let is_due = |route| self.controls.contains(&route);
        let load = &clients.loads[&client];
        let errors = LastingErrors {
            earlier: load.earlier(&is_due),
            latest: load.latest(&is_due),
            may_be_misdirected: clients.may_choose_absent(context) && !load.names_server,
            error: load.last_error.clone(),
            client,
        };
        if errors.latest.exceeds(errors.earlier) {
            clients
                .suspects
                .push((self.controls, Fact::LastingErrors(errors)));
        }
    }
}

/// The replaced processes whose servers must answer.
pub(super) fn stuck<'a>(context: &'a Context) -> impl Iterator<Item = &'a StuckClient> {
    let stuck = context.cluster.stuck.iter();
    stuck.filter(|process| context.is_required(process.server.as_deref()))
}
