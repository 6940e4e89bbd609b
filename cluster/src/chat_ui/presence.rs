//! Presence tracking: polls the balancer for connected users and reports joins and leaves.

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_node::ids::ClientId;
use paxosctl_node::wire::ClientInfo;

use super::render::DisplayItem;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Polling interval until the initial user list is known.
const INITIAL_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Time that a user must be unlisted to count as gone. A user who changes servers is briefly unlisted.
const LEAVE_GRACE: Duration = Duration::from_secs(5);
/// Maximum number of names in a notice. Beyond that, only the count is shown.
const MAX_NAMES: usize = 3;

#[derive(Debug)]
pub struct Presence {
    me: ClientId,
    poll_at: Duration,
    /// Connected users and when each was last listed. `None` before the first response.
    here: Option<BTreeMap<String, Duration>>,
    reported_namesake: bool,
}

impl Presence {
    pub fn new(me: ClientId, now: Duration) -> Presence {
        Presence {
            me,
            poll_at: now,
            here: None,
            reported_namesake: false,
        }
    }

    /// Time of the next poll.
    pub fn due(&self) -> Duration {
        self.poll_at
    }

    pub fn record_poll(&mut self, now: Duration) {
        self.poll_at = now
            + if self.here.is_some() {
                POLL_INTERVAL
            } else {
                INITIAL_POLL_INTERVAL
            };
    }

    /// Names of all connected users.
    pub fn names(&self) -> Vec<String> {
        let here = self.here.iter().flat_map(BTreeMap::keys);
        here.cloned().collect()
    }

    /// Handles the balancer's list of sessions and returns notices about changes.
    pub fn update(&mut self, now: Duration, who: &[(ServerId, ClientInfo)]) -> Vec<DisplayItem> {
        let mut sessions = who.iter().map(|(_, info)| info);
        // The list is incomplete until it includes this session.
        let Some(own) = sessions.find(|info| info.client == self.me) else {
            return Vec::new();
        };
        let mut items = Vec::new();
        let namesakes = who.iter().filter(|(_, info)| info.name == own.name).count();
        if namesakes > 1 && !self.reported_namesake {
            items.push(DisplayItem::Warning(format!(
                "someone else is also named {}; use `paxosctl chat --name OTHER` for a different name",
                own.name
            )));
        }
        self.reported_namesake = namesakes > 1;

        let is_first = self.here.is_none();
        let here = self.here.get_or_insert_default();
        let mut joined = Vec::new();
        for (_, info) in who {
            if here.insert(info.name.clone(), now).is_none() {
                joined.push(info.name.clone());
            }
        }
        let mut left = Vec::new();
        here.retain(|name, listed| {
            let is_here = now.saturating_sub(*listed) < LEAVE_GRACE;
            left.extend((!is_here).then(|| name.clone()));
            is_here
        });
        if !is_first {
            items.extend(notice_for(&joined, "joined"));
        }
        items.extend(notice_for(&left, "left"));
        items
    }
}

fn notice_for(names: &[String], event: &str) -> Option<DisplayItem> {
    match names.len() {
        0 => None,
        few if few <= MAX_NAMES => {
            Some(DisplayItem::Notice(format!("{} {event}", names.join(", "))))
        }
        many => Some(DisplayItem::Notice(format!("{many} people {event}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: ClientId = ClientId(1);

    fn list(names: &[&str]) -> Vec<(ServerId, ClientInfo)> {
        let info = |(client, name): (u64, &&str)| ClientInfo {
            client: ClientId(client),
            name: (*name).to_owned(),
        };
        let all = (1..).zip(names).map(info);
        all.map(|info| (ServerId(1), info)).collect()
    }

    #[test]
    fn joins_and_leaves_are_reported_once() {
        let s = Duration::from_secs;
        let mut presence = Presence::new(ME, s(0));
        let mut update = |at, names: &[&str]| presence.update(s(at), &list(names));
        let notice = |text: &str| [DisplayItem::Notice(text.into())];
        // Users who were already connected are not announced.
        assert_eq!(update(0, &["ann", "bob"]), []);
        assert_eq!(update(2, &["ann", "bob", "cy"]), notice("cy joined"));
        // Bob moves to another server.
        assert_eq!(update(4, &["ann", "cy"]), []);
        assert_eq!(update(6, &["ann", "bob", "cy"]), []);
        assert_eq!(update(8, &["ann", "cy"]), []);
        assert_eq!(update(11, &["ann", "cy"]), notice("bob left"));
        let many = ["ann", "cy", "d", "e", "f", "g"];
        assert_eq!(update(12, &many), notice("4 people joined"));
        assert_eq!(presence.names(), ["ann", "cy", "d", "e", "f", "g"]);
    }

    #[test]
    fn duplicate_name_gives_one_warning() {
        let mut presence = Presence::new(ME, Duration::ZERO);
        let mut update = |names: &[&str]| presence.update(Duration::ZERO, &list(names));
        let items = update(&["ann", "ann"]);
        assert!(
            matches!(&items[..], [DisplayItem::Warning(text)] if text.contains("also named ann"))
        );
        assert_eq!(update(&["ann", "ann"]), []);
    }
}
