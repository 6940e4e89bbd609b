//! The stored form of a [`NodeSelector`].
//!
//! A role selector is stored as `Named` with a single name: its text after a space, with which no node's name begins.
//! `trigger()` is stored as `ServerOf` the empty name. [`super::description`] explains `remote = "Self"`.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::fault::{NodeSelector, RoleSelector};

const ROLE_MARK: char = ' ';

/// The content of the `ServerOf` that stores [`NodeSelector::Trigger`].
pub const TRIGGER_CLIENT: &str = "";

/// The content of the `Named` that stores a role selector.
pub fn encode_role(selector: &RoleSelector) -> Vec<String> {
    vec![format!("{ROLE_MARK}{selector}")]
}

fn role_text(names: &[String]) -> Option<&str> {
    match names {
        [name] => name.strip_prefix(ROLE_MARK),
        _ => None,
    }
}

/// The selector that a stored `Named` stands for. A malformed role selector remains a name.
pub fn decode_named(names: Vec<String>) -> NodeSelector {
    match role_text(&names).and_then(RoleSelector::parse) {
        Some(selector) => NodeSelector::Role(selector),
        None => NodeSelector::Named(names),
    }
}

/// The selector that a stored `ServerOf` stands for.
pub fn decode_server_of(client: String) -> NodeSelector {
    match client == TRIGGER_CLIENT {
        true => NodeSelector::Trigger,
        false => NodeSelector::ServerOf(client),
    }
}

impl Serialize for NodeSelector {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let stored = match self {
            NodeSelector::Role(selector) => &NodeSelector::Named(encode_role(selector)),
            NodeSelector::Trigger => &NodeSelector::ServerOf(TRIGGER_CLIENT.to_owned()),
            other => other,
        };
        NodeSelector::serialize(stored, to)
    }
}

impl<'de> Deserialize<'de> for NodeSelector {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<NodeSelector, D::Error> {
        match NodeSelector::deserialize(from)? {
            NodeSelector::Named(names) => match role_text(&names) {
                Some(text) => (RoleSelector::parse(text).map(NodeSelector::Role))
                    .ok_or_else(|| D::Error::custom(format!("invalid role selector `{text}`"))),
                None => Ok(NodeSelector::Named(names)),
            },
            NodeSelector::ServerOf(client) => Ok(decode_server_of(client)),
            other => Ok(other),
        }
    }
}
