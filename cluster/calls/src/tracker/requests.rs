//! The requests of one connection, from their first byte to their outcome.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::call::{Call, End, Subject};
use crate::conversation::Conversation;
use crate::event::{Direction, Event, Name, Reply};

/// A close that follows a message within this time was intended with it, and is no timeout.
const GOODBYE_US: u64 = 200_000;
/// A connection that is idle for longer before its first request was opened ahead of need, so no call waited for it.
const MAX_SETUP_IDLE_US: u64 = 1_000_000;

#[derive(Debug)]
pub(super) struct Requests {
    conversation: Conversation,
    events: Vec<Event>,
    /// In the order of their ids. The conversation bounds their number.
    waiting: VecDeque<Request>,
    /// The start and the end of connecting and logging in, until the first request.
    setup: Option<(u64, u64)>,
    has_answered: bool,
}

#[derive(Debug, Clone)]
struct Request {
    id: u64,
    name: Name,
    is_write: bool,
    /// Precedes `sent_us` by the time of the connection's setup, for its first request.
    started_us: u64,
    sent_us: u64,
    response_began_us: Option<u64>,
}

impl Requests {
    pub fn new(opened_us: u64, accepted_us: u64) -> Requests {
        Requests {
            conversation: Conversation::new(),
            events: Vec::new(),
            waiting: VecDeque::new(),
            setup: Some((opened_us, accepted_us)),
            has_answered: false,
        }
    }

    /// Reads the next bytes of one direction.
    pub fn push(&mut self, now_us: u64, direction: Direction, bytes: &[u8], ended: &mut Vec<Call>) {
        let mut events = std::mem::take(&mut self.events);
        let decode = AssertUnwindSafe(|| self.conversation.push(direction, bytes, &mut events));
        // A bug in a decoder must not stop the switch, on whose thread it runs.
        if catch_unwind(decode).is_err() {
            self.conversation = Conversation::new();
            return self.lose_position();
        }
        for event in events.drain(..) {
            match event {
                Event::Request { id, name, is_write } => self.begin(now_us, id, name, is_write),
                Event::ResponseBegan { id } => {
                    if let Some(index) = self.position(id) {
                        self.waiting[index].response_began_us.get_or_insert(now_us);
                    }
                }
                Event::ResponseRetracted { id } => {
                    if let Some(index) = self.position(id) {
                        self.waiting[index].response_began_us = None;
                    }
                }
                Event::Response { id, reply, code } => {
                    ended.extend(self.answer(now_us, id, reply, code));
                }
            }
        }
        self.events = events;
    }

    fn begin(&mut self, now_us: u64, id: u64, name: Name, is_write: bool) {
        let setup_us = match self.setup {
            Some((start, end)) if now_us <= end + MAX_SETUP_IDLE_US => end.saturating_sub(start),
            _ => 0,
        };
        if name != Name::Login {
            self.setup = None;
        }
        self.waiting.push_back(Request {
            id,
            name,
            is_write,
            started_us: now_us.saturating_sub(setup_us),
            sent_us: now_us,
            response_began_us: None,
        });
    }

    fn position(&self, id: u64) -> Option<usize> {
        (self.waiting.binary_search_by_key(&id, |request| request.id)).ok()
    }

    fn answer(&mut self, now_us: u64, id: u64, reply: Reply, code: Option<String>) -> Option<Call> {
        let request = self.waiting.remove(self.position(id)?)?;
        if request.name != Name::Login {
            self.has_answered = true;
            let ended_us = request.response_began_us.unwrap_or(now_us);
            return Some(request.end(ended_us, End::Response(reply, code)));
        }
        if matches!(reply, Reply::Refusal | Reply::Failure) {
            return Some(request.end(now_us, End::Response(reply, code)));
        }
        if let Some((_, end)) = &mut self.setup {
            *end = now_us;
        }
        None
    }

    /// Ends the waiting calls because the callee has closed the connection.
    ///
    /// A close that promptly follows an opaque turn answers a goodbye, unless the callee has never answered.
    pub fn close(&mut self, now_us: u64, ended: &mut Vec<Call>) {
        if self.has_answered {
            self.waiting.retain(|request| !request.is_goodbye(now_us));
        }
        self.fail(now_us, "closed", ended);
    }

    pub fn fail(&mut self, now_us: u64, code: &'static str, ended: &mut Vec<Call>) {
        let failed = |request: Request| match (&request.name, request.response_began_us) {
            // A turn needs no complete response.
            (Name::Turn, Some(began_us)) => {
                request.end(began_us, End::Response(Reply::Opaque, None))
            }
            _ => request.end(now_us, End::Broken(code)),
        };
        ended.extend(self.waiting.drain(..).map(failed));
    }

    /// The outcomes of the waiting calls if their caller stops waiting at `until_us`.
    pub fn unanswered(&self, until_us: u64, has_closed: bool) -> impl Iterator<Item = Call> {
        let requests = self.waiting.iter();
        let calls = requests.filter(move |request| !(has_closed && request.is_goodbye(until_us)));
        calls.cloned().filter_map(move |request| {
            match (request.response_began_us, request.name == Name::Login) {
                // The caller has declined to go on, as it does if it has no password.
                (Some(began_us), true) if has_closed && until_us < began_us + GOODBYE_US => None,
                (Some(began_us), false) => {
                    Some(request.end(began_us, End::Response(Reply::Opaque, None)))
                }
                _ => Some(request.end(until_us, End::Unanswered)),
            }
        })
    }

    /// Falls to turns after bytes were skipped. The responses to the waiting calls may have been among those bytes.
    pub fn lose_position(&mut self) {
        self.conversation.give_up();
        self.waiting.clear();
    }
}

impl Request {
    fn is_goodbye(&self, closed_us: u64) -> bool {
        matches!(self.name, Name::Turn | Name::Undecoded)
            && self.response_began_us.is_none()
            && closed_us < self.sent_us + GOODBYE_US
    }

    fn end(self, ended_us: u64, end: End) -> Call {
        Call {
            subject: Subject::Request(self.name),
            is_write: self.is_write,
            started_us: self.started_us,
            ended_us: ended_us.max(self.started_us),
            end,
        }
    }
}
