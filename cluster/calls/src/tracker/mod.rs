//! Follows TCP connections, and gives each request its times and its outcome.
//!
//! The tracker takes the caller's point of view. It is shown segments twice: as they are sent, and as they are delivered.
//! Of the first kind it reads the callers', and of the second kind the callees'. It thereby sees every byte of both
//! streams, whatever the network loses, and a call's latency includes the retransmissions in both directions.
//!
//! A connection is followed from its SYN until its caller knows that it has ended. It therefore outlives a callee that
//! vanishes: the caller's further requests wait, or are reset.

mod call;
mod connection;
mod message;
mod requests;
pub(crate) mod segment;
mod stream;

use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::ops::ControlFlow;

pub use call::{Call, End, Subject};
use connection::Connection;
pub(crate) use message::{Examination, Interruption, Message};
pub use segment::Segment;
use segment::{ACK, SYN};

use crate::event::Direction;

/// At this number of connections, the quarter that has been idle for longest is forgotten.
const MAX_CONNECTIONS: usize = 1 << 16;
/// The memory for segments that wait for a gap to be filled, on all connections together.
const MAX_STORED_BYTES: usize = 32 << 20;
const EXPIRY_INTERVAL_US: u64 = 1_000_000;

/// The caller's and the callee's address and port, packed for fast comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key(u64, u64);

pub(crate) fn key(caller: SocketAddrV4, callee: SocketAddrV4) -> Key {
    let pack = |end: SocketAddrV4| u64::from(end.ip().to_bits()) << 16 | u64::from(end.port());
    Key(pack(caller), pack(callee))
}

impl Key {
    /// The caller and the callee.
    pub fn ends(self) -> [SocketAddrV4; 2] {
        [self.0, self.1].map(|end| SocketAddrV4::new(((end >> 16) as u32).into(), end as u16))
    }
}

/// Each connection has a tag of type `T`, which comes back with its calls.
#[derive(Debug)]
pub struct Tracker<T> {
    connections: BTreeMap<Key, (T, Connection)>,
    stored_bytes: usize,
    next_expiry_us: u64,
    /// The calls that the current step of a connection has ended.
    untagged: Vec<Call>,
    ended: Vec<(T, Call)>,
    /// Whether the messages that are read wait for [`Tracker::pass_until`].
    pub(crate) is_stoppable: bool,
}

impl<T> Default for Tracker<T> {
    fn default() -> Tracker<T> {
        Tracker {
            connections: BTreeMap::new(),
            stored_bytes: 0,
            next_expiry_us: 0,
            untagged: Vec::new(),
            ended: Vec::new(),
            is_stoppable: false,
        }
    }
}

impl<T: Copy> Tracker<T> {
    /// Reads a segment as its sender sends it. `tag` is called if the segment opens a connection.
    pub fn sent(&mut self, now_us: u64, segment: &Segment, tag: impl FnOnce() -> T) {
        let key = key(segment.from, segment.to);
        if segment.has(SYN) && !segment.has(ACK) {
            let known = self.connections.get(&key);
            if !known.is_some_and(|(_, connection)| connection.began_with(segment)) {
                self.abandon(now_us, key);
                self.make_room(now_us);
                let connection = Connection::open(now_us, segment);
                self.connections.insert(key, (tag(), connection));
            }
        }
        self.sent_on(now_us, key, segment);
    }

    pub(crate) fn sent_on(&mut self, now_us: u64, key: Key, segment: &Segment) {
        let is_stoppable = self.is_stoppable;
        self.step(key, |connection, ended| {
            connection.sent(now_us, segment, is_stoppable, ended)
        });
    }

    /// Reads a segment as it reaches its receiver.
    pub fn delivered(&mut self, now_us: u64, segment: &Segment) {
        let key = key(segment.to, segment.from);
        let is_stoppable = self.is_stoppable;
        self.step(key, |connection, ended| {
            connection.delivered(now_us, segment, is_stoppable, ended)
        });
    }

    /// Notes that a segment's sender was told that its destination is unreachable.
    pub fn unreachable(&mut self, now_us: u64, segment: &Segment) {
        let key = key(segment.from, segment.to);
        self.step(key, |connection, ended| {
            connection.fail_to_connect(now_us, "unreachable", ended)
        });
    }

    /// Ends the connections whose callers have left the network.
    pub fn remove_callers(&mut self, now_us: u64, has_left: impl Fn(&T) -> bool) {
        self.abandon_if(now_us, |tag, _| has_left(tag));
    }

    /// The calls that have ended since the last time. They are not quite in the order of their ends.
    pub fn take_ended(&mut self) -> impl Iterator<Item = (T, Call)> {
        self.ended.drain(..)
    }

    /// The calls that have not ended, with the outcome that they have if nothing more is observed.
    pub fn waiting(&self, now_us: u64) -> impl Iterator<Item = (T, Call)> {
        self.connections
            .values()
            .flat_map(move |(tag, connection)| {
                let mut calls = Vec::new();
                connection.list_unanswered(now_us, false, &mut calls);
                calls.into_iter().map(|call| (*tag, call))
            })
    }

    pub(crate) fn connection(&self, key: Key) -> Option<&(T, Connection)> {
        self.connections.get(&key)
    }

    /// Lets the pending messages of one direction pass, up to the first that `stops`.
    pub(crate) fn pass_until(
        &mut self,
        now_us: u64,
        key: Key,
        direction: Direction,
        stops: impl FnMut(Message) -> bool,
    ) {
        self.step(key, |connection, ended| {
            connection.pass_until(now_us, direction, stops, ended)
        });
    }

    pub(crate) fn interrupt(&mut self, now_us: u64, key: Key, interruption: Interruption) {
        self.step(key, |connection, ended| {
            connection.interrupt(now_us, interruption, ended)
        });
    }

    fn step(
        &mut self,
        key: Key,
        step: impl FnOnce(&mut Connection, &mut Vec<Call>) -> ControlFlow<()>,
    ) {
        let Some((tag, connection)) = self.connections.get_mut(&key) else {
            return;
        };
        self.stored_bytes -= connection.stored_bytes();
        let flow = step(connection, &mut self.untagged);
        (self.ended).extend(self.untagged.drain(..).map(|call| (*tag, call)));
        if flow.is_break() {
            self.connections.remove(&key);
        } else if self.stored_bytes + connection.stored_bytes() > MAX_STORED_BYTES {
            connection.skip_stored();
        } else {
            self.stored_bytes += connection.stored_bytes();
        }
    }

    fn abandon(&mut self, now_us: u64, key: Key) {
        self.step(key, |connection, ended| {
            connection.abandon(now_us, ended);
            ControlFlow::Break(())
        });
    }

    fn abandon_if(&mut self, now_us: u64, is_gone: impl Fn(&T, &Connection) -> bool) {
        let gone =
            (self.connections.iter()).filter(|(_, (tag, connection))| is_gone(tag, connection));
        for key in Vec::from_iter(gone.map(|(key, _)| *key)) {
            self.abandon(now_us, key);
        }
    }

    fn make_room(&mut self, now_us: u64) {
        if now_us >= self.next_expiry_us {
            self.next_expiry_us = now_us + EXPIRY_INTERVAL_US;
            self.abandon_if(now_us, |_, connection| connection.has_expired(now_us));
        }
        if self.connections.len() >= MAX_CONNECTIONS {
            let connections = self.connections.values();
            let mut times = Vec::from_iter(connections.map(|(_, connection)| connection.active_us));
            let limit_us = *times.select_nth_unstable(MAX_CONNECTIONS / 4).1;
            self.abandon_if(now_us, |_, connection| connection.active_us <= limit_us);
        }
    }
}

#[cfg(test)]
mod tests;
