//! Voter configuration for each slot, with Lamport's α-window reconfiguration.
//!
//! Each slot is decided by an instance of Paxos of its own, and is safe if all its proposers agree on its voters. So a
//! change that is chosen in slot k takes effect at slot k + α, and no leader proposes more than α slots above its
//! chosen index: the proposer of a slot knows every change in effect there (Lamport, "The Part-Time Parliament",
//! section 3.3.4, and "Paxos Made Simple", section 3; the alternatives are in Lamport, Malkhi, Zhou, "Reconfiguring a
//! State Machine"). α is [`Limits::window_slots`](super::Limits::window_slots).
//!
//! Consequences for the rest of the replica:
//!
//! - While a change is under way, the next α slots have different voters. Every quorum, whether of promises,
//!   acceptances, heartbeats or grants, needs a majority of each of the memberships. That is more than any single slot
//!   needs.
//! - A leader has promises of the voters that it knew. When a change is chosen it campaigns again, before it proposes
//!   in a slot where the new ones vote: one of them may have promised a higher ballot to another leader.
//! - If there are no client messages, the leader fills the slots up to k + α with no-ops, so that the change ends.
//!
//! Nothing here needs two memberships to have a majority in common, or changes to come one at a time. The leader makes
//! one at a time all the same: then any majority of the new members includes a server that knows of the change, which
//! can bring the others up to date even if all other servers are down.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Quorum;
use crate::ids::{ServerId, ServerSet, Slot};
use crate::members::Members;
use crate::planted::{self, Bug};

/// The membership as a pure function of the chosen slots, so that it can be part of a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct VoterConfig {
    /// The latest membership change; `None` for the initial configuration.
    members: Option<Arc<Members>>,
    /// The configuration epochs that cover the open slots, ascending by slot; never empty.
    eras: Vec<ConfigEpoch>,
}

/// The voters of the slots from `from` up to the next epoch.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct ConfigEpoch {
    from: Slot,
    /// Number of members.
    size: u16,
    /// The members, except those whose disk has since been replaced: they never vote in this epoch again.
    voters: ServerSet,
}

impl ConfigEpoch {
    fn new(from: Slot, voters: ServerSet) -> ConfigEpoch {
        ConfigEpoch {
            from,
            size: voters.len() as u16,
            voters,
        }
    }

    fn quorum(&self) -> Quorum {
        Quorum::new(self.size)
    }

    /// One value per member, with the default for members that no longer vote.
    fn member_values<T: Ord + Copy + Default>(&self, value: impl Fn(ServerId) -> T) -> Vec<T> {
        let mut member_values: Vec<T> = self.voters.iter().map(value).collect();
        member_values.resize(usize::from(self.size), T::default());
        member_values
    }

    fn count(&self, votes: impl Fn(ServerId) -> bool) -> usize {
        let voted = self.voters.iter().filter(|&server| votes(server)).count();
        voted.min(usize::from(self.size))
    }
}

impl VoterConfig {
    /// The initial configuration, s1 … sN.
    pub fn initial(servers: u16) -> VoterConfig {
        VoterConfig {
            members: None,
            eras: vec![ConfigEpoch::new(
                Slot(1),
                (1..=servers).map(ServerId).collect(),
            )],
        }
    }

    /// The latest membership change; `None` for the initial configuration.
    pub fn members(&self) -> Option<&Arc<Members>> {
        self.members.as_ref()
    }

    pub fn version(&self) -> u64 {
        self.members.as_ref().map_or(0, |members| members.version)
    }

    /// Applies a change that was chosen in `slot`. Returns the first slot in which it is in effect, or `None` if it is
    /// ignored because it is based on an outdated membership version.
    pub fn apply_change(
        &mut self,
        slot: Slot,
        members: &Arc<Members>,
        window: u64,
    ) -> Option<Slot> {
        if members.version != self.version() + 1 {
            return None;
        }
        let at_once = planted::is(Bug::ChangeCountsAtOnce);
        let from = Slot(slot.0 + if at_once { 1 } else { window });
        // Only a server's latest disk may vote.
        let replaced = |server: &ServerId| {
            let since = members.voter(*server).map(|voter| voter.since);
            since == Some(members.version) && !planted::is(Bug::ReplacedDiskVotes)
        };
        for epoch in &mut self.eras {
            epoch.voters.retain(|server| !replaced(server));
        }
        let mut epoch = ConfigEpoch::new(from, members.servers().collect());
        if planted::is(Bug::RemovedServerVotes) {
            epoch.voters = epoch.voters.iter().chain(self.voters()).collect();
        }
        if at_once {
            self.eras.clear();
        }
        if !planted::is(Bug::OldMajorityCounted) {
            self.eras.push(epoch);
        }
        self.members = Some(members.clone());
        Some(from)
    }

    /// Drops the epochs that end at or before `chosen`. Returns whether any was dropped.
    pub fn advance(&mut self, chosen: Slot) -> bool {
        let expired = (self.eras.iter().skip(1)).take_while(|epoch| epoch.from <= chosen.next());
        let expired = expired.count();
        self.eras.drain(..expired);
        expired > 0
    }

    /// The last slot in which an earlier configuration votes; `None` if no change is in progress.
    pub fn changing_until(&self) -> Option<Slot> {
        let last = self.eras.last().filter(|_| self.eras.len() > 1)?;
        Some(Slot(last.from.0 - 1))
    }

    /// The first slot in which the latest configuration votes.
    pub fn latest_from(&self) -> Slot {
        self.eras.last().map_or(Slot(1), |epoch| epoch.from)
    }

    /// Whether the server votes in some open slot.
    pub fn is_voter(&self, server: ServerId) -> bool {
        self.eras.iter().any(|epoch| epoch.voters.contains(server))
    }

    /// Whether `server` votes in the open slot `slot`.
    pub fn votes_in(&self, server: ServerId, slot: Slot) -> bool {
        let later = self.eras.partition_point(|epoch| epoch.from <= slot);
        self.eras[later.max(1) - 1].voters.contains(server)
    }

    /// Whether `server` remains a voter once the change in progress is complete.
    pub fn is_final_voter(&self, server: ServerId) -> bool {
        let last = self.eras.last();
        last.is_some_and(|epoch| epoch.voters.contains(server))
    }

    /// All servers that vote in some open slot, ascending.
    pub fn voters(&self) -> BTreeSet<ServerId> {
        self.eras
            .iter()
            .flat_map(|epoch| epoch.voters.iter())
            .collect()
    }

    /// Whether the servers that satisfy `votes` form a quorum in every open slot.
    pub fn is_majority(&self, votes: impl Fn(ServerId) -> bool) -> bool {
        let mut eras = self.eras.iter();
        eras.all(|epoch| epoch.quorum().is_majority(epoch.count(&votes)))
    }

    /// Whether a quorum remains possible in every open slot without the servers that satisfy `refuses`.
    pub fn is_possible_without(&self, refuses: impl Fn(ServerId) -> bool) -> bool {
        let mut eras = self.eras.iter();
        eras.all(|epoch| {
            epoch
                .quorum()
                .is_majority(epoch.count(|server| !refuses(server)))
        })
    }

    /// The highest value that a quorum has reached in every open slot.
    pub fn quorum_value<T: Ord + Copy + Default>(&self, value: impl Fn(ServerId) -> T) -> T {
        let eras = self.eras.iter();
        let values = eras.map(|epoch| epoch.quorum().majority_value(epoch.member_values(&value)));
        values.min().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::{MembershipChange, Voter};

    const S1: ServerId = ServerId(1);
    const S2: ServerId = ServerId(2);
    const S3: ServerId = ServerId(3);
    const S4: ServerId = ServerId(4);
    /// α.
    const WINDOW: u64 = 4;

    fn formed() -> Members {
        let voter = |server| Voter {
            server: ServerId(server),
            incarnation: u64::from(server) * 11,
            since: 0,
        };
        Members {
            version: 0,
            founding: 0,
            seats: (1..=3).map(voter).collect(),
        }
    }

    fn join(server: ServerId, incarnation: u64) -> MembershipChange {
        MembershipChange::Join {
            server,
            incarnation,
        }
    }

    fn among(servers: &[ServerId]) -> impl Fn(ServerId) -> bool {
        |server| servers.contains(&server)
    }

    #[test]
    fn while_a_server_is_added_both_majorities_are_needed() {
        let mut config = VoterConfig::initial(3);
        let with_s4 = Arc::new(formed().with(join(S4, 44)).unwrap());
        assert_eq!(
            config.apply_change(Slot(10), &with_s4, WINDOW),
            Some(Slot(14))
        );
        assert_eq!(config.changing_until(), Some(Slot(13)));
        assert!(config.is_final_voter(S4));
        // Two of three, but not three of four.
        assert!(!config.is_majority(among(&[S1, S2])));
        assert!(config.is_majority(among(&[S1, S2, S4])));
        assert!(config.is_possible_without(among(&[S4])));
        assert!(!config.is_possible_without(among(&[S4, S1])));
        let value = |server: ServerId| u64::from(server.0) * 10;
        assert_eq!(config.quorum_value(value), 20);
        assert!(!config.advance(Slot(12)));
        assert!(config.changing_until().is_some());
        assert!(config.advance(Slot(13)));
        assert_eq!(config.changing_until(), None);
    }

    #[test]
    fn a_replaced_disk_votes_in_the_new_slots_only() {
        let mut config = VoterConfig::initial(3);
        let replaced = Arc::new(formed().with(join(S2, 23)).unwrap());
        config.apply_change(Slot(1), &replaced, WINDOW);
        // Two of the new members, but only one of them is also an old voter.
        assert!(!config.is_majority(among(&[S1, S2])));
        assert!(config.is_majority(among(&[S1, S3])));
        assert!(!config.is_possible_without(among(&[S3])));
        assert_eq!(
            config.quorum_value(|server| if server == S2 { 9 } else { 5 }),
            5
        );
        assert!(!config.votes_in(S2, Slot(4)) && config.votes_in(S2, Slot(5)));
        assert!(config.votes_in(S1, Slot(4)));
        config.advance(Slot(4));
        assert!(config.is_majority(among(&[S1, S2])));
    }

    #[test]
    fn a_removed_server_votes_until_the_change_is_complete() {
        let mut config = VoterConfig::initial(3);
        let without = Arc::new(
            formed()
                .with(MembershipChange::Leave { server: S3 })
                .unwrap(),
        );
        config.apply_change(Slot(1), &without, WINDOW);
        assert!(config.is_voter(S3) && !config.is_final_voter(S3));
        assert!(!config.is_majority(among(&[S1, S3])));
        config.advance(Slot(4));
        assert!(!config.is_voter(S3));
        assert_eq!(config.voters(), BTreeSet::from([S1, S2]));
    }

    #[test]
    fn change_based_on_a_stale_version_is_ignored() {
        let mut config = VoterConfig::initial(3);
        let one = Arc::new(formed().with(join(S4, 44)).unwrap());
        let other = Arc::new(
            formed()
                .with(MembershipChange::Leave { server: S1 })
                .unwrap(),
        );
        assert!(config.apply_change(Slot(1), &one, WINDOW).is_some());
        let before = config.clone();
        assert_eq!(config.apply_change(Slot(2), &other, WINDOW), None);
        assert_eq!(config.apply_change(Slot(3), &one, WINDOW), None);
        assert_eq!(config, before);
        assert_eq!(config.version(), 1);
    }
}
