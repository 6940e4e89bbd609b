//! One TCP connection, as its caller sees it.

use std::ops::ControlFlow;

use super::call::{Call, End, Subject};
use super::message::{Interruption, Message};
use super::requests::Requests;
use super::segment::{ACK, RST, SYN, Segment, Window, distance};
use super::stream::Stream;
use crate::event::Direction;
use crate::http;

/// A caller that stops connecting sends nothing. Each timeout of a SYN is at most a second longer than all timeouts
/// before it together, so the caller has stopped if it is silent for that long and this time.
const SYN_GRACE_US: u64 = 2_000_000;
/// The silence after which a connection that the caller has closed is forgotten: twice Linux's `tcp_fin_timeout`.
const HALF_CLOSED_US: u64 = 120_000_000;

/// Its methods return [`ControlFlow::Break`] once the connection and all its calls have ended.
#[derive(Debug)]
pub(crate) struct Connection {
    opened_us: u64,
    /// The time of the caller's latest segment.
    pub active_us: u64,
    outgoing: Stream,
    /// The caller's receive window.
    window: Window,
    state: State,
}

#[derive(Debug)]
enum State {
    Connecting,
    Established(Box<Established>),
}

#[derive(Debug)]
struct Established {
    incoming: Stream,
    /// The callee's receive window.
    window: Window,
    requests: Requests,
    caller: Caller,
}

impl Established {
    /// Whether the caller has seen the callee's FIN, and all responses before it.
    fn is_finished(&self) -> bool {
        self.incoming.is_finished()
            && !self.requests.has_pending(Direction::Response)
            && !self.requests.has_unread()
    }
}

/// A FIN does not tell whether the caller still reads. Its reaction to further data does: an acknowledgement or a reset.
#[derive(Debug, Clone, Copy)]
enum Caller {
    /// It has been sent the SYN-ACK, and has not reacted yet.
    Accepted,
    Reading,
    /// It has sent a FIN. The data since then are stored until it acknowledges some.
    Closing {
        at_us: u64,
        data_us: Option<u64>,
    },
    /// It has acknowledged data after its FIN.
    HalfClosed,
}

impl Connection {
    pub fn open(now_us: u64, syn: &Segment) -> Connection {
        Connection {
            opened_us: now_us,
            active_us: now_us,
            outgoing: Stream::new(syn),
            window: Window::new(syn),
            state: State::Connecting,
        }
    }

    /// Whether a SYN is a retransmission, and not the start of another connection between the same ports.
    pub fn began_with(&self, syn: &Segment) -> bool {
        self.outgoing.began_with(syn)
    }

    /// Reads a segment that the caller sends.
    pub fn sent(
        &mut self,
        now_us: u64,
        segment: &Segment,
        is_stoppable: bool,
        ended: &mut Vec<Call>,
    ) -> ControlFlow<()> {
        self.active_us = now_us;
        let State::Established(open) = &mut self.state else {
            // A connecting caller resets only the segments of an earlier connection. Data in a SYN are stored.
            if segment.has(SYN) {
                self.outgoing.store(segment);
            }
            return ControlFlow::Continue(());
        };
        if segment.has(RST) {
            if matches!(open.caller, Caller::Accepted) && !segment.has(ACK) {
                // The socket was closed before the SYN-ACK arrived.
                ended.push(self.connect_call(now_us, End::Unanswered));
            } else {
                self.abandon(now_us, ended);
            }
            return ControlFlow::Break(());
        }
        let is_new_ack = distance(self.window.acknowledged, segment.acknowledged) > 0;
        self.window.update(segment);
        let frontier = is_stoppable.then(|| self.outgoing.frontier());
        (self.outgoing).receive(segment, |bytes| {
            (open.requests).push(now_us, Direction::Request, bytes, frontier, ended)
        });
        if open.is_finished() {
            open.requests.close(now_us, ended);
        }
        let Established {
            incoming,
            requests,
            caller,
            ..
        } = &mut **open;
        match *caller {
            Caller::Accepted | Caller::Reading if self.outgoing.is_finished() => {
                *caller = Caller::Closing {
                    at_us: now_us,
                    data_us: None,
                };
            }
            Caller::Accepted if segment.has(ACK) => *caller = Caller::Reading,
            // A response was held when the FIN came, and has been released since.
            Caller::Closing { .. } if is_new_ack && requests.has_unread() => {
                *caller = Caller::HalfClosed;
                requests.read(now_us, ended);
                incoming.release(|bytes| {
                    requests.push(now_us, Direction::Response, bytes, None, ended)
                });
            }
            Caller::Closing {
                data_us: Some(data_us),
                ..
            } if incoming.ahead(segment.acknowledged) > 0 => {
                *caller = Caller::HalfClosed;
                incoming.release(|bytes| {
                    requests.push(data_us, Direction::Response, bytes, None, ended)
                });
            }
            _ => {}
        }
        self.handle_callee_fin(now_us, ended)
    }

    /// Reads a segment that is delivered to the caller.
    pub fn delivered(
        &mut self,
        now_us: u64,
        segment: &Segment,
        is_stoppable: bool,
        ended: &mut Vec<Call>,
    ) -> ControlFlow<()> {
        let State::Established(open) = &mut self.state else {
            return self.handle_syn_reply(now_us, segment, ended);
        };
        let Established {
            incoming,
            window,
            requests,
            caller,
        } = &mut **open;
        if segment.has(RST) {
            // A reset behind a stopped response reaches the caller later, as an interruption.
            if !incoming.is_in_window(segment.sequence) || requests.has_pending(Direction::Response)
            {
                return ControlFlow::Continue(());
            }
            return self.interrupt(now_us, Interruption::Reset, ended);
        }
        if segment.has(SYN) {
            return ControlFlow::Continue(());
        }
        window.update(segment);
        if let Caller::Closing { data_us, .. } = caller {
            incoming.store(segment);
            if incoming.stored_bytes() > 0 {
                data_us.get_or_insert(now_us);
            }
        } else {
            let frontier = is_stoppable.then(|| incoming.frontier());
            incoming.receive(segment, |bytes| {
                requests.push(now_us, Direction::Response, bytes, frontier, ended)
            });
        }
        self.handle_callee_fin(now_us, ended)
    }

    fn established(&self) -> Option<&Established> {
        match &self.state {
            State::Connecting => None,
            State::Established(open) => Some(open),
        }
    }

    /// By [`Direction`], the sequence number of each stream's next byte, and the window of its receiver.
    pub fn streams(&self) -> Option<[(u32, Window); 2]> {
        let open = self.established()?;
        Some([
            (self.outgoing.next_sequence(), open.window),
            (open.incoming.next_sequence(), self.window),
        ])
    }

    /// The sequence number at which the response to an HTTP request starts, once all earlier responses have passed.
    pub fn response_start(&self, id: u64) -> Option<u32> {
        let open = self.established()?;
        (open.requests.is_response_next(id)).then(|| open.incoming.next_sequence())
    }

    /// Lets the pending messages of a direction pass, up to the first that `stops`.
    pub fn pass_until(
        &mut self,
        now_us: u64,
        direction: Direction,
        mut stops: impl FnMut(Message) -> bool,
        ended: &mut Vec<Call>,
    ) -> ControlFlow<()> {
        if let State::Established(open) = &mut self.state {
            let (requests, is_read) = (
                &mut open.requests,
                !matches!(open.caller, Caller::Closing { .. }),
            );
            while requests.has_pending(direction)
                && !requests.stoppable(direction).is_some_and(&mut stops)
            {
                requests.pass(now_us, direction, is_read, ended);
            }
        }
        self.handle_callee_fin(now_us, ended)
    }

    /// Ends the connection as its caller sees the interruption.
    pub fn interrupt(
        &mut self,
        now_us: u64,
        interruption: Interruption,
        ended: &mut Vec<Call>,
    ) -> ControlFlow<()> {
        match &mut self.state {
            State::Established(open) if !matches!(open.caller, Caller::Closing { .. }) => {
                match interruption {
                    Interruption::Reset => open.requests.fail(now_us, "reset", ended),
                    Interruption::Response { id, status } => {
                        let (reply, code) = http::outcome(status);
                        ended.extend(open.requests.answer(now_us, id, reply, code));
                        open.requests.fail(now_us, "closed", ended);
                    }
                }
            }
            _ => self.abandon(now_us, ended),
        }
        ControlFlow::Break(())
    }

    fn handle_syn_reply(
        &mut self,
        now_us: u64,
        segment: &Segment,
        ended: &mut Vec<Call>,
    ) -> ControlFlow<()> {
        if segment.has(ACK) && self.outgoing.covers_syn(segment.acknowledged) {
            if segment.has(RST) {
                return self.fail_to_connect(now_us, "closed port", ended);
            }
            if segment.has(SYN) {
                self.window.acknowledged = segment.payload_sequence();
                // Windows are scaled only if both sides offer it.
                if segment.window_shift.is_none() {
                    self.window.shift = 0;
                }
                self.state = State::Established(Box::new(Established {
                    incoming: Stream::new(segment),
                    window: Window::new(segment),
                    requests: Requests::new(self.opened_us, now_us),
                    caller: Caller::Accepted,
                }));
            }
        }
        ControlFlow::Continue(())
    }

    /// Once the callee's stream has ended, no call can be answered.
    fn handle_callee_fin(&mut self, now_us: u64, ended: &mut Vec<Call>) -> ControlFlow<()> {
        if let State::Established(open) = &mut self.state
            && open.is_finished()
        {
            match open.caller {
                Caller::Closing { .. } => self.abandon(now_us, ended),
                _ => open.requests.close(now_us, ended),
            }
            if self.outgoing.is_finished() {
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    }

    /// Has no effect on an established connection, which ignores ICMP errors.
    pub fn fail_to_connect(
        &self,
        now_us: u64,
        code: &'static str,
        ended: &mut Vec<Call>,
    ) -> ControlFlow<()> {
        if matches!(self.state, State::Established(_)) {
            return ControlFlow::Continue(());
        }
        ended.push(self.connect_call(now_us, End::Broken(code)));
        ControlFlow::Break(())
    }

    fn connect_call(&self, ended_us: u64, end: End) -> Call {
        Call {
            subject: Subject::Connect,
            is_write: false,
            started_us: self.opened_us,
            ended_us: ended_us.max(self.opened_us),
            end,
        }
    }

    /// Ends the waiting calls because the caller is gone.
    pub fn abandon(&self, now_us: u64, ended: &mut Vec<Call>) {
        self.list_unanswered(now_us, true, ended);
    }

    /// Appends the waiting calls, each until the caller's FIN, its last SYN, or else `now_us`.
    pub fn list_unanswered(&self, now_us: u64, has_closed: bool, calls: &mut Vec<Call>) {
        match &self.state {
            State::Connecting if self.has_expired(now_us) => {
                calls.push(self.connect_call(self.active_us, End::Unanswered))
            }
            State::Connecting => calls.push(self.connect_call(now_us, End::Unanswered)),
            State::Established(open) => calls.extend(match open.caller {
                Caller::Closing { at_us, .. } => open.requests.unanswered(at_us, true),
                _ => open.requests.unanswered(now_us, has_closed),
            }),
        }
    }

    /// Whether the caller has dropped the connection without a segment that says so.
    pub fn has_expired(&self, now_us: u64) -> bool {
        let silence_us = now_us.saturating_sub(self.active_us);
        match self.state {
            State::Connecting => {
                silence_us > self.active_us.saturating_sub(self.opened_us) + SYN_GRACE_US
            }
            State::Established(_) => self.outgoing.is_finished() && silence_us > HALF_CLOSED_US,
        }
    }

    pub fn stored_bytes(&self) -> usize {
        let incoming = self
            .established()
            .map_or(0, |open| open.incoming.stored_bytes());
        incoming + self.outgoing.stored_bytes()
    }

    /// Frees the stored segments, at the price of decoding.
    pub fn skip_stored(&mut self) {
        self.outgoing.skip_stored();
        if let State::Established(open) = &mut self.state {
            open.incoming.skip_stored();
            open.requests.lose_position();
        }
    }
}
