//! Dashboard source for an external system: polls its supervisor.

use std::sync::Arc;
use std::time::Duration;

use paxosctl_engine::saved::history::Line;

use super::super::DashboardState;
use super::super::apply_events::timestamp_us;
use super::super::frame::{LogEntryKind, Role};
use super::{ClusterSource, PageRequest};
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::state::{AnyCluster, Clusters};
use crate::supervisor::{Connection, DashboardData, ManualFault, Request, Response};
use crate::sync_util::lock;

/// Name of the supervisor's client on the dashboard.
const CLIENT: &str = "client";

pub struct ExternalSource {
    clusters: Clusters,
    cluster: AnyCluster,
    interrupt: Interrupt,
    /// Reopened after any error, so that a late response is not mistaken for the next one.
    supervisor: Option<Connection>,
    /// Index of the next invocation or completion.
    next: u64,
    /// Pending request to start or stop the client, until it is sent to the supervisor.
    client: Option<bool>,
}

impl ExternalSource {
    /// # Errors
    /// The supervisor is not running.
    pub fn open(
        clusters: &Clusters,
        cluster: AnyCluster,
        interrupt: &Interrupt,
    ) -> Result<ExternalSource, Failure> {
        let mut supervisor = Connection::open(clusters, &cluster, interrupt)?;
        let next = fetch_feed(&mut supervisor, u64::MAX, None)?.next;
        Ok(ExternalSource {
            clusters: clusters.clone(),
            cluster,
            interrupt: interrupt.clone(),
            supervisor: None,
            next,
            client: None,
        })
    }
}

impl ClusterSource for ExternalSource {
    fn poll(
        &mut self,
        dashboard: &Arc<DashboardState>,
        requests: Vec<PageRequest>,
    ) -> Result<Vec<ManualFault>, Failure> {
        for request in requests {
            if let PageRequest::Client(is_wanted) = request {
                self.client = Some(is_wanted);
            }
        }
        let open = || Connection::open(&self.clusters, &self.cluster, &self.interrupt);
        let mut supervisor = self.supervisor.take().map_or_else(open, Ok)?;
        let status = supervisor.status()?;
        let mut view = lock(&dashboard.view);
        for server in &status.external.status.servers {
            let (name, state) = (&server.name, server.state());
            if view.node(name).state.is_some_and(|before| before != state) {
                view.log(
                    dashboard.now_us(),
                    LogEntryKind::Event,
                    &format!("{name} is {state}"),
                );
            }
            let stopped = server.processes.iter().filter_map(|process| {
                let down = process.ended.as_ref().map(|_| "down");
                Some((
                    process.name.clone(),
                    down.or(process.is_paused.then_some("paused"))?,
                ))
            });
            view.set_node(name, Role::Server, state).stopped = stopped.collect();
        }
        view.set_leader(dashboard.now_us(), None, &status.external.status.leader);
        for (group, leader) in &status.external.role_leaders {
            view.set_leader(dashboard.now_us(), Some(group), leader);
        }
        drop(view);
        match fetch_feed(&mut supervisor, self.next, self.client.take()) {
            Ok(feed) => {
                (self.next, self.supervisor) = (feed.next, Some(supervisor));
                apply_feed(dashboard, feed);
            }
            Err(failure) => {
                let (now_us, text) = (dashboard.now_us(), failure.to_string());
                lock(&dashboard.view).log(now_us, LogEntryKind::Fault, &text);
            }
        }
        Ok(status.faults)
    }

    fn has_stopped(&self) -> bool {
        !self.cluster.is_up() || !self.clusters.supervised_file(self.cluster.name()).exists()
    }
}

fn fetch_feed(
    supervisor: &mut Connection,
    since: u64,
    client: Option<bool>,
) -> Result<DashboardData, Failure> {
    match supervisor.request(&Request::Watch { since, client })? {
        Response::Dashboard(feed) => Ok(*feed),
        _ => Err(supervisor.unexpected_response()),
    }
}

fn apply_feed(dashboard: &DashboardState, feed: DashboardData) {
    let mut view = lock(&dashboard.view);
    view.count_packets(feed.packets);
    for (server, position) in feed.positions {
        view.node(&server).chosen = Some(position);
    }
    for mut line in feed.lines {
        if let Line::Call(call) = &mut line {
            CLIENT.clone_into(&mut call.client);
        }
        let moment = Duration::from_micros(feed.ready_us + timestamp_us(&line).unwrap_or(0));
        view.apply_line(dashboard.time_us(moment), &line);
    }
    view.has_client = feed.has_client;
    if !feed.has_client {
        view.leave_all(dashboard.now_us());
    }
}
