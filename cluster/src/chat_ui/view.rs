//! State machine for one user's view of the chat. Client events and input lines go in; output and requests come out. It
//! does no I/O, and time is passed in as a duration since the start.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_node::client::SessionEvent;
use paxosctl_node::ids::ClientId;
use paxosctl_node::io::{ClientEvent, ClientRequest};
use paxosctl_node::wire::ClientInfo;

use super::command::{COMMANDS, InputLine};
use super::feed::MessageFeed;
use super::notices::Notices;
use super::presence::Presence;
use super::render::DisplayItem;
use super::scrollback::{HistoryPager, PageAction};

/// Time after which an unacknowledged message is reported, and the minimum interval between such reports.
const UNSENT_GRACE: Duration = Duration::from_secs(1);
/// Retry interval for `/who`, since the balancer may miss the query.
const WHO_RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Time after which `/who` gives up.
const WHO_TIMEOUT: Duration = Duration::from_secs(3);
/// Number of characters quoted from an unacknowledged message.
const EXCERPT_CHARS: usize = 24;
/// Maximum number of names that `/who` shows per server.
const MAX_NAMES_PER_SERVER: usize = 20;
/// An index past the end of the chat. A page requested from there only reports the chat's length.
const PAST_END: u64 = u64::MAX;

/// An action for the caller to execute, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ViewEffect {
    Show(DisplayItem),
    Ask(ClientRequest),
}

#[derive(Debug)]
pub struct ChatView {
    me: ClientId,
    cluster_name: String,
    notices: Notices,
    feed: MessageFeed,
    pages: HistoryPager,
    valid_lines: usize,
    /// Number of messages submitted to the session that have no sequence number yet.
    unsequenced: usize,
    /// Unacknowledged own messages, by sequence number.
    unsent: BTreeMap<u64, UnackedMessage>,
    reported_unsent_at: Option<Duration>,
    /// Own messages that have not been shown in the chat yet.
    pending: VecDeque<PendingMessage>,
    /// Index of the last acknowledged own message.
    last_acked_index: u64,
    who: Option<WhoQuery>,
    presence: Option<Presence>,
    ended: bool,
}

#[derive(Debug)]
struct PendingMessage {
    /// Sequence number, once the session has assigned it.
    seq: Option<u64>,
    text: String,
}

#[derive(Debug)]
struct UnackedMessage {
    sent_at: Duration,
    text: String,
    reported: bool,
}

#[derive(Debug, Clone, Copy)]
struct WhoQuery {
    at: Duration,
    retry_at: Duration,
}

impl ChatView {
    /// `me` is the session's id. Set `throttled` on a terminal to throttle floods of messages.
    pub fn new(
        me: ClientId,
        cluster_name: String,
        balancer: String,
        throttled: bool,
        now: Duration,
    ) -> ChatView {
        ChatView {
            me,
            cluster_name,
            notices: Notices::new(balancer, now),
            feed: MessageFeed::new(me, throttled),
            pages: HistoryPager::new(me),
            valid_lines: 0,
            unsequenced: 0,
            unsent: BTreeMap::new(),
            reported_unsent_at: None,
            pending: VecDeque::new(),
            last_acked_index: 0,
            who: None,
            presence: None,
            ended: false,
        }
    }

    /// Starts reporting joins and leaves.
    pub fn track_presence(&mut self, now: Duration) {
        self.presence = Some(Presence::new(self.me, now));
    }

    /// Names of the connected users; empty unless presence is tracked.
    pub fn people(&self) -> Vec<String> {
        self.presence.as_ref().map_or(Vec::new(), Presence::names)
    }

    /// Own messages that have not been shown in the chat yet.
    pub fn pending(&self) -> impl Iterator<Item = &str> {
        self.pending.iter().map(|pending| pending.text.as_str())
    }

    /// Number of messages and valid commands that the user has entered.
    pub fn valid_lines(&self) -> usize {
        self.valid_lines
    }

    /// Number of own messages that are not yet acknowledged.
    pub fn unsent(&self) -> usize {
        self.unsequenced + self.unsent.len()
    }

    /// Whether the backlog has been shown, all own messages are stored and delivered, and no query is outstanding.
    pub fn is_settled(&self) -> bool {
        self.unsent() == 0
            && self.feed.is_live()
            && self.feed.seen() >= self.last_acked_index
            && !self.pages.is_pending()
            && self.who.is_none()
    }

    /// Whether the session is open at a server.
    pub fn is_connected(&self) -> bool {
        self.notices.server().is_some()
    }

    /// Whether a server was ever found.
    pub fn was_connected(&self) -> bool {
        self.feed.was_connected()
    }

    /// Whether the backlog has been shown.
    pub fn is_live(&self) -> bool {
        self.feed.is_live()
    }

    /// Index of the last message received.
    pub fn seen(&self) -> u64 {
        self.feed.seen()
    }

    /// Whether the session has ended. No more events follow.
    pub fn has_ended(&self) -> bool {
        self.ended
    }

    /// Handles a client event. Effects that can wait are returned later by [`ChatView::tick`].
    pub fn handle_event(&mut self, now: Duration, event: ClientEvent) -> Vec<ViewEffect> {
        match event {
            ClientEvent::Said { seq, text, .. } => {
                let sent_at = now;
                let reported = false;
                self.unsequenced = self.unsequenced.saturating_sub(1);
                let mut pending = self.pending.iter_mut();
                if let Some(next) = pending.find(|pending| pending.seq.is_none()) {
                    next.seq = Some(seq);
                }
                let unsent = UnackedMessage {
                    sent_at,
                    text,
                    reported,
                };
                self.unsent.insert(seq, unsent);
                Vec::new()
            }
            ClientEvent::Happened { what, .. } => self.handle_session_event(now, what),
            ClientEvent::Who(who) => {
                let presence = self.presence.as_mut();
                let reported = presence.map_or(Vec::new(), |presence| presence.update(now, &who));
                let query = self.who.take();
                let output = query.map(|_| DisplayItem::CommandOutput(self.format_who(who)));
                reported
                    .into_iter()
                    .chain(output)
                    .map(ViewEffect::Show)
                    .collect()
            }
            ClientEvent::Ended => {
                self.ended = true;
                Vec::new()
            }
            ClientEvent::Refused { peer, reason } => {
                vec![ViewEffect::Show(DisplayItem::Warning(format!(
                    "{peer} refused: {reason}"
                )))]
            }
            ClientEvent::ReadAsked { .. } | ClientEvent::LoadDone { .. } => Vec::new(),
        }
    }

    fn handle_session_event(&mut self, now: Duration, event: SessionEvent) -> Vec<ViewEffect> {
        let items = match event {
            SessionEvent::Joined { server } => {
                let mut effects: Vec<_> = (self.notices.joined(server))
                    .map(ViewEffect::Show)
                    .into_iter()
                    .collect();
                if self.feed.joined(now) {
                    effects.push(ViewEffect::Ask(ClientRequest::History {
                        from: PAST_END,
                        limit: 1,
                    }));
                }
                return effects;
            }
            SessionEvent::Page {
                first: PAST_END,
                last,
                ..
            } => {
                self.feed.set_length(last);
                None
            }
            SessionEvent::Page {
                first, messages, ..
            } => {
                let (items, next) = self.pages.handle_page(first, messages);
                let items = items.into_iter().map(ViewEffect::Show);
                return items.chain(next.map(ViewEffect::Ask)).collect();
            }
            SessionEvent::Rerouting { from, reason } => {
                self.notices.rerouting(now, from, reason);
                None
            }
            SessionEvent::Majority(majority) => self.notices.majority(now, majority),
            SessionEvent::NotReady {
                registered,
                servers,
            } => {
                self.notices.not_ready(now, registered, servers);
                None
            }
            SessionEvent::Acked { seq, index, .. } => {
                self.unsent.remove(&seq);
                self.last_acked_index = self.last_acked_index.max(index);
                None
            }
            SessionEvent::Delivered { index, command } => {
                self.feed.delivered(now, index, command);
                None
            }
            SessionEvent::ReadDone { .. } => None,
        };
        items.map(ViewEffect::Show).into_iter().collect()
    }

    /// Handles an input line. [`InputLine::Quit`] is left to the front end.
    pub fn handle_line(&mut self, now: Duration, line: InputLine) -> Vec<ViewEffect> {
        self.valid_lines += usize::from(!matches!(line, InputLine::Empty | InputLine::Hint(_)));
        let effect = match line {
            InputLine::Empty | InputLine::Quit => return Vec::new(),
            InputLine::Say(text) => {
                self.unsequenced += 1;
                let seq = None;
                let copy = text.clone();
                self.pending.push_back(PendingMessage { seq, text: copy });
                ViewEffect::Ask(ClientRequest::Say(text))
            }
            InputLine::Hint(hint) => ViewEffect::Show(DisplayItem::Warning(hint)),
            InputLine::Help => ViewEffect::Show(DisplayItem::CommandOutput(help())),
            InputLine::Server => ViewEffect::Show(DisplayItem::CommandOutput(self.server())),
            InputLine::Who => {
                let retry_at = now + WHO_RETRY_INTERVAL;
                self.who = Some(WhoQuery { at: now, retry_at });
                ViewEffect::Ask(ClientRequest::Who)
            }
            InputLine::History(_) if !self.feed.is_live() => ViewEffect::Show(DisplayItem::Notice(
                "the chat has not loaded yet: try again when you are connected".into(),
            )),
            InputLine::History(span) => {
                let action = self.pages.request(span, self.feed.seen());
                let waits =
                    !matches!(action, PageAction::Nothing(_)) && self.notices.server().is_none();
                let mut effects = Vec::new();
                match action {
                    PageAction::Ask(ask) => effects.push(ViewEffect::Ask(ask)),
                    PageAction::Queued => {}
                    PageAction::Nothing(reason) => {
                        effects.push(ViewEffect::Show(DisplayItem::Notice(reason)))
                    }
                }
                if waits {
                    effects.push(ViewEffect::Show(DisplayItem::Notice(
                        "not connected: the history will load when a server is found".into(),
                    )));
                }
                return effects;
            }
        };
        vec![effect]
    }

    /// Returns the effects that are due.
    pub fn tick(&mut self, now: Duration) -> Vec<ViewEffect> {
        let (mut items, first) = self.feed.take(now);
        if let Some(first) = first {
            self.pages.begin_at(first);
        }
        for item in &items {
            if let DisplayItem::Message { command, own, .. } = item
                && *own
            {
                let seq = Some(command.seq);
                self.pending.retain(|pending| pending.seq != seq);
            }
        }
        items.extend(self.notices.tick(now));
        if self.unsent_due().is_some_and(|due| due <= now) {
            items.push(self.report_unsent(now));
        }
        let mut effects: Vec<_> = items.into_iter().map(ViewEffect::Show).collect();
        if self.presence_due().is_some_and(|due| due <= now)
            && let Some(presence) = &mut self.presence
        {
            presence.record_poll(now);
            effects.push(ViewEffect::Ask(ClientRequest::Who));
        }
        if let Some(query) = &mut self.who {
            if now >= query.at + WHO_TIMEOUT {
                self.who = None;
                effects.push(ViewEffect::Show(DisplayItem::Warning(
                    "cannot list users: the balancer is not responding".into(),
                )));
            } else if now >= query.retry_at {
                query.retry_at = now + WHO_RETRY_INTERVAL;
                effects.push(ViewEffect::Ask(ClientRequest::Who));
            }
        }
        effects
    }

    /// Time at which [`ChatView::tick`] next has effects, unless an event arrives first. May be in the past.
    pub fn next_tick(&self) -> Option<Duration> {
        let who = (self.who).map(|query| query.retry_at.min(query.at + WHO_TIMEOUT));
        [
            self.feed.due(),
            self.notices.next_tick(),
            self.unsent_due(),
            self.presence_due(),
            who,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Time of the next presence poll. There is none while disconnected.
    fn presence_due(&self) -> Option<Duration> {
        let presence = self.presence.as_ref().filter(|_| self.is_connected())?;
        Some(presence.due())
    }

    fn unsent_due(&self) -> Option<Duration> {
        // Reported messages always precede unreported ones.
        let oldest = self.unsent.values().find(|unsent| !unsent.reported)?;
        let due = oldest.sent_at + UNSENT_GRACE;
        Some(
            self.reported_unsent_at
                .map_or(due, |at| due.max(at + UNSENT_GRACE)),
        )
    }

    fn report_unsent(&mut self, now: Duration) -> DisplayItem {
        self.reported_unsent_at = Some(now);
        for unsent in self.unsent.values_mut() {
            unsent.reported = true;
        }
        let text = match self.unsent.len() {
            1 => {
                let text = self
                    .unsent
                    .values()
                    .next()
                    .map_or("", |unsent| &unsent.text);
                let mut excerpt: String = text.chars().take(EXCERPT_CHARS).collect();
                if excerpt.len() < text.len() {
                    excerpt.push('…');
                }
                format!("not stored yet: “{excerpt}”; queued, and will be sent when possible")
            }
            many => {
                format!("not stored yet: {many} messages; queued, and will be sent when possible")
            }
        };
        DisplayItem::Notice(text)
    }

    fn server(&self) -> Vec<String> {
        let status = match self.notices.server() {
            Some(server) => format!("connected to {server}"),
            None => "looking for a server".into(),
        };
        let messages = match self.feed.seen() {
            1 => "1 message".into(),
            many => format!("{many} messages"),
        };
        let unsent = match self.unsent() {
            0 => "all your messages are stored".into(),
            1 => "1 of your messages is not stored yet".into(),
            many => format!("{many} of your messages are not stored yet"),
        };
        let mut lines = vec![
            format!("cluster {}: {status}", self.cluster_name),
            format!("{messages} in the chat; {unsent}"),
        ];
        if !self.notices.has_majority() {
            lines.push("no majority: nothing can be stored now".into());
        } else if self.notices.server().is_some() {
            lines.push("a majority of the servers is available".into());
        }
        lines
    }

    /// Formats the `/who` output, one line per server. A name shared by several sessions gets a count.
    fn format_who(&self, who: Vec<(ServerId, ClientInfo)>) -> Vec<String> {
        // The balancer learns of sessions from periodic server reports, so it may not list this one yet.
        let listed = who.iter().any(|(_, info)| info.client == self.me);
        let own = self.notices.server().filter(|_| !listed);
        if who.is_empty() && own.is_none() {
            return vec!["nobody is connected".into()];
        }
        let mut servers: BTreeMap<ServerId, BTreeMap<String, (usize, bool)>> = BTreeMap::new();
        for (server, info) in who {
            let names = servers.entry(server).or_default();
            let (sessions, mine) = names.entry(info.name).or_default();
            *sessions += 1;
            *mine |= info.client == self.me;
        }
        servers
            .into_iter()
            .map(|(server, names)| {
                let more = names.len().saturating_sub(MAX_NAMES_PER_SERVER);
                let mut written: Vec<String> = names
                    .into_iter()
                    .take(MAX_NAMES_PER_SERVER)
                    .map(|(name, (sessions, mine))| {
                        let times = match sessions {
                            1 => String::new(),
                            many => format!(" ×{many}"),
                        };
                        let mine = if mine { " (you)" } else { "" };
                        format!("{name}{times}{mine}")
                    })
                    .collect();
                if more > 0 {
                    written.push(format!("{more} more"));
                }
                format!("{server}: {}", written.join(", "))
            })
            .chain(own.map(|server| format!("{server}: you, just arrived")))
            .collect()
    }
}

fn help() -> Vec<String> {
    COMMANDS
        .iter()
        .map(|(command, description)| format!("{command:<10}{description}"))
        .collect()
}

#[cfg(test)]
mod tests;
