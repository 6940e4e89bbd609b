//! Two naive TCP ends on a link with an interceptor. Like Linux, they drop bytes beyond their window and resets at other numbers.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::tracker::segment::{ACK, FIN, RST, SYN, distance};
use crate::{Interceptor, Segment, Tag};

pub const CALLER: usize = 0;
pub const CALLEE: usize = 1;
const ADDRESSES: [SocketAddrV4; 2] = [
    SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 1), 40_000),
    SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 2), 80),
];
/// The sequence numbers of the first bytes, which soon wrap around.
const ORIGINS: [u32; 2] = [u32::MAX - 20, u32::MAX - 5];
const SHIFT: u8 = 3;
const WINDOW_BYTES: usize = 100_000;
const SEGMENT_BYTES: usize = 20_000;
const TIMEOUT_MS: u64 = 200;

impl Tag for () {
    fn hosts(&self) -> Option<[usize; 2]> {
        Some([CALLER, CALLEE])
    }

    fn port(&self) -> u16 {
        ADDRESSES[CALLEE].port()
    }
}

#[derive(Debug, Clone)]
struct Packet(Segment<'static>, Vec<u8>);

impl Packet {
    fn new(segment: &Segment) -> Packet {
        Packet(
            Segment {
                payload: &[],
                ..*segment
            },
            segment.payload.to_vec(),
        )
    }

    fn segment(&self) -> Segment<'_> {
        Segment {
            payload: &self.1,
            ..self.0
        }
    }
}

#[derive(Debug, Default)]
pub struct End {
    pub outgoing: Vec<u8>,
    pub is_closed: bool,
    pub incoming: Vec<u8>,
    pub has_fin: bool,
    pub is_reset: bool,
    /// Whether its process has stopped reading.
    pub is_paused: bool,
    /// Counts the FIN too.
    pub acknowledged: usize,
    pub retransmissions: usize,
    sent: usize,
    edge: usize,
    read: usize,
    out_of_order: BTreeMap<usize, Vec<u8>>,
    progress_ms: u64,
    owes_ack: bool,
}

impl End {
    fn window(&self) -> usize {
        WINDOW_BYTES - (self.incoming.len() - self.read)
    }

    fn received(&self) -> usize {
        self.incoming.len() + usize::from(self.has_fin)
    }

    fn packet(&self, side: usize, offset: usize, flags: u8, payload: &[u8]) -> Packet {
        let header = Segment {
            from: ADDRESSES[side],
            to: ADDRESSES[1 - side],
            sequence: ORIGINS[side].wrapping_add(offset as u32),
            acknowledged: ORIGINS[1 - side].wrapping_add(self.received() as u32),
            flags,
            window: (self.window() >> SHIFT) as u16,
            window_shift: (flags & SYN != 0).then_some(SHIFT),
            payload: &[],
        };
        Packet(header, payload.to_vec())
    }

    fn send(&mut self, side: usize, now_ms: u64) -> Vec<Packet> {
        let mut packets = Vec::new();
        if self.is_reset {
            return packets;
        }
        if !self.is_paused && self.read < self.incoming.len() {
            (self.read, self.owes_ack) = (self.incoming.len(), true);
        }
        let (length, highest) = (self.outgoing.len(), self.sent);
        let mut next = self.sent;
        if self.acknowledged == length + usize::from(self.is_closed) {
            self.progress_ms = now_ms;
        } else if now_ms >= self.progress_ms + TIMEOUT_MS {
            self.retransmissions += usize::from(self.acknowledged < highest);
            (next, self.progress_ms) = (self.acknowledged, now_ms);
            packets.push(self.packet(side, next.wrapping_sub(1), ACK, &[]));
        }
        while next < length.min(self.edge) {
            let end = length.min(self.edge).min(next + SEGMENT_BYTES);
            packets.push(self.packet(side, next, ACK, &self.outgoing[next..end]));
            next = end;
        }
        if self.is_closed && next == length {
            packets.push(self.packet(side, next, ACK | FIN, &[]));
            next += 1;
        }
        self.sent = highest.max(next);
        if std::mem::take(&mut self.owes_ack) {
            packets.push(self.packet(side, self.sent, ACK, &[]));
        }
        packets
    }

    /// Returns the reset with which an end that no longer knows the connection replies.
    fn receive(&mut self, side: usize, now_ms: u64, segment: &Segment) -> Option<Packet> {
        let at = distance(ORIGINS[1 - side], segment.sequence);
        let acknowledged = distance(ORIGINS[side], segment.acknowledged) as usize;
        if segment.has(RST) {
            self.is_reset |= at == self.received() as i64;
            self.owes_ack |= at > self.received() as i64;
            return None;
        }
        if self.is_reset {
            return Some(self.packet(side, acknowledged, RST, &[]));
        }
        assert!(acknowledged <= self.sent, "an unsent byte is acknowledged");
        if acknowledged > self.acknowledged {
            (self.acknowledged, self.progress_ms) = (acknowledged, now_ms);
        }
        if acknowledged == self.acknowledged {
            self.edge = acknowledged + (usize::from(segment.window) << SHIFT);
        }
        self.owes_ack |=
            !segment.payload.is_empty() || segment.has(FIN) || at < self.received() as i64;
        let at = usize::try_from(at).ok()?;
        let end = at + segment.payload.len();
        if end <= self.read + WINDOW_BYTES
            && self.out_of_order.get(&at).map_or(0, Vec::len) < segment.payload.len()
        {
            self.out_of_order.insert(at, segment.payload.to_vec());
        }
        while let Some(first) = self.out_of_order.first_entry()
            && let Some(known) = self.incoming.len().checked_sub(*first.key())
        {
            self.incoming
                .extend(first.remove().get(known..).unwrap_or_default());
        }
        self.has_fin |= segment.has(FIN) && end == self.incoming.len();
        None
    }
}

pub struct Network {
    pub interceptor: Interceptor<()>,
    pub ends: [End; 2],
    pub now_ms: u64,
    /// The share of the packets that are lost, and of those that are duplicated.
    pub fault_rate: f64,
    /// The share of the packets that others overtake.
    pub late_rate: f64,
    pub is_cut: bool,
    rng: ChaCha8Rng,
    in_flight: Vec<Packet>,
}

impl Network {
    /// An established connection from `app` to `db`.
    pub fn new(seed: u64) -> Network {
        let end = || End {
            edge: WINDOW_BYTES >> SHIFT,
            ..End::default()
        };
        let mut network = Network {
            interceptor: Interceptor::new(seed),
            ends: [end(), end()],
            now_ms: 0,
            fault_rate: 0.0,
            late_rate: 0.0,
            is_cut: false,
            rng: ChaCha8Rng::seed_from_u64(seed),
            in_flight: Vec::new(),
        };
        network.interceptor.name_host(CALLER, "app");
        network.interceptor.name_host(CALLEE, "db");
        for (side, flags) in [(CALLER, SYN), (CALLEE, SYN | ACK)] {
            let syn = network.ends[side].packet(side, usize::MAX, flags, &[]);
            network.interceptor.sent(0, &syn.segment(), || ());
            assert!(network.interceptor.arrive(0, &syn.segment()));
        }
        network.ends[CALLER].owes_ack = true;
        network.run(1);
        network
    }

    /// Sends bytes, and lets 10 ms pass.
    pub fn send(&mut self, side: usize, bytes: &[u8]) {
        self.ends[side].outgoing.extend(bytes);
        self.run(10);
    }

    /// Ends a side as a process does that is killed with unread data.
    pub fn abort(&mut self, side: usize) {
        let end = &mut self.ends[side];
        end.is_reset = true;
        let reset = end.packet(side, end.sent, RST | ACK, &[]);
        self.transmit(reset);
        self.run(10);
    }

    pub fn run(&mut self, duration_ms: u64) {
        for _ in 0..duration_ms {
            self.now_ms += 1;
            self.interceptor.expire(self.now_ms * 1000);
            self.deliver_forged();
            for side in [CALLER, CALLEE] {
                for packet in self.ends[side].send(side, self.now_ms) {
                    self.transmit(packet);
                }
            }
            for packet in std::mem::take(&mut self.in_flight) {
                if self.rng.random_bool(self.late_rate) {
                    self.in_flight.push(packet);
                } else if self
                    .interceptor
                    .arrive(self.now_ms * 1000, &packet.segment())
                {
                    self.deliver(&packet);
                }
                self.deliver_forged();
            }
        }
    }

    fn transmit(&mut self, packet: Packet) {
        self.interceptor
            .sent(self.now_ms * 1000, &packet.segment(), || ());
        self.deliver_forged();
        self.enter_link(packet);
    }

    fn enter_link(&mut self, packet: Packet) {
        if self.is_cut {
            return;
        }
        let [is_lost, is_duplicated] = [(); 2].map(|()| self.rng.random_bool(self.fault_rate));
        let copies = usize::from(!is_lost) + usize::from(is_duplicated);
        self.in_flight.extend(std::iter::repeat_n(packet, copies));
    }

    fn deliver_forged(&mut self) {
        let (mut forged, mut resent) = (Vec::new(), Vec::new());
        self.interceptor
            .take_forged(|segment| forged.push(Packet::new(segment)));
        self.interceptor
            .take_resent(|segment| resent.push(Packet::new(segment)));
        forged.iter().for_each(|packet| self.deliver(packet));
        resent
            .into_iter()
            .for_each(|packet| self.enter_link(packet));
    }

    fn deliver(&mut self, packet: &Packet) {
        let side = usize::from(packet.0.to == ADDRESSES[CALLEE]);
        if let Some(reset) = self.ends[side].receive(side, self.now_ms, &packet.segment()) {
            self.transmit(reset);
        }
    }
}
