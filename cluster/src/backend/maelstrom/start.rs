//! Starts Maelstrom nodes and sends them `init` and `topology`.

use std::path::Path;
use std::time::Duration;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::schedule;
use paxosctl_engine::system::{MaelstromConfig, MaelstromWorkload};
use paxosctl_engine::under_test::MessageCounts;
use paxosctl_text as text;
use serde_json::{Value as Json, json};

use super::clients::Clients;
use super::journal::Journal;
use super::malformed::MalformedResponses;
use super::message::Message;
use super::network::{Network, RoutedMessage};
use super::node::Node;
use super::program::argv;
use super::services::Services;
use super::{MaelstromBackend, POLL_INTERVAL};
use crate::program::backend::common::final_read_ops::FinalReadOps;
use crate::program::backend::external::{StartError, count_loads};
use crate::program::clock::monotonic;
use crate::program::interrupt::Interrupt;
use crate::program::link_counters::LinkCounters;
use crate::program::process::wait::ProcessMonitor;
use crate::program::state::MESSAGES_FILE;

/// Time allowed for responding to `init` once the node has read it, as in Maelstrom.
const INIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time allowed for reading `init`: interpreters and virtual machines take seconds to start.
const INIT_READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time for which messages from other nodes are held while `init` is pending.
const INIT_HOLD_TIME: Duration = Duration::from_secs(5);
/// Part of the plan's settle time reserved for the run loop to notice the end.
const SETTLE_MARGIN: Duration = Duration::from_millis(500);

impl MaelstromBackend {
    /// Starts the nodes of a plan in `dir`, and returns when all are initialized.
    ///
    /// # Errors
    /// The program cannot be run, or does not respond correctly. Everything that was started is killed.
    pub fn start(
        plan: &Plan,
        config: &MaelstromConfig,
        dir: &Path,
        seed: u64,
        interrupt: Interrupt,
    ) -> Result<MaelstromBackend, StartError> {
        let argv = argv(plan.system.description())?;
        let names = plan.servers();
        let nodes = names.iter();
        let nodes = nodes.map(|name| Node::new(name, argv.clone(), dir));
        let settled_by = schedule::timeline(plan).ends_at + plan.settle;
        let mut started = MaelstromBackend {
            cpu: Default::default(),
            config: config.clone(),
            nodes: nodes.collect::<Result<_, _>>()?,
            last_exits: vec![None; names.len()],
            names,
            network: Network::new(config, seed, Journal::new(&dir.join(MESSAGES_FILE))),
            services: Services::new(seed),
            clients: Clients::new(config),
            loads: count_loads(plan),
            reads: FinalReadOps::new(config.workload.model()),
            interrupt,
            inbox: Vec::new(),
            ready: None,
            skipped: Duration::ZERO,
            skips_time: config.fast,
            settle_deadline: settled_by.saturating_sub(SETTLE_MARGIN),
            final_polls: None,
            settling: None,
            control_responses: Vec::new(),
            generation: 0,
            hits: LinkCounters::default(),
            hits_counted_at: Duration::ZERO,
            messages: MessageCounts {
                from_server_to_server: Some(0),
                ..MessageCounts::default()
            },
            malformed: MalformedResponses::default(),
            failed: None,
        };
        for node in &mut started.nodes {
            node.start()?;
        }
        let all: Vec<usize> = (0..started.nodes.len()).collect();
        started.initialize(&all)?;
        for (index, client) in plan.cluster.clients.iter().enumerate() {
            let own = plan.cluster.own_servers.get(client);
            let own = own.map_or(index, |own| usize::from(own.0) - 1);
            started.join(client, own % all.len());
        }
        let now = started.clock();
        started.ready = Some(now);
        started.network.journal.begin(now);
        Ok(started)
    }

    /// Sends `init` to newly started nodes and, for the broadcast workload, `topology`. Returns when they have
    /// responded.
    pub(super) fn initialize(&mut self, indexes: &[usize]) -> Result<(), StartError> {
        let ids = self.names.clone();
        self.request_all(
            indexes,
            &|node| json!({"type": "init", "node_id": node, "node_ids": ids}),
        )?;
        if self.config.workload == MaelstromWorkload::Broadcast {
            let neighbours = self.config.topology.neighbours(self.names.len());
            let named = |indexes: &Vec<usize>| -> Json {
                let names = indexes.iter().map(|&index| ids[index].clone());
                names.collect()
            };
            let all = ids.iter().zip(&neighbours);
            let topology: serde_json::Map<String, Json> = all
                .map(|(name, indexes)| (name.clone(), named(indexes)))
                .collect();
            self.request_all(
                indexes,
                &|_| json!({"type": "topology", "topology": topology}),
            )?;
        }
        for &index in indexes {
            self.nodes[index].mark_ready();
        }
        Ok(())
    }

    /// Sends each of these nodes a request and waits for the responses.
    fn request_all(
        &mut self,
        indexes: &[usize],
        body: &dyn Fn(&str) -> Json,
    ) -> Result<(), StartError> {
        let address = self.clients.new_address();
        let sent_at = monotonic();
        let mut deadline = sent_at + INIT_TIMEOUT;
        let mut request_type = String::new();
        for &index in indexes {
            let node = self.names[index].clone();
            let mut body = body(&node);
            body["msg_id"] = 1.into();
            request_type = body["type"].as_str().unwrap_or_default().to_owned();
            let message = Message::new(&address, &node, &body);
            self.send(RoutedMessage::new(&address, &node, message), self.clock());
        }
        let mut silent: Vec<usize> = indexes.to_vec();
        loop {
            self.pump();
            for response in std::mem::take(&mut self.control_responses) {
                if response.dest != address {
                    continue;
                }
                if response.kind != format!("{request_type}_ok") {
                    let body_text = text::message(&response.body().to_string());
                    let index = self.node_index(&response.src).unwrap_or_default();
                    let reason =
                        format!("expected `{request_type}_ok`, but it replied {body_text}");
                    return Err(self.not_ready(index, &request_type, reason, Duration::ZERO));
                }
                if response.in_reply_to != Some(1) {
                    let index = self.node_index(&response.src).unwrap_or_default();
                    let reason =
                        "`in_reply_to` in its answer is not the `msg_id` of the request, 1";
                    return Err(self.not_ready(
                        index,
                        &request_type,
                        reason.into(),
                        Duration::ZERO,
                    ));
                }
                silent.retain(|&index| self.names[index] != response.src);
                if let Some(index) = self.node_index(&response.src) {
                    self.nodes[index].mark_initialized();
                }
            }
            if let Some(reason) = &self.failed {
                return Err(StartError::Description(reason.clone()));
            }
            let down = silent.iter().find(|&&index| !self.nodes[index].is_up());
            if let Some(&index) = down {
                return Err(StartError::Ended {
                    help: None,
                    node: self.names[index].clone(),
                    status: self.last_exit(index),
                    last_lines: self.nodes[index].last_stderr(),
                });
            }
            let Some(&first) = silent.first() else {
                return Ok(());
            };
            // A silent node may be waiting for messages from other nodes.
            if monotonic() >= sent_at + INIT_HOLD_TIME {
                silent
                    .iter()
                    .for_each(|&index| self.nodes[index].mark_initialized());
            }
            if let Some(signal) = self.interrupt.signal() {
                return Err(StartError::Interrupted { signal });
            }
            let now = monotonic();
            let is_starting = |index: &usize| !self.nodes[*index].has_read_all();
            if silent.iter().any(is_starting) {
                deadline = (now + INIT_TIMEOUT).min(sent_at + INIT_READ_TIMEOUT);
            }
            if now >= deadline {
                let (reason, within) = match is_starting(&first) {
                    true => (
                        "it has not yet read the message from its standard input".to_owned(),
                        INIT_READ_TIMEOUT,
                    ),
                    false => (no_response_hint(&request_type), INIT_TIMEOUT),
                };
                return Err(self.not_ready(first, &request_type, reason, within));
            }
            self.wait(POLL_INTERVAL);
        }
    }

    fn not_ready(
        &self,
        index: usize,
        request_type: &str,
        reason: String,
        within: Duration,
    ) -> StartError {
        StartError::NotReady {
            what: format!("{} did not answer `{request_type}`", self.names[index]),
            why: reason,
            within,
            last_lines: self.nodes[index].last_stderr(),
        }
    }
}

/// A hint for a node that read a request and did not respond.
fn no_response_hint(request_type: &str) -> String {
    match request_type {
        "init" => {
            "it must reply with `init_ok` (one JSON object and a newline) and flush its output"
                .to_owned()
        }
        // The node has already shown that it can write messages.
        _ => format!(
            "it must reply with `{request_type}_ok`, just as it replied to `init` with `init_ok`"
        ),
    }
}
