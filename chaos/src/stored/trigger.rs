//! The stored form of a [`Trigger`].
//!
//! A trigger with an arming, an end or a [`Match`] is stored as JSON in the text of a [`StoredTrigger::Prints`]. The four
//! highest server ids, which no cluster has, mark such a trigger and stand for the roles of [`WatchedServer`].

use std::time::Duration;

use paxosctl_faults::ServerId;
use serde::{Deserialize, Serialize};

use crate::plan::{Arming, Match, Trigger, TriggerEvent, WatchedServer};

const ANY: ServerId = ServerId(u16::MAX);
const LEADER: ServerId = ServerId(u16::MAX - 1);
const FOLLOWER: ServerId = ServerId(u16::MAX - 2);
/// Marks a trigger whose text is a [`Condition`].
const CONDITION: ServerId = ServerId(u16::MAX - 3);

/// A trigger as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoredTrigger {
    Acked(u64),
    LeaderChanged(u64),
    Ready(Option<ServerId>),
    After(String),
    Prints { server: ServerId, text: String },
}

#[derive(Serialize, Deserialize)]
struct Condition {
    event: ConditionEvent,
    from: Option<Arming>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until: Option<Duration>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ConditionEvent {
    Plain(StoredTrigger),
    Match(Match),
}

impl From<TriggerEvent> for ConditionEvent {
    fn from(event: TriggerEvent) -> ConditionEvent {
        ConditionEvent::Plain(match event {
            TriggerEvent::Match(wanted) => return ConditionEvent::Match(wanted),
            TriggerEvent::Acked(count) => StoredTrigger::Acked(count),
            TriggerEvent::LeaderChanged(count) => StoredTrigger::LeaderChanged(count),
            TriggerEvent::Ready(server) => StoredTrigger::Ready(server),
            TriggerEvent::After(fault) => StoredTrigger::After(fault),
            TriggerEvent::Prints { server, text } => StoredTrigger::Prints {
                server: server.into(),
                text,
            },
        })
    }
}

impl StoredTrigger {
    /// The trigger that this stands for. A malformed condition is taken for a text that a server is to print.
    pub fn decode(self) -> Trigger {
        Trigger::try_from(self.clone()).unwrap_or_else(|_| self.into_plain_event().into())
    }

    fn into_plain_event(self) -> TriggerEvent {
        match self {
            StoredTrigger::Acked(count) => TriggerEvent::Acked(count),
            StoredTrigger::LeaderChanged(count) => TriggerEvent::LeaderChanged(count),
            StoredTrigger::Ready(server) => TriggerEvent::Ready(server),
            StoredTrigger::After(fault) => TriggerEvent::After(fault),
            StoredTrigger::Prints { server, text } => TriggerEvent::Prints {
                server: server.into(),
                text,
            },
        }
    }
}

impl From<Trigger> for StoredTrigger {
    fn from(Trigger { event, from, until }: Trigger) -> StoredTrigger {
        match event.into() {
            ConditionEvent::Plain(plain) if from.is_none() && until.is_none() => plain,
            event => StoredTrigger::Prints {
                server: CONDITION,
                text: serde_json::to_string(&Condition { event, from, until })
                    .expect("it has no map"),
            },
        }
    }
}

impl TryFrom<StoredTrigger> for Trigger {
    type Error = String;

    fn try_from(stored: StoredTrigger) -> Result<Trigger, String> {
        let Condition { event, from, until } = match stored {
            StoredTrigger::Prints {
                server: CONDITION,
                text,
            } => serde_json::from_slice(text.as_bytes())
                .map_err(|error| format!("invalid trigger: {error}"))?,
            plain => return Ok(plain.into_plain_event().into()),
        };
        let event = match event {
            ConditionEvent::Plain(plain) => plain.into_plain_event(),
            ConditionEvent::Match(wanted) => TriggerEvent::Match(wanted),
        };
        Ok(Trigger { event, from, until })
    }
}

impl From<ServerId> for WatchedServer {
    fn from(id: ServerId) -> WatchedServer {
        match id {
            ANY => WatchedServer::Any,
            LEADER => WatchedServer::Leader,
            FOLLOWER => WatchedServer::Follower,
            server => WatchedServer::Server(server),
        }
    }
}

impl From<WatchedServer> for ServerId {
    fn from(watched: WatchedServer) -> ServerId {
        match watched {
            WatchedServer::Any => ANY,
            WatchedServer::Leader => LEADER,
            WatchedServer::Follower => FOLLOWER,
            WatchedServer::Server(server) => server,
        }
    }
}
