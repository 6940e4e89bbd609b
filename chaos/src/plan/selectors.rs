//! Parser for selectors, links and partition groups: `leader`, `s1,s2`, `ann <-> s1`, `leader | rest`.
//!
//! | selector | selects |
//! |---|---|
//! | `s1`, `balancer`, `ann`, `load1` | that node |
//! | `leader` | the leader at injection time |
//! | `follower` | one server other than the leader, chosen by the seed |
//! | `followers` | every server but the leader |
//! | `servers`, `clients` | every server; every client that has joined, loads included |
//! | `random(2)` | that many distinct servers, chosen by the seed, preferring those that are up |
//! | `server-of(ann)` | the server that this client is connected to at injection time |
//! | `ahead()` | the most advanced server, if the description has a `position` probe |
//! | `trigger()` | the server whose output or file operation fired the trigger |
//! | `caller()`, `callee()` | the two ends of the call that fired the trigger |
//! | `s1/redis` | one process of a server that has several |
//! | `all` | every server, the balancer and every client |
//! | `s1,leader,ann` | each of these |
//!
//! The selectors of roles, shards and sidecars are in `role_selectors`.
//!
//! A name may be quoted, `server-of("Ann Lee")`, and must be if it contains a comma, an arrow or a `|`; see
//! [`crate::name`].
//!
//! A link is `a -> b`, `a <- b` or `a <-> b`, also `→`, `←` and `↔`. Each side may be any selector, and one side may be
//! `rest`: every server that the other side does not select.
//!
//! The groups of a partition are separated by `|`; nodes in different groups cannot reach each other. `rest` is every
//! *server* that no group names. The balancer, sidecars, clients and servers in no group are unaffected and reach all nodes.
//! To cut them too, name them: `leader,ann | rest, bob,balancer`. A node that resolves into two groups, as s2 does in
//! `leader | s2,s3` while it leads, is in the first. `a -> b` in a partition drops what `a` sends to `b`, one way.

use super::node_names::NodeNames;
use super::spanned_str::{BACKWARD, BOTH, FORWARD, SpannedStr};
use super::synonyms::suggest;
use super::{partition_shapes, role_selectors};
use crate::fault::{GroupMember, LinkSelector, NodeSelector, Partition};
use crate::name::{self, SHAPES};
use crate::units::{ParseError, whole_number};

/// Parses a selector, or a comma-separated list of selectors.
pub(super) fn nodes(text: &str, names: &NodeNames) -> Result<NodeSelector, Vec<ParseError>> {
    parse_nodes(SpannedStr { start: 0, text }.trim(), names)
}

fn parse_nodes(piece: SpannedStr, names: &NodeNames) -> Result<NodeSelector, Vec<ParseError>> {
    const ARROW: &str = "a target is a node, not a link; use links in delay: {link: …}, drop: {link: …} or partition";
    if piece.contains_any(&FORWARD)
        || piece.contains_any(&BACKWARD)
        || piece.contains_any(&["|", "↔"])
    {
        let error = ParseError::new(piece.start, piece.length(), "expected a node", ARROW);
        return Err(vec![error]);
    }
    let mut parse_errors = Vec::new();
    let mut selectors = Vec::new();
    for item in piece.split(",") {
        match single_selector(item, names) {
            Ok(selector) if selectors.contains(&selector) => parse_errors.push(ParseError::new(
                item.start,
                item.length(),
                format!("`{}` is listed twice", item.text),
                "list each node once",
            )),
            Ok(selector) => selectors.push(selector),
            Err(error) => parse_errors.push(error),
        }
    }
    if !parse_errors.is_empty() {
        return Err(parse_errors);
    }
    Ok(join(selectors))
}

/// Splits a selector into its comma-separated parts.
pub(super) fn flatten(nodes: NodeSelector) -> Vec<NodeSelector> {
    match nodes {
        NodeSelector::Several(several) => several,
        NodeSelector::Named(names) => {
            let alone = names
                .into_iter()
                .map(|name| NodeSelector::Named(vec![name]));
            alone.collect()
        }
        other => vec![other],
    }
}

/// Combines selectors. If all are names, they become one list of names.
pub(super) fn join(mut selectors: Vec<NodeSelector>) -> NodeSelector {
    let all_names = selectors
        .iter()
        .all(|selector| matches!(selector, NodeSelector::Named(_)));
    if all_names {
        return NodeSelector::Named(selectors.iter().flat_map(named).cloned().collect());
    }
    if selectors.len() == 1 {
        return selectors.remove(0);
    }
    NodeSelector::Several(selectors)
}

fn named(nodes: &NodeSelector) -> &[String] {
    match nodes {
        NodeSelector::Named(names) => names,
        _ => &[],
    }
}

fn single_selector(piece: SpannedStr, names: &NodeNames) -> Result<NodeSelector, ParseError> {
    let in_quotes = name::unquoted(piece.text);
    let token = in_quotes.as_deref().unwrap_or(piece.text);
    let simple = match token {
        "" => {
            return Err(ParseError::new(
                piece.start,
                1,
                "a node is missing here",
                "name a node, such as s1, ann or leader, and separate nodes with single commas",
            ));
        }
        "leader" => Some(NodeSelector::Leader),
        "follower" => Some(NodeSelector::Follower),
        "followers" => Some(NodeSelector::Followers),
        "servers" => Some(NodeSelector::Servers),
        "clients" => Some(NodeSelector::Clients),
        "balancer" => Some(NodeSelector::Balancer),
        "all" => Some(NodeSelector::All),
        "rest" => {
            return Err(ParseError::new(
                piece.start,
                4,
                "`rest` is valid only in a partition or a link",
                "write partition: \"leader | rest\", or as one side of a link: \"s1 <-> rest\"",
            ));
        }
        _ => None,
    };
    if let Some(nodes) = simple {
        return Ok(nodes);
    }
    if let Some(selector) = role_selectors::parse(piece, names) {
        return selector;
    }
    let called = piece.split_at(&["("]).filter(|(function, _)| {
        // `Ann (home)` may be a client's name.
        matches!(function.text, "random" | "server-of" | "ahead")
            || names.client(piece.text).is_none()
    });
    if let Some((function, argument)) = called {
        let Some(inside) = argument.text.strip_suffix(')') else {
            let help = "write random(2) or server-of(ann)";
            return Err(ParseError::new(
                piece.start,
                piece.length(),
                "missing `)`",
                help,
            ));
        };
        let argument = SpannedStr {
            start: argument.start,
            text: inside,
        }
        .trim();
        return function_selector(piece, function, argument, names);
    }
    if matches!(piece.text, "random" | "server-of") {
        let (message, help) = match piece.text {
            "random" => ("missing count", "write random(1)"),
            _ => ("missing client", "write server-of(ann)"),
        };
        let message = format!("`{}`: {message}", piece.text);
        return Err(ParseError::new(piece.start, piece.length(), message, help));
    }
    // `s1/redis`: the process name is checked against the description elsewhere.
    let node = token.split_once('/').map_or(token, |(server, _)| server);
    let server = names.is_server(node).then(|| token.to_owned());
    if let Some(node) = server.or_else(|| names.client(piece.text).cloned()) {
        return Ok(NodeSelector::Named(vec![node]));
    }
    let services = names.layout.services.iter();
    let replicas = services.filter(|(_, service)| service == piece.text);
    let replicas = Vec::from_iter(replicas.map(|(server, _)| server.clone()));
    if replicas.is_empty() {
        return Err(names.unknown(piece, token));
    }
    Ok(NodeSelector::Named(replicas))
}

fn function_selector(
    piece: SpannedStr,
    function: SpannedStr,
    argument: SpannedStr,
    names: &NodeNames,
) -> Result<NodeSelector, ParseError> {
    match function.text {
        "random" => {
            let max = names.all_servers().max(1);
            match whole_number(argument.text, 1, max.into()) {
                Ok(count) => Ok(NodeSelector::Random(count as u16)),
                Err(error) => Err(ParseError::new(
                    argument.start,
                    argument.length(),
                    error.message,
                    format!("random(n) chooses from {}", names.server_list()),
                )),
            }
        }
        "ahead" if argument.text.is_empty() => Ok(NodeSelector::Ahead),
        "trigger" if argument.text.is_empty() => Ok(NodeSelector::Trigger),
        "caller" if argument.text.is_empty() => Ok(NodeSelector::Caller),
        "callee" if argument.text.is_empty() => Ok(NodeSelector::Callee),
        "call" => Err(ParseError::new(
            piece.start,
            piece.length(),
            "`call()` is not a node",
            "write caller() or callee(); lose, hold, silence and respond act on call()",
        )),
        "server-of" => {
            if let Some(client) = names.client(argument.text) {
                return Ok(NodeSelector::ServerOf(client.clone()));
            }
            let error = names.unknown_client(&names.canonical_client(argument.text));
            Err(ParseError {
                start: argument.start,
                length: argument.length(),
                ..error
            })
        }
        other => Err(ParseError::new(
            piece.start,
            piece.length(),
            format!("unknown target `{other}(…)`"),
            match names.layout.has_key_leaders {
                true => {
                    "the targets with parentheses are leader(KEY), follower(KEY), followers(KEY), \
                         random(n), server-of(client), ahead(), trigger(), caller() and callee()"
                }
                false => {
                    "the targets with parentheses are random(n), server-of(client), ahead(), trigger(), caller() and callee()"
                }
            },
        )),
    }
}

/// `a -> b`, `a <- b`, or `a <-> b`, which is two links.
pub(super) fn links(text: &str, names: &NodeNames) -> Result<Vec<LinkSelector>, Vec<ParseError>> {
    let piece = SpannedStr { start: 0, text }.trim();
    let (left, right, both) = if let Some((left, right)) = piece.split_at(&BOTH) {
        (left, right, true)
    } else if let Some((left, right)) = piece.split_at(&FORWARD) {
        (left, right, false)
    } else if let Some((left, right)) = piece.split_at(&BACKWARD) {
        (right, left, false)
    } else {
        return Err(vec![ParseError::new(
            piece.start,
            piece.length(),
            format!("`{}` is not a link", piece.text),
            "write \"a -> b\" for one direction or \"a <-> b\" for both, in quotes (a shell takes \
             `>` for a redirection); each side is a node or a target",
        )]);
    };
    if left.text == "rest" && right.text == "rest" {
        return Err(vec![ParseError::new(
            piece.start,
            piece.length(),
            "both sides of the link are `rest`",
            "name the nodes on one side: s1 <-> rest",
        )]);
    }
    let side = |side: SpannedStr| match side.text {
        "rest" => Ok(NodeSelector::Rest),
        _ => parse_nodes(side, names),
    };
    let (from, to) = (side(left), side(right));
    let (from, to) = match (from, to) {
        (Ok(from), Ok(to)) => (from, to),
        (from, to) => {
            let parse_errors = [from, to].into_iter().filter_map(Result::err);
            return Err(parse_errors.flatten().collect());
        }
    };
    let one_node = match &from {
        NodeSelector::Named(names) => names.len() == 1,
        NodeSelector::Role(selector) => selector.is_one_server(),
        NodeSelector::Leader
        | NodeSelector::Balancer
        | NodeSelector::ServerOf(_)
        | NodeSelector::Caller
        | NodeSelector::Callee
        | NodeSelector::Trigger => true,
        // Identical selectors on both sides resolve to the same node.
        NodeSelector::Follower | NodeSelector::Random(1) => true,
        _ => false,
    };
    if one_node && from == to {
        return Err(vec![ParseError::new(
            piece.start,
            piece.length(),
            "a link from a node to itself",
            "a node's messages to itself do not cross the network; name two different nodes",
        )]);
    }
    let forward = LinkSelector { from, to };
    if !both {
        return Ok(vec![forward]);
    }
    let back = LinkSelector {
        from: forward.to.clone(),
        to: forward.from.clone(),
    };
    Ok(vec![forward, back])
}

/// `leader | rest`, `s1,ann | s2,s3`, one way: `s1 -> s2,s3`, or a shape by its name.
pub(super) fn partition(text: &str, names: &NodeNames) -> Result<Partition, Vec<ParseError>> {
    if let Some(shape) = partition_shapes::shape(text, names) {
        return shape.map(Partition::Shape);
    }
    let piece = SpannedStr { start: 0, text }.trim();
    if piece.contains_any(&BOTH) {
        return Err(vec![ParseError::new(
            piece.start,
            piece.length(),
            "a partition takes groups, not links",
            "separate the groups with `|` to block both directions, or write a -> b to block one",
        )]);
    }
    let (pieces, one_way) = match piece.split_at(&FORWARD) {
        Some((from, to)) => (vec![from, to], true),
        None => (piece.split("|"), false),
    };
    if pieces.len() < 2 {
        let shapes = [&SHAPES[..], &["isolate(random(1))", "isolate(leader)"]].concat();
        if let Some(shape) = suggest(piece.text, &shapes) {
            return Err(vec![ParseError::new(
                piece.start,
                piece.length(),
                format!("unknown partition `{}`", piece.text),
                format!("did you mean `{shape}`?"),
            )]);
        }
        return Err(vec![ParseError::new(
            piece.start,
            piece.length(),
            "a partition needs at least two groups",
            format!(
                "separate the groups with `|`: \"{} | rest\"; or use one of the shapes {}",
                piece.text,
                SHAPES.join(", ")
            ),
        )]);
    }
    let mut parse_errors = Vec::new();
    let mut groups = Vec::new();
    let mut seen = Vec::new();
    for group in pieces {
        groups.push(members(group, names, &mut seen, &mut parse_errors));
    }
    if !parse_errors.is_empty() {
        return Err(parse_errors);
    }
    Ok(match (one_way, groups.as_mut_slice()) {
        (true, [from, to]) => Partition::OneWay {
            from: std::mem::take(from),
            to: std::mem::take(to),
        },
        _ => Partition::Groups(groups),
    })
}

/// Parses one group. `seen` holds every name and keyword used by the groups so far.
fn members(
    group: SpannedStr,
    names: &NodeNames,
    seen: &mut Vec<String>,
    parse_errors: &mut Vec<ParseError>,
) -> Vec<GroupMember> {
    if group.text.is_empty() {
        parse_errors.push(ParseError::new(
            group.start,
            1,
            "an empty group",
            "name a node on each side of `|` and `->`, or write `rest`",
        ));
        return Vec::new();
    }
    let mut members = Vec::new();
    for item in group.split(",") {
        let again = |name: &str| {
            ParseError::new(
                item.start,
                item.length(),
                format!("`{name}` is listed twice: the groups overlap"),
                "a node can be in only one group",
            )
        };
        let member = if item.text == "rest" {
            GroupMember::Rest
        } else {
            match single_selector(item, names) {
                Ok(nodes) => GroupMember::Nodes(nodes),
                Err(error) => {
                    parse_errors.push(error);
                    continue;
                }
            }
        };
        // Compare canonical forms.
        let labels = match &member {
            GroupMember::Nodes(NodeSelector::Named(names)) => names.clone(),
            other => vec![other.to_string()],
        };
        // A keyword for a whole set overlaps every name in the set.
        let clash = labels.iter().find_map(|label| {
            seen.iter().find_map(|earlier| {
                if earlier == label || covers(earlier, label, names) {
                    return Some(label);
                }
                covers(label, earlier, names).then_some(earlier)
            })
        });
        match clash {
            Some(repeated) => parse_errors.push(again(repeated)),
            None => {
                seen.extend(labels);
                members.push(member);
            }
        }
    }
    members
}

/// Whether the selector `set` is certain to contain the nodes of `other`.
fn covers(set: &str, other: &str, names: &NodeNames) -> bool {
    let is_client = |name: &str| names.clients.iter().any(|client| client == name);
    let is_some_server = |selector: &str| {
        matches!(selector, "leader" | "follower" | "followers" | "rest")
            || names.is_server(selector)
            || selector.starts_with("random(")
            || selector.starts_with("server-of(")
    };
    match set {
        "all" => other != "all" && !names.layout.is_sidecar(other),
        "servers" => is_some_server(other),
        "clients" => is_client(other),
        "followers" => other == "follower",
        _ => false,
    }
}

#[cfg(test)]
#[path = "selectors_tests.rs"]
mod tests;
