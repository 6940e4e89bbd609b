//! The IP stacks of all nodes, without I/O: routing, delivery and timers. The kernel's own would run on real time.
//!
//! A packet for another node leaves through the sender's *wire*, which the harness's switch reads and writes like a TUN
//! device. All link faults are the switch's. IPv6 exists only on loopback.

mod packet;
mod readiness;
mod socket;
mod table;
mod tcp;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Range;

use nix::errno::Errno;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::clock::{MICROSECOND, Nanos, SECOND};
use super::machine::{NodeId, Table};
use super::recorder::scramble;
pub use packet::MSS;
use packet::{ACK, Body, FIN, Packet, RST, SYN};
use socket::Role;
pub use socket::{Envelope, Socket};
use tcp::{Connection, Phase};

pub type SocketId = usize;

/// One way between two nodes.
const LATENCY: Range<Nanos> = 50 * MICROSECOND..250 * MICROSECOND;
/// The switch answers for the name server of containers, although this is a loopback address.
const NAME_SERVER: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 11));
/// `net.core.rmem_default`, and the memory that Linux charges for a datagram besides its data.
const DATAGRAM_BUFFER: usize = 212_992;
const DATAGRAM_OVERHEAD: usize = 768;
const TIME_WAIT: Nanos = 60 * SECOND;
/// The length of [`Network::copies`] at which the switch is woken to take them.
const COPIES_WAKEUP_BYTES: usize = 64 << 10;

#[derive(Default)]
pub struct Host {
    pub addresses: Vec<IpAddr>,
    /// Frames for the switch, while it is attached.
    pub wire: Option<VecDeque<Vec<u8>>>,
    /// The nodes to which TCP data may bypass the switch.
    pub direct: BTreeSet<NodeId>,
    /// Whether those segments go into [`Network::copies`].
    pub copies_bypassed: bool,
    bound: BTreeSet<(u16, SocketId)>,
    /// By local and remote address.
    connections: BTreeMap<(SocketAddr, SocketAddr), SocketId>,
    last_port: u16,
    /// By port, then by address and [`socket::Options::reuse`]: when the last TIME-WAIT ends.
    time_wait: BTreeMap<u16, BTreeMap<(IpAddr, [bool; 2]), Nanos>>,
    /// The sockets whose beacons only approximate their state.
    pub approximated: BTreeSet<SocketId>,
    /// When the last packet from each sender arrives. Latency varies, but does not reorder.
    arrivals: BTreeMap<IpAddr, Nanos>,
    counters: table::Counters,
}

impl Host {
    fn is_local(&self, ip: IpAddr) -> bool {
        (ip.is_loopback() && ip != NAME_SERVER) || self.addresses.contains(&ip)
    }

    fn source_for(&self, to: IpAddr) -> nix::Result<IpAddr> {
        match to {
            IpAddr::V4(ip) if ip.is_loopback() && to != NAME_SERVER => {
                Ok(Ipv4Addr::LOCALHOST.into())
            }
            _ if self.is_local(to) => Ok(to),
            IpAddr::V4(ip) => {
                let is_near = |own: &&IpAddr| matches!(own, IpAddr::V4(own) if own.octets()[..3] == ip.octets()[..3]);
                self.addresses
                    .iter()
                    .find(is_near)
                    .or(self.addresses.first())
                    .copied()
                    .ok_or(Errno::ENETUNREACH)
            }
            IpAddr::V6(_) => Err(Errno::ENETUNREACH),
        }
    }
}

fn is_group(ip: IpAddr) -> bool {
    ip.is_multicast() || matches!(ip, IpAddr::V4(ip) if ip.octets()[3] == 255)
}

pub struct Network {
    now: Nanos,
    random: ChaCha8Rng,
    /// Salts the hash that spreads flows over the sockets of one port.
    salt: u64,
    pub hosts: Vec<Host>,
    pub sockets: Table<Socket>,
    /// By arrival time, then in order of sending.
    in_flight: BTreeMap<(Nanos, u64), (NodeId, Packet)>,
    packets: u64,
    binds: u64,
    timeouts: BTreeSet<(Nanos, SocketId)>,
    /// Those whose readiness may have risen.
    pub changed_sockets: BTreeSet<SocketId>,
    pub changed_wires: BTreeSet<NodeId>,
    /// The bypassed segments that the switch has yet to observe, as [`crate::abi::page::Page::copied_bytes`] describes them.
    pub copies: Vec<u8>,
}

impl Network {
    pub fn new(seed: u64) -> Network {
        Network {
            now: 0,
            random: ChaCha8Rng::seed_from_u64(seed),
            salt: seed,
            hosts: Vec::new(),
            sockets: Table::default(),
            in_flight: BTreeMap::new(),
            packets: 0,
            binds: 0,
            timeouts: BTreeSet::new(),
            changed_sockets: BTreeSet::new(),
            changed_wires: BTreeSet::new(),
            copies: Vec::new(),
        }
    }

    pub fn add_host(&mut self) -> NodeId {
        self.hosts.push(Host {
            last_port: self.random.random_range(socket::EPHEMERAL_PORTS),
            ..Host::default()
        });
        self.hosts.len() - 1
    }

    /// Takes a node off the network for good.
    pub fn detach(&mut self, node: NodeId) {
        self.hosts[node].wire = None;
        self.hosts[node].direct.clear();
        self.hosts
            .iter_mut()
            .for_each(|host| _ = host.direct.remove(&node));
    }

    pub fn next_due(&self) -> Option<Nanos> {
        let arrival = self.in_flight.first_key_value().map(|((at, _), _)| *at);
        arrival
            .into_iter()
            .chain(self.timeouts.first().map(|(at, _)| *at))
            .min()
    }

    pub fn advance(&mut self, now: Nanos) {
        self.now = now;
        while let Some(&(at, id)) = self.timeouts.first()
            && at <= now
        {
            self.with_connection(id, |connection| connection.expire(now));
        }
        while let Some(entry) = self
            .in_flight
            .first_entry()
            .filter(|entry| entry.key().0 <= now)
        {
            let (node, packet) = entry.remove();
            self.deliver(node, packet);
        }
    }

    /// Accepts a frame that the switch wrote to a node's wire.
    pub fn inject(&mut self, node: NodeId, frame: &[u8]) {
        Packet::decode(frame)
            .into_iter()
            .for_each(|packet| self.carry(node, packet));
    }

    fn carry(&mut self, to: NodeId, packet: Packet) {
        let arrival = self.hosts[to].arrivals.entry(packet.from.ip()).or_default();
        *arrival = (self.now + self.random.random_range(LATENCY)).max(*arrival);
        self.packets += 1;
        self.in_flight
            .insert((*arrival, self.packets), (to, packet));
    }

    fn loop_back(&mut self, node: NodeId, packet: Packet) {
        self.packets += 1;
        self.in_flight
            .insert((self.now, self.packets), (node, packet));
    }

    fn route(&mut self, node: NodeId, packet: Packet) {
        self.hosts[node].counters.out_datagrams += u64::from(matches!(packet.body, Body::Udp(_)));
        let (host, to) = (&self.hosts[node], packet.to.ip());
        if host.is_local(to) {
            return self.loop_back(node, packet);
        }
        // A segment must not overtake those that wait for the switch.
        let may_bypass = matches!(&packet.body, Body::Tcp(segment) if !segment.has(SYN | FIN | RST))
            && (host.wire.as_ref()).is_some_and(|wire| wire.iter().all(Vec::is_empty));
        if may_bypass
            && let Some(&peer) = host
                .direct
                .iter()
                .find(|&&peer| self.hosts[peer].addresses.contains(&to))
        {
            if host.copies_bypassed {
                self.copy(node, &packet);
            }
            return self.carry(peer, packet);
        }
        if let Some(wire) = &mut self.hosts[node].wire {
            wire.push_back(packet.encode());
            self.changed_wires.insert(node);
        }
    }

    fn copy(&mut self, node: NodeId, packet: &Packet) {
        let frame = packet.encode();
        self.copies.extend(self.now.to_ne_bytes());
        self.copies.extend((frame.len() as u32).to_ne_bytes());
        self.copies.extend(frame);
        if self.copies.len() >= COPIES_WAKEUP_BYTES
            && let Some(wire) = &mut self.hosts[node].wire
            && wire.is_empty()
        {
            wire.push_back(Vec::new());
            self.changed_wires.insert(node);
        }
    }

    /// The sockets that are bound to a packet's destination, the one that gets a unicast first.
    fn receivers(&self, node: NodeId, packet: &Packet, is_tcp: bool) -> Vec<SocketId> {
        let accepts = |socket: &Socket| match &socket.role {
            Role::Listener { .. } => is_tcp,
            Role::Datagram(_) => !is_tcp && socket.peer.is_none_or(|peer| peer == packet.from),
            Role::Unconnected | Role::Stream(_) => false,
        };
        let mut found = self.bound_to(node, packet.to.port());
        found.retain(|&id| accepts(&self.sockets[id]) && self.sockets[id].covers(packet.to.ip()));
        let rank = |&id: &SocketId| {
            (
                self.sockets[id].peer.is_none(),
                self.sockets[id].local.ip().is_unspecified(),
                self.sockets[id].is_v6,
            )
        };
        found.sort_by_key(|id| (rank(id), std::cmp::Reverse(self.sockets[*id].bound_as)));
        let group = found
            .iter()
            .take_while(|&id| rank(id) == rank(&found[0]) && self.sockets[*id].options.reuse()[1])
            .count();
        if group > 1 {
            let flow = format!("{} {}", packet.from, packet.to)
                .bytes()
                .fold(self.salt, |sum, byte| scramble(sum ^ u64::from(byte)));
            found.swap(0, flow as usize % group);
        }
        found
    }

    fn bound_to(&self, node: NodeId, port: u16) -> Vec<SocketId> {
        self.hosts[node]
            .bound
            .range((port, 0)..=(port, SocketId::MAX))
            .map(|(_, id)| *id)
            .collect()
    }

    fn deliver(&mut self, node: NodeId, packet: Packet) {
        let (now, connection) = (
            self.now,
            self.hosts[node]
                .connections
                .get(&(packet.to, packet.from))
                .copied(),
        );
        match (packet.body, connection) {
            (Body::Tcp(segment), Some(id)) => {
                self.with_connection(id, |connection| connection.receive(now, segment))
            }
            (
                Body::Unreachable {
                    is_tcp: true,
                    error,
                },
                Some(id),
            ) => self.with_connection(id, |connection| {
                if connection.phase == Phase::SynSent {
                    connection.close(Some(error));
                }
            }),
            (body, _) => self.deliver_unconnected(node, &Packet { body, ..packet }),
        }
    }

    fn deliver_unconnected(&mut self, node: NodeId, packet: &Packet) {
        let mut receivers = self.receivers(node, packet, matches!(packet.body, Body::Tcp(_)));
        let is_unicast = !is_group(packet.to.ip());
        if is_unicast {
            receivers.truncate(1);
        }
        match (&packet.body, receivers.first()) {
            (Body::Tcp(segment), _) if segment.has(RST) => {}
            (Body::Tcp(syn), Some(&listener)) if syn.has(SYN) && !syn.has(ACK) => {
                let parent = &self.sockets[listener];
                if matches!(&parent.role, Role::Listener { backlog, queue } if queue.len() <= *backlog)
                {
                    let id = self.sockets.add(parent.child(listener, packet.to));
                    self.hosts[node].bound.insert((packet.to.port(), id));
                    self.open_connection(id, packet.from, Some(syn));
                }
            }
            (Body::Tcp(segment), _) => self.route(node, packet.reply(Body::Tcp(segment.reset()))),
            (Body::Udp(_), None) if is_unicast => {
                self.route(
                    node,
                    packet.reply(Body::Unreachable {
                        is_tcp: false,
                        error: Errno::ECONNREFUSED,
                    }),
                );
            }
            (Body::Udp(data), _) => {
                self.hosts[node].counters.in_datagrams += receivers.len() as u64;
                for id in receivers {
                    let options = &self.sockets[id].options;
                    let room = options
                        .number(libc::SOL_SOCKET, libc::SO_RCVBUF, 0)
                        .map_or(DATAGRAM_BUFFER, |_| options.tcp.receive_buffer);
                    if let Role::Datagram(queue) = &mut self.sockets[id].role
                        && queue
                            .iter()
                            .map(|(_, data)| data.len() + DATAGRAM_OVERHEAD)
                            .sum::<usize>()
                            < room
                    {
                        let envelope = Envelope {
                            from: packet.from,
                            to: packet.to.ip(),
                            arrived: self.now,
                        };
                        queue.push_back((envelope, data.clone()));
                        self.note_arrival(id);
                    }
                }
            }
            (
                Body::Unreachable {
                    is_tcp: false,
                    error,
                },
                Some(&id),
            ) if self.sockets[id].peer.is_some()
                || self.sockets[id]
                    .options
                    .is_on(libc::IPPROTO_IP, libc::IP_RECVERR) =>
            {
                self.sockets[id].error = Some(*error);
                self.note_arrival(id);
            }
            (Body::Unreachable { .. }, _) => {}
        }
    }

    fn note_arrival(&mut self, id: SocketId) {
        self.sockets[id].arrivals += 1;
        self.changed_sockets.insert(id);
    }

    fn open_connection(&mut self, id: SocketId, peer: SocketAddr, syn: Option<&packet::Segment>) {
        let socket = &mut self.sockets[id];
        socket.role = Role::Stream(Box::new(Connection::open(
            self.now,
            self.random.random(),
            socket.options.tcp,
            syn,
        )));
        socket.peer = Some(peer);
        let counters = &mut self.hosts[socket.node].counters;
        match syn {
            None => counters.active_opens += 1,
            Some(_) => counters.passive_opens += 1,
        }
        self.hosts[socket.node]
            .connections
            .insert((socket.local, peer), id);
        self.flush(id);
    }

    /// Acts on a change of a socket's buffers or options.
    pub fn flush(&mut self, id: SocketId) {
        self.with_connection(id, |_| {});
    }

    /// Changes a socket's connection, if it has one, and carries out the consequences.
    fn with_connection(&mut self, id: SocketId, change: impl FnOnce(&mut Connection)) {
        let socket = &mut self.sockets[id];
        let (Role::Stream(connection), Some(peer)) = (&mut socket.role, socket.peer) else {
            return;
        };
        let (node, local, before) = (socket.node, socket.local, connection.phase);
        connection.settings = socket.options.tcp;
        let (received, unread) = (connection.received, connection.incoming.len());
        change(connection);
        // Data that nobody will read resets the connection.
        if socket.is_orphan && !connection.incoming.is_empty() {
            connection.abort();
        } else if socket.is_read_shut
            && connection.is_shut_down()
            && connection.incoming.len() > unread
        {
            connection.incoming.truncate(unread);
            connection.abort();
            connection.error = Some(Errno::ECONNRESET);
        }
        let was_open = connection.phase != Phase::Closed;
        connection.flush(self.now);
        let (output, phase) = (std::mem::take(&mut connection.output), connection.phase);
        socket.error = connection.error.take().or(socket.error);
        socket.arrivals += u64::from(connection.received != received || phase != before);
        if was_open && phase == Phase::Closed && connection.closed_first {
            self.hosts[node]
                .time_wait
                .entry(local.port())
                .or_default()
                .insert((local.ip(), socket.options.reuse()), self.now + TIME_WAIT);
        }
        if before == Phase::SynReceived && phase == Phase::Established {
            let delay = socket
                .options
                .number(libc::IPPROTO_TCP, libc::TCP_DEFER_ACCEPT, 0);
            socket.deferred_until = Some(self.now + delay.unwrap_or(0) * SECOND);
        }
        let is_acceptable = socket
            .deferred_until
            .take_if(|until| {
                *until <= self.now || connection.received > 1 || phase == Phase::Closed
            })
            .is_some()
            && !socket.is_orphan;
        let timeout = connection
            .next_timeout()
            .into_iter()
            .chain(socket.deferred_until)
            .min();
        if let Some(at) = std::mem::replace(&mut socket.timeout, timeout) {
            self.timeouts.remove(&(at, id));
        }
        self.timeouts.extend(timeout.map(|at| (at, id)));
        // The beacon of an established connection hangs up at its end, and then misses the `close`.
        let keeps_port = socket.requested.port() != 0 && !connection.was_established();
        let is_unowned = socket.is_orphan
            || (socket.listener.is_some()
                && before == Phase::SynReceived
                && phase == Phase::Closed);
        if let Some(listener) = socket.listener.filter(|_| is_acceptable)
            && let Role::Listener { queue, .. } = &mut self.sockets[listener].role
        {
            queue.push_back(id);
            self.note_arrival(listener);
        }
        for segment in output {
            self.route(
                node,
                Packet {
                    from: local,
                    to: peer,
                    body: Body::Tcp(segment),
                },
            );
        }
        self.changed_sockets.insert(id);
        if phase == Phase::Closed && before != Phase::Closed {
            self.hosts[node].connections.remove(&(local, peer));
            if !keeps_port {
                self.hosts[node].bound.remove(&(local.port(), id));
            }
        }
        if phase == Phase::Closed && is_unowned {
            self.remove(id);
        }
    }

    fn remove(&mut self, id: SocketId) {
        self.changed_sockets.remove(&id);
        if let Some(socket) = self.sockets.remove(id) {
            self.hosts[socket.node].approximated.remove(&id);
            self.hosts[socket.node]
                .bound
                .remove(&(socket.local.port(), id));
        }
    }
}
