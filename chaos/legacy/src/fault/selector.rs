//! Fault selectors.

use paxosctl_engine as engine;
use paxosctl_engine::stored;
use paxosctl_node::net_faults::Mode;
use serde::{Deserialize, Serialize};

use crate::fault::Pick;
use crate::internal::{Convert, display_as_engine, released};
use crate::{convert_enum, convert_struct};

/// Selects servers by role, shard or key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum RoleSelector {
    /// Some servers of a role, such as `data`, or of a shard, such as `data.2`.
    Of { pick: Pick, group: String },
    /// The leader of the shard that holds this key.
    KeyLeader(String),
    /// One other server of that shard, chosen by the seed.
    KeyFollower(String),
    /// All other servers of that shard.
    KeyFollowers(String),
}

convert_enum!(RoleSelector = engine::fault::RoleSelector {
    Of { pick, group }, KeyLeader(value), KeyFollower(value), KeyFollowers(value)
});

impl RoleSelector {
    /// Parses the text that `Display` writes. Any other word is taken for a role's name.
    pub fn parse(text: &str) -> Option<RoleSelector> {
        released(engine::fault::RoleSelector::parse(text))
    }

    /// The role selector that `nodes` stores, if any.
    pub fn of(nodes: &NodeSelector) -> Option<RoleSelector> {
        match nodes.to_engine() {
            engine::fault::NodeSelector::Role(role) => Some(released(role)),
            _ => None,
        }
    }

    /// This selector as it is stored in a fault.
    pub fn selector(&self) -> NodeSelector {
        released(engine::fault::NodeSelector::Role(self.to_engine()))
    }
}

display_as_engine!(RoleSelector);

/// Selects what a fault acts on. Resolved at injection time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Selector {
    Nodes(NodeSelector),
    Links(Vec<LinkSelector>),
    Partition(Partition),
    /// The original system's test modes, each for some servers.
    Modes(Vec<ServerMode>),
}

convert_enum!(Selector = engine::fault::Selector {
    Nodes(; value), Links(; value), Partition(; value), Modes(; value)
});

display_as_engine!(Selector);

/// Selects nodes. Resolved at injection time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum NodeSelector {
    /// These nodes, or a `RoleSelector`.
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
}

convert_enum!(NodeSelector = engine::fault::NodeSelector {
    Leader, Follower, Followers, Servers, Clients, Balancer, Random(value), Ahead, Rest, All,
    Several(; value)
} into_engine {
    NodeSelector::Named(names) => stored::selector::decode_named(names),
    NodeSelector::ServerOf(client) => stored::selector::decode_server_of(client),
} from_engine {
    Engine::Named(names) => NodeSelector::Named(names),
    Engine::ServerOf(client) => NodeSelector::ServerOf(client),
    Engine::Role(role) => NodeSelector::Named(stored::selector::encode_role(&role)),
    Engine::Trigger => NodeSelector::ServerOf(stored::selector::TRIGGER_CLIENT.to_owned()),
});

display_as_engine!(NodeSelector);

/// One direction between two sets of nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LinkSelector {
    pub from: NodeSelector,
    pub to: NodeSelector,
}

convert_struct!(LinkSelector = engine::fault::LinkSelector { ; from, to });

display_as_engine!(LinkSelector);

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

convert_enum!(Partition = engine::fault::Partition {
    Groups(; value), OneWay {; from, to }, Shape(; value)
});

display_as_engine!(Partition);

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

convert_enum!(PartitionShape = engine::fault::PartitionShape {
    Halves, Bridge(; value), Chain(value), MajoritiesRing, Isolate(; value)
});

display_as_engine!(PartitionShape);

/// A member of a partition group.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum GroupMember {
    Nodes(NodeSelector),
    /// Every server that no group names. The balancer and clients are cut only when named.
    Rest,
}

convert_enum!(GroupMember = engine::fault::GroupMember {
    Nodes(; value), Rest
});

display_as_engine!(GroupMember);

/// Servers and their mode.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ServerMode {
    pub servers: NodeSelector,
    #[serde(with = "mode_text")]
    pub mode: Mode,
}

convert_struct!(ServerMode = engine::fault::ServerMode { mode; servers });

display_as_engine!(ServerMode);

/// Stores a mode in its plan syntax.
mod mode_text {
    use paxosctl_node::net_faults::Mode;
    use serde::{Deserialize, Deserializer, Serializer, de};

    pub(super) fn serialize<S: Serializer>(mode: &Mode, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(mode)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Mode, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(de::Error::custom)
    }
}
