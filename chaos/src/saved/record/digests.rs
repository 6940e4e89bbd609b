//! The last comparison of the replicas' digests.

use serde::{Deserialize, Serialize};

/// The output of a server that holds no replica.
pub(crate) const NO_REPLICA: &str = "-";
/// Begins a digest that states the number of replicas: `replicas=3 …`.
const REPLICAS: &str = "replicas=";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digests {
    /// Start of the first round.
    pub from_us: u64,
    /// Start of the last round.
    pub at_us: u64,
    pub shards: Vec<ShardDigests>,
}

impl Digests {
    /// Whether a new server has the state of an initial member. A server outside the cluster stays in the initial state, to which the
    /// cluster may return, as a drained queue does.
    pub(crate) fn confirm_join(&self, server: &str, newcomers: &[String]) -> bool {
        let is_initial = |other: &&str| newcomers.iter().all(|newcomer| newcomer != other);
        let changed = self.shards.iter().filter(|shard| !shard.is_unchanged);
        changed
            .flat_map(ShardDigests::classes)
            .any(|(digest, servers)| {
                !["", NO_REPLICA].contains(&digest)
                    && servers.contains(&server)
                    && servers.iter().any(is_initial)
            })
    }
}

/// The digests of the running members of one replication group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardDigests {
    /// The end of the first round with these digests.
    pub since_us: u64,
    /// Each server that printed a digest, with that digest.
    pub printed: Vec<(String, String)>,
    /// Each server whose command failed, with the reason.
    pub failed: Vec<(String, String)>,
    /// The servers that printed the digest of a replica when the run began.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub initial: Vec<String>,
    /// Whether all their digests were empty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub began_empty: bool,
    /// Whether some server printed a digest that the shard already had when the run began. A queue that is drained only by the final
    /// reads of a growing cluster has changed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unchanged: bool,
    /// Number of the shard's servers that are down or removed.
    #[serde(default)]
    pub away: usize,
    /// Whether the digests still differed after `converged_within`.
    #[serde(default)]
    pub is_late: bool,
    /// The first difference between the two most common outputs, if their digests are abbreviated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub difference: Option<String>,
}

impl ShardDigests {
    /// Differing digests prove a divergence only if none has changed for this long: a replica may be catching up.
    pub(crate) const STABLE_US: u64 = 5_000_000;

    /// The distinct digests, each with the servers that printed it. The most common digest comes first. A server
    /// without a replica counts only if one is missing.
    pub(crate) fn classes(&self) -> Vec<(&str, Vec<&str>)> {
        let mut classes: Vec<(&str, Vec<&str>)> = Vec::new();
        let is_short = self.lacks_stated_replica();
        for (server, digest) in self
            .printed
            .iter()
            .filter(|(_, it)| it != NO_REPLICA || is_short)
        {
            match classes.iter_mut().find(|(known, _)| known == digest) {
                Some((_, servers)) => servers.push(server),
                None => classes.push((digest, vec![server])),
            }
        }
        classes.sort_by_key(|(_, servers)| std::cmp::Reverse(servers.len()));
        classes
    }

    /// Number of servers that may hold a replica.
    fn holders(&self) -> usize {
        self.printed
            .iter()
            .filter(|(_, it)| it != NO_REPLICA)
            .count()
            + self.failed.len()
            + self.away
    }

    /// Whether fewer than this many replicas are left, although some server has none.
    fn has_fewer_than(&self, replicas: usize) -> bool {
        self.holders() < replicas && self.printed.iter().any(|(_, it)| it == NO_REPLICA)
    }

    /// Whether the digests state more replicas than there are.
    pub(crate) fn lacks_stated_replica(&self) -> bool {
        let stated = self
            .printed
            .iter()
            .filter_map(|(_, it)| it.strip_prefix(REPLICAS)?.split(' ').next()?.parse().ok());
        stated
            .min()
            .is_some_and(|replicas| self.has_fewer_than(replicas))
    }

    /// Whether there are fewer replicas than at first, and the digests do not say how many there should be.
    pub(crate) fn has_shrunk(&self) -> bool {
        self.has_fewer_than(self.initial.len())
            && !self.printed.iter().any(|(_, it)| it.starts_with(REPLICAS))
    }

    /// The servers without a replica, if nothing says how many should have one.
    pub(crate) fn unexplained_absences(&self) -> impl Iterator<Item = &String> {
        let is_known =
            !self.initial.is_empty() || self.printed.iter().any(|(_, it)| it.starts_with(REPLICAS));
        self.printed
            .iter()
            .filter(move |(_, it)| !is_known && it == NO_REPLICA)
            .map(|it| &it.0)
    }

    /// Whether the command fails on a server on which it is known to work. A built-in command works on all or none.
    pub(crate) fn has_broken_replica(&self, is_built_in: bool) -> bool {
        self.failed.iter().any(|(server, _)| {
            (is_built_in && !self.printed.is_empty()) || self.initial.contains(server)
        })
    }

    pub(crate) fn differ(&self) -> bool {
        self.classes().len() > 1 || self.has_shrunk()
    }
}
