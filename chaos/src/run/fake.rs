//! Fake backend for tests of the run loop: virtual time, no protocol, deterministic responses.
//!
//! Every message is acknowledged 5 ms after it was sent, while a majority of the servers runs. When the leader fails,
//! the first running server leads 300 ms later. A restarted server catches up after 50 ms, unless a test sets another
//! delay.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_faults::host::HostFaultRule;
use paxosctl_node::event::{Event, NodeEvent};
use paxosctl_node::ids::{Ballot, ClientId, Slot};
use paxosctl_node::value::{Command, Value};

use crate::fault::{LogRegion, UnsyncedPolicy};
use crate::plan::Plan;
use crate::saved::history::micros;
use crate::under_test::{
    Action, Backend, BackendError, Delivery, Flipped, JobId, JobTable, LeaderStatus, LogSource,
    LostData, NodeChange, Observation, Op, ProbeBackend, ReplicaLog, ServerDisks, ServerQuery,
};

/// Time between two chosen messages of a backlog.
const BACKLOG_INTERVAL: Duration = Duration::from_millis(100);

const PROBE_TIME: Duration = Duration::from_millis(300);

pub struct FakeBackend {
    now: Duration,
    servers: Vec<String>,
    clients: Vec<String>,
    down: BTreeSet<String>,
    paused: BTreeSet<String>,
    /// Future observations, by time and sequence number.
    scheduled: BTreeMap<(Duration, u64), Observation>,
    order: u64,
    round: u64,
    leader: Option<String>,
    seqs: BTreeMap<String, u64>,
    log: Vec<Value>,
    generation: u64,
    host_rules: Vec<HostFaultRule>,
    /// Operations in the order of their arrival.
    pub ops: Vec<(Duration, Op)>,
    /// Duration of each action.
    pub apply_latency: Duration,
    /// Duration of a stop of s3 and of an operator action. With one, these and the probes are jobs.
    pub slow_job_time: Option<Duration>,
    /// The end of each job, with its action unless it is a probe.
    jobs: JobTable<(Duration, Option<Action>)>,
    /// Time from the start of a membership change to its completion.
    pub reconfig_latency: Duration,
    /// Zero-based indexes of the actions that fail.
    pub failing: BTreeSet<usize>,
    applied: usize,
    /// Time from which the backend reports a fatal failure.
    pub fails_at: Option<Duration>,
    /// Time that a restarted server takes to catch up.
    pub catch_up_time: Duration,
    /// Whether no message is ever acknowledged.
    pub never_acks: bool,
    /// Number of messages that a load sends at once. They are chosen 100 ms apart.
    pub backlog: u32,
    /// Name and start time of the load that sent the backlog.
    backlog_load: Option<(String, Duration)>,
    /// A server that never returns its log.
    pub unreadable: Option<ServerId>,
}

impl FakeBackend {
    pub fn new(plan: &Plan) -> FakeBackend {
        let mut fake = FakeBackend {
            now: Duration::ZERO,
            servers: plan.servers(),
            clients: plan.cluster.clients.clone(),
            down: BTreeSet::new(),
            paused: BTreeSet::new(),
            scheduled: BTreeMap::new(),
            order: 0,
            round: 0,
            leader: None,
            seqs: BTreeMap::new(),
            log: Vec::new(),
            generation: 0,
            host_rules: Vec::new(),
            ops: Vec::new(),
            apply_latency: Duration::ZERO,
            slow_job_time: None,
            jobs: JobTable::default(),
            reconfig_latency: Duration::ZERO,
            failing: BTreeSet::new(),
            applied: 0,
            fails_at: None,
            catch_up_time: Duration::from_millis(50),
            never_acks: false,
            backlog: 0,
            backlog_load: None,
            unreadable: None,
        };
        fake.elect(Duration::ZERO);
        for (index, client) in plan.cluster.clients.iter().enumerate() {
            let server = index as u16 % plan.cluster.servers + 1;
            fake.join(client, ServerId(server));
        }
        fake
    }

    pub fn schedule(&mut self, at: Duration, observation: Observation) {
        self.order += 1;
        self.scheduled.insert((at, self.order), observation);
    }

    pub fn emit(&mut self, at: Duration, node: &str, event: Event) {
        let node = node.to_owned();
        let at_us = micros(at);
        let event = NodeEvent { at_us, event };
        self.schedule(at, Observation::Node { node, event });
    }

    fn join(&mut self, client: &str, server: ServerId) {
        let joined = Event::Joined {
            client: id(client),
            name: client.to_owned(),
            server,
        };
        self.emit(self.now, client, joined);
    }

    fn is_running(&self, node: &str) -> bool {
        !self.down.contains(node) && !self.paused.contains(node)
    }

    fn elect(&mut self, at: Duration) {
        self.leader = self.servers.iter().find(|s| self.is_running(s)).cloned();
        let Some(leader) = self.leader.clone() else {
            return;
        };
        self.round += 1;
        let server: ServerId = leader.parse().unwrap();
        let ballot = Ballot::new(self.round, server);
        let leading = Event::Leading {
            ballot,
            promised_by: Vec::new(),
            after: Slot(0),
        };
        self.emit(at, &leader, leading);
    }

    /// Applies an action to one node. Returns the change, or the reason that it was a no-op.
    fn change(&mut self, action: &Action, node: &str) -> NodeChange {
        let name = node.to_owned();
        let exited = |status: &str| NodeChange::Exited {
            node: name.clone(),
            status: status.to_owned(),
        };
        let nothing = |reason: &str| NodeChange::noop(&name, reason);
        let is_down = self.down.contains(node);
        match action {
            Action::Add { .. } | Action::Replace { .. } => {
                self.down.remove(node);
                let from = Slot(self.log.len() as u64);
                NodeChange::Joined { node: name, from }
            }
            Action::Remove { .. } => {
                self.down.insert(node.to_owned());
                let from = Slot(self.log.len() as u64);
                NodeChange::Left { node: name, from }
            }
            Action::Step { .. } => NodeChange::Stepped {
                node: name,
                printed: String::new(),
            },
            Action::Damage { files: Some(_), .. } => nothing("it chats only"),
            Action::Kill { .. } | Action::Stop { .. } if is_down => nothing("it is down"),
            Action::Stop { .. } if self.paused.contains(node) => nothing("it is paused"),
            Action::Kill { .. } | Action::Stop { .. } => {
                self.down.insert(node.to_owned());
                self.paused.remove(node);
                let kill = matches!(action, Action::Kill { .. });
                exited(if kill { "signal 9" } else { "exit 0" })
            }
            Action::Start { .. } | Action::Upgrade { .. } if !is_down => nothing("it is up"),
            Action::Start { .. } | Action::Upgrade { .. } => {
                self.down.remove(node);
                if self.servers.contains(&name) {
                    let upto = Slot(self.log.len() as u64);
                    let at = self.now + self.catch_up_time;
                    self.emit(at, node, Event::Chosen { upto });
                }
                NodeChange::Started { node: name, pid: 7 }
            }
            Action::Pause { .. } if is_down => nothing("it is down"),
            Action::Pause { .. } => {
                self.paused.insert(node.to_owned());
                NodeChange::Paused { node: name }
            }
            Action::Resume { .. } if !self.paused.remove(node) => nothing("it is not paused"),
            Action::Resume { .. } => NodeChange::Resumed { node: name },
            Action::Damage { .. } if !is_down => nothing("it is up"),
            Action::Damage { damage, seed, .. } => self.damage(node, *damage, *seed),
            Action::Call { .. } | Action::Responses { .. } => {
                NodeChange::Intercepted { node: name }
            }
            Action::Fall { .. } => nothing("nothing is done for it"),
            Action::Machine { .. } if is_down => NodeChange::MachineLater {
                node: name,
                generation: self.generation,
            },
            Action::Machine { .. } => NodeChange::Machine {
                node: name,
                generation: self.generation,
            },
            Action::Links { .. } => {
                let generation = self.generation;
                NodeChange::Links {
                    node: name,
                    generation,
                }
            }
        }
    }

    /// Makes a load send more messages than can be chosen while it runs.
    fn start_backlog(&mut self, load: &str) {
        if self.backlog == 0 {
            return;
        }
        self.backlog_load = Some((load.to_owned(), self.now));
        let client = id(load);
        for number in 1..=self.backlog {
            let seq = u64::from(number);
            let text = format!("message {number}");
            let name = load.to_owned();
            let sent = Event::Say {
                client,
                name: name.clone(),
                seq,
                at_ms: 0,
                text: text.clone(),
            };
            self.emit(self.now, load, sent);
            self.log.push(Value::batch(vec![Command {
                client,
                seq,
                name,
                at_ms: 0,
                text,
            }]));
            let at = self.now + BACKLOG_INTERVAL * number;
            let slot = Slot(self.log.len() as u64);
            let acked = Event::Acked {
                client,
                seq,
                index: slot.0,
                slot,
                server: ServerId(1),
            };
            self.emit(at, load, acked);
            for listener in self.clients.clone() {
                let delivered = Event::Delivered {
                    client: id(&listener),
                    index: slot.0,
                    from: client,
                    seq,
                    digest: 0,
                };
                self.emit(at, &listener, delivered);
            }
            for server in self.servers.clone() {
                self.emit(at, &server, Event::Chosen { upto: slot });
            }
        }
    }

    /// Length of the chosen prefix of the log.
    fn chosen(&self) -> usize {
        let Some((_, since)) = &self.backlog_load else {
            return self.log.len();
        };
        let passed = (self.now - *since).as_millis() / BACKLOG_INTERVAL.as_millis();
        self.log.len().min(passed as usize)
    }

    fn stop_backlog(&mut self, load: &str) {
        if self
            .backlog_load
            .as_ref()
            .is_none_or(|(name, _)| name != load)
        {
            return;
        }
        self.log.truncate(self.chosen());
        self.backlog_load = None;
        let now = self.now;
        self.scheduled.retain(|(at, _), _| *at <= now);
        let stopping = Event::Stopping {
            reason: "asked to stop".to_owned(),
        };
        self.emit(now + Duration::from_millis(20), load, stopping);
    }

    fn say(&mut self, client: &str, text: String) {
        if !self.is_running(client) {
            return;
        }
        let seq = self.seqs.entry(client.to_owned()).or_default();
        *seq += 1;
        let seq = *seq;
        let name = client.to_owned();
        let sent = Event::Say {
            client: id(client),
            name: name.clone(),
            seq,
            at_ms: 0,
            text: text.clone(),
        };
        self.emit(self.now, client, sent);
        let up = self.servers.iter().filter(|s| self.is_running(s)).count();
        if self.never_acks || up * 2 <= self.servers.len() {
            return;
        }
        self.log.push(Value::batch(vec![Command {
            client: id(client),
            seq,
            name,
            at_ms: 0,
            text,
        }]));
        let at = self.now + Duration::from_millis(5);
        let slot = Slot(self.log.len() as u64);
        let acked = Event::Acked {
            client: id(client),
            seq,
            index: slot.0,
            slot,
            server: ServerId(1),
        };
        self.emit(at, client, acked);
        for server in self.servers.clone() {
            if self.is_running(&server) {
                self.emit(at, &server, Event::Chosen { upto: slot });
            }
        }
        for listener in self.clients.clone() {
            let delivered = Event::Delivered {
                client: id(&listener),
                index: slot.0,
                from: id(client),
                seq,
                digest: 0,
            };
            self.emit(at, &listener, delivered);
        }
    }
}

impl ServerDisks for FakeBackend {
    fn flip(&mut self, _: &str, _: LogRegion, seed: u64) -> Result<Flipped, NodeChange> {
        Ok(Flipped {
            file: "00000001.log".to_owned(),
            offset: seed % 9,
            from: 1,
            to: 2,
        })
    }

    fn wipe(&mut self, _: &str) -> Result<u64, NodeChange> {
        Ok(9)
    }

    fn lose_power(&mut self, _: &str, _: UnsyncedPolicy, _: u64) -> Result<LostData, NodeChange> {
        Ok(LostData {
            bytes: 9,
            files: vec!["00000001.log".to_owned()],
            ..LostData::default()
        })
    }

    fn roll_back(&mut self, _: &str) -> Result<(), NodeChange> {
        Ok(())
    }
}

/// Derives an arbitrary session id from a name.
pub fn id(client: &str) -> ClientId {
    ClientId(client.bytes().map(u64::from).sum())
}

impl Backend for FakeBackend {
    fn now(&self) -> Duration {
        self.now
    }

    fn apply(&mut self, action: &Action) -> Result<Vec<NodeChange>, BackendError> {
        self.now += self.apply_latency;
        self.applied += 1;
        if self.failing.contains(&(self.applied - 1)) {
            return Err(BackendError("it did not work".to_owned()));
        }
        let nodes = match action {
            Action::Kill { nodes }
            | Action::Stop { nodes }
            | Action::Start { nodes }
            | Action::Pause { nodes }
            | Action::Resume { nodes }
            | Action::Damage { nodes, .. }
            | Action::Fall { nodes }
            | Action::Upgrade { nodes, .. }
            | Action::Step { nodes, .. } => nodes.clone(),
            Action::Add { server } | Action::Remove { server } | Action::Replace { server } => {
                if self.reconfig_latency > Duration::ZERO {
                    let (server, changes) = (server.clone(), vec![self.change(action, server)]);
                    let changed = Observation::MembersChanged { server, changes };
                    self.schedule(self.now + self.reconfig_latency, changed);
                    return Ok(Vec::new());
                }
                vec![server.clone()]
            }
            Action::Machine { rules } => {
                self.generation += 1;
                let before = std::mem::replace(&mut self.host_rules, rules.clone());
                let of = |rules: &[HostFaultRule], node: &str| {
                    let own = rules.iter().filter(|rule| rule.node == node);
                    own.cloned().collect::<Vec<_>>()
                };
                let servers = self.servers.iter();
                servers
                    .filter(|server| of(&before, server) != of(rules, server))
                    .cloned()
                    .collect()
            }
            Action::Links { .. } | Action::Call { .. } | Action::Responses { .. } => {
                self.generation += 1;
                let servers = self.servers.iter();
                servers
                    .filter(|s| !self.down.contains(*s))
                    .cloned()
                    .collect()
            }
        };
        let changes = nodes.iter().map(|node| self.change(action, node)).collect();
        if let Some(leader) = &self.leader
            && !self.is_running(leader)
        {
            self.elect(self.now + Duration::from_millis(300));
        } else if self.leader.is_none() {
            self.elect(self.now + Duration::from_millis(300));
        }
        Ok(changes)
    }

    fn begin_action(&mut self, action: &Action) -> Option<JobId> {
        let slow = self.slow_job_time?;
        let length = match action {
            Action::Stop { nodes } if nodes == &["s3"] && !self.down.contains("s3") => slow,
            Action::Step { .. } => slow,
            _ => Duration::ZERO,
        };
        Some(self.jobs.insert((self.now + length, Some(action.clone()))))
    }

    fn poll_action(&mut self, job: JobId) -> Option<Vec<NodeChange>> {
        let (ends_at, action) = self.jobs.jobs[&job].clone();
        let action = action?;
        let is_killed = matches!(&action, Action::Stop { nodes } if self.down.contains(&nodes[0]));
        (is_killed || self.now >= ends_at).then(|| self.apply(&action).expect("it works"))
    }

    fn probes(&mut self) -> Option<&mut dyn ProbeBackend> {
        self.slow_job_time?;
        Some(self)
    }

    fn submit(&mut self, op: Op) {
        self.ops.push((self.now, op.clone()));
        match op {
            Op::Say { client, text } => self.say(&client, text),
            Op::Join { client } => {
                self.clients.push(client.clone());
                self.join(&client, ServerId(2));
            }
            Op::Leave { client } => self.clients.retain(|other| *other != client),
            Op::Read { client } => {
                let (client_id, id) = (id(&client), 1);
                let request = Event::ReadAsked {
                    client: client_id,
                    id,
                };
                self.emit(self.now, &client, request);
                let done = Event::ReadDone {
                    client: client_id,
                    id,
                    length: self.log.len() as u64,
                    server: ServerId(1),
                };
                self.emit(self.now + Duration::from_millis(5), &client, done);
            }
            Op::Load { name, load } => {
                let done = Event::LoadDone { said: 0, acked: 0 };
                self.emit(self.now + load.lasts, &name, done);
                self.start_backlog(&name);
            }
            Op::EndLoad { name } => self.stop_backlog(&name),
            Op::Do { .. } | Op::Settle => {}
            Op::ReadLogs => {
                let chosen = self.chosen();
                for server in self.servers.clone() {
                    let log = ReplicaLog {
                        source: LogSource::Served,
                        values: self.log[..chosen].to_vec(),
                        chosen: Slot(chosen as u64),
                    };
                    let server: ServerId = server.parse().unwrap();
                    if self.unreadable != Some(server) {
                        self.schedule(self.now, Observation::Log { server, log });
                    }
                }
            }
        }
    }

    fn poll(&mut self, until: Duration, _: Delivery, observed: &mut Vec<Observation>) {
        if let Some(((at, _), _)) = self.scheduled.first_key_value() {
            self.now = self.now.max(until.min(*at));
        } else {
            self.now = self.now.max(until);
        }
        let later = self.scheduled.split_off(&(self.now, u64::MAX));
        let due = std::mem::replace(&mut self.scheduled, later);
        for observation in due.values() {
            match observation {
                Observation::Fell { node, .. } => {
                    self.down.insert(node.clone());
                }
                // A one-shot rule is removed once it has hit, even if the server's exit is not yet known.
                Observation::Node { node, event } => {
                    if let Event::DiskTrouble { rule, .. } = &event.event {
                        self.host_rules.retain(|known| {
                            (&known.id, &known.node) != (rule, node) || !known.what.is_one_shot()
                        });
                    }
                }
                _ => {}
            }
        }
        observed.extend(due.into_values());
    }

    fn awaits(&self) -> Option<String> {
        Some("nobody leads".to_owned())
    }

    fn failure(&self) -> Option<BackendError> {
        self.fails_at
            .filter(|at| *at <= self.now)
            .map(|_| BackendError("the machine is on fire".to_owned()))
    }
}

impl ProbeBackend for FakeBackend {
    fn begin_probe(&mut self, _: Option<&ServerQuery>) -> JobId {
        self.jobs.insert((self.now + PROBE_TIME, None))
    }

    fn poll_probe(&mut self, job: JobId) -> Option<Result<String, String>> {
        (self.now >= self.jobs.jobs[&job].0).then(|| Ok("s1".to_owned()))
    }

    fn cancel_probe(&mut self, _: JobId) {}

    fn asks_leader_probe(&self, _: &ServerQuery) -> bool {
        false
    }

    fn leader_status(&self) -> LeaderStatus {
        LeaderStatus::default()
    }
}
