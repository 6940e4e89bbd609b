//! Reorder buffer for incoming chat messages: delivers every index exactly once, in order.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Timing;
use super::retry::{Jitter, Retry};
use crate::planted::{self, Bug};
use crate::value::Command;

/// Maximum number of messages buffered after a gap. The rest are dropped and received again later.
pub(super) const MAX_BUFFERED: usize = 1024;

/// Number of delivered messages after which progress is reported to the server.
pub(super) const MESSAGES_PER_REPORT: u64 = 1024;

#[derive(Debug)]
pub(super) struct Inbox {
    /// The last index delivered.
    seen: u64,
    /// The last index reported to a server as seen.
    reported: u64,
    /// Messages buffered after a gap. All indexes are above `seen` + 1.
    ahead: BTreeMap<u64, Command>,
    /// The highest index known to exist, according to the current server.
    last: u64,
    /// Timer for requesting missing messages; set while any are missing.
    resume: Option<Retry>,
}

impl Inbox {
    pub(super) fn new(seen: u64) -> Inbox {
        Inbox {
            seen,
            reported: seen,
            ahead: BTreeMap::new(),
            last: 0,
            resume: None,
        }
    }

    /// Returns the last index delivered, and records that it is being reported to the server.
    pub(super) fn report_seen(&mut self) -> u64 {
        self.reported = self.seen;
        self.seen
    }

    /// Whether enough messages were delivered since the last report to send another immediately. The server uses these
    /// reports for flow control when it sends a long chat.
    pub(super) fn report_is_due(&self) -> bool {
        self.seen - self.reported >= MESSAGES_PER_REPORT
    }

    /// Accepts messages with consecutive indexes starting at `first`, and returns those that are now deliverable, in
    /// order, with their indexes. Ignores duplicates and buffers messages after a gap.
    pub(super) fn deliver(
        &mut self,
        now: Duration,
        first: u64,
        messages: Vec<Command>,
        timing: &Timing,
    ) -> Vec<(u64, Command)> {
        let seen_before = self.seen;
        let mut next = Vec::new();
        // An index that would overflow is invalid input; the zip stops before it.
        for (index, command) in (first..u64::MAX).zip(messages) {
            if index <= self.seen {
                continue;
            }
            if index > self.seen + 1 {
                if self.ahead.len() < MAX_BUFFERED {
                    self.ahead.insert(index, command);
                }
                self.last = self.last.max(index);
                continue;
            }
            self.seen = index;
            next.push((index, command));
            while let Some(command) = self.ahead.remove(&(self.seen + 1)) {
                self.seen += 1;
                next.push((self.seen, command));
            }
        }
        if self.seen > seen_before {
            self.resume = None;
        }
        self.update_resume_timer(now, timing);
        next
    }

    /// Records that the current server has messages up to `last`.
    pub(super) fn observe_last(&mut self, now: Duration, last: u64, timing: &Timing) {
        self.last = self.last.max(last);
        self.update_resume_timer(now, timing);
    }

    /// Records that the session joined a server that has messages up to `last` and pushes those after `seen`. If that
    /// server lags behind the previous one, the inbox waits for it.
    pub(super) fn joined(&mut self, now: Duration, last: u64, timing: &Timing) {
        let ahead = self.ahead.last_key_value().map_or(0, |(&index, _)| index);
        self.last = last.max(ahead);
        self.resume = None;
        self.update_resume_timer(now, timing);
    }

    /// Called when the session moves to another server. Only planted bugs act here.
    pub(super) fn rerouted(&mut self) {
        if planted::is(Bug::RerouteSkips) {
            self.seen += 1;
        }
        if planted::is(Bug::RerouteRepeats) {
            self.seen = self.seen.saturating_sub(1);
        }
    }

    /// Time at which to ask the server again for the missing messages.
    pub(super) fn next_resume(&self) -> Option<Duration> {
        self.resume.map(|retry| retry.at)
    }

    /// Whether to ask the server now to resume pushing after `seen`. If so, schedules the next retry.
    pub(super) fn poll_resume(
        &mut self,
        now: Duration,
        timing: &Timing,
        jitter: &mut Jitter,
    ) -> bool {
        match &mut self.resume {
            Some(retry) if retry.is_due(now) => {
                retry.record_attempt(now, timing.retransmit_most, jitter);
                true
            }
            _ => false,
        }
    }

    /// Starts the resume timer if messages are missing and it is not running; stops it if none are.
    fn update_resume_timer(&mut self, now: Duration, timing: &Timing) {
        if self.last <= self.seen {
            self.resume = None;
        } else if self.resume.is_none() {
            self.resume = Some(Retry::new(now + timing.resume_after, timing.resume_after));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ids::ClientId;

    fn command(index: u64) -> Command {
        Command {
            client: ClientId(9),
            seq: index,
            name: "bob".into(),
            at_ms: 0,
            text: format!("at {index}"),
        }
    }

    fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    /// Passes in the messages `from..=to` and returns the indexes delivered.
    fn deliver(inbox: &mut Inbox, now: Duration, from: u64, to: u64) -> Vec<u64> {
        let messages = (from..=to).map(command).collect();
        let next = inbox.deliver(now, from, messages, &Timing::default());
        for (index, message) in &next {
            assert_eq!(*message, command(*index));
        }
        next.into_iter().map(|(index, _)| index).collect()
    }

    #[test]
    fn in_order_messages_are_delivered_and_duplicates_ignored() {
        let mut inbox = Inbox::new(0);
        assert_eq!(deliver(&mut inbox, ms(0), 1, 3), [1, 2, 3]);
        assert_eq!(deliver(&mut inbox, ms(0), 2, 5), [4, 5]);
        assert!(deliver(&mut inbox, ms(0), 0, 5).is_empty());
        assert_eq!(inbox.report_seen(), 5);
        assert_eq!(inbox.next_resume(), None);
    }

    #[test]
    fn early_messages_wait_for_those_before_them() {
        let mut inbox = Inbox::new(10);
        assert!(deliver(&mut inbox, ms(0), 13, 14).is_empty());
        assert!(deliver(&mut inbox, ms(1), 12, 12).is_empty());
        assert_eq!(inbox.next_resume(), Some(ms(300)));
        assert_eq!(deliver(&mut inbox, ms(2), 11, 11), [11, 12, 13, 14]);
        assert_eq!(inbox.next_resume(), None);
    }

    #[test]
    fn missing_messages_are_requested_until_they_arrive() {
        let mut inbox = Inbox::new(0);
        let (timing, mut jitter) = (Timing::default(), Jitter::new(1, 0));
        inbox.observe_last(ms(0), 2, &timing);
        assert!(!inbox.poll_resume(ms(299), &timing, &mut jitter));
        assert!(inbox.poll_resume(ms(300), &timing, &mut jitter));
        assert_eq!(inbox.next_resume(), Some(ms(600)));
        // Progress restarts the timer.
        deliver(&mut inbox, ms(500), 1, 1);
        assert_eq!(inbox.next_resume(), Some(ms(800)));
        deliver(&mut inbox, ms(700), 2, 2);
        assert_eq!(inbox.next_resume(), None);
    }

    #[test]
    fn a_server_that_lags_behind_is_waited_for() {
        let mut inbox = Inbox::new(7);
        inbox.observe_last(ms(0), 9, &Timing::default());
        inbox.joined(ms(1), 5, &Timing::default());
        assert_eq!(inbox.next_resume(), None);
    }

    #[test]
    fn reorder_buffer_is_bounded() {
        let mut inbox = Inbox::new(0);
        let many = MAX_BUFFERED as u64 + 100;
        assert!(deliver(&mut inbox, ms(0), 2, many).is_empty());
        assert_eq!(deliver(&mut inbox, ms(0), 1, 1).len(), MAX_BUFFERED + 1);
    }

    #[test]
    fn indexes_at_the_end_of_the_range_do_no_harm() {
        let mut inbox = Inbox::new(0);
        let messages = vec![command(1), command(2), command(3)];
        let next = inbox.deliver(ms(0), u64::MAX - 1, messages, &Timing::default());
        assert!(next.is_empty());
        assert_eq!(deliver(&mut inbox, ms(0), 1, 2), [1, 2]);
    }

    proptest! {
        #![proptest_config(test_settings::seeded(256))]

        /// Ranges that are reordered, overlapping or duplicated still deliver every index once, in order.
        #[test]
        fn any_pieces_make_a_gapless_prefix(
            pieces in prop::collection::vec((1..40u64, 0..8u64), 0..60),
        ) {
            let mut inbox = Inbox::new(0);
            let mut delivered = Vec::new();
            let mut known = std::collections::BTreeSet::new();
            for (first, more) in pieces {
                delivered.extend(deliver(&mut inbox, ms(0), first, first + more));
                known.extend(first..=first + more);
            }
            let prefix = (1..).take_while(|index| known.contains(index)).count() as u64;
            prop_assert_eq!(delivered, Vec::from_iter(1..=prefix));
            prop_assert_eq!(inbox.next_resume().is_some(), known.len() as u64 > prefix);
        }
    }
}
