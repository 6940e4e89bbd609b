//! Parser for the selectors of roles, shards and sidecars.
//!
//! | selector | selects |
//! |---|---|
//! | `brokers`, `data.2`, `zk` | every server of a role or of a shard; a sidecar |
//! | `random(2) of brokers` | that many of its servers |
//! | `leader of data.2`; also `follower`, `followers`, `majority`, `minority`, `ahead()` | within one shard; the seed chooses the shard if the role has several |
//! | `leaders of data` | the leader of every shard |
//! | `leader(k3)` | the leader of the shard that holds this key |
//! | `follower(k3)`, `followers(k3)` | one or all of the other servers of that shard |

use super::error::suggest_or_list;
use super::node_names::NodeNames;
use super::spanned_str::SpannedStr;
use crate::fault::{NodeSelector, Pick, RoleSelector};
use crate::system::{ALL_SERVERS, Group, Layout};
use crate::units::ParseError;

const KEY_PROBE_HINT: &str =
    "use {key} in the leader query of the system description: leader: {run: \"./kv leader {key}\"}";

/// Parses a selector that refers to the layout; `None` if the text is no such selector.
pub(super) fn parse(
    piece: SpannedStr,
    names: &NodeNames,
) -> Option<Result<NodeSelector, ParseError>> {
    let layout = &names.layout;
    if layout.groups.is_empty() || names.client(piece.text).is_some() {
        return None;
    }
    if let Some(selector) = RoleSelector::parse_keyed(piece.text) {
        return Some(keyed(piece, selector, layout));
    }
    if let Some((pick, group)) = piece.split_at(&[" of "]) {
        return Some(pick_of(pick, group, names));
    }
    if layout.is_sidecar(piece.text) {
        return Some(Ok(NodeSelector::Named(vec![piece.text.to_owned()])));
    }
    let group = layout
        .find(piece.text)
        .filter(|it| it.name != ALL_SERVERS)?;
    Some(Ok(selector(Pick::All, &group.name)))
}

fn selector(pick: Pick, group: &str) -> NodeSelector {
    let group = group.to_owned();
    NodeSelector::Role(RoleSelector::Of { pick, group })
}

fn error(piece: SpannedStr, message: String, help: impl Into<String>) -> ParseError {
    ParseError::new(piece.start, piece.length().max(1), message, help.into())
}

fn keyed(
    piece: SpannedStr,
    selector: RoleSelector,
    layout: &Layout,
) -> Result<NodeSelector, ParseError> {
    let (function, argument) = piece.text.split_once('(').unwrap_or_default();
    if argument.trim() == ")" {
        let message = format!("`{function}(…)`: missing key");
        let help = format!("write {function}(k0), or just {function}");
        return Err(error(piece, message, help));
    }
    if !layout.has_key_leaders {
        let message = "cannot determine the leader of a key".to_owned();
        return Err(error(piece, message, KEY_PROBE_HINT));
    }
    Ok(NodeSelector::Role(selector))
}

fn pick_of(
    pick: SpannedStr,
    of: SpannedStr,
    names: &NodeNames,
) -> Result<NodeSelector, ParseError> {
    let Some(group) = names.layout.find(of.text) else {
        let layout = &names.layout;
        let mut known: Vec<&str> = layout.roles.iter().map(|role| &*role.name).collect();
        let shards = layout.groups.iter().filter(|group| group.shard.is_some());
        known.extend(shards.map(|shard| &*shard.name));
        let help = suggest_or_list(of.text, &known, "this system has");
        return Err(error(of, format!("unknown role `{}`", of.text), help));
    };
    let Some(parsed) = Pick::parse(pick.text) else {
        let known = Pick::NAMES.iter().map(|(name, _)| *name);
        let known: Vec<&str> = known.chain(["random(1)"]).collect();
        let help = suggest_or_list(pick.text, &known, "before `of`, write one of");
        return Err(error(pick, format!("unknown target `{}`", pick.text), help));
    };
    match impossible(parsed, group, &names.layout) {
        Some((message, help)) => Err(error(pick, message, help)),
        None => Ok(selector(parsed, &group.name)),
    }
}

/// The reason that a pick can never match a server of this role or shard, with a hint.
fn impossible(pick: Pick, group: &Group, layout: &Layout) -> Option<(String, String)> {
    let Group { name, role, .. } = group;
    let shard_size = layout.groups_in(name).map(|it| it.servers.len()).min()?;
    let query_hint = |key: &str| {
        let mut query = format!("{key}: {{run: \"./kv {key} {{ip}}\"}}");
        if role != ALL_SERVERS {
            query = format!("roles: {{{role}: {{{query}}}}}");
        }
        format!("add a query to the system description: {query}")
    };
    // Only a role can have a leader query per shard.
    let is_sharded = layout.groups_in(name).any(|it| it.shard.is_some());
    let by_key = "name the shard by one of its keys: leader(KEY), follower(KEY) or followers(KEY)";
    let leader_hint = match (role == ALL_SERVERS && is_sharded, layout.has_key_leaders) {
        (true, true) => format!("in a system without roles, {by_key}"),
        (true, false) => format!("{KEY_PROBE_HINT}; then {by_key}"),
        (false, _) => query_hint("leader"),
    };
    match pick {
        Pick::Random(count) if !(1..=group.servers.len()).contains(&usize::from(count)) => Some((
            format!("cannot choose {count} servers of {name}"),
            format!("random(n) chooses from {}", group.servers.join(", ")),
        )),
        Pick::Leader | Pick::Leaders | Pick::Follower | Pick::Followers if !group.has_leader => {
            Some((
                format!("cannot determine the leader of {name}"),
                leader_hint,
            ))
        }
        Pick::Ahead if !group.has_position => Some((
            format!("cannot determine the most up-to-date server of {name}"),
            query_hint("position"),
        )),
        Pick::Follower | Pick::Followers if shard_size < 2 => Some((
            format!("{name} has no followers"),
            format!("write random(1) of {name}"),
        )),
        Pick::Minority if shard_size < 3 => Some((
            format!("{name} has no minority: that takes a group of 3 servers"),
            format!("write random(1) of {name}"),
        )),
        _ => None,
    }
}
