//! Cluster membership: the voting servers, each identified by the incarnation of its disk.
//!
//! The cluster is formed with s1 … sN. Each later change is a log value that holds the whole new membership, so the log
//! shows who voted in which slot. `paxos/voter_config` explains from which slot on a change takes effect, and why that
//! is safe.

mod list;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::ids::ServerId;

pub use list::ServerList;

/// One version of the membership.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Members {
    /// Number of changes so far, including this one; 0 for the initial membership.
    pub version: u64,
    /// Identifies the cluster's formation; see [`founding`].
    pub founding: u32,
    /// Ascending by server; never empty.
    pub seats: Vec<Voter>,
}

/// A voting member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Voter {
    pub server: ServerId,
    /// Identifies the server's disk; generated at random when its directory was formatted.
    pub incarnation: u64,
    /// Membership version in which this disk joined. It is part of the server's ballots, so that no ballot of the
    /// server's earlier disks is reused.
    pub since: u64,
}

/// A requested membership change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MembershipChange {
    /// The server votes with this disk, replacing any earlier disk of that server.
    Join { server: ServerId, incarnation: u64 },
    /// The server is removed.
    Leave { server: ServerId },
}

impl Members {
    /// Initial membership with dummy incarnations, for replica tests.
    pub fn formed(servers: impl Iterator<Item = ServerId>) -> Members {
        let voter = |server| Voter {
            server,
            incarnation: 0,
            since: 0,
        };
        Members {
            version: 0,
            founding: 0,
            seats: servers.map(voter).collect(),
        }
    }

    /// The server's entry, or `None` if it is not a member.
    pub fn voter(&self, server: ServerId) -> Option<&Voter> {
        self.seats.iter().find(|voter| voter.server == server)
    }

    /// The members, ascending.
    pub fn servers(&self) -> impl Iterator<Item = ServerId> {
        self.seats.iter().map(|voter| voter.server)
    }

    /// CRC32C of `version` and `founding`, then of each voter's `server`, `incarnation` and `since`, as 8 little-endian
    /// bytes each.
    pub fn digest(&self) -> u32 {
        let seats = self.seats.iter();
        let seats = seats.flat_map(|voter| [voter.server.0.into(), voter.incarnation, voter.since]);
        let numbers = [self.version, self.founding.into()]
            .into_iter()
            .chain(seats);
        numbers.fold(u32::MAX, |digest, number| {
            crc32c::crc32c_append(digest, &number.to_le_bytes())
        })
    }

    /// Whether the change is already in effect.
    pub fn satisfies(&self, change: MembershipChange) -> bool {
        match change {
            MembershipChange::Join {
                server,
                incarnation,
            } => (self.voter(server)).is_some_and(|voter| voter.incarnation == incarnation),
            MembershipChange::Leave { server } => self.voter(server).is_none(),
        }
    }

    /// Returns the membership after the change, or `None` if nothing would change or no member would be left.
    pub fn with(&self, change: MembershipChange) -> Option<Members> {
        if self.satisfies(change) {
            return None;
        }
        let version = self.version + 1;
        let (MembershipChange::Join { server, .. } | MembershipChange::Leave { server }) = change;
        let mut seats: Vec<Voter> = self.seats.clone();
        seats.retain(|voter| voter.server != server);
        if let MembershipChange::Join { incarnation, .. } = change {
            seats.push(Voter {
                server,
                incarnation,
                since: version,
            });
            seats.sort_by_key(|voter| voter.server);
        }
        (!seats.is_empty()).then_some(Members {
            version,
            founding: self.founding,
            seats,
        })
    }
}

impl fmt::Display for MembershipChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MembershipChange::Join { server, .. } => write!(f, "{server} joins"),
            MembershipChange::Leave { server } => write!(f, "{server} leaves"),
        }
    }
}

/// The servers: `s1, s2, s4`.
impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, server) in self.servers().enumerate() {
            f.write_str(if number > 0 { ", " } else { "" })?;
            server.fmt(f)?;
        }
        Ok(())
    }
}

/// Whether a quorum of voters remains when `server` loses its disk or `leaves`. A leaving server takes part in the
/// change, and shrinks the quorum.
pub fn keeps_quorum_without(
    members: &BTreeSet<ServerId>,
    server: ServerId,
    leaves: bool,
    votes: impl Fn(ServerId) -> bool,
) -> bool {
    let others = members.iter().filter(|&&other| other != server);
    let voting = others.filter(|&&other| votes(other)).count();
    let own = usize::from(leaves && votes(server));
    let is_majority = |votes: usize, of: usize| votes > of / 2;
    is_majority(voting + own, members.len()) && (!leaves || is_majority(voting, members.len() - 1))
}

/// Identifies a cluster formation: CRC32C of each server's id and incarnation (2 and 8 bytes, little endian), in
/// ascending order.
pub fn founding(incarnations: &BTreeMap<ServerId, u64>) -> u32 {
    incarnations
        .iter()
        .fold(0, |digest, (server, incarnation)| {
            let digest = crc32c::crc32c_append(digest, &server.0.to_le_bytes());
            crc32c::crc32c_append(digest, &incarnation.to_le_bytes())
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    const S1: ServerId = ServerId(1);
    const S2: ServerId = ServerId(2);

    fn members(disks: &[(ServerId, u64)]) -> Members {
        let seat = |&(server, incarnation): &(ServerId, u64)| Voter {
            server,
            incarnation,
            since: 0,
        };
        Members {
            version: 0,
            founding: 7,
            seats: disks.iter().map(seat).collect(),
        }
    }

    fn join(server: ServerId, incarnation: u64) -> MembershipChange {
        MembershipChange::Join {
            server,
            incarnation,
        }
    }

    #[test]
    fn a_change_affects_one_server() {
        let formed = members(&[(S1, 11), (S2, 22)]);
        assert_eq!(formed.with(join(S2, 22)), None);
        let replaced = formed.with(join(S2, 23)).unwrap();
        assert_eq!(replaced.version, 1);
        assert_eq!(replaced.voter(S1), formed.voter(S1));
        let seat = Voter {
            server: S2,
            incarnation: 23,
            since: 1,
        };
        assert_eq!(replaced.voter(S2), Some(&seat));
        let left = replaced
            .with(MembershipChange::Leave { server: S1 })
            .unwrap();
        assert_eq!(left.servers().collect::<Vec<_>>(), [S2]);
        assert_eq!(left.with(MembershipChange::Leave { server: S1 }), None);
        // The last member cannot leave.
        assert_eq!(left.with(MembershipChange::Leave { server: S2 }), None);
    }

    #[test]
    fn a_server_that_comes_back_has_new_ballots() {
        let formed = members(&[(S1, 11), (S2, 22)]);
        let gone = formed.with(MembershipChange::Leave { server: S2 }).unwrap();
        let back = gone.with(join(S2, 22)).unwrap();
        assert_eq!(back.voter(S2).unwrap().since, 2);
    }
}
