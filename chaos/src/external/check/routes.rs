//! Finds the times at which an operation required no answer, because faults had taken the quorum, its client or its server.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use paxosctl_judge::workloads::Operation;

use super::Context;
use crate::check::Gap;
use crate::check::outages::join;
use crate::plan::TrafficAction;
use crate::schedule::assigned_server;
use crate::system::ClientRoute;

/// Sorted and disjoint.
type Spans = Vec<(u64, u64)>;

/// The exempt times of the operations that a client sends to one server, or to an unknown one of its servers.
pub(super) struct Exemptions {
    /// No server that the operation may have gone to was required.
    pub certain: Spans,
    /// Some server that the operation may have gone to was not required.
    pub possible: Spans,
}

/// Computes exemptions when they are first needed.
pub(super) struct Routes<'a> {
    context: &'a Context<'a>,
    route: ClientRoute,
    by_client_and_server: RefCell<BTreeMap<(u32, u16), Rc<Exemptions>>>,
}

impl<'a> Routes<'a> {
    pub fn new(context: &'a Context<'a>) -> Routes<'a> {
        let description = context.plan.system.description();
        let servers = &context.history.header.servers;
        Routes {
            context,
            route: description.map_or(ClientRoute::Any, |it| it.client_route(servers)),
            by_client_and_server: RefCell::default(),
        }
    }

    /// The spans in which no server that this client's program can use was required.
    pub fn outside_windows(&self, client: &str) -> Spans {
        self.context
            .connectivity
            .unavailable_spans_via(client, |server| match &self.route {
                ClientRoute::Fixed(servers) => servers.iter().any(|it| it == server),
                ClientRoute::Any | ClientRoute::Assigned => true,
            })
    }

    pub fn exemptions(&self, operation: &Operation) -> Rc<Exemptions> {
        let history = &self.context.history.asked;
        let client = history.client_index(operation);
        let mut known = self.by_client_and_server.borrow_mut();
        let compute = || {
            Rc::new(self.of_client(&history.clients[client as usize], history.server(operation)))
        };
        known
            .entry((client, operation.server))
            .or_insert_with(compute)
            .clone()
    }

    pub fn of_client(&self, client: &str, server: Option<&str>) -> Exemptions {
        let all = &self.context.history.header.servers;
        let servers = match (
            &self.route,
            all.iter().find(|it| Some(it.as_str()) == server),
        ) {
            (ClientRoute::Any, _) => {
                let certain = self.outside_windows(client);
                return Exemptions {
                    possible: certain.clone(),
                    certain,
                };
            }
            (ClientRoute::Fixed(servers), _) => servers.clone(),
            (ClientRoute::Assigned, Some(server)) => vec![server.clone()],
            (ClientRoute::Assigned, None) => self.assigned_servers(client),
        };
        let via = |servers: &[String]| {
            let uses = |server: &str| servers.iter().any(|it| it == server);
            self.context
                .connectivity
                .unavailable_spans_via(client, uses)
        };
        let mut possible = Vec::from_iter(servers.chunks(1).flat_map(via));
        possible.sort_unstable();
        Exemptions {
            certain: via(&servers),
            possible: join(possible, 0),
        }
    }

    /// The servers of a client's processes. Older histories name an operation's server only if it succeeded.
    fn assigned_servers(&self, client: &str) -> Vec<String> {
        let context = self.context;
        if let Some(server) = context.plan.cluster.own_servers.get(client) {
            return vec![server.to_string()];
        }
        let servers = context.connectivity.layout.client_servers();
        let processes = match context.plan.system.maelstrom() {
            Some(_) => servers.len(),
            None => sessions(context, client).min(servers.len()),
        };
        let seed = context.history.header.seed;
        let assigned = (0..processes as u32)
            .filter_map(|process| assigned_server(&servers, seed, client, process));
        assigned.map(|it| it.to_string()).collect()
    }
}

/// The number of operations that a client of the plan can have outstanding.
pub(super) fn sessions(context: &Context, client: &str) -> usize {
    let load = context.plan.traffic.iter().find_map(|it| match &it.what {
        TrafficAction::Load { name, load } if name == client => Some(load.clients as usize),
        _ => None,
    });
    load.unwrap_or(1)
}

/// The end of the first part of a wait that no exemption covers, if that part begins with the wait.
pub(super) fn required_until_us(wait: Gap, exemptions: &[(u64, u64)]) -> Option<u64> {
    let next = exemptions.get(exemptions.partition_point(|it| it.1 <= wait.from_us));
    let exempt_us = next.map_or(u64::MAX, |it| it.0);
    (exempt_us > wait.from_us).then_some(exempt_us.min(wait.to_us))
}
