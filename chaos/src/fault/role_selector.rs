//! Selectors that refer to a cluster's layout: `brokers`, `random(1) of controllers`, `leader of data.2`, `leader(k3)`.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::name;

/// Selects servers by role, shard or key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoleSelector {
    /// Some servers of a role, such as `data`, or of a shard, such as `data.2`.
    Of { pick: Pick, group: String },
    /// The leader of the shard that holds this key.
    KeyLeader(String),
    /// One other server of that shard, chosen by the seed.
    KeyFollower(String),
    /// All other servers of that shard.
    KeyFollowers(String),
}

/// The servers that a [`RoleSelector`] takes from its role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pick {
    All,
    Random(u16),
    /// The leader of every shard.
    Leaders,
    Leader,
    Follower,
    Followers,
    Majority,
    Minority,
    Ahead,
}

impl Pick {
    /// The picks without an argument, with their names in plans.
    pub(crate) const NAMES: [(&str, Pick); 7] = [
        ("leader", Pick::Leader),
        ("leaders", Pick::Leaders),
        ("follower", Pick::Follower),
        ("followers", Pick::Followers),
        ("majority", Pick::Majority),
        ("minority", Pick::Minority),
        ("ahead()", Pick::Ahead),
    ];

    pub(crate) fn parse(text: &str) -> Option<Pick> {
        let named = Pick::NAMES.iter().find(|(name, _)| *name == text);
        named.map(|(_, pick)| *pick).or_else(|| {
            let count = text.strip_prefix("random(")?.strip_suffix(')')?;
            count.trim().parse().ok().map(Pick::Random)
        })
    }

    /// Whether the pick applies to one replication group, which the seed chooses if the role has several.
    pub(crate) fn is_within_one_shard(self) -> bool {
        !matches!(self, Pick::All | Pick::Random(_) | Pick::Leaders)
    }

    /// Whether the seed chooses the servers.
    pub(crate) fn is_random(self) -> bool {
        matches!(
            self,
            Pick::Random(_) | Pick::Follower | Pick::Majority | Pick::Minority
        )
    }
}

impl RoleSelector {
    /// Parses the text that `Display` writes. Any other word is taken for a role's name.
    pub fn parse(text: &str) -> Option<RoleSelector> {
        if let Some(selector) = RoleSelector::parse_keyed(text) {
            return Some(selector);
        }
        let (pick, group) = match text.split_once(" of ") {
            Some((pick, group)) => (Pick::parse(pick)?, group),
            None => (Pick::All, text),
        };
        let group = group.to_owned();
        Some(RoleSelector::Of { pick, group })
    }

    /// Parses `leader(KEY)`, `follower(KEY)` or `followers(KEY)`.
    pub(crate) fn parse_keyed(text: &str) -> Option<RoleSelector> {
        let (function, key) = text.strip_suffix(')')?.split_once('(')?;
        let key = key.trim();
        let key = name::unquoted(key).map_or_else(|| key.to_owned(), |key| key.to_string());
        match function {
            "leader" => Some(RoleSelector::KeyLeader(key)),
            "follower" => Some(RoleSelector::KeyFollower(key)),
            "followers" => Some(RoleSelector::KeyFollowers(key)),
            _ => None,
        }
    }

    pub fn is_one_server(&self) -> bool {
        match self {
            RoleSelector::KeyLeader(_) | RoleSelector::KeyFollower(_) => true,
            RoleSelector::KeyFollowers(_) => false,
            RoleSelector::Of { pick, .. } => matches!(
                pick,
                Pick::Random(1) | Pick::Leader | Pick::Follower | Pick::Ahead
            ),
        }
    }

    /// Whether the seed chooses among the servers of a group.
    pub(crate) fn is_random(&self) -> bool {
        match self {
            RoleSelector::Of { pick, .. } => pick.is_random(),
            RoleSelector::KeyFollower(_) => true,
            RoleSelector::KeyLeader(_) | RoleSelector::KeyFollowers(_) => false,
        }
    }

    /// Whether it selects only leaders.
    pub(crate) fn is_leader(&self) -> bool {
        match self {
            RoleSelector::Of { pick, .. } => matches!(pick, Pick::Leader | Pick::Leaders),
            RoleSelector::KeyLeader(_) => true,
            RoleSelector::KeyFollower(_) | RoleSelector::KeyFollowers(_) => false,
        }
    }

    /// Whether it selects all servers of a role or shard, and so always the same ones.
    pub(crate) fn is_whole_role(&self) -> bool {
        matches!(
            self,
            RoleSelector::Of {
                pick: Pick::All,
                ..
            }
        )
    }
}

impl fmt::Display for RoleSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RoleSelector::KeyLeader(key) => write!(f, "leader({})", name::quote_if_needed(key)),
            RoleSelector::KeyFollower(key) => write!(f, "follower({})", name::quote_if_needed(key)),
            RoleSelector::KeyFollowers(key) => {
                write!(f, "followers({})", name::quote_if_needed(key))
            }
            RoleSelector::Of { pick, group } => {
                let named = Pick::NAMES.iter().find(|(_, known)| known == pick);
                match (pick, named) {
                    (Pick::Random(count), _) => write!(f, "random({count}) of {group}"),
                    (_, Some((name, _))) => write!(f, "{name} of {group}"),
                    (_, None) => f.write_str(group),
                }
            }
        }
    }
}
