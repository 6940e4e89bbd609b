//! Simulated network: connections between nodes, and the delivery of their messages.
//!
//! A connection is established as in the I/O layer: connect, hello and welcome, within the handshake timeout. Each
//! handshake frame passes the link rules of both ends. Messages keep their order on a connection unless ambient noise
//! or a link rule reorders them.

use std::collections::VecDeque;
use std::time::Duration;

use paxosctl_faults::link::{LinkHolds, MessageKind, Side, Verdict};
use paxosctl_faults::{Hold, ServerId};
use paxosctl_node::net_faults::Redial;
use paxosctl_node::wire::frame::encode;
use paxosctl_node::wire::{
    BalancerMessage, BalancerResponse, ClientMessage, PeerMessage, ServerMessage,
};

use super::ambient_noise::chance;
use super::holds::handshake;
use super::queue::{ConnEnd, NodeIndex, ProcessRun, SimEvent};
use super::world::Simulation;
use crate::chat::trace::MessageOutcome;
use crate::saved::history::micros;

/// A dialler that does not finish the handshake in this time gives up.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone)]
pub(super) enum Packet {
    Peer(PeerMessage),
    ToServer(ClientMessage),
    ToClient(ServerMessage),
    ToBalancer(BalancerMessage),
    FromBalancer(BalancerResponse),
}

impl Packet {
    /// Size of the encoded frame.
    fn bytes(&self) -> usize {
        let mut frame = Vec::new();
        let encoded = match self {
            Packet::Peer(message) => encode(message, &mut frame),
            Packet::ToServer(message) => encode(message, &mut frame),
            Packet::ToClient(message) => encode(message, &mut frame),
            Packet::ToBalancer(message) => encode(message, &mut frame),
            Packet::FromBalancer(message) => encode(message, &mut frame),
        };
        encoded.map_or(0, |()| frame.len())
    }

    pub fn kind(&self) -> MessageKind {
        match self {
            Packet::Peer(message) => message.kind(),
            Packet::ToServer(message) => message.kind(),
            Packet::ToClient(message) => message.kind(),
            Packet::ToBalancer(_) | Packet::FromBalancer(_) => MessageKind::Control,
        }
    }
}

/// Destination of an outbound connection. A node has at most one connection per route at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Route {
    /// From a server or client to the balancer.
    Balancer,
    /// From a server to a peer, or from a client to its server.
    Server(ServerId),
}

/// State of a node's outbound connection on one route.
#[derive(Debug, Default)]
pub(super) struct RouteState {
    pub status: RouteStatus,
    /// Packets that wait for the connection to open. Servers queue none.
    pub waiting: VecDeque<Packet>,
    pub redial: Redial,
    /// Close the connection as soon as the waiting packets are sent.
    pub close_when_sent: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum RouteStatus {
    /// Waiting to be redialled, or not needed.
    #[default]
    Down,
    Dialling(u64),
    Open(usize),
}

#[derive(Debug)]
pub(super) struct Conn {
    pub ends: [ProcessRun; 2],
    /// The dialler's route.
    pub route: Route,
    /// Whether each end considers the connection open.
    pub open: [bool; 2],
    /// The connection was reset; messages in flight are lost.
    broken: bool,
    /// Arrival time of the last message from each end. The next one arrives later.
    last_us: [u64; 2],
    /// Disk incarnation of the dialling server.
    pub incarnation: u64,
}

#[derive(Debug)]
pub(super) struct Dial {
    from: ProcessRun,
    to: NodeIndex,
    route: Route,
    conn: Option<usize>,
}

impl Simulation {
    /// Starts to open a connection.
    pub(super) fn dial(&mut self, from: ProcessRun, route: Route) {
        let to = self.route_target(route);
        self.last_dial += 1;
        let number = self.last_dial;
        let peer = self.nodes[to].name.clone();
        let Some(process) = self.running(from) else {
            return;
        };
        let state = process.routes.entry(route).or_default();
        state.status = RouteStatus::Dialling(number);
        let is_refused = process.links.refuses(&peer);
        let sent = handshake(&mut process.links, Side::Send, &peer);
        let dial = Dial {
            from,
            to,
            route,
            conn: None,
        };
        self.dials.insert(number, dial);
        let deadline_us = self.now_us + micros(HANDSHAKE_TIMEOUT);
        self.queue
            .schedule(deadline_us, SimEvent::DialFailed { dial: number });
        if is_refused {
            let at = self.now_us + self.latency();
            self.queue
                .schedule(at, SimEvent::DialFailed { dial: number });
        } else if let Some(hold) = sent {
            let handshake_us = self.latency() + self.latency() + self.latency();
            self.schedule_held(
                self.now_us + handshake_us,
                hold,
                SimEvent::Hello { dial: number },
            );
        }
    }

    fn route_target(&self, route: Route) -> NodeIndex {
        match route {
            Route::Balancer => 0,
            Route::Server(server) => usize::from(server.0),
        }
    }

    /// The destination of a pending dial.
    pub(super) fn dialled_node(&self, dial: u64) -> Option<NodeIndex> {
        self.dials.get(&dial).map(|dial| dial.to)
    }

    pub(super) fn dialler(&self, dial: u64) -> Option<ProcessRun> {
        self.dials.get(&dial).map(|dial| dial.from)
    }

    pub(super) fn on_hello(&mut self, number: u64) {
        let Some(dial) = self.dials.get(&number) else {
            return;
        };
        let (to, name) = (dial.to, self.nodes[dial.from.node].name.clone());
        let listener = self.nodes[to].current_run();
        let Some(process) = self.listening(listener) else {
            // Connection refused.
            let at = self.now_us + self.latency();
            self.queue
                .schedule(at, SimEvent::DialFailed { dial: number });
            return;
        };
        let received = handshake(&mut process.links, Side::Receive, &name);
        let sent = handshake(&mut process.links, Side::Send, &name);
        if let (Some(received), Some(sent)) = (received, sent) {
            let event = SimEvent::Accept {
                dial: number,
                listener,
            };
            self.schedule_held(self.now_us, received + sent, event);
        }
    }

    pub(super) fn accept(&mut self, number: u64, listener: ProcessRun) {
        let Some(dial) = self.dials.get(&number) else {
            return;
        };
        let (from, route) = (dial.from, dial.route);
        if self.listening(listener).is_none() {
            return;
        }
        let incarnation = self.incarnation_of(from);
        let conn = self.conns.len();
        self.conns.push(Conn {
            ends: [from, listener],
            route,
            // The dialler has not received the welcome yet.
            open: [false, true],
            broken: false,
            last_us: [0, 0],
            incarnation,
        });
        if let Some(dial) = self.dials.get_mut(&number) {
            dial.conn = Some(conn);
        }
        self.on_accepted(listener, conn);
        let at = self.now_us + self.latency();
        self.queue.schedule(at, SimEvent::Welcome { dial: number });
    }

    pub(super) fn on_welcome(&mut self, number: u64) {
        let Some(dial) = self.dials.get(&number) else {
            return;
        };
        let (from, to) = (dial.from, self.nodes[dial.to].name.clone());
        let Some(process) = self.running(from) else {
            return;
        };
        if let Some(hold) = handshake(&mut process.links, Side::Receive, &to) {
            self.schedule_held(self.now_us, hold, SimEvent::Established { dial: number });
        }
    }

    pub(super) fn on_established(&mut self, number: u64) {
        let Some(dial) = self.dials.remove(&number) else {
            return;
        };
        let Some(conn) = dial.conn else { return };
        let connection = &self.conns[conn];
        // The other end may have closed already, and the notification came before the route was open.
        let peer_closed = !connection.open[1];
        if connection.ends[0].node != dial.from.node || connection.broken || peer_closed {
            return self.on_route_failed(dial.from, dial.route);
        }
        let Some(process) = self.running(dial.from) else {
            return;
        };
        let state = process.routes.entry(dial.route).or_default();
        state.status = RouteStatus::Open(conn);
        state.redial.reset();
        let waiting = std::mem::take(&mut state.waiting);
        let close_when_sent = state.close_when_sent;
        self.conns[conn].open[0] = true;
        for packet in waiting {
            self.transmit(conn, 0, Box::new(packet));
        }
        if close_when_sent {
            return self.close_route(dial.from, dial.route);
        }
        self.on_route_open(dial.from, dial.route);
    }

    /// Fails the dial if it is still pending.
    pub(super) fn on_dial_failed(&mut self, number: u64) {
        let Some(dial) = self.dials.remove(&number) else {
            return;
        };
        if let Some(conn) = dial.conn {
            self.close_from(conn, 0);
        }
        self.on_route_failed(dial.from, dial.route);
    }

    /// Closes a route that the node no longer needs, after its waiting packets are sent.
    pub(super) fn close_route(&mut self, run: ProcessRun, route: Route) {
        let Some(process) = self.running(run) else {
            return;
        };
        let Some(state) = process.routes.get_mut(&route) else {
            return;
        };
        match state.status {
            RouteStatus::Open(conn) => {
                process.routes.remove(&route);
                self.close_from(conn, 0);
            }
            RouteStatus::Dialling(_) if !state.waiting.is_empty() => state.close_when_sent = true,
            RouteStatus::Dialling(_) | RouteStatus::Down => {
                process.routes.remove(&route);
            }
        }
    }

    /// Closes one end of a connection. The other end is notified after the messages in flight.
    pub(super) fn close_from(&mut self, conn: usize, end: ConnEnd) {
        let at = self.now_us + self.latency();
        let connection = &mut self.conns[conn];
        connection.open[end] = false;
        let at = at.max(connection.last_us[end] + 1);
        let end = 1 - end;
        self.queue.schedule(at, SimEvent::Closed { conn, end });
    }

    /// Resets a random connection as ambient noise, and schedules the next reset.
    pub(super) fn break_random_conn(&mut self) {
        use rand::RngExt;
        let Some(every_us) = self.noise.reset_interval_us else {
            return;
        };
        let next = self.now_us + self.rng.random_range(0..=2 * every_us);
        self.queue.schedule(next, SimEvent::Break);
        let open: Vec<usize> = (0..self.conns.len())
            .rev()
            .filter(|&conn| self.conns[conn].open == [true, true])
            .take(64)
            .collect();
        if open.is_empty() {
            return;
        }
        let conn = open[self.rng.random_range(0..open.len())];
        self.break_conn(conn);
    }

    /// Resets a connection: both ends are notified, and messages in flight are lost.
    pub(super) fn break_conn(&mut self, conn: usize) {
        self.conns[conn].broken = true;
        for end in [0, 1] {
            let at = self.now_us + self.latency();
            self.queue.schedule(at, SimEvent::Closed { conn, end });
        }
    }

    /// Sends on the route if it is open. A client's messages wait while it is dialling.
    pub(super) fn send_on_route(&mut self, from: ProcessRun, route: Route, packet: Packet) {
        let Some(process) = self.running(from) else {
            return;
        };
        let waits = process.queues_while_dialling();
        match process.routes.get(&route).map(|state| state.status) {
            Some(RouteStatus::Open(conn)) => self.send(conn, 0, packet),
            Some(RouteStatus::Dialling(_)) if waits => self.queue_until_open(from, route, packet),
            Some(RouteStatus::Dialling(_) | RouteStatus::Down) | None => {}
        }
    }

    /// Queues the packet until the route opens, in as many copies as the sender's link rules produce.
    fn queue_until_open(&mut self, from: ProcessRun, route: Route, packet: Packet) {
        let to = self.nodes[self.route_target(route)].name.clone();
        let Some(process) = self.running(from) else {
            return;
        };
        let copies = process.links.on_send(&to, packet.kind()).copies().len();
        if let Some(state) = process.routes.get_mut(&route) {
            state.waiting.extend(std::iter::repeat_n(packet, copies));
        }
    }

    /// Sends on a connection, through the sender's link rules.
    pub(super) fn send(&mut self, conn: usize, from: ConnEnd, packet: Packet) {
        let connection = &self.conns[conn];
        let (sender, receiver) = (connection.ends[from], connection.ends[1 - from].node);
        if !connection.open[from] {
            return;
        }
        let verdict = self.apply_link_rules(sender, receiver, Side::Send, &packet);
        match verdict.unwrap_or(Verdict::Dropped) {
            Verdict::Untouched => self.transmit(conn, from, Box::new(packet)),
            Verdict::Dropped => {
                self.trace_message(conn, from, &packet, MessageOutcome::DroppedLeaving);
            }
            Verdict::Broken => {
                self.trace_message(conn, from, &packet, MessageOutcome::DroppedLeaving);
                self.break_conn(conn);
            }
            verdict @ Verdict::Copies(_) => {
                for hold in self.take_holds(sender, &verdict) {
                    let packet = Box::new(packet.clone());
                    if hold.total().is_zero() {
                        self.transmit(conn, from, packet);
                    } else {
                        let event = SimEvent::Transmit { conn, from, packet };
                        self.schedule_held(self.now_us, hold, event);
                    }
                }
            }
        }
    }

    /// Applies a process's link rules to a message that it sends or receives. Returns `None` if the process has exited.
    fn apply_link_rules(
        &mut self,
        run: ProcessRun,
        peer: NodeIndex,
        side: Side,
        packet: &Packet,
    ) -> Option<Verdict> {
        if self.running(run)?.links.is_healthy() {
            return Some(Verdict::Untouched);
        }
        let now = Duration::from_micros(self.now_us);
        let name = std::mem::take(&mut self.nodes[peer].name);
        let verdict = self.running(run).map(|process| match side {
            Side::Send => process
                .links
                .on_send_sized(&name, packet.kind(), || (packet.bytes(), now)),
            Side::Receive => process.links.on_receive(&name, packet.kind()),
        });
        self.nodes[peer].name = name;
        verdict
    }

    fn take_holds(&mut self, run: ProcessRun, verdict: &Verdict) -> Vec<Hold> {
        let process = self.running(run);
        process.map_or(Vec::new(), |process| process.links.take_holds(verdict))
    }

    /// Puts a message on the wire, subject to ambient loss and duplication.
    pub(super) fn transmit(&mut self, conn: usize, from: ConnEnd, packet: Box<Packet>) {
        if !self.conns[conn].open[from] {
            return;
        }
        if chance(&mut self.rng, self.noise.loss_ppm) {
            self.trace_message(conn, from, &packet, MessageOutcome::Lost);
            return;
        }
        if chance(&mut self.rng, self.noise.duplicate_ppm) {
            self.transmit_once(conn, from, packet.clone());
        }
        self.transmit_once(conn, from, packet);
    }

    fn transmit_once(&mut self, conn: usize, from: ConnEnd, packet: Box<Packet>) {
        use rand::RngExt;
        let mut at = self.now_us + self.latency();
        if chance(&mut self.rng, self.noise.reorder_ppm) {
            at += self.rng.random_range(0..=self.noise.reorder_us);
        } else {
            let last = &mut self.conns[conn].last_us[from];
            at = at.max(*last + 1);
            *last = at;
        }
        self.trace_message(conn, from, &packet, MessageOutcome::Arrives { at_us: at });
        self.queue
            .schedule(at, SimEvent::Arrive { conn, from, packet });
    }

    /// Passes an arriving message through the receiver's link rules.
    pub(super) fn arrive(&mut self, conn: usize, from: ConnEnd, packet: Box<Packet>) {
        let connection = &self.conns[conn];
        let (sender, receiver) = (connection.ends[from].node, connection.ends[1 - from]);
        if !connection.open[1 - from] || connection.broken {
            return;
        }
        let verdict = self.apply_link_rules(receiver, sender, Side::Receive, &packet);
        match verdict.unwrap_or(Verdict::Untouched) {
            Verdict::Untouched => self.deliver(conn, from, *packet),
            Verdict::Dropped | Verdict::Broken => {
                self.trace_message(conn, from, &packet, MessageOutcome::DroppedArriving);
            }
            verdict @ Verdict::Copies(_) => {
                for hold in self.take_holds(receiver, &verdict) {
                    let packet = packet.clone();
                    if hold.total().is_zero() {
                        self.deliver(conn, from, *packet);
                    } else {
                        let event = SimEvent::Deliver { conn, from, packet };
                        self.schedule_held(self.now_us, hold, event);
                    }
                }
            }
        }
    }

    /// Notifies one end that its connection is closed.
    pub(super) fn on_closed(&mut self, conn: usize, end: ConnEnd) {
        let connection = &mut self.conns[conn];
        if !std::mem::take(&mut connection.open[end]) {
            return;
        }
        let (run, route) = (connection.ends[end], connection.route);
        if end == 1 {
            return self.on_inbound_closed(run, conn);
        }
        let Some(process) = self.running(run) else {
            return;
        };
        let current = process.routes.get(&route).map(|state| state.status);
        if current == Some(RouteStatus::Open(conn)) {
            self.on_route_failed(run, route);
        }
    }

    /// Closes all connections of a process that exited.
    pub(super) fn close_all(&mut self, run: ProcessRun) {
        // Connections of earlier runs are already closed, and most connections are old.
        for conn in (0..self.conns.len()).rev() {
            for end in [0, 1] {
                if self.conns[conn].ends[end] == run && self.conns[conn].open[end] {
                    self.close_from(conn, end);
                }
            }
        }
    }

    pub(super) fn latency(&mut self) -> u64 {
        self.noise.link.sample(&mut self.rng)
    }
}
