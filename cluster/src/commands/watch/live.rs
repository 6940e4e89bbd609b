//! Dashboard for a live cluster: polls it several times a second and executes requests from pages.

mod chat;
mod external;

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::Duration;

use paxosctl_engine::system::System;
use paxosctl_node::value::Command;
use paxosctl_text::sanitize;
use serde::Deserialize;

use super::actions::{self, MenuItem};
use super::frame::LogEntryKind;
use super::{DashboardState, FRAME_INTERVAL};
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::output::note;
use crate::progress::describe_step;
use crate::state::{AnyCluster, Clusters, FaultRecord};
use crate::supervisor::{ClusterStatus, Connection, ManualFault};
use crate::sync_util::lock;

/// A request from a page.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PageRequest {
    /// Run the menu item with this index on these nodes.
    Do { item: usize, on: Vec<String> },
    /// Return the output of `plan export`.
    Plan,
    /// Send this chat message.
    Say(String),
    /// Start or stop a client that issues requests continuously.
    Client(bool),
}

/// Context for executing page requests.
#[derive(Debug, Clone)]
pub struct ControlHandle {
    clusters: Clusters,
    name: String,
    menu: Vec<MenuItem>,
    /// Channel to the polling thread, for requests that are not CLI commands.
    requests: Sender<PageRequest>,
}

/// Source of dashboard data for one kind of cluster.
trait ClusterSource {
    /// Executes the requests, updates the view model, and returns the active manual faults.
    ///
    /// # Errors
    /// The cluster cannot be observed at the moment.
    fn poll(
        &mut self,
        dashboard: &Arc<DashboardState>,
        requests: Vec<PageRequest>,
    ) -> Result<Vec<ManualFault>, Failure>;

    /// Whether the cluster was stopped or its supervisor killed.
    fn has_stopped(&self) -> bool;
}

pub struct LiveCluster {
    clusters: Clusters,
    name: String,
    system: System,
    /// The status when the page was opened, which tells the faults that the cluster supports.
    status: ClusterStatus,
    cluster: Box<dyn ClusterSource>,
    /// Number of manual fault records already shown.
    displayed_records: usize,
}

impl LiveCluster {
    /// # Errors
    /// The cluster is not running, or is not visible to this process.
    pub fn open(
        clusters: &Clusters,
        name: &str,
        interrupt: &Interrupt,
    ) -> Result<LiveCluster, Failure> {
        let Some(cluster) = clusters.open(Some(name), "")? else {
            return Err(Failure::Cluster(clusters.nothing_up(Some(name))?));
        };
        let status = Connection::open(clusters, &cluster, interrupt)?.status()?;
        let cluster: Box<dyn ClusterSource> = match cluster {
            AnyCluster::Chat(chat) => Box::new(chat::ChatSource::open(clusters, *chat)?),
            cluster => Box::new(external::ExternalSource::open(
                clusters, cluster, interrupt,
            )?),
        };
        let header = clusters.fault_header(name)?;
        Ok(LiveCluster {
            clusters: clusters.clone(),
            name: name.to_owned(),
            system: header.map_or(System::Chat, |header| header.system().clone()),
            cluster,
            status,
            displayed_records: 0,
        })
    }

    /// Produces frames until Ctrl-C or until the cluster stops.
    pub fn run(mut self, dashboard: &Arc<DashboardState>, interrupt: &Interrupt) {
        let (requests, request_rx) = channel();
        let menu = actions::menu(&self.system, &self.status);
        *lock(&dashboard.control) = Some(ControlHandle {
            clusters: self.clusters.clone(),
            name: self.name.clone(),
            menu: menu.clone(),
            requests,
        });
        lock(&dashboard.frames).update_about(|about| {
            about.title.clone_from(&self.name);
            about.system =
                (self.system.description()).map(|description| sanitize(&description.name));
            let servers = self.status.external.status.servers.len();
            about.set_topology(&self.system, servers as u16);
            about.offers_client = self
                .system
                .description()
                .is_none_or(|system| !system.client.0.is_empty());
            (about.is_live, about.menu) = (true, menu);
        });
        // The clients of a preceding run have left.
        lock(&dashboard.view).leave_all(dashboard.now_us());
        lock(&dashboard.view).system = Some(Arc::new(self.system.clone()));
        let mut notice = None;
        while !self.cluster.has_stopped() {
            let polled = self
                .cluster
                .poll(dashboard, request_rx.try_iter().collect());
            let polled = polled.and_then(|in_force| self.update_faults(dashboard, &in_force));
            if interrupt.is_set() {
                return;
            }
            let now = polled.err().map(|failure| sanitize(&failure.to_string()));
            if now != notice {
                notice = now;
                lock(&dashboard.frames)
                    .update_about(|about| about.notices = Vec::from_iter(notice.clone()));
            }
            dashboard.emit_frame();
            thread::sleep(FRAME_INTERVAL);
        }
        *lock(&dashboard.control) = None;
        lock(&dashboard.frames).update_about(|about| {
            (about.is_live, about.offers_client, about.menu) = (false, false, Vec::new());
            about.notices = vec!["The cluster was stopped.".into()];
        });
        note(&format!("the cluster `{}` was stopped", self.name));
        // Let the pages poll once more.
        thread::sleep(3 * FRAME_INTERVAL);
    }

    /// Shows the faults injected and healed manually, from a page or the command line.
    fn update_faults(
        &mut self,
        dashboard: &DashboardState,
        in_force: &[ManualFault],
    ) -> Result<(), Failure> {
        let records = self.clusters.fault_records(&self.name)?;
        let records = records.map(|(header, records)| (header.ready_us, records));
        let (ready_us, records) = records.unwrap_or_default();
        let mut view = lock(&dashboard.view);
        for record in records.iter().skip(self.displayed_records) {
            let text = match record {
                FaultRecord::Break {
                    words: text,
                    resolved,
                    changes,
                    ..
                } => describe_step(text, resolved, changes),
                FaultRecord::Heal {
                    words: text,
                    changes,
                    ..
                } => describe_step(text, &[], changes),
                FaultRecord::Cluster(_) => continue,
            };
            let at_us = dashboard.time_us(Duration::from_micros(ready_us + record.at_us()));
            view.log(at_us, LogEntryKind::Fault, &text);
        }
        self.displayed_records = records.len();
        let faults = in_force.iter();
        view.faults = (faults.clone())
            .map(|fault| (fault.id.to_string(), sanitize(&fault.description), None))
            .collect();
        view.rules = (faults.clone())
            .flat_map(|fault| fault.link_rules.clone())
            .collect();
        let server_rules = Vec::from_iter(faults.flat_map(|fault| fault.server_rules.clone()));
        view.apply_host_faults(&server_rules);
        Ok(())
    }
}

impl DashboardState {
    /// Executes a page request and returns the result as JSON.
    ///
    /// # Errors
    /// The reason that the request was rejected.
    pub(super) fn execute(&self, request: PageRequest) -> Result<String, String> {
        let control = lock(&self.control).clone().ok_or("no cluster is running")?;
        // With only one cluster, commands do not need its name.
        let is_alone = control
            .clusters
            .all()
            .is_ok_and(|all| matches!(&all[..], [only] if only.name() == control.name));
        let name = (!is_alone).then_some(control.name);
        let args: Vec<String> = match request {
            PageRequest::Do { item, on } => {
                let args = control.menu.get(item).and_then(|item| item.args(&on));
                let mut args = args.ok_or("this action is not available for these nodes")?;
                args.extend(name.map(|name| format!("--cluster={name}")));
                args
            }
            PageRequest::Plan => ["plan".into(), "export".into()]
                .into_iter()
                .chain(name)
                .collect(),
            PageRequest::Say(text) if text.len() > Command::MAX_TEXT_BYTES => {
                return Err(format!(
                    "a message may have at most {} bytes",
                    Command::MAX_TEXT_BYTES
                ));
            }
            PageRequest::Say(_) | PageRequest::Client(_) => {
                control
                    .requests
                    .send(request)
                    .map_err(|_| "the cluster is no longer being watched")?;
                return Ok("null".into());
            }
        };
        lock(&self.view).log(
            self.now_us(),
            LogEntryKind::Command,
            &actions::command_line(&args),
        );
        Ok(serde_json::to_string(&actions::run(&args)).expect("it is JSON"))
    }
}
