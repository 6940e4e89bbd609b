//! Network fault injection for a [`Cluster`]: partitions and link rules.

use std::collections::BTreeSet;
use std::sync::PoisonError;

use paxosctl_faults::link::{LinkFault, LinkRules, Rule};

use super::{Cluster, ClusterError, Result};

/// One host name or several: `"a"`, `["a", "b"]`, a slice or a `Vec`.
pub trait HostGroup {
    /// Returns the names of the hosts.
    fn names(&self) -> Vec<&str>;
}

impl HostGroup for str {
    fn names(&self) -> Vec<&str> {
        vec![self]
    }
}

impl HostGroup for String {
    fn names(&self) -> Vec<&str> {
        vec![self]
    }
}

impl<T: AsRef<str>> HostGroup for [T] {
    fn names(&self) -> Vec<&str> {
        self.iter().map(AsRef::as_ref).collect()
    }
}

impl<T: AsRef<str>, const N: usize> HostGroup for [T; N] {
    fn names(&self) -> Vec<&str> {
        self[..].names()
    }
}

impl<T: AsRef<str>> HostGroup for Vec<T> {
    fn names(&self) -> Vec<&str> {
        self[..].names()
    }
}

impl<G: HostGroup + ?Sized> HostGroup for &G {
    fn names(&self) -> Vec<&str> {
        G::names(self)
    }
}

/// A directed link: the names of the sender and the receiver.
type Link = (String, String);

/// The network faults in force.
#[derive(Debug, Clone, Default)]
pub(super) struct LinkFaults {
    cut: BTreeSet<Link>,
    rules: Vec<Rule>,
    /// Hosts that are losing power, and must not send a FIN or RST while their processes are killed.
    silenced: BTreeSet<String>,
}

impl LinkFaults {
    fn table(&self) -> LinkRules {
        let cut = self.cut.iter();
        let cut = cut.map(|(from, to)| Rule::new("partition", from, to, LinkFault::Drop));
        let silenced = self.silenced.iter();
        let silenced = silenced.map(|host| Rule::new("power-loss", host, "*", LinkFault::Drop));
        LinkRules {
            rules: cut.chain(silenced).chain(self.rules.clone()).collect(),
            ..LinkRules::default()
        }
    }
}

impl Cluster {
    /// Drops all packets between `a` and `b`, in both directions. Each side is a host or a [group](HostGroup).
    ///
    /// Partitions accumulate and survive restarts. Their rule id in [`Network::hits`](crate::Network::hits) is
    /// `partition`.
    ///
    /// # Errors
    /// A host is unknown or on both sides, or a side is empty.
    pub fn partition(&self, a: impl HostGroup, b: impl HostGroup) -> Result<()> {
        let links = [self.links(&a, &b)?, self.links(&b, &a)?].concat();
        self.update_links(|faults| faults.cut.extend(links))
    }

    /// Drops all packets from `from` to `to`, and leaves the opposite direction alone.
    ///
    /// # Errors
    /// As for [`Cluster::partition`].
    pub fn partition_one_way(&self, from: impl HostGroup, to: impl HostGroup) -> Result<()> {
        let links = self.links(&from, &to)?;
        self.update_links(|faults| faults.cut.extend(links))
    }

    /// Partitions a host or a group from all other hosts, including those that run clients.
    ///
    /// # Errors
    /// A host is unknown, or the group is empty or the whole cluster.
    pub fn isolate(&self, hosts: impl HostGroup) -> Result<()> {
        let isolated = hosts.names();
        let others = self.names().filter(|name| !isolated.contains(name));
        let others: Vec<&str> = others.collect();
        self.partition(isolated, others)
    }

    /// Removes the partitions between `a` and `b`, in both directions. Other faults stay in force.
    ///
    /// # Errors
    /// As for [`Cluster::partition`].
    pub fn repair(&self, a: impl HostGroup, b: impl HostGroup) -> Result<()> {
        let links = [self.links(&a, &b)?, self.links(&b, &a)?].concat();
        self.update_links(|faults| faults.cut.retain(|link| !links.contains(link)))
    }

    /// Adds a link rule, such as a delay or packet loss. It stays in force until [`Cluster::heal`].
    ///
    /// # Errors
    /// The rule is invalid or names an unknown host.
    pub fn add_rule(&self, rule: Rule) -> Result<()> {
        self.update_links(|faults| faults.rules.push(rule))
    }

    /// Removes all partitions and link rules. Hosts that are down or paused stay so.
    pub fn heal(&self) {
        let healed = self.update_links(|faults| {
            faults.cut.clear();
            faults.rules.clear();
        });
        healed.expect("removing rules leaves a valid table");
    }

    /// Drops all packets that `host` sends while `action` runs.
    pub(super) fn silenced<T>(&self, host: &str, action: impl FnOnce() -> T) -> Result<T> {
        self.update_links(|faults| faults.silenced.extend([host.to_owned()]))?;
        let result = action();
        self.update_links(|faults| faults.silenced.retain(|name| name != host))?;
        Ok(result)
    }

    /// Returns the directed links from one group to another. Refuses groups with which a fault would have no effect.
    fn links(&self, from: &impl HostGroup, to: &impl HostGroup) -> Result<Vec<Link>> {
        let (from, to) = (from.names(), to.names());
        for name in from.iter().chain(&to) {
            self.node(name)?;
        }
        if from.is_empty() || to.is_empty() {
            let reason = "each side of a partition needs at least one host";
            return Err(ClusterError::InvalidArgument(reason.to_owned()));
        }
        if let Some(name) = from.iter().find(|name| to.contains(name)) {
            let reason = format!("host `{name}` is on both sides of the partition");
            return Err(ClusterError::InvalidArgument(reason));
        }
        let link = |from: &str, to: &str| (from.to_owned(), to.to_owned());
        let links = (from.iter()).flat_map(|from| to.iter().map(move |to| link(from, to)));
        Ok(links.collect())
    }

    /// Applies a change to the faults, and keeps it only if the network accepts the result.
    fn update_links(&self, change: impl FnOnce(&mut LinkFaults)) -> Result<()> {
        let mut faults = (self.link_faults.lock()).unwrap_or_else(PoisonError::into_inner);
        let mut changed = faults.clone();
        change(&mut changed);
        self.network.set_links_checked(changed.table())?;
        *faults = changed;
        Ok(())
    }
}
