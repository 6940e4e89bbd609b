//! Stops chosen calls between their caller and their callee, and loses, delays or answers them.
//!
//! The [`Tracker`] reads each message before its receiver can. While a matcher or a rule is in force, every message waits there until
//! the [`Examiner`] has seen it, which happens within the same step. A message that stops gives its connection a [`Relay`], which
//! lasts until the two ends agree again. The tracker records a response when it passes, so its calls end as their caller sees them.

mod examiner;
mod matchers;
mod pipe;
mod relay;
mod response;

use std::collections::BTreeMap;

use examiner::{Decisions, Examiner, Reason, Stop};
pub use examiner::{Hold, HoldId, Tag};
pub use matchers::{CallFilter, Matcher, ResponseRule, name_matches};
use relay::{Forged, Mode, RETRANSMISSION_US, Relay};
pub use response::ForgedResponse;

use crate::event::Direction;
use crate::tracker::segment::SYN;
use crate::tracker::{Interruption, Key, Message, Segment, Tracker, key};

/// What happens to a held call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallAction {
    /// Lets the message pass, as soon as its link does.
    Release,
    /// Resets both ends.
    Lose,
    /// Drops all segments of the connection. The next action, whichever it is, resets both ends.
    Silence,
    /// Answers an HTTP call, closes the caller's end, and resets the callee's.
    Respond(ForgedResponse),
}

/// A connection that passes a relay.
#[derive(Debug)]
struct Interception {
    hosts: [usize; 2],
    relay: Relay,
    decisions: Decisions,
}

impl Interception {
    fn next_due_us(&self) -> Option<u64> {
        let times = [self.decisions.next_due_us(), self.relay.next_due_us()];
        times.into_iter().flatten().min()
    }
}

/// After each of its methods, the owner delivers the [forged segments](Interceptor::take_forged), and sends the [resent](Interceptor::take_resent) ones.
#[derive(Debug)]
pub struct Interceptor<T> {
    pub tracker: Tracker<T>,
    examiner: Examiner<T>,
    interceptions: BTreeMap<Key, Interception>,
    forged: Vec<Forged>,
    resent: Vec<Forged>,
}

impl<T: Tag> Interceptor<T> {
    /// The seed decides which calls fall into the share of a rule.
    pub fn new(seed: u64) -> Interceptor<T> {
        Interceptor {
            tracker: Tracker::default(),
            examiner: Examiner::new(seed),
            interceptions: BTreeMap::new(),
            forged: Vec::new(),
            resent: Vec::new(),
        }
    }

    pub fn name_host(&mut self, host: usize, name: &str) {
        self.examiner.hosts.insert(host, name.to_owned());
    }

    /// Replaces any matcher with the same id. If several are due at one call, the earliest fires, and the others wait for their next.
    pub fn arm(&mut self, matcher: Matcher) {
        self.examiner.matchers.arm(matcher);
    }

    /// Returns the calls that the matcher has counted, or 0 if it has fired.
    pub fn disarm(&mut self, id: &str) -> u64 {
        self.examiner.matchers.disarm(id)
    }

    /// Matchers take precedence over rules, and earlier rules over later ones.
    pub fn add_rule(&mut self, rule: ResponseRule) {
        self.examiner.matchers.add_rule(rule);
    }

    /// Returns the calls that the rule has answered.
    pub fn remove_rule(&mut self, id: &str) -> u64 {
        self.examiner.matchers.remove_rule(id)
    }

    pub fn has_holds(&self) -> bool {
        !self.examiner.holds.is_empty()
    }

    /// The calls that were held since the last time. Each needs a final [action](Interceptor::act).
    pub fn take_holds(&mut self) -> Vec<Hold<T>> {
        std::mem::take(&mut self.examiner.holds)
    }

    /// Yields the segments that must reach their receivers, in this order and without any fault.
    pub fn take_forged(&mut self, mut deliver: impl FnMut(&Segment)) {
        for forged in self.forged.drain(..) {
            deliver(&forged.segment());
        }
    }

    /// Yields the segments that must cross their links like any other, and [arrive](Interceptor::arrive) unless a fault drops them.
    pub fn take_resent(&mut self, mut send: impl FnMut(&Segment)) {
        for resent in self.resent.drain(..) {
            send(&resent.segment());
        }
    }

    /// Whether the segments between two hosts must be shown before their delivery.
    pub fn intercepts(&self, a: usize, b: usize) -> bool {
        [[a, b], [b, a]].into_iter().any(|hosts| {
            self.examiner.concerns(hosts)
                || self
                    .interceptions
                    .values()
                    .any(|interception| interception.hosts == hosts)
        })
    }

    fn is_active(&self) -> bool {
        !(self.examiner.matchers.is_empty() && self.interceptions.is_empty())
    }

    /// Reads a segment as its sender sends it. `tag` is called if the segment opens a connection.
    pub fn sent(&mut self, now_us: u64, segment: &Segment, tag: impl FnOnce() -> T) {
        let key = key(segment.from, segment.to);
        self.tracker.is_stoppable = self.is_active();
        self.tracker.sent(now_us, segment, || {
            // The ports of an earlier connection are in use again.
            if let Some(mut earlier) = self.interceptions.remove(&key) {
                earlier.relay.reset(&mut self.forged);
            }
            tag()
        });
        if self.tracker.is_stoppable {
            self.examine(now_us, key);
            self.flush(now_us, key);
        }
    }

    /// Reads a segment that is about to reach its receiver. Returns whether it may.
    pub fn arrive(&mut self, now_us: u64, segment: &Segment) -> bool {
        self.tracker.is_stoppable = self.is_active();
        if !self.tracker.is_stoppable {
            self.tracker.delivered(now_us, segment);
            return true;
        }
        let (direction, key) = match key(segment.from, segment.to) {
            key if self.interceptions.contains_key(&key) => (Direction::Request, key),
            _ => (Direction::Response, key(segment.to, segment.from)),
        };
        if let Some(interception) = self.interceptions.get_mut(&key) {
            if interception.relay.mode() == Mode::Silent {
                return false;
            }
            interception.decisions.note_arrival(direction, segment);
        }
        self.tracker.delivered(now_us, segment);
        self.examine(now_us, key);
        match self.interceptions.get_mut(&key) {
            Some(interception) if !segment.has(SYN) => {
                interception.relay.receive(now_us, direction, segment)
            }
            _ => return true,
        }
        self.flush(now_us, key);
        false
    }

    /// Reads a segment of an open connection that has reached its receiver already.
    pub fn passed(&mut self, now_us: u64, segment: &Segment) {
        self.tracker.is_stoppable = false;
        self.tracker
            .sent_on(now_us, key(segment.from, segment.to), segment);
        self.tracker.delivered(now_us, segment);
    }

    /// Returns false if the action has no effect: the hold or its connection has ended, or a call to be answered is not HTTP.
    pub fn act(&mut self, now_us: u64, id: HoldId, action: &CallAction) -> bool {
        let held = self
            .interceptions
            .iter_mut()
            .find_map(|(key, interception)| {
                let (_, direction, stop) =
                    interception.decisions.held().find(|held| held.0 == id)?;
                Some((*key, interception, direction, stop))
            });
        let Some((
            key,
            Interception {
                relay, decisions, ..
            },
            direction,
            stop,
        )) = held
        else {
            return false;
        };
        match action {
            _ if relay.mode() == Mode::Silent => relay.reset(&mut self.forged),
            CallAction::Lose => relay.reset(&mut self.forged),
            CallAction::Silence => relay.silence(),
            CallAction::Respond(response) if stop.is_http => {
                decisions.replace(direction, stop, response)
            }
            CallAction::Release | CallAction::Respond(_) => {
                decisions.release(now_us, direction, stop)
            }
        }
        self.examine(now_us, key);
        self.flush(now_us, key);
        stop.is_http || !matches!(action, CallAction::Respond(_))
    }

    /// When [`Interceptor::expire`] has work.
    pub fn next_due_us(&self) -> Option<u64> {
        self.interceptions
            .values()
            .filter_map(Interception::next_due_us)
            .min()
    }

    pub fn expire(&mut self, now_us: u64) {
        let is_due = |interception: &Interception| {
            interception
                .next_due_us()
                .is_some_and(|due_us| due_us <= now_us)
        };
        let due = self
            .interceptions
            .iter()
            .filter(|(_, interception)| is_due(interception));
        for key in Vec::from_iter(due.map(|(key, _)| *key)) {
            self.examine(now_us, key);
            self.flush(now_us, key);
        }
    }

    /// Lets the pending messages of a connection pass up to its stops. At the first stop, the connection gets a relay.
    fn examine(&mut self, now_us: u64, key: Key) {
        let mut first = Decisions::default();
        let (decisions, mode) = match self.interceptions.get_mut(&key) {
            Some(interception) => (&mut interception.decisions, interception.relay.mode()),
            None => (&mut first, Mode::Forwarding),
        };
        let is_provisional = |reason| matches!(reason, Reason::Provisional { .. });
        let provisional = decisions.stops[Direction::Response as usize]
            .take_if(|stop| is_provisional(stop.reason));
        let (Some(&(tag, _)), Mode::Forwarding) = (self.tracker.connection(key), mode) else {
            return;
        };
        for direction in Direction::BOTH {
            if decisions.stops[direction as usize].is_none() {
                let stops = |message: Message| {
                    let stop = self
                        .examiner
                        .examine(now_us, tag, message, provisional, decisions);
                    decisions.stops[direction as usize] = stop;
                    stop.is_some()
                };
                self.tracker.pass_until(now_us, key, direction, stops);
            }
        }
        if !first.is_empty()
            && let Some(hosts) = tag.hosts()
            && let Some(mut streams) = self
                .tracker
                .connection(key)
                .and_then(|(_, connection)| connection.streams())
        {
            for ((origin, _), stop) in streams.iter_mut().zip(first.stops) {
                *origin = stop.map_or(*origin, |stop| stop.sequence);
            }
            let relay = Relay::new(now_us, key.ends(), streams);
            self.interceptions.insert(
                key,
                Interception {
                    hosts,
                    relay,
                    decisions: first,
                },
            );
        }
    }

    /// Applies the decisions about a connection to its relay, and removes that once it is idle.
    fn flush(&mut self, now_us: u64, key: Key) {
        let Some(Interception {
            relay, decisions, ..
        }) = self.interceptions.get_mut(&key)
        else {
            return;
        };
        if relay.mode() == Mode::Forwarding
            && let Some(replacement) = &decisions.replacement
        {
            let (id, status) = (replacement.call, replacement.status);
            let [request, response] =
                Direction::BOTH.map(|direction| decisions.replaced(direction));
            let start = match (self.tracker.connection(key), request, response) {
                (Some(_), _, Some(response)) => Some(response.sequence),
                (Some((_, connection)), Some(_), None) => connection.response_start(id),
                // The callee has yet to respond.
                (Some(_), None, None) => None,
                // The caller has gone.
                (None, ..) => {
                    relay.reset(&mut self.forged);
                    None
                }
            };
            if start.is_some_and(|start| relay.respond(start, &replacement.bytes, &mut self.forged))
            {
                self.tracker
                    .interrupt(now_us, key, Interruption::Response { id, status });
                *decisions = Decisions::default();
            }
        }
        for (direction, stop) in Direction::BOTH.into_iter().zip(&mut decisions.stops) {
            relay.stop_at(direction, stop.map(|stop| stop.sequence));
            if let Some(Stop {
                reason: Reason::Released { resend_us },
                ..
            }) = stop
                && *resend_us <= now_us
            {
                *resend_us = now_us + RETRANSMISSION_US;
                relay.resend(direction, &mut self.resent);
            }
        }
        relay.flush(now_us, &mut self.forged);
        if relay.mode() == Mode::Reset {
            self.tracker.interrupt(now_us, key, Interruption::Reset);
        } else if !(relay.is_idle() && decisions.is_empty()) {
            return;
        }
        self.interceptions.remove(&key);
    }
}

#[cfg(test)]
mod tests;
