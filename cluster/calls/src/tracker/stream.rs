//! Reassembly of one direction of a TCP connection.

use std::collections::BTreeMap;

use super::segment::{FIN, Segment, distance};

/// No receive window is larger, so a segment further ahead belongs to another connection.
const MAX_WINDOW: i64 = 1 << 26;
/// The memory that a stored segment needs besides its payload.
const SEGMENT_OVERHEAD: usize = 64;

/// The first byte of a stream that its receiver cannot have read.
#[derive(Debug, Clone, Copy)]
pub(super) struct Frontier {
    sequence: u32,
    /// Whether later bytes have passed already.
    has_gap: bool,
}

impl Frontier {
    /// The sequence number at which the stream can be stopped, for a message that starts `offset` bytes after the frontier.
    pub fn stop_for(self, offset: u64) -> u32 {
        let offset = if self.has_gap { 0 } else { offset };
        self.sequence.wrapping_add(offset as u32)
    }
}

/// Yields each byte once and in order. An *offset* counts bytes from the stream's start, and does not wrap around.
#[derive(Debug, Default)]
pub(super) struct Stream {
    /// The sequence number of the first byte.
    origin: u32,
    /// The offset of the first byte that has not been yielded.
    next: i64,
    stored: BTreeMap<i64, Vec<u8>>,
    stored_bytes: usize,
    /// The offset of the FIN.
    end: Option<i64>,
}

impl Stream {
    pub fn new(syn: &Segment) -> Stream {
        Stream {
            origin: syn.payload_sequence(),
            ..Stream::default()
        }
    }

    pub fn began_with(&self, syn: &Segment) -> bool {
        self.origin == syn.payload_sequence()
    }

    /// The sequence number of the next byte.
    pub fn next_sequence(&self) -> u32 {
        self.origin.wrapping_add(self.next as u32)
    }

    /// The distance of a sequence number from the next byte.
    pub fn ahead(&self, sequence: u32) -> i64 {
        distance(self.next_sequence(), sequence)
    }

    /// The position of the bytes that the next segment yields.
    pub fn frontier(&self) -> Frontier {
        Frontier {
            sequence: self.next_sequence(),
            has_gap: !self.stored.is_empty(),
        }
    }

    /// Whether an acknowledgement is for this stream's SYN, with or without the data in it.
    pub fn covers_syn(&self, acknowledged: u32) -> bool {
        let data = self.stored.get(&0).map_or(0, Vec::len);
        (0..=data as i64).contains(&self.ahead(acknowledged))
    }

    /// Whether a reset at this sequence number is neither outdated nor from another connection.
    pub fn is_in_window(&self, sequence: u32) -> bool {
        (0..MAX_WINDOW).contains(&self.ahead(sequence))
    }

    /// Yields the bytes that the segment makes contiguous.
    pub fn receive(&mut self, segment: &Segment, mut yield_bytes: impl FnMut(&[u8])) {
        if self.ahead(segment.payload_sequence()) == 0 {
            self.next += segment.payload.len() as i64;
            if segment.has(FIN) {
                self.end = Some(self.next);
            }
            if !segment.payload.is_empty() {
                yield_bytes(segment.payload);
            }
        } else {
            self.store(segment);
        }
        self.release(yield_bytes);
    }

    /// Keeps a segment for [`Stream::release`].
    pub fn store(&mut self, segment: &Segment) {
        let start = self.next + self.ahead(segment.payload_sequence());
        let end = start + segment.payload.len() as i64;
        if !(0..MAX_WINDOW).contains(&(end - self.next)) {
            return;
        }
        if segment.has(FIN) {
            self.end = Some(end);
        }
        let known = self.stored.get(&start).map_or(0, Vec::len);
        if end > self.next && segment.payload.len() > known {
            let replaced = self.stored.insert(start, segment.payload.to_vec());
            self.stored_bytes += segment.payload.len() + SEGMENT_OVERHEAD;
            self.stored_bytes -= replaced.map_or(0, |bytes| bytes.len() + SEGMENT_OVERHEAD);
        }
    }

    /// Yields the stored bytes up to the first gap.
    pub fn release(&mut self, mut yield_bytes: impl FnMut(&[u8])) {
        while let Some(first) = self.stored.first_entry()
            && *first.key() <= self.next
        {
            let (start, bytes) = first.remove_entry();
            self.stored_bytes -= bytes.len() + SEGMENT_OVERHEAD;
            if let Some(new @ [_, ..]) = bytes.get((self.next - start) as usize..) {
                self.next += new.len() as i64;
                yield_bytes(new);
            }
        }
    }

    /// Discards the stored bytes, and continues after them.
    pub fn skip_stored(&mut self) {
        for (start, bytes) in std::mem::take(&mut self.stored) {
            self.next = self.next.max(start + bytes.len() as i64);
        }
        self.stored_bytes = 0;
    }

    pub fn stored_bytes(&self) -> usize {
        self.stored_bytes
    }

    /// Whether all bytes before a FIN have been yielded.
    pub fn is_finished(&self) -> bool {
        self.end.is_some_and(|end| end <= self.next)
    }
}
