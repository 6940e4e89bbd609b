//! Simulated Maelstrom clients. They exist only in the network, and each session sends its requests to one node.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::time::Duration;

use paxosctl_engine::saved::history::micros;
use paxosctl_engine::system::{MaelstromConfig, MaelstromWorkload};
use paxosctl_engine::under_test::Observation;
use paxosctl_engine::workload::{Call, OpKind, Operation, Outcome, Return};
use serde_json::{Value as Json, json};

use super::expected_state::ExpectedState;
use super::malformed::StrayReasons;
use super::message::Message;
use super::network::RoutedMessage;
use super::protocol::{self, Completion};
use super::task::Task;
use crate::backend::common::load::{CompletedOp, OpSource};

/// Time after which an operation without a response is indeterminate, as in Maelstrom. Clients of `lin-kv` instead wait
/// for a multiple of the latency, with a minimum.
const OP_TIMEOUT: Duration = Duration::from_secs(5);
const LIN_KV_LATENCY_FACTOR: u32 = 10;
const MIN_LIN_KV_TIMEOUT: Duration = Duration::from_secs(1);
/// First ID of generated operations, which the plan does not list.
const FIRST_ID: u64 = 1 << 32;
/// Retry delay and overall timeout for a final read that fails: there may be no leader yet.
const READ_RETRY_DELAY: Duration = Duration::from_millis(500);
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Time allowed for the final polls to return every acknowledged message, and the interval between those polls.
pub const FINAL_POLL_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// After this many polls a client fetches the committed offsets, like a new consumer.
const POLLS_PER_RESUME: u64 = 10;

/// A named client of the plan, a load, or the client of the final reads.
#[derive(Debug)]
pub struct Client {
    pub name: String,
    pub task: Task,
    sessions: Vec<Session>,
}

/// Runs one operation at a time against one node.
#[derive(Debug)]
struct Session {
    /// Index of the session's node.
    node: usize,
    /// The session's network address. It gets a new one after an indeterminate operation.
    address: Option<String>,
    process: u64,
    /// `msg_id` of the first request from this address, and of the latest.
    first_id: u64,
    msg_id: u64,
    open: Option<PendingOp>,
    /// The next offset to poll in each log.
    offsets: BTreeMap<String, i64>,
    /// For logs: the offsets to commit, and the number of polls since the committed offsets were fetched.
    commits: Option<Json>,
    polls: u64,
    /// Time of the next final read or poll.
    retry_at: Duration,
}

#[derive(Debug)]
struct PendingOp {
    id: u64,
    operation: Operation,
    /// The node that it was sent to.
    server: String,
    /// The type of the request.
    request_type: String,
    at: Duration,
    deadline: Duration,
    /// Description of a message received meanwhile that matches no request.
    stray: Option<String>,
}

/// All clients, and their shared ID counters.
#[derive(Debug)]
pub struct Clients {
    workload: MaelstromWorkload,
    /// Timeout of an operation.
    timeout: Duration,
    /// Time of the last call to [`Clients::advance`].
    now: Duration,
    pub all: Vec<Client>,
    /// The client and session that own each address.
    by_address: HashMap<String, (String, usize)>,
    /// Every address that ever sent a request.
    used_addresses: HashSet<String>,
    strays: StrayReasons,
    next_address: u64,
    next_id: u64,
    next_process: u64,
    pub expected: ExpectedState,
    /// The logs that were sent to.
    logs: BTreeSet<String>,
}

impl Clients {
    pub fn new(config: &MaelstromConfig) -> Clients {
        let workload = config.workload;
        Clients {
            workload,
            timeout: match workload {
                MaelstromWorkload::LinKv => {
                    (config.latency * LIN_KV_LATENCY_FACTOR).max(MIN_LIN_KV_TIMEOUT)
                }
                _ => OP_TIMEOUT,
            },
            now: Duration::ZERO,
            all: Vec::new(),
            by_address: HashMap::new(),
            used_addresses: HashSet::new(),
            strays: StrayReasons::default(),
            next_address: 0,
            next_id: FIRST_ID,
            next_process: 0,
            expected: ExpectedState::default(),
            logs: BTreeSet::new(),
        }
    }

    /// Adds a client with one session for each of these node indexes.
    pub fn join(&mut self, name: &str, task: Task, nodes: impl Iterator<Item = usize>) {
        let session = |node| Session {
            node,
            address: None,
            process: 0,
            first_id: 0,
            msg_id: 0,
            open: None,
            offsets: BTreeMap::new(),
            commits: None,
            polls: 0,
            retry_at: Duration::ZERO,
        };
        self.all.push(Client {
            name: name.to_owned(),
            task,
            sessions: nodes.map(session).collect(),
        });
    }

    /// Removes a client. Its operations in flight become indeterminate.
    pub fn leave(&mut self, name: &str, at_us: u64, inbox: &mut Vec<Observation>) {
        if let Some(index) = self.all.iter().position(|client| client.name == name) {
            for session in 0..self.all[index].sessions.len() {
                let completion = Completion::indeterminate("the client left");
                self.complete(index, session, completion, None, at_us, inbox);
            }
            self.all.remove(index);
        }
        self.by_address.retain(|_, (client, _)| client != name);
    }

    /// Completes the operations in flight at a node that exited as indeterminate.
    pub fn abandon_node(&mut self, node: usize, at_us: u64, inbox: &mut Vec<Observation>) {
        for index in 0..self.all.len() {
            for session in 0..self.all[index].sessions.len() {
                if self.all[index].sessions[session].node == node {
                    let completion = Completion::indeterminate("the node exited");
                    self.complete(index, session, completion, None, at_us, inbox);
                }
            }
        }
    }

    pub fn find(&mut self, name: &str) -> Option<&mut Client> {
        self.all.iter_mut().find(|client| client.name == name)
    }

    /// Whether the named client has finished its final reads.
    pub fn has_read_all(&self, name: &str, now: Duration) -> bool {
        let mut all = self.all.iter();
        all.any(|client| client.name == name && client.has_read_all(now, &self.expected))
    }

    /// The task that runs these final reads at each of `nodes` nodes.
    pub fn final_reads(all: &VecDeque<Operation>, nodes: usize, now: Duration) -> Task {
        let left = || all.iter().map(|read| (read.clone(), 0)).collect();
        Task::FinalReads((0..nodes).map(|_| left()).collect(), now + READ_TIMEOUT)
    }

    /// Extends the deadlines of requests to a starting node, which gets them only when it is ready.
    pub fn extend_deadlines(&mut self, node: usize, now: Duration) {
        let sessions = self.all.iter_mut().flat_map(|client| &mut client.sessions);
        for session in sessions.filter(|session| session.node == node) {
            if let Some(open) = &mut session.open {
                let latest = (now + self.timeout).min(open.at + OP_TIMEOUT);
                open.deadline = open.deadline.max(latest);
            }
        }
    }

    /// Moves the end of the final polls.
    pub fn poll_until(&mut self, deadline: Duration) {
        for client in &mut self.all {
            if let Task::FinalPolls(until) = &mut client.task {
                *until = deadline;
            }
        }
    }

    /// Allocates an unused client address.
    pub fn new_address(&mut self) -> String {
        self.next_address += 1;
        format!("c{}", self.next_address)
    }

    /// The name of the client that has this address.
    pub fn client_name(&self, address: &str) -> Option<&str> {
        self.by_address
            .get(address)
            .map(|(client, _)| client.as_str())
    }

    /// Whether the address looks like a client's, but no client ever had it.
    pub fn is_unknown_client(&self, address: &str) -> bool {
        address.starts_with('c') && !self.used_addresses.contains(address)
    }

    /// Invokes due operations and expires those that timed out. `since` is the run's start; `raised` returns the last
    /// error that a node logged, by index.
    pub fn advance(
        &mut self,
        (now, since): (Duration, Duration),
        nodes: &[String],
        raised: &dyn Fn(usize) -> Option<String>,
        inbox: &mut Vec<Observation>,
    ) -> Vec<RoutedMessage> {
        self.now = now;
        let at_us = micros(now.saturating_sub(since));
        let mut outgoing = Vec::new();
        for index in 0..self.all.len() {
            for session in 0..self.all[index].sessions.len() {
                let state = &mut self.all[index].sessions[session];
                let node = state.node;
                if let Some(open) = state.open.as_mut().filter(|open| open.deadline <= now) {
                    let stray = open.stray.take();
                    let raised = || self.strays.raised(&nodes[node], || raised(node));
                    let reason = stray.or_else(raised);
                    let reason = reason.unwrap_or_else(|| "timed out".to_owned());
                    let completion = Completion::indeterminate(reason);
                    self.complete(index, session, completion, None, at_us, inbox);
                }
            }
            while let Some((session, id, operation)) = self.all[index].next(now, &self.expected) {
                outgoing.push(self.invoke(
                    index,
                    session,
                    id,
                    operation,
                    (now, at_us),
                    nodes,
                    inbox,
                ));
                outgoing.extend(self.offset_request(index, session, nodes));
            }
        }
        outgoing
    }

    #[expect(clippy::too_many_arguments, reason = "all of it is of one call")]
    fn invoke(
        &mut self,
        index: usize,
        number: usize,
        id: Option<u64>,
        mut operation: Operation,
        (now, at_us): (Duration, u64),
        nodes: &[String],
        inbox: &mut Vec<Observation>,
    ) -> RoutedMessage {
        if id.is_none() {
            protocol::fill_cas_expected(&mut operation);
        }
        let id = id.unwrap_or_else(|| {
            self.next_id += 1;
            self.next_id - 1
        });
        if self.all[index].sessions[number].address.is_none() {
            let address = self.new_address();
            let client = &mut self.all[index];
            self.used_addresses.insert(address.clone());
            self.by_address
                .insert(address.clone(), (client.name.clone(), number));
            let session = &mut client.sessions[number];
            session.address = Some(address);
            session.first_id = session.msg_id + 2;
            session.process = self.next_process;
            self.next_process += 1;
        }
        let client = &mut self.all[index];
        let session = &mut client.sessions[number];
        match (operation.function, &operation.key) {
            (OpKind::Send, Some(Json::String(log))) => drop(self.logs.insert(log.clone())),
            (OpKind::Poll, None) => {
                let from = |log: &String| session.offsets.get(log).copied().unwrap_or(0);
                let offsets = self.logs.iter().map(|log| (log.clone(), from(log).into()));
                operation.key = Some(Json::Object(offsets.collect()));
            }
            _ => {}
        }
        if operation.function == OpKind::Poll {
            session.retry_at = now + POLL_INTERVAL;
        }
        // The odd ID in between is for the session's offset requests.
        session.msg_id += 2;
        let mut body = protocol::request(self.workload, &operation);
        body["msg_id"] = session.msg_id.into();
        inbox.push(Observation::Call(Call {
            at_us,
            id,
            client: client.name.clone(),
            process: session.process,
            operation: operation.clone(),
        }));
        session.open = Some(PendingOp {
            id,
            operation,
            server: nodes[session.node].clone(),
            request_type: body["type"].as_str().unwrap_or_default().to_owned(),
            at: now,
            deadline: now + self.timeout,
            stray: None,
        });
        let node = &nodes[session.node];
        let address = session.address.as_deref().unwrap_or_default();
        RoutedMessage::new(&client.name, node, Message::new(address, node, &body))
    }

    /// A log client's extra request, whose response it does not wait for: it commits its offsets, and now and then
    /// fetches the committed ones.
    fn offset_request(
        &mut self,
        index: usize,
        number: usize,
        nodes: &[String],
    ) -> Option<RoutedMessage> {
        let client = &mut self.all[index];
        // The final polls read everything, whatever others have committed.
        let Task::Plan(_) = client.task else {
            return None;
        };
        let session = &mut client.sessions[number];
        let node = &nodes[session.node];
        let mut body = match session.commits.take() {
            Some(offsets) => json!({"type": "commit_offsets", "offsets": offsets}),
            None if session.polls >= POLLS_PER_RESUME => {
                session.polls = 0;
                json!({"type": "list_committed_offsets", "keys": self.logs})
            }
            None => return None,
        };
        body["msg_id"] = (session.msg_id + 1).into();
        let address = session.address.as_deref()?;
        Some(RoutedMessage::new(
            &client.name,
            node,
            Message::new(address, node, &body),
        ))
    }

    /// Handles a response that a node sent to a non-client. If a session waits for exactly that response, it was
    /// misaddressed.
    pub fn record_misaddressed(&mut self, (node, name): (usize, &str), message: &Message) {
        let sessions = self.all.iter_mut().flat_map(|client| &mut client.sessions);
        for session in sessions.filter(|session| session.node == node) {
            let (Some(open), Some(address)) = (&mut session.open, &session.address) else {
                continue;
            };
            let is_response = message.in_reply_to == Some(session.msg_id)
                && message.kind.strip_suffix("_ok") == Some(&open.request_type);
            if is_response && open.stray.is_none() {
                open.stray = Some(self.strays.misaddressed(name, message, address));
            }
        }
    }

    /// Handles a message to a client. A message that matches no open request is ignored.
    pub fn receive(&mut self, message: &Message, at_us: u64, inbox: &mut Vec<Observation>) {
        let Some((client, number)) = self.by_address.get(&message.dest).cloned() else {
            return;
        };
        let Some(index) = self.all.iter().position(|one| one.name == client) else {
            return;
        };
        let session = &mut self.all[index].sessions[number];
        if message.kind == "list_committed_offsets_ok" && session.open.is_none() {
            let body = message.body();
            for (log, offset) in body["offsets"].as_object().into_iter().flatten() {
                let next = offset.as_i64().map_or(0, |offset| offset + 1);
                session.offsets.insert(log.clone(), next);
            }
        }
        let Some(open) = &mut session.open else {
            return;
        };
        if message.in_reply_to != Some(session.msg_id) {
            // Log clients also send offset requests.
            let has_extra_requests = self.workload == MaelstromWorkload::Kafka;
            let was_requested = |id: u64| {
                let ids = session.first_id..=session.msg_id + 1;
                ids.contains(&id) && (id.is_multiple_of(2) || has_extra_requests)
            };
            if open.stray.is_none() && !message.in_reply_to.is_some_and(was_requested) {
                open.stray = Some(self.strays.unsolicited(message, session.msg_id));
            }
            return;
        }
        let completion = protocol::parse_response(
            self.workload,
            &open.operation,
            &open.request_type,
            &message.body(),
        );
        self.complete(
            index,
            number,
            completion,
            Some(message.src.clone()),
            at_us,
            inbox,
        );
    }

    fn complete(
        &mut self,
        index: usize,
        number: usize,
        completion: Completion,
        server: Option<String>,
        at_us: u64,
        inbox: &mut Vec<Observation>,
    ) {
        let client = &mut self.all[index];
        let session = &mut client.sessions[number];
        let Some(open) = session.open.take() else {
            return;
        };
        if completion.outcome == Outcome::Unknown
            && let Some(address) = session.address.take()
        {
            self.by_address.remove(&address);
        }
        if let (OpKind::Poll, Some(Json::Object(logs))) =
            (open.operation.function, &completion.value)
        {
            session.record_poll(logs);
        }
        self.expected.record(&open.operation, &completion);
        let server = server.or(Some(open.server));
        inbox.push(Observation::Return(Return {
            at_us,
            id: open.id,
            outcome: completion.outcome,
            value: completion.value.clone(),
            error: completion.error.clone(),
            server: server.clone(),
            session: None,
            failure: None,
        }));
        if let (Task::FinalReads(..), Outcome::Fail) = (&client.task, completion.outcome) {
            session.retry_at = self.now + READ_RETRY_DELAY;
        }
        let completed = CompletedOp {
            id: open.id,
            session: number as u32,
            process: number,
            operation: open.operation,
            outcome: completion.outcome,
            value: completion.value,
            error: completion.error,
            server,
            began_with: None,
            failure: None,
        };
        client.task.complete(&completed, self.now);
    }

    /// Time of the next due operation or timeout, unless a message arrives first.
    pub fn next_due(&self, now: Duration) -> Option<Duration> {
        let due = self.all.iter().flat_map(|client| {
            let open = client.sessions.iter().flat_map(|session| &session.open);
            let source = match &client.task {
                Task::Plan(source) => source.next_due(now),
                Task::FinalReads(left, _) => {
                    let sessions = client.sessions.iter().zip(left);
                    let waiting = sessions
                        .filter(|(session, left)| session.open.is_none() && !left.is_empty());
                    waiting.map(|(session, _)| session.retry_at).min()
                }
                Task::FinalPolls(_) => {
                    let polls = client.sessions.iter().filter(|session| {
                        session.open.is_none() && !self.expected.are_polled(&session.offsets)
                    });
                    polls.map(|session| session.retry_at).min()
                }
            };
            open.map(|open| open.deadline).chain(source)
        });
        due.min()
    }
}

impl Session {
    /// Advances the offsets past the polled messages, and queues their commit.
    fn record_poll(&mut self, logs: &serde_json::Map<String, Json>) {
        let mut commits = serde_json::Map::new();
        for (log, messages) in logs {
            let offsets = messages.as_array().into_iter().flatten();
            if let Some(last) = offsets.filter_map(|message| message[0].as_i64()).max() {
                self.offsets.insert(log.clone(), last + 1);
                commits.insert(log.clone(), last.into());
            }
        }
        self.polls += 1;
        self.commits = (!commits.is_empty()).then_some(Json::Object(commits));
    }
}

impl Client {
    fn next(
        &mut self,
        now: Duration,
        expected: &ExpectedState,
    ) -> Option<(usize, Option<u64>, Operation)> {
        let is_free = |session: &Session| session.open.is_none();
        match &mut self.task {
            // A load knows which of its sessions are free.
            Task::Plan(OpSource::Single(_)) if !is_free(&self.sessions[0]) => None,
            Task::Plan(source) => {
                let (session, id, operation) = source.next(now, |_| true)?;
                Some((session as usize, id, operation))
            }
            Task::FinalReads(left, _) => {
                let free = |(index, left): &(usize, &mut VecDeque<_>)| {
                    let session = &self.sessions[*index];
                    is_free(session) && session.retry_at <= now && !left.is_empty()
                };
                let (index, left) = left.iter_mut().enumerate().find(free)?;
                let (operation, _) = left.front()?;
                Some((index, None, operation.clone()))
            }
            Task::FinalPolls(until) => {
                let polls = |session: &Session| {
                    is_free(session)
                        && session.retry_at <= now
                        && !expected.are_polled(&session.offsets)
                };
                let index = self.sessions.iter().position(polls)?;
                let poll = Operation {
                    function: OpKind::Poll,
                    key: None,
                    value: None,
                };
                (now < *until).then_some((index, None, poll))
            }
        }
    }

    /// Whether the final reads are complete, or have given up.
    fn has_read_all(&self, now: Duration, expected: &ExpectedState) -> bool {
        let mut sessions = self.sessions.iter();
        sessions.all(|session| session.open.is_none())
            && match &self.task {
                Task::Plan(_) => false,
                Task::FinalReads(left, _) => left.iter().all(VecDeque::is_empty),
                Task::FinalPolls(until) => {
                    let mut sessions = self.sessions.iter();
                    now >= *until || sessions.all(|session| expected.are_polled(&session.offsets))
                }
            }
    }
}
