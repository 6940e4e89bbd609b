//! Fault selectors: nodes, links between nodes, the groups of a partition, or calls.

use std::fmt;

use paxosctl_node::net_faults::Mode;
use serde::{Deserialize, Serialize};

use super::{CallSelector, Pick, RoleSelector, mode_text};
use crate::name;

/// Selects what a fault acts on. Resolved at injection time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Selector {
    Nodes(NodeSelector),
    Links(Vec<LinkSelector>),
    Partition(Partition),
    /// The original system's test modes, each for some servers.
    Modes(Vec<ServerMode>),
    Calls(CallSelector),
}

/// Selects nodes. Resolved at injection time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum NodeSelector {
    Named(Vec<String>),
    Leader,
    /// One follower, chosen by the run's seed.
    Follower,
    Followers,
    Servers,
    /// Every client that has joined, loads included.
    Clients,
    Balancer,
    /// This many distinct servers, chosen by the run's seed.
    Random(u16),
    /// The most advanced server, by the system's own measure.
    Ahead,
    /// The server that this client is connected to: `server-of(ann)`.
    ServerOf(String),
    /// On one side of a link: every server that the other side does not select.
    Rest,
    /// Every server, the balancer and every client.
    All,
    /// The union of these selectors, without duplicates.
    Several(Vec<NodeSelector>),
    /// Servers by role, shard or key.
    Role(RoleSelector),
    /// The server that fired the fault's trigger: `trigger()`.
    Trigger,
    /// The two ends of the call that fired the fault's trigger: `caller()` and `callee()`.
    Caller,
    Callee,
}

/// One direction between two sets of nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LinkSelector {
    pub from: NodeSelector,
    pub to: NodeSelector,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Partition {
    /// Each group is cut from every other group; nodes in no group are unaffected.
    Groups(Vec<Vec<GroupMember>>),
    /// Messages from the left side do not reach the right side.
    OneWay {
        from: Vec<GroupMember>,
        to: Vec<GroupMember>,
    },
    Shape(PartitionShape),
}

/// A named partition shape. Unspecified details are chosen by the run's seed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum PartitionShape {
    /// Two groups of servers, as equal in size as possible.
    Halves,
    /// Two groups of servers, with one bridge server that reaches both.
    Bridge(Option<NodeSelector>),
    /// The servers in a line, each reaching only its neighbours. Empty means a random order.
    Chain(Vec<String>),
    /// Each server sees a majority, and no two the same one.
    MajoritiesRing,
    /// Each of these nodes is cut from every other node.
    Isolate(NodeSelector),
}

/// A member of a partition group.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum GroupMember {
    Nodes(NodeSelector),
    /// Every server that no group names. The balancer and clients are cut only when named.
    Rest,
}

/// Servers and their mode.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ServerMode {
    pub servers: NodeSelector,
    #[serde(with = "mode_text")]
    pub mode: Mode,
}

impl NodeSelector {
    /// Selects the node with this name.
    pub fn node(name: &str) -> NodeSelector {
        NodeSelector::Named(vec![name.to_owned()])
    }

    /// Selects the nodes with these names.
    pub fn nodes(names: &[String]) -> NodeSelector {
        NodeSelector::Named(names.to_vec())
    }

    /// Selects servers of a role or shard.
    pub fn of_group(pick: Pick, group: &str) -> NodeSelector {
        let group = group.to_owned();
        NodeSelector::Role(RoleSelector::Of { pick, group })
    }

    /// The name of the selected node, if the selector names exactly one.
    pub fn single_name(&self) -> Option<&str> {
        match self {
            NodeSelector::Named(names) if names.len() == 1 => Some(&names[0]),
            _ => None,
        }
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Selector::Nodes(nodes) => nodes.fmt(f),
            Selector::Links(links) => f.write_str(&format_links(links).join(", ")),
            Selector::Partition(partition) => partition.fmt(f),
            Selector::Modes(modes) => write_list(f, modes, ", "),
            Selector::Calls(calls) => calls.fmt(f),
        }
    }
}

impl fmt::Display for NodeSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodeSelector::Named(names) => f.write_str(&name::list(names)),
            NodeSelector::Role(selector) => selector.fmt(f),
            NodeSelector::Leader => f.write_str("leader"),
            NodeSelector::Follower => f.write_str("follower"),
            NodeSelector::Followers => f.write_str("followers"),
            NodeSelector::Servers => f.write_str("servers"),
            NodeSelector::Clients => f.write_str("clients"),
            NodeSelector::Balancer => f.write_str("balancer"),
            NodeSelector::Random(count) => write!(f, "random({count})"),
            NodeSelector::Trigger => f.write_str("trigger()"),
            NodeSelector::Caller => f.write_str("caller()"),
            NodeSelector::Callee => f.write_str("callee()"),
            NodeSelector::ServerOf(client) => {
                write!(f, "server-of({})", name::quote_if_needed(client))
            }
            NodeSelector::Ahead => f.write_str("ahead()"),
            NodeSelector::All => f.write_str("all"),
            NodeSelector::Rest => f.write_str("rest"),
            NodeSelector::Several(targets) => write_list(f, targets, ","),
        }
    }
}

impl fmt::Display for LinkSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}->{}", self.from, self.to)
    }
}

impl fmt::Display for GroupMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GroupMember::Nodes(nodes) => nodes.fmt(f),
            GroupMember::Rest => f.write_str("rest"),
        }
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Partition::Groups(groups) => {
                for (index, group) in groups.iter().enumerate() {
                    if index > 0 {
                        f.write_str(" | ")?;
                    }
                    write_list(f, group, ",")?;
                }
                Ok(())
            }
            Partition::OneWay { from, to } => {
                write_list(f, from, ",")?;
                f.write_str(" -> ")?;
                write_list(f, to, ",")
            }
            Partition::Shape(shape) => shape.fmt(f),
        }
    }
}

impl fmt::Display for PartitionShape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PartitionShape::Halves => f.write_str("halves"),
            PartitionShape::Bridge(None) => f.write_str("bridge"),
            PartitionShape::Bridge(Some(hub)) => write!(f, "bridge({hub})"),
            PartitionShape::Chain(order) if order.is_empty() => f.write_str("chain"),
            PartitionShape::Chain(order) => write!(f, "chain({})", order.join(",")),
            PartitionShape::MajoritiesRing => f.write_str("majorities-ring"),
            PartitionShape::Isolate(nodes) => write!(f, "isolate({nodes})"),
        }
    }
}

impl fmt::Display for ServerMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.servers, self.mode)
    }
}

/// Formats links, merging the two directions that `a<->b` was parsed into.
pub(crate) fn format_links(links: &[LinkSelector]) -> Vec<String> {
    let mut texts = Vec::new();
    let mut links = links.iter().peekable();
    while let Some(link) = links.next() {
        let back = links.next_if(|back| back.from == link.to && back.to == link.from);
        texts.push(match back {
            Some(_) => format!("{}<->{}", link.from, link.to),
            None => link.to_string(),
        });
    }
    texts
}

fn write_list<T: fmt::Display>(
    f: &mut fmt::Formatter<'_>,
    items: &[T],
    separator: &str,
) -> fmt::Result {
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            f.write_str(separator)?;
        }
        item.fmt(f)?;
    }
    Ok(())
}
