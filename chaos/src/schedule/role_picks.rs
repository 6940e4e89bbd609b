//! Resolves the selectors of roles, shards and keys.

use std::collections::BTreeSet;

use rand::seq::IteratorRandom;

use super::resolve::{ResolveError, Resolver};
use crate::fault::{NodeSelector, Pick, RoleSelector};
use crate::system::Group;
use crate::under_test::ServerQuery;

impl<'a> Resolver<'a> {
    /// The servers that `selector` matches. `nodes` is the node selector that holds it.
    pub(super) fn role(
        &mut self,
        selector: &RoleSelector,
        nodes: &NodeSelector,
        excluded: &BTreeSet<String>,
    ) -> Result<Vec<String>, ResolveError> {
        let (pick, name) = match selector {
            RoleSelector::Of { pick, group } => (*pick, group),
            RoleSelector::KeyLeader(key) => {
                return Ok(vec![self.query(ServerQuery::KeyLeader(key.clone()))?]);
            }
            RoleSelector::KeyFollower(key) | RoleSelector::KeyFollowers(key) => {
                let leader = self.query(ServerQuery::KeyLeader(key.clone()))?;
                let followers = self.followers_of(&[leader]);
                return Ok(match selector.is_one_server() {
                    true => self.pick_one(nodes, &followers, excluded),
                    false => followers,
                });
            }
        };
        let layout = self.layout;
        let group = match pick.is_within_one_shard() {
            true => self.one_shard(name),
            false => layout.find(name),
        };
        let group = group.ok_or_else(|| ResolveError(format!("there is no role `{name}`")))?;
        let leader_of = |group: &Group| ServerQuery::Leader(group.name.clone());
        let mut candidates = group.servers.clone();
        if matches!(pick, Pick::Follower | Pick::Followers) {
            let leader = self.query(leader_of(group))?;
            candidates.retain(|server| *server != leader);
        }
        let count = match pick {
            Pick::All | Pick::Followers => return Ok(candidates),
            Pick::Leader => return Ok(vec![self.query(leader_of(group))?]),
            Pick::Ahead => return Ok(vec![self.query(ServerQuery::Ahead(group.name.clone()))?]),
            Pick::Leaders => {
                let shards = layout.groups_in(name);
                return shards.map(|shard| self.query(leader_of(shard))).collect();
            }
            Pick::Random(count) => usize::from(count),
            Pick::Follower => 1,
            Pick::Majority => candidates.len() / 2 + 1,
            Pick::Minority => candidates.len().saturating_sub(1) / 2,
        };
        // In `brokers <-> random(1) of brokers`, the other side excludes every candidate.
        if candidates.iter().any(|server| !excluded.contains(server)) {
            candidates.retain(|server| !excluded.contains(server));
        }
        let others = self.view.servers.iter();
        let others = others.filter(|server| !candidates.contains(server));
        Ok(self.pick_random(nodes, count, &others.cloned().collect()))
    }

    /// One replication group of a role, the same throughout an injection.
    fn one_shard(&mut self, name: &str) -> Option<&'a Group> {
        let layout = self.layout;
        if let Some(shard) = self.chosen_shards.get(name) {
            return layout.find(shard);
        }
        let shard = layout.groups_in(name).choose(self.rng)?.name.clone();
        self.chosen_shards.insert(name.to_owned(), shard.clone());
        layout.find(&shard)
    }

    /// Asks the system, at most once per query and injection.
    fn query(&mut self, query: ServerQuery) -> Result<String, ResolveError> {
        if let Some(server) = self.answers.get(&query) {
            return Ok(server.clone());
        }
        let server = (self.locate)(&query).map_err(ResolveError)?;
        self.answers.insert(query, server.clone());
        Ok(server)
    }
}
