//! Dashboard source for the chat: polls its servers, and runs a client through which pages send messages.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use paxosctl_engine::name;
use paxosctl_engine::workload::Outcome;
use paxosctl_faults::ServerId;
use paxosctl_faults::link::MessageKind;
use paxosctl_node::client::{ClientRequest, EventRecorder, RecorderOutput};
use paxosctl_node::event::NodeEvent;
use paxosctl_node::ids::{ClientId, Slot};
use paxosctl_node::io::{Client, ClientConfig, ClientWork};
use paxosctl_node::wire::{ClusterKey, ServerStatus};

use super::super::DashboardState;
use super::super::apply_events::describe_stored;
use super::super::frame::Role;
use super::{ClusterSource, PageRequest};
use crate::backend::chat::BALANCER;
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::process::{EVENTS_FILE, Tail};
use crate::state::{AnyCluster, Clusters, RunningCluster, RunningNode};
use crate::status_client::StatusClient;
use crate::supervisor::{Connection, ManualFault};
use crate::sync_util::lock;

const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);
/// If more messages than this arrive in one frame, only the last slot is read.
const MAX_MESSAGES_PER_FRAME: u64 = 30;
/// Interval between messages of the background client.
const SEND_INTERVAL: Duration = Duration::from_secs(3);

pub struct ChatSource {
    clusters: Clusters,
    cluster: RunningCluster,
    key: ClusterKey,
    servers: BTreeMap<String, ServerMonitor>,
    /// Read position in the chat: the last slot and the message count.
    last_slot: Option<Slot>,
    messages: Option<u64>,
    /// Session shared by all pages. It joins when the first message is sent.
    me: ClientId,
    name: String,
    client: Option<Client>,
    /// Time of the next message, while the background client is enabled.
    next_send_at: Option<Duration>,
    sent_count: u64,
}

/// Monitoring state for one server.
struct ServerMonitor {
    events: Option<Tail>,
    observer: Option<StatusClient>,
    /// Sent-message counters at the last query.
    sent: Option<BTreeMap<(ServerId, MessageKind), u64>>,
}

impl ChatSource {
    /// # Errors
    /// The cluster's secret cannot be read.
    pub fn open(clusters: &Clusters, cluster: RunningCluster) -> Result<ChatSource, Failure> {
        let user = std::env::var("USER").unwrap_or_default();
        Ok(ChatSource {
            clusters: clusters.clone(),
            key: cluster.key()?,
            cluster,
            servers: BTreeMap::new(),
            last_slot: None,
            messages: None,
            me: ClientId(rand::random()),
            name: name::parse_client_name(&user).unwrap_or_else(|_| "guest".into()),
            client: None,
            next_send_at: None,
            sent_count: 0,
        })
    }

    fn send_message(
        &mut self,
        dashboard: &Arc<DashboardState>,
        text: String,
    ) -> Result<(), Failure> {
        let client = match self.client.take() {
            Some(client) => client,
            None => {
                let config = ClientConfig {
                    cluster: self.key,
                    name: self.name.clone(),
                    client: Some(self.me),
                    balancer: self.cluster.balancer,
                    dir: self.clusters.cluster_dir(&self.cluster.name).join("chat"),
                    work: ClientWork::Scripted,
                };
                let (dashboard, name) = (dashboard.clone(), self.name.clone());
                let mut recorder = EventRecorder::new(name.clone());
                let on_event = move |client_event| {
                    let at_us = dashboard.now_us();
                    for record in recorder.record(client_event) {
                        let RecorderOutput::Events(events) = record else {
                            continue;
                        };
                        let mut view = lock(&dashboard.view);
                        events
                            .iter()
                            .for_each(|event| view.apply_event(at_us, &name, event));
                    }
                };
                Client::start(config, on_event)
                    .map_err(|error| Failure::Cluster(error.to_string()))?
            }
        };
        self.client.insert(client).request(ClientRequest::Say(text));
        Ok(())
    }

    /// Updates a node's state in the view model. Returns a server's status if it responded.
    fn poll_node(
        &mut self,
        dashboard: &DashboardState,
        node: &RunningNode,
    ) -> Option<ServerStatus> {
        let state = match (node.identity.is_alive(), node.identity.is_stopped()) {
            (false, _) => "down",
            (true, true) => "paused",
            (true, false) => "up",
        };
        let name = &node.name;
        if name == BALANCER {
            lock(&dashboard.view).set_node(name, Role::Balancer, state);
            return None;
        }
        let server = self.servers.entry(name.clone());
        let server = server.or_insert_with(|| ServerMonitor {
            events: Tail::from_end(&node.dir.join(EVENTS_FILE)).ok(),
            observer: None,
            sent: None,
        });
        server.read_events(dashboard, name);
        // The connection does not outlive the process.
        server.observer.take_if(|_| state == "down");
        let status = (state == "up")
            .then(|| server.query(dashboard, node, self.key))
            .flatten();
        let mut view = lock(&dashboard.view);
        let is_silent = state == "up" && status.is_none();
        let node_view = view.set_node(
            name,
            Role::Server,
            if is_silent { "no response" } else { state },
        );
        let status = status?;
        node_view.leads = status.is_leader();
        node_view.is_barred = !status.voting;
        node_view.promised = status.promised.owner().map(|_| status.promised.to_string());
        node_view.chosen = Some(status.chosen.0);
        Some(status)
    }

    /// Shows other clients' messages, read from the most advanced server.
    fn read_chat(
        &mut self,
        dashboard: &DashboardState,
        node: &RunningNode,
        status: &ServerStatus,
    ) -> Option<()> {
        let messages = *self.messages.get_or_insert(status.messages);
        let slot = self
            .last_slot
            .filter(|last_slot| *last_slot < status.chosen)?;
        let mut new = status.messages.saturating_sub(messages);
        let back = if new > MAX_MESSAGES_PER_FRAME {
            0
        } else {
            MAX_MESSAGES_PER_FRAME
        };
        let first = slot.next().max(Slot(status.chosen.0.saturating_sub(back)));
        let server = self.servers.get_mut(&node.name)?;
        let (values, _) = server.observer.as_mut()?.slots(first).ok()?;
        let (mut view, now_us) = (lock(&dashboard.view), dashboard.now_us());
        for (slot, value) in (first.0..=status.chosen.0).zip(&values) {
            for command in value
                .commands()
                .iter()
                .take(MAX_MESSAGES_PER_FRAME as usize)
            {
                if command.client == self.me {
                    new = new.saturating_sub(1);
                    continue;
                }
                let response = Some((Outcome::Ok, describe_stored(slot)));
                view.list_op(
                    now_us,
                    (command.client.0, command.seq),
                    &command.name,
                    &command.text,
                    response,
                );
            }
        }
        view.activity.asked += new;
        view.activity.ok += new;
        (self.last_slot, self.messages) = (Some(status.chosen), Some(status.messages));
        Some(())
    }
}

impl ClusterSource for ChatSource {
    fn poll(
        &mut self,
        dashboard: &Arc<DashboardState>,
        requests: Vec<PageRequest>,
    ) -> Result<Vec<ManualFault>, Failure> {
        // Messages from a preceding run are already shown.
        let displayed = || {
            lock(&dashboard.view)
                .nodes
                .iter()
                .filter_map(|node| node.chosen)
                .max()
        };
        self.last_slot
            .get_or_insert_with(|| Slot(displayed().unwrap_or(0)));
        let nodes = self
            .clusters
            .read(&self.cluster.name)?
            .map(|now| now.nodes)
            .unwrap_or_default();
        let statuses = nodes
            .iter()
            .filter_map(|node| Some((node, self.poll_node(dashboard, node)?)));
        let statuses: Vec<(&RunningNode, ServerStatus)> = statuses.collect();
        if let Some((node, status)) = statuses.iter().max_by_key(|(_, status)| status.chosen) {
            self.read_chat(dashboard, node, status);
        }
        let mut view = lock(&dashboard.view);
        for displayed in &mut view.nodes {
            let is_mine = self.client.is_some() && displayed.name == self.name;
            if !is_mine && nodes.iter().all(|node| node.name != displayed.name) {
                displayed.state = None;
            }
        }
        for (node, status) in &statuses {
            for client in status
                .clients
                .iter()
                .filter(|client| client.client != self.me)
            {
                view.set_node(&client.name, Role::Client, "up").at = Some(node.name.clone());
            }
        }
        let is_waiting = self.client.is_some() && view.node(&self.name).waiting > 0;
        view.has_client = self.next_send_at.is_some();
        drop(view);
        for request in requests {
            match request {
                PageRequest::Say(text) => self.send_message(dashboard, text)?,
                PageRequest::Client(is_wanted) => self.next_send_at = is_wanted.then(monotonic),
                PageRequest::Do { .. } | PageRequest::Plan => {}
            }
        }
        if self.next_send_at.is_some_and(|at| at <= monotonic()) && !is_waiting {
            self.next_send_at = Some(monotonic() + SEND_INTERVAL);
            self.sent_count += 1;
            self.send_message(dashboard, format!("message {}", self.sent_count))?;
        }
        let cluster = AnyCluster::Chat(Box::new(self.cluster.clone()));
        let mut supervisor = Connection::open(&self.clusters, &cluster, &Interrupt::default())?;
        Ok(supervisor.status()?.faults)
    }

    fn has_stopped(&self) -> bool {
        !self.cluster.is_up()
    }
}

impl ServerMonitor {
    fn read_events(&mut self, dashboard: &DashboardState, name: &str) {
        let mut events: Vec<NodeEvent> = Vec::new();
        if let Some(tail) = &mut self.events {
            // Ignore read errors: they only leave a gap in the dashboard's event log.
            let _ = tail.read(|line| events.extend(serde_json::from_slice(line).ok()));
        }
        let mut view = lock(&dashboard.view);
        for NodeEvent { at_us, event } in events {
            view.apply_event(
                dashboard.time_us(Duration::from_micros(at_us)),
                name,
                &event,
            );
        }
    }

    /// Queries the server's status and sent-message counters.
    fn query(
        &mut self,
        dashboard: &DashboardState,
        node: &RunningNode,
        key: ClusterKey,
    ) -> Option<ServerStatus> {
        let connect = || StatusClient::connect(node.address?, key, RESPONSE_TIMEOUT).ok();
        let mut observer = self.observer.take().or_else(connect)?;
        let status = observer.status().ok()?;
        let Ok(sent) = observer.sent() else {
            return Some(status);
        };
        let mut view = lock(&dashboard.view);
        for (&(to, kind), count) in &sent {
            let Some(before) = &self.sent else { break };
            let new = count.saturating_sub(before.get(&(to, kind)).copied().unwrap_or(0));
            let kind_name = format!("{kind:?}").to_lowercase();
            if new > 0
                && let Some(message_view) =
                    view.count_messages(&node.name, &to.to_string(), &kind_name, new)
            {
                message_view.is_quiet =
                    matches!(kind, MessageKind::Heartbeat | MessageKind::Control);
            }
        }
        self.sent = Some(sent);
        self.observer = Some(observer);
        Some(status)
    }
}
