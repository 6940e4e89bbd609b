//! Decides at which message each stream of a connection stops.
//!
//! A response fires a matcher only once its reply is known, since only then has the request taken effect: the rows of a PostgreSQL
//! statement precede its implicit commit, and the first record after a TLS handshake may be a session ticket. Until then the response is
//! held provisionally.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::matchers::{Candidate, Matchers};
use super::response::ForgedResponse;
use crate::event::{Direction, Name};
use crate::tracker::segment::{Segment, distance};
use crate::tracker::{Examination, Message};

/// The length of a provisional hold. A turn then counts as answered. The start of a decoded response passes, since the callee may
/// be waiting for the caller, as in a `COPY`.
const PROVISIONAL_US: u64 = 100_000;

/// The tag of a tracked connection.
pub trait Tag: Copy {
    /// The numbers of the caller and the callee. `None` if the calls must not be intercepted.
    fn hosts(&self) -> Option<[usize; 2]>;

    /// The callee's port.
    fn port(&self) -> u16;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct HoldId(u64);

/// A call that has fired a matcher, and that waits for an action.
#[derive(Debug, Clone)]
pub struct Hold<T> {
    pub id: HoldId,
    pub matcher: String,
    pub tag: T,
    pub name: Name,
}

/// A message at which its stream has stopped.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stop {
    /// The call's id in its conversation.
    call: u64,
    pub sequence: u32,
    pub is_http: bool,
    is_head: bool,
    pub reason: Reason,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    /// A matcher is due, and the response's reply is not yet known.
    Provisional {
        until_us: u64,
    },
    Held(HoldId),
    /// The message passes once a retransmission of its start has crossed the link, which may have become faulty meanwhile.
    Released {
        resend_us: u64,
    },
    /// The message never passes, because of a [`Replacement`].
    Replaced,
}

/// A forged response that waits for the earlier responses, and for the callee's own if that executes the request.
#[derive(Debug)]
pub(super) struct Replacement {
    pub call: u64,
    pub status: u16,
    pub bytes: Vec<u8>,
}

/// The decisions about one connection.
#[derive(Debug, Default)]
pub(super) struct Decisions {
    /// By [`Direction`].
    pub stops: [Option<Stop>; 2],
    pub replacement: Option<Replacement>,
}

impl Decisions {
    pub fn is_empty(&self) -> bool {
        self.stops.iter().all(Option::is_none) && self.replacement.is_none()
    }

    /// Answers the call of a message. The earliest such call ends the connection.
    pub fn replace(&mut self, direction: Direction, stop: Stop, response: &ForgedResponse) {
        let passes = direction == Direction::Request && response.executes;
        let reason = Reason::Replaced;
        self.stops[direction as usize] = (!passes).then_some(Stop { reason, ..stop });
        if !self.is_replaced(stop.call) {
            self.replacement = Some(Replacement {
                call: stop.call,
                status: response.status,
                bytes: response.encode(stop.is_head),
            });
        }
    }

    /// Whether the caller never sees the callee's response to this call.
    fn is_replaced(&self, call: u64) -> bool {
        (self.replacement.as_ref()).is_some_and(|replacement| replacement.call <= call)
    }

    /// The stop of a direction, if its message is to be replaced.
    pub fn replaced(&self, direction: Direction) -> Option<Stop> {
        self.stops[direction as usize].filter(|stop| stop.reason == Reason::Replaced)
    }

    /// The messages that wait for an action.
    pub fn held(&self) -> impl Iterator<Item = (HoldId, Direction, Stop)> {
        Direction::BOTH.into_iter().filter_map(|direction| {
            let stop = self.stops[direction as usize]?;
            match stop.reason {
                Reason::Held(id) => Some((id, direction, stop)),
                Reason::Provisional { .. } | Reason::Released { .. } | Reason::Replaced => None,
            }
        })
    }

    pub fn release(&mut self, now_us: u64, direction: Direction, stop: Stop) {
        let reason = Reason::Released { resend_us: now_us };
        self.stops[direction as usize] = Some(Stop { reason, ..stop });
    }

    /// Lets a released message pass if this segment has its first byte.
    pub fn note_arrival(&mut self, direction: Direction, segment: &Segment) {
        self.stops[direction as usize].take_if(|stop| {
            let offset = distance(segment.sequence, stop.sequence);
            matches!(stop.reason, Reason::Released { .. })
                && (0..segment.payload.len() as i64).contains(&offset)
        });
    }

    /// When a provisional hold ends, or a released message is resent.
    pub fn next_due_us(&self) -> Option<u64> {
        let times = self
            .stops
            .iter()
            .flatten()
            .filter_map(|stop| match stop.reason {
                Reason::Provisional { until_us } => Some(until_us),
                Reason::Released { resend_us } => Some(resend_us),
                Reason::Held(_) | Reason::Replaced => None,
            });
        times.min()
    }
}

#[derive(Debug)]
pub(super) struct Examiner<T> {
    /// The names of the hosts, by their numbers.
    pub hosts: BTreeMap<usize, String>,
    pub matchers: Matchers,
    /// The holds that have not been reported yet.
    pub holds: Vec<Hold<T>>,
    last_hold: u64,
}

impl<T: Tag> Examiner<T> {
    pub fn new(seed: u64) -> Examiner<T> {
        Examiner {
            hosts: BTreeMap::new(),
            matchers: Matchers::new(seed),
            holds: Vec::new(),
            last_hold: 0,
        }
    }

    /// Whether any call from the first host to the second can be selected.
    pub fn concerns(&self, hosts: [usize; 2]) -> bool {
        host_names(&self.hosts, hosts).is_some_and(|names| self.matchers.concern(names))
    }

    /// The stop at the oldest message of a direction, or `None` if it passes. `provisional` is the stop from its last examination.
    pub fn examine(
        &mut self,
        now_us: u64,
        tag: T,
        message: Message,
        provisional: Option<Stop>,
        decisions: &mut Decisions,
    ) -> Option<Stop> {
        let name = match message.name {
            Name::Request(template) => Cow::Borrowed(template.as_str()),
            Name::Turn | Name::Undecoded => format!("turn :{}", tag.port()).into(),
            Name::Login => return None,
        };
        let (stage, is_http) = (message.direction, message.is_http);
        let stop = |reason| Stop {
            call: message.id,
            sequence: message.stop,
            is_http,
            is_head: name.starts_with("HEAD "),
            reason,
        };
        if decisions.is_replaced(message.id) {
            return (stage == Direction::Response).then(|| stop(Reason::Replaced));
        }
        let hosts = host_names(&self.hosts, tag.hosts()?)?;
        let call = Candidate {
            hosts,
            name: &name,
            is_http,
        };
        match *message.examination {
            Examination::Fired => return None,
            Examination::Counted(counted) if counted == stage => {}
            Examination::Uncounted | Examination::Counted(_) => self.matchers.count(stage, call),
        }
        *message.examination = Examination::Counted(stage);
        let Some(matcher) = self.matchers.due(stage, call) else {
            if stage == Direction::Request
                && let Some(response) = self.matchers.draw_response(call)
            {
                *message.examination = Examination::Fired;
                decisions.replace(stage, stop(Reason::Replaced), response);
            }
            return decisions.replaced(stage);
        };
        if !message.is_decided {
            let until_us = match provisional {
                Some(Stop {
                    call,
                    sequence,
                    reason: Reason::Provisional { until_us },
                    ..
                }) if (call, sequence) == (message.id, message.stop) => until_us,
                _ => now_us + PROVISIONAL_US,
            };
            if now_us < until_us {
                return Some(stop(Reason::Provisional { until_us }));
            }
            if matches!(message.name, Name::Request(_)) {
                return None;
            }
        }
        *message.examination = Examination::Fired;
        self.matchers.disarm(&matcher);
        self.last_hold += 1;
        let id = HoldId(self.last_hold);
        self.holds.push(Hold {
            id,
            matcher,
            tag,
            name: message.name.clone(),
        });
        Some(stop(Reason::Held(id)))
    }
}

fn host_names(names: &BTreeMap<usize, String>, [caller, callee]: [usize; 2]) -> Option<[&str; 2]> {
    Some([names.get(&caller)?, names.get(&callee)?])
}
