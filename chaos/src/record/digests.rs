//! The last comparison of the replicas' digests.

use serde::{Deserialize, Serialize};

/// The output of a server that holds no replica.
const NO_REPLICA: &str = "-";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digests {
    /// Start of the first round.
    pub from_us: u64,
    /// Start of the last round.
    pub at_us: u64,
    pub shards: Vec<ShardDigests>,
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
}

impl ShardDigests {
    /// Differing digests prove a divergence only if none has changed for this long: a replica may be catching up.
    pub(crate) const STABLE_US: u64 = 5_000_000;

    /// The distinct digests, each with the servers that printed it. The most common digest comes first.
    pub(crate) fn classes(&self) -> Vec<(&str, Vec<&str>)> {
        let mut classes: Vec<(&str, Vec<&str>)> = Vec::new();
        for (server, digest) in self.printed.iter().filter(|(_, it)| it != NO_REPLICA) {
            match classes.iter_mut().find(|(known, _)| known == digest) {
                Some((_, servers)) => servers.push(server),
                None => classes.push((digest, vec![server])),
            }
        }
        classes.sort_by_key(|(_, servers)| std::cmp::Reverse(servers.len()));
        classes
    }

    pub(crate) fn differ(&self) -> bool {
        self.classes().len() > 1
    }
}
