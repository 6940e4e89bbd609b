//! Configuration epochs: the voters of each slot and of each point in time, derived from the log.

use std::collections::BTreeMap;

use paxosctl_faults::ServerId;
use paxosctl_node::members::Members;
use paxosctl_node::paxos::Limits;
use paxosctl_node::value::Value;

use super::{ChatHistory, HOLE, ServerEventKind};
use crate::saved::history::{ActionLine, FaultSpan, VoterSet};
use crate::saved::result::MemberRow;
use crate::under_test::{Action, NodeChange};

/// The memberships of a run, ascending by their first slots.
#[derive(Debug)]
pub(crate) struct ConfigEpochs(Vec<ConfigEpoch>);

/// One voter configuration and the slots to which it applies.
#[derive(Debug)]
pub(crate) struct ConfigEpoch {
    /// The first slot in which it applies.
    pub from: u64,
    /// The slot that holds the change; 0 for the initial configuration.
    pub slot: u64,
    /// `None` for the initial configuration.
    pub members: Option<Members>,
    /// Each voter's server index and disk incarnation.
    pub voters: Vec<(usize, u64)>,
}

impl ConfigEpoch {
    pub fn quorum_size(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// Time at which all slots of earlier epochs were chosen; `u64::MAX` if that was not observed.
    fn effective_us(&self, history: &ChatHistory) -> u64 {
        match self.slot {
            0 => 0,
            _ => first_us(history, |server, kind| {
                let chosen = history.servers[server].chosen_by(kind);
                chosen.is_some_and(|upto| u64::from(upto) + 1 >= self.from)
            }),
        }
    }
}

impl ConfigEpochs {
    pub fn new(history: &ChatHistory) -> ConfigEpochs {
        let formed = 0..history.formed_with();
        let first_disk = |index: usize| {
            let first = history.servers[index].recoveries.first();
            (index, first.map_or(0, |recovery| recovery.incarnation))
        };
        let mut epochs = vec![ConfigEpoch {
            from: 1,
            slot: 0,
            members: None,
            voters: formed.map(first_disk).collect(),
        }];
        for (slot, members) in changes(history) {
            let index_of = |server: ServerId| {
                let mut replicas = history.replicas.iter();
                replicas.position(|replica| replica.server == server)
            };
            let seats = members.seats.iter();
            epochs.push(ConfigEpoch {
                from: slot + Limits::default().window_slots,
                slot,
                voters: seats
                    .filter_map(|seat| Some((index_of(seat.server)?, seat.incarnation)))
                    .collect(),
                members: Some(members),
            });
        }
        ConfigEpochs(epochs)
    }

    /// Whether the members never changed.
    pub fn is_single(&self) -> bool {
        self.0.len() == 1
    }

    pub fn all(&self) -> &[ConfigEpoch] {
        &self.0
    }

    pub fn last(&self) -> &ConfigEpoch {
        &self.0[self.0.len() - 1]
    }

    /// The epoch that contains `slot`.
    pub fn in_slot(&self, slot: u64) -> &ConfigEpoch {
        let later = self.0.partition_point(|epoch| epoch.from <= slot);
        &self.0[later.max(1) - 1]
    }

    /// Whether this disk of the server votes in the slot. Without membership changes every disk does; the `voters`
    /// check verifies that a server votes with only one.
    pub fn is_voter(&self, slot: u64, server: usize, disk: u64) -> bool {
        self.is_single() || self.in_slot(slot).voters.contains(&(server, disk))
    }

    /// Whether the disk became a member by a change.
    pub fn joined(&self, server: usize, disk: u64) -> bool {
        let is_later = |epoch: &ConfigEpoch| epoch.voters.contains(&(server, disk));
        self.0[1..].iter().any(is_later) && !self.0[0].voters.contains(&(server, disk))
    }

    /// Whether the disk was a member and was later removed.
    pub fn has_left(&self, server: usize, disk: u64) -> bool {
        let is_member = |epoch: &ConfigEpoch| epoch.voters.contains(&(server, disk));
        let mut pairs = self.0.windows(2);
        pairs.any(|pair| is_member(&pair[0]) && !is_member(&pair[1]))
    }

    /// The epochs from which a new leader that knows the log up to `slot` needs promises: all that it can know of and
    /// that apply to later slots.
    pub fn open_after(&self, slot: u64) -> impl Iterator<Item = &ConfigEpoch> {
        let first = self
            .0
            .partition_point(|epoch| epoch.from <= slot + 1)
            .max(1)
            - 1;
        let open = self.0[first..].iter();
        open.take_while(move |epoch| epoch.slot <= slot)
    }

    /// The voter sets over time. An epoch starts when its change was initiated, and the previous epoch lasts until all
    /// its slots were chosen and the change was observed.
    pub fn electorates(&self, history: &ChatHistory) -> Vec<VoterSet> {
        let count = history.servers.len();
        let mut electorates: Vec<VoterSet> = Vec::new();
        for epoch in &self.0 {
            let mut from_us = 0;
            if let Some(members) = &epoch.members {
                let reported_us = first_us(history, |server, kind| match kind {
                    ServerEventKind::Members(reported) => {
                        history.servers[server].changes[reported as usize]
                            .members
                            .version
                            >= members.version
                    }
                    _ => false,
                });
                let complete_us = epoch.effective_us(history);
                let changes = history.actions.iter().rev();
                let action = changes
                    .filter(|line| line.at_us <= reported_us)
                    .find(|line| line.action.changes_members());
                from_us = action.map_or(reported_us, |line| line.at_us);
                if let Some(before) = electorates.last_mut() {
                    let done_us = action.map_or(0, |line| line.done_us);
                    before.to_us = complete_us.max(done_us);
                }
            }
            let mut members = vec![false; count];
            for &(index, _) in &epoch.voters {
                members[index] = true;
            }
            electorates.push(VoterSet {
                from_us,
                to_us: u64::MAX,
                members,
            });
        }
        electorates
    }

    /// Each server's periods of membership, one per disk. Empty if the membership never changed.
    pub fn memberships(&self, history: &ChatHistory) -> Vec<Vec<MemberRow>> {
        let mut all = vec![Vec::new(); history.servers.len()];
        if self.is_single() {
            return all;
        }
        for (index, rows) in all.iter_mut().enumerate() {
            let mut disk = None;
            for epoch in &self.0 {
                let seat = epoch.voters.iter().find(|seat| seat.0 == index);
                let now = seat.map(|&(_, disk)| disk);
                if now == disk {
                    continue;
                }
                let at_us = epoch.effective_us(history);
                if at_us == u64::MAX {
                    break;
                }
                if let Some(before) = rows.last_mut().filter(|_| disk.is_some()) {
                    before.to_us = Some(at_us);
                }
                if now.is_some() {
                    rows.push(MemberRow {
                        from_us: at_us,
                        to_us: None,
                    });
                }
                disk = now;
            }
        }
        all
    }

    /// The periods in which each server was a member but did not vote: its disk was damaged, and it reported that it
    /// does not vote. A new disk that joins votes again.
    pub fn non_voting_spans(&self, history: &ChatHistory) -> Vec<Vec<FaultSpan>> {
        let names = history.header.servers.iter().enumerate();
        names
            .map(|(index, name)| {
                let mut spans: Vec<FaultSpan> = Vec::new();
                let damaging = history.actions.iter().filter(|line| match &line.action {
                    // Losing only unsynced writes does not cost the vote.
                    Action::Damage { nodes, damage, .. } => {
                        damage.is_permanent() && nodes.contains(name)
                    }
                    Action::Replace { server } => server == name && was_wiped(line, name),
                    _ => false,
                });
                let mut damaged_us: Vec<u64> = damaging.map(|line| line.at_us).collect();
                damaged_us.sort_unstable();
                for at_us in damaged_us {
                    let before_us = spans.last().map_or(0, |span| span.to_us);
                    if at_us < before_us {
                        continue;
                    }
                    // The server's own report alone excuses nothing; the `voters` check flags that.
                    let since_us = if self.is_single() { 0 } else { at_us };
                    let mut events = history.servers[index].events.iter();
                    let silent = events.find(|event| {
                        event.what == ServerEventKind::NotVoting && event.at_us >= since_us
                    });
                    let mut span =
                        FaultSpan::open(at_us, silent.map_or(u64::MAX, |event| event.at_us));
                    if let Some(again_us) = self.votes_again_us(history, index, at_us) {
                        (span.surely_to_us, span.to_us) = (at_us, again_us);
                    }
                    spans.push(span);
                }
                spans
            })
            .collect()
    }

    /// Time at which the server first votes with a newly joined disk after `after_us`.
    fn votes_again_us(&self, history: &ChatHistory, index: usize, after_us: u64) -> Option<u64> {
        if self.is_single() {
            return None;
        }
        let server = &history.servers[index];
        let mut disk = 0;
        for event in &server.events {
            let votes = match event.what {
                ServerEventKind::Recovered(recovery) => {
                    let recovery = &server.recoveries[recovery as usize];
                    disk = recovery.incarnation;
                    recovery.formed
                }
                ServerEventKind::Formed => true,
                _ => false,
            };
            if votes && event.at_us > after_us && self.joined(index, disk) {
                return Some(event.at_us);
            }
        }
        None
    }
}

/// Whether the action wiped the server's disk; it may have been a no-op.
fn was_wiped(line: &ActionLine, server: &str) -> bool {
    let mut changes = line.changes.iter();
    changes.any(|change| matches!(change, NodeChange::Wiped { node, .. } if node == server))
}

/// Time of the first matching event on any server; `u64::MAX` if there is none.
fn first_us(history: &ChatHistory, happened: impl Fn(usize, ServerEventKind) -> bool) -> u64 {
    let servers = history.servers.iter().enumerate();
    let first = servers.filter_map(|(index, server)| {
        let mut events = server.events.iter();
        let found = events.find(|event| happened(index, event.what));
        found.map(|event| event.at_us)
    });
    first.min().unwrap_or(u64::MAX)
}

/// The changes that took effect, with their slots: from the longest log, supplemented by the servers' events.
fn changes(history: &ChatHistory) -> Vec<(u64, Members)> {
    let mut known: BTreeMap<u64, (u64, &Members)> = BTreeMap::new();
    let longest = history.replicas.iter().max_by_key(|r| r.values.len());
    let slots = longest
        .into_iter()
        .flat_map(|replica| (1..).zip(&replica.values));
    for (slot, &value) in slots.filter(|(_, value)| **value != HOLE) {
        if let Value::Members(members) = &history.values[value as usize]
            && members.version == known.len() as u64 + 1
        {
            known.insert(members.version, (slot, members));
        }
    }
    for reported in history.servers.iter().flat_map(|server| &server.changes) {
        let of_version = known.entry(reported.members.version);
        of_version.or_insert((reported.slot.0, &reported.members));
    }
    let consecutive = (1..)
        .zip(known)
        .take_while(|(number, (version, _))| number == version);
    consecutive
        .map(|(_, (_, (slot, members)))| (slot, members.clone()))
        .collect()
}
