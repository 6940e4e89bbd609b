//! The socket API over the IP stack, with Linux's errors. Nothing here blocks: `EAGAIN` means that the caller may wait.
//!
//! Addresses are canonical, so an IPv6 socket holds IPv4 addresses unmapped.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::Range;

use nix::errno::Errno;

use super::packet::{Body, Packet};
use super::tcp::{Connection, Phase, Settings, copy_range};
use super::{Network, SocketId, is_group};

use crate::supervisor::clock::{Nanos, SECOND};
use crate::supervisor::machine::NodeId;

pub const EPHEMERAL_PORTS: Range<u16> = 32768..61000;
const MAX_DATAGRAM: usize = 65_507;
const MAX_BACKLOG: usize = 4096;

#[derive(Debug, Clone, Default)]
pub struct Options {
    pub tcp: Settings,
    /// Every option that the program has set, by level and name.
    pub values: BTreeMap<(i32, i32), Vec<u8>>,
}

impl Options {
    pub fn is_on(&self, level: i32, name: i32) -> bool {
        self.values
            .get(&(level, name))
            .is_some_and(|value| value.iter().any(|&byte| byte != 0))
    }

    /// One of the integers of an option's value.
    pub(super) fn number(&self, level: i32, name: i32, index: usize) -> Option<i64> {
        let bytes = self
            .values
            .get(&(level, name))?
            .get(4 * index..)?
            .first_chunk()?;
        Some(i32::from_ne_bytes(*bytes).into())
    }

    /// The time of `SO_LINGER`, if that is on.
    pub fn linger(&self) -> Option<Nanos> {
        let field = |index| self.number(libc::SOL_SOCKET, libc::SO_LINGER, index);
        field(1)
            .filter(|_| field(0) != Some(0))
            .map(|seconds| seconds * SECOND)
    }

    /// `SO_REUSEADDR` and `SO_REUSEPORT`.
    pub(super) fn reuse(&self) -> [bool; 2] {
        [libc::SO_REUSEADDR, libc::SO_REUSEPORT].map(|name| self.is_on(libc::SOL_SOCKET, name))
    }
}

pub(super) enum Role {
    Unconnected,
    Listener {
        backlog: usize,
        queue: VecDeque<SocketId>,
    },
    Stream(Box<Connection>),
    Datagram(VecDeque<(Envelope, Vec<u8>)>),
}

/// The addresses of a received datagram, and the virtual time of its arrival.
#[derive(Clone, Copy)]
pub struct Envelope {
    pub from: SocketAddr,
    pub to: IpAddr,
    pub arrived: Nanos,
}

pub struct Socket {
    pub is_v6: bool,
    /// The port is 0 until the socket is bound.
    pub local: SocketAddr,
    pub options: Options,
    pub error: Option<Errno>,
    pub(super) node: NodeId,
    pub(super) role: Role,
    pub(super) peer: Option<SocketAddr>,
    /// The listener that has not handed it out yet.
    pub(super) listener: Option<SocketId>,
    /// Closed by the program, but still sending.
    pub(super) is_orphan: bool,
    pub(super) arrivals: u64,
    /// Its place in the order of all `bind` calls.
    pub(super) bound_as: u64,
    pub(super) timeout: Option<Nanos>,
    /// The address that `bind` was given.
    pub(super) requested: SocketAddr,
    pub(super) is_read_shut: bool,
    /// Of a datagram socket.
    pub(super) is_write_shut: bool,
    /// The time until which an established connection is kept from its listener, unless data arrives.
    pub(super) deferred_until: Option<Nanos>,
    /// Whether `connect` has yet to report its result.
    is_connecting: bool,
}

impl Socket {
    pub fn new(node: NodeId, is_v6: bool, is_tcp: bool) -> Socket {
        let any = if is_v6 {
            IpAddr::from(Ipv6Addr::UNSPECIFIED)
        } else {
            Ipv4Addr::UNSPECIFIED.into()
        };
        Socket {
            is_v6,
            local: (any, 0).into(),
            options: Options::default(),
            error: None,
            node,
            role: if is_tcp {
                Role::Unconnected
            } else {
                Role::Datagram(VecDeque::new())
            },
            peer: None,
            listener: None,
            is_orphan: false,
            arrivals: 0,
            bound_as: 0,
            timeout: None,
            requested: (any, 0).into(),
            is_read_shut: false,
            is_write_shut: false,
            deferred_until: None,
            is_connecting: false,
        }
    }

    pub(super) fn child(&self, listener: SocketId, local: SocketAddr) -> Socket {
        Socket {
            local,
            options: self.options.clone(),
            listener: Some(listener),
            ..Socket::new(self.node, self.is_v6, true)
        }
    }

    pub fn is_tcp(&self) -> bool {
        !matches!(self.role, Role::Datagram(_))
    }

    pub fn is_unconnected(&self) -> bool {
        matches!(self.role, Role::Unconnected)
    }

    /// Whether it is closed, and its peer has yet to acknowledge that.
    pub fn is_draining(&self) -> bool {
        self.is_orphan && matches!(&self.role, Role::Stream(connection) if !connection.is_flushed())
    }

    pub fn is_listening(&self) -> bool {
        matches!(self.role, Role::Listener { .. })
    }

    /// The number of Linux's TCP state.
    pub fn state(&self) -> u8 {
        match &self.role {
            Role::Listener { .. } => 10,
            Role::Stream(connection) => match connection.phase {
                Phase::Established if connection.is_at_end() => 8,
                Phase::Established if connection.is_shut_down() => 5,
                Phase::Established => 1,
                Phase::SynSent => 2,
                Phase::SynReceived => 3,
                Phase::Closed => 7,
            },
            Role::Datagram(_) if self.peer.is_some() => 1,
            Role::Unconnected | Role::Datagram(_) => 7,
        }
    }

    pub fn peer(&self) -> nix::Result<SocketAddr> {
        match &self.role {
            Role::Stream(connection) if connection.phase != Phase::Established => {
                Err(Errno::ENOTCONN)
            }
            _ => self.peer.ok_or(Errno::ENOTCONN),
        }
    }

    /// The bytes that can be read at once, and those that are not acknowledged.
    pub fn queued(&self) -> (usize, usize) {
        match &self.role {
            Role::Stream(connection) => (connection.incoming.len(), connection.outgoing.len()),
            Role::Datagram(queue) => (queue.front().map_or(0, |(_, data)| data.len()), 0),
            Role::Unconnected | Role::Listener { .. } => (0, 0),
        }
    }

    /// An upper bound on what [`Network::send`] looks at.
    pub fn send_limit(&self) -> usize {
        match &self.role {
            Role::Stream(connection) => connection.send_space().max(1),
            _ => MAX_DATAGRAM + 1,
        }
    }

    pub(super) fn covers(&self, ip: IpAddr) -> bool {
        match self.local.ip() {
            own if !own.is_unspecified() => own == ip,
            IpAddr::V4(_) => ip.is_ipv4(),
            IpAddr::V6(_) => {
                ip.is_ipv6() || !self.options.is_on(libc::IPPROTO_IPV6, libc::IPV6_V6ONLY)
            }
        }
    }

    fn conflicts_with(&self, other: &Socket) -> bool {
        let both = |name| {
            [self, other]
                .iter()
                .all(|socket| socket.options.is_on(libc::SOL_SOCKET, name))
        };
        let may_share =
            both(libc::SO_REUSEPORT) || (both(libc::SO_REUSEADDR) && !other.is_listening());
        self.is_tcp() == other.is_tcp()
            && (self.covers(other.local.ip()) || other.covers(self.local.ip()))
            && !may_share
    }
}

impl Network {
    pub fn bind(&mut self, id: SocketId, address: SocketAddr) -> nix::Result<()> {
        let (socket, ip) = (&mut self.sockets[id], address.ip());
        let is_free = socket.options.is_on(libc::IPPROTO_IP, libc::IP_FREEBIND);
        if !(is_free
            || ip.is_unspecified()
            || ip.is_loopback()
            || is_group(ip)
            || self.hosts[socket.node].is_local(ip))
        {
            return Err(Errno::EADDRNOTAVAIL);
        }
        if socket.local.port() != 0 {
            return Err(Errno::EINVAL);
        }
        let before = std::mem::replace(&mut socket.local, address);
        self.check_port(id)
            .inspect_err(|_| self.sockets[id].local = before)?;
        self.binds += 1;
        (self.sockets[id].requested, self.sockets[id].bound_as) = (address, self.binds);
        self.claim_port(id)
    }

    fn check_port(&self, id: SocketId) -> nix::Result<()> {
        let socket = &self.sockets[id];
        let mut others = self.bound_to(socket.node, socket.local.port()).into_iter();
        let is_taken =
            others.any(|other| other != id && socket.conflicts_with(&self.sockets[other]));
        let [address, port] = socket.options.reuse();
        let mut ended = self.hosts[socket.node]
            .time_wait
            .get(&socket.local.port())
            .into_iter()
            .flatten();
        let is_in_time_wait = socket.is_tcp()
            && ended.any(|(&(ip, reuse), &until)| {
                until > self.now && socket.covers(ip) && !(address && reuse[0] || port && reuse[1])
            });
        if is_taken || is_in_time_wait {
            Err(Errno::EADDRINUSE)
        } else {
            Ok(())
        }
    }

    /// Registers the socket's port, after choosing one if it has none.
    fn claim_port(&mut self, id: SocketId) -> nix::Result<()> {
        let node = self.sockets[id].node;
        if self.sockets[id].local.port() == 0 {
            let mut ports =
                (self.hosts[node].last_port + 1..EPHEMERAL_PORTS.end).chain(EPHEMERAL_PORTS);
            let port = ports
                .find(|&port| self.bound_to(node, port).is_empty())
                .ok_or(Errno::EADDRNOTAVAIL)?;
            self.hosts[node].last_port = port;
            self.sockets[id].local.set_port(port);
        }
        self.hosts[node]
            .bound
            .insert((self.sockets[id].local.port(), id));
        Ok(())
    }

    pub fn listen(&mut self, id: SocketId, wanted: usize) -> nix::Result<()> {
        match &mut self.sockets[id].role {
            Role::Datagram(_) => return Err(Errno::EOPNOTSUPP),
            Role::Stream(_) => return Err(Errno::EINVAL),
            Role::Listener { backlog, .. } => *backlog = wanted.min(MAX_BACKLOG),
            Role::Unconnected => {
                self.check_port(id).and_then(|()| self.claim_port(id))?;
                self.sockets[id].role = Role::Listener {
                    backlog: wanted.min(MAX_BACKLOG),
                    queue: VecDeque::new(),
                };
            }
        }
        Ok(())
    }

    /// The peer of the connection that [`Network::accept`] returns next.
    pub fn next_peer(&self, id: SocketId) -> nix::Result<SocketAddr> {
        match &self.sockets[id].role {
            Role::Listener { queue, .. } => queue
                .front()
                .and_then(|&child| self.sockets[child].peer)
                .ok_or(Errno::EAGAIN),
            Role::Datagram(_) => Err(Errno::EOPNOTSUPP),
            _ => Err(Errno::EINVAL),
        }
    }

    pub fn accept(&mut self, id: SocketId) -> Option<SocketId> {
        let Role::Listener { queue, .. } = &mut self.sockets[id].role else {
            return None;
        };
        queue
            .pop_front()
            .inspect(|&child| self.sockets[child].listener = None)
    }

    /// The source and the destination of packets that a socket sends to `to`.
    fn endpoints(
        &mut self,
        id: SocketId,
        mut to: SocketAddr,
    ) -> nix::Result<(SocketAddr, SocketAddr)> {
        let socket = &self.sockets[id];
        let own = Some(socket.requested.ip()).filter(|ip| !ip.is_unspecified() && !is_group(*ip));
        if to.ip().is_unspecified() {
            to.set_ip(own.unwrap_or(if to.is_ipv4() {
                Ipv4Addr::LOCALHOST.into()
            } else {
                Ipv6Addr::LOCALHOST.into()
            }));
        }
        let source = own.unwrap_or(self.hosts[socket.node].source_for(to.ip())?);
        if source.is_ipv4() != to.is_ipv4()
            || (own.is_none()
                && !is_group(socket.local.ip())
                && socket.peer.is_none()
                && !socket.covers(source))
        {
            return Err(Errno::ENETUNREACH);
        }
        if source.is_loopback() && !self.hosts[socket.node].is_local(to.ip()) {
            return Err(Errno::EINVAL);
        }
        self.claim_port(id)?;
        Ok(((source, self.sockets[id].local.port()).into(), to))
    }

    /// Starts a connection, or reports on the one that was started.
    pub fn connect(&mut self, id: SocketId, to: SocketAddr) -> nix::Result<()> {
        let socket = &mut self.sockets[id];
        match &socket.role {
            Role::Listener { .. } => Err(Errno::EISCONN),
            Role::Stream(connection)
                if matches!(connection.phase, Phase::SynSent | Phase::SynReceived) =>
            {
                Err(Errno::EALREADY)
            }
            Role::Stream(connection) if connection.was_established() => {
                std::mem::take(&mut socket.is_connecting)
                    .then_some(())
                    .ok_or(Errno::EISCONN)
            }
            Role::Stream(_) => {
                let error = socket.error.take().unwrap_or(Errno::ECONNABORTED);
                self.disconnect(id);
                Err(error)
            }
            Role::Unconnected | Role::Datagram(_) => {
                let (local, peer) = self.endpoints(id, to)?;
                let socket = &mut self.sockets[id];
                if socket.is_tcp()
                    && self.hosts[socket.node]
                        .connections
                        .contains_key(&(local, peer))
                {
                    return Err(Errno::EADDRNOTAVAIL);
                }
                (socket.local, socket.peer, socket.is_connecting) = (local, Some(peer), true);
                if !socket.is_tcp() {
                    return Ok(());
                }
                self.open_connection(id, peer, None);
                Err(Errno::EINPROGRESS)
            }
        }
    }

    pub fn disconnect(&mut self, id: SocketId) {
        self.with_connection(id, Connection::abort);
        self.close_children(id);
        let socket = &mut self.sockets[id];
        if socket.requested.port() == 0 {
            self.hosts[socket.node]
                .bound
                .remove(&(socket.local.port(), id));
        }
        (socket.local, socket.peer) = (socket.requested, None);
        if socket.is_tcp() {
            (socket.role, socket.is_read_shut) = (Role::Unconnected, false);
        }
    }

    /// Returns the number of bytes that were taken.
    pub fn send(
        &mut self,
        id: SocketId,
        data: &[u8],
        to: Option<SocketAddr>,
    ) -> nix::Result<usize> {
        let socket = &mut self.sockets[id];
        if !socket.is_tcp() && to.or(socket.peer).is_none() {
            return self.claim_port(id).and(Err(Errno::EDESTADDRREQ));
        }
        socket.error.take().map_or(Ok(()), Err)?;
        match &mut socket.role {
            Role::Datagram(_) if socket.is_write_shut => self.claim_port(id).and(Err(Errno::EPIPE)),
            Role::Stream(connection) if !connection.is_shut_down() => {
                let count = connection.send_space().min(data.len());
                if !connection.was_established() || (count == 0 && !data.is_empty()) {
                    return Err(Errno::EAGAIN);
                }
                connection.outgoing.extend(&data[..count]);
                self.flush(id);
                Ok(count)
            }
            Role::Datagram(_) if data.len() > MAX_DATAGRAM => Err(Errno::EMSGSIZE),
            Role::Datagram(_) if to.is_some_and(|to| to.port() == 0) => Err(Errno::EINVAL),
            Role::Datagram(_) => {
                let (node, to) = (socket.node, to.or(socket.peer).ok_or(Errno::EDESTADDRREQ)?);
                let (level, name) = (libc::IPPROTO_IP, libc::IP_MULTICAST_LOOP);
                let loops = !socket.options.values.contains_key(&(level, name))
                    || socket.options.is_on(level, name);
                let (from, to) = self.endpoints(id, to)?;
                let packet = Packet {
                    from,
                    to,
                    body: Body::Udp(data.to_vec()),
                };
                if loops && is_group(to.ip()) {
                    self.loop_back(node, packet.clone());
                }
                self.route(node, packet);
                Ok(data.len())
            }
            _ => Err(Errno::EPIPE),
        }
    }

    /// Returns up to `limit` bytes of a stream, or a whole datagram with its sender.
    pub fn receive(
        &mut self,
        id: SocketId,
        limit: usize,
        peeks: bool,
    ) -> nix::Result<(Vec<u8>, Option<Envelope>)> {
        let socket = &mut self.sockets[id];
        let is_at_end = match &mut socket.role {
            Role::Stream(connection)
                if !connection.incoming.is_empty() || connection.has_peer_fin() =>
            {
                let count = limit.min(connection.incoming.len());
                let data = copy_range(&connection.incoming, 0, count);
                connection.incoming.drain(..if peeks { 0 } else { count });
                self.flush(id);
                return Ok((data, None));
            }
            Role::Stream(connection) => connection.is_at_end(),
            Role::Datagram(_) if socket.error.is_some() => false,
            Role::Datagram(queue) => match if peeks {
                queue.front().cloned()
            } else {
                queue.pop_front()
            } {
                Some((envelope, data)) => return Ok((data, Some(envelope))),
                None => false,
            },
            Role::Unconnected | Role::Listener { .. } => return Err(Errno::ENOTCONN),
        };
        socket.error.take().map_or(Ok(()), Err)?;
        if is_at_end || socket.is_read_shut {
            Ok((Vec::new(), None))
        } else {
            Err(Errno::EAGAIN)
        }
    }

    pub fn shut_down(&mut self, id: SocketId, reading: bool, writing: bool) -> nix::Result<()> {
        let socket = &mut self.sockets[id];
        socket.is_read_shut |=
            reading && matches!(socket.role, Role::Stream(_) | Role::Datagram(_));
        socket.is_write_shut |= writing;
        // Linux wakes every waiter.
        socket.arrivals += 1;
        match &socket.role {
            Role::Listener { .. } if reading => self.disconnect(id),
            Role::Listener { .. } => {}
            Role::Stream(connection) if connection.phase == Phase::SynSent => {
                self.with_connection(id, |connection| connection.close(Some(Errno::ECONNRESET)));
            }
            _ => {
                socket.peer()?;
                if writing {
                    self.with_connection(id, Connection::shut_down);
                }
            }
        }
        Ok(())
    }

    pub fn close(&mut self, id: SocketId) {
        self.close_children(id);
        let socket = &mut self.sockets[id];
        socket.is_orphan = true;
        self.hosts[socket.node].approximated.remove(&id);
        let is_orderly = socket.peer().is_ok()
            && socket.listener.is_none()
            && socket.options.linger() != Some(0);
        match socket.role {
            Role::Stream(_) if is_orderly => self.with_connection(id, Connection::shut_down),
            Role::Stream(_) => self.with_connection(id, Connection::abort),
            _ => self.remove(id),
        }
    }

    fn close_children(&mut self, id: SocketId) {
        if self.sockets[id].is_listening() {
            self.sockets
                .select(|socket| socket.listener == Some(id))
                .into_iter()
                .for_each(|child| self.close(child));
        }
    }
}
