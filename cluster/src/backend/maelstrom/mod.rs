//! Backend for programs written for Maelstrom. Each node is a process that reads and writes one JSON message per line;
//! the network, its services and the clients are simulated here.
//!
//! Everything runs on the run loop's thread, which waits for nodes in [`MaelstromBackend::wait`].

mod actions;
mod clients;
mod expected_state;
mod journal;
mod malformed;
mod message;
mod network;
mod node;
mod program;
mod protocol;
mod reaper;
mod services;
mod settle;
mod start;
mod task;
mod time_skip;

pub use reaper::guard_node;

use std::collections::VecDeque;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::time::TimeSpec;
use paxosctl_engine::crash_report::raised_error;
use paxosctl_engine::plan::Load;
use paxosctl_engine::run::TimeLimit;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{Circumstances, CpuWait};
use paxosctl_engine::system::{LogKind, MaelstromConfig};
use paxosctl_engine::under_test::{
    Action, Backend, BackendError, Delivery, JobId, JobTable, MessageCounts, NodeChange,
    Observation, Op,
};
use paxosctl_engine::workload::{ModelExt, OpGenerator, Operation, Readback};
use paxosctl_text as text;

use crate::backend::common::final_read_ops::FinalReadOps;
use crate::backend::common::load::{OpSource, RunningLoad};
use crate::interrupt::Interrupt;
use crate::link_counters::LinkCounters;
use crate::process::cpu_wait::CpuMonitor;
use crate::process::wait::ProcessMonitor;
use clients::Clients;
use malformed::MalformedResponses;
use message::Message;
use network::{Network, RoutedMessage};
use node::{MessageOrigin, Node};
use services::Services;
use settle::ConvergenceProbe;
use task::Task;
use time_skip::IDLE_POLL_INTERVAL;

/// Polling interval for state changes that raise no event.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Interval for collecting the message counts of link faults.
const HIT_COUNT_INTERVAL: Duration = Duration::from_millis(500);
/// Name of the client that does the final reads.
const READER: &str = "reader";
/// Number of characters quoted from an invalid line.
const MAX_LINE_CHARS: usize = 200;

/// A running Maelstrom system. Dropping it kills all its processes.
#[derive(Debug)]
pub struct MaelstromBackend {
    config: MaelstromConfig,
    nodes: Vec<Node>,
    names: Vec<String>,
    /// Each node's last exit status.
    last_exits: Vec<Option<String>>,
    jobs: JobTable<actions::Job>,
    network: Network,
    services: Services,
    clients: Clients,
    loads: u64,
    reads: FinalReadOps,
    interrupt: Interrupt,
    inbox: Vec<Observation>,
    cpu: CpuMonitor,
    /// The run's start time, on [`MaelstromBackend::clock`].
    ready: Option<Duration>,
    /// Offset of that clock from the monotonic clock.
    skipped: Duration,
    /// Whether idle time is still skipped.
    skips_time: bool,
    /// Deadline for the nodes to converge after healing, relative to the run's start.
    settle_deadline: Duration,
    /// The time limit of the final polls, once they have begun.
    final_polls: Option<TimeLimit>,
    settling: Option<ConvergenceProbe>,
    /// Responses to the harness's own requests, such as `init`.
    control_responses: Vec<Message>,
    /// Generation of the active link rules.
    generation: u64,
    hits: LinkCounters,
    hits_counted_at: Duration,
    messages: MessageCounts,
    malformed: MalformedResponses,
    /// Reason that the run cannot continue.
    failed: Option<String>,
}

impl MaelstromBackend {
    fn now_us(&self) -> u64 {
        micros(self.now())
    }

    fn sample_cpu(&mut self) {
        let running = self.nodes.iter().filter(|node| node.is_up());
        let roots: Vec<u32> = running.map(Node::pid).filter(|pid| *pid != 0).collect();
        self.cpu.sample(self.now(), &roots, None);
    }

    fn node_index(&self, name: &str) -> Option<usize> {
        self.names.iter().position(|known| known == name)
    }

    /// Collects all pending events, and advances the clients and the network.
    fn pump(&mut self) {
        for index in 0..self.nodes.len() {
            let mut lines = Vec::new();
            self.nodes[index].read(|line| lines.push(line));
            for line in lines {
                self.handle_line(index, line);
            }
            self.poll_exit(index);
        }
        let now = self.clock();
        if let Some(since) = self.ready {
            if let Some(limit) = self.final_polls {
                let deadline = limit.deadline(self.cpu.waits(), self.now());
                self.clients.poll_until(since + deadline);
            }
            let nodes = self.nodes.iter().enumerate();
            for (index, _) in nodes.filter(|(_, node)| !node.is_ready) {
                self.clients.extend_deadlines(index, now);
            }
            let raised = |index: usize| raised_error(&self.nodes[index].last_stderr());
            let times = (now, since);
            let inbox = &mut self.inbox;
            let outgoing = self.clients.advance(times, &self.names, &raised, inbox);
            for routed in outgoing {
                self.send(routed, now);
            }
            self.poll_loads(now);
        }
        self.settle(now);
        self.deliver();
        if self.generation > 0 && now >= self.hits_counted_at + HIT_COUNT_INTERVAL {
            self.count_hits();
        }
        for node in &mut self.nodes {
            node.flush();
        }
        self.log_errors();
    }

    /// Handles a line from a node's stdout.
    fn handle_line(&mut self, index: usize, line: Vec<u8>) {
        if line.iter().all(u8::is_ascii_whitespace) {
            return;
        }
        let name = self.names[index].clone();
        let excerpt = || {
            let line = String::from_utf8_lossy(&line);
            text::truncate(&text::message(&line), MAX_LINE_CHARS)
        };
        let message = match Message::parse(&line) {
            Ok(message) => message,
            Err(reason) => {
                let reason = format!(
                    "{name} wrote a line to standard output that is not a message ({reason}): \
                     {}\nStandard output is only for messages, one JSON object per line; write logs \
                     to standard error.",
                    excerpt()
                );
                return self.fail(index, &reason);
            }
        };
        let is_known = |end: &str| {
            self.node_index(end).is_some()
                || services::NAMES.contains(&end)
                // A node may respond to a client that has already left.
                || end.starts_with('c')
        };
        // A node may forward another node's or a client's request, as Raft followers do to their leader.
        if !is_known(&message.src) {
            let src = text::message(&message.src);
            let reason = format!(
                "{name} sent a message whose `src` is `{src}`: {}",
                excerpt()
            );
            return self.fail(index, &reason);
        }
        if !is_known(&message.dest) {
            let dest = text::message(&message.dest);
            let reason = format!(
                "{name} sent a message to `{dest}`, which does not exist: {}",
                excerpt()
            );
            return self.fail(index, &reason);
        }
        if message.in_reply_to.is_none() {
            self.nodes[index].has_sent_request = true;
        }
        let is_missent = || message.dest == name || self.clients.is_unknown_client(&message.dest);
        if message.in_reply_to.is_some() && is_missent() && !self.is_probe(&message) {
            self.clients.record_misaddressed((index, &name), &message);
        }
        let to = self
            .clients
            .client_name(&message.dest)
            .unwrap_or(&message.dest);
        let to = to.to_owned();
        let mut routed = RoutedMessage::new(&name, &to, message);
        routed.is_forwarded = routed.message.src != name;
        self.send(routed, self.clock());
    }

    /// Aborts the run, quoting the stderr of the node that caused it.
    fn fail(&mut self, index: usize, reason: &str) {
        if self.failed.is_none() {
            let stderr = self.nodes[index].last_stderr();
            let quoted = stderr
                .iter()
                .map(|line| format!("\n  | {}", text::message(line)));
            self.failed = Some(format!("{reason}{}", quoted.collect::<String>()));
        }
    }

    fn send(&mut self, routed: RoutedMessage, now: Duration) {
        let message = &routed.message;
        let sender = routed.sender();
        let of_client = [sender, &message.dest]
            .iter()
            .any(|end| end.starts_with('c'));
        let begins = ["init", "init_ok", "topology", "topology_ok"];
        if !begins.contains(&message.kind.as_str()) && !self.is_probe(message) {
            self.messages.count(&message.kind, of_client);
            let is_node = |end: &str| self.names.iter().any(|name| name == end);
            if let Some(count) = &mut self.messages.from_server_to_server
                && is_node(sender)
                && is_node(&message.dest)
            {
                *count += 1;
            }
        }
        self.log(LogKind::Sent, message);
        self.network.send(routed, !of_client, now);
    }

    /// Delivers all messages that are due.
    fn deliver(&mut self) {
        loop {
            let now = self.clock();
            let Some(routed) = self.network.deliver(now) else {
                return;
            };
            let origin = match routed.sender() {
                sender if self.clients.client_name(sender).is_some() => MessageOrigin::Client,
                sender
                    if self.node_index(sender).is_some() || services::NAMES.contains(&sender) =>
                {
                    MessageOrigin::Node {
                        is_response: routed.message.in_reply_to.is_some(),
                    }
                }
                _ => MessageOrigin::Network,
            };
            let message = routed.message;
            self.log(LogKind::Received, &message);
            if let Some(index) = self.node_index(&message.dest) {
                self.nodes[index].enqueue(&message.line, origin);
            } else if services::NAMES.contains(&message.dest.as_str()) {
                let body = self
                    .services
                    .handle(&message.dest, &message.src, &message.body());
                let response = Message::new(&message.dest, &message.src, &body);
                self.send(
                    RoutedMessage::new(&message.dest, &message.src, response),
                    now,
                );
            } else if self.clients.client_name(&message.dest).is_some() {
                let at_us = self.now_us();
                let known = self.inbox.len();
                self.clients.receive(&message, at_us, &mut self.inbox);
                self.malformed.annotate(&message, &mut self.inbox[known..]);
            } else {
                self.control_responses.push(message);
            }
        }
    }

    /// Logs a message if that kind of logging is enabled.
    fn log(&mut self, kind: LogKind, message: &Message) {
        if self.config.log.contains(&kind) {
            let label = match kind {
                LogKind::Received => "received",
                _ => "sent",
            };
            let line = String::from_utf8_lossy(&message.line);
            let line = format!("{label} {}", text::sanitize(line.trim_end()));
            self.inbox.push(Observation::Logged(line));
        }
    }

    /// Logs the nodes' new stderr lines if that is enabled.
    fn log_errors(&mut self) {
        if self.config.log.contains(&LogKind::Stderr) {
            for (node, name) in self.nodes.iter_mut().zip(&self.names) {
                let lines = node.new_stderr().into_iter();
                let lines = lines.map(|line| format!("{name}: {}", text::sanitize(&line)));
                self.inbox.extend(lines.map(Observation::Logged));
            }
        }
    }

    fn poll_loads(&mut self, now: Duration) {
        for client in &mut self.clients.all {
            if let Task::Plan(source) = &mut client.task
                && source.is_just_done(now)
            {
                let name = client.name.clone();
                self.inbox.push(Observation::LoadDone { name });
            }
        }
        if self.clients.has_read_all(READER, now) {
            let at_us = self.now_us();
            self.clients.leave(READER, at_us, &mut self.inbox);
            self.inbox.push(Observation::AllRead);
        }
    }

    fn count_hits(&mut self) {
        self.hits_counted_at = self.clock();
        let news = self.hits.deltas(self.network.hits(), self.now_us());
        self.inbox.extend(news.into_iter().map(Observation::Hits));
    }

    fn start_load(&mut self, name: &str, load: &Load) {
        let index = name.trim_start_matches("load").parse::<u64>().unwrap_or(1) - 1;
        let Some(work) = &load.work else { return };
        let index = (index, self.loads);
        let draws = OpGenerator::for_maelstrom(&self.config, work, load.seed, index);
        let generated = RunningLoad::with_generator(load, draws, self.clock());
        let task = Task::Plan(OpSource::Load(Box::new(generated)));
        let count = self.nodes.len();
        let nodes = (0..load.clients as usize).map(|session| session % count);
        self.clients.join(name, task, nodes);
    }

    /// Adds a named client of the plan, bound to one node.
    fn join(&mut self, name: &str, node: usize) {
        let task = Task::Plan(OpSource::Single(Default::default()));
        self.clients.join(name, task, std::iter::once(node));
    }

    /// Starts the final reads, through every running node.
    fn begin_final_reads(&mut self) {
        let indexes = self.running_nodes();
        let now = self.clock();
        let last = |all: VecDeque<Operation>| Clients::final_reads(&all, indexes.len(), now);
        let task = match self.config.workload.model().spec().readback {
            Readback::Key | Readback::Collection | Readback::Sum => last(self.reads.all()),
            Readback::Partition => {
                self.final_polls = Some(TimeLimit {
                    from: self.now(),
                    length: clients::FINAL_POLL_TIMEOUT,
                });
                Task::FinalPolls(self.clock() + clients::FINAL_POLL_TIMEOUT)
            }
            _ => last(VecDeque::new()),
        };
        self.clients.join(READER, task, indexes.into_iter());
    }
}

impl ProcessMonitor for MaelstromBackend {
    fn wait(&mut self, timeout: Duration) {
        let now = self.clock();
        let due = [self.network.next_due(), self.clients.next_due(now)];
        let due = due.into_iter().flatten().min();
        let timeout = timeout.min(due.map_or(POLL_INTERVAL, |due| due.saturating_sub(now)));
        let timeout = timeout.min(self.next_probe(now)).min(POLL_INTERVAL);
        let readable = self.nodes.iter().flat_map(Node::readable);
        let writable = self.nodes.iter().flat_map(Node::writable);
        let mut fds: Vec<PollFd> = readable
            .map(|fd| PollFd::new(fd, PollFlags::POLLIN))
            .collect();
        fds.extend(writable.map(|fd| PollFd::new(fd, PollFlags::POLLOUT)));
        // A spurious wakeup is harmless.
        let _ = ppoll(&mut fds, Some(TimeSpec::from_duration(timeout)), None);
        drop(fds);
        self.pump();
    }
}

impl Backend for MaelstromBackend {
    fn world(&self) -> paxosctl_engine::under_test::ExecutionMode {
        crate::clock::execution_mode()
    }

    fn now(&self) -> Duration {
        self.ready
            .map_or(Duration::ZERO, |ready| self.clock().saturating_sub(ready))
    }

    fn apply(&mut self, action: &Action) -> Result<Vec<NodeChange>, BackendError> {
        self.execute(action)
    }

    fn begin_action(&mut self, action: &Action) -> Option<JobId> {
        let job = self.begin_job(action)?;
        Some(self.jobs.insert(job))
    }

    fn poll_action(&mut self, id: JobId) -> Option<Vec<NodeChange>> {
        let mut job = self.jobs.jobs.remove(&id)?;
        let change = self.poll_job(&mut job);
        if change.is_none() {
            self.jobs.jobs.insert(id, job);
        }
        change.map(|change| vec![change])
    }

    fn cancel_action(&mut self, id: JobId) {
        self.jobs.jobs.remove(&id);
    }

    fn submit(&mut self, op: Op) {
        match op {
            Op::Join { client } => {
                let node = self.clients.all.len() % self.nodes.len();
                self.join(&client, node);
            }
            Op::Leave { client } => {
                let at_us = self.now_us();
                self.clients.leave(&client, at_us, &mut self.inbox);
            }
            Op::Do {
                id,
                client,
                operation,
            } => {
                if let Some(key) = &operation.key {
                    self.reads.record_key(key);
                }
                match self.clients.find(&client).map(|client| &mut client.task) {
                    Some(Task::Plan(OpSource::Single(waiting))) => {
                        waiting.push_back((id, operation))
                    }
                    _ => self.inbox.push(Observation::Refused { id }),
                }
            }
            Op::Load { name, load } => {
                if self.config.workload.model().has_keys() {
                    let keys = load.work.as_ref().map_or(10, |work| work.keys);
                    (0..keys).for_each(|key| self.reads.record_key(&key.into()));
                }
                self.start_load(&name, &load);
            }
            Op::EndLoad { name } => {
                let at_us = self.now_us();
                self.clients.leave(&name, at_us, &mut self.inbox);
                self.inbox.push(Observation::LoadDone { name });
            }
            Op::Settle => self.begin_settling(),
            Op::ReadLogs => {
                self.count_hits();
                let mut messages = self.messages.clone();
                messages.at_us = self.now_us();
                self.inbox.push(Observation::Messages(messages));
                self.begin_final_reads();
            }
            // Only the chat has these operations.
            Op::Say { .. } | Op::Read { .. } => {}
        }
    }

    fn poll(&mut self, until: Duration, _: Delivery, observed: &mut Vec<Observation>) {
        self.pump();
        while self.inbox.is_empty() && !self.interrupt.is_set() && self.failed.is_none() {
            let now = self.now();
            if now >= until {
                break;
            }
            // A node may need real time to start or to stop.
            if !self.skips_time || !self.jobs.jobs.is_empty() {
                self.wait(until - now);
            } else if self.jump(until - now) {
                self.pump();
            } else {
                self.wait(IDLE_POLL_INTERVAL);
            }
        }
        if self.cpu.is_due() {
            self.sample_cpu();
        }
        std::mem::swap(observed, &mut self.inbox);
    }

    fn circumstances(&mut self) -> Circumstances {
        self.sample_cpu();
        Circumstances {
            cpu_waits: self.cpu.waits().to_vec(),
            ..Circumstances::default()
        }
    }

    fn cpu_waits(&self) -> &[CpuWait] {
        self.cpu.waits()
    }

    fn failure(&self) -> Option<BackendError> {
        self.failed.clone().map(BackendError)
    }
}
