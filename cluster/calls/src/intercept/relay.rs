//! Stands between the two ends of an established TCP connection, as a split-connection proxy does (RFC 3135, section 2.4).
//!
//! The relay consumes every segment of its connection, and speaks to each end in the name of the other. It can therefore hold a stream
//! while it acknowledges the sender. Once it holds nothing, the ends have the same state as without it.

use std::net::SocketAddrV4;

use super::pipe::{Piece, Pipe};
use crate::event::Direction;
use crate::tracker::segment::{Segment, Window};

/// Linux's minimum retransmission timeout.
pub(super) const RETRANSMISSION_US: u64 = 200_000;
/// The silence after which an end that owes a segment is taken for gone.
const GIVE_UP_US: u64 = 120_000_000;

const REQUEST: usize = Direction::Request as usize;
const RESPONSE: usize = Direction::Response as usize;

/// A segment that the relay has made, for the switch to deliver.
#[derive(Debug)]
pub(super) struct Forged {
    header: Segment<'static>,
    payload: Vec<u8>,
}

impl Forged {
    pub fn segment(&self) -> Segment<'_> {
        Segment {
            payload: &self.payload,
            ..self.header
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Forwarding,
    /// Nothing passes in either direction.
    Silent,
    /// The callee was reset, and the relay closes the connection in its place.
    Closing,
    /// Both ends were reset.
    Reset,
}

#[derive(Debug)]
pub(super) struct Relay {
    /// The senders, by [`Direction`].
    ends: [SocketAddrV4; 2],
    /// By [`Direction`].
    pipes: [Pipe; 2],
    mode: Mode,
    /// The start of the retransmission timer, while a receiver owes an acknowledgement.
    waiting_since_us: Option<u64>,
    /// The time of the latest segment, or of the latest release.
    active_us: u64,
}

impl Relay {
    /// Takes each stream over from a sequence number on. The window is that of the stream's receiver.
    pub fn new(now_us: u64, ends: [SocketAddrV4; 2], streams: [(u32, Window); 2]) -> Relay {
        Relay {
            ends,
            pipes: streams.map(|(origin, window)| Pipe::new(origin, window)),
            mode: Mode::Forwarding,
            waiting_since_us: None,
            active_us: now_us,
        }
    }

    pub fn mode(&self) -> Mode {
        self.mode
    }

    pub fn stop_at(&mut self, direction: Direction, sequence: Option<u32>) {
        self.pipes[direction as usize].stop_at(sequence);
    }

    pub fn receive(&mut self, now_us: u64, direction: Direction, segment: &Segment) {
        if self.mode == Mode::Forwarding
            || (self.mode, direction) == (Mode::Closing, Direction::Request)
        {
            self.active_us = now_us;
            self.pipes[direction as usize].receive(segment);
            if self.pipes[1 - direction as usize].acknowledge(segment) {
                self.waiting_since_us = None;
            }
        }
    }

    pub fn silence(&mut self) {
        (self.mode, self.waiting_since_us) = (Mode::Silent, None);
    }

    pub fn reset(&mut self, output: &mut Vec<Forged>) {
        if self.mode != Mode::Closing {
            self.reset_receiver(REQUEST, output);
        }
        self.reset_receiver(RESPONSE, output);
        self.mode = Mode::Reset;
    }

    fn reset_receiver(&mut self, index: usize, output: &mut Vec<Forged>) {
        let pieces = self.pipes[index].reset();
        self.emit(index, pieces, (0, 0), output);
    }

    /// Repeats the first held segment of a direction, as its sender would.
    pub fn resend(&self, direction: Direction, output: &mut Vec<Forged>) {
        let index = direction as usize;
        let pieces = Vec::from_iter(self.pipes[index].first_held());
        self.emit(
            index,
            pieces,
            self.pipes[1 - index].receiver_fields(),
            output,
        );
    }

    /// Resets the callee, and ends its stream with `bytes` at a sequence number. Returns false if earlier bytes are still missing.
    pub fn respond(&mut self, sequence: u32, bytes: &[u8], output: &mut Vec<Forged>) -> bool {
        let has_reached = self.pipes[RESPONSE].has_reached(sequence);
        if has_reached {
            self.reset_receiver(REQUEST, output);
            self.pipes[REQUEST].discard();
            self.pipes[RESPONSE].replace(sequence, bytes);
            self.mode = Mode::Closing;
        }
        has_reached
    }

    /// Sends all that is due. It must follow every other change.
    pub fn flush(&mut self, now_us: u64, output: &mut Vec<Forged>) {
        if !matches!(self.mode, Mode::Forwarding | Mode::Closing) {
            return;
        }
        if self.next_due_us().is_some_and(|due_us| due_us <= now_us) {
            if now_us >= self.active_us + GIVE_UP_US {
                return self.reset(output);
            }
            self.waiting_since_us = Some(now_us);
            let outstanding = self.pipes.iter_mut().filter(|pipe| pipe.is_outstanding());
            outstanding.for_each(Pipe::retransmit);
        }
        for index in [REQUEST, RESPONSE] {
            let (fields, is_owed) = self.pipes[1 - index].advertise();
            let pieces = self.pipes[index].transmit(is_owed);
            let is_gone =
                self.pipes[1 - index].has_reset() || (self.mode, index) == (Mode::Closing, REQUEST);
            if !is_gone {
                self.emit(index, pieces, fields, output);
            }
        }
        if self.pipes.iter().any(Pipe::is_reset_due) || self.pipes.iter().all(Pipe::has_reset) {
            return self.reset(output);
        }
        if !self.pipes.iter().any(Pipe::is_outstanding) {
            self.waiting_since_us = None;
        } else if self.waiting_since_us.is_none() {
            (self.waiting_since_us, self.active_us) = (Some(now_us), now_us);
        }
    }

    fn emit(
        &self,
        index: usize,
        pieces: Vec<Piece>,
        (acknowledged, window): (u32, u16),
        output: &mut Vec<Forged>,
    ) {
        output.extend(pieces.into_iter().map(|piece| Forged {
            header: Segment {
                from: self.ends[index],
                to: self.ends[1 - index],
                sequence: piece.sequence,
                acknowledged,
                flags: piece.flags,
                window,
                window_shift: None,
                payload: &[],
            },
            payload: piece.payload,
        }));
    }

    /// When [`Relay::flush`] has work, even if no segment arrives.
    pub fn next_due_us(&self) -> Option<u64> {
        let retransmission = self
            .waiting_since_us
            .map(|since_us| since_us + RETRANSMISSION_US);
        retransmission.or((self.mode == Mode::Closing).then_some(self.active_us + GIVE_UP_US))
    }

    /// Whether the ends no longer need the relay.
    pub fn is_idle(&self) -> bool {
        let is_drained = self.pipes.iter().all(Pipe::is_drained);
        match self.mode {
            Mode::Forwarding => is_drained,
            Mode::Silent => false,
            Mode::Closing => is_drained && self.pipes[REQUEST].has_fin(),
            Mode::Reset => true,
        }
    }
}
