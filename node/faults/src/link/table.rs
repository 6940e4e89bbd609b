//! The file format of link rules: written by paxosctl into the node's directory, loaded by the node.

use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

use super::MessageKind;

/// The current faults on a node's links. No rules means a healthy network.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LinkRules {
    /// Increases with every table written for the cluster; the node reports the generation in force.
    pub generation: u64,
    /// The rules, in the order in which they apply.
    pub rules: Vec<Rule>,
}

impl LinkRules {
    /// The table without the rules that act at other nodes.
    pub fn for_node(&self, node: &str) -> LinkRules {
        let here = self.rules.iter().filter(|rule| rule.acts_at(node));
        LinkRules {
            generation: self.generation,
            rules: here.cloned().collect(),
        }
    }
}

/// One fault on one directed link.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// Id of the fault that the rule belongs to; hits are counted under it.
    pub id: String,
    /// The sender: a node's name, or `*` for any.
    pub from: String,
    /// The receiver: a node's name, or `*` for any.
    pub to: String,
    /// The message kinds that the rule matches; empty for all.
    #[serde(default)]
    pub kinds: Vec<MessageKind>,
    /// Like `kinds`, for messages with system-defined types, such as Maelstrom's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub types: Vec<String>,
    /// The TCP and UDP ports that the rule is limited to; empty for the whole link. Only a packet network supports ports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<super::PortRange>,
    /// The side at which the rule acts: the sender as the message leaves, or the receiver as it arrives.
    pub on: Side,
    /// Fraction of messages that are affected, from 0 to 1.
    pub probability: f64,
    /// The fault applied to these messages.
    pub what: LinkFault,
}

impl Rule {
    /// A sender-side rule for every message from one node to another. Either may be `*`.
    pub fn new(id: &str, from: &str, to: &str, fault: LinkFault) -> Rule {
        Rule {
            id: id.to_owned(),
            from: from.to_owned(),
            to: to.to_owned(),
            kinds: Vec::new(),
            types: Vec::new(),
            ports: Vec::new(),
            on: Side::Send,
            probability: 1.0,
            what: fault,
        }
    }

    /// Whether the rule selects every message on its link.
    pub fn selects_all(&self) -> bool {
        self.kinds.is_empty() && self.types.is_empty() && self.ports.is_empty()
    }

    /// Whether the rule acts at this node.
    pub fn acts_at(&self, node: &str) -> bool {
        let end = match self.on {
            Side::Send => &self.from,
            Side::Receive => &self.to,
        };
        end == "*" || end == node
    }
}

/// One end of a directed link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Side {
    /// The sending end.
    Send,
    /// The receiving end.
    Receive,
}

/// The fault that a link rule applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the text of each variant names its fields")]
pub enum LinkFault {
    /// The message is dropped.
    Drop,
    /// The message is delayed by `by_us` microseconds on average, without blocking others. `jitter_us` scales the
    /// distribution around that mean.
    Delay {
        by_us: u64,
        jitter_us: u64,
        #[serde(default)]
        distribution: Distribution,
    },
    /// The message arrives as `copies` independent copies in total, from 2 to 16.
    Duplicate { copies: u32 },
    /// New connections over the link are refused. Messages are unaffected.
    Refuse,
    /// A connection that was open before the rule came into force is reset at its next message.
    Reset,
    /// The message is delayed by up to `within_us` microseconds, so that later messages overtake it.
    Reorder { within_us: u64 },
    /// The message queues on a link that carries `bytes_per_s` bytes per second, and is dropped if the queue is full.
    /// The rule applies to every message at the sender.
    Bandwidth { bytes_per_s: NonZeroU64 },
}

/// The distribution of the delays of a [`LinkFault::Delay`]. All have the mean `by`, and no delay is negative.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Distribution {
    /// Uniform from `by - jitter` to `by + jitter`.
    #[default]
    Uniform,
    /// Normal with the standard deviation `jitter`, truncated on both sides at three deviations (and at `by`, so that
    /// no message is early).
    Normal,
    /// `by - jitter` plus an exponential sample with the mean and standard deviation `jitter`, truncated at `by + 10
    /// jitter`.
    Exponential,
    /// `by - jitter` plus a heavy-tailed Pareto (Lomax) sample of shape 3 with the mean `jitter`, truncated at `by + 50
    /// jitter`. One message in a hundred comes later than `by + 6 jitter`.
    Pareto,
}
