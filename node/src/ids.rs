//! Identifier types: servers, clients, slots, ballots and connections.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

pub use paxosctl_faults::ServerId;

/// One client session, unique for the life of the cluster. A client process that restarts is a new
/// session. Together with a sequence number it makes a retry idempotent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClientId(pub u64);

/// A position in the replicated log, from 1. `Slot(0)` is "before the first".
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Slot(pub u64);

/// A proposal number: totally ordered, and owned by one server, so that no two servers ever use the
/// same one ("The Part-Time Parliament", section 2.2, B1).
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Ballot {
    // Field order is the order of comparison: round first, then the server.
    pub round: u64,
    /// Owner of the ballot: the server id in the lower 16 bits, and above them the membership version in which its disk
    /// joined. 0 only in [`Ballot::ZERO`].
    pub server: u64,
}

/// Id of an accepted connection. Ids increase in order of establishment and are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u64);

/// A small set of servers as a sorted vector. Faster than a tree for frequent membership tests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ServerSet(Vec<ServerId>);

impl ServerSet {
    pub fn insert(&mut self, server: ServerId) {
        if let Err(index) = self.0.binary_search(&server) {
            self.0.insert(index, server);
        }
    }

    pub fn retain(&mut self, keep: impl Fn(&ServerId) -> bool) {
        self.0.retain(keep);
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }

    pub fn contains(&self, server: ServerId) -> bool {
        self.0.contains(&server)
    }

    pub fn iter(&self) -> impl Iterator<Item = ServerId> {
        self.0.iter().copied()
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl FromIterator<ServerId> for ServerSet {
    fn from_iter<I: IntoIterator<Item = ServerId>>(servers: I) -> ServerSet {
        let mut set = ServerSet::default();
        servers.into_iter().for_each(|server| set.insert(server));
        set
    }
}

/// Formats servers as `s1 to s3`, or as `s1, s3, s4` if there is a gap.
pub fn format_servers(servers: &BTreeSet<ServerId>) -> String {
    if let [first, _, .., last] = &Vec::from_iter(servers)[..]
        && usize::from(last.0 - first.0) + 1 == servers.len()
    {
        return format!("{first} to {last}");
    }
    let names: Vec<String> = servers.iter().map(ServerId::to_string).collect();
    names.join(", ")
}

impl Slot {
    /// The slot after this one.
    pub fn next(self) -> Slot {
        Slot(self.0 + 1)
    }
}

impl Ballot {
    /// Below every ballot that a server can own.
    pub const ZERO: Ballot = Ballot {
        round: 0,
        server: 0,
    };

    /// The ballot in `round` of a founding member.
    pub fn new(round: u64, server: ServerId) -> Ballot {
        Ballot::since(round, server, 0)
    }

    /// The ballot in `round` of a server whose disk joined in membership version `version`.
    pub fn since(round: u64, server: ServerId, version: u64) -> Ballot {
        Ballot {
            round,
            server: version << 16 | u64::from(server.0),
        }
    }

    /// The server that owns this ballot, none for [`Ballot::ZERO`].
    pub fn owner(self) -> Option<ServerId> {
        (self.server != 0).then_some(ServerId(self.server as u16))
    }
}

impl fmt::Display for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.s{}", self.round, self.server as u16)?;
        match self.server >> 16 {
            0 => Ok(()),
            version => write!(f, ".{version}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_listed_in_short() {
        let text =
            |servers: &[u16]| format_servers(&servers.iter().copied().map(ServerId).collect());
        assert_eq!(text(&[1]), "s1");
        assert_eq!(text(&[1, 2]), "s1, s2");
        assert_eq!(text(&[1, 2, 3]), "s1 to s3");
        assert_eq!(text(&[1, 3, 4]), "s1, s3, s4");
    }
}
