//! Debounced status notices: connection, failover and loss of quorum. Transient conditions are reported in one line or
//! not at all.

use std::time::Duration;

use paxosctl_faults::ServerId;

use super::render::DisplayItem;

/// Reconnecting usually takes less than this, and is then reported in a single line.
const LOST_GRACE: Duration = Duration::from_millis(1500);
/// Delay before reporting a lost quorum. Servers already wait out a normal election; this hides slower ones.
const MAJORITY_GRACE: Duration = Duration::from_millis(500);
/// Servers that start together register within this time.
const READY_GRACE: Duration = Duration::from_millis(500);
/// A running balancer responds within this time.
const SILENCE_GRACE: Duration = Duration::from_secs(2);

const NO_MAJORITY: &str =
    "no majority: your messages are queued, and will be sent when enough servers are back";

/// Known state of the cluster, and which parts have been reported to the user.
#[derive(Debug)]
pub struct Notices {
    balancer: String,
    started: Duration,
    server: Option<ServerId>,
    lost: Option<LostServer>,
    /// A failover that happened without a quorum. Reported only if the quorum returns before its loss is reported.
    moved: Option<LostServer>,
    no_majority: Option<Condition>,
    not_ready: Option<NotReady>,
    got_response: bool,
    reported_silence: bool,
}

/// Start time of a condition, and whether it has been reported.
#[derive(Debug, Clone, Copy)]
struct Condition {
    at: Duration,
    reported: bool,
}

#[derive(Debug)]
struct LostServer {
    from: Option<ServerId>,
    reason: String,
    since: Condition,
}

#[derive(Debug)]
struct NotReady {
    registered: u16,
    servers: u16,
    since: Condition,
}

impl Condition {
    fn new(at: Duration) -> Condition {
        Condition {
            at,
            reported: false,
        }
    }

    /// Time at which to report the condition, unless already reported.
    fn due(self, grace: Duration) -> Option<Duration> {
        (!self.reported).then_some(self.at + grace)
    }
}

impl LostServer {
    /// Formats the loss and the reconnection to `server` as one line.
    fn reconnect_notice(self, server: ServerId) -> DisplayItem {
        DisplayItem::Notice(match self.from {
            Some(from) if from != server => {
                format!("moved from {from} to {server}: {}", self.reason)
            }
            _ => format!("reconnected to {server}: {}", self.reason),
        })
    }
}

impl Notices {
    pub fn new(balancer: String, now: Duration) -> Notices {
        Notices {
            balancer,
            started: now,
            server: None,
            lost: None,
            moved: None,
            no_majority: None,
            not_ready: None,
            got_response: false,
            reported_silence: false,
        }
    }

    /// The server that the session is connected to, if any.
    pub fn server(&self) -> Option<ServerId> {
        self.server
    }

    /// Whether the cluster is believed to have a quorum, so that messages can be stored.
    pub fn has_majority(&self) -> bool {
        self.no_majority.is_none()
    }

    pub fn joined(&mut self, server: ServerId) -> Option<DisplayItem> {
        self.got_response = true;
        self.server = Some(server);
        self.not_ready = None;
        let Some(lost) = self.lost.take() else {
            return Some(DisplayItem::Notice(format!("connected to {server}")));
        };
        if lost.since.reported {
            return Some(DisplayItem::Notice(format!("connected to {server}")));
        }
        if self.no_majority.is_some() {
            // Without a quorum, a session cycles through the servers.
            self.moved.get_or_insert(lost);
            return None;
        }
        Some(lost.reconnect_notice(server))
    }

    pub fn rerouting(&mut self, now: Duration, from: Option<ServerId>, reason: String) {
        self.got_response = true;
        self.server = None;
        // Do not report servers that fail before the session has opened there.
        self.lost.get_or_insert(LostServer {
            from,
            reason,
            since: Condition::new(now),
        });
    }

    pub fn majority(&mut self, now: Duration, majority: bool) -> Option<DisplayItem> {
        self.got_response = true;
        if !majority {
            self.no_majority.get_or_insert(Condition::new(now));
            return None;
        }
        let reported = self.no_majority.take().is_some_and(|since| since.reported);
        let moved = self.moved.take();
        if !reported {
            return Some(moved?.reconnect_notice(self.server?));
        }
        Some(DisplayItem::Notice(match self.server {
            Some(server) => format!("a majority is available again; you are connected to {server}"),
            None => "a majority is available again".into(),
        }))
    }

    pub fn not_ready(&mut self, now: Duration, registered: u16, servers: u16) {
        self.got_response = true;
        // Keep the timer running while servers register, so that the first notice is not postponed and has the latest
        // count.
        let since = match &self.not_ready {
            Some(before) if !before.since.reported => before.since,
            _ => Condition::new(now),
        };
        self.not_ready = Some(NotReady {
            registered,
            servers,
            since,
        });
    }

    /// Returns the notices that are due.
    pub fn tick(&mut self, now: Duration) -> Vec<DisplayItem> {
        let mut items = Vec::new();
        if self.silence_due().is_some_and(|due| due <= now) {
            self.reported_silence = true;
            items.push(DisplayItem::Warning(format!(
                "the balancer at {} is not responding; still trying",
                self.balancer
            )));
        }
        if let Some(not_ready) = &mut self.not_ready
            && (not_ready.since.due(READY_GRACE)).is_some_and(|due| due <= now)
        {
            not_ready.since.reported = true;
            items.push(DisplayItem::Notice(format!(
                "not ready: {} of {} servers are up; waiting for all",
                not_ready.registered, not_ready.servers
            )));
        }
        let lost_due = self.lost_due().is_some_and(|due| due <= now);
        let majority_due = self.majority_due().is_some_and(|due| due <= now);
        if !lost_due && !majority_due {
            return items;
        }
        // Report a lost server and a lost quorum in one warning.
        if let Some(since) = &mut self.no_majority
            && !since.reported
        {
            since.reported = true;
            items.push(DisplayItem::Warning(NO_MAJORITY.into()));
            if let Some(lost) = &mut self.lost {
                lost.since.reported = true;
            }
        } else if let Some(lost) = &mut self.lost {
            lost.since.reported = true;
            let from = lost
                .from
                .map_or("the server".into(), |from| from.to_string());
            items.push(DisplayItem::Warning(format!(
                "lost {from}: {}. Looking for another server; your messages are queued",
                lost.reason
            )));
        }
        items
    }

    /// Time at which [`Notices::tick`] next has output, unless an event arrives first.
    pub fn next_tick(&self) -> Option<Duration> {
        let ready = (self.not_ready.as_ref()).and_then(|it| it.since.due(READY_GRACE));
        [
            self.silence_due(),
            ready,
            self.lost_due(),
            self.majority_due(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    fn silence_due(&self) -> Option<Duration> {
        (!self.got_response && !self.reported_silence).then_some(self.started + SILENCE_GRACE)
    }

    fn lost_due(&self) -> Option<Duration> {
        self.lost.as_ref()?.since.due(LOST_GRACE)
    }

    fn majority_due(&self) -> Option<Duration> {
        self.no_majority?.due(MAJORITY_GRACE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S1: ServerId = ServerId(1);
    const S3: ServerId = ServerId(3);

    fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    fn notice(text: &str) -> Option<DisplayItem> {
        Some(DisplayItem::Notice(text.into()))
    }

    fn connected() -> Notices {
        let mut notices = Notices::new("127.0.0.1:9".into(), ms(0));
        assert_eq!(notices.joined(S1), notice("connected to s1"));
        assert_eq!(notices.next_tick(), None);
        notices
    }

    #[test]
    fn a_quick_move_is_one_line() {
        let mut notices = connected();
        notices.rerouting(ms(100), Some(S1), "connection lost".into());
        assert_eq!(notices.server(), None);
        assert_eq!(notices.next_tick(), Some(ms(1600)));
        assert_eq!(notices.tick(ms(1599)), []);
        assert_eq!(
            notices.joined(S3),
            notice("moved from s1 to s3: connection lost")
        );
        assert_eq!(notices.tick(ms(9000)), []);
        assert_eq!(notices.server(), Some(S3));
    }

    #[test]
    fn coming_back_to_the_same_server_is_one_line() {
        let mut notices = connected();
        notices.rerouting(ms(100), Some(S1), "silent".into());
        assert_eq!(notices.joined(S1), notice("reconnected to s1: silent"));
    }

    #[test]
    fn long_reconnect_and_its_end_are_reported_once() {
        let mut notices = connected();
        notices.rerouting(ms(100), Some(S1), "connection lost".into());
        notices.rerouting(ms(900), Some(S3), "silent".into());
        assert_eq!(
            notices.tick(ms(1600)),
            [DisplayItem::Warning(
                "lost s1: connection lost. Looking for another server; your messages are queued"
                    .into()
            )]
        );
        assert_eq!(notices.next_tick(), None);
        assert_eq!(notices.joined(S3), notice("connected to s3"));
    }

    #[test]
    fn short_election_is_not_reported() {
        let mut notices = connected();
        assert_eq!(notices.majority(ms(0), false), None);
        assert_eq!(notices.tick(ms(499)), []);
        assert!(!notices.has_majority());
        assert_eq!(notices.majority(ms(499), true), None);
        assert!(notices.has_majority());
        assert_eq!(notices.next_tick(), None);
    }

    #[test]
    fn quorum_loss_and_recovery_are_reported_once() {
        let mut notices = connected();
        notices.majority(ms(0), false);
        assert_eq!(
            notices.tick(ms(500)),
            [DisplayItem::Warning(NO_MAJORITY.into())]
        );
        // Meanwhile the session cycles through the servers.
        notices.rerouting(ms(2500), Some(S1), "no majority".into());
        assert_eq!(notices.joined(S3), None);
        assert_eq!(notices.tick(ms(9000)), []);
        assert_eq!(
            notices.majority(ms(9000), true),
            notice("a majority is available again; you are connected to s3")
        );
        assert_eq!(notices.majority(ms(9000), true), None);
    }

    #[test]
    fn leaving_a_server_that_is_cut_off_is_one_line() {
        let mut notices = connected();
        notices.majority(ms(0), false);
        notices.rerouting(ms(1), Some(S1), "no majority".into());
        assert_eq!(notices.joined(S3), None);
        assert_eq!(
            notices.majority(ms(2), true),
            notice("moved from s1 to s3: no majority")
        );
        assert_eq!(notices.majority(ms(3), true), None);
        assert_eq!(notices.next_tick(), None);
    }

    #[test]
    fn server_and_quorum_loss_give_one_warning() {
        let mut notices = connected();
        notices.rerouting(ms(0), Some(S1), "connection lost".into());
        notices.majority(ms(100), false);
        assert_eq!(
            notices.tick(ms(1500)),
            [DisplayItem::Warning(NO_MAJORITY.into())]
        );
        assert_eq!(notices.next_tick(), None);
        assert_eq!(notices.joined(S1), notice("connected to s1"));
        assert_eq!(
            notices.majority(ms(5000), true),
            notice("a majority is available again; you are connected to s1")
        );
    }

    #[test]
    fn not_ready_notices_are_debounced() {
        let mut notices = Notices::new("127.0.0.1:9".into(), ms(0));
        notices.not_ready(ms(10), 0, 3);
        notices.not_ready(ms(400), 1, 3);
        assert_eq!(
            notices.tick(ms(510)),
            [DisplayItem::Notice(
                "not ready: 1 of 3 servers are up; waiting for all".into()
            )]
        );
        notices.not_ready(ms(600), 2, 3);
        assert_eq!(notices.next_tick(), Some(ms(1100)));
        assert_eq!(notices.joined(S1), notice("connected to s1"));
        assert_eq!(notices.tick(ms(9000)), []);
    }

    #[test]
    fn unresponsive_balancer_is_reported_once() {
        let mut notices = Notices::new("127.0.0.1:9".into(), ms(0));
        assert_eq!(notices.tick(ms(1999)), []);
        assert_eq!(
            notices.tick(ms(2000)),
            [DisplayItem::Warning(
                "the balancer at 127.0.0.1:9 is not responding; still trying".into()
            )]
        );
        assert_eq!(notices.next_tick(), None);
        assert_eq!(notices.joined(S1), notice("connected to s1"));
    }
}
