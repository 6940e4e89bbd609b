//! The sets of voters that may be in force during a run.

use paxosctl_judge::OrderBy;

use crate::saved::record::Removal;

/// A set of voters, and the period in which it may be in force.
#[derive(Debug)]
pub struct VoterSet {
    pub from_us: u64,
    pub to_us: u64,
    /// For each server of the run, whether it is a voter.
    pub members: Vec<bool>,
}

impl VoterSet {
    /// A single voter set of all servers, for the whole run.
    pub fn all_servers(servers: usize) -> Vec<VoterSet> {
        vec![VoterSet {
            from_us: 0,
            to_us: u64::MAX,
            members: vec![true; servers],
        }]
    }

    /// The voter sets of an external system. A new server may or may not vote from the first attempt to make it a voter until it has
    /// joined, so two sets overlap then.
    pub(crate) fn with_newcomers(servers: &[String], removals: &[Removal]) -> Vec<VoterSet> {
        let mut joins = Vec::from_iter(removals.iter().filter(|removal| removal.is_new));
        let is_initial = |server: &String| joins.iter().all(|join| join.server != *server);
        let mut members = Vec::from_iter(servers.iter().map(is_initial));
        joins.order_by(|join| join.may_vote_us);
        let (mut sets, mut from_us) = (Vec::new(), 0);
        for join in joins {
            let index = servers.iter().position(|server| *server == join.server);
            if let Some((index, may_vote_us)) = index.zip(join.may_vote_us) {
                let to_us = join.to_us.unwrap_or(u64::MAX);
                sets.push(VoterSet {
                    from_us,
                    to_us,
                    members: members.clone(),
                });
                (members[index], from_us) = (true, may_vote_us);
            }
        }
        sets.push(VoterSet {
            from_us,
            to_us: u64::MAX,
            members,
        });
        sets
    }

    pub(super) fn is_majority(&self, votes: impl Fn(usize) -> bool) -> bool {
        let members = (0..self.members.len()).filter(|&server| self.members[server]);
        let all = members.clone().count();
        members.filter(|&server| votes(server)).count() > all / 2
    }
}
