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
use crate::backend::common::final_read_ops::FinalReadOps;
use crate::backend::external::{StartError, count_loads};
use crate::clock::monotonic;
use crate::interrupt::Interrupt;
use crate::link_counters::LinkCounters;
use crate::process::wait::ProcessMonitor;
use crate::state::MESSAGES_FILE;

/// Time allowed for responding to `init` once the node has read it, as in Maelstrom.
const INIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time allowed for reading `init`: interpreters and virtual machines take seconds to start.
const INIT_READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time for which messages from other nodes are held while `init` is pending.
const INIT_HOLD_TIME: Duration = Duration::from_secs(5);
/// Part of the plan's settle time reserved for the run loop to notice the end.
const SETTLE_MARGIN: Duration = Duration::from_millis(500);

/// The requests that initialize newly started nodes: `init` and, for the broadcast workload, `topology`.
#[derive(Debug)]
pub(super) struct Handshake {
    indexes: Vec<usize>,
    /// The type of the current request, and the address from which it was sent.
    request_type: &'static str,
    address: String,
    sent_at: Duration,
    deadline: Duration,
    silent: Vec<usize>,
}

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
            jobs: Default::default(),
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
        let mut handshake = started.send_requests(all.clone(), "init");
        while !started.advance_handshake(&mut handshake)? {
            started.wait(POLL_INTERVAL);
        }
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

    /// Sends each of these nodes `init` or `topology`.
    pub(super) fn send_requests(
        &mut self,
        indexes: Vec<usize>,
        request_type: &'static str,
    ) -> Handshake {
        let (address, sent_at) = (self.clients.new_address(), monotonic());
        for &index in &indexes {
            let node = self.names[index].clone();
            let mut body = match request_type {
                "init" => json!({"type": request_type, "node_id": node, "node_ids": self.names}),
                _ => json!({"type": request_type, "topology": self.topology()}),
            };
            body["msg_id"] = 1.into();
            let message = Message::new(&address, &node, &body);
            self.send(RoutedMessage::new(&address, &node, message), self.clock());
        }
        self.pump();
        Handshake {
            silent: indexes.clone(),
            indexes,
            request_type,
            address,
            sent_at,
            deadline: sent_at + INIT_TIMEOUT,
        }
    }

    fn topology(&self) -> serde_json::Map<String, Json> {
        let neighbours = self.config.topology.neighbours(self.names.len());
        let named = |indexes: Vec<usize>| {
            indexes
                .into_iter()
                .map(|index| self.names[index].clone())
                .collect()
        };
        let all = self.names.iter().cloned().zip(neighbours);
        all.map(|(name, indexes)| (name, named(indexes))).collect()
    }

    /// Processes the responses so far. Returns whether the nodes are ready.
    pub(super) fn advance_handshake(
        &mut self,
        handshake: &mut Handshake,
    ) -> Result<bool, StartError> {
        if !self.collect_responses(handshake)? {
            return Ok(false);
        }
        if handshake.request_type == "init" && self.config.workload == MaelstromWorkload::Broadcast
        {
            *handshake = self.send_requests(handshake.indexes.clone(), "topology");
            return Ok(false);
        }
        for &index in &handshake.indexes {
            self.nodes[index].mark_ready();
        }
        Ok(true)
    }

    /// Returns whether all nodes have responded to the current request.
    fn collect_responses(&mut self, handshake: &mut Handshake) -> Result<bool, StartError> {
        let Handshake {
            request_type,
            sent_at,
            ..
        } = *handshake;
        let silent = &mut handshake.silent;
        let responses = self
            .control_responses
            .extract_if(.., |response| response.dest == handshake.address);
        for response in Vec::from_iter(responses) {
            let index = self.node_index(&response.src).unwrap_or_default();
            if response.kind != format!("{request_type}_ok") {
                let body_text = text::message(&response.body().to_string());
                let reason = format!("expected `{request_type}_ok`, but it replied {body_text}");
                return Err(self.not_ready(index, request_type, reason, Duration::ZERO));
            }
            if response.in_reply_to != Some(1) {
                let reason = "`in_reply_to` in its answer is not the `msg_id` of the request, 1";
                return Err(self.not_ready(index, request_type, reason.into(), Duration::ZERO));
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
            return Ok(true);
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
            handshake.deadline = (now + INIT_TIMEOUT).min(sent_at + INIT_READ_TIMEOUT);
        }
        if now < handshake.deadline {
            return Ok(false);
        }
        let (reason, within) = if is_starting(&first) {
            let reason = "it has not yet read the message from its standard input";
            (reason.to_owned(), INIT_READ_TIMEOUT)
        } else {
            (no_response_hint(request_type), INIT_TIMEOUT)
        };
        Err(self.not_ready(first, request_type, reason, within))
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
