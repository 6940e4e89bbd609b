//! One end of a TCP connection (RFC 9293), as a state machine with Linux's default timeouts.
//!
//! It has flow control, slow start, NewReno's recovery, keepalive and `TCP_USER_TIMEOUT`. It has no Nagle delay,
//! delayed or selective acknowledgements, or urgent data. Positions count from the SYN, which is 0.

use std::collections::{BTreeMap, VecDeque};

use nix::errno::Errno;

use super::packet::{ACK, FIN, MSS, RST, SYN, Segment};
use crate::supervisor::clock::{MILLISECOND, Nanos, SECOND};

const MAX_SEGMENT: u64 = 44 * MSS as u64;
const INITIAL_WINDOW: u64 = 10 * MSS as u64;
const INITIAL_RTO: Nanos = SECOND;
const MIN_RTO: Nanos = 200 * MILLISECOND;
const MAX_RTO: Nanos = 120 * SECOND;
/// `tcp_syn_linear_timeouts`, since Linux 6.5: further retransmissions of a SYN, before the backoff begins.
const SYN_LINEAR_TIMEOUTS: u32 = 4;
/// `tcp_syn_retries` and `tcp_retries2`.
const SYN_RETRIES: u32 = 6;
const DATA_RETRIES: u32 = 15;

/// The socket options that affect a connection.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    pub send_buffer: usize,
    pub receive_buffer: usize,
    pub keeps_alive: bool,
    pub keepalive_idle: Nanos,
    pub keepalive_interval: Nanos,
    pub keepalive_probes: u32,
    pub user_timeout: Option<Nanos>,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            send_buffer: 2 << 20,
            receive_buffer: 1 << 20,
            keeps_alive: false,
            keepalive_idle: 7200 * SECOND,
            keepalive_interval: 75 * SECOND,
            keepalive_probes: 9,
            user_timeout: None,
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Phase {
    #[default]
    SynSent,
    SynReceived,
    Established,
    Closed,
}

#[derive(Debug, Default)]
pub struct Connection {
    pub phase: Phase,
    pub settings: Settings,
    /// The error that closed the connection, until the socket takes it.
    pub error: Option<Errno>,
    pub output: Vec<Segment>,

    own_origin: u32,
    /// Data from the first unacknowledged byte on.
    pub outgoing: VecDeque<u8>,
    acknowledged: u64,
    sent: u64,
    own_fin: Option<u64>,
    /// Whether it sent its FIN before it received one, and so ends in TIME-WAIT.
    pub closed_first: bool,
    peer_window: u64,
    congestion_window: u64,
    duplicate_acks: u32,
    /// Loss recovery lasts until this position is acknowledged.
    recovery_end: u64,

    peer_origin: u32,
    pub incoming: VecDeque<u8>,
    pub received: u64,
    out_of_order: BTreeMap<u64, Vec<u8>>,
    peer_fin: Option<u64>,
    advertised: usize,
    owes_ack: bool,

    /// The position whose round trip is being measured, and when it was sent.
    timed: Option<(u64, Nanos)>,
    round_trip: Option<Nanos>,
    retransmit_at: Option<Nanos>,
    backoff: u32,
    /// Whether the next timeout is a tail loss probe (RFC 8985), which starts no backoff. Linux delays the probe of a lone
    /// packet by a whole timeout. With more in flight it probes at once, which shifts no timeout and is not modelled.
    probes_tail: bool,
    /// Retransmissions and probes since the peer was last heard.
    unanswered: u32,
    stalled_since: Nanos,
    last_heard: Nanos,
}

/// The position of a sequence number that is within 2 GiB of `near`. It is negative before the SYN.
fn position(number: u32, origin: u32, near: u64) -> i64 {
    near as i64 + i64::from(number.wrapping_sub(origin).wrapping_sub(near as u32) as i32)
}

pub fn copy_range(bytes: &VecDeque<u8>, start: usize, end: usize) -> Vec<u8> {
    let (front, back) = bytes.as_slices();
    let split = front.len();
    [
        &front[start.min(split)..end.min(split)],
        &back[start.saturating_sub(split)..end.saturating_sub(split)],
    ]
    .concat()
}

impl Connection {
    /// Opens a connection: passively if the peer's SYN is given.
    pub fn open(
        now: Nanos,
        own_origin: u32,
        settings: Settings,
        syn: Option<&Segment>,
    ) -> Connection {
        let mut connection = Connection {
            settings,
            own_origin,
            sent: 1,
            congestion_window: INITIAL_WINDOW,
            timed: Some((1, now)),
            ..Connection::default()
        };
        if let Some(syn) = syn {
            (
                connection.phase,
                connection.peer_origin,
                connection.received,
            ) = (Phase::SynReceived, syn.sequence, 1);
        }
        connection.transmit(0, 1);
        connection
    }

    pub fn is_shut_down(&self) -> bool {
        self.own_fin.is_some() || self.phase == Phase::Closed
    }

    pub fn is_at_end(&self) -> bool {
        self.has_peer_fin() || self.phase == Phase::Closed
    }

    pub fn has_peer_fin(&self) -> bool {
        self.peer_fin.is_some_and(|fin| fin < self.received)
    }

    pub fn was_established(&self) -> bool {
        self.acknowledged > 0
    }

    pub fn send_space(&self) -> usize {
        self.settings
            .send_buffer
            .saturating_sub(self.outgoing.len())
    }

    fn receive_window(&self) -> usize {
        self.settings
            .receive_buffer
            .saturating_sub(self.incoming.len())
    }

    /// The position after everything that was queued.
    fn end(&self) -> u64 {
        self.own_fin.map_or(
            self.acknowledged.max(1) + self.outgoing.len() as u64,
            |fin| fin + 1,
        )
    }

    /// Whether everything that was queued has been acknowledged.
    pub fn is_flushed(&self) -> bool {
        self.acknowledged == self.end()
    }

    pub fn shut_down(&mut self) {
        self.closed_first |= !self.is_at_end();
        self.own_fin = self.own_fin.or(Some(self.end()));
    }

    pub fn abort(&mut self) {
        if matches!(self.phase, Phase::SynReceived | Phase::Established) {
            self.emit(RST | ACK, self.sent, Vec::new());
        }
        self.close(None);
    }

    pub fn close(&mut self, error: Option<Errno>) {
        (self.phase, self.error, self.outgoing) = (Phase::Closed, error, VecDeque::new());
        self.incoming.shrink_to_fit();
    }

    fn emit(&mut self, flags: u8, position: u64, data: Vec<u8>) {
        (self.advertised, self.owes_ack) = (self.receive_window(), false);
        self.output.push(Segment {
            flags,
            sequence: self.own_origin.wrapping_add(position as u32),
            acknowledged: self.peer_origin.wrapping_add(self.received as u32),
            window: self.advertised,
            data,
        });
    }

    fn transmit(&mut self, from: u64, to: u64) {
        if from == 0 {
            return self.emit(
                if self.phase == Phase::SynSent {
                    SYN
                } else {
                    SYN | ACK
                },
                0,
                Vec::new(),
            );
        }
        let has_fin = self.own_fin == Some(to - 1);
        let [start, end] =
            [from, to - u64::from(has_fin)].map(|at| (at - self.acknowledged) as usize);
        self.emit(
            if has_fin { ACK | FIN } else { ACK },
            from,
            copy_range(&self.outgoing, start, end),
        );
    }

    fn retransmit(&mut self) {
        self.timed = None;
        self.transmit(
            self.acknowledged,
            self.sent
                .min(self.acknowledged + self.congestion_window.min(MAX_SEGMENT)),
        );
    }

    /// Sends what the windows allow. Must follow every other change.
    pub fn flush(&mut self, now: Nanos) {
        if self.phase == Phase::Established {
            let limit = self
                .end()
                .min(self.acknowledged + self.peer_window.min(self.congestion_window));
            while self.sent < limit {
                let to = limit.min(self.sent + MAX_SEGMENT);
                self.probes_tail = self.sent == self.acknowledged && to - self.sent <= MSS as u64;
                self.transmit(self.sent, to);
                self.timed.get_or_insert((to, now));
                self.sent = to;
            }
            if self.owes_ack || self.receive_window() >= (2 * self.advertised).max(MSS) {
                self.emit(ACK, self.sent, Vec::new());
            }
            if self.own_fin.is_some() && self.acknowledged == self.end() && self.has_peer_fin() {
                self.close(None);
            }
        }
        if self.retransmit_at.is_none() && self.acknowledged < self.end() {
            (self.retransmit_at, self.stalled_since) = (Some(now + self.timeout()), now);
        }
    }

    fn timeout(&self) -> Nanos {
        let base = self
            .round_trip
            .map_or(INITIAL_RTO, |time| time + time.max(MIN_RTO));
        let backoff = self.backoff.saturating_sub(self.linear_timeouts());
        (base << backoff.min(10)).min(MAX_RTO)
    }

    fn linear_timeouts(&self) -> u32 {
        match self.phase {
            Phase::SynSent => SYN_LINEAR_TIMEOUTS,
            _ => 0,
        }
    }

    pub fn receive(&mut self, now: Nanos, segment: Segment) {
        let acknowledged = position(segment.acknowledged, self.own_origin, self.acknowledged);
        if self.phase == Phase::SynSent {
            match (segment.has(ACK) && acknowledged == 1, segment.has(RST)) {
                (true, true) => return self.close(Some(Errno::ECONNREFUSED)),
                (true, false) if segment.has(SYN) => {
                    (self.peer_origin, self.received) = (segment.sequence, 1)
                }
                // A simultaneous open, as when a socket connects to its own port.
                (false, false) if segment.flags == SYN => {
                    (self.phase, self.peer_origin, self.received) =
                        (Phase::SynReceived, segment.sequence, 1);
                    return self.retransmit();
                }
                // The peer still has an earlier connection with these ports.
                (false, false) => return self.output.push(segment.reset()),
                _ => return,
            }
        }
        let start = position(segment.sequence, self.peer_origin, self.received);
        let ahead = start - self.received as i64;
        let is_foreign =
            ahead.unsigned_abs() > 1 << 24 || (segment.has(ACK) && acknowledged > self.sent as i64);
        if segment.has(RST) && (0..1 << 24).contains(&ahead) {
            return self.close(match (self.has_peer_fin(), self.own_fin) {
                (true, Some(_)) => None,
                (true, None) => Some(Errno::EPIPE),
                (false, _) => Some(Errno::ECONNRESET),
            });
        }
        if is_foreign || segment.has(RST) || !segment.has(ACK) {
            match self.phase {
                Phase::SynReceived if segment.has(SYN) => self.retransmit(),
                _ => self.owes_ack |= segment.has(SYN),
            }
            return;
        }
        (self.last_heard, self.unanswered) = (now, 0);
        if acknowledged >= self.acknowledged as i64 {
            self.acknowledge(now, acknowledged as u64, &segment);
        }
        // An old sequence number marks a probe.
        self.owes_ack |= !segment.data.is_empty() || segment.has(SYN | FIN) || ahead == -1;
        if start > 0 {
            self.reassemble(start as u64, segment);
        }
    }

    fn acknowledge(&mut self, now: Nanos, position: u64, segment: &Segment) {
        let (progress, window) = (position - self.acknowledged, segment.window as u64);
        let is_update = std::mem::replace(&mut self.peer_window, window) < window;
        if progress == 0 {
            let is_duplicate = !is_update && segment.data.is_empty() && position < self.sent;
            self.duplicate_acks += u32::from(is_duplicate);
            if is_duplicate && self.duplicate_acks >= 2 && position >= self.recovery_end {
                (self.recovery_end, self.congestion_window) =
                    (self.sent, (self.congestion_window / 2).max(INITIAL_WINDOW));
                self.retransmit();
            }
            return;
        }
        let bytes = (position - self.acknowledged.max(1)) as usize;
        self.outgoing.drain(..bytes.min(self.outgoing.len()));
        (self.phase, self.acknowledged) = (Phase::Established, position);
        (self.retransmit_at, self.backoff, self.duplicate_acks) = (None, 0, 0);
        self.congestion_window =
            (self.congestion_window + progress).min(self.settings.send_buffer as u64);
        if let Some((_, sent_at)) = self.timed.take_if(|(timed, _)| *timed <= position) {
            self.round_trip = Some(
                self.round_trip
                    .map_or(now - sent_at, |old| (3 * old + now - sent_at) / 4),
            );
        }
        if position < self.recovery_end {
            self.retransmit();
        }
    }

    fn reassemble(&mut self, start: u64, segment: Segment) {
        if segment.has(FIN) {
            self.peer_fin = Some(start + segment.data.len() as u64);
        }
        if segment.data.len() > self.out_of_order.get(&start).map_or(0, Vec::len) {
            self.out_of_order.insert(start, segment.data);
        }
        while let Some(entry) = self
            .out_of_order
            .first_entry()
            .filter(|entry| *entry.key() <= self.received)
        {
            let (start, data) = entry.remove_entry();
            let new = data
                .get((self.received - start) as usize..)
                .unwrap_or_default();
            self.incoming.extend(new);
            self.received += new.len() as u64;
        }
        self.received += u64::from(self.peer_fin == Some(self.received));
    }

    /// When [`Connection::expire`] has work.
    pub fn next_timeout(&self) -> Option<Nanos> {
        let Settings {
            keeps_alive,
            keepalive_idle,
            keepalive_interval,
            user_timeout,
            ..
        } = self.settings;
        match self.retransmit_at {
            _ if self.phase == Phase::Closed => None,
            Some(at) => Some(user_timeout.map_or(at, |limit| at.min(self.stalled_since + limit))),
            None => keeps_alive.then(|| {
                self.last_heard + keepalive_idle + i64::from(self.unanswered) * keepalive_interval
            }),
        }
    }

    pub fn expire(&mut self, now: Nanos) {
        if self.next_timeout().is_none_or(|at| at > now) {
            return;
        }
        let gives_up = match (self.retransmit_at, self.settings.user_timeout) {
            (Some(_), Some(limit)) => now >= self.stalled_since + limit,
            (None, Some(limit)) => self.unanswered > 0 && now >= self.last_heard + limit,
            (Some(_), None) => {
                self.unanswered
                    >= if self.was_established() {
                        DATA_RETRIES
                    } else {
                        SYN_RETRIES + self.linear_timeouts()
                    }
            }
            (None, None) => self.unanswered >= self.settings.keepalive_probes,
        };
        if gives_up {
            return self.close(Some(Errno::ETIMEDOUT));
        }
        if std::mem::take(&mut self.probes_tail) && self.acknowledged < self.sent {
            self.retransmit_at = Some(now + self.timeout());
            return self.retransmit();
        }
        self.unanswered += 1;
        if self.retransmit_at.is_some() {
            self.backoff += 1;
            self.retransmit_at = Some(now + self.timeout());
        }
        if self.acknowledged < self.sent {
            (self.recovery_end, self.congestion_window) = (self.sent, 2 * MSS as u64);
            self.retransmit();
        } else {
            self.emit(ACK, self.acknowledged - 1, Vec::new());
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;

    /// The times at which the timer of an unanswered connection expires.
    fn timeouts(end: &mut Connection) -> impl Iterator<Item = Nanos> {
        std::iter::from_fn(|| end.next_timeout().inspect(|&at| end.expire(at)))
    }

    fn pair(settings: Settings) -> [Connection; 2] {
        let client = Connection::open(0, u32::MAX - 1000, settings, None);
        let server = Connection::open(0, 5, settings, client.output.first());
        [client, server]
    }

    #[test]
    fn a_syn_is_retransmitted_each_second_before_the_backoff() {
        let [mut client, _] = pair(Settings::default());
        client.flush(0);
        let seconds: Vec<_> = timeouts(&mut client).map(|at| at / SECOND).collect();
        assert_eq!(seconds, [1, 2, 3, 4, 5, 7, 11, 19, 35, 67, 131]);
    }

    #[test]
    fn a_lone_packet_is_probed_before_the_backoff() {
        for (bytes, expected) in [
            (1, [200, 400, 800, 1600]),
            (2 * MSS, [200, 600, 1400, 3000]),
        ] {
            let [mut client, mut server] = pair(Settings::default());
            client.receive(0, server.output.remove(0));
            client.outgoing.resize(bytes, 0);
            client.flush(0);
            let times: Vec<_> = timeouts(&mut client)
                .take(4)
                .map(|at| at / MILLISECOND)
                .collect();
            assert_eq!(times, expected);
        }
    }

    #[test]
    fn streams_survive_loss_duplication_reordering_and_slow_readers() {
        for seed in 0..30 {
            let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(seed);
            let mut ends = pair(Settings {
                receive_buffer: 4096 << (seed % 4),
                ..Settings::default()
            });
            let data: Vec<u8> = (0..60_000).map(|_| random.random()).collect();
            for end in &mut ends {
                end.outgoing.extend(&data);
                end.shut_down();
            }
            let (mut read, mut in_flight) = ([Vec::new(), Vec::new()], Vec::new());
            for now in (0..600 * SECOND).step_by(20 * MILLISECOND as usize) {
                for (side, end) in ends.iter_mut().enumerate() {
                    if random.random_ratio(1, 20) {
                        read[side].extend(end.incoming.drain(..));
                    }
                    end.expire(now);
                    end.flush(now);
                    for segment in end.output.drain(..) {
                        in_flight.extend(vec![
                            (1 - side, segment);
                            [0, 1, 1, 1, 1, 2][random.random_range(0..6)]
                        ]);
                    }
                }
                for (side, segment) in in_flight.extract_if(.., |_| random.random()) {
                    ends[side].receive(now, segment);
                }
            }
            assert!(read.iter().all(|read| *read == data), "seed {seed}");
            assert!(ends.iter().all(Connection::has_peer_fin), "seed {seed}");
        }
    }

    #[test]
    fn a_silent_peer_times_out_as_in_linux() {
        let default = Settings::default();
        let keepalive = Settings {
            keeps_alive: true,
            keepalive_idle: 15 * SECOND,
            keepalive_interval: SECOND,
            ..default
        };
        let impatient = Settings {
            user_timeout: Some(5 * SECOND),
            ..default
        };
        for (settings, sent, seconds) in [
            (default, None, 131),
            (default, Some(1), 924),
            (keepalive, Some(0), 24),
            (impatient, Some(1), 5),
        ] {
            let [mut client, mut server] = pair(settings);
            if let Some(bytes) = sent {
                client.receive(0, server.output.remove(0));
                client.outgoing.resize(bytes, 0);
            }
            client.flush(0);
            let last = timeouts(&mut client).last();
            assert_eq!(
                (last.map(|at| at / SECOND), client.error),
                (Some(seconds), Some(Errno::ETIMEDOUT))
            );
        }
    }
}
