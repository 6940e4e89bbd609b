//! The requests of one connection, from their first byte to their outcome.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::call::{Call, End, Subject};
use super::message::{Examination, Message, Pending};
use super::stream::Frontier;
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
    /// The messages that have not passed yet, by [`Direction`]. A response counts for its call only once it has passed.
    pending: [VecDeque<Pending>; 2],
    /// The responses that have passed after the caller's FIN, and that it may never read.
    unread: Vec<Pending>,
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
    examination: Examination,
}

impl Requests {
    pub fn new(opened_us: u64, accepted_us: u64) -> Requests {
        Requests {
            conversation: Conversation::new(),
            events: Vec::new(),
            waiting: VecDeque::new(),
            setup: Some((opened_us, accepted_us)),
            has_answered: false,
            pending: Default::default(),
            unread: Vec::new(),
        }
    }

    /// Reads the next bytes of one direction. With their `frontier`, the messages in them wait for [`Requests::pass`].
    pub fn push(
        &mut self,
        now_us: u64,
        direction: Direction,
        bytes: &[u8],
        frontier: Option<Frontier>,
        ended: &mut Vec<Call>,
    ) {
        let length = self.conversation.length(direction);
        let stop_for = |of: Direction, start: u64| {
            let offset = (of == direction).then(|| start.saturating_sub(length))?;
            Some(frontier?.stop_for(offset))
        };
        let mut events = std::mem::take(&mut self.events);
        let decode = AssertUnwindSafe(|| self.conversation.push(direction, bytes, &mut events));
        // A bug in a decoder must not stop the switch, on whose thread it runs.
        if catch_unwind(decode).is_err() {
            self.conversation = Conversation::new();
            return self.lose_position();
        }
        for event in events.drain(..) {
            match event {
                Event::Request {
                    id,
                    name,
                    is_write,
                    start,
                } => {
                    self.begin(now_us, id, name, is_write);
                    if let stop @ Some(_) = stop_for(Direction::Request, start) {
                        let request = Pending {
                            id,
                            stop,
                            reply: None,
                        };
                        self.pending[Direction::Request as usize].push_back(request);
                    }
                }
                Event::ResponseBegan { id, start } => {
                    let stop = stop_for(Direction::Response, start);
                    self.receive(
                        now_us,
                        Pending {
                            id,
                            stop,
                            reply: None,
                        },
                        ended,
                    );
                }
                Event::ResponseRetracted { id } => {
                    self.pending[Direction::Response as usize].pop_back_if(|last| last.id == id);
                    if let Some(index) = self.position(id) {
                        self.waiting[index].response_began_us = None;
                    }
                }
                Event::Response {
                    id,
                    reply,
                    code,
                    start,
                } => {
                    let (stop, reply) = (stop_for(Direction::Response, start), Some((reply, code)));
                    self.receive(now_us, Pending { id, stop, reply }, ended);
                }
            }
        }
        self.events = events;
    }

    /// Queues a response if it can be stopped, or if it follows another that has not passed.
    fn receive(&mut self, now_us: u64, response: Pending, ended: &mut Vec<Call>) {
        let pending = &mut self.pending[Direction::Response as usize];
        match pending.back_mut() {
            Some(last) if last.id == response.id => last.reply = response.reply,
            None if response.stop.is_none() => self.apply(now_us, response, ended),
            _ => pending.push_back(response),
        }
    }

    fn apply(&mut self, now_us: u64, response: Pending, ended: &mut Vec<Call>) {
        if let Some((reply, code)) = response.reply {
            ended.extend(self.answer(now_us, response.id, reply, code));
        } else if let Some(index) = self.position(response.id) {
            self.waiting[index].response_began_us.get_or_insert(now_us);
        }
    }

    /// Whether a message was read, and has not passed.
    pub fn has_pending(&self, direction: Direction) -> bool {
        !self.pending[direction as usize].is_empty()
    }

    /// The oldest pending message of a direction, if it can be stopped and its call still waits.
    pub fn stoppable(&mut self, direction: Direction) -> Option<Message<'_>> {
        let pending = self.pending[direction as usize].front()?;
        let index = self.position(pending.id)?;
        let request = &mut self.waiting[index];
        Some(Message {
            direction,
            id: pending.id,
            stop: pending.stop?,
            is_decided: direction == Direction::Request || pending.reply.is_some(),
            is_http: self.conversation.is_http(),
            name: &request.name,
            examination: &mut request.examination,
        })
    }

    /// Lets the oldest pending message of a direction pass. Unless it `is_read`, a response waits for [`Requests::read`].
    pub fn pass(
        &mut self,
        now_us: u64,
        direction: Direction,
        is_read: bool,
        ended: &mut Vec<Call>,
    ) {
        if let Some(message) = self.pending[direction as usize].pop_front()
            && direction == Direction::Response
        {
            if is_read {
                self.apply(now_us, message, ended);
            } else {
                self.unread.push(message);
            }
        }
    }

    pub fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    /// Counts the responses that have passed unread.
    pub fn read(&mut self, now_us: u64, ended: &mut Vec<Call>) {
        for message in std::mem::take(&mut self.unread) {
            self.apply(now_us, message, ended);
        }
    }

    /// Whether the callee's next byte would start the response to this HTTP request.
    pub fn is_response_next(&self, id: u64) -> bool {
        !self.has_pending(Direction::Response) && self.conversation.is_response_next(id)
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
            examination: Examination::default(),
        });
    }

    fn position(&self, id: u64) -> Option<usize> {
        (self.waiting.binary_search_by_key(&id, |request| request.id)).ok()
    }

    pub fn answer(
        &mut self,
        now_us: u64,
        id: u64,
        reply: Reply,
        code: Option<String>,
    ) -> Option<Call> {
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
        (self.pending, self.unread) = Default::default();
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
