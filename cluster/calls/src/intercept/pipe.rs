//! One direction of a relayed connection: a TCP receiver towards the sender, and a TCP sender towards the receiver (RFC 9293).
//!
//! Sequence numbers are those of the sender, so the two ends can go on without the pipe once it is drained. An *offset* counts from the
//! first byte that the pipe has taken over. Earlier bytes are forwarded as they arrive, and only the receiver acknowledges them.

use std::collections::{BTreeMap, VecDeque};

use crate::tracker::segment::{ACK, FIN, PSH, RST, Segment, Window, distance};

/// The bytes that are acknowledged on the receiver's behalf. The window then closes.
pub(super) const MAX_BUFFER_BYTES: usize = 4 << 20;
/// The receiver's acknowledgements for this many bytes fit into the queue of its device.
const MAX_IN_FLIGHT_BYTES: u32 = 64 << 10;
const MAX_SEGMENT_BYTES: i64 = 1448;
/// The segments that wait for a gap to be filled. The sender retransmits further ones.
const MAX_EARLY_SEGMENTS: usize = 128;

/// The fields of a segment that concern the pipe's own direction.
#[derive(Debug)]
pub(super) struct Piece {
    pub sequence: u32,
    pub flags: u8,
    pub payload: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Pipe {
    /// The sequence number at offset 0.
    origin: u32,
    /// The offset of the buffer's first byte.
    start: i64,
    /// The bytes that the receiver has not acknowledged.
    buffer: VecDeque<u8>,
    /// The segments after a gap by their offsets, each with whether it has a FIN.
    early: BTreeMap<i64, (Vec<u8>, bool)>,
    has_fin: bool,
    has_reset: bool,
    /// The offset of the next byte to transmit. A FIN occupies one offset.
    sent: i64,
    /// The offset of the first byte that is held.
    stop: Option<i64>,
    /// The receiver's window.
    window: Window,
    /// Whether the receiver was reset, so that all bytes are acknowledged and dropped.
    is_discarding: bool,
    /// The last result of [`Pipe::advertise`]. `None` if the sender is owed another.
    advertised: Option<(u32, u16)>,
    pieces: Vec<Piece>,
}

impl Pipe {
    pub fn new(origin: u32, window: Window) -> Pipe {
        let mut pipe = Pipe {
            origin,
            start: 0,
            buffer: VecDeque::new(),
            early: BTreeMap::new(),
            has_fin: false,
            has_reset: false,
            sent: 0,
            stop: None,
            window,
            is_discarding: false,
            advertised: None,
            pieces: Vec::new(),
        };
        pipe.drop_acknowledged();
        pipe
    }

    fn offset(&self, sequence: u32) -> i64 {
        self.start + distance(self.sequence(self.start), sequence)
    }

    fn sequence(&self, offset: i64) -> u32 {
        self.origin.wrapping_add(offset as u32)
    }

    fn acknowledged(&self) -> i64 {
        self.offset(self.window.acknowledged)
    }

    /// The offset after the last byte.
    fn end(&self) -> i64 {
        self.start + self.buffer.len() as i64
    }

    /// The offset after the last byte and the FIN.
    fn received(&self) -> i64 {
        self.end() + i64::from(self.has_fin)
    }

    /// Holds the stream from this sequence number on, or lets all of it pass.
    pub fn stop_at(&mut self, sequence: Option<u32>) {
        self.stop = sequence.map(|sequence| self.offset(sequence));
    }

    /// Reads a segment from the sender.
    pub fn receive(&mut self, segment: &Segment) {
        if segment.has(RST) {
            self.has_reset = true;
            return;
        }
        let (at, length) = (self.offset(segment.sequence), segment.payload.len() as i64);
        // An old sequence number marks a keepalive or a window probe.
        let is_probe = length == 0 && at < self.received();
        // Data after the FIN are the relay's own retransmission.
        if (length > 0 && !self.has_fin) || segment.has(FIN) || is_probe {
            self.advertised = None;
        }
        if at < 0 && self.acknowledged() < 0 {
            let earlier = &segment.payload[..length.min(-at) as usize];
            for (index, bytes) in (0..).zip(earlier.chunks(MAX_SEGMENT_BYTES as usize)) {
                self.push(at + index * MAX_SEGMENT_BYTES, ACK | PSH, bytes.to_vec());
            }
        }
        if at <= self.end() {
            self.append(at, segment.payload, segment.has(FIN));
        } else if (length > 0 || segment.has(FIN)) && self.early.len() < MAX_EARLY_SEGMENTS {
            self.early
                .insert(at, (segment.payload.to_vec(), segment.has(FIN)));
        }
        while self.early.keys().next().is_some_and(|at| *at <= self.end())
            && let Some((at, (payload, has_fin))) = self.early.pop_first()
        {
            self.append(at, &payload, has_fin);
        }
        if self.is_discarding {
            self.discard();
        }
    }

    /// Buffers the new bytes of a segment that starts at or before the buffer's end, as far as they fit.
    fn append(&mut self, at: i64, payload: &[u8], has_fin: bool) {
        if let Some(new) = payload.get((self.end() - at) as usize..)
            && !self.has_fin
        {
            let count = new.len().min(self.free_bytes());
            self.buffer.extend(&new[..count]);
            self.has_fin = has_fin && count == new.len();
        }
    }

    fn free_bytes(&self) -> usize {
        MAX_BUFFER_BYTES.saturating_sub(self.buffer.len())
    }

    /// Reads a segment from the receiver. Returns whether it acknowledges anything new.
    pub fn acknowledge(&mut self, segment: &Segment) -> bool {
        let before = self.acknowledged();
        self.window.update(segment);
        self.drop_acknowledged();
        self.acknowledged() > before
    }

    /// The receiver can be ahead of the buffer, with segments that had passed out of order before the pipe began.
    fn drop_acknowledged(&mut self) {
        let acknowledged = self.acknowledged();
        let count = (acknowledged - self.start).clamp(0, self.buffer.len() as i64);
        self.buffer.drain(..count as usize);
        self.start += count;
        if !self.has_fin {
            self.start = self.start.max(acknowledged);
        }
        self.sent = self.sent.max(acknowledged);
    }

    /// Takes the place of a receiver that was reset.
    pub fn discard(&mut self) {
        (self.is_discarding, self.stop) = (true, None);
        self.window.acknowledged = self.sequence(self.received());
        self.window.bytes = MAX_IN_FLIGHT_BYTES;
        self.drop_acknowledged();
        self.pieces.clear();
    }

    /// Whether all bytes before this sequence number have arrived.
    pub fn has_reached(&self, sequence: u32) -> bool {
        self.end() >= self.offset(sequence)
    }

    /// Replaces the stream from a sequence number that it has reached with these bytes and a FIN.
    pub fn replace(&mut self, sequence: u32, bytes: &[u8]) {
        let kept = (self.offset(sequence) - self.start).max(0);
        self.buffer.truncate(kept as usize);
        self.buffer.extend(bytes);
        (self.has_fin, self.has_reset, self.stop) = (true, false, None);
    }

    /// The offset after all that may pass.
    fn passable(&self) -> i64 {
        self.received().min(self.stop.unwrap_or(i64::MAX))
    }

    /// Whether the receiver has yet to acknowledge anything that may pass.
    pub fn is_outstanding(&self) -> bool {
        self.acknowledged().max(0) < self.passable()
    }

    /// Whether the sender and the receiver agree without the pipe.
    pub fn is_drained(&self) -> bool {
        self.stop.is_none() && !self.is_outstanding()
    }

    pub fn has_fin(&self) -> bool {
        self.has_fin
    }

    pub fn has_reset(&self) -> bool {
        self.has_reset
    }

    /// Whether the sender's reset is next, since all bytes before it were transmitted.
    pub fn is_reset_due(&self) -> bool {
        self.has_reset && self.sent >= self.end()
    }

    /// Returns to the first unacknowledged byte, and probes a window whose update may have been lost.
    pub fn retransmit(&mut self) {
        self.sent = self.acknowledged().max(self.start);
        self.push(self.acknowledged() - 1, ACK, Vec::new());
    }

    /// The first held segment, if it has arrived.
    pub fn first_held(&self) -> Option<Piece> {
        let stop = self.stop?;
        let held = self
            .buffer
            .iter()
            .skip(usize::try_from(stop - self.start).ok()?);
        let payload = Vec::from_iter(held.take(MAX_SEGMENT_BYTES as usize).copied());
        (!payload.is_empty()).then(|| Piece {
            sequence: self.sequence(stop),
            flags: ACK | PSH,
            payload,
        })
    }

    /// The acknowledgement number and the window field that the receiver has last sent.
    pub fn receiver_fields(&self) -> (u32, u16) {
        (
            self.window.acknowledged,
            self.window_field(self.window.bytes as usize),
        )
    }

    fn window_field(&self, bytes: usize) -> u16 {
        u16::try_from(bytes >> self.window.shift).unwrap_or(u16::MAX)
    }

    /// Resets the receiver, which accepts only the exact number of its next byte (RFC 5961, section 3).
    pub fn reset(&mut self) -> Vec<Piece> {
        self.push(self.sent, RST, Vec::new());
        if self.acknowledged() < self.sent {
            self.push(self.acknowledged(), RST, Vec::new());
        }
        std::mem::take(&mut self.pieces)
    }

    /// The segments that the receiver's window admits. With `needs_ack`, there is at least one.
    pub fn transmit(&mut self, needs_ack: bool) -> Vec<Piece> {
        let edge = self.acknowledged() + i64::from(self.window.bytes.min(MAX_IN_FLIGHT_BYTES));
        let last = self.passable().min(self.end()).min(edge);
        while self.sent < last {
            let next = last.min(self.sent + MAX_SEGMENT_BYTES);
            let range = (self.sent - self.start) as usize..(next - self.start) as usize;
            let payload = self.buffer.range(range).copied().collect();
            self.push(self.sent, ACK | PSH, payload);
            self.sent = next;
        }
        if self.sent == self.end() && self.sent < self.passable() {
            self.push(self.sent, ACK | FIN, Vec::new());
            self.sent += 1;
        }
        if needs_ack && self.pieces.is_empty() {
            self.push(self.sent, ACK, Vec::new());
        }
        std::mem::take(&mut self.pieces)
    }

    fn push(&mut self, offset: i64, flags: u8, payload: Vec<u8>) {
        let sequence = self.sequence(offset);
        self.pieces.push(Piece {
            sequence,
            flags,
            payload,
        });
    }

    /// The acknowledgement number and the window field for the sender, and whether it has yet to be told them.
    ///
    /// The window is no larger than the receiver's own, which is therefore still valid when the pipe ends.
    pub fn advertise(&mut self) -> ((u32, u16), bool) {
        let acknowledged = match self.acknowledged() {
            // The pipe could not retransmit the earlier bytes.
            earlier @ ..0 => earlier,
            acknowledged => acknowledged.max(self.received()),
        };
        let bytes = self.free_bytes().min(self.window.bytes as usize);
        let fields = (self.sequence(acknowledged), self.window_field(bytes));
        // A sender whose FIN is acknowledged may have dropped the connection, and would answer a window update with a reset.
        let is_known = (self.advertised.replace(fields))
            .is_some_and(|last| last == fields || (self.has_fin && last.0 == fields.0));
        (fields, !is_known)
    }
}
