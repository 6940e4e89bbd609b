//! Core of the simulation: its nodes, the virtual clock and the event loop.

use std::collections::BTreeMap;

use paxosctl_faults::ServerId;
use paxosctl_faults::link::LinkRules;
use paxosctl_node::event::{Event, NodeEvent};
use paxosctl_node::server::Output;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::ambient_noise::AmbientNoise;
use super::disk::Power;
use super::holds::HeldEvents;
use super::members::MembershipReports;
use super::network::{Conn, Dial};
use super::node::{NodeRole, Process, ProcessKind, ProcessState, SimNode};
use super::panics::catch_panic;
use super::queue::{EventQueue, NodeIndex, ProcessRun, RuleSet, SimEvent};
use super::step::StepLog;
use super::trace::Trace;
use super::{PlantedBug, SimOptions, Tamper};
use crate::under_test::{ExitStatus, HostFaultTables, Observation};

pub(super) struct Simulation {
    pub plant: Option<PlantedBug>,
    pub rng: ChaCha8Rng,
    pub now_us: u64,
    /// Time at which the cluster became ready.
    pub ready_us: Option<u64>,
    pub queue: EventQueue,
    pub held: HeldEvents,
    /// The balancer, all servers, then the clients in order of joining.
    pub nodes: Vec<SimNode>,
    pub conns: Vec<Conn>,
    pub dials: BTreeMap<u64, Dial>,
    pub last_dial: u64,
    pub noise: AmbientNoise,
    /// The cluster is formed with s1 … sN.
    pub servers: u16,
    /// Initial servers plus those that may be added.
    pub all_servers: u16,
    pub members: MembershipReports,
    pub first_leader: Option<ServerId>,
    pub cluster: u64,
    pub pids: u32,
    pub links: LinkRules,
    pub host_faults: HostFaultTables,
    pub inbox: Vec<Observation>,
    /// The node whose event is being processed.
    acting: Option<NodeIndex>,
    /// Empty output buffer, kept for its allocations.
    pub spare_output: Option<Box<Output>>,
    /// Whether the balancer has opened, and whether any server has led.
    pub opened: bool,
    pub has_led: bool,
    pub trace: Option<Trace>,
    pub steps: Option<StepLog>,
    /// Minimum WAL bytes between two checkpoints.
    pub checkpoint_bytes: u64,
    /// Whether faults may roll WALs back to snapshots.
    pub keeps_snapshots: bool,
}

impl Simulation {
    pub fn new(
        options: &SimOptions,
        seed: u64,
        servers: u16,
        added: u16,
        first_leader: Option<ServerId>,
    ) -> Simulation {
        let all_servers = servers + added;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let noise = AmbientNoise::generate(&mut rng);
        // Every run has checkpoints, and some have many.
        let random_bytes = rng.random_range(1000..=24_000);
        let mut nodes = vec![SimNode::new(0, "balancer".into(), NodeRole::Balancer)];
        for server in (1..=all_servers).map(ServerId) {
            let role = NodeRole::Server(server);
            nodes.push(SimNode::new(server.0.into(), server.to_string(), role));
        }
        let trace = options.trace.then(Trace::default);
        let mut world = Simulation {
            plant: options.plant,
            cluster: rand::Rng::next_u64(&mut rng),
            rng,
            now_us: 0,
            ready_us: None,
            queue: EventQueue::default(),
            held: HeldEvents::default(),
            nodes,
            conns: Vec::new(),
            dials: BTreeMap::new(),
            last_dial: 0,
            noise,
            servers,
            all_servers,
            members: MembershipReports::default(),
            first_leader,
            pids: 1000,
            links: LinkRules::default(),
            host_faults: HostFaultTables::default(),
            inbox: Vec::new(),
            acting: None,
            spare_output: None,
            opened: false,
            has_led: false,
            trace,
            steps: options.steps.then(StepLog::default),
            checkpoint_bytes: options.checkpoint_bytes.unwrap_or(random_bytes),
            keeps_snapshots: false,
        };
        world.break_random_conn();
        world
    }

    /// The bug that is planted from outside the nodes, if any.
    pub fn tamper(&self) -> Option<Tamper> {
        self.plant.and_then(PlantedBug::tamper)
    }

    pub fn find(&self, name: &str) -> Option<NodeIndex> {
        self.nodes.iter().position(|node| node.name == name)
    }

    /// The process, if it still runs.
    pub fn running(&mut self, run: ProcessRun) -> Option<&mut Process> {
        let node = &mut self.nodes[run.node];
        match node.runs == run.number {
            true => node.process(),
            false => None,
        }
    }

    fn is_starting(&self, run: ProcessRun) -> bool {
        let node = &self.nodes[run.node];
        node.runs == run.number && matches!(node.state, ProcessState::Starting)
    }

    /// The process, if it runs and accepts connections.
    pub fn listening(&mut self, run: ProcessRun) -> Option<&mut Process> {
        self.running(run)
            .filter(|process| !matches!(process.kind, ProcessKind::Client(_)))
    }

    /// The time since the cluster was ready; 0 before.
    pub fn run_us(&self) -> u64 {
        self.now_us - self.ready_us.unwrap_or(self.now_us)
    }

    /// Processes the events due until `until_us` while `should_continue` returns true. The clock ends at the last event, or at
    /// `until_us`.
    pub fn advance(
        &mut self,
        until_us: u64,
        mut should_continue: impl FnMut(&mut Simulation) -> bool,
    ) {
        while let Err(message) = catch_panic(|| self.run_until(until_us, &mut should_continue)) {
            // A process that panics logs the message and exits.
            let Some(node) = self.acting.take() else {
                panic!("{message}");
            };
            let run = self.nodes[node].current_run();
            self.log(node, message);
            self.die(run, "exit 101", Power::Stays);
        }
    }

    fn run_until(
        &mut self,
        until_us: u64,
        should_continue: &mut impl FnMut(&mut Simulation) -> bool,
    ) {
        while should_continue(self) {
            let Some((at_us, event)) = self.queue.next(until_us) else {
                self.now_us = self.now_us.max(until_us);
                return;
            };
            self.now_us = self.now_us.max(at_us);
            self.step(event);
        }
    }

    pub fn step(&mut self, event: SimEvent) {
        let node = self.event_node(&event);
        if let Some(node) = node
            && self.nodes[node].paused
        {
            self.nodes[node].backlog.push_back(event);
            return;
        }
        self.acting = node;
        self.dispatch(event);
        self.acting = None;
    }

    /// The node that must be running, not paused, for the event to fire.
    fn event_node(&self, event: &SimEvent) -> Option<NodeIndex> {
        let end = |conn: usize, end: usize| Some(self.conns[conn].ends[end].node);
        match event {
            SimEvent::Transmit { conn, from, .. } => end(*conn, *from),
            SimEvent::Arrive { conn, from, .. } | SimEvent::Deliver { conn, from, .. } => {
                end(*conn, 1 - *from)
            }
            SimEvent::Closed { conn, end: at } => end(*conn, *at),
            SimEvent::Hello { dial } => self.dialled_node(*dial),
            SimEvent::Accept { listener, .. } => Some(listener.node),
            SimEvent::Welcome { dial }
            | SimEvent::Established { dial }
            | SimEvent::DialFailed { dial } => self.dialler(*dial).map(|run| run.node),
            SimEvent::Redial { run: of, .. }
            | SimEvent::Reload { run: of, .. }
            | SimEvent::Request { run: of } => Some(of.node),
            SimEvent::Start(run)
            | SimEvent::Wake(run)
            | SimEvent::Flush(run)
            | SimEvent::Written(run)
            | SimEvent::Terminate(run)
            | SimEvent::Farewell(run) => Some(run.node),
            // These fire even if the node is paused.
            SimEvent::Break
            | SimEvent::Release(_)
            | SimEvent::Die(_)
            | SimEvent::PollReconfig(_) => None,
        }
    }

    fn dispatch(&mut self, event: SimEvent) {
        match event {
            SimEvent::Transmit { conn, from, packet } => self.transmit(conn, from, packet),
            SimEvent::Arrive { conn, from, packet } => self.arrive(conn, from, packet),
            SimEvent::Deliver { conn, from, packet } => self.deliver(conn, from, *packet),
            SimEvent::Closed { conn, end } => self.on_closed(conn, end),
            SimEvent::Break => self.break_random_conn(),
            SimEvent::Hello { dial } => self.on_hello(dial),
            SimEvent::Accept { dial, listener } => self.accept(dial, listener),
            SimEvent::Welcome { dial } => self.on_welcome(dial),
            SimEvent::Established { dial } => self.on_established(dial),
            SimEvent::DialFailed { dial } => self.on_dial_failed(dial),
            SimEvent::Redial { run: of, route } => {
                if self.running(of).is_some() {
                    self.dial(of, route);
                }
            }
            SimEvent::Release(number) => self.release(number),
            SimEvent::Start(run) => self.run_process(run),
            SimEvent::Wake(run) => self.wake(run),
            SimEvent::Flush(run) => self.flush(run),
            SimEvent::Written(run) => self.complete_write(run),
            SimEvent::Die(run) => self.die(run, "signal 9", Power::Fails),
            SimEvent::Terminate(run) => self.terminate(run),
            SimEvent::Reload { run: of, rule_set } => self.reload(of, rule_set),
            // Input waits until the process has started.
            SimEvent::Request { run: of } if self.is_starting(of) => {
                let at = self.now_us + 500;
                self.queue.schedule(at, SimEvent::Request { run: of });
            }
            SimEvent::Request { run: of } => {
                let input = self.nodes[of.node].input.get_mut(&of.number);
                if let Some(request) = input.and_then(|it| it.pop_front()) {
                    self.submit_request(of, request);
                }
            }
            SimEvent::Farewell(run) => self.exit_gracefully(run),
            SimEvent::PollReconfig(node) => self.drive_reconfig(node),
        }
    }

    /// Resumes a paused node and fires its backlog of events.
    pub fn resume(&mut self, node: NodeIndex) {
        self.nodes[node].paused = false;
        for event in std::mem::take(&mut self.nodes[node].backlog) {
            self.queue.schedule(self.now_us, event);
        }
    }

    /// Records an event that a node reports.
    pub fn report(&mut self, node: NodeIndex, event: Event) {
        match &event {
            Event::Opened => self.opened = true,
            Event::Leading { .. } => self.has_led = true,
            Event::Ready { .. } => self.nodes[node].reported.ready = true,
            Event::Joined { .. } => self.nodes[node].reported.joined = true,
            Event::Formed | Event::Recovered { formed: true, .. } => {
                self.nodes[node].reported.votes = true;
            }
            Event::DiskTrouble { rule, .. } => {
                self.nodes[node].reported.hit_rules.push(rule.clone())
            }
            _ => {}
        }
        self.members.record(&event);
        self.trace_event(node, &event);
        let event = NodeEvent {
            at_us: self.run_us(),
            event,
        };
        let node = self.nodes[node].name.clone();
        self.inbox.push(Observation::Node { node, event });
    }

    pub fn report_all(&mut self, node: NodeIndex, events: impl IntoIterator<Item = Event>) {
        for event in events {
            self.report(node, event);
        }
    }

    /// Appends a line to a node's log output.
    pub fn log(&mut self, node: NodeIndex, message: impl Into<String>) {
        self.nodes[node].log(message.into());
    }

    /// Counts an effect that is about to be executed. Returns false if the process has exited, or if a pending kill
    /// takes effect now.
    pub fn permit_effect(&mut self, run: ProcessRun) -> bool {
        let Some(process) = self.running(run) else {
            return false;
        };
        match &mut process.effects_until_kill {
            None => true,
            Some(0) => {
                self.die(run, "signal 9", Power::Fails);
                false
            }
            Some(left) => {
                *left -= 1;
                true
            }
        }
    }

    /// Schedules the execution of the effects of the process's inputs.
    pub fn schedule_flush(&mut self, run: ProcessRun) {
        let pause = self.noise.processing.sample(&mut self.rng);
        let at = self.now_us + pause;
        let Some(process) = self.running(run) else {
            return;
        };
        if process.flush_us.is_none() {
            process.flush_us = Some(at);
            self.queue.schedule(at, SimEvent::Flush(run));
        }
    }

    /// Sets the timer of the process.
    pub fn wake_at(&mut self, run: ProcessRun, at_us: u64) {
        // A process never acts twice at the same instant.
        let at_us = at_us.max(self.now_us + 5);
        let Some(process) = self.running(run) else {
            return;
        };
        // An earlier timer stays, and will find nothing to do yet.
        if process
            .wake_us
            .is_none_or(|scheduled_us| at_us < scheduled_us)
        {
            process.wake_us = Some(at_us);
            self.queue.schedule(at_us, SimEvent::Wake(run));
        }
    }

    fn wake(&mut self, run: ProcessRun) {
        let now_us = self.now_us;
        let Some(process) = self.running(run) else {
            return;
        };
        // This timer was superseded by an earlier one that has fired.
        if process
            .wake_us
            .is_none_or(|scheduled_us| scheduled_us > now_us)
        {
            return;
        }
        process.wake_us = None;
        match process.kind {
            ProcessKind::Balancer(_) => self.wake_balancer(run),
            ProcessKind::Server(_) => self.wake_server(run),
            ProcessKind::Client(_) => self.wake_client(run),
        }
    }

    fn flush(&mut self, run: ProcessRun) {
        let Some(process) = self.running(run) else {
            return;
        };
        process.flush_us = None;
        match process.kind {
            ProcessKind::Balancer(_) => {}
            ProcessKind::Server(_) => self.flush_server(run),
            ProcessKind::Client(_) => self.flush_client(run),
        }
    }

    /// Handles the exit of a process, as its parent would see it.
    pub fn die(&mut self, run: ProcessRun, status: &str, power: Power) {
        let node = &mut self.nodes[run.node];
        if node.runs != run.number || node.is_down() {
            return;
        }
        let expected = ExitStatus::parse(status).is_expected(node.ending);
        node.state = ProcessState::Down {
            status: status.to_owned(),
        };
        node.paused = false;
        node.backlog.clear();
        let log = node.directory.log();
        log.crash(power, &mut self.rng);
        self.close_all(run);
        self.trace_exit(run.node, status);
        if expected {
            return;
        }
        let node = &self.nodes[run.node];
        let expected_crash =
            (self.host_faults).explain_exit(&node.name, status, &node.reported.hit_rules);
        self.inbox
            .push(expected_crash.unwrap_or_else(|| Observation::Died {
                node: node.name.clone(),
                status: status.to_owned(),
                last_lines: node.last_lines(),
            }));
    }

    /// Exits the process gracefully after a stop request.
    pub fn exit_gracefully(&mut self, run: ProcessRun) {
        let Some(process) = self.running(run) else {
            return;
        };
        let mut events: Vec<Event> = process.links.last_counts().into_iter().collect();
        events.push(Event::Stopping {
            reason: "asked to stop".into(),
        });
        self.report_all(run.node, events);
        self.die(run, "exit 0", Power::Stays);
    }

    fn terminate(&mut self, run: ProcessRun) {
        let node = &self.nodes[run.node];
        if node.runs == run.number && matches!(node.state, ProcessState::Starting) {
            // The signal is sent only once the process handles it.
            return self
                .queue
                .schedule(self.now_us + 1000, SimEvent::Terminate(run));
        }
        match self.running(run).map(|process| &process.kind) {
            Some(ProcessKind::Server(_)) => self.drain_server(run),
            Some(ProcessKind::Balancer(_) | ProcessKind::Client(_)) => self.exit_gracefully(run),
            None => {}
        }
    }

    fn reload(&mut self, run: ProcessRun, rule_set: RuleSet) {
        let table = self.links.for_node(&self.nodes[run.node].name);
        let Some(process) = self.running(run) else {
            return;
        };
        match rule_set {
            RuleSet::Links => {
                let events = process.links.reload(table);
                self.report_all(run.node, events);
            }
            RuleSet::Machine => self.reload_host_faults(run),
        }
        self.reschedule_held();
    }
}
